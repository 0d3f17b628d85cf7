//! Finds routes that are valid but will miss the alerts that they were written for, and receivers without a route.

use quorate_notify::routing::{Route, RoutingConfig};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the configuration key of each such route, with a message.
pub(crate) fn find(
    routing: &RoutingConfig,
    external_labels: &BTreeMap<String, String>,
) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for route in routing.all() {
        let name = &*route.name;
        let key = format!("notify.route.{name}");
        let mut earlier = routing.children(route.parent.as_deref()).take_while(|other| *other.name != *name);
        if let Some(other) = earlier.find(|other| other.is_last && covers(other, route)) {
            let other = &other.name;
            let fix = format!("move it above, or set `parent = \"{other}\"`");
            found.push((
                key.clone(),
                format!("route {name} gets no alert, because route {other} takes them first: {fix}"),
            ));
        }

        let mut labels = route.matchers.iter().map(|matcher| matcher.parts().0);
        if let Some(label) = labels.find(|label| external_labels.contains_key(*label)) {
            let fix = "set it on the nodes and rule groups, or remove the matcher";
            found.push((
                key,
                format!("route {name} matches `{label}`, but alerts do not get external labels: {fix}"),
            ));
        }
    }
    found
}

/// Returns the configuration key of each receiver that nothing names, with a message.
pub(crate) fn unused_receivers(routing: &RoutingConfig) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let routed = routing.all().iter().flat_map(|route| route.audience(u32::MAX));
    let fallbacks = routing.receivers.values().filter_map(|policy| policy.fallback.clone());
    let used: BTreeSet<_> = routed.chain(fallbacks).chain(routing.canaries.iter().cloned()).collect();
    for name in routing.receivers.keys().filter(|name| !used.contains(*name)) {
        let text = format!("no route names receiver {name}: add it to a route's `receivers`, or remove it");
        found.push((format!("notify.receiver.{name}"), text));
    }
    found
}

/// Whether `wide` matches every alert that `narrow` does, as far as their text shows.
fn covers(wide: &Route, narrow: &Route) -> bool {
    let has = |parts| narrow.matchers.iter().any(|matcher| matcher.parts() == parts);
    wide.severity_min.is_some_and(|least| Some(least) <= narrow.severity_min)
        && wide.matchers.iter().all(|matcher| has(matcher.parts()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(routes: &[&str], expect: &[&str]) {
        let route = |(at, rest)| format!("[[route]]\nname = 'r{at}'\nreceivers = []\n{rest}\n");
        let config = toml::from_str(&routes.iter().enumerate().map(route).collect::<String>()).unwrap();
        let routing = RoutingConfig::from_config(&config).unwrap();
        let found = find(&routing, &[("site".to_owned(), "eu".to_owned())].into());
        let causes: Vec<&str> = found.iter().map(|(_, text)| text.split_once(':').unwrap().0).collect();
        assert_eq!(causes, expect, "{routes:?}");
    }

    #[test]
    fn finds_receivers_that_nothing_names() {
        let unused = |rest: &str| {
            let receivers =
                ["a", "b"].map(|name| format!("[receiver.{name}.webhook]\nurl = 'https://example.com/'\n"));
            let config = toml::from_str(&(receivers.concat() + rest)).unwrap();
            let found = unused_receivers(&RoutingConfig::from_config(&config).unwrap());
            found.into_iter().map(|(key, _)| key).collect::<Vec<_>>()
        };
        let route = "[[route]]\nname = 'r'\nreceivers = ['a']\n";
        assert_eq!(unused(route), ["notify.receiver.b"]);
        let step = "escalation = 'e'\n[[escalation]]\nname = 'e'\nstep = [{after = '5m', receivers = ['b']}]";
        for rest in ["", &format!("{route}{step}"), &format!("{route}[receiver.a]\nfallback = 'b'")] {
            assert_eq!(unused(rest), [""; 0], "{rest}");
        }
    }

    #[test]
    fn finds_shadowed_routes_and_external_labels() {
        let shadowed = ["route r1 gets no alert, because route r0 takes them first"];
        check(&["", "severity_min = 'critical'"], &shadowed);
        check(&["match = ['a=1']", "match = ['b=2', 'a=1']"], &shadowed);
        check(&["severity_min = 'critical'", ""], &[]);
        check(&["match = ['a=1']", "match = ['a=2']"], &[]);
        check(&["continue = true", ""], &[]);
        check(&["", "parent = 'r0'"], &[]);
        check(&["match = ['site=eu']"], &["route r0 matches `site`, but alerts do not get external labels"]);
    }
}
