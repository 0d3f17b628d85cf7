//! The native rule format: a list of `[[rule]]` tables. Rules with the same group and interval are evaluated together.

use crate::document::Node;
use crate::field_reader::{Findings, Table};
use crate::parser::{self, Format};
use crate::{Group, Language, Origin, built_in, simple};
use std::sync::Arc;

/// Maximum evaluation interval: one day.
const INTERVAL_MS_MAX: u64 = 86_400_000;

/// What the rules of a file have unless they say otherwise.
pub(crate) struct Defaults<'a> {
    pub origin: &'a Origin,
    pub group: &'a str,
    pub interval_ms: u32,
}

/// Parses rules and groups them. A rule without a group goes into the file's default, `group`.
pub(crate) fn groups(
    nodes: &[Node],
    Defaults { origin, group, interval_ms }: Defaults<'_>,
    language: Option<Language>,
    findings: &mut Findings<'_>,
) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    for node in nodes {
        // In any other file, the parser reports a declaration as an unknown key.
        let node =
            &if *origin == Origin::Shipped { built_in::without_declaration(node) } else { node.clone() };
        let rule = if simple::is_simple(node) {
            simple::rule(node, findings)
        } else {
            parser::rule(node, Format::Native, language, findings)
        };
        let Some(rule) = rule else { continue };
        if groups.iter().flat_map(|group| &group.rules).any(|known| known.name == rule.name) {
            findings.add(node.place, format_args!("duplicate rule `{}`", rule.name));
        }

        let (name, interval_ms) = where_to(node, group, interval_ms, findings);
        let rule = Arc::new(rule);
        match groups.iter_mut().find(|group| *group.name == *name && group.interval_ms == interval_ms) {
            Some(group) => group.rules.push(rule),
            None => groups.push(Group::new(name, (origin, interval_ms), vec![rule])),
        }
    }
    groups
}

/// A rule's group and evaluation interval.
fn where_to<'n>(
    node: &'n Node,
    group: &'n str,
    interval_ms: u32,
    findings: &mut Findings<'_>,
) -> (&'n str, u32) {
    let table = Table::again(node);
    let own_ms = table.period_ms("interval", findings);
    if own_ms.is_some_and(|ms| !(1..=INTERVAL_MS_MAX).contains(&ms)) {
        findings.add(table.place, "`interval` of a rule: expected 1ms to 1d");
    }
    let own_ms = own_ms.and_then(|ms| u32::try_from(ms).ok());
    (table.text("group", findings).map_or(group, |(name, _)| name), own_ms.unwrap_or(interval_ms))
}
