//! Gaps in sample collection and their causes.

use super::Stamp;
use super::wire::views;
use quorate_proto::v1;

views! {
    /// Gaps, the newest first.
    struct GapList from v1::ListGapsResponse {
        gaps: Vec<Gap>,
        left_out: u64,
    }

    /// A stretch of time without samples.
    struct Gap from v1::Gap {
        node: String,
        /// Absent for the whole node.
        collector: Option<String>,
        from: Option<Stamp>,
        /// Absent while the gap is ongoing.
        to: Option<Stamp>,
        cause: String,
        samples: u64,
        filled: Option<Stamp>,
    }
}

impl Gap {
    /// Whether the whole node has no samples at `at`. The gap's endpoints have samples.
    pub(crate) fn is_blank(&self, at: Stamp) -> bool {
        let begun = self.from.is_some_and(|from| at > from);
        let over = self.to.is_some_and(|to| at >= to);
        begun && !over && self.filled.is_none() && self.collector.is_none()
    }

    /// The cause, as readable text.
    pub(crate) fn why(&self) -> String {
        let mut why = self.cause.replace('_', " ");
        if self.samples > 0 {
            why += &format!(", {} samples", self.samples);
        }
        if self.filled.is_some() {
            why += ", back-filled";
        }
        why
    }
}
