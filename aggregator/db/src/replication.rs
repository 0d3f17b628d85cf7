//! Recognises a primary whose commits wait for a synchronous standby.

use crate::session::DEADLINE;
use crate::{OpenError, Postgres, Schema};
use sqlx::{AssertSqlSafe, Connection};
use std::time::Duration;

/// The cause and the fix.
pub(crate) const STALLED: &str = "commits wait for a synchronous standby that does not answer: \
                                  start or repair the standby, or remove it from `synchronous_standby_names`";
/// Together longer than a leader's attempt to renew the lease.
const SAMPLES: u32 = 10;
const SAMPLE_EVERY: Duration = Duration::from_millis(250);

const IS_SYNCHRONOUS: &str = "SELECT current_setting('synchronous_standby_names') <> '' \
                              AND current_setting('synchronous_commit') NOT IN ('off', 'local')";
/// A condition on `pg_stat_activity`. A working standby answers sooner.
pub(crate) const WAITS_FOR_STANDBY: &str =
    "wait_event = 'SyncRep' AND query_start < clock_timestamp() - interval '1 second'";

impl Postgres {
    /// The cause and the fix, if the server's commits wait for a synchronous standby. Changes nothing. With synchronous
    /// replication, it watches the server for a few seconds.
    pub async fn find_stall(&self) -> Result<Option<&'static str>, OpenError> {
        self.within(DEADLINE, async {
            let mut connection = self.connect(Schema::Leases).await?;
            let is_synchronous: bool = sqlx::query_scalar(IS_SYNCHRONOUS).fetch_one(&mut connection).await?;

            // An unprivileged user sees that a standby is connected, but not its state.
            let sql = format!(
                "SELECT NOT EXISTS (SELECT FROM pg_stat_replication) \
                 OR EXISTS (SELECT FROM pg_stat_activity WHERE {WAITS_FOR_STANDBY})"
            );
            for _ in 0..if is_synchronous { SAMPLES } else { 0 } {
                if sqlx::query_scalar::<_, bool>(AssertSqlSafe(sql.clone()))
                    .fetch_one(&mut connection)
                    .await?
                {
                    return Ok(Some(STALLED));
                }
                tokio::time::sleep(SAMPLE_EVERY).await;
            }

            connection.close().await?;
            Ok(None)
        })
        .await
    }
}
