//! Kubernetes manifests: the `spec` of each `PrometheusRule` is a Prometheus rule file.

use crate::Group;
use crate::document::{Documents, Node, Value};
use crate::field_reader::{Findings, Table};
use crate::prometheus::{self, Context};
use std::collections::HashSet;

const KIND: &str = "PrometheusRule";

/// Whether a file holds Kubernetes objects.
pub(crate) fn is_manifest(documents: &Documents) -> bool {
    let first = documents.roots.iter().find(|root| root.value != Value::Nothing);
    first.is_some_and(|root| Table::again(root).has("kind") && Table::again(root).has("apiVersion"))
}

/// Parses the groups of every `PrometheusRule`, also of those in a list, as `kubectl get -o yaml` prints it.
pub(crate) fn groups(documents: &Documents, context: Context<'_>, findings: &mut Findings<'_>) -> Vec<Group> {
    for error in &documents.errors {
        findings.add(error.place, error);
    }

    let mut objects = Vec::new();
    for root in documents.roots.iter().filter(|root| root.value != Value::Nothing) {
        match Table::again(root).get("items") {
            Some(items) => objects.extend(findings.list(items, "`items`")),
            None => objects.push(root),
        }
    }

    let (rules, others): (Vec<&Node>, Vec<&Node>) =
        objects.into_iter().partition(|node| text(node, "kind") == KIND);
    for other in others {
        let kind = text(other, "kind");
        if rules.is_empty() {
            let advice = "save its rules, from `groups:` on, as a file of their own";
            findings.add(other.place, format_args!("expected a `{KIND}`, got the kind `{kind}`: {advice}"));
        } else {
            findings.warn(other.place, format_args!("ignored an object of the kind `{kind}`"));
        }
    }

    let mut groups = Vec::new();
    let mut names = HashSet::new();
    for object in rules.into_iter().map(Table::again) {
        let Some(spec) = object.get("spec") else { continue };
        let [namespace, name] =
            ["namespace", "name"].map(|key| object.get("metadata").map_or("", |it| text(it, key)));
        for mut group in prometheus::groups(spec, Context { is_manifest: true, ..context }, findings) {
            // Group names are unique only within one object.
            if names.contains(&group.name) {
                group.name = format!("{namespace}/{name}/{}", group.name).trim_start_matches('/').into();
            }
            if !names.insert(group.name.clone()) {
                findings.add(spec.place, format_args!("duplicate group `{}`", group.name));
            }
            groups.push(group);
        }
    }
    groups
}

fn text<'n>(table: &'n Node, key: &str) -> &'n str {
    match Table::again(table).get(key).map(|node| &node.value) {
        Some(Value::Scalar(text)) => text,
        _ => "",
    }
}
