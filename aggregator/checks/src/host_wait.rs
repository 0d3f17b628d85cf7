//! Holds back the alerts of services on a host that has stopped answering, until its other checks have run. Pure.
//!
//! Checks run at different times and critical alerts have no group wait, so a dead host would otherwise send one
//! notification per service. Nothing is suppressed here: the alerts are raised together, and resolved together.

use crate::after;
use crate::finding::{Host, Instance, InstanceKey, Kind};
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::node::Liveness;
use quorate_common::model::time::WallTime;
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

/// The longest wait: enough for checks that run every minute.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(70);
/// With fewer services, an extra notification is better than a later one.
const SERVICES_MIN: usize = 3;

/// How far an instance's `down` problem has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Absent,
    /// It has held since this time.
    Pending(WallTime),
    Open,
}

/// One service on a host.
struct Neighbour {
    port: Option<u16>,
    stage: Stage,
    is_silent: bool,
    /// When its oldest current result arrived.
    checked: WallTime,
    /// When the host last answered it.
    answered: Option<WallTime>,
    /// When it is raised at the latest, if its next run fails.
    due: WallTime,
    timeout: Duration,
}

/// The services on each host.
pub(crate) struct Neighbours<'a>(HashMap<Host<'a>, Vec<Neighbour>>);

impl<'a> Neighbours<'a> {
    pub(crate) fn new(
        all: &BTreeMap<InstanceKey, Instance<'a>>,
        stage: impl Fn(&InstanceKey) -> Stage,
    ) -> Neighbours<'a> {
        let mut hosts: HashMap<Host<'a>, Vec<Neighbour>> = HashMap::new();
        for (key, instance) in all {
            let checked = instance.runs().map(|run| run.arrived).min();
            let Some(((host, port), checked)) = instance.target().zip(checked) else { continue };
            let stage = stage(key);
            let failing_from =
                if let Stage::Pending(since) = stage { since } else { after(checked, instance.period()) };
            hosts.entry(host).or_default().push(Neighbour {
                port,
                stage,
                is_silent: instance.is_silent(),
                checked,
                answered: instance.runs().filter(|run| !run.is_silent()).map(|run| run.arrived).max(),
                due: after(failing_from, instance.delay(Kind::Down)),
                timeout: instance.settings.timeout.duration(),
            });
        }
        Neighbours(hosts)
    }

    /// Whether a service that has been silent since `since` should wait for others that may join it by `deadline`.
    pub(crate) fn delays_alert(
        &self,
        instance: &Instance<'a>,
        since: WallTime,
        deadline: WallTime,
        now: WallTime,
    ) -> bool {
        let Some((host, port)) = instance.target() else { return false };
        let mut others: Vec<&Neighbour> = self.0.get(&host).into_iter().flatten().collect();
        let has_answered = |other: &&Neighbour| other.answered.is_some_and(|at| at > since);

        // The host is alive, but one server, such as a reverse proxy, may be behind many services.
        if others.iter().any(has_answered) {
            others.retain(|other| other.port == port);
        }

        let may_join = |other: &&Neighbour| match other.stage {
            Stage::Absent => other.checked <= since && other.due <= deadline,
            Stage::Pending(_) => other.is_silent && now < other.due && other.due <= deadline,
            Stage::Open => false,
        };
        others.len() >= SERVICES_MIN && !others.iter().any(has_answered) && others.iter().any(may_join)
    }

    /// Whether a service that recovered at `since` should wait for others that have not been checked since.
    pub(crate) fn delays_resolution(&self, instance: &Instance<'a>, since: WallTime) -> bool {
        let others = instance.target().and_then(|(host, _)| self.0.get(&host)).map_or(&[][..], Vec::as_slice);
        // A run that began before the recovery fails up to its timeout later.
        let may_join = |other: &Neighbour| {
            other.stage == Stage::Open && other.is_silent && other.checked <= after(since, other.timeout)
        };
        others.len() >= SERVICES_MIN && others.iter().any(may_join)
    }
}

/// Whether a node may have died together with a service that failed at `since`, so that `NodeDown` is about to fire.
pub(crate) fn is_in_doubt(node: &NodeVerdict, since: WallTime) -> bool {
    let has_no_frame =
        node.liveness == Liveness::Up && node.last_heard.is_some_and(|last_frame| last_frame <= since);
    has_no_frame || node.liveness == Liveness::Suspect || node.is_awaited()
}
