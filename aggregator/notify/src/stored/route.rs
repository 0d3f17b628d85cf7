//! Stored routes. They have no order: each one that matches an alert gets it.

use super::{Definitions, MergedSettings, ROUTE};
use crate::config::{NotifyConfig, RouteConfig, missing_receivers};
use crate::routing::RoutingConfig;
use std::sync::Arc;

const PREFIX: &str = "api:";
const KEYS: &[&str] = &["receivers", "severity_min", "match", "group_by", "group_wait", "reminders"];

/// Adds the usable routes, and one for the stored receivers that none of them uses, even as a fallback.
pub(super) fn add_all(definitions: &Definitions, file: &NotifyConfig, merged: &mut MergedSettings) {
    let mut config = merged.config.clone();
    let people: Vec<String> =
        config.receiver.keys().filter(|name| accepts_alerts(&config, name)).cloned().collect();
    let mut unrouted: Vec<String> =
        people.iter().filter(|name| !file.receiver.contains_key(*name)).cloned().collect();
    let mut routes = Vec::new();

    for name in definitions.names(ROUTE) {
        let (mut route, missing) = match parse(definitions, name, file, &mut config) {
            Ok(parsed) => parsed,
            Err(problem) => {
                merged.problems.insert((ROUTE, name.to_owned()), problem);
                continue;
            }
        };
        for used in route.receivers.iter().flat_map(|receiver| with_fallbacks(receiver, &config)) {
            unrouted.retain(|receiver| receiver != used);
        }

        if let Some(missing) = missing {
            let mut problem = format!("there is no receiver `{missing:.80}` that accepts alerts");
            if !reaches_a_person(&route, &config) {
                route.receivers.clone_from(&people);
                problem.push_str(", so the route's alerts go to all receivers");
            }
            merged.problems.insert((ROUTE, name.to_owned()), problem);
        }
        routes.push(route);
    }

    if !unrouted.is_empty() {
        routes.push(named("*", RouteConfig { receivers: unrouted, ..RouteConfig::default() }));
    }
    config.route = routes;
    // Each part has been validated.
    if let Ok(stored) = RoutingConfig::from_config(&config) {
        Arc::make_mut(&mut merged.settings.terms).add_stored(stored, !config.route.is_empty());
    }
}

/// Returns the route, and a receiver that it had to leave out. Overwrites the routes of `trial`.
fn parse(
    definitions: &Definitions,
    name: &str,
    file: &NotifyConfig,
    trial: &mut NotifyConfig,
) -> Result<(RouteConfig, Option<String>), String> {
    let mut route = named(name, definitions.section(ROUTE, name, KEYS)?);
    if route.receivers.is_empty() || route.receivers == missing_receivers() {
        return Err("`receivers` is empty, expected at least one".to_owned());
    } else if name == "*" || file.route.iter().any(|other| other.name == route.name) {
        return Err(format!("another route has the name `{}`", route.name));
    }

    let missing = route.receivers.iter().find(|name| !accepts_alerts(trial, name)).cloned();
    route.receivers.retain(|name| accepts_alerts(trial, name));
    trial.route = vec![route.clone()];

    match RoutingConfig::from_config(trial) {
        Ok(_) => Ok((route, missing)),
        Err(errors) => Err(errors.into_iter().map(|error| error.text).collect::<Vec<_>>().join("; ")),
    }
}

/// A receiver and its chain of fallbacks, which has been checked for cycles.
fn with_fallbacks<'a>(receiver: &'a str, config: &'a NotifyConfig) -> impl Iterator<Item = &'a str> {
    let next = |name: &&str| config.receiver.get(*name).map(|receiver| receiver.fallback.as_str());
    std::iter::successors(Some(receiver), next).take_while(|name| !name.is_empty())
}

fn reaches_a_person(route: &RouteConfig, config: &NotifyConfig) -> bool {
    let mut receivers = route.receivers.iter().filter_map(|name| config.receiver.get(name));
    receivers.any(|receiver| !receiver.is_unattended())
}

/// The name under which a route is stored, given its name in incidents and logs. `None` for any other route.
pub fn stored_route_name(route: &str) -> Option<&str> {
    route.strip_prefix(PREFIX).filter(|name| !name.starts_with('*'))
}

/// Incidents refer to routes by name, so the prefix keeps these apart from the file's.
fn named(name: &str, route: RouteConfig) -> RouteConfig {
    RouteConfig { name: format!("{PREFIX}{name}"), r#continue: true, ..route }
}

fn accepts_alerts(config: &NotifyConfig, name: &str) -> bool {
    config.receiver.get(name).is_some_and(|receiver| receiver.heartbeat.is_none())
}
