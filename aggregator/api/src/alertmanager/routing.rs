//! Renders Quorate's routes as an Alertmanager configuration, so that `amtool config routes` can show and test them. It
//! is read-only, and omits reminders, escalations, time intervals and receiver settings.

use super::dto::NOBODY;
use quorate_common::model::alert::Severity;
use quorate_notify::routing::{ALL_LABELS, Route, RoutingConfig};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Renders the configuration as JSON, which is valid YAML.
pub(crate) fn config(terms: &RoutingConfig) -> String {
    let mut names: BTreeSet<String> = terms.all().iter().flat_map(|route| receivers(terms, route)).collect();
    names.extend(terms.people().map(ToString::to_string).chain([NOBODY.to_owned()]));
    let all = json!({
        "route": {"receiver": NOBODY, "routes": children(terms, None)},
        "receivers": names.iter().map(|name| json!({"name": name})).collect::<Vec<_>>(),
    });
    format!("{all:#}\n")
}

/// An Alertmanager route has exactly one receiver, so a route with several is repeated for each. One with children
/// cannot be repeated, and gets their names joined by commas, which is how amtool prints several.
fn receivers(terms: &RoutingConfig, route: &Route) -> Vec<String> {
    if route.receivers.is_empty() {
        vec![NOBODY.to_owned()]
    } else if terms.children(Some(&route.name)).next().is_some() {
        vec![route.receivers.join(",")]
    } else {
        route.receivers.iter().map(ToString::to_string).collect()
    }
}

fn children(terms: &RoutingConfig, parent: Option<&str>) -> Vec<Value> {
    let mut nodes = Vec::new();
    for route in terms.children(parent) {
        let severity = severity(route.severity_min).map(str::to_owned);
        let matchers: Vec<String> =
            severity.into_iter().chain(route.matchers.iter().map(ToString::to_string)).collect();
        let is_all = route.group_by.iter().any(|name| name == ALL_LABELS);
        let receivers = receivers(terms, route);
        for (at, receiver) in receivers.iter().enumerate() {
            nodes.push(json!({
                "receiver": receiver,
                "matchers": matchers,
                "group_by": if is_all { json!([ALL_LABELS]) } else { json!(route.group_by) },
                "group_wait": format!("{}s", route.group_wait.as_secs()),
                "continue": at + 1 < receivers.len() || !route.is_last,
                "routes": children(terms, Some(&route.name)),
            }));
        }
    }
    nodes
}

/// A matcher for severities of at least `least`. A missing or unknown severity counts as warning.
fn severity(least: Option<Severity>) -> Option<&'static str> {
    match least? {
        Severity::Info => None,
        Severity::Warning => Some(r#"severity!~"info|low|none""#),
        Severity::High => Some(r#"severity=~"high|error|critical|page""#),
        Severity::Critical => Some(r#"severity=~"critical|page""#),
    }
}
