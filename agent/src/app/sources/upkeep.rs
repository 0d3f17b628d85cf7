//! Reports what is due on the host, as a record and as series.

use super::Sources;
use crate::upkeep::{DueReader, due_series};
use quorate_common::appender::Appendable;
use quorate_common::shutdown::Shutdown;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(30);
/// A host that has just booted is busy with its services.
const SETTLE: Duration = Duration::from_secs(180);

/// Runs until shutdown.
pub(super) async fn run(sources: Sources, shutdown: Shutdown) {
    tokio::select! {
        () = report(sources) => {}
        () = shutdown.asked() => {}
    }
}

async fn report(sources: Sources) {
    let Sources { config, samples, reported, clock, .. } = sources;
    let settled = clock.now().boot + SETTLE;
    let mut reader = DueReader::default();
    let mut appender = None;
    loop {
        let current = config.borrow().clone();
        let now = clock.now();
        // Agents that share a machine would each query its package manager.
        let is_settled = now.boot >= settled && !current.map.instances_only;

        let read = tokio::task::spawn_blocking(move || (reader.read(&current, now, is_settled), reader));
        let Ok((due, returned)) = read.await else { return };
        reader = returned;
        reported.set("", &due);

        if is_settled {
            let (list, values) = due_series(&due);
            // The series quota has its own message and metric.
            appender.get_or_insert_with(|| samples.appender(INTERVAL)).append(&list, &values).ok();
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
