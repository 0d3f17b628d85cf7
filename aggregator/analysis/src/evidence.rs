//! Evidence: what a node was doing when one of its alerts began. Stored with the alert and included in its pages.
//!
//! ```text
//!   alerts ─► scheduler ─► one request per node ─┬─► its agent ───────┬─► snapshot ─► alerts.db ─► APIs
//!                                                └─► stored series, ──┘       └─► summary ─► pages
//!                                                    if no response
//! ```
//!
//! Alerts fire without waiting for evidence, and pages wait only briefly. The node's last error lines are added to the
//! stored snapshot afterwards.

mod advice;
pub mod analysis;
pub mod collector;
pub mod database;
pub mod enricher;
pub mod error_lines;
pub mod history;
pub mod scheduler;
pub mod summary;
pub mod task;

use error_lines::ErrorLine;
use quorate_common::model::evidence::Evidence;
use quorate_common::model::time::WallTime;
use quorate_common::words;
use std::sync::Arc;

words! {
    /// An alert's state when evidence was collected.
    Occasion {
        /// Its condition had just begun to hold.
        Pending = "pending",
        /// It was firing.
        Firing = "firing",
    }
}

/// A snapshot of one node's activity, and its source.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct EvidenceSnapshot {
    /// The node.
    pub node: Arc<str>,
    /// When it was collected, by the aggregator's clock.
    pub at: WallTime,
    /// If it comes from stored series: why the agent did not provide it.
    pub reason: Option<String>,
    /// The node's activity.
    pub evidence: Evidence,
    /// The node's last error lines, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub error_lines: Vec<ErrorLine>,
}

impl EvidenceSnapshot {
    /// `live` if it came from the agent, otherwise `last_known`.
    pub fn kind(&self) -> &'static str {
        if self.reason.is_none() { "live" } else { "last_known" }
    }
}

#[cfg(any(test, feature = "test-util"))]
#[doc(hidden)]
pub mod test_util {
    use super::*;
    use quorate_common::model::evidence::{Curve, Mount, Program, Vital};

    #[doc(hidden)]
    pub use self::snapshot_of as exhibit;

    /// A host with one busy program, and the given values for each of the last ten seconds.
    pub fn snapshot_of(signs: &[(Vital, f64)]) -> EvidenceSnapshot {
        let program = |name: &str, pid, cpu_percent, memory_bytes| Program {
            name: name.into(),
            pid: Some(pid),
            cpu_percent: Some(cpu_percent),
            memory_bytes: Some(memory_bytes),
            ..Program::default()
        };

        let curve = |(vital, value): &(Vital, f64)| Curve { vital: *vital, values: vec![Some(*value); 10] };
        let mount = Mount { path: "/var".into(), used_percent: Some(97.4), ..Mount::default() };
        let evidence = Evidence {
            at: WallTime(1_795_201_560_000_000_000),
            memory_bytes: Some(4 << 30),
            memory_used_bytes: Some(1 << 30),
            process_count: Some(99),
            programs: vec![program("burner", 7, 199.0, 1 << 20), program("java", 8, 3.0, 3 << 30)],
            mounts: vec![mount],
            curves: signs.iter().map(curve).collect(),
            ..Evidence::default()
        };

        EvidenceSnapshot {
            node: "n1".into(),
            at: WallTime(1_795_201_565_000_000_000),
            reason: None,
            evidence,
            error_lines: Vec::new(),
        }
    }
}
