//! The series whose values reveal a change, and what each change means. Pure.

use super::{OOM_KILL, REBOOT, RESTART};
use crate::names::service_of;
use quorate_common::catalog;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_identity::registry::Event;
use quorate_tsdb::Sample;

/// Start times are computed from the boot time, which moves by a second when the clock is adjusted.
const JITTER_S: f64 = 2.0;
/// How far a node's clock may be behind the aggregator's.
const SKEW_S: f64 = 120.0;

/// How a series shows a change. Of two reports of one restart, the earlier variant is recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sign {
    BootTime,
    RestartCount,
    StartTime,
    /// A cgroup's CPU time, which a restart resets. It needs neither systemd's bus nor a container runtime.
    CpuTime,
    KillCount,
    KillAge,
    ReloadTime,
}

impl Sign {
    pub(super) fn of(spec: &SeriesSpec) -> Option<Sign> {
        let name = &*spec.metric.name;
        let is_workload = || {
            spec.labels.get("name").is_some()
                || spec.labels.get("id").is_some_and(|id| id.ends_with(".service"))
        };
        let is = |metrics: &[&str]| metrics.contains(&name);

        let restarts = [
            catalog::SYSTEMD_RESTARTS.name,
            catalog::CONTAINER_RESTARTS.name,
            "kube_pod_container_status_restarts_total",
        ];

        Some(match name.strip_suffix("_start_time_seconds") {
            Some("process" | "container") => Sign::StartTime,
            _ if is(&[catalog::SYSTEMD_UNIT_START.name, catalog::CONTAINER_START.name]) => Sign::StartTime,
            _ if name == catalog::BOOT_TIME.name => Sign::BootTime,
            _ if is(&restarts) => Sign::RestartCount,
            _ if name == catalog::CONTAINER_CPU_USAGE.name && is_workload() => Sign::CpuTime,
            _ if name == catalog::VMSTAT_OOM_KILL.name => Sign::KillCount,
            _ if name == catalog::CONTAINER_OOM_EVENTS.name && is_workload() => Sign::KillCount,
            _ if name == catalog::CONTAINER_OOM_KILL_AGE.name => Sign::KillAge,
            _ if name.ends_with("_config_last_reload_success_timestamp_seconds") => Sign::ReloadTime,
            _ => return None,
        })
    }

    /// Whether there was a change between two samples. Without the earlier one, only a recent change counts.
    pub(super) fn is_change(self, before: Option<Sample>, now: Sample) -> bool {
        let age = now.at.as_secs_f64() - now.value;
        match (self, before) {
            (Sign::ReloadTime, None) => age < SKEW_S,
            (Sign::KillAge, None) => now.value < SKEW_S,
            (_, None) => false,
            // A step of the clock moves an old start time too, but not into the time since the last sample.
            (Sign::BootTime | Sign::StartTime, Some(before)) => {
                now.value > before.value + JITTER_S && now.value > before.at.as_secs_f64() - SKEW_S
            }
            (Sign::RestartCount | Sign::KillCount | Sign::ReloadTime, Some(before)) => {
                now.value > before.value
            }
            (Sign::CpuTime, Some(before)) => now.value < before.value,
            (Sign::KillAge, Some(before)) => age > before.at.as_secs_f64() - before.value + 5.0 * JITTER_S,
        }
    }

    /// The event for a change that `now` was the first sample to show.
    pub(super) fn event(self, spec: &SeriesSpec, before: Option<Sample>, now: Sample) -> Event {
        let service = if self == Sign::BootTime || *spec.metric.name == *catalog::VMSTAT_OOM_KILL.name {
            ""
        } else {
            service_of(&spec.labels)
        };

        let count = before.map_or(1.0, |before| now.value - before.value);
        let times = if count > 1.0 { format!(" {count} times") } else { String::new() };
        let (kind, text) = match self {
            Sign::BootTime => (REBOOT, "the host rebooted".to_owned()),
            Sign::RestartCount => {
                (RESTART, format!("{service} ended and was restarted automatically{times}"))
            }
            Sign::StartTime | Sign::CpuTime => (RESTART, format!("{service} was restarted")),
            Sign::KillCount if service.is_empty() => {
                (OOM_KILL, format!("the OOM killer ended a process{times}"))
            }
            Sign::KillCount | Sign::KillAge => {
                (OOM_KILL, format!("the OOM killer ended a process of {service}"))
            }
            Sign::ReloadTime if service.is_empty() => {
                (Event::CONFIG, "the agent reloaded its configuration".to_owned())
            }
            Sign::ReloadTime => (Event::CONFIG, format!("{service} reloaded its configuration")),
        };

        let seconds = match self {
            Sign::BootTime | Sign::StartTime | Sign::ReloadTime => now.value,
            Sign::KillAge => now.at.as_secs_f64() - now.value,
            Sign::RestartCount | Sign::KillCount | Sign::CpuTime => f64::INFINITY,
        };

        // The value is on the node's clock, and the samples are on the aggregator's.
        let earliest = before.map_or(WallTime(0), |before| before.at);
        let mut event = Event::new(WallTime((seconds * 1e9) as i64).max(earliest).min(now.at), kind, text);
        event.service = service.to_owned();
        event.is_automatic = self == Sign::RestartCount;
        event
    }
}
