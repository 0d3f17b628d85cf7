//! Overlays API-created rules on the rules loaded from files.
//!
//! ```text
//!   precedence by rule name:   rule file ─► API ─► built-in
//! ```

use crate::config::Config;
use crate::{Group, Origin, Rule, RuleSet, parse};
use quorate_common::config::ConfigError;
use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

/// The file name under which a definition is parsed, as a JSON list. Its stem is the default group name.
const FILE: &str = "call.json";

/// Parses a JSON definition of one rule, either native or simple.
///
/// # Errors
/// Returns every problem found in the definition.
pub fn called(definition: &str, config: &Config) -> Result<Vec<Group>, ConfigError> {
    let mut groups = parse(Path::new(FILE), &format!("[{definition}]"), config)?;
    for group in &mut groups {
        group.origin = Origin::Call;
        for rule in group.rules.iter_mut().filter_map(Arc::get_mut) {
            rule.id = format!("{}/{}", group.name, rule.name).into();
            rule.line = 0;
        }
    }
    Ok(groups)
}

/// Merges API-created rules into the loaded rule set.
pub fn beside(files: &RuleSet, called: Vec<Group>) -> RuleSet {
    let of = |groups: &[Group], is_kept: fn(&Origin) -> bool| -> HashSet<Arc<str>> {
        let kept = groups.iter().filter(|group| is_kept(&group.origin));
        kept.flat_map(|group| &group.rules).map(|rule| rule.name.clone()).collect()
    };

    let in_files = of(&files.groups, |origin| matches!(origin, Origin::File(_)));
    let replaced = of(&called, |_| true);
    let keep = |group: &Group, is_kept: &dyn Fn(&Arc<Rule>) -> bool| {
        let rules: Vec<_> = group.rules.iter().filter(|rule| is_kept(rule)).cloned().collect();
        (!rules.is_empty()).then(|| Group { rules, ..group.clone() })
    };

    let is_file = |group: &Group| matches!(group.origin, Origin::File(_));
    let mut groups: Vec<Group> = files
        .groups
        .iter()
        .filter_map(|group| keep(group, &|rule| is_file(group) || !replaced.contains(&rule.name)))
        .collect();

    for group in called.iter().filter_map(|group| keep(group, &|rule| !in_files.contains(&rule.name))) {
        let is_its = |known: &&mut Group| {
            (&known.name, &known.origin, known.interval_ms) == (&group.name, &group.origin, group.interval_ms)
        };
        match groups.iter_mut().find(is_its) {
            Some(known) => known.rules.extend(group.rules),
            None => groups.push(group),
        }
    }

    RuleSet { groups, config: files.config.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIMPLE: &str = r#"{"name": "High CPU Usage", "rule_type": "system_metric", "severity": "high",
        "condition": {"metric_type": "cpu_usage_percent", "operator": ">", "threshold": 85.0, "time_window_minutes": 5},
        "cooldown_minutes": 15}"#;

    fn set_of(groups: Vec<Group>) -> RuleSet {
        RuleSet { groups, ..RuleSet::default() }
    }

    fn describe(set: &RuleSet) -> Vec<String> {
        let of = |group: &Group| {
            let rules = group.rules.iter().map(|rule| &*rule.id).collect::<Vec<_>>().join(", ");
            format!("{:?} {}: {rules}", group.origin, group.name)
        };
        set.groups.iter().map(of).collect()
    }

    fn called(definition: &str) -> Result<Vec<Group>, ConfigError> {
        super::called(definition, &Config::default())
    }

    #[test]
    fn parses_definition_as_one_rule() {
        let set = set_of(called(SIMPLE).unwrap());
        assert_eq!(describe(&set), ["Call call: call/High CPU Usage"]);
        let own = called(r#"{"name": "Odd", "expr": "up == 0", "for": "1m", "group": "own"}"#).unwrap();
        assert_eq!(describe(&set_of(own)), ["Call own: own/Odd"]);
        assert!(called(r#"{"name": "Odd"}"#).is_err());
    }

    #[test]
    fn files_override_api_rules_which_override_built_ins() {
        let file = |origin: &Origin, name: &str| {
            let text = format!("[{{\"name\": \"{name}\", \"expr\": \"up\"}}]");
            let mut groups = parse(Path::new("f.json"), &text, &Config::default()).unwrap();
            groups[0].origin = origin.clone();
            groups
        };
        let (ours, shipped) = (Origin::File("f.json".into()), Origin::Shipped);
        let mut groups = file(&ours, "A");
        groups.extend(file(&shipped, "B"));
        groups.extend(file(&shipped, "C"));
        let calls =
            ["A", "B", "D"].map(|name| called(&format!("{{\"name\": \"{name}\", \"expr\": \"up\"}}")));
        let calls = calls.into_iter().flat_map(Result::unwrap).collect();
        let set = beside(&set_of(groups), calls);
        assert_eq!(describe(&set), ["File(\"f.json\") f: A", "Shipped f: C", "Call call: call/B, call/D"]);
    }
}
