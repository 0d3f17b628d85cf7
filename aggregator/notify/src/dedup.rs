//! Suppresses a built-in alert when a notification about another one already reports the same problem.
//!
//! Unlike a configured inhibit rule, a firing source is not enough. It must be routed to all receivers of the target,
//! and be delivered or queued to one that people read. Otherwise a silenced or rejected source would hide an outage.

mod findings;

use crate::incidents::{AlertContext, Incidents, RoutedAlert};
use crate::mute::MuteReason;
use crate::routing::RoutingConfig;
use crate::timers::later;
use quorate_alerting::Alert;
use quorate_alerting::condition::MASS_LOSS_ANNOTATION;
use quorate_common::model::time::WallTime;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

/// Set by the built-in node rules when their description mentions the risk to the quorum.
const QUORUM_ANNOTATION: &str = "quorum";
const SERVICE_DOWN: &str = "ServiceDown";
const SERVICE_DEGRADED: &str = "ServiceDegraded";
const UNIT_FAILED: &str = "SystemdUnitFailed";
/// Set on `ServiceDown` and `ServiceDegraded`: the systemd unit that runs the service.
const UNIT_ANNOTATION: &str = "unit";
/// Set on `ServiceDown` if the service does not answer at all, so that an outage of its node explains it.
const CAUSE_LABEL: &str = "cause";
/// Set on `ServiceDown`: how long its check can take to notice a recovery.
const RECHECK_ANNOTATION: &str = "recheck_seconds";
/// Bounds that annotation, which any rule can set.
const RECHECK_SECONDS_MAX: u64 = 3_600;
const COLLECTOR_DOWN: &[&str] = &["PostgreSQLDown", "MySQLDown", "RedisDown", "NginxDown"];
/// How long those can take to notice a recovery: a scrape and an evaluation, each up to a minute apart.
const COLLECTOR_RECHECK_SECONDS: u64 = 120;
const INSTANCE_SYMPTOMS: &[&str] =
    &["InstanceProcessHalted", "InstancePortClosed", "ApplicationErrorsRising"];
const SERVICE: &[&str] = &["service", "instance"];

/// An alert, and the receivers that have its notification or will get it.
type Source<'a> = (&'a RoutedAlert, Vec<&'a Arc<str>>);

/// One alert that reports the problem of others.
struct Overlap {
    source: &'static str,
    targets: &'static [&'static str],
    /// Labels that source and target must share.
    equal: &'static [&'static str],
    /// A further condition on source and target.
    applies: fn(&RoutedAlert, &RoutedAlert) -> bool,
}

const fn overlap(
    source: &'static str,
    targets: &'static [&'static str],
    equal: &'static [&'static str],
) -> Overlap {
    Overlap { source, targets, equal, applies: |_, _| true }
}

/// An alert is listed as a target before it is listed as a source: a suppressed alert suppresses no other.
const OVERLAPS: &[Overlap] = &[
    Overlap {
        applies: |_, target| has_annotation(&target.alert, MASS_LOSS_ANNOTATION),
        ..overlap("MassLoss", &["NodeDown", "QuorumLost", "QuorumAtRisk", "QuorumUnknown"], &["cluster"])
    },
    // An alert that was notified before the outage stays as it is. Unmuting it later would send a reminder.
    Overlap {
        // A notification from before the risk began described an earlier one.
        applies: |source, target| {
            (!target.is_called || target.has_risen())
                && has_annotation(&source.alert, QUORUM_ANNOTATION)
                && (source.has_risen() || source.due >= target.alert.since)
        },
        ..overlap("NodeDown", &["QuorumAtRisk"], &["cluster"])
    },
    Overlap {
        applies: |_, target| !target.is_called && target.alert.labels.get(CAUSE_LABEL) == "mass_loss",
        ..overlap("MassLoss", &[SERVICE_DOWN], &["cluster"])
    },
    Overlap {
        applies: |_, target| !target.is_called && is_unreachable(target),
        ..overlap("NodeDown", &[SERVICE_DOWN], &["node"])
    },
    Overlap {
        applies: |source, target| !target.is_called && runs_in(target, source),
        ..overlap("SystemdUnitCrashLooping", &[SERVICE_DOWN, SERVICE_DEGRADED], &["node"])
    },
    // Either can be first: the one waits for the check's `for`, the other for the rule interval.
    Overlap {
        applies: |_, target| !target.is_called,
        ..overlap(SERVICE_DOWN, &["Chat Service Down"], &["service"])
    },
    Overlap {
        applies: |_, target| !target.is_called,
        ..overlap("Chat Service Down", &[SERVICE_DOWN], &["service"])
    },
    // Only in this direction: a collector also fails for a wrong password, which must not hide a later outage.
    Overlap {
        applies: |_, target| !target.is_called && !target.alert.labels.get("node").is_empty(),
        ..overlap(SERVICE_DOWN, COLLECTOR_DOWN, &["service", "node"])
    },
    Overlap {
        applies: |_, target| !target.is_called,
        ..overlap(SERVICE_DOWN, INSTANCE_SYMPTOMS, &["service", "node"])
    },
    Overlap {
        applies: |source, target| !target.is_called && runs_in(source, target),
        ..overlap(SERVICE_DOWN, &[UNIT_FAILED], &["node"])
    },
    overlap("FilesystemFull", &["DiskUsageHigh", "DiskFullIn4Hours"], &["node", "instance", "mountpoint"]),
    overlap("InodesExhausted", &["InodeUsageHigh"], &["node", "instance", "mountpoint"]),
    overlap("SystemdUnitCrashLooping", &[UNIT_FAILED], &["node", "name"]),
    overlap("ProcessCrashLooping", &["ProcessRestarting"], &["node", "subject"]),
    overlap("ContainerRestarting", &["ContainerDead", "ContainerReplacedOften"], &["node", "name"]),
    overlap(
        "HostLimitReached",
        &[
            "OpenFilesHigh",
            "TasksHigh",
            "PidsHigh",
            "FileHandlesHigh",
            "ConntrackHigh",
            "TcpMemoryHigh",
            "NeighborTableHigh",
            "CommittedMemoryHigh",
            "EphemeralPortsHigh",
        ],
        &["node", "finding", "subject"],
    ),
    overlap("High CPU Usage", &["CpuUsageHigh"], &["node"]),
    overlap(
        "Chat Service Down",
        &["Critical Service Down", "High Response Time", "Degraded Performance"],
        SERVICE,
    ),
    overlap("Chat Service Down", &["ChatAppDown"], &[]),
    Overlap {
        applies: |_, target| target.alert.labels.get("job") == "chat-app",
        ..overlap("Chat Service Down", &["TargetDown"], &[])
    },
    overlap("ChatAppDown", &["TargetDown"], &["job", "instance"]),
    Overlap { applies: |_, target| !target.is_called, ..overlap("NodeDown", &["TargetDown"], &["node"]) },
    overlap("Critical Service Down", &["High Response Time", "Degraded Performance"], SERVICE),
    overlap("High Response Time", &["Degraded Performance"], SERVICE),
    overlap("HighErrorRate", &["ErrorRateElevated"], &["job"]),
];

/// Marks the duplicates as muted. `queued` holds the keys of cases with a notification in the outbox.
pub(super) fn mute_duplicates(
    state: &mut Incidents,
    terms: &RoutingConfig,
    queued: &BTreeSet<Arc<str>>,
    context: &AlertContext,
) {
    let Incidents { cases, incidents, muted, .. } = state;
    let mut by_name: HashMap<&str, Vec<(&Arc<str>, &RoutedAlert)>> = HashMap::new();
    for (key, case) in cases.all().iter().filter(|(_, case)| !case.is_over()) {
        by_name.entry(case.alert.labels.get("alertname")).or_default().push((key, case));
        for name in findings::markers(case) {
            by_name.entry(name).or_default().push((key, case));
        }
    }

    let named = |name: &str| by_name.get(name).into_iter().flatten().copied();
    let receivers = |case: &RoutedAlert| {
        let route = incidents.get(&case.incident).and_then(|incident| terms.route(&incident.route));
        route.map(|route| route.receivers.as_slice()).unwrap_or_default()
    };
    for overlap in findings::OVERLAPS.iter().chain(OVERLAPS) {
        let shared = |case: &RoutedAlert| -> Vec<String> {
            overlap.equal.iter().map(|name| case.alert.labels.get(name).to_owned()).collect()
        };
        let mut sources: HashMap<Vec<String>, Vec<Source<'_>>> = HashMap::new();
        for (key, case) in named(overlap.source).filter(|(_, case)| !context.lapsed.contains(&case.alert.id))
        {
            let is_next = !case.is_called && !case.is_acked() && !muted.contains_key(key);

            // Earlier notifications do not report a new failure, and none follows while it is muted.
            let is_withheld = case.has_risen() && muted.contains_key(key);
            if !is_withheld && (!case.told.is_empty() || queued.contains(key) || is_next) {
                // One receiver may have rejected the notification that another accepted.
                let has_it = |name: &Arc<str>| {
                    let is_queued =
                        context.queued.get(key).map_or(queued.contains(key), |all| all.contains(name));
                    is_next || is_queued || case.told.contains_key(name)
                };
                let reached = receivers(case).iter().filter(|name| terms.with_fallbacks(name).any(has_it));
                sources.entry(shared(case)).or_default().push((case, reached.collect()));
            }
        }

        for (key, target) in overlap.targets.iter().flat_map(|name| named(name)) {
            let sources = sources.get(&shared(target)).into_iter().flatten();
            let mut sources = sources.filter(|(source, _)| (overlap.applies)(source, target));
            let is_routed =
                |receiver| sources.clone().any(|(source, _)| receivers(source).contains(receiver));
            let is_reached = |receiver| sources.clone().any(|(_, reached)| reached.contains(&receiver));

            // Redis or a file accepts a notification that no person reads, even if the pager has rejected it.
            let has_people = receivers(target).iter().any(|name| !terms.is_unattended(name));
            let mut attended =
                receivers(target).iter().filter(|name| !has_people || !terms.is_unattended(name));
            if receivers(target).iter().all(is_routed)
                && (receivers(target).is_empty() || attended.any(is_reached))
                && let Some((source, _)) = sources.next()
            {
                muted.entry(key.clone()).or_insert_with(|| MuteReason::Inhibited(source.alert.id.clone()));
            }
        }
    }
}

/// Delays the first notification for a service whose node is down or in maintenance, until its check has had time to
/// run after that ends. Otherwise the node's return would page for every service that has not been checked again yet.
/// Likewise, an alert may outlast the `ServiceDown` or the finding that suppressed it.
pub(super) fn await_recheck(incidents: &mut Incidents, now: WallTime) {
    let Incidents { cases, muted, .. } = incidents;
    let of_servers = cases.all().values().filter(|case| findings::markers(case).next().is_some());
    let findings: BTreeSet<Arc<str>> = of_servers.map(|case| case.alert.id.clone()).collect();
    for (key, reason) in muted.iter() {
        let Some(case) = cases.get(key).filter(|case| !case.is_called) else { continue };
        let seconds = match reason {
            MuteReason::Inhibited(source) if findings.contains(source) => {
                Some(annotation(&case.alert, RECHECK_ANNOTATION).parse().unwrap_or(COLLECTOR_RECHECK_SECONDS))
            }
            MuteReason::Inhibited(_)
                if is_collector_down(case)
                    || INSTANCE_SYMPTOMS.contains(&case.alert.labels.get("alertname"))
                    || [UNIT_FAILED, SERVICE_DEGRADED].contains(&case.alert.labels.get("alertname")) =>
            {
                Some(COLLECTOR_RECHECK_SECONDS)
            }
            MuteReason::Inhibited(_) | MuteReason::Maintenance(_) if is_unreachable(case) => {
                annotation(&case.alert, RECHECK_ANNOTATION).parse::<u64>().ok()
            }
            _ => None,
        };

        let Some(seconds) = seconds else { continue };
        let recheck = Duration::from_secs(seconds.min(RECHECK_SECONDS_MAX));

        // The slack keeps the case from being written on every flush.
        if case.due < later(now, recheck)
            && let Some(case) = cases.change(key)
        {
            case.due = later(now, recheck + recheck / 4);
        }
    }
}

/// Whether the service of one alert runs in the unit of the other.
fn runs_in(service: &RoutedAlert, unit: &RoutedAlert) -> bool {
    let own = annotation(&service.alert, UNIT_ANNOTATION);
    let labels = &unit.alert.labels;
    let name = labels.get("name");
    !own.is_empty()
        && !labels.get("node").is_empty()
        && (name == own || name.strip_suffix(".service") == Some(own))
}

pub(crate) fn is_collector_down(case: &RoutedAlert) -> bool {
    COLLECTOR_DOWN.contains(&case.alert.labels.get("alertname"))
}

pub(crate) fn is_unreachable(case: &RoutedAlert) -> bool {
    let labels = &case.alert.labels;
    labels.get("alertname") == SERVICE_DOWN
        && !labels.get("node").is_empty()
        && !labels.get(CAUSE_LABEL).is_empty()
}

/// The id of each inhibited alert, with the id of the alert that inhibits it.
pub type Inhibited = HashMap<Arc<str>, Arc<str>>;

/// The alerts that the last flush found inhibited.
pub(super) fn inhibited(incidents: &Incidents) -> Inhibited {
    let pair = |(key, muted): (&Arc<str>, &MuteReason)| match muted {
        MuteReason::Inhibited(source) => Some((incidents.cases.get(key)?.alert.id.clone(), source.clone())),
        _ => None,
    };
    incidents.muted.iter().filter_map(pair).collect()
}

fn has_annotation(alert: &Alert, name: &str) -> bool {
    !annotation(alert, name).is_empty()
}

fn annotation<'a>(alert: &'a Alert, name: &str) -> &'a str {
    alert.annotations.iter().find(|(own, _)| **own == *name).map_or("", |(_, text)| text)
}

#[cfg(test)]
mod tests;
