//! Explain: why a page was or was not sent at a past time.
//!
//! ```text
//!   state history ─ rule version, node health ───┐
//!   stored series ─ measured values              ├─► diagnosis ─► explanation: one line per reason,
//!   alerts.db ───── the alert, delivery events ──┘                in chronological order
//! ```
//!
//! Recorded decisions are read back. Only evaluations that left no record are repeated, with the same code and the
//! state at that time. Information that is unavailable is reported as unknown.

mod condition;
mod delivery;
mod diagnosis;
mod failure;
mod gather;
mod past_evaluation;
mod unknown_reason;

pub use condition::{Part, parts};
pub use diagnosis::{Account, ConditionResult, RuleAtTime, explain};
pub use gather::{ExplainError, ExplainQuery, Explainer};

use quorate_common::model::time::WallTime;
use quorate_common::words;
use quorate_promql::LabelSet;
use std::sync::Arc;

words! {
    /// The overall result.
    Outcome {
        #[doc(hidden)]
        Told = "told",
        /// It fired, but was muted.
        Muted = "muted",
        /// It fired, and a page was awaiting delivery.
        Waiting = "waiting",
        /// It fired, and delivery failed.
        Undelivered = "undelivered",
        /// It fired, and no route matched.
        Unrouted = "unrouted",
        /// It fired, and there is no delivery record.
        Fired = "fired",
        /// The condition held, but the `for` duration had not elapsed.
        Pending = "pending",
        /// The condition did not hold.
        Quiet = "quiet",
        /// The condition was undetermined.
        Unknown = "unknown",
        /// The rule was not active.
        Absent = "absent",
    }
}

impl Outcome {
    /// A page was delivered.
    pub const DELIVERED: Outcome = Outcome::Told;
}

words! {
    /// A stage of the pipeline from sample to page.
    Stage {
        /// The rule's definition.
        Rule = "rule",
        /// Measured values and thresholds.
        Condition = "condition",
        /// The node's health.
        Node = "node",
        /// The `for` duration.
        For = "for",
        /// The alert.
        Alert = "alert",
        /// Routing.
        Route = "route",
        /// Silences, maintenance and inhibition.
        Mute = "mute",
        /// Delivery to a receiver.
        Page = "page",
    }
}

words! {
    /// A reason's effect on the alert.
    Mark {
        /// It lets the alert proceed.
        Pass = "pass",
        /// It stops it.
        Stop = "stop",
        /// It delays it.
        Wait = "wait",
        /// The effect is unknown.
        Unknown = "unknown",
        /// Informational.
        Note = "note",
    }
}

/// One line of an explanation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// The pipeline stage.
    pub stage: Stage,
    /// The effect on the alert.
    pub mark: Mark,
    /// The time, if it is an event.
    pub at: Option<WallTime>,
    /// A one-line description.
    pub text: String,
    /// What to change for another outcome; empty if there is nothing.
    pub change: String,
}

/// The answer to an explain request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// The id of the rule.
    pub rule: Arc<str>,
    /// The labels of the subject.
    pub labels: LabelSet,
    /// The id of the alert; empty if there was none.
    pub alert: Arc<str>,
    /// The time that is explained.
    pub at: WallTime,
    /// The overall result.
    pub outcome: Outcome,
    /// The result in one line.
    pub summary: String,
    /// The reasons, in chronological order.
    pub reasons: Vec<Reason>,
}

impl Reason {
    /// A reason without a time or a suggested change.
    fn new(stage: Stage, mark: Mark, text: impl Into<String>) -> Reason {
        Reason { stage, mark, at: None, text: text.into(), change: String::new() }
    }

    fn at(self, at: WallTime) -> Reason {
        Reason { at: Some(at), ..self }
    }

    fn change(self, change: impl Into<String>) -> Reason {
        Reason { change: change.into(), ..self }
    }
}

#[cfg(test)]
mod tests;
