//! Stores gaps and the state needed to resume gap tracking after a restart. Not audited, since no user acts.

use super::{Registry, RegistryError, from_millis, word};
use quorate_common::model::gap::{Gap, GapCause, LastFrame};
use quorate_common::model::node::NodeId;
use quorate_common::model::session::Epoch;
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Row, Transaction};
use std::collections::HashMap;
use std::sync::atomic::Ordering;

/// Gaps per node that the next run may still change: a timeline's capacity plus some ongoing ones.
const OPEN_MAX: i64 = 128;

/// The gaps of one part of a node's timeline. Replaces everything stored for that part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GapPart {
    /// The node.
    pub node: NodeId,
    /// The part number.
    pub part: u64,
    /// The gaps; empty if the part has none.
    pub gaps: Vec<Gap>,
}

/// Gap state left by the previous run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SavedGaps {
    /// The last time it is known to have been running.
    pub ran: Option<WallTime>,
    /// The last frame received from each node.
    pub heard: HashMap<NodeId, LastFrame>,
    /// Each node's newest unfilled gaps with their part numbers, oldest first.
    pub open: HashMap<NodeId, Vec<(u64, Gap)>>,
    /// The first unused part number.
    pub next: u64,
}

/// Selects gaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GapFilter {
    /// One node; `None` for all.
    pub node: Option<NodeId>,
    /// Gaps that end after this or are ongoing.
    pub from: WallTime,
    /// Gaps that begin before this.
    pub to: WallTime,
}

/// Retention of gaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GapRetention {
    /// Keep gaps that ended after this.
    pub since: WallTime,
    /// Maximum per node.
    pub per_node: u32,
}

impl Registry {
    /// Loads the previous run's state. Each gap becomes its own part, so that part numbers cannot collide. Startup must
    /// work on a full disk, so the rows are renumbered only by the next write.
    pub async fn load_gaps(&self, since: WallTime) -> Result<SavedGaps, RegistryError> {
        let mut change = self.pool.begin().await?;
        let next: Option<i64> = db::query_scalar("SELECT MAX(id) FROM gaps").fetch_one(&mut change).await?;
        let ran: Option<i64> = db::query_scalar("SELECT at_ms FROM ran").fetch_optional(&mut change).await?;
        let last_frames = db::query("SELECT * FROM heard").fetch_all(&mut change).await?;
        let sql = "SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY node ORDER BY from_ms DESC) AS place \
                   FROM gaps WHERE filled_ms IS NULL AND (to_ms IS NULL OR to_ms >= $1)) AS ranked \
                   WHERE place <= $2 ORDER BY from_ms, id";
        let open = db::query(sql).bind(since.as_millis()).bind(OPEN_MAX).fetch_all(&mut change).await?;
        change.commit().await?;
        self.has_old_parts.store(true, Ordering::Relaxed);

        let mut memory = SavedGaps {
            ran: ran.map(from_millis),
            heard: last_frames.iter().map(last_frame).collect::<Result<_, _>>()?,
            next: next.unwrap_or(0).max(0).cast_unsigned() + 1,
            ..SavedGaps::default()
        };

        for row in &open {
            let (node, gap) = gap(row)?;
            let part: i64 = row.try_get("id")?;
            memory.open.entry(node).or_default().push((part.cast_unsigned(), gap));
        }
        Ok(memory)
    }

    /// Writes gaps, each node's last frame and the current time. Skips nodes that have been removed.
    pub async fn write_gaps(
        &self,
        parts: &[GapPart],
        last_frames: &[(NodeId, LastFrame)],
        now: WallTime,
    ) -> Result<(), RegistryError> {
        let mut change = self.pool.begin().await?;
        if self.has_old_parts.load(Ordering::Relaxed) {
            db::query("UPDATE gaps SET part = id WHERE part <> id").execute(&mut change).await?;
        }

        for part in parts {
            write_part(&mut change, part).await?;
        }

        write_last_frames(&mut change, last_frames).await?;
        super::clock::advance(&mut change, now).await?;
        change.commit().await?;
        self.has_old_parts.store(false, Ordering::Relaxed);

        if !parts.is_empty() {
            self.gap_revision.fetch_add(1, Ordering::Release);
        }
        Ok(())
    }

    /// Changes whenever the gaps do, so that readers can skip reloading them.
    pub fn gap_revision(&self) -> u64 {
        self.gap_revision.load(Ordering::Acquire)
    }

    /// Lists up to `limit` gaps, newest first, and counts those omitted.
    pub async fn list_gaps(
        &self,
        filter: GapFilter,
        limit: u32,
    ) -> Result<(Vec<(NodeId, Gap)>, u64), RegistryError> {
        let mut sql = db::query("SELECT * FROM gaps WHERE");
        filter.push(&mut sql);
        sql.push(" ORDER BY from_ms DESC, id DESC LIMIT ").push_bind(i64::from(limit));
        let rows = sql.fetch_all(&self.pool).await?;
        let gaps: Vec<_> = rows.iter().map(gap).collect::<Result<_, _>>()?;
        let all =
            if gaps.len() < limit as usize { gaps.len() as u64 } else { self.count_gaps(filter).await? };
        let left_out = all.saturating_sub(gaps.len() as u64);
        Ok((gaps, left_out))
    }

    /// Lists up to `limit` unfilled whole-node gaps that overlap an inclusive time range, newest first. Gaps of a
    /// single collector are excluded.
    pub async fn list_missing(
        &self,
        (from, to): (WallTime, WallTime),
        limit: u32,
    ) -> Result<Vec<(NodeId, Gap)>, RegistryError> {
        let sql = "SELECT * FROM gaps WHERE filled_ms IS NULL AND collector IS NULL AND from_ms <= $1 \
                   AND (to_ms IS NULL OR to_ms >= $2) ORDER BY from_ms DESC, id DESC LIMIT $3";
        let select = db::query(sql).bind(to.as_millis()).bind(from.as_millis()).bind(i64::from(limit));
        select.fetch_all(&self.pool).await?.iter().map(gap).collect()
    }

    /// Counts matching gaps.
    pub async fn count_gaps(&self, filter: GapFilter) -> Result<u64, RegistryError> {
        let mut sql = db::query_scalar("SELECT COUNT(*) FROM gaps WHERE");
        filter.push(&mut sql);
        let count: i64 = sql.fetch_one(&self.pool).await?;
        Ok(count.max(0).cast_unsigned())
    }

    /// Removes expired gaps and the oldest of nodes over their limit. Returns the number removed.
    pub async fn trim_gaps(&self, kept: GapRetention) -> Result<u64, RegistryError> {
        let sql = "DELETE FROM gaps WHERE to_ms < $1 OR id IN (SELECT id FROM \
                   (SELECT id, ROW_NUMBER() OVER (PARTITION BY node ORDER BY from_ms DESC, id DESC) AS place \
                   FROM gaps) AS ranked WHERE place > $2)";
        let delete = db::query(sql).bind(kept.since.as_millis()).bind(i64::from(kept.per_node));
        let gone = delete.execute(&self.pool).await?;

        // Left behind by nodes that another shard removed, also in a backup from PostgreSQL.
        for sql in [
            "DELETE FROM gaps WHERE NOT EXISTS (SELECT 1 FROM nodes WHERE nodes.id = node)",
            "DELETE FROM heard WHERE NOT EXISTS (SELECT 1 FROM nodes WHERE nodes.id = node)",
        ] {
            db::query(sql).execute(&self.pool).await?;
        }

        self.gap_revision.fetch_add(1, Ordering::Release);
        Ok(gone)
    }
}

impl GapFilter {
    fn push<O>(&self, sql: &mut db::Query<O>) {
        sql.push(" from_ms < ").push_bind(self.to.as_millis());
        sql.push(" AND (to_ms IS NULL OR to_ms > ").push_bind(self.from.as_millis()).push(")");
        if let Some(node) = self.node {
            sql.push(" AND node = ").push_bind(node.0);
        }
    }
}

async fn write_part(change: &mut Transaction, part: &GapPart) -> Result<(), RegistryError> {
    let delete = db::query("DELETE FROM gaps WHERE node = $1 AND part = $2");
    delete.bind(part.node.0).bind(part.part.cast_signed()).execute(&mut *change).await?;

    let sql = "INSERT INTO gaps (node, part, collector, from_ms, to_ms, cause, samples, filled_ms) \
               SELECT $1, $2, $3, $4, $5, $6, $7, $8 WHERE EXISTS (SELECT 1 FROM nodes WHERE id = $1)";
    for gap in &part.gaps {
        db::query(sql)
            .bind(part.node.0)
            .bind(part.part.cast_signed())
            .bind(gap.collector.as_deref())
            .bind(gap.from.as_millis())
            .bind(gap.to.map(WallTime::as_millis))
            .bind(gap.cause.as_str())
            .bind(i64::try_from(gap.samples).unwrap_or(i64::MAX))
            .bind(gap.filled.map(WallTime::as_millis))
            .execute(&mut *change)
            .await?;
    }
    Ok(())
}

/// Writes all rows in one statement. One each would wake the database thread for every node, every few seconds.
async fn write_last_frames(
    change: &mut Transaction,
    last_frames: &[(NodeId, LastFrame)],
) -> Result<(), RegistryError> {
    let source = if change.is_postgres() { "jsonb_array_elements($1::jsonb)" } else { "json_each($1)" };
    let [node, at, due, order, nonce] =
        [0, 1, 2, 3, 4].map(|index| format!("CAST(value ->> {index} AS BIGINT)"));
    let sql = format!(
        "INSERT INTO heard (node, at_ms, due_ms, epoch_order, epoch_nonce, boot_id) \
         SELECT {node}, {at}, {due}, {order}, {nonce}, value ->> 5 \
         FROM {source} WHERE EXISTS (SELECT 1 FROM nodes WHERE nodes.id = {node}) \
         ON CONFLICT (node) DO UPDATE SET at_ms = excluded.at_ms, due_ms = excluded.due_ms, \
         epoch_order = excluded.epoch_order, epoch_nonce = excluded.epoch_nonce, boot_id = excluded.boot_id"
    );

    let row = |(node, last): &(NodeId, LastFrame)| {
        let at_ms = last.at.as_millis();
        let due_ms = last.due_ms;
        let boot_id = u128::from_be_bytes(last.boot_id);
        let order = last.epoch.order.cast_signed();
        let nonce = last.epoch.nonce.cast_signed();
        format!("[{},{at_ms},{due_ms},{order},{nonce},\"{boot_id:032x}\"]", node.0)
    };
    let rows: Vec<String> = last_frames.iter().map(row).collect();
    db::query(sql).bind(format!("[{}]", rows.join(","))).execute(&mut *change).await?;
    Ok(())
}

fn gap(row: &Row) -> Result<(NodeId, Gap), RegistryError> {
    let moment = |column| Ok::<_, RegistryError>(row.try_get::<Option<i64>>(column)?.map(from_millis));
    let gap = Gap {
        collector: row.try_get::<Option<&str>>("collector")?.map(Into::into),
        from: from_millis(row.try_get("from_ms")?),
        to: moment("to_ms")?,
        cause: word::<GapCause>("cause", row.try_get("cause")?)?,
        samples: row.try_get::<i64>("samples")?.max(0).cast_unsigned(),
        filled: moment("filled_ms")?,
    };
    Ok((NodeId(row.try_get("node")?), gap))
}

fn last_frame(row: &Row) -> Result<(NodeId, LastFrame), RegistryError> {
    let number = |column| Ok::<_, RegistryError>(row.try_get::<i64>(column)?.cast_unsigned());
    let boot: &str = row.try_get("boot_id")?;
    let boot_id =
        boot_id(boot).ok_or_else(|| RegistryError::Row { what: "boot_id", value: boot.to_owned() })?;
    let last = LastFrame {
        at: from_millis(row.try_get("at_ms")?),
        due_ms: u32::try_from(number("due_ms")?).unwrap_or(u32::MAX),
        epoch: Epoch { order: number("epoch_order")?, nonce: number("epoch_nonce")? },
        boot_id,
    };
    Ok((NodeId(row.try_get("node")?), last))
}

fn boot_id(text: &str) -> Option<[u8; 16]> {
    let number = u128::from_str_radix(text, 16).ok()?;
    if text.len() != 32 {
        return None;
    }

    Some(number.to_be_bytes())
}

#[cfg(test)]
mod tests;
