//! Writes a series for each rule that keeps failing or being skipped, and so cannot alert.

use super::periodic_series;
use crate::app::listeners::Services;
use quorate_alerting::engine::{AlertSnapshot, RuleEvalStatus};
use quorate_common::catalog::RULE_FAILING;
use quorate_common::model::label::Labels;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_ingest::samples::Value;
use quorate_rules::{Origin, RuleSet};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

/// The score at which a rule is reported. Every 15 s, a failure or a skip raises it and a success lowers it, so a rule
/// that fails most of the time is reported too.
const LIMIT: u32 = 60;
const FAILED: u32 = 15;
const SKIPPED: u32 = 1;
const PASSED: u32 = 15;
/// Rules fail together if their store does, and the built-in ones are many.
const OWN_MAX: usize = 100;
const BUILT_IN_MAX: usize = 3;

/// The scores for either failures or skips.
#[derive(Default)]
struct Scores {
    counts_skips: bool,
    by_id: HashMap<Arc<str>, Score>,
}

/// A rule's record since it had no points.
#[derive(Clone, Copy, Default)]
struct Score {
    points: u32,
    /// One evaluation of a slow rule is seen many times, and is not enough for a report.
    first_failure: Option<WallTime>,
    is_reported: bool,
}

pub(crate) fn start(services: &Services, shutdown: &Shutdown) {
    let rules = services.rules.book.in_force();
    let alerts = services.rules.alerts.shown();
    let mut causes =
        [("error", Scores::default()), ("skipped", Scores { counts_skips: true, ..Scores::default() })];
    periodic_series::spawn("failing rules", services, shutdown, move || {
        let set = rules.borrow().clone();
        let snapshot = alerts.borrow().clone();
        let labels = causes.iter_mut().flat_map(|(cause, scores)| {
            let cause = *cause;
            let names = scores.update(&set, &snapshot);
            names
                .into_iter()
                .filter_map(move |name| Labels::new([("cause", cause), ("rule", name.as_str())]).ok())
        });
        labels.map(|labels| Value { metric: RULE_FAILING.name.into(), labels, value: 1.0 }).collect()
    });
}

impl Scores {
    /// Returns the names of the rules to report.
    fn update(&mut self, set: &RuleSet, snapshot: &AlertSnapshot) -> BTreeSet<String> {
        let before = std::mem::take(&mut self.by_id);
        let mut own = Vec::new();
        let mut built_in = Vec::new();
        for group in &set.groups {
            let is_built_in = matches!(group.origin, Origin::Shipped);
            let names = if is_built_in { &mut built_in } else { &mut own };
            for rule in &group.rules {
                let mut score = before.get(&rule.id).copied().unwrap_or_default();
                let is_skipped = snapshot.skipped.contains(&rule.id);
                match snapshot.rules.get(&rule.id) {
                    Some(status) if status.error.is_none() => {
                        score.points = score.points.saturating_sub(PASSED)
                    }
                    // Their forecasts wait for history after every takeover.
                    Some(_) if is_skipped && is_built_in => score.points = 0,
                    Some(status) if is_skipped == self.counts_skips => score.raise(status, is_skipped),
                    // A reload clears the statuses.
                    _ => {}
                }

                if score.points > 0 {
                    self.by_id.insert(rule.id.clone(), score);
                    if score.is_reported {
                        names.push(rule.name.to_string());
                    }
                }
            }
        }

        own.into_iter().take(OWN_MAX).chain(built_in.into_iter().take(BUILT_IN_MAX)).collect()
    }
}

impl Score {
    fn raise(&mut self, status: &RuleEvalStatus, is_skipped: bool) {
        let step = if is_skipped { SKIPPED } else { FAILED };
        let is_lasting = is_skipped || *self.first_failure.get_or_insert(status.at) != status.at;
        self.points = (self.points + step).min(LIMIT);
        self.is_reported |= self.points == LIMIT && is_lasting;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;
    use std::time::Duration;

    /// In `rounds`, the rule fails (f), is skipped (s), passes (p) or has no status (-).
    /// `=` shows the first failure again. Skips are counted if `rounds` starts with one.
    fn check(rounds: &str, expect: bool) {
        let text = "[[rule]]\nname = 'A'\nexpr = 'up'";
        let groups = quorate_rules::parse(Path::new("/r.toml"), text, &Default::default()).unwrap();
        let set = RuleSet { groups, ..RuleSet::default() };
        let (mut scores, mut is_reported) = (Scores::default(), false);
        scores.counts_skips = rounds.starts_with('s');
        for (number, round) in (0..).zip(rounds.chars()) {
            let at = WallTime(if round == '=' { 0 } else { number });
            let error = (round != 'p').then(|| "its alerts keep their state".into());
            let status = RuleEvalStatus { at, took: Duration::ZERO, error };
            let entry = (round != '-').then(|| (set.groups[0].rules[0].id.clone(), status));
            let mut snapshot = AlertSnapshot::new(Vec::new(), Arc::new(HashMap::from_iter(entry)), false);
            snapshot.skipped = Arc::new(snapshot.rules.keys().filter(|_| round == 's').cloned().collect());
            is_reported = scores.update(&set, &snapshot).contains("A");
        }
        assert_eq!(is_reported, expect, "{rounds}");
    }

    #[test]
    fn reports_lasting_failures_and_skips() {
        for rounds in ["ffff", "f===f", "ff-ff-", "ffpffpff", "ffffppp", "s".repeat(60).as_str()] {
            check(rounds, true);
        }
        for rounds in [
            "fff",
            "f=======",
            "f===p",
            format!("f{}", "s".repeat(60)).as_str(),
            "-----",
            "fpfpfpfp",
            "ffffffpppp",
            "s".repeat(59).as_str(),
        ] {
            check(rounds, false);
        }
    }
}
