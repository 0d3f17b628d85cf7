//! Declared losses of log lines.
//!
//! A gap is stored as a JSON entry of the stream `{job="quorate-log-gaps"}`, so it is delivered, retained, backed up
//! and queried like any other line. The entry's time is the end of the gap.

use crate::batch::Batch;
use crate::entry::Entry;
use crate::level::Level;
use quorate_common::model::label::Labels;
use std::collections::BTreeMap;

/// The `job` label of the gap stream.
pub const GAP_JOB: &str = "quorate-log-gaps";
/// The cause of a gap whose lines only an earlier leader has.
pub const TAKEOVER_CAUSE: &str = "takeover";

/// Lines that were, or may have been, lost.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
pub struct Gap {
    /// A short identifier, such as `truncated`.
    pub cause: String,
    /// What happened and how to prevent it.
    pub detail: String,
    /// The labels that the affected streams share. The node is a label of the gap stream.
    pub stream: BTreeMap<String, String>,
    /// The earliest time of a lost line, in nanoseconds since the Unix epoch.
    pub from_ns: i64,
    /// The latest time of a lost line.
    pub to_ns: i64,
    /// The number of lost lines, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lines: Option<u64>,
}

impl Gap {
    /// Appends the gap to a batch. `node` is empty on an agent, because the aggregator sets that label.
    pub fn push_to(&self, batch: &mut Batch, node: &str) {
        let stream = batch.stream(&Labels::new([("job", GAP_JOB), ("node", node)]).unwrap_or_default());
        let line = serde_json::to_string(self).unwrap_or_default();
        batch.push(stream, Entry::new(self.to_ns, Level::Warn, &line));
    }

    /// Whether a stream is a gap stream.
    pub fn is_stream(labels: &Labels) -> bool {
        labels.get("job") == Some(GAP_JOB)
    }

    /// Parses a line of a gap stream.
    pub fn parse(line: &str) -> Option<Gap> {
        serde_json::from_str(line).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_through_a_batch() {
        let gap = Gap { cause: "truncated".into(), from_ns: 1, to_ns: 9, lines: Some(3), ..Gap::default() };
        let mut batch = Batch::default();
        gap.push_to(&mut batch, "n1");
        let (stream, entry) = batch.entries().next().unwrap();
        assert!(Gap::is_stream(&batch.streams()[stream]));
        assert_eq!((entry.at_ns, Gap::parse(entry.line)), (9, Some(gap)));
    }
}
