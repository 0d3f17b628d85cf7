//! Periodic registry tasks: ends expired maintenance and trims the audit log.

use quorate_causes::{trim_causes, trim_events};
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::shutdown::Shutdown;
use quorate_identity::registry::{AuditRetention, Registry, RegistryError};
use std::sync::Arc;
use std::time::Duration;

/// Interval between checks for expired maintenance.
const EVERY: Duration = Duration::from_secs(1);
/// Interval between trims of the audit log.
const TRIM_EVERY: Duration = Duration::from_secs(3600);

/// Runs the tasks until shutdown.
pub(crate) async fn run(registry: Registry, clock: Arc<dyn Clock>, shutdown: Shutdown) {
    let mut second = tokio::time::interval(EVERY);
    let mut hour = tokio::time::interval(TRIM_EVERY);
    loop {
        tokio::select! {
            () = shutdown.asked() => return,
            _ = second.tick() => log_failure("end maintenance", registry.end_maintenance(clock.now().wall).await),
            _ = hour.tick() => {
                let trimmed = registry.trim_audit(AuditRetention::default(), clock.now().wall).await;
                log_failure("trim the audit log", trimmed.map(drop));
                log_failure("trim the change events", trim_events(&registry).await);
                log_failure("trim the stored causes", trim_causes(&registry, clock.now().wall).await);
            }
        }
    }
}

fn log_failure(what: &'static str, done: Result<(), RegistryError>) {
    if let Err(error) = done {
        tracing::error!(class = "failure", error = chain(&error), "failed to {what}");
    }
}
