//! The overlaps that built-in rules declare in `suppresses`.

use super::{Overlap, annotation, has_annotation, is_unreachable};
use crate::incidents::RoutedAlert;
use quorate_alerting::condition::MASS_LOSS_ANNOTATION;
use quorate_rules::built_in::{self, Requirement, Suppression};

/// Set by the built-in node rules when their description mentions the risk to the quorum.
const QUORUM_ANNOTATION: &str = "quorum";
/// Set on the alerts of checks: the systemd unit that runs the service.
const UNIT_ANNOTATION: &str = "unit";

pub(super) fn overlaps() -> impl Iterator<Item = Overlap> {
    built_in::suppressions().into_iter().map(|(name, suppression)| Overlap {
        source: name,
        targets: suppression.targets(),
        equal: suppression.equal.iter().map(String::as_str).collect(),
        applies: Box::new(move |source, target| applies(suppression, source, target)),
    })
}

fn applies(suppression: &Suppression, source: &RoutedAlert, target: &RoutedAlert) -> bool {
    suppression.labels.iter().all(|(name, value)| target.alert.labels.get(name) == value)
        && suppression.when.iter().all(|requirement| holds(*requirement, source, target))
}

fn holds(requirement: Requirement, source: &RoutedAlert, target: &RoutedAlert) -> bool {
    match requirement {
        Requirement::NotNotified => !target.is_called,
        Requirement::HasNode => !target.alert.labels.get("node").is_empty(),
        Requirement::InMassLoss => has_annotation(&target.alert, MASS_LOSS_ANNOTATION),
        Requirement::Unreachable => is_unreachable(target),
        Requirement::RiskReported => reports_risk(source, target),
        Requirement::RunsInSource => runs_in(target, source),
        Requirement::RunsSource => runs_in(source, target),
        // When in doubt, notify.
        _ => false,
    }
}

/// Whether the notification of a node's outage reports this risk to the quorum.
fn reports_risk(outage: &RoutedAlert, risk: &RoutedAlert) -> bool {
    // An alert that was notified before the outage stays as it is. Unmuting it later would send a reminder.
    let is_news = !risk.is_called || risk.has_risen();
    // A notification from before the risk began described an earlier one.
    let is_current = outage.has_risen() || outage.due >= risk.alert.since;
    is_news && is_current && has_annotation(&outage.alert, QUORUM_ANNOTATION)
}

/// Whether the service of one alert runs in the unit of the other.
fn runs_in(service: &RoutedAlert, unit: &RoutedAlert) -> bool {
    let own = annotation(&service.alert, UNIT_ANNOTATION);
    let name = unit.alert.labels.get("name");
    !own.is_empty()
        && !unit.alert.labels.get("node").is_empty()
        && (name == own || name.strip_suffix(".service") == Some(own))
}
