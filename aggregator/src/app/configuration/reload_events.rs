//! The change events of a reload. They name what changed, but no value: viewers can read them.

use super::diff::Leaves;
use quorate_common::model::time::WallTime;
use quorate_identity::registry::Event;
use quorate_rules::RuleSet;
use std::collections::{BTreeMap, BTreeSet};

/// Edited checks, and as many rules, that get an event of their own.
const EDITS_MAX: usize = 50;

/// One event for the reload, and one for each check and rule that it edited. Both pairs are old, then new.
pub(super) fn find([old, new]: [&Leaves; 2], rules: [&RuleSet; 2], at: WallTime) -> Vec<Event> {
    let changed: BTreeSet<&String> =
        old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key)).collect();
    let mut sections: BTreeSet<&str> = changed.iter().filter_map(|key| key.split('.').next()).collect();
    let edit = |what: &str, name: &str| {
        Event::new(at, Event::CONFIG, format!("{what} {name} was changed by a reload"))
    };
    let checks = new.keys().filter_map(|key| key.strip_prefix("check.")?.strip_suffix(".name"));
    let checks = checks.filter(|name| changed.iter().any(|key| key.starts_with(&format!("check.{name}."))));
    let checks = checks.take(EDITS_MAX).map(|name| {
        let mut event = edit("check", name);
        name.clone_into(&mut event.service);
        event
    });
    let [old_rules, new_rules] = rules.map(|set| {
        let all = set.groups.iter().flat_map(|group| &group.rules);
        all.map(|rule| (&rule.id, (&rule.name, &rule.text))).collect::<BTreeMap<_, _>>()
    });
    sections.extend((old_rules != new_rules).then_some("rules"));
    let edited = new_rules.iter().filter(|(id, rule)| old_rules.get(*id) != Some(rule));
    let edited = edited.take(EDITS_MAX).map(|(_, (name, _))| {
        let mut event = edit("rule", name);
        event.rule = name.to_string();
        event
    });
    let list = Vec::from_iter(sections).join(", ");
    let detail = if list.is_empty() { list } else { format!(", with changes in {list}") };
    let reload = Event::new(at, Event::CONFIG, format!("the aggregator reloaded its configuration{detail}"));
    checks.chain(edited).chain([reload]).collect()
}
