//! Overlaps among the alerts about one server. Rules declare them with annotations.

use super::{Overlap, annotation, has_annotation};
use crate::incidents::RoutedAlert;
use quorate_alerting::Alert;
use quorate_rules::built_in::{Failure, reporting};
use std::cmp::Reverse;
use std::time::Duration;

/// Words for the problems that an alert reports.
const GROUP: &str = "finding_group";
/// The reasons with which the finding makes checks and collectors fail.
const EXPLAINS: &str = "explains";
/// Why a check or collector fails. It is no label, because a new reason would then be a new alert.
const REASON: &str = "reason_code";
/// Set if an alert has many possible causes, so that it explains no other.
const SYMPTOM: &str = "symptom";
/// Alerts that begin further apart have different causes.
const ONSET_GAP_MAX: Duration = Duration::from_secs(300);
const SERVER: &[&str] = &["service", "node"];

/// An annotation stands for the alerts that have it.
pub(super) fn overlaps() -> [Overlap; 3] {
    let on_server = |source, targets, applies: fn(&RoutedAlert, &RoutedAlert) -> bool| Overlap {
        source,
        targets,
        equal: SERVER.to_vec(),
        applies: Box::new(applies),
    };
    [
        on_server(GROUP, vec![GROUP], reports_same_problem),
        on_server(EXPLAINS, reporting(Failure::ServiceDown).collect(), explains),
        on_server(EXPLAINS, reporting(Failure::CollectorDown).collect(), |source, target| {
            explains(source, target) && agree(source, target, "instance")
        }),
    ]
}

/// Which of these annotations an alert has.
pub(super) fn markers(case: &RoutedAlert) -> impl Iterator<Item = &'static str> {
    [GROUP, EXPLAINS].into_iter().filter(move |name| has_annotation(&case.alert, name))
}

fn explains(source: &RoutedAlert, target: &RoutedAlert) -> bool {
    let reason = annotation(&target.alert, REASON);
    // A finding is held while its server is down, and must not hide that outage.
    !target.is_called && annotation(&source.alert, EXPLAINS).split_whitespace().any(|code| code == reason)
}

fn reports_same_problem(source: &RoutedAlert, target: &RoutedAlert) -> bool {
    if target.is_called || has_annotation(&source.alert, SYMPTOM) {
        return false;
    }

    let groups_of_target = annotation(&target.alert, GROUP).split_whitespace();
    let mut groups = annotation(&source.alert, GROUP).split_whitespace();
    let shares_group = groups.any(|word| groups_of_target.clone().any(|other| other == word));

    let subject = source.alert.labels.get("subject");
    let is_same_part = !["", "server"].contains(&subject) && subject == target.alert.labels.get("subject");
    let gap = Duration::from_nanos(source.alert.since.0.abs_diff(target.alert.since.0));
    let has_same_cause = is_same_part || gap <= ONSET_GAP_MAX;

    let may_share_instance = agree(source, target, "instance") || is_from_log(source) || is_from_log(target);
    let may_share_subject =
        agree(source, target, "subject") || subject == "server" || is_count(source) || is_count(target);

    shares_group
        && has_same_cause
        && may_share_instance
        && may_share_subject
        && rank(&source.alert) > rank(&target.alert)
}

/// Of two alerts on one problem, the higher is notified.
fn rank(alert: &Alert) -> impl Ord + '_ {
    // A finding says more than a count of log lines.
    let is_finding = !alert.labels.get("finding").is_empty();
    (
        alert.severity,
        !has_annotation(alert, SYMPTOM),
        has_annotation(alert, EXPLAINS),
        is_finding,
        Reverse(alert.since),
        alert.labels.get("alertname"),
    )
}

/// Whether an alert's subject is a number of replicas, which names no part.
fn is_count(case: &RoutedAlert) -> bool {
    case.alert.labels.get("finding") == "replica_missing"
}

/// An alert on a log has its node as `instance`, without the server's port.
fn is_from_log(case: &RoutedAlert) -> bool {
    let labels = &case.alert.labels;
    labels.get("finding").is_empty() && labels.get("instance") == labels.get("node")
}

/// Whether a label is equal, or missing from one alert.
fn agree(source: &RoutedAlert, target: &RoutedAlert, label: &str) -> bool {
    let [own, other] = [source, target].map(|case| case.alert.labels.get(label));
    own == other || own.is_empty() || other.is_empty()
}
