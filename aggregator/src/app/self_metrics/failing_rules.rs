//! Writes a series for each rule that keeps failing or being skipped, and so cannot alert.

use super::periodic_series;
use crate::app::listeners::Services;
use quorate_alerting::engine::RuleEvalStatus;
use quorate_common::catalog::RULE_FAILING;
use quorate_common::model::label::Labels;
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

/// By rule id, the score and whether it has reached the limit since it was 0.
#[derive(Default)]
struct Scores(HashMap<Arc<str>, (u32, bool)>);

pub(crate) fn start(services: &Services, shutdown: &Shutdown) {
    let (rules, alerts) = (services.rules.book.in_force(), services.rules.alerts.shown());
    let mut scores = Scores::default();
    periodic_series::spawn("failing rules", services, shutdown, move || {
        let set = rules.borrow().clone();
        let statuses = alerts.borrow().rules.clone();
        let names = scores.update(&set, &statuses);
        let labels = names.into_iter().filter_map(|name| Labels::new([("rule", name)]).ok());
        labels.map(|labels| Value { metric: RULE_FAILING.name.into(), labels, value: 1.0 }).collect()
    });
}

impl Scores {
    /// Returns the names of the rules to report.
    fn update(&mut self, set: &RuleSet, statuses: &HashMap<Arc<str>, RuleEvalStatus>) -> BTreeSet<String> {
        let (before, mut own, mut built_in) = (std::mem::take(&mut self.0), Vec::new(), Vec::new());
        for group in &set.groups {
            let is_built_in = matches!(group.origin, Origin::Shipped);
            let names = if is_built_in { &mut built_in } else { &mut own };
            for rule in &group.rules {
                let (score, was_reported) = before.get(&rule.id).copied().unwrap_or_default();
                let score = match statuses.get(&rule.id) {
                    // A reload clears the statuses.
                    None => score,
                    Some(status) if status.error.is_none() => score.saturating_sub(PASSED),
                    Some(status) if !status.is_skipped() => score + FAILED,
                    // Their forecasts wait for history after every takeover.
                    Some(_) if is_built_in => 0,
                    Some(_) => score + SKIPPED,
                };
                if score > 0 {
                    let is_reported = was_reported || score >= LIMIT;
                    self.0.insert(rule.id.clone(), (score.min(LIMIT), is_reported));
                    names.extend(is_reported.then(|| rule.name.to_string()));
                }
            }
        }
        own.into_iter().take(OWN_MAX).chain(built_in.into_iter().take(BUILT_IN_MAX)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::time::WallTime;
    use std::path::Path;
    use std::time::Duration;

    /// In `rounds`, the rule fails (f), is skipped (s), passes (p) or has no status (-).
    fn check(rounds: &str, expect: bool) {
        let text = "[[rule]]\nname = 'A'\nexpr = 'up'";
        let groups = quorate_rules::parse(Path::new("/r.toml"), text, &Default::default()).unwrap();
        let set = RuleSet { groups, ..RuleSet::default() };
        let (mut scores, mut is_reported) = (Scores::default(), false);
        for round in rounds.chars() {
            let error = if round == 's' { "its alerts keep their state" } else { "duplicate series" };
            let error = (round != 'p').then(|| error.into());
            let status = RuleEvalStatus { at: WallTime(0), took: Duration::ZERO, error };
            let entry = (round != '-').then(|| (set.groups[0].rules[0].id.clone(), status));
            is_reported = scores.update(&set, &HashMap::from_iter(entry)).contains("A");
        }
        assert_eq!(is_reported, expect, "{rounds}");
    }

    #[test]
    fn reports_lasting_failures_and_skips() {
        for rounds in ["ffff", "ff-ff-", "ffpffpff", "ffffppp", "s".repeat(60).as_str()] {
            check(rounds, true);
        }
        for rounds in ["fff", "-----", "fpfpfpfp", "ffffffpppp", "s".repeat(59).as_str()] {
            check(rounds, false);
        }
    }
}
