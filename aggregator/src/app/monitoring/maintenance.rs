//! Periodic registry tasks: ends expired maintenance and trims the audit log.

mod deadlines;

use quorate_causes::{CAUSES_AGE_MAX, trim_causes, trim_events};
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_identity::registry::{AuditRetention, Registry, RegistryError};
use std::sync::Arc;
use std::time::Duration;

/// Interval between checks for expired maintenance.
const EVERY: Duration = Duration::from_secs(1);
/// How long the database gets to store the end of maintenance, before it ends in memory.
const WRITE_WAIT_NS: i64 = 3_000_000_000;
/// Interval between trims of the audit log.
const TRIM_EVERY: Duration = Duration::from_secs(3600);

/// Runs the tasks until shutdown.
pub(crate) async fn run(registry: Registry, clock: Arc<dyn Clock>, own: Arc<dyn Clock>, shutdown: Shutdown) {
    shutdown.spawn("maintenance expiry", expire(registry.clone(), clock.clone(), shutdown.clone()));
    let mut deadlines = deadlines::Deadlines::default();
    let mut second = tokio::time::interval(EVERY);
    let mut hour = tokio::time::interval(TRIM_EVERY);
    loop {
        tokio::select! {
            () = shutdown.asked() => return,
            _ = second.tick() => {
                log_failure("end maintenance", registry.end_maintenance(clock.now().wall).await);
                log_failure("end maintenance", deadlines.enforce(&registry, &*clock, &*own).await);
            }
            _ = hour.tick() => {
                let trimmed = registry.trim_audit(AuditRetention::default(), clock.now().wall).await;
                log_failure("trim the audit log", trimmed.map(drop));
                log_failure("trim the change events", trim_events(&registry).await);
                log_failure("trim the stored causes", trim_causes(&registry, without_jumps(&*own)).await);
            }
        }
    }
}

/// Has its own task, because the other one waits for the database.
async fn expire(registry: Registry, clock: Arc<dyn Clock>, shutdown: Shutdown) {
    while tokio::time::timeout(EVERY, shutdown.asked()).await.is_err() {
        registry.expire_maintenance(WallTime(clock.now().wall.0.saturating_sub(WRITE_WAIT_NS)));
    }
}

/// The internal time less its recent jumps, so that a start in the future deletes no causes.
fn without_jumps(own: &dyn Clock) -> WallTime {
    let now = own.now().wall;
    let skipped = own.retention(CAUSES_AGE_MAX).saturating_sub(CAUSES_AGE_MAX);
    WallTime(now.0.saturating_sub(i64::try_from(skipped.as_nanos()).unwrap_or(i64::MAX)))
}

fn log_failure(what: &'static str, done: Result<(), RegistryError>) {
    if let Err(error) = done {
        tracing::error!(class = "failure", error = chain(&error), "failed to {what}");
    }
}
