//! The problems that a collector finds in its server, and how long each has lasted. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

/// Longer than the `for` of a finding's rule, so that the page comes from that rule and not from the check.
const REFUSAL_DELAY: Duration = Duration::from_secs(45);
/// How long a loss is reported. Its rule then holds the alert. This must be under an hour, after which an alert that
/// was resolved by hand would fire again.
pub(crate) const LOSS_SECONDS: f64 = 1_800.0;
/// The limit for each name.
const SUBJECTS_MAX: usize = 50;

/// One series of `quorate_finding`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Finding {
    pub name: &'static str,
    /// The part of the server that it is about, such as a database. Empty or `server` for the whole server.
    pub subject: String,
    /// A percentage of a limit, seconds, a count, or 1.
    pub value: f64,
    /// Whether it fails the server's check.
    pub refuses_clients: bool,
}

impl Finding {
    pub(crate) fn new(name: &'static str, subject: &str, value: f64) -> Finding {
        Finding { name, subject: subject.to_owned(), value, refuses_clients: false }
    }

    pub(crate) fn missing_grant(grant: &str) -> Finding {
        Finding::new("missing_grant", grant, 1.0)
    }

    pub(crate) fn refusing(self) -> Finding {
        Finding { refuses_clients: true, ..self }
    }
}

/// Fills the gaps of findings that a rare client causes only in some runs. Each has a bit for each recent run, and
/// whether it recurs.
#[derive(Default)]
pub(crate) struct Recurring(BTreeMap<(&'static str, String), (Finding, u8, bool)>);

impl Recurring {
    /// A finding with one of `names` that was in 3 of 6 runs stays until 4 runs in a row lack it. The 3 must span
    /// at least 5 runs, so that one burst is not prolonged.
    pub(crate) fn fill(&mut self, names: &[&str], found: &mut Vec<Finding>) {
        for (_, runs, _) in self.0.values_mut() {
            *runs <<= 1;
        }

        for finding in found.iter().filter(|it| names.contains(&it.name)) {
            let key = (finding.name, finding.subject.clone());
            let (runs, recurs) = self.0.get(&key).map_or((1, false), |it| (it.1 | 1, it.2));
            let held = Finding { refuses_clients: false, ..finding.clone() };
            self.0.insert(
                key,
                (held, runs, recurs || ((runs & 0b11_1111).count_ones() >= 3 && runs & 0b11_0000 != 0)),
            );
        }

        self.0.retain(|_, (_, runs, _)| runs.trailing_zeros() < 4);
        found.extend(
            self.0.values().filter(|(_, runs, recurs)| *recurs && runs & 1 == 0).map(|it| it.0.clone()),
        );
    }
}

/// The current findings of a server, each with the time from its first observation to its latest.
#[derive(Default)]
pub(crate) struct Findings(BTreeMap<(&'static str, String), (Finding, Duration)>);

impl Findings {
    /// Applies a run. If the server did not answer, a repeated refusal remains for one run, because a full server
    /// answers only sometimes. Other findings end, so that old data fires no alert.
    pub(crate) fn update(&mut self, found: Vec<Finding>, has_answered: bool, interval: Duration) {
        let earlier = std::mem::take(&mut self.0);
        let mut counts = BTreeMap::<&str, usize>::new();
        for finding in found {
            let key = (finding.name, finding.subject.clone());
            let age = earlier.get(&key).map_or(Duration::ZERO, |(_, age)| age.saturating_add(interval));
            let count = counts.entry(finding.name).or_default();
            *count += 1;
            if *count <= SUBJECTS_MAX {
                self.0.insert(key, (finding, age));
            }
        }

        for (key, held) in earlier
            .into_iter()
            .filter(|(_, (old, age))| !has_answered && old.refuses_clients && !age.is_zero())
        {
            // The check can see for itself whether the server is back.
            self.0.entry(key).or_insert((Finding { refuses_clients: false, ..held.0 }, held.1));
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Finding> {
        self.0.values().map(|(finding, _)| finding)
    }

    /// The finding that fails the server's check.
    pub(crate) fn refusal(&self) -> Option<&'static str> {
        let found = self.0.values().find(|(finding, age)| finding.refuses_clients && *age >= REFUSAL_DELAY);
        found.map(|(finding, _)| finding.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recurring_finding_has_no_gaps() {
        let mut recurring = Recurring::default();
        let filled = "x.x.x.x....xxxx.".chars().map(|run| {
            let mut found = Vec::from_iter((run == 'x').then(|| Finding::new("x", "", 1.0)));
            recurring.fill(&["x"], &mut found);
            found.first().map_or(".", |it| it.name)
        });
        assert_eq!(filled.collect::<String>(), "x.x.xxxxxx.xxxx.");
    }

    /// In each run, the server is full (`f`), healthy (`.`) or silent (`?`).
    #[test]
    fn a_lasting_finding_fails_the_check_and_outlives_one_failed_run() {
        for (runs, count, refusal) in [
            ("fff", 1, None),
            ("ffff", 1, Some("full")),
            ("ffff.f", 1, None),
            ("ffff?", 1, None),
            ("ffff??", 0, None),
            ("ffff?f", 1, Some("full")),
            ("ffff??.", 0, None),
            ("f?", 0, None),
        ] {
            let mut findings = Findings::default();
            for run in runs.chars() {
                let found = (run == 'f').then(|| Finding::new("full", "", 1.0).refusing());
                findings.update(found.into_iter().collect(), run != '?', Duration::from_secs(15));
            }
            assert_eq!((findings.iter().count(), findings.refusal()), (count, refusal), "{runs}");
        }
    }
}
