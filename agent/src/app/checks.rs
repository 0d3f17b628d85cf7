//! Keeps the check runner in step with the configuration and the aggregator's assignments.

use super::sources::Sources;
use crate::{check, sample};
use quorate_common::shutdown::Shutdown;
use quorate_probe::{CheckAssignment, HostPaths, Runner};
use std::path::Path;
use std::sync::Arc;

/// Where in the state directory process checks save their usual counts.
pub(super) const PROCESS_COUNTS: &str = "process-counts";

/// Runs the checks until shutdown.
pub(super) async fn run(sources: Sources, shutdown: Shutdown) {
    let Sources { mut config, samples, reported, assigned, clock, refusals, .. } = sources;
    let sample::HostPaths { procfs, sysfs, rootfs } = config.borrow().path.clone();
    let mut runner = Runner::new(Arc::new(samples), reported, clock, HostPaths { procfs, sysfs, rootfs })
        .with_refusals(refusals);
    let mut assigned = assigned.view::<CheckAssignment>();
    let counts: Arc<Path> = config.borrow().state_dir.join(PROCESS_COUNTS).into();
    loop {
        let current = config.borrow_and_update().clone();
        runner.set(
            check::jobs(&current.check, &current.remote_checks, &assigned)
                .into_iter()
                .map(|job| job.with_process_counts(counts.clone())),
        );
        tokio::select! {
            Ok(()) = config.changed() => {}
            () = assigned.changed() => {}
            () = shutdown.asked() => return,
        }
    }
}
