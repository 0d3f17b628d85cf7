//! Turns the facts of this run and the previous one into findings. Pure.

use crate::collector::Finding;
use quorate_common::model::time::BootTime;
use quorate_fetch::ServerError;
use std::collections::{BTreeMap, BTreeSet};

/// Facts that are findings from this value on.
const THRESHOLDS: &[(&str, f64)] = &[
    ("archive_failing", 1.0),
    ("autovacuum_off", 1.0),
    ("checksum_failures", 1.0),
    ("commits_waiting", 1.0),
    ("config_invalid", 1.0),
    ("connections", 70.0),
    ("delayed_disconnected", 0.0),
    ("durability_off", 1.0),
    ("idle_blocker", 1.0),
    ("idle_transaction", 60.0),
    ("lock_queue", 1.0),
    ("log_setting", 1.0),
    ("optional_grant", 1.0),
    ("prepared_transaction", 60.0),
    ("read_only", 1.0),
    ("replay_lag", 30.0),
    ("replay_paused", 1.0),
    ("replica_lag", 30.0),
    ("sequence_used", 50.0),
    ("slot_lost", 1.0),
    ("slot_retention", 1.0),
    ("subscription_failing", 1.0),
    ("vacuum_held_back", 1.0),
    ("wal_senders", 70.0),
];
/// Findings with which clients fail, if they are about the whole server.
const REFUSALS: [&str; 4] = [EXHAUSTED, "commits_waiting", "read_only", "writes_stalled"];
const EXHAUSTED: &str = "connections_exhausted";
/// The subject for the whole server. An alert without one would stay while the same finding has any other.
const SERVER: &str = "server";
const TOO_MANY_CONNECTIONS: &str = "53300";
const ID_AGE_MAX: f64 = i32::MAX as f64;
/// The server assigns no IDs when this many are left.
const IDS_RESERVED: f64 = 3e6;
/// A replica that applies WAL this late counts as delayed on purpose.
const DELAY_SECONDS_MIN: f64 = 30.0;
/// After a restart, such a replica reconnects only when it has applied what it has.
const ABSENCE_SECONDS_MAX: f64 = 7_200.0;
const RECONNECT_SECONDS: f64 = 60.0;
/// A replica that keeps up with commits in this many runs in a row has no deliberate delay.
const PROMPT_RUNS: u8 = 3;
/// Its subjects are the names of facts whose query has failed.
const STALE: &str = "stale";

/// Values by name and subject.
#[derive(Default)]
pub(super) struct Facts(pub BTreeMap<(String, String), f64>);

impl Facts {
    pub(super) fn mark_stale(&mut self) {
        let marks: Vec<_> = self.0.keys().map(|(name, _)| ((STALE.to_owned(), name.clone()), 1.0)).collect();
        self.0.extend(marks);
    }

    pub(super) fn get(&self, name: &str, subject: &str) -> Option<f64> {
        self.0.get(&(name.to_owned(), subject.to_owned())).copied()
    }

    pub(super) fn all(&self, name: &'static str) -> impl Iterator<Item = (&str, f64)> {
        self.0.iter().filter(move |(key, _)| key.0 == name).map(|(key, value)| (key.1.as_str(), *value))
    }
}

#[derive(Default)]
pub(super) struct Assessor {
    previous: Facts,
    /// The facts that rose between their last two answers.
    risen: BTreeSet<(String, String)>,
    /// When each delayed replica, and its slot, was last connected, and its delay in seconds.
    delayed: BTreeMap<(&'static str, String), (BootTime, f64)>,
    /// For each replica, the runs in which it replayed new commits at once, and when it was last not stuck.
    replay: BTreeMap<String, (u8, BootTime)>,
}

impl Assessor {
    pub(super) fn assess(&mut self, facts: Facts, now: BootTime) -> Vec<Finding> {
        self.track_delays(&facts, now);
        let mut found = self.stuck_replicas(&facts, now);
        self.risen.retain(|(name, _)| facts.get(STALE, name).is_some());

        let risen =
            facts.0.iter().filter(|(key, new)| self.previous.0.get(*key).is_some_and(|old| *new > old));
        self.risen.extend(risen.map(|(key, _)| key.clone()));
        let has_risen =
            |name: &str, subject: &str| self.risen.contains(&(name.to_owned(), subject.to_owned()));

        let mut add = |fact: &'static str, name: &'static str, holds: &dyn Fn(&str, f64) -> bool| {
            for (subject, value) in facts.all(fact).filter(|(subject, value)| holds(subject, *value)) {
                let refuses_clients = subject.is_empty() && REFUSALS.contains(&name);
                let subject = if subject.is_empty() { SERVER } else { subject };
                found.push(Finding { refuses_clients, ..Finding::new(name, subject, value) });
            }
        };
        for &(name, min) in THRESHOLDS {
            add(name, name, &|_, value| value >= min);
        }

        add("connections", EXHAUSTED, &|_, percent| percent >= 100.0);
        add("wal_waiters", "writes_stalled", &|_, count| count > 0.0 && !has_risen("flushed", ""));

        // A standby can also advance from an archive, and a slot by polling.
        add("not_streaming", "not_receiving", &|_, _| !has_risen("replayed", ""));
        add("slot_unused", "slot_inactive", &|slot, _| {
            !has_risen("slot_position", slot) && !self.delayed.contains_key(&("slot", slot.to_owned()))
        });
        add("subscription_errors", "subscription_failing", &|name, _| has_risen("subscription_errors", name));
        found.extend(facts.all("id_age").map(|(subject, age)| Finding {
            refuses_clients: age >= ID_AGE_MAX - IDS_RESERVED,
            ..Finding::new("wraparound", subject, 100.0 * age / ID_AGE_MAX)
        }));
        self.previous = facts;
        found
    }

    /// The replicas that are connected, or delayed and expected back.
    pub(super) fn replicas(&self) -> usize {
        let prompt = self.previous.all("replica").filter(|(_, delay)| *delay < DELAY_SECONDS_MIN);
        prompt.count() + self.delayed.keys().filter(|(name, _)| *name == "replica").count()
    }

    /// The server's `replay_lag` does not tell stuck replay from a deliberate delay.
    fn stuck_replicas(&mut self, facts: &Facts, now: BootTime) -> Vec<Finding> {
        self.replay.retain(|name, _| facts.get("replica_replayed", name).is_some());
        let before = &self.previous;
        let mut found = Vec::new();
        let has_commits = facts.get("transactions", "") > before.get("transactions", "");
        for (name, position) in facts.all("replica_replayed") {
            let (runs, since) = self.replay.entry(name.to_owned()).or_insert((0, now));
            let is_behind = before.get("replica_flushed", name).is_some_and(|flushed| position < flushed);
            let has_moved = before.get("replica_replayed", name).is_some_and(|old| old != position);

            // A reload can add a delay to a replica that was prompt.
            if has_moved && facts.get("replica", name) >= Some(DELAY_SECONDS_MIN) {
                *runs = 0;
            } else if *runs < PROMPT_RUNS {
                *runs = if is_behind { 0 } else { *runs + u8::from(has_commits) };
            }

            let stands = before.get("replica_replayed", name) == Some(position)
                && facts.get(STALE, "replica_replayed").is_none();
            if *runs == PROMPT_RUNS && is_behind && stands {
                found.push(Finding::new("replica_lag", name, now.since(*since).as_secs_f64()));
            } else {
                *since = now;
                // After a restart, the lag is unknown. This value fires no alert, but holds one.
                let is_waiting = !has_moved && facts.get("replica_flushed", name) > Some(position);
                if is_waiting {
                    found.push(Finding::new("replica_lag", name, -1.0));
                }
            }
        }
        found
    }

    fn track_delays(&mut self, facts: &Facts, now: BootTime) {
        self.delayed.retain(|(name, subject), (at, delay)| {
            facts.get(name, subject).is_none()
                && now.since(*at).as_secs_f64() < (*delay + RECONNECT_SECONDS).min(ABSENCE_SECONDS_MAX)
        });
        for name in ["replica", "slot"] {
            let late = facts.all(name).filter(|(_, delay)| *delay >= DELAY_SECONDS_MIN);
            self.delayed.extend(late.map(|(subject, delay)| ((name, subject.to_owned()), (now, delay))));
        }
    }
}

/// What a refused login says about other clients. The error for a limit of one role or database quotes its name.
pub(super) fn of_refusal(error: &ServerError) -> Option<Finding> {
    let is_own =
        error.text.contains(['"', '«', '„', '“', '”']) && !error.text.contains("pg_use_reserved_connections");
    (error.code == TOO_MANY_CONNECTIONS && !is_own).then(|| Finding::new(EXHAUSTED, SERVER, 100.0).refusing())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs are an hour apart. Their rows are as `psql -At` prints them. `!` marks a refusal.
    fn check(runs: &[&str], expect: &str) -> Assessor {
        let (mut assessor, mut found) = (Assessor::default(), Vec::new());
        for (rows, hour) in runs.iter().zip(0..) {
            let rows = rows.lines().map(|row| row.split('|').collect::<Vec<_>>());
            let facts = rows.map(|row| ((row[0].to_owned(), row[1].to_owned()), row[2].parse().unwrap()));
            found = assessor.assess(Facts(facts.collect()), BootTime(hour * 3_600_000_000_000));
        }
        found.retain(|it| it.value >= 0.0);
        let names =
            found.iter().map(|it| format!("{}{}", it.name, if it.refuses_clients { "!" } else { "" }));
        assert_eq!(names.collect::<Vec<_>>().join(" "), expect, "{runs:?}");
        assessor
    }

    #[test]
    fn only_a_problem_of_the_whole_server_is_a_refusal() {
        check(&["connections||5.88\ncommits_waiting||0\nwal_waiters||0\nreplay_paused||0"], "");
        check(&["connections||100.0"], "connections connections_exhausted!");
        check(&["database_connections|shop|100.0"], "");
        check(&["idle_blocker|shop|1\nlock_queue|shop|14"], "idle_blocker lock_queue");
        check(&["read_only||1"], "read_only!");
        check(&["id_age|transaction|1500000000"], "wraparound");
        check(&["id_age|transaction|2145385780"], "wraparound!");
        let refused = |text| of_refusal(&ServerError::new(TOO_MANY_CONNECTIONS, text)).is_some();
        assert!(refused("remaining connection slots are reserved for roles with the SUPERUSER attribute"));
        assert!(!refused("zu viele Verbindungen von Rolle »monitor«"));
        assert!(!refused("too many connections for role \"monitor\""));
    }

    #[test]
    fn progress_is_not_a_stall() {
        check(&["replayed||1", "replayed||1\nnot_streaming||1"], "not_receiving");
        check(&["replayed||1", "replayed||2\nnot_streaming||1"], "");
        check(&["replayed||1", "replayed||2\ndelayed_disconnected||1"], "delayed_disconnected");
        check(&["flushed||1", "flushed||1\nwal_waiters||4"], "writes_stalled!");
        check(&["flushed||1", "flushed||2\nwal_waiters||4"], "");
        check(&["flushed||1", "flushed||2", "flushed||2\nwal_waiters||4\nstale|flushed|1"], "");
        check(&["slot_position|s|1", "slot_position|s|2\nslot_unused|s|56"], "");
        check(&["subscription_errors|s|3", "subscription_errors|s|3"], "");
        check(&["subscription_errors|s|3", "subscription_errors|s|6"], "subscription_failing");
    }

    #[test]
    fn replay_is_stuck_only_on_a_replica_that_was_prompt() {
        for (last_replayed, expect) in [(1, ""), (4, "replica_lag"), (6, "")] {
            let runs = [1, 2, 3, 4, 5, 6].map(|at: u8| {
                format!(
                    "transactions||{at}\nreplica_flushed|r|{at}\nreplica_replayed|r|{}",
                    at.min(last_replayed)
                )
            });
            check(&runs.each_ref().map(String::as_str), expect);
        }
    }

    #[test]
    fn a_replica_that_replays_late_is_no_longer_prompt() {
        for (delay, expect) in [(0, "replica_lag"), (600, "")] {
            let runs = [(1, 1, 0), (2, 2, 0), (3, 3, 0), (8, 4, delay), (9, 4, delay)].map(|(at, replayed, lag)| {
                format!("transactions||{at}\nreplica_flushed|r|{at}\nreplica_replayed|r|{replayed}\nreplica|r|{lag}")
            });
            check(&runs.each_ref().map(String::as_str), expect);
        }
    }

    #[test]
    fn a_restarted_agent_reports_an_unknown_lag_until_replay_moves() {
        let mut assessor = Assessor::default();
        for (replayed, expect) in [(1.0, Some(-1.0)), (1.0, Some(-1.0)), (2.0, None)] {
            let facts = [("replica_flushed", 9.0), ("replica_replayed", replayed)];
            let facts = facts.map(|(name, value)| ((name.to_owned(), "r".to_owned()), value));
            assert_eq!(assessor.assess(Facts(facts.into()), BootTime(0)).first().map(|it| it.value), expect);
        }
    }

    #[test]
    fn a_delayed_replica_has_time_to_reconnect() {
        let (prompt, delayed, gone) =
            ("replica|r|0\nslot|s|0", "replica|r|9000\nslot|s|9000", "slot_unused|s|56");
        assert_eq!(check(&[delayed, prompt, gone], "slot_inactive").replicas(), 0);
        assert_eq!(check(&["replica|r|60\nslot|s|60", gone], "slot_inactive").replicas(), 0);
        assert_eq!(check(&[delayed, gone], "").replicas(), 1);
        assert_eq!(check(&[delayed, gone, gone], "slot_inactive").replicas(), 0);
    }
}
