//! The view of alerts shared by gRPC and REST, combining the alert engine, the active rules and node health.

use super::alert::{AlertContext, MetricAlert, SystemAlert, node_of};
use quorate_alerting::Alert;
use quorate_alerting::handle::Alerts;
use quorate_common::catalog;
use quorate_common::clock::Clock;
use quorate_common::model::alert::AlertState;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::gap::{Gap, GapCause};
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use quorate_identity::registry::{GapFilter, Registry};
use quorate_rules::{Rule, RuleSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The alert type for an unresponsive node.
const NODE_FAILURE: &str = "node_failure";
/// Shorter gaps are not outages, because a node takes longer than this to be marked down.
const OUTAGE_MIN: Duration = Duration::from_millis(3_500);
/// How many of a node's latest gaps are examined.
const GAPS_MAX: u32 = 1_000;
/// Timeout for reading them from the registry.
const GAPS_WITHIN: Duration = Duration::from_millis(250);

/// Presents alerts with their rule and node context.
#[derive(Clone)]
pub struct AlertView {
    /// All alerts.
    pub alerts: Alerts,
    /// The active rules.
    pub rules: watch::Receiver<Arc<RuleSet>>,
    /// The latest health snapshot.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// Stores the nodes' gaps.
    pub registry: Registry,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

impl AlertView {
    /// Represents an alert as a system event.
    pub async fn system_alert(&self, alert: &Alert) -> SystemAlert {
        let snapshot = self.snapshots.borrow().clone();
        let rule = find(&self.rules.borrow(), &alert.rule);
        let mut system = system_alert(alert, rule.as_deref(), &snapshot);
        let failed = system.context.failed_node.as_deref().and_then(|name| snapshot.node(name));
        if alert.state != AlertState::Resolved
            && let Some(failed) = failed
        {
            system.context.estimated_recovery_time = self.outage(failed.member.id).await;
        }
        system
    }

    /// An alert as a value and its threshold, if its rule has one.
    pub fn metric_alert(&self, alert: &Alert) -> Option<MetricAlert> {
        let rule = find(&self.rules.borrow(), &alert.rule)?;
        Some(MetricAlert::of(alert, rule.threshold_for(&alert.labels)?))
    }

    /// The time that is `lasts` from now.
    pub fn after(&self, lasts: Duration) -> WallTime {
        let lasts = i64::try_from(lasts.as_nanos()).unwrap_or(i64::MAX);
        WallTime(self.clock.now().wall.0.saturating_add(lasts))
    }

    /// The median duration of a node's outages, in seconds. `None` if there were none or the registry is slow.
    pub async fn outage(&self, node: NodeId) -> Option<f64> {
        let filter = GapFilter { node: Some(node), from: WallTime(0), to: self.clock.now().wall };
        let gaps = tokio::time::timeout(GAPS_WITHIN, self.registry.list_gaps(filter, GAPS_MAX)).await;
        let (gaps, _) = gaps.ok()?.ok()?;
        median(gaps.iter().filter_map(|(_, gap)| lasted(gap)).collect())
    }
}

/// Finds a rule by id.
pub fn find(rules: &RuleSet, id: &str) -> Option<Arc<Rule>> {
    rules.groups.iter().flat_map(|group| &group.rules).find(|rule| *rule.id == *id).cloned()
}

fn system_alert(alert: &Alert, rule: Option<&Rule>, snapshot: &Snapshot) -> SystemAlert {
    let node = node_of(alert);
    let looks_at = |name: &str| {
        rule.is_some_and(|rule| {
            rule.expr.selections().iter().any(|(selection, _)| selection.name.as_deref() == Some(name))
        })
    };
    let failed_node = if looks_at(catalog::NODE_UP.name) { node.clone() } else { None };

    let member = node.as_deref().and_then(|name| snapshot.node(name)).map(|node| &*node.member.cluster);
    let label = Some(alert.labels.get("cluster")).filter(|name| !name.is_empty());
    let cluster = member.or(label).and_then(|name| snapshot.cluster(name));
    SystemAlert {
        alert_type: match failed_node {
            Some(_) => NODE_FAILURE.to_owned(),
            None => snake(alert.labels.get("alertname")),
        },
        severity: alert.severity,
        message: message(alert),
        context: AlertContext {
            failed_node,
            cluster_size: cluster.map(|cluster| cluster.total_nodes),
            quorum_status: cluster.map(|cluster| cluster.quorum.status),
            estimated_recovery_time: None,
        },
        node,
        timestamp: alert.since,
    }
}

/// A one-line description of an alert.
pub fn message(alert: &Alert) -> String {
    let describe = |wanted: &str| {
        let found = alert.annotations.iter().find(|(name, text)| **name == *wanted && !text.is_empty());
        found.map(|(_, text)| text.to_string())
    };
    let name = || format!("{} is {}", alert.labels.get("alertname"), alert.state);
    describe("summary").or_else(|| describe("description")).unwrap_or_else(name)
}

/// `NodeDown` and `Node Down` become `node_down`.
fn snake(name: &str) -> String {
    let mut text = String::with_capacity(name.len() + 4);
    let mut was_small = false;
    for c in name.chars() {
        if !c.is_alphanumeric() || c.is_uppercase() && was_small {
            text.push('_');
        }
        if c.is_alphanumeric() {
            text.extend(c.to_lowercase());
        }
        was_small = c.is_lowercase() || c.is_numeric();
    }
    text
}

/// The duration of a gap in seconds; `None` unless it is a finished outage.
fn lasted(gap: &Gap) -> Option<f64> {
    let is_outage = matches!(gap.cause, GapCause::HostDown | GapCause::LinkDown | GapCause::AgentStopped);
    let ns = u64::try_from(gap.to?.0.saturating_sub(gap.from.0)).ok()?;
    let lasted = Duration::from_nanos(ns);
    (is_outage && gap.collector.is_none() && lasted >= OUTAGE_MIN).then_some(lasted.as_secs_f64())
}

fn median(mut all: Vec<f64>) -> Option<f64> {
    all.sort_by(f64::total_cmp);
    all.get(all.len().saturating_sub(1) / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::test_util::{alert, rule, snapshot};

    #[test]
    fn node_failure_has_cluster_context() {
        let snapshot = snapshot(1, "n1 down, n2 up, n3 up", None);
        let check = |expr: &str, expect: (&str, Option<&str>)| {
            let system = system_alert(&alert("n1"), Some(&rule("r", expr, None)), &snapshot);
            assert_eq!((system.alert_type.as_str(), system.context.failed_node.as_deref()), expect);
            assert_eq!(system.context.cluster_size, Some(3));
            assert_eq!(system.context.quorum_status.map(|word| word.as_str()), Some("available"));
        };
        check("quorate_node_up == 0", ("node_failure", Some("n1")));
        check("node_load1 > 5", ("hot", None));
        let system = system_alert(&alert("gone"), None, &snapshot);
        assert_eq!((system.alert_type.as_str(), system.context), ("hot", AlertContext::default()));
    }

    #[test]
    fn names_become_snake_case() {
        for (name, expect) in [
            ("NodeDown", "node_down"),
            ("High CPU Usage", "high_cpu_usage"),
            ("disk-full", "disk_full"),
            ("P95High", "p95_high"),
        ] {
            assert_eq!(snake(name), expect);
        }
    }

    #[test]
    fn estimates_outage_from_median_of_previous_ones() {
        let gap = |cause, seconds: i64| Gap {
            collector: None,
            from: WallTime(0),
            to: Some(WallTime(seconds * 1_000_000_000)),
            cause,
            samples: 0,
            filled: None,
        };
        let lasted = |gaps: &[Gap]| median(gaps.iter().filter_map(lasted).collect());
        assert_eq!(lasted(&[]), None);
        assert_eq!(lasted(&[gap(GapCause::HostDown, 3), gap(GapCause::AggregatorDown, 60)]), None);
        let outages =
            [gap(GapCause::HostDown, 100), gap(GapCause::LinkDown, 10), gap(GapCause::HostDown, 30)];
        assert_eq!(lasted(&outages), Some(30.0));
        assert_eq!(lasted(&[Gap { to: None, ..gap(GapCause::HostDown, 9) }]), None);
    }
}
