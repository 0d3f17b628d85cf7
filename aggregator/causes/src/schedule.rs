//! Decides what is ranked in the background, and when. Pure: time is an argument.
//!
//! A problem is ranked when it appears, and again as evidence arrives. All rankings share a budget, so a storm of alerts
//! takes longer instead of more CPU.

use crate::candidate::{Candidate, Role};
use crate::map::Place;
use quorate_common::model::time::{BootTime, WallTime};
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

/// The times of a problem's rankings, from its appearance.
const STEPS_MS: [u64; 10] = [0, 1500, 4000, 12_000, 27_000, 45_000, 60_000, 90_000, 120_000, 160_000];
/// Rankings may take this long without a pause, and then one part in this many of the time.
const BURST: Duration = Duration::from_secs(2);
/// The documented fifth also has to cover the work between rankings.
const SHARE: u32 = 6;
/// From this strength on, later evidence rarely replaces an outage or a fault.
const FIRM: f64 = 0.9;
/// A ranking stands in for the repeats of the same cause that are due within this time.
const SHARED: Duration = Duration::from_secs(15);
/// A ranking from this first part of a failure may lack evidence.
const EARLY: Duration = Duration::from_secs(45);
/// An early ranking is outdated once its repeat is this late.
const OVERDUE: Duration = Duration::from_secs(5);
/// No ranking is outdated in this first part of a failure, whose frequent repeats are late even under a light load.
const GRACE: Duration = Duration::from_secs(15);

/// What is ranked. A failing service is ranked before its alert begins, so that the first page has the cause.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Key {
    Alert(Arc<str>),
    Service(Arc<str>),
}

/// A problem that exists now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Problem {
    /// Its ranking no longer holds when this changes.
    pub failure: i64,
    /// Its rankings start again when this changes.
    pub version: i64,
    pub urgency: u8,
    /// Whether it is so old that no more evidence will arrive.
    pub is_settled: bool,
}

#[derive(Default)]
pub(crate) struct Schedule {
    entries: HashMap<Key, Entry>,
    /// When the rankings so far are paid for.
    paid: BootTime,
}

struct Entry {
    problem: Problem,
    appeared: BootTime,
    /// The number of the next step.
    step: usize,
    /// Whether this failure has a ranking, perhaps of an earlier version.
    is_ranked: bool,
    /// The place and time of its firm cause.
    cause: Option<(Place, WallTime)>,
    has_skipped: bool,
    /// When the first version of this failure appeared.
    began: BootTime,
    /// When its ranking is outdated, if that is an early one.
    expires: Option<BootTime>,
}

impl Entry {
    fn due(&self) -> Option<BootTime> {
        Some(self.appeared + Duration::from_millis(*STEPS_MS.get(self.step)?))
    }

    /// Notes that its ranking fits the evidence of `now`.
    fn renew(&mut self, now: BootTime) {
        let is_early = now.since(self.began) < EARLY;
        self.expires = match self.due() {
            Some(due) if is_early => Some((due.max(now) + OVERDUE).max(self.began + GRACE)),
            _ => None,
        };
    }
}

impl Schedule {
    pub(crate) fn update(&mut self, problems: &HashMap<Key, Problem>, now: BootTime) {
        self.entries.retain(|key, _| problems.contains_key(key));
        for (key, problem) in problems {
            let known = self.entries.get(key);
            if known.is_none_or(|it| it.problem.version != problem.version) {
                let same = known.filter(|it| it.problem.failure == problem.failure);
                let entry = Entry {
                    problem: *problem,
                    appeared: now,
                    step: 0,
                    is_ranked: same.is_some_and(|it| it.is_ranked),
                    cause: None,
                    has_skipped: false,
                    began: same.map_or(now, |it| it.began),
                    expires: same.and_then(|it| it.expires),
                };
                self.entries.insert(key.clone(), entry);
            }
        }
    }

    /// The problems whose early ranking was not repeated in time.
    pub(crate) fn outdated(&self, now: BootTime) -> HashSet<Key> {
        let expired = self.entries.iter().filter(|(_, it)| it.expires.is_some_and(|at| at <= now));
        expired.map(|(key, _)| key.clone()).collect()
    }

    /// When to call `take` next.
    pub(crate) fn due(&self) -> Option<BootTime> {
        Some(self.entries.values().filter_map(Entry::due).min()?.max(self.paid - BURST * SHARE))
    }

    /// The problem to rank now, and whether this is its first time. One without a ranking goes before a repeat.
    pub(crate) fn take(&mut self, now: BootTime) -> Option<(Key, bool)> {
        self.due().filter(|due| *due <= now)?;
        let due = self.entries.iter_mut().filter(|(_, entry)| entry.due().is_some_and(|due| due <= now));
        let (key, entry) = due.min_by_key(|(_, it)| {
            // Early rankings are repeated in turn, or a pending alert would still have its first one when it fires.
            let expiry = (it.expires.is_none(), it.expires);
            (it.problem.is_settled, it.is_ranked, it.step > 0, expiry, Reverse(it.problem.urgency), it.due())
        })?;
        let is_first = entry.step == 0;

        let age_ms = now.since(entry.appeared).as_millis();
        let passed = STEPS_MS.partition_point(|step| u128::from(*step) <= age_ms);
        entry.is_ranked = true;
        entry.step = if entry.problem.is_settled { STEPS_MS.len() } else { passed };
        Some((key.clone(), is_first && entry.due().is_some()))
    }

    /// Notes a problem's cause. The others that have the same firm one skip a repeat, but never two in a row.
    pub(crate) fn confirm(&mut self, key: &Key, cause: Option<&Candidate>, now: BootTime) {
        let firm = cause.filter(|it| it.strength >= FIRM && matches!(it.role, Role::Outage | Role::Fault));
        let cause = firm.map(|it| (it.place.clone(), it.at));
        for (other, entry) in &mut self.entries {
            // The second ranking is the first that is stored, and the last one has all the evidence.
            let may_skip = !entry.has_skipped
                && (2..STEPS_MS.len() - 1).contains(&entry.step)
                && entry.due().is_some_and(|due| due <= now + SHARED);
            if other == key {
                entry.cause.clone_from(&cause);
                entry.has_skipped = false;
                entry.renew(now);
            } else if cause.is_some() && entry.cause == cause {
                entry.has_skipped |= may_skip;
                entry.step += usize::from(may_skip);
                entry.renew(now);
            }
        }
    }

    /// Notes a repeat that had nothing to rank, as for a service with an alert. If it was in time, the ranking stays.
    pub(crate) fn keep(&mut self, key: &Key, now: BootTime) {
        if let Some(entry) = self.entries.get_mut(key).filter(|it| it.expires.is_some_and(|at| now < at)) {
            entry.renew(now);
        }
    }

    /// Pays for a ranking.
    pub(crate) fn charge(&mut self, took: Duration, now: BootTime) {
        self.paid = self.paid.max(now - took) + took * SHARE;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(urgency: u8) -> Problem {
        Problem { failure: 0, version: 0, urgency, is_settled: false }
    }

    /// Runs rankings of 50 ms until nothing is due, and returns their keys and times.
    fn run(schedule: &mut Schedule, mut now: BootTime) -> Vec<(Key, BootTime)> {
        let mut ranked = Vec::new();
        while let Some(due) = schedule.due() {
            now = now.max(due);
            ranked.push((schedule.take(now).unwrap().0, now));
            now = now + Duration::from_millis(50);
            schedule.charge(Duration::from_millis(50), now);
        }
        ranked
    }

    #[test]
    fn storm_stays_within_the_budget_and_ranks_the_urgent_first() {
        let (start, mut schedule) = (BootTime(100_000_000_000), Schedule::default());
        let key = |number: u32| Key::Alert(number.to_string().into());
        schedule.update(&(0..1000).map(|n| (key(n), problem(u8::from(n == 700)))).collect(), start);
        let ranked = run(&mut schedule, start);
        assert_eq!(ranked[0], (key(700), start));
        assert_eq!(ranked[..1000].iter().map(|it| &it.0).collect::<HashSet<_>>().len(), 1000);
        for (count, (_, at)) in (0..).zip(&ranked) {
            assert!(Duration::from_millis(50) * count <= BURST + at.since(start) / SHARE, "{count}");
        }
    }

    #[test]
    fn unranked_problem_goes_before_a_ranked_one_that_fires() {
        let (start, mut schedule) = (BootTime(100_000_000_000), Schedule::default());
        let [old, new] = ["old", "new"].map(|id| Key::Alert(id.into()));
        schedule.update(&HashMap::from([(old.clone(), problem(0))]), start);
        schedule.take(start).unwrap();
        let fired = Problem { version: 1, ..problem(9) };
        schedule.update(&HashMap::from([(old, fired), (new.clone(), problem(0))]), start);
        assert_eq!(schedule.take(start).unwrap().0, new);
    }

    #[test]
    fn starved_ranker_repeats_pending_alerts_and_expires_early_rankings() {
        let at = |seconds| BootTime(100_000_000_000) + Duration::from_secs(seconds);
        let mut schedule = Schedule::default();
        let [fired, pending] = ["fired", "pending"].map(|id| Key::Alert(id.into()));
        let mut problems = HashMap::from([(fired.clone(), problem(9)), (pending.clone(), problem(1))]);
        schedule.update(&problems, at(0));
        for (second, key) in [(0, &fired), (1, &pending), (5, &fired), (13, &pending), (45, &fired)] {
            assert_eq!(&schedule.take(at(second)).unwrap().0, key, "{second}");
            schedule.confirm(key, None, at(second));
        }
        // Neither firing nor an unfinished ranking renews it.
        problems.insert(pending.clone(), Problem { version: 1, ..problem(9) });
        schedule.update(&problems, at(90));
        assert_eq!(schedule.take(at(90)).unwrap().0, pending);
        assert_eq!(schedule.outdated(at(90)), HashSet::from([pending.clone()]));
        schedule.confirm(&pending, None, at(90));
        assert_eq!(schedule.outdated(at(900)), HashSet::new());
    }

    #[test]
    fn ranking_of_a_service_with_an_alert_expires_only_if_its_turn_is_late() {
        let (start, key) = (BootTime(100_000_000_000), Key::Service("shop".into()));
        for (stalled_s, is_outdated) in [(0, false), (14, false), (20, true)] {
            let mut schedule = Schedule::default();
            schedule.update(&HashMap::from([(key.clone(), problem(8))]), start);
            schedule.take(start).unwrap();
            schedule.confirm(&key, None, start);
            while let Some(due) = schedule.due() {
                let now = due.max(start + Duration::from_secs(stalled_s));
                schedule.take(now).unwrap();
                schedule.keep(&key, now);
                assert_eq!(schedule.outdated(now).contains(&key), is_outdated, "{stalled_s}");
            }
        }
    }

    #[test]
    fn problem_is_ranked_again_until_it_settles_or_changes() {
        let (start, mut schedule) = (BootTime(100_000_000_000), Schedule::default());
        let only = |problem| HashMap::from([(Key::Service("shop".into()), problem)]);
        schedule.update(&only(problem(0)), start);
        let times: Vec<u128> =
            run(&mut schedule, start).iter().map(|(_, at)| at.since(start).as_millis()).collect();
        assert_eq!(times, STEPS_MS.map(u128::from));
        schedule.update(&only(problem(0)), start);
        assert_eq!(schedule.due(), None);
        schedule.update(&only(Problem { version: 1, is_settled: true, ..problem(0) }), start);
        assert_eq!(run(&mut schedule, start).len(), 1);
    }

    #[test]
    fn problems_with_one_firm_cause_share_repeats() {
        for (role, is_shared) in [(Role::Outage, true), (Role::Change, false)] {
            let (start, mut schedule) = (BootTime(100_000_000_000), Schedule::default());
            schedule.update(
                &(0..10).map(|n: u32| (Key::Alert(n.to_string().into()), problem(0))).collect(),
                start,
            );
            let cause = Candidate { strength: 1.0, role, ..Candidate::default() };
            let mut times = Vec::new();
            while let Some(now) = schedule.due() {
                let (key, _) = schedule.take(now).unwrap();
                assert_eq!(schedule.outdated(now), HashSet::new());
                schedule.confirm(&key, Some(&cause), now);
                times.push(now.since(start).as_secs());
            }
            assert_eq!(times.len() < 80, is_shared, "{times:?}");
            assert!(times.ends_with(&[160; 10]), "{times:?}");
        }
    }
}
