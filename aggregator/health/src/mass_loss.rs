//! Mass loss detection. Many nodes lost at once are one incident, more likely on the aggregator's side than theirs.
//!
//! Losses without a Bye are correlated within one window. The window is the time after which a node is down (3 I + 0.5
//! s, by each node's own interval), so a partition is detected before it marks any node down. If the losses are at
//! least five and more than half of all declared nodes, or of one cluster, each affected cluster gets one incident.
//!
//! ```text
//!   none ── enough losses in one window → open ── every member is up again, or sent Bye ──────────→ none
//!                                           └─ no longer more than half, and 30 s without a return ─→ none
//! ```
//!
//! For the first 30 s, silent members are `unknown`. A member whose stream was reset is not: its kernel responded, so
//! it goes down on its normal timer and is only reported as part of the incident.
//!
//! A cluster of any size has also *lost contact* when all its connected members, at least two, go silent together. That
//! proves nothing about them, so their votes are unknown until 30 s after the last member has returned.

use crate::liveness::Loss;
use crate::stall::StallDetector;
use quorate_common::model::node::NodeId;
use quorate_common::model::time::{BootTime, Now, WallTime};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The loss of one node.
#[derive(Clone, Debug)]
pub(super) struct NodeLoss {
    pub(super) node: NodeId,
    pub(super) cluster: Arc<str>,
    pub(super) loss: Loss,
    /// Losses this close to a later one belong together.
    pub(super) window: Duration,
    /// The node was already down before this sweep.
    pub(super) was_down: bool,
    /// Its timer has run out.
    pub(super) is_down: bool,
}

/// Thresholds for a mass loss.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Minimum number of nodes.
    pub(super) nodes_min: usize,
    /// How long silent members are unknown.
    pub(super) silent: Duration,
}

/// The open incidents, by cluster.
#[derive(Debug, Default)]
pub(super) struct MassLosses {
    incidents: BTreeMap<Arc<str>, Incident>,
}

#[derive(Debug)]
struct Incident {
    began: BootTime,
    began_wall: WallTime,
    /// Its silent members are still `unknown`.
    patient: bool,
    /// When a member last reconnected. While members are returning, the rest are not reported individually.
    returned: BootTime,
    /// Members that went silent and are still lost.
    silent: usize,
    members: BTreeSet<NodeId>,
    /// It began with the loss of contact to the whole cluster.
    lost_contact: bool,
    /// Contact was lost, and members may still return.
    is_cut_off: bool,
}

/// All current losses, and the nodes still reported as lost, including recovering ones.
pub(crate) struct LostNodes<'a> {
    pub losses: &'a [NodeLoss],
    pub shown: &'a BTreeSet<NodeId>,
}

impl MassLosses {
    /// Opens an incident for each cluster that has lost contact. `reachable` lists the clusters with a node that is up.
    pub(super) fn review_contact(&mut self, losses: &[NodeLoss], reachable: &BTreeSet<&str>, now: Now) {
        let mut silent: BTreeMap<&Arc<str>, Vec<&NodeLoss>> = BTreeMap::new();
        for loss in losses.iter().filter(|loss| !loss.loss.closed && !reachable.contains(&*loss.cluster)) {
            silent.entry(&loss.cluster).or_default().push(loss);
        }

        for (cluster, losses) in silent {
            let new: Vec<&&NodeLoss> = losses.iter().filter(|loss| !loss.was_down).collect();
            // Not before the first node would be down: a shorter hiccup is no outage.
            if new.len() >= 2 && new.iter().any(|loss| loss.is_down) {
                let incident = self.incidents.entry(cluster.clone()).or_insert_with(|| Incident::new(now));
                incident.members.extend(new.iter().map(|loss| loss.node));
                incident.lost_contact = true;
            }
            if let Some(incident) = self.incidents.get_mut(cluster).filter(|incident| incident.lost_contact) {
                incident.returned = now.boot;
            }
        }
    }

    /// Whether a node may be alive behind a broken link to its whole cluster.
    pub(super) fn is_cut_off(&self, cluster: &str, node: NodeId) -> bool {
        self.incidents
            .get(cluster)
            .is_some_and(|incident| incident.is_cut_off && incident.members.contains(&node))
    }

    /// Updates the incidents. `sizes` is the number of declared nodes per cluster.
    pub(super) fn review(
        &mut self,
        lost: LostNodes<'_>,
        sizes: &BTreeMap<Arc<str>, usize>,
        limits: Limits,
        lateness: &StallDetector,
        now: Now,
    ) {
        let is_within = |since| now.boot < lateness.deadline(since, limits.silent);
        self.open_incidents(lost.losses, sizes, limits, now);

        let losses: BTreeMap<NodeId, Loss> = lost.losses.iter().map(|loss| (loss.node, loss.loss)).collect();
        for incident in self.incidents.values_mut() {
            incident.update_members(&losses, lost.shown, now.boot);
            incident.patient = is_within(incident.began);
            incident.is_cut_off = incident.lost_contact && is_within(incident.returned);
        }

        let members: usize = self.incidents.values().map(|incident| incident.members.len()).sum();
        let is_fleet_wide = is_mass(members, sizes.values().sum(), limits);
        self.incidents.retain(|cluster, incident| {
            let size = sizes.get(cluster).copied().unwrap_or(0);
            let is_still_mass = is_fleet_wide || is_mass(incident.members.len(), size, limits);
            !incident.members.is_empty() && (is_still_mass || is_within(incident.returned))
        });
    }

    /// Opens or extends the incident of each cluster that has a part in a mass loss.
    fn open_incidents(
        &mut self,
        losses: &[NodeLoss],
        sizes: &BTreeMap<Arc<str>, usize>,
        limits: Limits,
        now: Now,
    ) {
        let recent = together(losses);
        let is_fleet_wide = is_mass(recent.len(), sizes.values().sum(), limits);

        for (cluster, size) in sizes {
            let here: Vec<NodeId> =
                recent.iter().filter(|it| it.cluster == *cluster).map(|it| it.node).collect();
            if here.is_empty() {
                continue;
            }

            if is_fleet_wide || is_mass(here.len(), *size, limits) {
                let incident = self.incidents.entry(cluster.clone()).or_insert_with(|| Incident::new(now));
                incident.members.extend(here);
            }
        }
    }

    /// Whether a silent node should still be reported as `unknown`.
    pub(super) fn doubts(&self, loss: &NodeLoss) -> bool {
        loss.loss.silent
            && self
                .incidents
                .get(&loss.cluster)
                .is_some_and(|incident| incident.patient && incident.members.contains(&loss.node))
    }

    /// The incident of a cluster in one line.
    pub(super) fn describe(&self, cluster: &str, size: usize) -> Option<String> {
        let incident = self.incidents.get(cluster)?;
        let Incident { began_wall, members, silent, patient, .. } = incident;
        let doubt = match silent {
            1.. if *patient => format!(", {silent} of them unreachable (state unknown)"),
            _ => String::new(),
        };
        Some(format!("{} of {size} nodes lost together at {began_wall}{doubt}", members.len()))
    }

    /// Whether a node is part of an open incident.
    pub(super) fn folds(&self, cluster: &str, node: NodeId) -> bool {
        self.incidents.get(cluster).is_some_and(|incident| incident.members.contains(&node))
    }
}

impl Incident {
    fn new(now: Now) -> Incident {
        let began = now.boot;
        let began_wall = now.wall;
        Incident {
            began,
            began_wall,
            patient: true,
            returned: began,
            silent: 0,
            members: BTreeSet::new(),
            lost_contact: false,
            is_cut_off: false,
        }
    }

    /// Drops the members that have returned, and counts those that are silent.
    fn update_members(&mut self, losses: &BTreeMap<NodeId, Loss>, shown: &BTreeSet<NodeId>, now: BootTime) {
        let before = self.members.len();
        self.members.retain(|member| losses.contains_key(member) || shown.contains(member));
        if self.members.len() < before {
            self.returned = now;
        }

        let is_silent = |member: &&NodeId| losses.get(*member).is_some_and(|loss| loss.silent);
        self.silent = self.members.iter().filter(is_silent).count();
    }
}

/// The losses that lie within one window of the newest.
fn together(losses: &[NodeLoss]) -> Vec<&NodeLoss> {
    let newest = losses.iter().map(|loss| loss.loss.at).max().unwrap_or_default();
    losses.iter().filter(|loss| newest.since(loss.loss.at) <= loss.window).collect()
}

fn is_mass(lost: usize, of: usize, limits: Limits) -> bool {
    lost * 2 > of && lost >= limits.nodes_min
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits { nodes_min: 5, silent: Duration::from_secs(30) };

    fn now(ms: u64) -> Now {
        Now { boot: BootTime(ms * 1_000_000), wall: WallTime(0) }
    }

    fn loss(node: i64, cluster: &str, at_ms: u64) -> NodeLoss {
        let loss = Loss { at: now(at_ms).boot, silent: true, closed: false };
        let window = Duration::from_millis(3500);
        NodeLoss {
            node: NodeId(node),
            cluster: cluster.into(),
            loss,
            window,
            was_down: false,
            is_down: false,
        }
    }

    fn review(mass: &mut MassLosses, losses: &[NodeLoss], sizes: &[(&str, usize)], at_ms: u64) -> usize {
        let sizes = sizes.iter().map(|(name, size)| (Arc::from(*name), *size)).collect();
        mass.review(
            LostNodes { losses, shown: &BTreeSet::new() },
            &sizes,
            LIMITS,
            &StallDetector::new(now(at_ms).boot),
            now(at_ms),
        );
        losses.iter().filter(|loss| mass.doubts(loss)).count()
    }

    #[test]
    fn more_than_half_and_at_least_five_within_one_window() {
        let check = |at: &[u64], size, expect| {
            let losses: Vec<NodeLoss> =
                at.iter().enumerate().map(|(i, at_ms)| loss(i as i64, "a", *at_ms)).collect();
            assert_eq!(
                review(&mut MassLosses::default(), &losses, &[("a", size)], 20_000),
                expect,
                "{at:?} {size}"
            );
        };
        check(&[10_000; 4], 4, 0);
        check(&[10_000; 5], 9, 5);
        check(&[10_000; 5], 10, 0);
        check(&[10_000, 11_000, 12_000, 13_000, 13_500], 9, 5);
        check(&[10_000, 11_000, 12_000, 13_000, 13_501], 9, 0);
        check(&[1, 10_000, 10_000, 10_000, 10_000, 10_000], 9, 5);
    }

    #[test]
    fn counts_per_cluster_and_overall() {
        let lost = |a: i64, b: i64| -> Vec<NodeLoss> {
            (0..a).map(|n| loss(n, "a", 1000)).chain((a..a + b).map(|n| loss(n, "b", 1000))).collect()
        };
        let check = |a, b, expect| {
            let sizes = [("a", 8), ("b", 8)];
            assert_eq!(review(&mut MassLosses::default(), &lost(a, b), &sizes, 2000), expect, "{a} {b}");
        };
        check(5, 0, 5);
        check(5, 3, 5);
        check(4, 4, 0);
        check(5, 4, 9);
        check(4, 5, 9);
    }

    #[test]
    fn stays_open_while_members_return_and_ends_thirty_seconds_later() {
        let mut mass = MassLosses::default();
        let all: Vec<NodeLoss> = (0..8).map(|n| loss(n, "a", 1000)).collect();
        let sizes = [("a", 8)];
        assert_eq!(review(&mut mass, &all, &sizes, 3000), 8);
        assert_eq!(
            review(&mut mass, &all[..2], &sizes, 32_999),
            2,
            "the last ones are not paged while all return"
        );
        assert_eq!(review(&mut mass, &all[..2], &sizes, 33_000), 0, "down, and part of it");
        assert!(mass.folds("a", NodeId(1)));
        review(&mut mass, &all[..1], &sizes, 62_998);
        review(&mut mass, &all[..1], &sizes, 92_997);
        assert!(mass.folds("a", NodeId(0)), "one came back 30 s ago");
        review(&mut mass, &all[..1], &sizes, 92_998);
        assert_eq!(mass.describe("a", 8), None);
        let mut mass = MassLosses::default();
        review(&mut mass, &all, &sizes, 3000);
        assert_eq!(review(&mut mass, &all, &sizes, 33_000), 0, "decided: down");
        assert_eq!(
            mass.describe("a", 8).unwrap(),
            "8 of 8 nodes lost together at 1970-01-01T00:00:00.000Z",
            "and still one incident"
        );
        review(&mut mass, &[], &sizes, 40_000);
        assert_eq!(mass.describe("a", 8), None);
    }

    #[test]
    fn reset_node_is_not_unknown() {
        let mut mass = MassLosses::default();
        let mut all: Vec<NodeLoss> = (0..6).map(|n| loss(n, "a", 1000)).collect();
        all[0].loss.silent = false;
        assert_eq!(review(&mut mass, &all, &[("a", 6)], 3000), 5);
        assert!(mass.folds("a", NodeId(0)));
        assert_eq!(
            mass.describe("a", 6).unwrap(),
            "6 of 6 nodes lost together at 1970-01-01T00:00:00.000Z, 5 of them unreachable (state unknown)"
        );
    }
}
