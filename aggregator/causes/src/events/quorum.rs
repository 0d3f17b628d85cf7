//! Finds changes of a service's leader, members and modes. Pure.
//!
//! The first value of each is no change, so a start, a takeover or a new check makes no event.

use super::{QUORUM_LEADER, QUORUM_MEMBERS, QUORUM_MODE};
use quorate_common::model::cluster::QuorumStatus;
use quorate_common::model::findings::VoteState;
use quorate_common::model::service_quorum::{ServiceQuorum, basis};
use quorate_common::model::time::WallTime;
use quorate_identity::registry::Event;
use std::collections::BTreeMap;

/// Members are read once a second, so their views differ for that long after a change.
const SETTLE_NS: i64 = 1_500_000_000;

/// Names by ID. A member's name changes when it is matched with a node, which is no change of the service.
type Names = BTreeMap<String, String>;

/// What is known of each quorum, by its name and the fingerprint of its definition.
#[derive(Default)]
pub(super) struct Quorums(BTreeMap<(String, String), Known>);

#[derive(Default)]
struct Known {
    leader: Tracked,
    members: Tracked,
    modes: Tracked,
}

#[derive(Default)]
struct Tracked {
    settled: Option<Names>,
    /// The latest value, and when it was first seen.
    latest: Option<(Names, WallTime)>,
}

struct Change {
    at: WallTime,
    added: String,
    removed: String,
}

impl Quorums {
    /// The changes since the last poll.
    pub(super) fn poll<'a>(
        &mut self,
        quorums: impl Iterator<Item = &'a ServiceQuorum>,
        now: WallTime,
    ) -> Vec<Event> {
        let mut before = std::mem::take(&mut self.0);
        let mut events = Vec::new();
        for quorum in quorums.filter(|quorum| quorum.basis == basis::SERVICE) {
            let key = (quorum.name.clone(), quorum.memory.fingerprint.clone());
            let mut known = before.remove(&key).unwrap_or_default();
            let responds = quorum
                .members
                .iter()
                .any(|member| member.state == VoteState::Voting || !member.version.is_empty());
            if responds && quorum.quorum.status != QuorumStatus::Unknown {
                events.extend(known.follow(quorum, now));
            }
            self.0.insert(key, known);
        }
        events
    }
}

impl Known {
    fn follow(&mut self, quorum: &ServiceQuorum, now: WallTime) -> Vec<Event> {
        let mut events = Vec::new();
        let mut record = |kind: &str, at: WallTime, text: String| {
            let mut event = Event::new(at, kind, format!("quorum {}: {text}", quorum.title()));
            event.service.clone_from(&quorum.name);
            events.push(event);
        };

        let listed = quorum.members.iter().filter(|member| !member.id.is_empty());
        if let Some(leader) = listed.clone().find(|member| member.name == quorum.leader)
            && let Some(change) = self.leader.follow([(leader.id.clone(), leader.name.clone())].into(), now)
        {
            record(
                QUORUM_LEADER,
                change.at,
                format!("the leader changed from {} to {}", change.removed, change.added),
            );
        }

        let members = listed.map(|member| (member.id.clone(), member.name.clone()));
        if let Some(change) = self.members.follow(members.collect(), now) {
            record(QUORUM_MEMBERS, change.at, change.describe("joined", "left"));
        }

        let modes = quorum.modes.iter().map(|mode| (mode.clone(), format!("the mode \"{mode}\"")));
        if let Some(change) = self.modes.follow(modes.collect(), now) {
            record(QUORUM_MODE, change.at, change.describe("began", "ended"));
        }
        events
    }
}

impl Tracked {
    fn follow(&mut self, names: Names, now: WallTime) -> Option<Change> {
        let same = self.latest.take().filter(|(latest, _)| latest.keys().eq(names.keys()));
        let at = same.map_or(now, |(_, since)| since);
        let (names, _) = &*self.latest.insert((names, at));
        self.settled.get_or_insert_with(|| names.clone());
        if now.0 - at.0 < SETTLE_NS {
            return None;
        }
        let before = self.settled.replace(names.clone()).filter(|before| before.keys().ne(names.keys()))?;
        Some(Change { at, added: difference(names, &before), removed: difference(&before, names) })
    }
}

impl Change {
    fn describe(&self, added_verb: &str, removed_verb: &str) -> String {
        let parts = [(&self.removed, removed_verb), (&self.added, added_verb)];
        let parts = parts.iter().filter(|(names, _)| !names.is_empty());
        parts.map(|(names, verb)| format!("{names} {verb}")).collect::<Vec<_>>().join("; ")
    }
}

fn difference(all: &Names, without: &Names) -> String {
    let rest = all.iter().filter(|(id, _)| !without.contains_key(*id));
    rest.map(|(_, name)| name.as_str()).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_change_counts_and_dates_from_its_start() {
        let mut tracked = Tracked::default();
        let changes = "aaabaaccc".chars().zip(0..).filter_map(|(id, second): (char, i64)| {
            let change = tracked
                .follow([(id.to_string(), id.to_string())].into(), WallTime(second * 1_000_000_000))?;
            Some((change.at.as_millis(), change.describe("joined", "left")))
        });
        assert_eq!(changes.collect::<Vec<_>>(), [(6000, "a left; c joined".to_owned())]);
    }
}
