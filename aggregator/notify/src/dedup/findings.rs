//! Overlaps among the alerts about one server. Rules declare them with annotations.

use super::{COLLECTOR_DOWN, Overlap, SERVICE_DOWN, annotation, has_annotation, overlap};
use crate::incidents::RoutedAlert;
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
pub(super) const OVERLAPS: &[Overlap] = &[
    Overlap { applies: reports_same_problem, ..overlap(GROUP, &[GROUP], SERVER) },
    // A finding is held while its server is down, and must not hide that outage.
    Overlap {
        applies: |source, target| !target.is_called && explains(source, target),
        ..overlap(EXPLAINS, &[SERVICE_DOWN], SERVER)
    },
    Overlap {
        applies: |source, target| {
            !target.is_called && explains(source, target) && agree(source, target, "instance")
        },
        ..overlap(EXPLAINS, COLLECTOR_DOWN, SERVER)
    },
];

/// Which of these annotations an alert has.
pub(super) fn markers(case: &RoutedAlert) -> impl Iterator<Item = &'static str> {
    [GROUP, EXPLAINS].into_iter().filter(move |name| has_annotation(&case.alert, name))
}

fn explains(source: &RoutedAlert, target: &RoutedAlert) -> bool {
    annotation(&source.alert, EXPLAINS)
        .split_whitespace()
        .any(|code| code == annotation(&target.alert, REASON))
}

fn reports_same_problem(source: &RoutedAlert, target: &RoutedAlert) -> bool {
    let [own, other] = [source, target].map(|case| annotation(&case.alert, GROUP).split_whitespace());

    // A finding says more than a count of log lines.
    let [first, second] = [source, target].map(|RoutedAlert { alert, .. }| {
        let is_finding = !alert.labels.get("finding").is_empty();
        (
            alert.severity,
            !has_annotation(alert, SYMPTOM),
            has_annotation(alert, EXPLAINS),
            is_finding,
            Reverse(alert.since),
            alert.labels.get("alertname"),
        )
    });

    let subject = source.alert.labels.get("subject");

    // This subject is a number of replicas, and names no part.
    let is_count = |case: &RoutedAlert| case.alert.labels.get("finding") == "replica_missing";
    let is_same_part = !["", "server"].contains(&subject) && subject == target.alert.labels.get("subject");
    let gap = Duration::from_nanos(source.alert.since.0.abs_diff(target.alert.since.0));
    !target.is_called
        && !has_annotation(&source.alert, SYMPTOM)
        && (is_same_part || gap <= ONSET_GAP_MAX)
        && first > second
        && own.into_iter().any(|word| other.clone().any(|other| other == word))
        && (agree(source, target, "instance") || is_from_log(source) || is_from_log(target))
        && (agree(source, target, "subject") || subject == "server" || is_count(source) || is_count(target))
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
