//! Node rows: created by redeeming a token, then managed by operators.

use super::{
    Audit, Declaration, Entry, IdentityKeys, Keys, Registry, RegistryError, attributes, from_millis, keys,
    maintenance, to_hex, word,
};
use quorate_common::model::identity::Role;
use quorate_common::model::node::{Member, NAME_RULE, NodeId, is_name};
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Row, Transaction};
use std::sync::Arc;
use std::time::Duration;

/// A node's registry row.
#[derive(Clone, Debug)]
pub struct NodeRow {
    /// Its declared membership.
    pub member: Member,
    /// Its key generations.
    pub keys: Keys,
    /// When it was revoked, if it is.
    pub revoked: Option<WallTime>,
    /// The revocation reason; empty if none was given.
    pub revoke_reason: String,
    /// When it was frozen, if it is.
    pub frozen: Option<WallTime>,
    /// When its latest certificate was issued, if known.
    pub certified: Option<WallTime>,
    /// The boot that it last reported.
    pub last_boot_id: Option<String>,
}

/// A free-form reason given by an operator.
pub type Reason<'a> = &'a str;

const REASON_BYTES_MAX: usize = 1024;

impl NodeRow {
    pub(super) fn entry(&self) -> Entry {
        Entry {
            role: Role::Agent,
            held: IdentityKeys::Keys(self.keys.clone()),
            revoked: self.revoked,
            frozen: self.frozen,
            certified: self.certified,
            node: Some(self.member.id),
        }
    }

    pub(super) fn read(row: &Row, grace: Duration) -> Result<NodeRow, RegistryError> {
        let weight: i64 = row.try_get("weight")?;
        let member = Member {
            id: NodeId(row.try_get("id")?),
            name: word("name", row.try_get("name")?)?,
            cluster: row.try_get::<&str>("cluster")?.into(),
            role: word("role", row.try_get("role")?)?,
            zone: row.try_get::<Option<&str>>("zone")?.map(Into::into),
            weight: u32::try_from(weight)
                .map_err(|_| RegistryError::Row { what: "weight", value: weight.to_string() })?,
            maintenance: maintenance::read(row)?,
            barred: barred(row)?,
        };

        let revoked = row.try_get::<Option<i64>>("revoked_ms")?.map(from_millis);
        let frozen = row.try_get::<Option<i64>>("frozen_ms")?.map(from_millis);
        let mut attributes = attributes::read(row)?;
        attributes.is_frozen = frozen.is_some() && revoked.is_none();

        Ok(NodeRow {
            member: member.with_attributes(attributes),
            keys: keys::read(row, grace)?,
            revoked,
            frozen,
            certified: row.try_get::<Option<i64>>("certified_ms")?.map(from_millis),
            revoke_reason: row.try_get::<Option<String>>("revoke_reason")?.unwrap_or_default(),
            last_boot_id: row.try_get("last_boot_id")?,
        })
    }
}

/// Describes why a node is denied access, if it is.
fn barred(row: &Row) -> Result<Option<Arc<str>>, RegistryError> {
    let at = |column| Ok::<_, RegistryError>(row.try_get::<Option<i64>>(column)?.map(from_millis));
    if let Some(at) = at("revoked_ms")? {
        let reason: Option<&str> = row.try_get("revoke_reason")?;
        let reason = reason.filter(|reason| !reason.is_empty()).map(|reason| format!(": {reason}"));
        return Ok(Some(format!("revoked at {at}{}", reason.unwrap_or_default()).into()));
    }
    let frozen = at("frozen_ms")?;
    Ok(frozen.map(|at| format!("frozen at {at}: its key was used in two places, enrol it again").into()))
}

impl Registry {
    /// All nodes, sorted by name.
    pub async fn list_nodes(&self) -> Result<Vec<NodeRow>, RegistryError> {
        let rows = db::query("SELECT * FROM nodes ORDER BY name").fetch_all(&self.pool).await?;
        rows.iter().map(|row| NodeRow::read(row, self.grace)).collect()
    }

    /// Revokes a node's access. It remains a declared member. Idempotent.
    pub async fn revoke_node(
        &self,
        actor: &str,
        name: &str,
        reason: Reason<'_>,
        now: WallTime,
    ) -> Result<(), RegistryError> {
        check_reason(reason)?;
        let mut change = self.begin().await?;
        let sql = "UPDATE nodes SET state = 'revoked', revoked_ms = COALESCE(revoked_ms, $1), \
                   revoke_reason = COALESCE(revoke_reason, $2) WHERE name = $3";
        let update = db::query(sql).bind(now.as_millis()).bind(reason).bind(name);
        found(update.execute(&mut change).await?, "node", name)?;
        let line = Audit { actor, action: "revoke_node", subject: name, detail: reason.to_owned() };
        self.commit(change, line, now).await
    }

    /// Removes a node from its cluster permanently. Its ID is never reused.
    pub async fn forget_node(&self, actor: &str, name: &str, now: WallTime) -> Result<(), RegistryError> {
        let mut change = self.begin().await?;
        found(delete(&mut change, name).await?, "node", name)?;
        let line = Audit { actor, action: "forget_node", subject: name, detail: String::new() };
        self.commit(change, line, now).await
    }

    /// Audits a change to a node's sampling rate.
    pub async fn note_rate(
        &self,
        actor: &str,
        name: &str,
        detail: String,
        now: WallTime,
    ) -> Result<(), RegistryError> {
        let change = self.begin().await?;
        self.commit(change, Audit { actor, action: "set_rate", subject: name, detail }, now).await
    }

    /// Records a node's boot ID and returns the previous one, if any.
    pub async fn note_boot(&self, node: NodeId, boot_id: &str) -> Result<Option<String>, RegistryError> {
        let mut change = self.begin().await?;
        let before: Option<Option<String>> = db::query_scalar("SELECT last_boot_id FROM nodes WHERE id = $1")
            .bind(node.0)
            .fetch_optional(&mut change)
            .await?;
        let sql = "UPDATE nodes SET last_boot_id = $1 WHERE id = $2";
        db::query(sql).bind(boot_id).bind(node.0).execute(&mut change).await?;
        change.commit().await?;
        Ok(before.flatten())
    }
}

/// Deletes a node with its gaps, and returns the number of deleted nodes.
pub(super) async fn delete(change: &mut Transaction, name: &str) -> sqlx::Result<u64> {
    // SQLite cascades. Other shards delete their rows when they trim gaps.
    if change.is_postgres() {
        for sql in [
            "DELETE FROM gaps WHERE node = (SELECT id FROM nodes WHERE name = $1)",
            "DELETE FROM heard WHERE node = (SELECT id FROM nodes WHERE name = $1)",
        ] {
            db::query(sql).bind(name).execute(&mut *change).await?;
        }
    }
    db::query("DELETE FROM nodes WHERE name = $1").bind(name).execute(change).await
}

/// Binds a name to a key, inserting a row or replacing one if the token allows. Returns the enrolment timestamp, which
/// increases regardless of the clock so that enrolments stay distinct.
pub(super) async fn enrol(
    change: &mut Transaction,
    token: &super::stored_token::StoredToken,
    spki_sha256: &[u8; 32],
    now: WallTime,
) -> Result<i64, RegistryError> {
    let sql = "UPDATE nodes SET cluster = $1, role = $2, zone = $3, weight = $4, spki_sha256 = $5, \
               state = 'active', generation = 1, certified_ms = $6, revoked_ms = NULL, revoke_reason = NULL, \
               previous_spki = NULL, advanced_ms = NULL, pending_spki = NULL, frozen_ms = NULL, \
               labels = $8, expire_after_ms = $9, \
               enrolled_ms = CASE WHEN enrolled_ms < $6 THEN $6 ELSE enrolled_ms + 1 END \
               WHERE name = $7 AND $10 = 1 RETURNING enrolled_ms";

    let key = to_hex(spki_sha256);
    let bound = |sql: &'static str| {
        db::query_scalar::<i64>(sql)
            .bind(&token.cluster)
            .bind(&token.role)
            .bind(&token.zone)
            .bind(token.weight)
            .bind(&key)
            .bind(now.as_millis())
            .bind(&token.name)
            .bind(&token.labels)
            .bind(token.expire_after_ms)
    };

    if let Some(enrolment) = bound(sql).bind(token.may_replace).fetch_optional(&mut *change).await? {
        return Ok(enrolment);
    }
    if let Some(existing) = existing_name(change, &token.name).await? {
        return Err(RegistryError::Known(existing));
    }

    let next = "UPDATE sequences SET last = last + 1 WHERE name = 'node' RETURNING last";
    let id: i64 = db::query_scalar(next).fetch_one(&mut *change).await?;
    let sql = "INSERT INTO nodes (cluster, role, zone, weight, spki_sha256, created_ms, enrolled_ms, \
               certified_ms, name, state, labels, expire_after_ms, id) \
               VALUES ($1, $2, $3, $4, $5, $6, $6, $6, $7, 'active', $8, $9, $10) RETURNING enrolled_ms";
    Ok(bound(sql).bind(id).fetch_one(&mut *change).await?)
}

/// The node, active or revoked, that has this name in any case. Host names ignore case, so both would be one host.
pub(super) async fn existing_name(
    change: &mut Transaction,
    name: &str,
) -> Result<Option<String>, RegistryError> {
    let sql = "SELECT name FROM nodes WHERE lower(name) = $1";
    Ok(db::query_scalar(sql).bind(name.to_ascii_lowercase()).fetch_optional(&mut *change).await?)
}

pub(super) fn check_declaration(declared: &Declaration) -> Result<(), RegistryError> {
    check_name("cluster", &declared.cluster)?;
    declared.zone.as_deref().map_or(Ok(()), |zone| check_name("zone", zone))?;
    if declared.weight == 0 {
        return Err(RegistryError::Invalid { field: "weight", problem: "is 0, expected at least 1".into() });
    }
    Ok(())
}

pub(super) fn check_name(field: &'static str, text: &str) -> Result<(), RegistryError> {
    if is_name(text) {
        return Ok(());
    }
    let short: String = text.chars().take(80).collect();
    Err(RegistryError::Invalid { field, problem: format!("`{short}` is not valid: {NAME_RULE}") })
}

/// Returns `NotFound` if no row was affected.
pub fn found(rows: u64, what: &'static str, name: &str) -> Result<(), RegistryError> {
    if rows > 0 {
        return Ok(());
    }
    Err(RegistryError::NotFound { what, name: name.chars().take(80).collect() })
}

/// Rejects an overlong reason.
pub(super) fn check_reason(reason: &str) -> Result<(), RegistryError> {
    if reason.len() <= REASON_BYTES_MAX {
        return Ok(());
    }
    let problem = format!("is longer than {REASON_BYTES_MAX} bytes");
    Err(RegistryError::Invalid { field: "reason", problem })
}
