//! Orders recording rules by dependency, since each is evaluated over a whole time range at once.

use quorate_alerting::engine::rules::{Group, Rules};
use quorate_rules::{Kind, Rule};
use std::collections::HashSet;
use std::sync::Arc;

/// Whether a rule is a recording rule.
pub(crate) fn is_record(rule: &Rule) -> bool {
    matches!(rule.kind, Kind::Record)
}

/// The recording rules with their group indexes, each after the rules whose output it reads. Cycles keep their original
/// order.
pub(crate) fn in_order(rules: &Rules) -> Vec<(usize, Arc<Rule>)> {
    let of_group = |(at, group): (usize, &Group)| {
        let own: Vec<_> =
            group.rules.iter().filter(|rule| is_record(rule)).map(|rule| (at, rule.clone())).collect();
        own
    };
    let mut left: Vec<(usize, Arc<Rule>)> = rules.groups.iter().enumerate().flat_map(of_group).collect();
    let mut order = Vec::with_capacity(left.len());
    while !left.is_empty() {
        let names: HashSet<&str> = left.iter().map(|(_, rule)| &*rule.name).collect();
        let waits = |rule: &Rule| {
            let read = rule.expr.selections();
            let mut read = read.iter().filter_map(|(selection, _)| selection.name.as_deref());
            read.any(|name| name != &*rule.name && names.contains(name))
        };
        let next = left.iter().position(|(_, rule)| !waits(rule)).unwrap_or(0);
        order.push(left.remove(next));
    }
    order
}
