//! Query annotations: warnings and infos, with Prometheus' wording.

use crate::native::Joined;
use std::collections::BTreeSet;

/// Maximum annotations of each kind. A query may produce one for each of thousands of series.
const NOTES_MAX: usize = 100;

/// Deduplicated warnings and infos.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Notes {
    /// Something is likely wrong.
    pub warnings: BTreeSet<String>,
    /// Something may be wrong.
    pub infos: BTreeSet<String>,
}

impl Notes {
    /// Adds a warning about the expression at a position, such as `1:7`.
    pub fn warn(&mut self, text: impl AsRef<str>, position: &str) {
        if self.warnings.len() < NOTES_MAX {
            self.warnings.insert(format!("PromQL warning: {} ({position})", text.as_ref()));
        }
    }

    /// Adds an info about the expression at a position.
    pub fn inform(&mut self, text: impl AsRef<str>, position: &str) {
        if self.infos.len() < NOTES_MAX {
            self.infos.insert(format!("PromQL info: {} ({position})", text.as_ref()));
        }
    }
}

impl Notes {
    /// Adds the annotations of another evaluation.
    pub(crate) fn extend(&mut self, other: Notes) {
        for (own, more) in [(&mut self.warnings, other.warnings), (&mut self.infos, other.infos)] {
            let room = NOTES_MAX.saturating_sub(own.len());
            own.extend(more.into_iter().take(room));
        }
    }

    /// Adds the annotations for an operation that combined native histograms.
    pub fn joined(&mut self, joined: Joined, operation: &str, position: &str) {
        if joined.is_reconciled {
            let text = format!("mismatched custom buckets were reconciled during {operation}");
            self.inform(text, position);
        }
        if joined.is_collided {
            self.warn(format!("conflicting counter resets during histogram {operation}"), position);
        }
    }

    /// Warns that native histograms have incompatible bucket layouts.
    pub fn incompatible(&mut self, metric: &str, position: &str) {
        let text = "vector contains a mix of histograms with exponential and custom buckets schemas";
        self.warn(of_metric(text, metric), position);
    }
}

/// Appends the metric name to a message.
pub(crate) fn of_metric(text: &str, name: &str) -> String {
    if name.is_empty() { text.to_owned() } else { format!("{text} for metric name {name:?}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deduplicates_annotations() {
        let mut notes = Notes::default();
        for _ in 0..2 {
            notes.warn(of_metric("odd", "x"), "1:7");
        }
        assert_eq!(Vec::from_iter(notes.warnings), [r#"PromQL warning: odd for metric name "x" (1:7)"#]);
    }
}
