//! Finds the streams that a server has lost in a restart.

use quorate_common::model::time::BootTime;
use std::collections::BTreeMap;
use std::time::Duration;

/// Nothing shows that an operator has accepted a loss, so its report expires.
const REPORT_FOR: Duration = Duration::from_secs(3600);
const REPORTED_MAX: usize = 20;

/// The number of replicas of each stream, by name.
pub(super) type Replicas = BTreeMap<String, usize>;

#[derive(Default)]
pub(super) struct Inventory {
    server_id: String,
    held: Replicas,
    lost: BTreeMap<String, (BootTime, usize)>,
}

impl Inventory {
    /// Takes the list of a working server, whose ID changes with each start.
    pub(super) fn update(&mut self, server_id: String, held: Replicas, read_at: BootTime) {
        let before = std::mem::replace(&mut self.held, held);
        if server_id != self.server_id {
            self.lost.extend(before.into_iter().map(|(name, replicas)| (name, (read_at, replicas))));
            self.server_id = server_id;
        }
        self.lost.retain(|name, (at, _)| !self.held.contains_key(name) && read_at.since(*at) < REPORT_FOR);
    }

    pub(super) fn unlisted(&self) -> usize {
        self.lost.len().saturating_sub(REPORTED_MAX)
    }

    pub(super) fn lost(&self) -> Replicas {
        let mut lost: Vec<_> = self.lost.iter().map(|(name, (_, replicas))| (name, *replicas)).collect();
        // Only replicated streams decide the status.
        lost.sort_by_key(|(_, replicas)| std::cmp::Reverse(*replicas));
        lost.into_iter().take(REPORTED_MAX).map(|(name, replicas)| (name.clone(), replicas)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn losses_beyond_the_limit_are_counted() {
        let mut inventory = Inventory::default();
        inventory.update("first".into(), (0..25).map(|at| (at.to_string(), 3)).collect(), BootTime(0));
        inventory.update("second".into(), Replicas::new(), BootTime(0));
        assert_eq!((inventory.lost().len(), inventory.unlisted()), (20, 5));
    }

    #[test]
    fn only_a_restart_loses_a_stream() {
        let mut inventory = Inventory::default();
        for (at_s, server_id, held, lost) in [
            (0, "first", "abc", ""),
            (1, "first", "ab", ""),
            (2, "second", "", "ab"),
            (3, "second", "a", "b"),
            (4, "third", "a", "b"),
            (3602, "third", "a", ""),
        ] {
            let held = held.chars().map(|name| (name.to_string(), 3)).collect();
            inventory.update(server_id.into(), held, BootTime(0) + Duration::from_secs(at_s));
            assert_eq!(inventory.lost().into_keys().collect::<String>(), lost, "at {at_s} s");
        }
    }
}
