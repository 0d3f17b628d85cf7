//! Gaps: periods in which a node's samples are missing, and their causes.

use super::session::Epoch;
use super::time::WallTime;
use super::words;
use std::sync::Arc;

words! {
    /// Why samples are missing.
    GapCause {
        /// Not known yet, because the node has not reconnected.
        Unknown = "unknown",
        /// The host was up, but the agent was not running.
        AgentStopped = "agent_stopped",
        /// The host was down.
        HostDown = "host_down",
        /// The agent was running, but could not reach the aggregator.
        LinkDown = "link_down",
        /// The aggregator was not running.
        AggregatorDown = "aggregator_down",
        /// A collector failed repeatedly.
        CollectorTimeout = "collector_timeout",
        /// The agent's spool was full.
        Overflow = "overflow",
        /// The node exceeded its series limit.
        Quota = "quota",
        /// Collected before the aggregator first saw this epoch.
        Earlier = "earlier",
        /// Writing to the node's disk failed.
        Unwritten = "unwritten",
        /// The samples were corrupt on the node's disk, or the aggregator could not decode them.
        Damaged = "damaged",
        /// The node lost the samples without reporting a cause.
        Lost = "lost_on_node",
        /// The samples are older than the retention period.
        Old = "too_old",
        /// The samples have timestamps in the future.
        New = "too_new",
    }
}

/// A period without samples, on the aggregator's timeline. There are samples at both ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The affected collector; `None` for the whole node.
    pub collector: Option<Arc<str>>,
    /// Start time.
    pub from: WallTime,
    /// End time; `None` while the gap is open.
    pub to: Option<WallTime>,
    /// The cause.
    pub cause: GapCause,
    /// Samples dropped in the gap; 0 if none were counted.
    pub samples: u64,
    /// When the gap was backfilled.
    pub filled: Option<WallTime>,
}

/// A node's last received frame, saved for the aggregator's next run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastFrame {
    /// Time of its newest sample, on the aggregator's timeline.
    pub at: WallTime,
    /// The announced delay until its next frame.
    pub due_ms: u32,
    /// The agent's epoch.
    pub epoch: Epoch,
    /// The host's boot id.
    pub boot_id: [u8; 16],
}

#[doc(hidden)]
pub use LastFrame as LastHeard;
