//! Stops a running aggregator, to exit or to restart with a clock that is set back.

use crate::app::ha::leader::Leader;
use crate::app::storage::History;
use crate::app::storage::clock::heal::Reset;
use crate::app::storage::export::{self, Export};
use crate::app::storage::reserve::Reserves;
use futures_util::future::{OptionFuture, join, join3};
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_common::systemd::{Notifier, State};
use std::time::Duration;
use tokio::time::timeout;

/// Time limit for a graceful shutdown.
const STOP_DEADLINE: Duration = Duration::from_secs(10);
/// Time limit for each step of a reset, which is not retried for an hour.
const RESET_DEADLINE: Duration = Duration::from_secs(120);

/// What is closed after the tasks have stopped.
pub(super) struct Stop<'a> {
    pub history: History,
    pub export: Option<Export>,
    pub reserves: Reserves,
    pub leader: Option<&'a Leader>,
}

impl Stop<'_> {
    /// Call it once shutdown is requested.
    pub(super) async fn run(
        self,
        reset: Option<Reset>,
        notifier: &Notifier,
        shutdown: &Shutdown,
    ) -> Result<(), Failure> {
        tracing::info!(class = "action", "stopping");
        let Some(reset) = reset else {
            return exit_status(notifier.stopping(self.close(shutdown)).await, shutdown);
        };
        // After `STOPPING=1`, systemd would kill the restarted process. The extension applies to the watchdog.
        notifier.notify(&[State::ExtendTimeout(4 * RESET_DEADLINE), State::Status("resetting the clock")]);
        if let Err(error) = self.close_and_reset(&reset, shutdown).await {
            tracing::error!(class = "failure", ?error, "failed to reset the clock");
        }
        reset.restart()
    }

    async fn close(self, shutdown: &Shutdown) -> bool {
        let finished = shutdown.finished(STOP_DEADLINE).await;
        export::drain(self.export.as_ref()).await;
        // Nothing that the next leader needs is written after this has begun.
        let release = OptionFuture::from(self.leader.map(Leader::release));
        let close = join3(release, self.history.close(), self.reserves.checkpoint());
        // A hung disk must not block exit. Agents still hold whatever was not persisted.
        finished && timeout(STOP_DEADLINE, close).await.is_ok()
    }

    /// The term fences the reset. The lease is then kept for the restart, because a standby's clock may still be wrong.
    async fn close_and_reset(self, reset: &Reset, shutdown: &Shutdown) -> Result<(), Failure> {
        let finished = shutdown.finished(RESET_DEADLINE).await;
        export::drain(self.export.as_ref()).await;

        let late =
            |step: &str, limit: Duration| Failure::Failed(format!("{step} took over {} s", limit.as_secs()));
        let is_stopped = finished && timeout(RESET_DEADLINE, self.history.close()).await.is_ok();
        let outcome = if is_stopped {
            let applied = timeout(RESET_DEADLINE, reset.apply()).await;
            applied.unwrap_or_else(|_| Err(late("the reset", RESET_DEADLINE)))
        } else {
            Err(late("stopping", RESET_DEADLINE))
        };

        // A reset that failed may have committed, so only a host that hangs hands over.
        let lease = async {
            match self.leader {
                Some(leader) if is_stopped => leader.keep_for_restart().await,
                Some(leader) => leader.release().await,
                None => {}
            }
        };
        timeout(STOP_DEADLINE, join(lease, self.reserves.checkpoint())).await.ok();
        outcome
    }
}

/// The outcome of a run. `finished` says whether every task stopped in time.
fn exit_status(finished: bool, shutdown: &Shutdown) -> Result<(), Failure> {
    match shutdown.failed() {
        Some(part) => Err(Failure::Failed(format!("`{part}` failed, see above"))),
        None if finished => Ok(()),
        None => Err(Failure::Failed(format!("some tasks did not stop within {} s", STOP_DEADLINE.as_secs()))),
    }
}
