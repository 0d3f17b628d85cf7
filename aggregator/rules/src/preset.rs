//! Presets: named sets of built-in rules, selected by `[rules] presets`.
//!
//! A rule's preset is its group unless [`EXCEPTIONS`] lists it. Rules cannot move to another group instead, because the
//! group is part of the rule ID that stored alerts refer to.

use crate::config::Config;
use crate::{Group, Origin};
use quorate_common::config::{Problem, nearest};

/// Stands for the installation's [`DefaultPresets`].
pub(crate) const DEFAULT: &str = "default";
/// Stands for every preset.
const ALL: &str = "all";
/// The presets whose rules need only the agent and the aggregator.
const CORE: [&str; 4] = ["cluster", "host", "quorate", "checks"];
const PRESETS: [&str; 14] = [
    "cluster",
    "host",
    "quorate",
    "checks",
    "host-extra",
    "service",
    "http",
    "postgresql",
    "redis",
    "nginx",
    "chat",
    "scrape",
    "mysql",
    "coverage",
];

/// Rules that `default` enables whatever their preset. They cost nothing until their target is scraped, and scraping it
/// is a request to be paged.
const TARGET_RULES: [&str; 4] = ["TargetDown", "PostgreSQLDown", "RedisDown", "NginxDown"];

/// Groups that `default` enables, for the same reason.
const TARGET_GROUPS: [&str; 5] = ["postgresql", "mysql", "redis", "nginx", "coverage"];

/// Rules whose preset is not their group.
const EXCEPTIONS: [(&str, &[&str]); 8] = [
    ("cluster", &["ComponentUnhealthy", "ComponentDegraded"]),
    ("host-extra", &["High CPU Usage", "High Python Memory Usage"]),
    ("nginx", &["NginxDown"]),
    ("http", &["ErrorRateElevated", "HighErrorRate", "HighResponseTime"]),
    ("postgresql", &["PostgreSQLDown"]),
    ("redis", &["RedisDown", "LowCacheHitRate"]),
    ("chat", &["Chat Service Down", "ChatAppDown", "HighMessageVolume", "HighUserRegistration"]),
    ("scrape", &["TargetDown"]),
];

/// What `default` in `[rules] presets` stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DefaultPresets {
    /// `cluster`, `host`, `quorate` and `checks`.
    Core,
    /// Every preset, so that an installation that predates presets keeps its rules.
    All,
}

/// The preset of a rule in `group`; `None` unless the rule is built in.
pub fn of(group: &Group, rule: &str) -> Option<&'static str> {
    let listed = EXCEPTIONS.iter().find(|(_, rules)| rules.contains(&rule)).map(|(preset, _)| *preset);
    let preset = listed.or_else(|| PRESETS.into_iter().find(|preset| **preset == *group.name));
    preset.filter(|_| group.origin == Origin::Shipped)
}

/// Removes the built-in rules that are neither in a selected preset nor enabled by name.
pub fn select(groups: &mut Vec<Group>, config: &Config, default: DefaultPresets) {
    let is_selected = |preset: &str| {
        config.presets.iter().any(|name| match name.as_str() {
            ALL => true,
            DEFAULT => default == DefaultPresets::All || CORE.contains(&preset),
            name => name == preset,
        })
    };

    let has_default = config.presets.iter().any(|name| name == DEFAULT);
    for group in groups.iter_mut() {
        let mut rules = std::mem::take(&mut group.rules);
        rules.retain(|rule| {
            of(group, &rule.name).is_none_or(is_selected)
                || has_default && TARGET_RULES.contains(&&*rule.name)
                || has_default && TARGET_GROUPS.contains(&&*group.name)
                || config.enabled.iter().any(|name| **name == *rule.name)
        });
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
pub(crate) fn problems(config: &Config, built_in: &[&str]) -> Vec<Problem> {
    let problem = |key: &str, message| Problem { place: format!("rules.{key}"), message };
    let valid = [&[DEFAULT, ALL][..], &PRESETS].concat();
    let presets = config.presets.iter().filter(|name| !valid.contains(&name.as_str())).map(|name| {
        problem("presets", format!("unknown preset `{name}`, expected one of {}", valid.join(", ")))
    });
    let rules = config.enabled.iter().filter(|name| !built_in.contains(&name.as_str())).map(|name| {
        let advice = match nearest(name, built_in) {
            _ if valid.contains(&name.as_str()) => ": it is a preset, add it to `rules.presets`".to_owned(),
            Some(near) => format!(", did you mean `{near}`?"),
            None => ": `quorate rules presets` lists the built-in rules".to_owned(),
        };
        problem("enabled", format!("unknown built-in rule `{name}`{advice}"))
    });
    presets.chain(rules).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{disabled, load, revise, shipped};
    use std::collections::BTreeSet;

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
        let groups = shipped(&Config::default()).unwrap();
        assert_eq!(presets(&groups), PRESETS.into());
        for name in EXCEPTIONS.iter().flat_map(|(_, rules)| *rules) {
            assert!(names(&groups).contains(name), "{name}");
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
            let targets: &[&str] = if names.contains(&"default") {
                &["scrape", "postgresql", "redis", "nginx", "mysql", "coverage"]
            } else {
                &[]
            };
            let expect = [expect, targets].concat();
            assert_eq!(found, expect.iter().copied().collect(), "{names:?}");
        };
        check(&["default"], DefaultPresets::Core, &["cluster", "host", "quorate", "checks"]);
        check(&["default"], DefaultPresets::All, &PRESETS);
        check(
            &["default", "redis"],
            DefaultPresets::Core,
            &["cluster", "host", "quorate", "checks", "redis"],
        );
        check(&["all"], DefaultPresets::Core, &PRESETS);
        check(&["host"], DefaultPresets::All, &["host"]);
        check(&[], DefaultPresets::All, &[]);
    }

    #[test]
    fn a_new_installation_pages_for_targets_and_databases() {
        let groups = active(&Config { files: Vec::new(), ..Config::default() }, DefaultPresets::Core);
        let at = groups.iter().position(|group| &*group.name == "application").unwrap();
        assert_eq!(names(&groups[at..=at]), TARGET_RULES);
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
        let expect = [
            "rules.presets: unknown preset `hosts`, expected one of default, all, cluster, host, quorate, checks, \
             host-extra, service, http, postgresql, redis, nginx, chat, scrape, mysql, coverage",
            "rules.enabled: unknown built-in rule `RedisDwon`, did you mean `RedisDown`?",
            "rules.enabled: unknown built-in rule `redis`: it is a preset, add it to `rules.presets`",
        ];
        assert_eq!(problems.iter().map(Problem::to_string).collect::<Vec<_>>(), expect);
    }
}
