//! Checks that rules are being evaluated. If they are not, no alert can fire, so canaries must not report success.

use quorate_alerting::engine::AlertSnapshot;
use quorate_common::model::time::WallTime;
use quorate_rules::RuleSet;

/// At startup, rules with a longer interval count as on time before their first evaluation.
const INTERVAL_MS_MAX: u32 = 30_000;
/// How late an evaluation may be. With the usual 15 s interval, canaries stop 30 s after the last evaluation.
const LATE_NS: i64 = 15 * 1_000_000_000;

/// Whether every rule was evaluated on time, regardless of the result.
pub(crate) fn is_on_time(rules: &RuleSet, shown: &AlertSnapshot, now: WallTime) -> bool {
    rules.groups.iter().all(|group| {
        let latest = now.0 - i64::from(group.interval_ms) * 1_000_000 - LATE_NS;
        let status = group.rules.iter().map(|rule| shown.rules.get(&rule.id));
        status.into_iter().all(|status| match status {
            Some(status) => status.at.0 >= latest,
            None => group.interval_ms > INTERVAL_MS_MAX,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::engine::RuleEvalStatus;
    use quorate_rules::config::Config;
    use quorate_rules::parse;
    use std::collections::HashMap;
    use std::path::Path;
    use std::sync::Arc;
    use std::time::Duration;

    #[test]
    fn detects_a_single_stalled_rule() {
        let text = "[[rule]]\nname = 'A'\nexpr = 'up'\n[[rule]]\nname = 'B'\nexpr = 'up'\ngroup = 'slow'\ninterval = '1h'";
        let groups = parse(Path::new("/r.toml"), text, &Config::default()).unwrap();
        let rules = RuleSet { groups, ..RuleSet::default() };
        let all = || rules.groups.iter().flat_map(|group| &group.rules);
        // Seconds since each rule's last evaluation, if any.
        let check = |a: Option<i64>, b: Option<i64>, expect: bool| {
            let now = WallTime(10_000 * 1_000_000_000);
            let status = all().filter_map(|rule| {
                let ago = if &*rule.name == "A" { a } else { b }?;
                let at = WallTime(now.0 - ago * 1_000_000_000);
                Some((rule.id.clone(), RuleEvalStatus { at, took: Duration::ZERO, error: None }))
            });
            let status: HashMap<_, _> = status.collect();
            let shown = AlertSnapshot::new(Vec::new(), Arc::new(status), false);
            assert_eq!(is_on_time(&rules, &shown, now), expect, "{a:?} {b:?}");
        };
        check(None, None, false);
        check(Some(30), None, true);
        check(Some(31), None, false);
        check(Some(30), Some(3615), true);
        check(Some(30), Some(3616), false);
    }
}
