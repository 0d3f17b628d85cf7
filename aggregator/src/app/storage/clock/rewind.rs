//! Moves the timestamps that were written in the future back to the present.
//!
//! They all move by the same amount, so timers keep their remaining time. Timestamps are found by convention, which
//! covers tables and fields that are added later: columns named `*_ms`, and JSON integers that are plausible
//! nanoseconds since the epoch.

use quorate_common::model::time::WallTime;
use quorate_db::{self as db, ColumnType, Pool, Scan, Table, Transaction};
use serde_json::Value;
use std::collections::HashSet;
use std::ops::Range;

const NS_PER_MS: i64 = 1_000_000;
/// A jump is recorded only after startup, so some future timestamps precede its end. A tenth of the jump counts as
/// future, within these bounds. More would cut real deadlines short.
const LEAD_MS_MIN: i64 = 120_000;
const LEAD_MS_MAX: i64 = 3_600_000;
/// Beyond this an integer means "never", or is no timestamp.
const HORIZON_MS: i64 = 10 * 366 * 86_400_000;
/// How far back a rule looks for a series' latest sample.
const LOOKBACK_MS: i64 = 300_000;
/// Past times in these tables stay: they match the samples that remain, or other shards wrote them.
const DATED: &[&str] = &[
    "clock_jumps",
    "gaps",
    "heard",
    "ran",
    "events",
    "notices",
    "notice_updates",
    "nodes",
    "users",
    "tokens",
    "access_tokens",
    "rules",
    "rule_overrides",
    "checks",
    "dashboards",
    "alert_causes",
    "quorums",
    "reservations",
    "web_logins",
];

/// A mapping of future timestamps to present ones.
pub(crate) struct Rewind {
    /// The timestamps that move. Deadlines within the skipped time were set before the jump, and stay.
    future_ms: Range<i64>,
    last_ms: i64,
    by_ms: i64,
    /// The last time before the jump. Nothing moves further back.
    floor_ms: i64,
    now_ms: i64,
    /// Whether the clock was ahead for longer than its offset, so that some wrong timestamps are in the past.
    is_overtaken: bool,
    /// Whether other shards, whose clocks may have been right, share the registry.
    pub(super) is_sharded: bool,
    /// The IDs of the silences that were last changed before the jump.
    earlier_silences: HashSet<String>,
}

impl Rewind {
    /// Undoes `jump`, after which the clock ran until `last`.
    pub(crate) fn new(jump: Range<WallTime>, last: WallTime, now: WallTime) -> Rewind {
        let last_ms = last.as_millis();
        let now_ms = now.as_millis();
        let lead_ms = ((jump.end.as_millis() - jump.start.as_millis()) / 10).clamp(LEAD_MS_MIN, LEAD_MS_MAX);
        let is_overtaken = jump.end < now;
        let real_ms = if is_overtaken { jump.start.as_millis() } else { now_ms };
        let future_ms = (jump.end.as_millis() - lead_ms).max(real_ms + 1)..last_ms + HORIZON_MS;
        Rewind {
            future_ms,
            last_ms,
            by_ms: last_ms - now_ms,
            floor_ms: jump.start.as_millis(),
            now_ms,
            is_overtaken,
            is_sharded: false,
            earlier_silences: HashSet::new(),
        }
    }

    /// The time of the last sample to keep. Rules must not take an old sample with a wrong date for a current one.
    pub(crate) fn history_end(&self) -> WallTime {
        let lookback_ms = if self.is_overtaken { LOOKBACK_MS } else { 0 };
        WallTime((self.now_ms - lookback_ms).max(self.floor_ms) * NS_PER_MS)
    }

    /// Reads the audit log, because a silence does not record when it was written.
    pub(crate) async fn read_earlier_silences(&mut self, registry: &Pool) -> sqlx::Result<()> {
        let sql = "SELECT subject FROM audit WHERE action IN ('create_silence', 'change_silence', 'end_silence') \
                   GROUP BY subject HAVING MAX(at_ms) < $1";
        let ids = db::query_scalar::<String>(sql).bind(self.future_ms.start).fetch_all(registry).await?;
        self.earlier_silences.extend(ids);
        Ok(())
    }

    /// Converts `alerts.db`, in one transaction. Repeating it changes nothing.
    pub(crate) async fn alerts(&self, pool: &Pool) -> sqlx::Result<()> {
        let mut change = pool.begin().await?;
        if !change.is_postgres() {
            let mark = self.now_ms.rem_euclid(i64::from(i32::MAX)) + 1;
            if db::query_scalar::<i64>("PRAGMA user_version").fetch_one(&mut change).await? == mark {
                return change.commit().await;
            }
            db::query(format!("PRAGMA user_version = {mark}")).execute(&mut change).await?;
        }
        self.tables(&mut change).await?;
        change.commit().await
    }

    /// Converts `registry.db`, or all of a shard's tables in PostgreSQL, in one transaction.
    pub(crate) async fn registry(&self, pool: &Pool) -> sqlx::Result<()> {
        let mut change = pool.begin_exclusive().await?;
        db::query(super::pending::DELETE).execute(&mut change).await?;
        db::query("DELETE FROM clock_jumps WHERE to_ms > $1")
            .bind(self.floor_ms)
            .execute(&mut change)
            .await?;

        // No later sample remains, so the next start reports that time as a gap.
        let cut_ms = if self.is_overtaken { self.history_end().as_millis() } else { self.floor_ms };
        for sql in [
            "DELETE FROM gaps WHERE from_ms > $1",
            "UPDATE gaps SET to_ms = $1 WHERE to_ms > $1",
            "UPDATE heard SET at_ms = $1 WHERE at_ms > $1",
            "UPDATE ran SET at_ms = $1",
        ] {
            db::query(sql).bind(cut_ms).execute(&mut change).await?;
        }

        self.tables(&mut change).await?;
        change.commit().await
    }

    async fn tables(&self, change: &mut Transaction) -> sqlx::Result<()> {
        // The audit log is immutable, and `enrolled_ms` identifies a node's certificates.
        for Table { name, columns } in Table::list(change).await?.iter().filter(|table| table.name != "audit")
        {
            for (column, kind) in columns.iter().rev() {
                if column.ends_with("_ms") && column != "enrolled_ms" {
                    self.millis(change, name, column).await?;
                } else if ["body", "life", "value"].contains(&&**column) && *kind == ColumnType::Text {
                    self.json(change, name, column).await?;
                }
            }
            if name == "silences" {
                copy_silence_ends(change).await?;
            }
        }
        Ok(())
    }

    async fn millis(&self, change: &mut Transaction, table: &str, column: &str) -> sqlx::Result<()> {
        // A token that was created before the jump keeps its expiry. `created_ms` is converted afterwards.
        let written = if column == "expires_ms" { "created_ms" } else { column };
        let mut sql = format!(
            "UPDATE {table} SET {column} = CASE WHEN {column} - $1 > $2 THEN {column} - $1 ELSE $2 END \
             WHERE {written} >= $3 AND {written} < $4"
        );

        let ahead_from_ms = self.future_ms.start.max(self.now_ms + 1);
        if column == "maintenance_until_ms" {
            // Maintenance that was set at the right system time, as on another shard, ends at a real date.
            let set_ms = if self.is_sharded { ahead_from_ms } else { self.future_ms.start };
            sql += &format!(
                " AND (SELECT at_ms FROM audit WHERE action = 'set_maintenance' AND subject = nodes.name \
                 ORDER BY audit.id DESC LIMIT 1) >= {set_ms}"
            );
        }

        if table == "escalations" {
            // The time is part of the key, so a row stays if another has or gets its new time.
            sql += " AND NOT EXISTS (SELECT 1 FROM escalations AS other \
                    WHERE other.alert = escalations.alert AND other.level = escalations.level \
                    AND (other.at_ms = escalations.at_ms - $1 OR escalations.at_ms - $1 <= $2 \
                    AND (other.at_ms = $2 OR other.at_ms > escalations.at_ms AND other.at_ms - $1 <= $2)))";
        }

        let update = db::query(sql).bind(self.by_ms).bind(self.floor_ms);
        let is_dated = DATED.contains(&table) && column != "maintenance_until_ms";
        let start_ms = if is_dated { ahead_from_ms } else { self.future_ms.start };
        update.bind(start_ms).bind(self.future_ms.end).execute(change).await.map(drop)
    }

    async fn json(&self, change: &mut Transaction, table: &str, column: &str) -> sqlx::Result<()> {
        let mut scan = Scan::new(table, column);
        while let Some(rows) = scan.next(change).await? {
            for row in rows {
                let mut body = json(&row)?;
                let stays = table == "silences" && self.has_real_dates(&body);
                if !stays && self.shift(&mut body) > 0 {
                    scan.update(change, &row, column, body.to_string().into()).await?;
                }
            }
        }
        Ok(())
    }

    /// Whether a silence began before the jump and is still active, or is scheduled for later.
    fn has_real_dates(&self, silence: &Value) -> bool {
        let millis = |field: &str| silence[field].as_i64().unwrap_or_default() / NS_PER_MS;
        let spans_jump = millis("from") < self.future_ms.start && millis("until") > self.last_ms;
        let is_earlier = silence["id"].as_str().is_some_and(|id| self.earlier_silences.contains(id));
        let is_unchanged = is_earlier && (self.is_overtaken || millis("from") > self.floor_ms);
        spans_jump || is_unchanged || millis("from") > self.last_ms + LEAD_MS_MIN
    }

    /// Moves the timestamps in a value, and returns how many.
    fn shift(&self, value: &mut Value) -> usize {
        if let Some(ns) = value.as_i64().filter(|ns| self.future_ms.contains(&(ns / NS_PER_MS))) {
            *value = (ns - self.by_ms * NS_PER_MS).max(self.floor_ms * NS_PER_MS).into();
            return 1;
        }
        match value {
            Value::Array(items) => items.iter_mut().map(|item| self.shift(item)).sum(),
            Value::Object(fields) => fields.values_mut().map(|field| self.shift(field)).sum(),
            _ => 0,
        }
    }
}

/// Sets each silence's `until_ms` from its converted body.
async fn copy_silence_ends(change: &mut Transaction) -> sqlx::Result<()> {
    let mut scan = Scan::new("silences", "body");
    while let Some(rows) = scan.next(change).await? {
        for row in rows {
            if let Some(until) = json(&row)?["until"].as_i64() {
                scan.update(change, &row, "until_ms", (until / NS_PER_MS).into()).await?;
            }
        }
    }
    Ok(())
}

/// The JSON in a row's first column; null if it has none.
fn json(row: &db::Row) -> sqlx::Result<Value> {
    Ok(row.at::<Option<&str>>(0)?.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::database::Database;
    use quorate_db::testing::location;
    use quorate_identity::registry::Registry;
    use quorate_notify::database::PageStore;
    use quorate_notify::silence::Silence;

    fn day(day: i64) -> WallTime {
        WallTime((20_000 + day) * 86_400_000 * NS_PER_MS)
    }

    /// The clock jumped a year ahead on day 0 and ran for two days.
    fn rewind() -> Rewind {
        Rewind::new(day(0)..day(365), day(367), day(2))
    }

    #[tokio::test]
    async fn silences_keep_their_real_dates_or_their_remaining_time() {
        let dir = tempfile::tempdir().unwrap();
        let database = Database::open_at(&location(&dir.path().join("alerts.db")).await).await.unwrap();
        let pages = PageStore::new(database.clone());
        let cases = [
            ("ended in the future", (-1, 366), (-1, 1)),
            ("created in the future", (366, 370), (1, 5)),
            ("expired by the jump", (-1, 7), (-1, 7)),
            ("longer than the jump", (-1, 368), (-1, 368)),
            ("scheduled", (400, 401), (400, 401)),
            ("scheduled, ended", (365, 366), (0, 1)),
            ("scheduled, reached", (366, 402), (366, 402)),
        ];
        let registry =
            Registry::open_at(&location(&dir.path().join("registry.db")).await, "q").await.unwrap();
        for (action, id, on) in [
            ("create_silence", "scheduled, ended", -1),
            ("create_silence", "scheduled, reached", -1),
            ("create_silence", "created in the future", 366),
            ("end_silence", "scheduled, ended", 366),
        ] {
            registry.note_local(action, (id, String::new()), day(on)).await.unwrap();
        }
        let mut rewind = rewind();
        rewind.read_earlier_silences(registry.write_pool()).await.unwrap();
        let silence = |id: &str, (from, until)| {
            let (by, comment) = ("ada".into(), day(366).0.to_string().into());
            Silence { id: id.into(), matchers: Vec::new(), from: day(from), until: day(until), by, comment }
        };
        for (id, before, _) in cases {
            pages.keep_silence(&silence(id, before), day(0)).await.unwrap();
        }
        for _ in 0..2 {
            rewind.alerts(database.write_pool()).await.unwrap();
            let stored = pages.silences().await.unwrap();
            for (id, _, after) in cases {
                assert_eq!(stored.iter().find(|one| &*one.id == id), Some(&silence(id, after)));
            }
        }
    }

    #[tokio::test]
    async fn tokens_keep_their_lifetimes() {
        let dir = tempfile::tempdir().unwrap();
        let registry =
            Registry::open_at(&location(&dir.path().join("registry.db")).await, "q").await.unwrap();
        let millis = |(from, to)| (day(from).as_millis(), day(to).as_millis());
        for (created, expires) in [(-1, 400), (366, 400)].map(millis) {
            let sql = "INSERT INTO access_tokens (id, secret_sha256, name, role, owner, created_ms, expires_ms) \
                       VALUES ($1, $1, 'grafana', 'viewer', 'ada', $1, $2)";
            db::query(sql).bind(created).bind(expires).execute(registry.write_pool()).await.unwrap();
        }
        rewind().registry(registry.write_pool()).await.unwrap();
        let tokens = db::query_as("SELECT created_ms, expires_ms FROM access_tokens ORDER BY id");
        let tokens: Vec<(i64, i64)> = tokens.fetch_all(registry.write_pool()).await.unwrap();
        assert_eq!(tokens, [(-1, 400), (1, 35)].map(millis));
    }

    #[tokio::test]
    async fn escalations_that_would_get_the_same_time_do_not_fail_the_reset() {
        let dir = tempfile::tempdir().unwrap();
        let database = Database::open_at(&location(&dir.path().join("alerts.db")).await).await.unwrap();
        let (pool, jumped) = (database.write_pool(), day(365).as_millis());
        for at_ms in [jumped - 2, jumped - 1, jumped + 5] {
            let insert = db::query("INSERT INTO escalations VALUES ('a', $1, 1, '{}')");
            insert.bind(at_ms).execute(pool).await.unwrap();
        }
        rewind().alerts(pool).await.unwrap();
        let times = db::query_scalar::<i64>("SELECT at_ms FROM escalations ORDER BY at_ms").fetch_all(pool);
        assert_eq!(times.await.unwrap()[..2], [day(0).as_millis(), day(0).as_millis() + 5]);
    }

    #[tokio::test]
    async fn service_state_moves_but_a_deadline_within_a_short_jump_stays() {
        let dir = tempfile::tempdir().unwrap();
        let registry =
            Registry::open_at(&location(&dir.path().join("registry.db")).await, "q").await.unwrap();
        let minute = |minute: i64| WallTime(day(0).0 + minute * 60_000 * NS_PER_MS);
        let state = |at: i64| format!("[{},{}]", minute(at).0, minute(90).0);
        let insert = db::query("INSERT INTO service_state (name, value) VALUES ('heartbeat/a', $1)");
        insert.bind(state(121)).execute(registry.write_pool()).await.unwrap();
        let rewind = Rewind::new(minute(0)..minute(120), minute(122), minute(2));
        rewind.registry(registry.write_pool()).await.unwrap();
        let stored = db::query_scalar::<String>("SELECT value FROM service_state");
        assert_eq!(stored.fetch_one(registry.write_pool()).await.unwrap(), state(1));
    }

    #[tokio::test]
    async fn ages_survive_a_clock_that_was_ahead_for_longer_than_its_offset() {
        let dir = tempfile::tempdir().unwrap();
        let registry =
            Registry::open_at(&location(&dir.path().join("registry.db")).await, "q").await.unwrap();
        let pool = registry.write_pool();
        let minute = |minute: i64| WallTime(day(0).0 + minute * 60_000 * NS_PER_MS);
        let state = |times: [i64; 3]| Value::from(times.map(|at| minute(at).0).to_vec()).to_string();
        let insert = db::query("INSERT INTO service_state (name, value) VALUES ('heartbeat/a', $1)");
        insert.bind(state([-10, 150, 210])).execute(pool).await.unwrap();
        let insert = db::query("INSERT INTO ran (id, at_ms) VALUES (1, $1)");
        insert.bind(minute(300).as_millis()).execute(pool).await.unwrap();
        let rewind = Rewind::new(minute(0)..minute(120), minute(300), minute(180));
        rewind.registry(pool).await.unwrap();
        let stored = db::query_scalar::<String>("SELECT value FROM service_state");
        assert_eq!(stored.fetch_one(pool).await.unwrap(), state([-10, 30, 90]));
        assert_eq!([registry.last_time().await.unwrap().unwrap(), rewind.history_end()], [minute(175); 2]);
    }

    #[tokio::test]
    async fn maintenance_that_another_shard_may_have_set_keeps_its_end() {
        for (is_sharded, end) in [(false, 8), (true, 10)] {
            let dir = tempfile::tempdir().unwrap();
            let registry =
                Registry::open_at(&location(&dir.path().join("registry.db")).await, "q").await.unwrap();
            registry.note_local("set_maintenance", ("n1", String::new()), day(3)).await.unwrap();
            let sql = "INSERT INTO nodes (id, name, cluster, role, weight, state, spki_sha256, created_ms, \
                       enrolled_ms, maintenance_until_ms) VALUES (1, 'n1', 'c', 'voter', 1, 'active', 'a', 0, 0, $1)";
            db::query(sql).bind(day(10).as_millis()).execute(registry.write_pool()).await.unwrap();
            let rewind = Rewind { is_sharded, ..Rewind::new(day(0)..day(2), day(6), day(4)) };
            rewind.registry(registry.write_pool()).await.unwrap();
            let stored = db::query_scalar::<i64>("SELECT maintenance_until_ms FROM nodes");
            assert_eq!(stored.fetch_one(registry.write_pool()).await.unwrap(), day(end).as_millis());
        }
    }
}
