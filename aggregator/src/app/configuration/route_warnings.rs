//! Finds routes that are valid but will miss the alerts that they were written for.

use quorate_notify::routing::{Route, RoutingConfig};
use std::collections::BTreeMap;

/// Returns each such route's name with a message.
pub(crate) fn find<'a>(
    routing: &'a RoutingConfig,
    external_labels: &BTreeMap<String, String>,
) -> Vec<(&'a str, String)> {
    let mut found = Vec::new();
    for route in routing.all() {
        let name = &*route.name;
        let mut earlier = routing.children(route.parent.as_deref()).take_while(|other| *other.name != *name);
        if let Some(other) = earlier.find(|other| other.is_last && covers(other, route)) {
            let other = &other.name;
            let fix = format!("move it above, or set `parent = \"{other}\"`");
            found.push((
                name,
                format!("route {name} gets no alert, because route {other} takes them first: {fix}"),
            ));
        }
        let mut labels = route.matchers.iter().map(|matcher| matcher.parts().0);
        if let Some(label) = labels.find(|label| external_labels.contains_key(*label)) {
            let fix = "set it on the nodes and rule groups, or remove the matcher";
            found.push((
                name,
                format!("route {name} matches `{label}`, but alerts do not get external labels: {fix}"),
            ));
        }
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
        let routing = RoutingConfig::new(&config).unwrap();
        let found = find(&routing, &[("site".to_owned(), "eu".to_owned())].into());
        let causes: Vec<&str> = found.iter().map(|(_, text)| text.split_once(':').unwrap().0).collect();
        assert_eq!(causes, expect, "{routes:?}");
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
