//! Decides when ephemeral nodes have been absent long enough to be forgotten. Pure.
//!
//! A forgotten node cannot return without enrolling again, so time counts only while the absence is certain. A node
//! that did not say Bye may be behind a broken link while no node at all is up, or while its cluster has a mass loss.

use quorate_common::model::cluster::{NodeVerdict, Snapshot};
use quorate_common::model::node::{Liveness, Member, NodeId};
use quorate_common::model::time::BootTime;
use std::collections::HashMap;

/// Since when each ephemeral node has been absent. It uses the monotonic clock and starts empty, so neither a clock
/// step nor the aggregator's own downtime expires a node.
#[derive(Debug, Default)]
pub struct Expiry(HashMap<NodeId, BootTime>);

impl Expiry {
    /// Updates the timers from a snapshot, and returns the nodes that have expired.
    pub fn expired(&mut self, snapshot: &Snapshot, now: BootTime) -> Vec<Member> {
        let is_any_up = snapshot.nodes.iter().any(|node| node.liveness == Liveness::Up);
        let is_absent = |node: &&NodeVerdict| {
            let is_reachable = || {
                is_any_up && snapshot.cluster(&node.member.cluster).is_none_or(|it| it.mass_loss.is_none())
            };
            node.is_departed()
                && node.member.maintenance.is_none()
                && !node.is_recovering(snapshot.at)
                && (node.liveness == Liveness::Left || is_reachable())
        };

        let before = std::mem::take(&mut self.0);
        let mut expired = Vec::new();
        for member in snapshot.nodes.iter().filter(is_absent).map(|node| &node.member) {
            let since = before.get(&member.id).copied().unwrap_or(now);
            self.0.insert(member.id, since);
            if member.attributes().expire_after.is_some_and(|after| now.since(since) >= after) {
                expired.push(member.clone());
            }
        }
        expired
    }
}
