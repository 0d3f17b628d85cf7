//! Exports every stored sample by Prometheus remote write 1.0, at least once.
//!
//! ```text
//!   the store's feed ─ samples ────────────────► reader ─► requests ─► senders ─► accepted
//!          └─ only time ranges ─► backlog ─ read ──┘                                 │ flush_delay, and the
//!                                    ▲ failure, or a restart of the remote store ────┤ remote store stayed up
//!                                                                                    ▼
//!                                                                    replicated: leaves the cursor
//! ```
//!
//! `task` runs the rounds, and `progress` tracks the ranges.

mod batch;
mod label_limits;
mod limit_monitor;
mod partial;
mod progress;
mod reader;
mod rejected_series;
mod sender;
mod task;
#[cfg(test)]
mod tests;

pub use task::{Exporter, Source};

use progress::Watermarks;
use quorate_common::model::node::{Member, NodeId};
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::{Notify, watch};

/// Looks up nodes in the registry.
pub type Members = Arc<dyn Fn(&HashSet<NodeId>) -> Vec<Member> + Send + Sync>;

/// Waits for the progress of an [`Exporter`]. If that has stopped, the calls never resolve.
#[derive(Clone, Default)]
pub struct SampleExport(Arc<Shared>);

#[derive(Default)]
struct Shared {
    /// The number of the newest round. It increases before the round takes its samples.
    round: AtomicU64,
    watermarks: watch::Sender<Watermarks>,
    /// Starts the next round early.
    wake: Notify,
}

impl SampleExport {
    /// Resolves once the remote store has held, for `flush_delay` and without an outage, every sample that was stored
    /// before this was first polled.
    pub async fn replicated(&self) {
        let round = self.next_round();
        self.0.watermarks.subscribe().wait_for(|marks| marks.replicated >= round).await.ok();
    }

    /// Sends every stored sample now, and resolves once the remote store has accepted them. The caller sets a timeout.
    pub async fn drain(&self) {
        let round = self.next_round();
        self.0.wake.notify_one();
        self.0.watermarks.subscribe().wait_for(|marks| marks.accepted >= round).await.ok();
    }

    fn next_round(&self) -> u64 {
        self.0.round.load(Ordering::SeqCst) + 1
    }
}
