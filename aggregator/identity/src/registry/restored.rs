//! Carries revocations from a registry that a restore replaces into the restored one. It only ever removes access.

use super::{Audit, Registry, RegistryError};
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Pool, Transaction};
use sqlx::sqlite::{SqliteConnectOptions, SqlitePoolOptions};
use std::path::Path;

/// How to find one kind of revocation, and how to repeat it.
struct Kind {
    /// The name of the kind in messages.
    what: &'static str,
    /// Selects a key, a time and a reason from the replaced registry.
    select: &'static str,
    /// Takes them as `$1` to `$3`, and returns a description of each row that loses access.
    update: &'static str,
}

const REVOKE_NODE: &str = "UPDATE nodes SET state = 'revoked', revoked_ms = $2, revoke_reason = $3 \
     WHERE $1 IN (name, name || ' ' || created_ms) AND enrolled_ms < $2 AND revoked_ms IS NULL RETURNING name";

/// A node's creation time tells it from a node that had its name later. Only the audit log knows of a
/// node that was forgotten.
const KINDS: [Kind; 8] = [
    Kind {
        what: "node",
        select: "SELECT name || ' ' || created_ms, revoked_ms, COALESCE(revoke_reason, '') FROM nodes \
                 WHERE revoked_ms IS NOT NULL \
                 UNION ALL SELECT subject, at_ms, detail FROM audit WHERE action = 'revoke_node' \
                 UNION ALL SELECT subject, at_ms, 'forgotten after the backup' FROM audit WHERE action = 'forget_node' \
                 UNION ALL SELECT name || ' ' || created_ms, enrolled_ms, 'its key was replaced after the backup' \
                 FROM nodes WHERE enrolled_ms > created_ms",
        update: REVOKE_NODE,
    },
    Kind {
        what: "node",
        select: "SELECT name || ' ' || created_ms, frozen_ms, 'its key was used in two places' FROM nodes \
                 WHERE frozen_ms IS NOT NULL",
        update: "UPDATE nodes SET state = 'revoked', revoked_ms = $2, revoke_reason = $3 \
                 WHERE name || ' ' || created_ms = $1 AND enrolled_ms < $2 AND revoked_ms IS NULL \
                 AND frozen_ms IS NULL RETURNING name",
    },
    Kind {
        what: "user",
        select: "SELECT k.spki_sha256, u.revoked_ms, COALESCE(u.revoke_reason, '') FROM revoked_keys k \
                 JOIN users u ON u.spki_sha256 = k.spki_sha256 AND u.revoked_ms IS NOT NULL \
                 UNION ALL SELECT spki_sha256, (SELECT COALESCE(MAX(at_ms), 0) FROM audit), \
                 'revoked after the backup' FROM revoked_keys",
        update: "UPDATE users SET state = 'revoked', revoked_ms = $2, revoke_reason = $3 \
                 WHERE spki_sha256 = $1 AND revoked_ms IS NULL RETURNING name",
    },
    // A user of the OpenID provider keeps the name, but may have had another key.
    Kind {
        what: "user",
        select: "SELECT name, revoked_ms, COALESCE(revoke_reason, '') FROM users \
                 WHERE revoked_ms IS NOT NULL AND name LIKE 'oidc:%'",
        update: "UPDATE users SET state = 'revoked', revoked_ms = $2, revoke_reason = $3 \
                 WHERE name = $1 AND revoked_ms IS NULL RETURNING name",
    },
    Kind {
        what: "key",
        select: "SELECT spki_sha256, 0, '' FROM revoked_keys",
        update: "INSERT INTO revoked_keys (spki_sha256) VALUES ($1) ON CONFLICT DO NOTHING",
    },
    Kind {
        what: "API token",
        select: "SELECT id, revoked_ms, '' FROM access_tokens WHERE revoked_ms IS NOT NULL",
        update: "UPDATE access_tokens SET revoked_ms = $2 WHERE id = $1 AND revoked_ms IS NULL \
                 RETURNING name || ' (' || id || ')'",
    },
    Kind {
        what: "enrolment token",
        select: "SELECT id, revoked_ms, '' FROM tokens WHERE revoked_ms IS NOT NULL",
        update: "UPDATE tokens SET revoked_ms = $2 WHERE id = $1 AND revoked_ms IS NULL RETURNING id",
    },
    // An invitation lasts for days, in which its user may have been revoked.
    Kind {
        what: "used token",
        select: "SELECT id, used_ms, '' FROM tokens WHERE used_ms IS NOT NULL AND kind <> 'agent'",
        update: "UPDATE tokens SET revoked_ms = $2 WHERE id = $1 AND revoked_ms IS NULL AND used_ms IS NULL \
                 RETURNING id",
    },
];

/// The key, time and reason of a revocation.
type Entry = (String, i64, String);

/// The revocations in a registry.
#[derive(Default)]
pub struct Revocations {
    entries: Vec<(&'static Kind, Entry)>,
    error: Option<sqlx::Error>,
}

impl Revocations {
    /// Reads as much as it can of a SQLite registry, which may be damaged, without changing it.
    pub async fn read(file: &Path) -> Revocations {
        let options = SqliteConnectOptions::new().filename(file).read_only(true);
        let pool = Pool::from(SqlitePoolOptions::new().max_connections(1).connect_lazy_with(options));
        let mut all = Revocations::default();
        for kind in &KINDS {
            match db::query_as::<Entry>(kind.select).fetch_all(&pool).await {
                Ok(entries) => all.entries.extend(entries.into_iter().map(|entry| (kind, entry))),
                Err(error) => all.error = all.error.or(Some(error)),
            }
        }
        pool.close().await;
        all
    }

    /// Adds the revocations of `other`, but not its error.
    pub fn merge(&mut self, other: Revocations) {
        self.entries.extend(other.entries);
    }

    /// Why some may be missing.
    pub fn error(&self) -> Option<&sqlx::Error> {
        self.error.as_ref()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

impl Registry {
    /// Repeats revocations in a SQLite registry, and returns what has lost its access, such as `node db-3`.
    pub async fn keep_revocations(
        &self,
        revocations: &Revocations,
        now: WallTime,
    ) -> Result<Vec<String>, RegistryError> {
        let mut change = self.begin().await?;
        let mut revoked = Vec::new();
        for (kind, entry) in &revocations.entries {
            let names = repeat(&mut change, kind, entry).await?;
            revoked.extend(names.iter().map(|name| format!("{} {name}", kind.what)));
        }
        let detail = if revoked.is_empty() { "none".to_owned() } else { revoked.join(", ") };
        let line = Audit { actor: "local", action: "keep_revocations", subject: "aggregator", detail };
        self.commit(change, line, now).await.map(|()| revoked)
    }
}

async fn repeat(change: &mut Transaction, kind: &Kind, entry: &Entry) -> sqlx::Result<Vec<String>> {
    let (key, at_ms, reason) = entry;
    db::query_scalar(kind.update).bind(key).bind(*at_ms).bind(reason).fetch_all(change).await
}
