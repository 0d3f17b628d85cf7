//! Records a reset until it commits, because SQLite's two databases are converted one after the other.
//!
//! The record is a row of the registry, so the conversion deletes it atomically.

use super::failed;
use quorate_common::model::time::WallTime;
use quorate_common::program::Failure;
use quorate_db as db;
use quorate_identity::registry::Registry;

pub(super) const DELETE: &str = "DELETE FROM service_state WHERE name = 'clock-reset'";
const WRITE: &str = "INSERT OR REPLACE INTO service_state (name, value) VALUES ('clock-reset', $1)";
const READ: &str = "SELECT value FROM service_state WHERE name = 'clock-reset'";

pub(super) async fn record(registry: &Registry, last: WallTime, now: WallTime) -> Result<(), Failure> {
    let ran = registry.last_time().await.map_err(failed)?.unwrap_or_default();
    let value = format!("[{},{},{}]", last.0, now.0, ran.0);
    db::query(WRITE).bind(value).execute(registry.write_pool()).await.map(drop).map_err(failed)
}

/// The times that an interrupted reset leads from and to. `None` if the aggregator has run since.
pub(super) async fn read(registry: &Registry) -> Result<Option<(WallTime, WallTime)>, Failure> {
    if registry.postgres().is_some() {
        return Ok(None);
    }
    let value =
        db::query_scalar::<String>(READ).fetch_optional(registry.write_pool()).await.map_err(failed)?;
    let Some([last, now, ran]) = value.and_then(|text| serde_json::from_str::<[i64; 3]>(&text).ok()) else {
        return Ok(None);
    };
    let is_current = registry.last_time().await.map_err(failed)? == Some(WallTime(ran));
    Ok(is_current.then_some((WallTime(last), WallTime(now))))
}
