//! Presets: named sets of built-in rules, selected by `[rules] presets`.
//!
//! A rule's preset is its group, unless it [declares](crate::built_in) another.

use crate::config::Config;
use crate::{Group, Origin, built_in};
use quorate_common::config::{Problem, nearest};

/// Stands for the installation's [`DefaultPresets`].
pub(crate) const DEFAULT: &str = "default";
/// Stands for every preset.
const ALL: &str = "all";

/// What `default` in `[rules] presets` stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DefaultPresets {
    /// Every rule that is not opt-in. Those on a scraped target cost nothing until it is scraped.
    Core,
    /// Every preset, so that an installation that predates presets keeps its rules.
    All,
}

/// The preset of a rule in `group`; `None` unless the rule is built in.
pub fn of(group: &Group, rule: &str) -> Option<&'static str> {
    if group.origin != Origin::Shipped {
        return None;
    }
    let preset = built_in::of(rule).preset.as_deref().unwrap_or(&group.name);
    built_in::presets().get(preset).map(String::as_str)
}

/// Removes the built-in rules that are neither in a selected preset nor enabled by name.
pub fn select(groups: &mut Vec<Group>, config: &Config, default: DefaultPresets) {
    let is_selected = |rule: &str, preset: &str| {
        let is_in_preset = config.presets.iter().any(|name| match name.as_str() {
            ALL => true,
            DEFAULT => default == DefaultPresets::All || !built_in::of(rule).opt_in,
            name => name == preset,
        });
        is_in_preset || config.enabled.iter().any(|name| name == rule)
    };

    for group in groups.iter_mut() {
        let mut rules = std::mem::take(&mut group.rules);
        rules.retain(|rule| of(group, &rule.name).is_none_or(|preset| is_selected(&rule.name, preset)));
        group.rules = rules;
    }
    groups.retain(|group| !group.rules.is_empty());
}

/// Warns if `rules.presets` leaves out the rules on nodes and quorum, as a list of only the presets to add does.
pub fn warning(config: &Config) -> Option<&'static str> {
    let has_cluster = config.presets.iter().any(|name| [ALL, DEFAULT, "cluster"].contains(&name.as_str()));
    (!has_cluster && !config.presets.is_empty()).then_some(
        "`rules.presets` leaves out `cluster`, so NodeDown and QuorumLost are disabled: add `default` to keep them",
    )
}

/// Reports unknown names in `rules.presets` and `rules.enabled`: a typo would leave the intended rules disabled.
pub(crate) fn problems(config: &Config, rules: &[&str]) -> Vec<Problem> {
    let mut presets = vec![DEFAULT, ALL];
    presets.extend(built_in::presets().iter().map(String::as_str));
    let mut problems = Vec::new();

    for name in config.presets.iter().filter(|name| !presets.contains(&name.as_str())) {
        let message = format!("unknown preset `{name}`, expected one of {}", presets.join(", "));
        problems.push(Problem { place: "rules.presets".to_owned(), message });
    }

    for name in config.enabled.iter().filter(|name| !rules.contains(&name.as_str())) {
        let advice = match nearest(name, rules) {
            _ if presets.contains(&name.as_str()) => ": it is a preset, add it to `rules.presets`".to_owned(),
            Some(near) => format!(", did you mean `{near}`?"),
            None => ": `quorate rules presets` lists the built-in rules".to_owned(),
        };
        let message = format!("unknown built-in rule `{name}`{advice}");
        problems.push(Problem { place: "rules.enabled".to_owned(), message });
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{disabled, load, revise, shipped};
    use std::collections::BTreeSet;

    /// Configurations name these, so none may go.
    const RELEASED: &str = "cluster host quorate checks host-extra service http postgresql redis nginx chat scrape mysql coverage";
    /// The released presets of which a new installation has no rule.
    const OPT_IN: [&str; 4] = ["host-extra", "service", "http", "chat"];

    fn all_presets() -> Vec<&'static str> {
        built_in::presets().iter().map(String::as_str).collect()
    }

    fn config(presets: &[&str], enabled: &[&str], off: &[&str]) -> Config {
        let list = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let (presets, enabled, off) = (list(presets), list(enabled), list(off));
        Config { files: Vec::new(), presets, enabled, off, ..Config::default() }
    }

    fn active(config: &Config, default: DefaultPresets) -> Vec<Group> {
        let mut groups = load(config).unwrap().groups;
        select(&mut groups, config, default);
        groups
    }

    fn names(groups: &[Group]) -> Vec<&str> {
        groups.iter().flat_map(|group| &group.rules).map(|rule| &*rule.name).collect()
    }

    fn presets(groups: &[Group]) -> BTreeSet<&'static str> {
        let all = groups.iter().flat_map(|group| group.rules.iter().map(move |rule| (group, rule)));
        all.map(|(group, rule)| of(group, &rule.name).unwrap_or_else(|| panic!("{}", rule.name))).collect()
    }

    #[test]
    fn every_built_in_rule_has_a_preset_and_every_preset_a_rule() {
        let found = presets(&shipped(&Config::default()).unwrap());
        assert_eq!(Vec::from_iter(found.iter().copied()), all_presets());
        for preset in RELEASED.split(' ') {
            assert!(found.contains(preset), "{preset}");
        }
    }

    #[test]
    fn warns_if_the_cluster_preset_is_left_out() {
        assert!(warning(&config(&["postgresql"], &[], &[])).unwrap().contains("NodeDown"));
        assert_eq!(warning(&config(&["default", "postgresql"], &[], &[])), None);
    }

    #[test]
    fn default_depends_on_the_installation() {
        let check = |names: &[&str], default, expect: &[&str]| {
            let found = presets(&active(&config(names, &[], &[]), default));
            assert_eq!(found, expect.iter().copied().collect(), "{names:?}");
        };
        let all = all_presets();
        let core: Vec<&str> = all.iter().copied().filter(|preset| !OPT_IN.contains(preset)).collect();
        check(&["default"], DefaultPresets::Core, &core);
        check(&["default"], DefaultPresets::All, &all);
        check(&["default", "chat"], DefaultPresets::Core, &[&core[..], &["chat"]].concat());
        check(&["all"], DefaultPresets::Core, &all);
        check(&["host"], DefaultPresets::All, &["host"]);
        check(&[], DefaultPresets::All, &[]);
    }

    #[test]
    fn a_new_installation_pages_for_targets_and_databases() {
        let groups = active(&Config { files: Vec::new(), ..Config::default() }, DefaultPresets::Core);
        let at = groups.iter().position(|group| &*group.name == "application").unwrap();
        assert_eq!(names(&groups[at..=at]), ["TargetDown", "PostgreSQLDown", "RedisDown", "NginxDown"]);
        assert!(names(&groups).contains(&"PostgreSQLConnectionsExhausted"));
    }

    #[test]
    fn single_rules_override_presets_and_disabled_wins() {
        let config =
            config(&["redis"], &["High CPU Usage", "NodeDown"], &["RedisDown", "NodeDown", "ChatAppDown"]);
        let mut groups = active(&config, DefaultPresets::Core);
        groups.retain(|group| &*group.name != "redis");
        assert_eq!(names(&groups), ["High CPU Usage", "LowCacheHitRate"]);
    }

    #[test]
    fn own_rule_with_the_name_of_a_disabled_one_is_active() {
        let own = "[[rule]]\nname = 'RedisDown'\ngroup = 'host'\nexpr = 'up == 0'".to_owned();
        let set = revise(&config(&[], &[], &[]), &[("own.toml".to_owned(), own)]).unwrap();
        assert_eq!(names(&set.groups), ["RedisDown"]);
        assert_eq!(of(&set.groups[0], "RedisDown"), None);
        let rest = disabled(&set);
        assert!(!names(&rest).contains(&"RedisDown") && names(&rest).contains(&"LowCacheHitRate"));
        assert_eq!(&*rest[0].rules[0].id, "cluster/NodeDown");
    }

    #[test]
    fn unknown_names_are_errors() {
        let problems = load(&config(&["hosts"], &["RedisDwon", "redis"], &[])).unwrap_err().problems;
        let valid = all_presets().join(", ");
        let expect = [
            &format!("rules.presets: unknown preset `hosts`, expected one of default, all, {valid}"),
            "rules.enabled: unknown built-in rule `RedisDwon`, did you mean `RedisDown`?",
            "rules.enabled: unknown built-in rule `redis`: it is a preset, add it to `rules.presets`",
        ];
        assert_eq!(problems.iter().map(Problem::to_string).collect::<Vec<_>>(), expect);
    }
}
