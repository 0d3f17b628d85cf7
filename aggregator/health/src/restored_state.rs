//! What the aggregator's previous run knew about a node.
//!
//! A restart must not turn a stopped node into a crashed one, nor a known node into one that never connected.

use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::{Liveness, NodeId};
use quorate_common::model::time::WallTime;
use std::collections::BTreeMap;

/// The last stored state of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PreviousState {
    /// `Down` or `Left`, which hold until a frame arrives; otherwise `Unknown`.
    pub(super) liveness: Liveness,
    /// When the outage began, or when a node that never connected was enrolled.
    pub(super) since: Option<WallTime>,
    /// `None` if the node has never connected.
    pub(super) last_frame: Option<WallTime>,
}

/// The states of all nodes, from the last stored snapshot and the stored times of their last frames.
pub fn previous_states(
    snapshot: &Snapshot,
    last_frames: impl IntoIterator<Item = (NodeId, WallTime)>,
) -> BTreeMap<NodeId, PreviousState> {
    let unknown = PreviousState { liveness: Liveness::Unknown, since: None, last_frame: None };
    let mut states = BTreeMap::new();
    for node in &snapshot.nodes {
        // Members of a mass loss stay unknown, so that they form one incident again.
        let is_out = matches!(node.liveness, Liveness::Down | Liveness::Left) && !node.is_folded;
        let state = PreviousState {
            liveness: if is_out { node.liveness } else { Liveness::Unknown },
            since: (is_out || node.never_connected()).then_some(node.since),
            last_frame: node.last_heard,
        };
        states.insert(node.member.id, state);
    }

    for (node, at) in last_frames {
        states.entry(node).or_insert(unknown).last_frame = Some(at);
    }
    states
}
