//! Collects the series of each group of processes.

use crate::gather::{Facts, Series};
use crate::shift::Point;
use std::collections::BTreeMap;

pub(super) const PREFIX: &str = "namedprocess_namegroup_";
/// The group of the processes that are too young or too small for their own series.
pub(super) const OTHER: &str = "other";

/// The processes of one name on one node.
#[derive(Default)]
pub(super) struct Group<'a> {
    pub node: &'a str,
    pub name: &'a str,
    /// By the metric's name without the prefix. CPU time has both modes.
    series: BTreeMap<&'a str, (&'a Series, Vec<Point>)>,
}

pub(super) fn of(facts: &Facts) -> Vec<Group<'_>> {
    let mut groups: BTreeMap<(&str, &str), Group<'_>> = BTreeMap::new();
    let mut known: Vec<&Series> =
        facts.series.iter().filter(|series| series.name().starts_with(PREFIX)).collect();

    // A series of the alert's rule is read twice.
    known.sort_by(|a, b| a.labels.cmp(&b.labels));
    known.dedup_by(|a, b| a.labels == b.labels);

    for series in known {
        let node = series.node();
        let name = series.labels.get("groupname");
        let label = |name| series.labels.get(name);
        if !["", "resident"].contains(&label("memtype")) || !["", "Other"].contains(&label("state")) {
            continue;
        }

        let group = groups.entry((node, name)).or_insert_with(|| Group { node, name, ..Group::default() });
        let (_, points) = group.series.entry(&series.name()[PREFIX.len()..]).or_insert((series, Vec::new()));
        if points.len() == series.points.len() {
            for (sum, point) in points.iter_mut().zip(&series.points) {
                sum.value += point.value;
            }
        } else if points.is_empty() {
            points.clone_from(&series.points);
        }
    }

    groups.into_values().collect()
}

impl Group<'_> {
    pub(super) fn points(&self, metric: &str) -> &[Point] {
        self.series.get(metric).map_or(&[], |(_, points)| points)
    }

    /// When its first process started, if that was in the observed time and before the group had series.
    pub(super) fn born(&self, facts: &Facts) -> Option<f64> {
        let first = self.points("oldest_start_time_seconds").first()?;
        let window = &facts.window;
        let is_new =
            first.at - first.value < 100.0 && first.value > window.observed.max(window.focus().start - 500.0);
        is_new.then_some(first.value.min(first.at))
    }

    /// A chart of one of its metrics.
    pub(super) fn link(&self, metric: &str, from: f64, facts: &Facts) -> String {
        let series = self.series.get(metric).map(|(series, _)| *series);
        let both_modes =
            |series: &Series| Series { labels: series.labels.without("mode"), points: Vec::new(), ..*series };
        series.map(both_modes).map(|series| series.link(from, facts)).unwrap_or_default()
    }
}
