//! Reads and trims the audit log. Each change writes its own entry in its own transaction.
//!
//! Entries are removed only by count, never by an API call or by age, since the clock can be changed. Actions that a
//! credential holder can repeat at will have separate quotas, so they cannot push out the record of changes.

use super::{Audit, Registry, RegistryError, from_millis};
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Transaction};

/// One audit entry: an action performed or denied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditLine {
    /// Entry ID, increasing over time.
    pub id: i64,
    /// When it happened.
    pub at: WallTime,
    /// A certificate name, `local` or `aggregator`.
    pub actor: String,
    /// The action, such as `revoke_node`.
    pub action: String,
    /// The target of the action.
    pub subject: String,
    /// Free-form details.
    pub detail: String,
}

/// Selects audit entries. Unset fields match everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditFilter {
    /// At or after this moment.
    pub since: Option<WallTime>,
    /// Before this moment.
    pub until: Option<WallTime>,
    /// By this actor.
    pub actor: Option<String>,
    /// About this subject.
    pub subject: Option<String>,
    /// With this action.
    pub action: Option<String>,
    /// With an ID below this one.
    pub before: Option<i64>,
}

/// How many audit entries are retained.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuditRetention {
    /// Entries for changes.
    pub changes: u32,
    /// Entries for each repeatable action that changes no stored state, such as a refused call.
    pub passing: u32,
}

impl Default for AuditRetention {
    /// About a million in all.
    fn default() -> AuditRetention {
        AuditRetention { changes: 900_000, passing: 30_000 }
    }
}

/// The action recorded for a denied call.
pub const REFUSED: &str = "refused";
/// The actor of the aggregator's automatic actions.
pub(crate) const AGGREGATOR: &str = "aggregator";
/// The action recorded for creating a web login link.
pub(crate) const WEB_LINK: &str = "create_web_link";
/// The action recorded for a login with a password or through the OpenID provider.
pub(super) const LOGIN: &str = "login";
/// Actions with a quota each, so that repeating one evicts only entries of the same action.
const REPEATABLE: &[&str] = &[REFUSED, "set_rate", WEB_LINK, LOGIN];

type Columns = (i64, i64, String, String, String, String);

impl Registry {
    /// Lists up to `limit` entries, newest first.
    pub async fn list_audit(
        &self,
        filter: &AuditFilter,
        limit: u32,
    ) -> Result<Vec<AuditLine>, RegistryError> {
        let mut sql = db::query_as("SELECT id, at_ms, actor, action, subject, detail FROM audit WHERE 1 = 1");
        let numbers = [
            (" AND at_ms >= ", filter.since.map(WallTime::as_millis)),
            (" AND at_ms < ", filter.until.map(WallTime::as_millis)),
            (" AND id < ", filter.before),
        ];
        for (condition, value) in numbers {
            if let Some(value) = value {
                sql.push(condition).push_bind(value);
            }
        }

        let texts = [
            (" AND actor = ", &filter.actor),
            (" AND subject = ", &filter.subject),
            (" AND action = ", &filter.action),
        ];
        for (condition, value) in texts {
            if let Some(value) = value {
                sql.push(condition).push_bind(value.as_str());
            }
        }

        sql.push(" ORDER BY id DESC LIMIT ").push_bind(i64::from(limit));
        let rows: Vec<Columns> = sql.fetch_all(&self.pool).await?;
        Ok(rows.into_iter().map(line).collect())
    }

    /// Audits a denied call, or a count of them.
    pub async fn note_refusal(
        &self,
        actor: &str,
        subject: &str,
        detail: String,
        now: WallTime,
    ) -> Result<(), RegistryError> {
        let change = self.begin().await?;
        self.commit(change, Audit { actor, action: REFUSED, subject, detail }, now).await
    }

    /// Audits a change that is stored elsewhere, such as to an alert.
    pub async fn note_done(
        &self,
        (actor, action): (&str, &'static str),
        (subject, detail): (&str, String),
        now: WallTime,
    ) -> Result<(), RegistryError> {
        let mut change = self.begin().await?;
        Audit::new(actor, action, subject, detail).write(&mut change, now).await?;
        self.commit_and_publish(change).await
    }

    /// Removes the oldest entries beyond the quotas. Audits and returns the number removed.
    pub async fn trim_audit(&self, kept: AuditRetention, now: WallTime) -> Result<u64, RegistryError> {
        let mut change = self.begin().await?;
        let changes = trim(&mut change, " NOT IN ", REPEATABLE, kept.changes).await?;
        let mut passing = 0;
        for &action in REPEATABLE {
            passing += trim(&mut change, " IN ", &[action], kept.passing).await?;
        }

        if changes + passing == 0 {
            return Ok(0);
        }

        let detail = format!("removed {changes} old change entries and {passing} call entries");
        let line = Audit { actor: AGGREGATOR, action: "trim_audit", subject: "audit", detail };
        self.commit(change, line, now).await?;
        Ok(changes + passing)
    }
}

async fn trim(
    change: &mut Transaction,
    which: &'static str,
    actions: &[&'static str],
    kept: u32,
) -> Result<u64, RegistryError> {
    let class = |sql: &mut db::Query| {
        sql.push(" action").push(which).push("('").push(&actions.join("', '")).push("')");
    };
    let mut sql = db::query("DELETE FROM audit WHERE");
    class(&mut sql);
    sql.push(" AND id <= (SELECT id FROM audit WHERE");
    class(&mut sql);
    sql.push(" ORDER BY id DESC LIMIT 1 OFFSET ").push_bind(i64::from(kept)).push(")");
    Ok(sql.execute(&mut *change).await?)
}

fn line((id, at, actor, action, subject, detail): Columns) -> AuditLine {
    AuditLine { id, at: from_millis(at), actor, action, subject, detail }
}
