//! Splits a service into the instances that alert separately, and evaluates each kind of problem for them. Pure.
//!
//! A host-local check has one instance per node, so that an alert about one node does not hide the failure of another.
//! Other checks have one instance per first endpoint.

use crate::hosts::Hosts;
use crate::reading::{GapKind, Group, Location, Run};
use crate::service::{Origin, Status};
use crate::status::{ENDPOINT_BYTES_MAX, Tally, is_push, reason};
use crate::{after, bounded, restart};
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::time::WallTime;
use quorate_common::words;
use quorate_probe::{CheckReport, Severity, State};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// Without `for`, a service must fail a second run, or stay down for about this long.
const DEFAULT_FOR_MAX: Duration = Duration::from_secs(30);
/// Time for the result of that run to arrive.
const RESULT_DELAY: Duration = Duration::from_secs(2);
/// The least duration of a problem that is only a warning.
const WARNING_FOR: Duration = Duration::from_secs(60);
const CERTIFICATE_WARNING: Duration = Duration::from_secs(14 * 86_400);

words! {
    /// What an alert about a service reports. Each kind has a built-in rule.
    Kind {
        Down = "down",
        Degraded = "degraded",
        NotChecked = "not_checked",
        Certificate = "certificate",
        Restarted = "restarted",
    }
}

/// Identifies an instance of a service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct InstanceKey {
    pub service: String,
    /// Its first endpoint.
    pub instance: String,
    /// The node of a host-local check; otherwise empty.
    pub location: String,
}

/// Whether an instance has a problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Finding {
    /// It has, for this reason.
    Holds(String),
    Clear,
    /// There is no evidence either way, so an open problem stays open.
    Unknown,
}

/// The host that an endpoint is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Host<'a> {
    Node(&'a str),
    Address(IpAddr),
}

/// The locations of one check that see the same instance.
pub(crate) struct Instance<'a> {
    pub origin: Origin,
    pub settings: &'a CheckReport,
    pub locations: Vec<&'a Location<'a>>,
    tally: Tally,
}

/// Adds the instances of a group. The central check wins if an agent's own check has the same key.
pub(crate) fn add_instances<'a>(
    all: &mut BTreeMap<InstanceKey, Instance<'a>>,
    service: &str,
    (group, tally): (&'a Group<'a>, Tally),
) {
    let key = |settings: &CheckReport, location: &str| InstanceKey {
        service: service.to_owned(),
        instance: bounded(&settings.endpoint, ENDPOINT_BYTES_MAX),
        location: location.to_owned(),
    };

    let new = |settings| Instance { origin: group.origin, settings, locations: Vec::new(), tally };
    if group.locations.is_empty() {
        all.insert(key(group.settings, ""), new(group.settings));
    }

    for location in &group.locations {
        let node = if location.node.is_some() && location.is_host_local() { location.name() } else { "" };
        let instance = all.entry(key(location.settings, node)).or_insert_with(|| new(location.settings));
        instance.locations.push(location);
        if tally.status > instance.tally.status {
            instance.tally = tally;
        }
    }
}

impl<'a> Instance<'a> {
    pub(crate) fn finding(&self, kind: Kind, now: WallTime) -> Finding {
        let worst = self.locations.iter().filter_map(|location| location.state()).max();
        let is_pending = self.locations.iter().any(|location| location.is_pending());
        let holds = |status| Finding::Holds(reason(&self.locations, status));
        let is_misconfigured = || {
            self.locations.is_empty() || self.locations.iter().any(|it| it.has_gap(GapKind::Misconfigured))
        };
        match (kind, worst) {
            (Kind::Certificate, _) => self.certificate(now),
            // While the service is down, its own alert lists the restarts.
            (Kind::Restarted, Some(State::Up | State::Degraded)) => {
                let mut attempts =
                    self.locations.iter().filter_map(|it| it.restarts).flat_map(|it| &it.attempts);
                if attempts.any(|it| it.error.is_empty()) {
                    Finding::Holds(String::new())
                } else {
                    Finding::Clear
                }
            }
            (Kind::Restarted, _) => Finding::Unknown,
            (Kind::NotChecked, None) if is_misconfigured() => holds(Status::Unknown),
            (_, None) => Finding::Unknown,
            (Kind::NotChecked, Some(_)) => Finding::Clear,
            (Kind::Down, Some(State::Down)) if self.tally.status == Status::Down => holds(Status::Down),
            (_, Some(State::Down)) if !self.tally.is_settled => Finding::Unknown,
            (Kind::Degraded, Some(State::Down)) => holds(Status::Partial),
            (Kind::Degraded, Some(State::Degraded)) => holds(Status::Degraded),
            (Kind::Down, _) if self.tally.is_settled => Finding::Clear,
            _ if is_pending => Finding::Unknown,
            _ => Finding::Clear,
        }
    }

    /// How long a problem must hold before it is raised.
    pub(crate) fn delay(&self, kind: Kind) -> Duration {
        let own = self.settings.for_duration.map(|period| period.duration());
        match kind {
            Kind::Down if is_push(self.settings) => own.unwrap_or_default(),
            Kind::Down => {
                own.unwrap_or(self.settings.interval.duration().min(DEFAULT_FOR_MAX) + RESULT_DELAY)
            }
            Kind::Degraded => own.unwrap_or_default().max(WARNING_FOR),
            Kind::NotChecked => WARNING_FOR,
            Kind::Certificate | Kind::Restarted => Duration::ZERO,
        }
    }

    /// As [`Instance::delay`], but a failure also waits while every failing location tries restarts.
    pub(crate) fn wait(&self, kind: Kind) -> Duration {
        let failing =
            self.locations.iter().filter(|it| kind == Kind::Down && it.state() == Some(State::Down));
        let waits = failing.map(|location| location.restarts.map(restart::wait).unwrap_or_default());
        self.delay(kind).max(waits.min().unwrap_or_default())
    }

    /// The restarts that its locations have attempted, as text.
    pub(crate) fn restarts(&self) -> String {
        restart::describe(self.locations.iter().filter_map(|it| Some((it.name(), it.restarts?))))
    }

    pub(crate) fn severity(&self, kind: Kind) -> Severity {
        let own = self.settings.severity;
        if kind == Kind::Down { own } else { own.min(Severity::Warning) }
    }

    /// The longest time between two results.
    pub(crate) fn period(&self) -> Duration {
        self.settings.interval.duration().saturating_add(self.settings.timeout.duration())
    }

    pub(crate) fn runs(&self) -> impl Iterator<Item = Run<'a>> + Clone {
        self.locations.iter().flat_map(|location| location.runs())
    }

    /// Whether it fails, and only because nothing answers.
    pub(crate) fn is_silent(&self) -> bool {
        self.failed().next().is_some() && self.failed().all(|run| run.is_silent())
    }

    /// The reason that all its failed runs share, or nothing.
    pub(crate) fn reason_code(&self) -> &'a str {
        single(self.failed().map(|run| Some(run.report.reason.as_str()))).unwrap_or_default()
    }

    /// The node that runs a host-local check.
    pub(crate) fn own_node(&self) -> Option<&'a NodeVerdict> {
        self.locations.first().filter(|location| location.is_host_local())?.node
    }

    /// The host and port of its failing endpoints, or of all if none fails. `None` if they are on several hosts.
    pub(crate) fn target(&self) -> Option<(Host<'a>, Option<u16>)> {
        let addresses = self.relevant().map(|run| run.report.address);
        let port = single(addresses.clone().map(|address| Some(address?.port())));
        match self.own_node() {
            Some(node) => Some((Host::Node(node.member.name.as_str()), port)),
            None => Some((Host::Address(single(addresses.map(|address| Some(address?.ip())))?), port)),
        }
    }

    /// The node that those endpoints are on.
    pub(crate) fn node(&self, hosts: &Hosts<'a>) -> Option<&'a NodeVerdict> {
        let found = || {
            let nodes = self.relevant().map(|run| hosts.of(run.report));
            single(nodes.clone().map(|node| Some(node?.member.id))).and(nodes.flatten().next())
        };
        self.own_node().or_else(|| hosts.labelled(self.settings)).or_else(found)
    }

    /// Whether none of those endpoints has an address, as when its name does not resolve.
    pub(crate) fn lacks_address(&self) -> bool {
        self.relevant().all(|run| run.report.address.is_none())
    }

    fn failed(&self) -> impl Iterator<Item = Run<'a>> + Clone {
        self.runs().filter(|run| run.state == State::Down)
    }

    fn relevant(&self) -> impl Iterator<Item = Run<'a>> + Clone {
        let has_failed = self.failed().next().is_some();
        self.runs().filter(move |run| !has_failed || run.state == State::Down)
    }

    /// A run that fails may not have seen the certificate.
    fn certificate(&self, now: WallTime) -> Finding {
        let readings = self.locations.iter().flat_map(|location| &location.readings);
        let expiries =
            readings.filter_map(|it| Some((it.run.as_ref().ok()?.report.cert_expiry?, it.settings)));

        let first = expiries.min_by_key(|(seconds, _)| *seconds);
        let first =
            first.map(|(seconds, settings)| (WallTime(seconds.saturating_mul(1_000_000_000)), settings));
        let is_passing =
            |location: &&Location<'_>| location.state().is_some_and(|state| state != State::Down);
        match first {
            Some((expiry, _)) if expiry <= now => Finding::Unknown,
            Some((expiry, settings)) if expiry < after(now, CERTIFICATE_WARNING) => {
                Finding::Holds(format!("{} is valid until {expiry}", bounded(&settings.endpoint, 200)))
            }
            _ if self.locations.iter().any(is_passing) && self.failed().next().is_none() => Finding::Clear,
            _ => Finding::Unknown,
        }
    }
}

/// The value that all items have.
fn single<T: PartialEq>(mut items: impl Iterator<Item = Option<T>>) -> Option<T> {
    let first = items.next()?;
    items.all(|item| item == first).then_some(first)?
}
