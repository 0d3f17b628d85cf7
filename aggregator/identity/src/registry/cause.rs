//! Stores the ranked causes of alerts, as text that the registry does not interpret.

use super::{Registry, RegistryError};
use quorate_common::model::time::WallTime;
use quorate_db as db;

/// As many as there are snapshots of evidence.
const RANKINGS_MAX: i64 = 10_000;
/// Rankings hold log lines, which must not be kept for ever.
const AGE_MAX_MS: i64 = 30 * 86_400_000;

impl Registry {
    /// Stores or replaces an alert's ranking.
    pub async fn write_causes(&self, alert: &str, body: &str, now: WallTime) -> Result<(), RegistryError> {
        let sql = "INSERT INTO alert_causes (alert, at_ms, body) VALUES ($1, $2, $3) \
                   ON CONFLICT (alert) DO UPDATE SET at_ms = $2, body = $3";
        db::query(sql).bind(alert).bind(now.as_millis()).bind(body).execute(&self.changes).await?;
        Ok(())
    }

    /// An alert's ranking, if one is stored.
    pub async fn read_causes(&self, alert: &str) -> Result<Option<String>, RegistryError> {
        let sql = "SELECT body FROM alert_causes WHERE alert = $1";
        Ok(db::query_scalar::<String>(sql).bind(alert).fetch_optional(&self.pool).await?)
    }

    /// Removes the oldest rankings beyond the limits.
    pub async fn trim_causes(&self, now: WallTime) -> Result<(), RegistryError> {
        let sql = "DELETE FROM alert_causes WHERE at_ms < $2 OR at_ms < \
                   (SELECT at_ms FROM alert_causes ORDER BY at_ms DESC LIMIT 1 OFFSET $1)";
        db::query(sql)
            .bind(RANKINGS_MAX - 1)
            .bind(now.as_millis() - AGE_MAX_MS)
            .execute(&self.changes)
            .await?;
        Ok(())
    }
}
