//! The change events of a reload. They name what changed, but no value: viewers can read them.

use super::diff::{Leaves, leaves, shortened};
use crate::config::AggregatorConfig;
use quorate_common::model::time::WallTime;
use quorate_identity::registry::Event;
use quorate_probe::CheckConfig;
use quorate_rules::RuleSet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Edited checks, and as many rules, that get an event of their own.
const EDITS_MAX: usize = 50;

/// The settings before or after a reload.
pub(super) struct Settings {
    pub leaves: Leaves,
    /// By name, with the secrets that `leaves` lacks.
    checks: BTreeMap<String, CheckConfig>,
    /// The expressions, by name and ID.
    rules: BTreeMap<(Arc<str>, Arc<str>), Arc<str>>,
}

impl Settings {
    pub(super) fn new(config: &AggregatorConfig, rules: &RuleSet) -> Settings {
        let checks = config.check.iter().cloned();
        let rules = rules.groups.iter().flat_map(|group| &group.rules);
        Settings {
            leaves: leaves(config),
            checks: checks.map(|check| (check.name.clone(), check)).collect(),
            rules: rules.map(|rule| ((rule.name.clone(), rule.id.clone()), rule.text.clone())).collect(),
        }
    }

    /// For the audit log: the rules that `new` adds, removes or gives another expression. Empty if there are none.
    pub(super) fn rule_changes(&self, new: &Settings) -> String {
        let mut lines = Vec::new();
        for key @ (name, _) in changed(&self.rules, &new.rules) {
            let change = if !self.rules.contains_key(key) {
                "added"
            } else if !new.rules.contains_key(key) {
                "removed"
            } else {
                "changed"
            };
            lines.push(format!("rule {name} {change}"));
        }
        shortened(lines)
    }

    /// One event for the reload that led to `new`, and one for each check and rule that it changed.
    pub(super) fn events(&self, new: &Settings, at: WallTime) -> Vec<Event> {
        let edit = |what: &str, name: &str| {
            Event::new(at, Event::CONFIG, format!("{what} {name} was changed by a reload"))
        };
        let checks = changed(&self.checks, &new.checks);
        let rules = changed(&self.rules, &new.rules);

        let mut sections: BTreeSet<&str> =
            changed(&self.leaves, &new.leaves).into_iter().filter_map(|key| key.split('.').next()).collect();
        if !checks.is_empty() {
            sections.insert("check");
        }
        if !rules.is_empty() {
            sections.insert("rules");
        }

        let checks = checks.into_iter().take(EDITS_MAX).map(|name| {
            let mut event = edit("check", name);
            event.service.clone_from(name);
            event
        });

        let rules = rules.into_iter().take(EDITS_MAX).map(|(name, _)| {
            let mut event = edit("rule", name);
            event.rule = name.to_string();
            event
        });

        let list = Vec::from_iter(sections).join(", ");
        let detail = if list.is_empty() { list } else { format!(", with changes in {list}") };
        let reload =
            Event::new(at, Event::CONFIG, format!("the aggregator reloaded its configuration{detail}"));
        checks.chain(rules).chain([reload]).collect()
    }
}

/// The keys that were added, removed or given another value.
fn changed<'a, K: Ord, V: PartialEq>(old: &'a BTreeMap<K, V>, new: &'a BTreeMap<K, V>) -> BTreeSet<&'a K> {
    old.keys().chain(new.keys()).filter(|key| old.get(key) != new.get(key)).collect()
}
