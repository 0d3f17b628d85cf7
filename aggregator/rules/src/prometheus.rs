//! The Prometheus rule file format, which Loki's ruler uses too.

use crate::document::{Node, Value};
use crate::field_reader::{Findings, Table};
use crate::parser::{self, Format, Templates};
use crate::template::Template;
use crate::{Group, Language, Origin};
use std::collections::HashSet;
use std::sync::Arc;

const GROUP: &[&str] = &["name", "interval", "limit", "query_offset", "labels", "rules", "language"];
/// A group key of the Prometheus Operator. It only concerns Thanos.
const OPERATOR_KEY: &str = "partial_response_strategy";
/// Maximum number of group labels. Every rule in the group gets a copy.
const GROUP_LABELS_MAX: usize = 256;

/// What the groups of a file have in common.
#[derive(Clone, Copy)]
pub(crate) struct Context<'a> {
    /// Where they are defined.
    pub origin: &'a Origin,
    /// The interval of groups that set none.
    pub interval_ms: u32,
    /// The language of rules that declare none.
    pub language: Option<Language>,
    /// Whether they are in a Kubernetes manifest.
    pub is_manifest: bool,
}

/// Parses the groups of a file, or of a manifest's `spec`.
pub(crate) fn groups(root: &Node, context: Context<'_>, findings: &mut Findings<'_>) -> Vec<Group> {
    if root.value == Value::Nothing {
        return Vec::new();
    }

    // Files for `lokitool` name a namespace, which means nothing here.
    let keys: &[&str] =
        if context.language == Some(Language::Logql) { &["groups", "namespace"] } else { &["groups"] };

    let what = if context.is_manifest { "`spec`" } else { "the file" };
    let Some(file) = Table::read(root, (what, keys), findings) else { return Vec::new() };
    let mut groups = Vec::new();
    let mut names = HashSet::new();
    for node in items(&file, "groups", findings) {
        let Some(group) = group(node, context, findings) else { continue };
        if !names.insert(group.name.clone()) {
            findings.add(node.place, format_args!("duplicate group `{}`", group.name));
        }
        groups.push(group);
    }
    groups
}

/// The items of a list. Like Prometheus, skips empty ones, such as a `-` whose content is commented out.
fn items<'n>(table: &Table<'n>, key: &str, findings: &mut Findings<'_>) -> Vec<&'n Node> {
    let nodes = table.get(key).map(|node| findings.list(node, &format!("`{key}`"))).unwrap_or_default();
    nodes.iter().filter(|node| node.value != Value::Nothing).collect()
}

fn group(node: &Node, context: Context<'_>, findings: &mut Findings<'_>) -> Option<Group> {
    let keys: Vec<&str> = GROUP.iter().copied().chain(context.is_manifest.then_some(OPERATOR_KEY)).collect();
    let mut table = Table::read(node, ("a group", &keys), findings)?;
    let (name, _) = table.required("name", findings)?;
    table.what = format!("group `{name}`");

    let short = |ms: u64| u32::try_from(ms).unwrap_or(u32::MAX);
    let own_ms = table.period_ms("interval", findings).map(short).filter(|ms| *ms > 0);
    let offset_ms = table.period_ms("query_offset", findings).map_or(0, short);
    let limit = table.parsed(("limit", "a number of results"), limit, findings).unwrap_or(0);
    let labels = labels(&table, findings)?;

    let nodes = items(&table, "rules", findings);
    let language = parser::language(&table, findings).or(context.language);
    let read = |node| parser::rule(node, Format::Prometheus(&labels), language, findings).map(Arc::new);
    let rules = nodes.into_iter().filter_map(read).collect();
    let interval_ms = own_ms.unwrap_or(context.interval_ms);
    Some(Group { offset_ms, limit, ..Group::new(name, (context.origin, interval_ms), rules) })
}

/// A negative limit is no limit.
fn limit(text: &str) -> Option<u32> {
    text.replace('_', "").parse::<f64>().ok().filter(|limit| limit.is_finite()).map(|limit| limit as u32)
}

/// The labels of a group. Prometheus does not check them as templates, so one that is invalid stays as it is.
fn labels(table: &Table<'_>, findings: &mut Findings<'_>) -> Option<Templates> {
    let mut labels =
        table.templates_with("labels", parser::is_label_name, |text| Ok(Template::literal(text)), findings);
    if labels.len() > GROUP_LABELS_MAX {
        findings.add(
            table.place,
            format_args!("{} has {} labels, limit {GROUP_LABELS_MAX}", table.what, labels.len()),
        );
        return None;
    }

    for (name, template) in &mut labels {
        match Template::parse_lenient(template.text()) {
            Ok(parsed) => *template = parsed,
            Err(error) => {
                findings.warn(
                    table.place,
                    format_args!("`labels.{name}` of {} is not expanded: {error}", table.what),
                );
            }
        }
    }
    Some(labels)
}
