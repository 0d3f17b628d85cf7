//! A result that a replay found, and how its alert says so.

use crate::active_alerts::AlertContent;
use quorate_common::model::alert::Severity;
use quorate_common::model::time::WallTime;
use std::ops::Range;

const ANNOTATION: &str = "detected_late";

#[derive(Clone)]
pub(crate) struct LateResult {
    pub value: f64,
    /// The first and last time at which the rule would have fired.
    pub fired: Range<i64>,
    pub until_ms: i64,
    /// Whether it needs lines that may be history.
    pub is_uncertain: bool,
}

impl LateResult {
    /// Marks an alert as late. Many receivers show only the summary.
    pub(crate) fn mark(&self, draft: &mut AlertContent) {
        let [first, last] = [self.fired.start, self.fired.end].map(|ms| WallTime(ms * 1_000_000));
        let more = if self.fired.is_empty() { String::new() } else { format!(" and last at {last}") };
        let mut note = format!("the condition held at {first}{more}");
        if self.is_uncertain {
            note.push_str(", in lines that are either a stream's initial backlog or new with lagging times");
            if draft.severity > Severity::Warning {
                draft.severity = Severity::Warning;
                draft.labels.set("severity", Severity::Warning.as_str());
            }
        }

        if let Some((_, summary)) = draft.annotations.iter_mut().find(|(name, _)| &**name == "summary") {
            *summary = format!("{summary} (detected late: {note})").into();
        }

        draft.annotations.push((ANNOTATION.into(), note.into()));
    }
}
