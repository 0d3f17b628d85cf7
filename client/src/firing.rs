//! Combines health with alerts for display, so that nothing is called healthy while one of its alerts fires.

use crate::conn::{AlertFilter, Connection};
use crate::mark::Verdict;
use crate::text::Style;
use crate::view::{Alert, ClusterHealth, Node};
use quorate_common::model::alert::{AlertState, Severity};
use quorate_common::model::node::Health;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The most alerts that are read.
pub(crate) const ALERTS_MAX: u32 = 10_000;
/// The states in which an alert counts as firing.
pub(crate) const STATES: [AlertState; 2] = [AlertState::Firing, AlertState::Acknowledged];

/// The usual names of an alert that always fires, to prove that notifications work.
const ALWAYS_FIRING: [&str; 2] = ["Watchdog", "DeadMansSwitch"];

/// The highest severity of the firing and acknowledged alerts: of all, by node and by cluster.
#[derive(Debug, Default)]
pub(crate) struct Firing {
    is_unread: bool,
    any: Option<Severity>,
    nodes: BTreeMap<String, Severity>,
    clusters: BTreeMap<String, Severity>,
}

/// Health as it is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    Health(Health),
    /// Healthy, but with an alert of this severity.
    Alerting(Severity),
}

/// The firing or acknowledged alert that needs attention first. Silenced alerts come last. Among equals it is
/// the oldest, which is closest to the cause and stays the same while a failure spreads.
pub(crate) fn most_severe<'a>(
    alerts: impl IntoIterator<Item = &'a Alert>,
    is_silenced: impl Fn(&Alert) -> bool,
) -> Option<&'a Alert> {
    let problems = alerts.into_iter().filter(|alert| is_problem(alert));
    problems.min_by_key(|&alert| {
        let is_acknowledged = alert.state == Some(AlertState::Acknowledged);
        (is_silenced(alert), Reverse(alert.severity), is_acknowledged, alert.fired.or(alert.since))
    })
}

fn is_problem(alert: &Alert) -> bool {
    alert.state.is_some_and(|state| STATES.contains(&state)) && !ALWAYS_FIRING.contains(&&*alert.name)
}

impl Firing {
    pub(crate) fn of<'a>(alerts: impl IntoIterator<Item = &'a Alert>) -> Firing {
        let mut firing = Firing::default();
        for alert in alerts.into_iter().filter(|alert| is_problem(alert)) {
            let severity = alert.severity.unwrap_or(Severity::Warning);
            if severity == Severity::Info {
                continue;
            }
            firing.any = firing.any.max(Some(severity));
            for (label, worst) in [("node", &mut firing.nodes), ("cluster", &mut firing.clusters)] {
                if let Some(name) = alert.labels.get(label).or_else(|| alert.annotations.get(label)) {
                    worst.entry(name.clone()).and_modify(|it| *it = severity.max(*it)).or_insert(severity);
                }
            }
        }
        firing
    }

    /// Reads the alerts. Health is worth showing without them, so a failure gives none.
    pub(crate) async fn read(conn: &Connection) -> Firing {
        let filter = AlertFilter { states: STATES.to_vec(), limit: ALERTS_MAX, ..AlertFilter::default() };
        match conn.alerts(&filter).await {
            Ok(list) => Firing::of(&list.alerts),
            Err(_) => Firing { is_unread: true, ..Firing::default() },
        }
    }

    /// Why a healthy state does not mean that all is well.
    pub(crate) fn caveat(&self) -> Option<String> {
        if self.is_unread {
            return Some("the alerts could not be read, and `healthy` does not account for them".to_owned());
        }
        let severity = self.any?.word();
        Some(format!(
            "alerts fire, up to severity {severity}, and `healthy` does not account for them: see `alerts`"
        ))
    }

    pub(crate) fn node(&self, node: &Node) -> Condition {
        Condition::new(node.health, self.nodes.get(&node.name).copied())
    }

    pub(crate) fn cluster(&self, cluster: &ClusterHealth) -> Condition {
        Condition::new(cluster.status, self.clusters.get(&cluster.cluster).copied())
    }

    /// The condition of everything, given the worst health.
    pub(crate) fn overall(&self, health: Health) -> Condition {
        Condition::new(health, self.any)
    }
}

impl Condition {
    fn new(health: Health, worst: Option<Severity>) -> Condition {
        match worst {
            Some(severity) if health == Health::Healthy => Condition::Alerting(severity),
            _ => Condition::Health(health),
        }
    }
}

impl Verdict for Condition {
    fn word(self) -> &'static str {
        match self {
            Condition::Health(health) => health.word(),
            Condition::Alerting(_) => "alerting",
        }
    }

    fn style(self) -> Style {
        match self {
            Condition::Health(health) => health.style(),
            Condition::Alerting(severity) => severity.style(),
        }
    }
}
