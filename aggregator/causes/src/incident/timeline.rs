//! Incidents as the APIs show them, with their timelines.

use super::notified::regroup;
use super::{Member, SPAN_NS, group};
use crate::candidate::{Candidate, Ranking};
use crate::handle::{CauseError, Causes};
use crate::map::{Map, Place};
use crate::records::{ROWS_MAX, within};
use crate::text::cut;
use crate::{lock, storage};
use quorate_alerting::Alert;
use quorate_alerting::database::Filter;
use quorate_common::model::time::WallTime;
use quorate_identity::registry::EventFilter;
use quorate_notify::related::Notified;
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// The most alerts whose history is read, and the most entries of each.
const HISTORIES_MAX: usize = 50;

/// The alerts of one failure, or those that were notified together.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct IncidentView {
    /// At least one. That at the root is first.
    pub alerts: Vec<Arc<Alert>>,
    /// Describes the first alert.
    pub title: String,
    /// The probable cause.
    pub cause: Option<Candidate>,
    /// Oldest first.
    pub timeline: Vec<TimelineEntry>,
    places: BTreeSet<Place>,
    /// The number of each alert's failure, by its ID.
    failures: HashMap<Arc<str>, usize>,
    /// The failure of the alert that was asked for.
    requested: Option<usize>,
}

impl IncidentView {
    /// Whether `alert` has the root of the alert that was asked for. Others only share its notifications.
    pub fn is_related(&self, alert: &Alert) -> bool {
        self.requested.is_some_and(|it| self.failures.get(&alert.id) == Some(&it))
    }
}

/// One step of an incident.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TimelineEntry {
    /// When it happened.
    pub at: WallTime,
    /// `cause`, `change`, `warning`, or what happened to an alert.
    pub kind: &'static str,
    /// One line.
    pub text: String,
    /// Empty unless it is about an alert.
    pub alert_id: String,
}

impl Causes {
    /// The open incidents, the most severe first, without timelines.
    ///
    /// # Errors
    /// The map cannot be read.
    pub async fn incidents(&self) -> Result<Vec<IncidentView>, CauseError> {
        let mut alerts: Vec<Arc<Alert>> = Vec::new();
        alerts.extend(self.alerts.shown().borrow().alerts.iter().cloned());
        alerts.retain(|it| it.fired.is_some() && it.resolved.is_none());
        let causes = lock(&self.notifications).causes_of(&alerts);
        let notified = lock(&self.notifications).grouping().notified();
        self.with_map(None, move |map| views(map, &alerts, &causes, &notified)).await.ok_or(CauseError::Busy)
    }

    /// The incident of an alert, with its resolved alerts and its timeline.
    ///
    /// # Errors
    /// The alert does not exist, or the map cannot be read.
    pub async fn incident(&self, id: &str) -> Result<IncidentView, CauseError> {
        let alert = self.alerts.get(id).await?;
        let [from, to] = [-2, 2].map(|spans: i64| WallTime(alert.since.0.saturating_add(spans * SPAN_NS)));
        let mut alerts = vec![alert.clone()];
        alerts.extend(self.alerts.shown().borrow().alerts.iter().cloned());

        let filter = Filter { from: Some(from), to: Some(to), ..Filter::default() };
        let stored = within(self.alerts.list(&filter, ROWS_MAX as usize)).await.ok();
        let mut is_whole = stored.as_ref().is_some_and(|list| list.alerts.len() < ROWS_MAX as usize);
        alerts.extend(stored.into_iter().flat_map(|list| list.alerts));

        let notified = lock(&self.notifications).grouping().notified();
        let key = notified.get(&alert.id);
        alerts.retain(|it| {
            let is_notified_together = key.is_some() && notified.get(&it.id) == key;
            let is_concurrent = || (from..to).contains(&it.since) && overlap(it, &alert);
            it.id == alert.id || is_notified_together || is_concurrent()
        });
        let mut seen = HashSet::new();
        alerts.retain(|it| seen.insert(it.id.clone()));

        let mut causes = lock(&self.notifications).causes_of(&alerts);
        for (member, cause) in alerts.iter().zip(&mut causes) {
            if member.resolved.is_none() {
                continue;
            }
            let Ok(json) = within(storage::read_causes(&self.events.0.registry, &member.id)).await else {
                is_whole = false;
                break;
            };
            *cause = json.and_then(|json| serde_json::from_str::<Ranking>(&json).ok()?.verdict());
        }

        let all = self
            .with_map(alert.resolved.and(alert.fired), move |map| views(map, &alerts, &causes, &notified))
            .await;
        let mut view = all.and_then(|all| select(all, &alert.id)).ok_or(CauseError::Busy)?;
        is_whole &= self.add_timeline(&mut view, from).await.unwrap_or(false);

        if !is_whole {
            let text = "some alerts or events are omitted: there are too many, or the database is slow";
            view.timeline.push(entry(self.events.now(), "warning", text.to_owned()));
        }

        view.timeline.sort_by_key(|entry| entry.at);
        Ok(view)
    }

    /// Returns whether nothing was omitted.
    async fn add_timeline(&self, view: &mut IncidentView, from: WallTime) -> Result<bool, String> {
        view.timeline.extend(view.cause.as_ref().map(|cause| entry(cause.at, "cause", cause.text.clone())));
        let mut is_whole = view.alerts.len() <= HISTORIES_MAX;
        for alert in view.alerts.iter().take(HISTORIES_MAX) {
            let history = within(self.alerts.history(&alert.id)).await?;
            is_whole &= history.len() <= HISTORIES_MAX;
            view.timeline.extend(history.iter().skip(history.len().saturating_sub(HISTORIES_MAX)).map(
                |it| TimelineEntry {
                    alert_id: alert.id.to_string(),
                    ..entry(it.at, it.change.as_str(), title(&it.alert))
                },
            ));
        }

        let mut filter = EventFilter::default();
        filter.from = Some(from);
        filter.to = view.alerts.iter().map(|it| it.resolved.map_or(self.events.now(), |(end, _)| end)).max();
        let events = within(self.events.list(&filter, ROWS_MAX)).await?;
        is_whole &= events.len() < ROWS_MAX as usize;

        let map = self.cached_map();
        for event in events {
            let is_there = |place: &Place| {
                ["", place.node.as_str()].contains(&event.node.as_str())
                    && match event.service.as_str() {
                        "" => !event.node.is_empty(),
                        name => name == place.service || map.find(&place.node, name) == Some(place),
                    }
            };
            if view.places.iter().any(is_there) {
                view.timeline.push(entry(event.at, "change", event.text));
            }
        }
        Ok(is_whole)
    }
}

/// The incident of the alert `id`.
fn select(all: Vec<IncidentView>, id: &str) -> Option<IncidentView> {
    let own = all.into_iter().find(|it| it.failures.contains_key(id))?;
    let requested = own.failures.get(id).copied();
    Some(IncidentView { requested, ..own })
}

/// Whether both have fired, and neither ended before the other began.
fn overlap(one: &Alert, other: &Alert) -> bool {
    [(one, other), (other, one)]
        .iter()
        .all(|(a, b)| a.fired.is_some() && a.resolved.is_none_or(|(end, _)| end >= b.since))
}

/// An alert without a root is a failure of its own.
fn views(
    map: &Map,
    alerts: &[Arc<Alert>],
    causes: &[Option<Candidate>],
    notified: &Notified,
) -> Vec<IncidentView> {
    let members =
        Vec::from_iter(alerts.iter().zip(causes).map(|(it, cause)| Member::new(map, it, cause.as_ref())));
    let mut groups = group(map, &members);
    let grouped: HashSet<Arc<str>> = groups.iter().flatten().map(|it| it.alert.id.clone()).collect();
    groups.extend(members.iter().filter(|it| !grouped.contains(&it.alert.id)).map(|it| vec![it]));

    let mut failures: HashMap<Arc<str>, usize> = HashMap::new();
    for (number, failure) in groups.iter().enumerate() {
        failures.extend(failure.iter().map(|it| (it.alert.id.clone(), number)));
    }

    let mut groups = regroup(groups, notified);
    groups.sort_by_cached_key(|group| {
        Reverse((group.iter().map(|it| it.alert.severity).max(), group[0].alert.since))
    });
    groups.iter().map(|group| view(map, group, &mut failures)).collect()
}

fn view(map: &Map, group: &[&Member<'_>], failures: &mut HashMap<Arc<str>, usize>) -> IncidentView {
    let mut places = BTreeSet::new();
    for member in group {
        let labels = &member.alert.labels;
        places
            .insert(Place { node: labels.get("node").to_owned(), service: labels.get("service").to_owned() });
        places.extend(map.places_of(labels));
        places.extend(member.cause.into_iter().flat_map(|cause| cause.path.clone()));
    }

    IncidentView {
        alerts: group.iter().map(|it| Arc::clone(it.alert)).collect(),
        title: title(group[0].alert),
        cause: group.iter().find_map(|it| it.cause).cloned(),
        timeline: Vec::new(),
        places,
        failures: group.iter().filter_map(|it| failures.remove_entry(&it.alert.id)).collect(),
        requested: None,
    }
}

fn title(alert: &Alert) -> String {
    let name = alert.labels.get("alertname");
    let summary = alert.annotations.iter().find(|(name, _)| &**name == "summary");
    summary.map_or_else(|| name.to_owned(), |(_, text)| format!("{name}: {}", cut(text, 200)))
}

fn entry(at: WallTime, kind: &'static str, text: String) -> TimelineEntry {
    TimelineEntry { at, kind, text, alert_id: String::new() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::test_util::alert;
    use quorate_promql::LabelSet;

    #[test]
    fn shared_key_does_not_relate_alerts() {
        let alerts = [("a", "east"), ("b", "east"), ("c", "west")].map(|(id, cluster)| {
            let labels = LabelSet::new([("alertname", "ClusterPartitioned"), ("cluster", cluster)]);
            Arc::new(Alert { labels, ..alert(id) })
        });
        let notified: Notified = alerts.iter().map(|it| (it.id.clone(), ("r".into(), "1".into()))).collect();
        for (id, expected) in [("b", [true, true, false]), ("c", [false, false, true])] {
            let own = select(views(&Map::default(), &alerts, &[None, None, None], &notified), id).unwrap();
            assert_eq!(own.alerts.len(), 3);
            assert_eq!(alerts.each_ref().map(|it| own.is_related(it)), expected);
        }
    }
}
