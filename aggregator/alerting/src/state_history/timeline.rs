//! Health changes over a past time range.

use super::{Entry, HealthRecord, Kind, StateHistory};
use crate::database::{DatabaseError, Span};
use crate::eval::ClusterContext;
use quorate_common::model::node::Member;
use quorate_common::model::time::WallTime;
use std::sync::Arc;

/// The body of an entry for a deleted subject.
const NOTHING: &str = "null";

/// A period in which the aggregator was not running or evaluated no rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pause {
    /// The last evaluation before it.
    pub from: WallTime,
    /// When the aggregator started again.
    pub to: WallTime,
}

/// Node and cluster health over a time range.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    /// The state at the start of the range.
    first: HealthRecord,
    /// Later changes, in order.
    changes: Vec<Entry>,
    /// Periods without evaluation.
    pub pauses: Vec<Pause>,
}

impl Timeline {
    /// Builds a timeline from consecutive snapshots.
    #[cfg(any(test, feature = "test-util"))]
    #[doc(hidden)]
    #[allow(clippy::unwrap_used, reason = "a test fixture")]
    pub fn of(snapshots: &[quorate_common::model::cluster::Snapshot]) -> Timeline {
        let mut picture = HealthRecord::default();
        let changes = snapshots.iter().flat_map(|snapshot| picture.follow(snapshot).unwrap()).collect();
        Timeline { changes, ..Timeline::default() }
    }

    /// Reads the timeline for `span`.
    ///
    /// # Errors
    /// The read fails or a row is invalid.
    pub async fn read(history: &StateHistory, span: Span) -> Result<Timeline, DatabaseError> {
        let mut first = HealthRecord::default();
        let mut changes = Vec::new();
        for kind in [Kind::Node, Kind::Cluster] {
            for entry in &history.held(kind, span.from).await? {
                first.set(entry);
            }
            changes.extend(history.during(kind, span).await?);
        }
        changes.sort_by_key(|entry| entry.at);
        let runs = history.during(Kind::Run, span).await?;
        let pauses = runs.iter().filter_map(|run| Some(Pause { from: run.read()?, to: run.at })).collect();
        Ok(Timeline { first, changes, pauses })
    }

    /// All nodes that were enrolled at any time in the range.
    pub fn members(&self) -> Vec<Member> {
        let mut all = self.first.clone();
        for entry in self.changes.iter().filter(|entry| entry.body != NOTHING) {
            all.set(entry);
        }
        all.snapshot(WallTime(0)).nodes.into_iter().map(|node| node.member).collect()
    }

    /// The state at the start of the range and after each change.
    pub fn worlds(&self, from: WallTime) -> impl Iterator<Item = (WallTime, Arc<ClusterContext>)> {
        let world =
            |picture: &HealthRecord, at| (at, Arc::new(ClusterContext::new(Arc::new(picture.snapshot(at)))));
        let mut picture = self.first.clone();
        let first = world(&picture, from);
        let moments = self.changes.chunk_by(|one, next| one.at == next.at);
        let later = moments.filter_map(move |entries| {
            for entry in entries {
                picture.set(entry);
            }
            entries.first().map(|entry| world(&picture, entry.at))
        });
        std::iter::once(first).chain(later)
    }
}
