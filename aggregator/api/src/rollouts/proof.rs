//! The proof of return: all that worked on a node before its turn works again. Pure.

mod shared;

use quorate_alerting::Alert;
use quorate_checks::{EndpointResult, Service, Status};
use quorate_common::model::alert::{AlertState, Severity};
use quorate_common::model::service_quorum::ServiceQuorum;
use quorate_common::model::time::WallTime;
use quorate_probe::host_services::{HostServices, Pool};
use serde::{Deserialize, Serialize};
use shared::Shared;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// What worked on a node when its turn began.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Baseline {
    boot_id: Option<[u8; 16]>,
    services: BTreeSet<String>,
    failed_units: BTreeSet<String>,
    checks: BTreeSet<CheckedEndpoint>,
    pools: BTreeSet<PoolPlace>,
    shared: Shared,
    /// The labels of the alerts that it already had.
    alerting: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct CheckedEndpoint {
    check: String,
    endpoint: String,
    /// Whether the node's own agent runs it.
    is_local: bool,
}

/// A proxy's health check of the node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct PoolPlace {
    proxy_node: String,
    pool: String,
    member: SocketAddr,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Proof {
    pub has_rebooted: bool,
    pub why_not_back: Option<String>,
    pub new_alert: Option<String>,
}

/// One look at a node.
pub(super) struct Sighting<'a> {
    pub node: &'a str,
    /// The hosts' reports by node. For a proof, they have just been read.
    pub reports: &'a BTreeMap<&'a str, &'a HostServices>,
    /// Those of all other nodes, by their last reports.
    pub addresses_elsewhere: &'a BTreeSet<IpAddr>,
    pub services: &'a [Service],
    pub quorums: &'a [Arc<ServiceQuorum>],
    pub alerts: &'a [Arc<Alert>],
}

impl Sighting<'_> {
    /// The other nodes with a proxy that lists this one.
    pub(super) fn proxy_nodes(&self) -> Vec<String> {
        let Some(own) = self.reports.get(self.node) else { return Vec::new() };
        let lists_it = |pool: &Pool| pool.members.iter().any(|member| own.addresses.contains(&member.ip()));
        let proxies = self
            .reports
            .iter()
            .filter(|(node, report)| **node != self.node && pools_of(report).any(lists_it));
        proxies.map(|(node, _)| (*node).to_owned()).collect()
    }
}

impl Baseline {
    /// `serving` has the names of the instances that got an answer in the verdict of its stop.
    pub(super) fn take(seen: &Sighting<'_>, serving: &[&str]) -> Option<Baseline> {
        let report = seen.reports.get(seen.node)?;
        let services = report.services.iter().filter(|it| serving.contains(&&*it.name) && !it.is_halted);
        let own_alerts =
            seen.alerts.iter().filter(|it| it.labels.get("node") == seen.node && it.resolved.is_none());

        Some(Baseline {
            boot_id: report.boot_id,
            services: services.map(|service| service.name.clone()).collect(),
            failed_units: report.failed_units.clone(),
            checks: passing_checks(seen, report),
            pools: passing_pools(seen, report),
            shared: Shared::take(seen, report),
            alerting: own_alerts.map(|alert| alert.labels.to_string()).collect(),
        })
    }

    /// A failed attempt may have broken a service, which must still return.
    pub(super) fn retried(self, current: &Baseline) -> Baseline {
        Baseline { boot_id: current.boot_id, ..self }
    }

    /// The part that still works in a later one.
    pub(super) fn within(&self, current: &Baseline) -> Baseline {
        let services = &self.services & &current.services;
        Baseline {
            services,
            checks: &self.checks & &current.checks,
            pools: &self.pools & &current.pools,
            shared: self.shared.within(&current.shared),
            ..self.clone()
        }
    }

    /// The other nodes whose reports the proof needs.
    pub(super) fn witnesses(&self) -> impl Iterator<Item = &str> {
        self.pools.iter().map(|place| place.proxy_node.as_str()).chain(self.shared.takers())
    }

    pub(super) fn has_rebooted(&self, seen: &Sighting<'_>) -> bool {
        let current = seen.reports.get(seen.node).and_then(|report| report.boot_id);
        self.boot_id.zip(current).is_some_and(|(before, current)| before != current)
    }

    /// Checks must have run after `checked_after`. Without it, the last result counts, and a removed check does not.
    pub(super) fn why_not_back(
        &self,
        seen: &Sighting<'_>,
        checked_after: Option<WallTime>,
    ) -> Option<String> {
        let Some(report) = seen.reports.get(seen.node) else {
            return Some("its agent has not listed its services".to_owned());
        };
        if let Some(unit) = report.failed_units.difference(&self.failed_units).next() {
            return Some(format!("the unit {unit} has failed"));
        }

        let by_services = self.services.iter().find_map(|name| why_not_serving(name, report));
        by_services
            .or_else(|| self.shared.why_worse(seen, report))
            .or_else(|| self.pools.iter().find_map(|place| self.why_not_pooled(place, seen)))
            .or_else(|| self.checks.iter().find_map(|check| check.why_not_passing(seen, checked_after)))
    }

    /// One proxy's result is enough, because another may be out.
    fn why_not_pooled(&self, place: &PoolPlace, seen: &Sighting<'_>) -> Option<String> {
        let PoolPlace { pool: name, member, .. } = place;
        let reports = self.witnesses().filter_map(|node| seen.reports.get(node));
        let pools: Vec<&Pool> =
            reports.flat_map(|report| pools_of(report)).filter(|it| it.name == *name).collect();

        if pools.iter().any(|pool| pool.passing.contains(member)) {
            return None;
        }
        Some(format!("{member} has not passed the health check of pool {name} on {}", place.proxy_node))
    }

    /// An urgent alert that has begun `since`: on the node, or firing where `is_affected` holds.
    pub(super) fn new_alert(
        &self,
        seen: &Sighting<'_>,
        since: WallTime,
        is_affected: impl Fn(&Alert) -> bool,
    ) -> Option<String> {
        let counts = |alert: &&Arc<Alert>| {
            if alert.labels.get("node") == seen.node {
                return !self.alerting.contains(&alert.labels.to_string());
            }
            alert.state != AlertState::Pending && is_affected(alert)
        };

        let open = seen.alerts.iter().filter(|alert| alert.resolved.is_none() && alert.since >= since);
        let alert = open.filter(|alert| alert.severity >= Severity::High).find(counts)?;
        Some(format!("the alert {} ({}) is new", alert.labels.get("alertname"), alert.id))
    }
}

impl CheckedEndpoint {
    fn why_not_passing(&self, seen: &Sighting<'_>, checked_after: Option<WallTime>) -> Option<String> {
        let is_own = |it: &&EndpointResult| {
            it.endpoint == self.endpoint && (it.location == seen.node) == self.is_local
        };
        let services = seen.services.iter().filter(|service| service.name == self.check);
        let latest =
            services.flat_map(|service| &service.results).filter(is_own).max_by_key(|it| it.checked_at);

        match latest {
            Some(result) if result.checked_at > checked_after && passes(result) => None,
            Some(result) if result.checked_at > checked_after => {
                Some(format!("the check {} fails: {}", self.check, result.reason))
            }
            None if checked_after.is_none() => None,
            _ => Some(format!("the check {} has not run since the work ended", self.check)),
        }
    }
}

fn why_not_serving(name: &str, report: &HostServices) -> Option<String> {
    match report.services.iter().find(|service| service.name == name) {
        Some(service) if !service.is_halted => Some(format!("{name}: {}", service.problem.as_ref()?)),
        _ => Some(format!("{name} does not serve again")),
    }
}

fn passes(result: &EndpointResult) -> bool {
    matches!(result.status, Status::Up | Status::Degraded) && result.result.is_none_or(|it| it == "pass")
}

/// The checks of the node itself, wherever they run. One that only this node passes selects a role, which may move.
fn passing_checks(seen: &Sighting<'_>, report: &HostServices) -> BTreeSet<CheckedEndpoint> {
    let mut checks = BTreeSet::new();
    for service in seen.services {
        let (own, others): (Vec<&EndpointResult>, Vec<_>) =
            service.results.iter().partition(|it| is_about(it, seen.node, report));
        if !others.is_empty() && others.iter().all(|result| result.status == Status::Down) {
            continue;
        }

        for result in own.into_iter().filter(|it| passes(it) && it.checked_at.is_some()) {
            let is_local = result.location == seen.node;
            checks.insert(CheckedEndpoint {
                check: service.name.clone(),
                endpoint: result.endpoint.clone(),
                is_local,
            });
        }
    }
    checks
}

fn is_about(result: &EndpointResult, node: &str, report: &HostServices) -> bool {
    let is_local = result.location == node;
    let Some((host, _)) = quorate_probe::host_and_port(&result.endpoint) else { return is_local };
    match host.parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() => is_local,
        Ok(ip) => report.addresses.contains(&ip),
        Err(_) if host == "localhost" => is_local,
        Err(_) => host == node || host.split('.').next() == Some(node),
    }
}

/// A health check that only one server passes selects a role, which may move.
fn passing_pools(seen: &Sighting<'_>, own: &HostServices) -> BTreeSet<PoolPlace> {
    let mut places = BTreeSet::new();
    for (proxy_node, report) in seen.reports {
        let is_own = |member: &&SocketAddr| {
            if member.ip().is_loopback() {
                *proxy_node == seen.node
            } else {
                own.addresses.contains(&member.ip())
            }
        };

        for pool in pools_of(report).filter(|pool| pool.passing.len() > 1 || pool.failing.is_empty()) {
            for member in pool.passing.iter().filter(is_own) {
                let proxy_node = (*proxy_node).to_owned();
                places.insert(PoolPlace { proxy_node, pool: pool.name.clone(), member: *member });
            }
        }
    }
    places
}

fn pools_of(report: &HostServices) -> impl Iterator<Item = &Pool> {
    report.services.iter().flat_map(|service| &service.pools)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    const OWN: &str = "10.0.0.1:80";
    const PEER: &str = "10.0.0.2:80";

    fn look<T>(own: Value, passing: &[&str], judge: impl FnOnce(&Sighting<'_>) -> T) -> T {
        let mut own: HostServices = serde_json::from_value(own).unwrap();
        own.addresses.insert([10, 0, 0, 1].into());
        let failing: Vec<&str> = [OWN, PEER].into_iter().filter(|it| !passing.contains(it)).collect();
        let proxy =
            json!({"services": [{"pools": [{"name": "site", "passing": passing, "failing": failing}]}]});
        let proxy = serde_json::from_value(proxy).unwrap();
        judge(&Sighting {
            node: "a",
            reports: &[("a", &own), ("lb", &proxy)].into(),
            services: &[],
            quorums: &[],
            addresses_elsewhere: &[].into(),
            alerts: &[],
        })
    }

    #[test]
    fn what_worked_before_must_work_again() {
        let before =
            json!({"services": [{"name": "shop"}, {"name": "idle"}], "failed_units": ["old.service"]});
        let both = &[OWN, PEER][..];
        for (passed, after, passing, expect) in [
            (both, json!({"services": [{"name": "shop"}]}), both, "back"),
            (both, before.clone(), both, "back"),
            (both, json!({}), both, "shop does not serve again"),
            (
                both,
                json!({"services": [{"name": "shop", "is_halted": true}]}),
                both,
                "shop does not serve again",
            ),
            (both, json!({"services": [{"name": "shop", "problem": "new"}]}), both, "shop: new"),
            (both, json!({"failed_units": ["worker.service"]}), both, "worker.service has failed"),
            (both, before.clone(), &[PEER][..], "health check of pool site on lb"),
            (&[OWN][..], before.clone(), &[PEER][..], "back"),
        ] {
            let baseline = look(before.clone(), passed, |seen| Baseline::take(seen, &["shop"]).unwrap());
            let found = look(after, passing, |seen| baseline.why_not_back(seen, None));
            assert!(found.as_deref().unwrap_or("back").ends_with(expect), "{expect}: {found:?}");
        }
    }

    #[test]
    fn only_a_new_boot_id_shows_a_reboot() {
        for (before, after, expect) in [
            (Some(1), Some(2), true),
            (Some(1), Some(1), false),
            (None, Some(1), false),
            (Some(1), None, false),
        ] {
            let report = |id: Option<u8>| json!({"boot_id": id.map(|id| [id; 16])});
            let baseline = look(report(before), &[], |seen| Baseline::take(seen, &[]).unwrap());
            assert_eq!(look(report(after), &[], |seen| baseline.has_rebooted(seen)), expect);
        }
    }
}
