//! State history: the state of nodes, clusters, rules and pages at any past time. Other tables hold only current state
//! and alert outcomes, which cannot explain why no page was sent last night.
//!
//! ```text
//!   health ─┐                                               ┌─► explain: one point in time
//!   rules ──┼─ changes ─► alerts.db ─► held │ during │ of ──┤
//!   pages ──┘                                               └─► plan: a time range, change by change
//! ```
//!
//! Only changes are written. Alerting neither depends on it nor waits for it: a failed write leaves a gap in the
//! history, and alerts and pages continue.

mod database;
mod health_record;
mod rule_version;
mod timeline;
mod writer;

pub use database::{StateHistory, insert, statements};
pub use health_record::HealthRecord;
pub use rule_version::RuleVersion;
pub use timeline::{Pause, Timeline};
pub use writer::Writer;

use quorate_common::model::time::WallTime;
use quorate_common::words;
use std::sync::Arc;

words! {
    /// The type of an entry's subject.
    Kind {
        /// An aggregator start, with the time at which the previous run ended.
        Run = "run",
        /// A rule's active definition.
        Rule = "rule",
        /// A node's health state.
        Node = "node",
        /// A cluster's health state.
        Cluster = "cluster",
        /// A routing or muting event of an alert.
        Alert = "alert",
        /// A delivery event of a page.
        Page = "page",
    }
}

/// A state change or an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// When it took effect.
    pub at: WallTime,
    /// The subject's type.
    pub kind: Kind,
    /// The subject's name or id.
    pub subject: Arc<str>,
    /// The state or event, as JSON.
    pub body: String,
}

impl Entry {
    /// Creates an entry with `body` serialized as JSON.
    ///
    /// # Errors
    /// Serialization fails.
    pub fn new<T: serde::Serialize>(
        at: WallTime,
        (kind, subject): (Kind, &Arc<str>),
        body: &T,
    ) -> Result<Entry, serde_json::Error> {
        Ok(Entry { at, kind, subject: subject.clone(), body: serde_json::to_string(body)? })
    }

    /// Parses the body. Returns `None` if the subject was deleted or the format is not recognized.
    pub fn read<T: serde::de::DeserializeOwned>(&self) -> Option<T> {
        serde_json::from_str::<Option<T>>(&self.body).ok().flatten()
    }
}

#[cfg(test)]
mod tests;
