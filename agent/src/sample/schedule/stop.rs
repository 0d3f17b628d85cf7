//! Ties the life of the sampling thread to that of the program.

use super::{Command, Due, Schedule};
use quorate_common::shutdown::Shutdown;
use std::sync::mpsc::{Receiver, SyncSender};
use std::time::Duration;
use tokio::sync::oneshot;

/// A round takes one run of each source, and two may wait.
const LAST_ROUNDS: usize = 2;

/// Sends the application samples that still wait, and closes both queues.
pub(super) fn flush(mut schedule: Schedule, commands: Receiver<Command>) {
    for _ in 0..LAST_ROUNDS {
        if schedule.collection.applications.inbox.finish() {
            // Each round needs a millisecond of its own.
            commands.recv_timeout(Duration::from_millis(2)).ok();
            schedule.round(Due::ByTime).ok();
        }
    }
}

/// Stops the thread on shutdown, and the program if the thread exits.
pub(super) async fn watch(commands: SyncSender<Command>, mut end: oneshot::Receiver<()>, shutdown: Shutdown) {
    tokio::select! {
        () = shutdown.asked() => {}
        _ = &mut end => {
            if !shutdown.is_asked() {
                tracing::error!("the sampling thread has exited, stopping");
                shutdown.fail("sample");
            }
            return;
        }
    }

    // A full command queue drains within a round.
    let stop = tokio::task::spawn_blocking(move || commands.send(Command::Stop).is_ok());
    if matches!(stop.await, Ok(true)) {
        // The thread sends nothing; the channel closes when it exits.
        end.await.ok();
    }
}
