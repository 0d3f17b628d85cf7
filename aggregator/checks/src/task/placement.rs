//! Starts central checks on the aggregator, or assigns them to agents.

use super::ServiceTask;
use crate::central::{self, ASSIGNMENT_PREFIX, Central};
use crate::handle::{Defined, HEARTBEAT_PREFIX, lock};
use crate::heartbeat::{Heartbeat, Timing};
use crate::service::Origin;
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use quorate_probe::{CheckAssignment, CheckConfig, Dialer};
use std::collections::{BTreeMap, BTreeSet};

impl ServiceTask {
    /// Whether the checks were placed on other nodes. Every change of the registry replaces its cache, so compare them.
    pub(super) fn have_nodes_changed(&mut self) -> bool {
        if !self.auth_cache.has_changed().unwrap_or(false) {
            return false;
        }
        let current = self.auth_cache.borrow_and_update();
        current.members() != self.placed_on.members()
            || current.foreign_members() != self.placed_on.foreign_members()
    }

    /// Places every check on the current nodes.
    pub(super) fn place_all(&mut self) {
        self.placed_on = self.auth_cache.borrow_and_update().clone();
        let now = self.shared.clock.now().wall;
        let old = std::mem::take(&mut self.central);

        let defined = self.defined.borrow();
        let placed = defined.active().filter_map(|(check, origin)| {
            let before = central::position(&old, &check.name).ok().and_then(|index| old.get(index));
            self.placed(check, origin, before, now)
        });
        self.central = placed.collect();
        let api = api_dialer(&defined);
        drop(defined);

        self.runner.set(self.central.iter().filter_map(|central| central.job(&api)));
        self.assign_all(&old);
        self.expect_heartbeats(now);
    }

    /// Places or removes the check with this name, and leaves the others alone.
    pub(super) fn place_one(&mut self, name: &str) {
        let now = self.shared.clock.now().wall;
        let position = central::position(&self.central, name);
        let old = position.ok().and_then(|index| self.central.get(index));

        let defined = self.defined.borrow();
        let new = match defined.get(name) {
            // It takes precedence, and only a reload changes it.
            Some((_, Origin::Config)) => return,
            Some((check, origin)) => self.placed(check, origin, old, now),
            None => None,
        };
        let api = api_dialer(&defined);
        drop(defined);

        let id = format!("{ASSIGNMENT_PREFIX}{name}");
        self.runner.set_assigned(&id, new.as_ref().and_then(|central| central.job(&api)));
        self.assign_one(&id, old, new.as_ref());
        let timing = new.as_ref().and_then(|central| central.timing.as_ref());
        self.expect_heartbeat(&mut lock(&self.shared.heartbeats), name, timing, now);

        match (position, new) {
            (Ok(index), Some(new)) => self.central[index] = new,
            (Ok(index), None) => drop(self.central.remove(index)),
            (Err(index), Some(new)) => self.central.insert(index, new),
            (Err(_), None) => {}
        }
    }

    /// `None` if only other shards run the check.
    fn placed(
        &self,
        check: &CheckConfig,
        origin: Origin,
        old: Option<&Central>,
        now: WallTime,
    ) -> Option<Central> {
        let mut central = Central::new(check, origin, self.placed_on.members(), now);
        if central.is_elsewhere(&self.placed_on) {
            return None;
        }
        if let Some(old) = old.filter(|old| old.is_same(&central)) {
            central.since = old.since;
        }
        Some(central)
    }

    fn assign_all(&self, old: &[Central]) {
        let mut assignments: BTreeMap<NodeId, Vec<(&str, &CheckAssignment)>> =
            old.iter().flat_map(node_ids).map(|node| (node, Vec::new())).collect();
        for central in &self.central {
            for node in node_ids(central) {
                assignments.entry(node).or_default().push((&central.check().name, &central.assigned));
            }
        }

        // Writing the records of a forgotten node would bring them back.
        for member in self.placed_on.members() {
            if let Some(checks) = assignments.remove(&member.id) {
                self.records.node(member.id).assigned.replace(ASSIGNMENT_PREFIX, checks);
            }
        }
    }

    fn assign_one(&self, id: &str, old: Option<&Central>, new: Option<&Central>) {
        let old_nodes: BTreeSet<NodeId> = old.into_iter().flat_map(node_ids).collect();
        let new_nodes: BTreeSet<NodeId> = new.into_iter().flat_map(node_ids).collect();

        // A node may have been forgotten since the checks were placed.
        let current = self.auth_cache.borrow().clone();
        for member in current.members() {
            if let Some(new) = new
                && new_nodes.contains(&member.id)
            {
                self.records.node(member.id).assigned.set(id, &new.assigned);
            } else if old_nodes.contains(&member.id) {
                self.records.node(member.id).assigned.remove::<CheckAssignment>(id);
            }
        }
    }

    fn expect_heartbeats(&self, now: WallTime) {
        let mut heartbeats = lock(&self.shared.heartbeats);
        let mut timings: BTreeMap<String, Option<&Timing>> =
            heartbeats.keys().map(|name| (name.clone(), None)).collect();
        timings.extend(self.push_checks().map(|(name, timing)| (name.clone(), Some(timing))));
        for (name, timing) in timings {
            self.expect_heartbeat(&mut heartbeats, &name, timing, now);
        }
    }

    /// Starts the first period of a new push check or schedule. Without a `timing`, it forgets the check.
    fn expect_heartbeat(
        &self,
        heartbeats: &mut BTreeMap<String, Heartbeat>,
        name: &str,
        timing: Option<&Timing>,
        now: WallTime,
    ) {
        let known = heartbeats.remove(name);
        let heartbeat = timing.map(|timing| {
            let mut heartbeat = known.clone().unwrap_or_else(|| Heartbeat::awaited(now));
            // A heartbeat may have arrived since `now`.
            heartbeat.limit_to(self.shared.clock.now().wall);
            heartbeat.follow(timing, || self.is_down(name), now);
            heartbeat
        });

        if heartbeat != known {
            self.shared.store.set(format!("{HEARTBEAT_PREFIX}{name}"), heartbeat.as_ref());
        }
        if let Some(heartbeat) = heartbeat {
            heartbeats.insert(name.to_owned(), heartbeat);
        }
    }
}

/// What checks from the API may contact.
fn api_dialer(defined: &Defined) -> Dialer {
    Dialer::restricted(defined.api_config.allow_list().unwrap_or_default())
}

fn node_ids(central: &Central) -> impl Iterator<Item = NodeId> {
    central.nodes.iter().flatten().map(|member| member.id)
}
