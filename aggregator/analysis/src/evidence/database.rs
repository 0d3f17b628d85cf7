//! Stores evidence snapshots in `alerts.db`.
//!
//! A snapshot is deleted with the last of its alerts, or oldest first when there are too many.

use super::scheduler::{EvidenceSubject, EvidenceSummary};
use super::{EvidenceSnapshot, Occasion};
use quorate_alerting::database::{Database, DatabaseError};
use quorate_common::compress::{pack, unpack};
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Row};

/// Maximum stored snapshots: about 50 MB.
const SNAPSHOTS_MAX: i64 = 10_000;
/// Grace period for evidence without an alert, which may be written later.
const ORPHAN_MS: i64 = 3_600_000;
/// Maximum uncompressed size of a snapshot.
const BODY_BYTES_MAX: usize = 4 << 20;

/// The evidence tables. Clones share the database.
#[derive(Clone, Debug)]
pub struct EvidenceStore(Database);

impl EvidenceStore {
    /// Uses `database` for storage.
    pub fn new(database: Database) -> EvidenceStore {
        EvidenceStore(database)
    }

    /// Stores a snapshot and links it to its alerts.
    ///
    /// # Errors
    /// The write fails.
    pub async fn keep(
        &self,
        summary: &EvidenceSummary,
        snapshot: &EvidenceSnapshot,
        cases: &[EvidenceSubject],
    ) -> Result<(), DatabaseError> {
        let body = pack(&serde_json::to_vec(snapshot)?).map_err(sqlx::Error::Io)?;
        let sql = "INSERT INTO evidence (key, at_ms, lines, body) VALUES ($1, $2, $3, $4) \
                   ON CONFLICT (key) DO UPDATE SET lines = $3, body = $4";
        let query = db::query(sql).bind(&*summary.key).bind(snapshot.at.as_millis());
        query.bind(&*summary.lines).bind(body).execute(self.0.write_pool()).await?;
        let links: Vec<(EvidenceSubject, EvidenceSummary)> =
            cases.iter().map(|case| (case.clone(), summary.clone())).collect();
        self.link(&links).await
    }

    /// Links stored snapshots to further alerts.
    ///
    /// # Errors
    /// The write fails.
    pub async fn link(&self, links: &[(EvidenceSubject, EvidenceSummary)]) -> Result<(), DatabaseError> {
        let mut change = self.0.write_pool().begin().await?;
        let sql = "INSERT INTO alert_evidence (alert, occasion, evidence) VALUES ($1, $2, $3) \
                   ON CONFLICT (alert, occasion) DO UPDATE SET evidence = $3";
        for (case, summary) in links {
            let query = db::query(sql).bind(&*case.alert).bind(case.occasion.as_str()).bind(&*summary.key);
            query.execute(&mut change).await?;
        }
        Ok(change.commit().await?)
    }

    /// An alert's snapshots, oldest first.
    ///
    /// # Errors
    /// The read fails or a row is invalid.
    pub async fn of_alert(&self, alert: &str) -> Result<Vec<(Occasion, EvidenceSnapshot)>, DatabaseError> {
        let sql = "SELECT occasion, body FROM alert_evidence JOIN evidence ON key = evidence \
                   WHERE alert = $1 ORDER BY at_ms, occasion DESC";
        let rows = db::query(sql).bind(alert).fetch_all(self.0.read_pool()).await?;
        let read = |row: &Row| {
            let body = unpack(row.try_get("body")?, BODY_BYTES_MAX);
            let body = body.map_err(|error| sqlx::Error::Decode(Box::new(error)))?;
            Ok((occasion(row)?, serde_json::from_slice(&body)?))
        };
        rows.iter().map(read).collect()
    }

    /// The evidence summaries of unresolved alerts.
    ///
    /// # Errors
    /// The read fails or a row is invalid.
    pub async fn summaries(&self) -> Result<Vec<(EvidenceSubject, EvidenceSummary)>, DatabaseError> {
        let sql = "SELECT alert, occasion, key, lines FROM alert_evidence \
                   JOIN evidence ON key = evidence JOIN alerts ON id = alert WHERE resolved_ms IS NULL";
        let rows = db::query(sql).fetch_all(self.0.write_pool()).await?;
        let read = |row: &Row| {
            let text = |column| row.try_get::<&str>(column).map(Into::into);
            let case = EvidenceSubject { alert: text("alert")?, occasion: occasion(row)? };
            Ok((case, EvidenceSummary { key: text("key")?, lines: text("lines")?, was_up: false }))
        };
        rows.iter().map(read).collect()
    }

    #[doc(hidden)]
    pub async fn told(&self) -> Result<Vec<(EvidenceSubject, EvidenceSummary)>, DatabaseError> {
        self.summaries().await
    }

    /// Deletes snapshots without an alert, and the oldest if there are too many.
    ///
    /// # Errors
    /// The write fails.
    pub async fn expire(&self, now: WallTime) -> Result<(), DatabaseError> {
        let mut change = self.0.write_pool().begin().await?;
        let old = "DELETE FROM evidence WHERE at_ms < \
                   (SELECT at_ms FROM evidence ORDER BY at_ms DESC LIMIT 1 OFFSET $1)";
        db::query(old).bind(SNAPSHOTS_MAX - 1).execute(&mut change).await?;
        let orphans = "DELETE FROM alert_evidence WHERE evidence NOT IN (SELECT key FROM evidence) OR \
                       NOT EXISTS (SELECT 1 FROM alerts WHERE id = alert) AND \
                       evidence IN (SELECT key FROM evidence WHERE at_ms < $1)";
        db::query(orphans).bind(now.as_millis() - ORPHAN_MS).execute(&mut change).await?;
        let unused = "DELETE FROM evidence WHERE key NOT IN (SELECT evidence FROM alert_evidence)";
        db::query(unused).execute(&mut change).await?;
        Ok(change.commit().await?)
    }
}

fn occasion(row: &Row) -> Result<Occasion, DatabaseError> {
    Ok(serde_json::from_value(row.try_get::<&str>("occasion")?.into())?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::test_util::snapshot_of;
    use quorate_alerting::database::{Batch, StoredAlert};
    use quorate_alerting::test_util::alert;
    use std::sync::Arc;

    fn case(alert: &str, occasion: Occasion) -> EvidenceSubject {
        EvidenceSubject { alert: alert.into(), occasion }
    }

    fn summaries(key: &str) -> EvidenceSummary {
        EvidenceSummary { key: key.into(), lines: format!("lines of {key}").into(), was_up: false }
    }

    #[tokio::test]
    async fn deletes_snapshot_with_its_last_alert() {
        let dir = tempfile::tempdir().unwrap();
        let database = Database::open_at(&quorate_db::testing::location(&dir.path().join("alerts.db")).await)
            .await
            .unwrap();
        let store = EvidenceStore::new(database.clone());
        let alerts = vec![StoredAlert { alert: Arc::new(alert("a")), memory: None }];
        database.write(&Batch { alerts, ..Batch::default() }).await.unwrap();
        let (first, second) = (
            snapshot_of(&[]),
            EvidenceSnapshot { at: WallTime(1_795_201_595_000_000_000), ..snapshot_of(&[]) },
        );
        let cases = [case("a", Occasion::Pending), case("gone", Occasion::Pending)];
        store.keep(&summaries("k1"), &first, &cases).await.unwrap();
        store.keep(&summaries("k2"), &second, &[case("gone", Occasion::Firing)]).await.unwrap();
        store.link(&[(case("a", Occasion::Firing), summaries("k1"))]).await.unwrap();

        let found = store.of_alert("a").await.unwrap();
        assert_eq!(found, [(Occasion::Pending, first.clone()), (Occasion::Firing, first.clone())]);
        assert_eq!(store.of_alert("gone").await.unwrap().len(), 2);
        let mut shown = store.summaries().await.unwrap();
        shown.sort_by(|left, right| left.0.cmp(&right.0));
        assert_eq!(shown, [Occasion::Pending, Occasion::Firing].map(|it| (case("a", it), summaries("k1"))));

        store.expire(second.at).await.unwrap();
        assert_eq!(store.of_alert("gone").await.unwrap().len(), 2, "its alert may still be written");
        store.expire(WallTime(second.at.0 + 2 * ORPHAN_MS * 1_000_000)).await.unwrap();
        assert_eq!(store.of_alert("gone").await.unwrap(), []);
        assert_eq!(store.of_alert("a").await.unwrap().len(), 2);
        database.expire(WallTime(i64::MAX)).await.unwrap();
    }
}
