//! Gives one root to the services that lack the same resource, and to their host's alerts about it. Pure.

use super::{Member, Root, TOGETHER_NS};
use crate::errors::Shortage;
use quorate_common::model::alert::Severity;
use quorate_rules::built_in::{self, Failure};
use std::collections::{BTreeMap, HashMap};

/// An alert that shows a shortage.
struct Witness<'a> {
    member: &'a Member<'a>,
    /// Empty if it is unknown, or the resource is no filesystem.
    mount: &'a str,
    is_of_host: bool,
}

/// The alerts that replace each root, with its replacement.
pub(super) struct Shortages<'a>(HashMap<Root, Vec<(&'a Member<'a>, Root)>>);

impl<'a> Shortages<'a> {
    pub(super) fn new(members: &[&'a Member<'a>]) -> Shortages<'a> {
        let mut by_scope: BTreeMap<_, Vec<Witness<'a>>> = BTreeMap::new();
        for (key, found) in members.iter().copied().filter_map(witness) {
            by_scope.entry(key).or_default().push(found);
        }

        let mut moved: HashMap<Root, Vec<(&'a Member<'a>, Root)>> = HashMap::new();
        for ((scope, kind), all) in by_scope {
            let names: Vec<&str> = all.iter().map(|it| missing_name(it, &all)).collect();
            for (victim, name) in all.iter().zip(&names).filter(|it| !it.0.is_of_host) {
                let mount = if kind == Shortage::Storage { mount_of(victim, &all) } else { "" };
                let mut hosts = all
                    .iter()
                    .filter(|it| it.is_of_host && it.mount == mount && it.covers(victim))
                    .peekable();
                let is_shared = match kind {
                    Shortage::Storage | Shortage::Conntrack => true,
                    Shortage::Dns => {
                        all.iter().zip(&names).any(|it| it.1 == name && it.0.fails_beside(victim))
                    }
                    // A service also has limits of its own.
                    Shortage::Files | Shortage::Tasks | Shortage::Memory => hosts.peek().is_some(),
                };
                if !is_shared {
                    continue;
                }

                let object = if kind == Shortage::Dns { *name } else { mount };
                let shared = Root::Shortage(scope.to_owned(), kind, object.to_owned());
                for found in hosts.chain([victim]) {
                    let own = if found.is_of_host { found.member.own.clone() } else { None };
                    for root in own.into_iter().chain(found.member.confirmed()) {
                        moved.entry(root).or_default().push((found.member, shared.clone()));
                    }
                }
            }
        }
        Shortages(moved)
    }

    pub(super) fn replace(&self, root: Root, member: &Member<'_>) -> Root {
        let known = self.0.get(&root).into_iter().flatten().filter(|it| member.is_near(it.0));
        let best = known.min_by_key(|it| it.0.alert.id != member.alert.id);
        best.map_or(root, |it| it.1.clone())
    }
}

impl Witness<'_> {
    /// An old alert must be critical, or about the filesystem that the victim names.
    fn covers(&self, victim: &Witness<'_>) -> bool {
        let is_named = !self.mount.is_empty() && self.mount == victim.mount;
        self.member.is_near(victim.member)
            || lasts_until(self.member, victim.member)
                && (is_named || self.member.alert.severity == Severity::Critical)
    }

    fn unknown_name(&self) -> Option<&str> {
        self.member.cause?.unknown_name.as_deref()
    }

    /// Whether two services began to fail together.
    fn fails_beside(&self, other: &Witness<'_>) -> bool {
        self.member
            .cause
            .zip(other.member.cause)
            .is_some_and(|(a, b)| a.at.0.abs_diff(b.at.0) <= TOGETHER_NS && a.path.last() != b.path.last())
    }
}

/// Whether a host's alert about a shortage was active when another alert began.
pub(super) fn lasts_until(host: &Member<'_>, later: &Member<'_>) -> bool {
    measured(host).is_some()
        && host.alert.since <= later.alert.since
        && host.alert.resolved.is_none_or(|(end, _)| end >= later.alert.since)
}

/// The shortage that a host's alert is about.
pub(super) fn measured(member: &Member<'_>) -> Option<Shortage> {
    if !matches!(&member.own, Some(Root::Shared(place, _)) if place.service.is_empty()) {
        return None;
    }
    let labels = &member.alert.labels;
    match labels.get("finding") {
        "file_handles" => Some(Shortage::Files),
        "pids" => Some(Shortage::Tasks),
        "conntrack" => Some(Shortage::Conntrack),
        "committed_memory" => Some(Shortage::Memory),
        _ if built_in::of(labels.get("alertname")).reports == Some(Failure::MemoryShortage) => {
            Some(Shortage::Memory)
        }
        _ => (!labels.get("mountpoint").is_empty()).then_some(Shortage::Storage),
    }
}

/// With the node that has the shortage, or the cluster for DNS.
fn witness<'a>(member: &'a Member<'a>) -> Option<((&'a str, Shortage), Witness<'a>)> {
    let labels = &member.alert.labels;
    if let (Some(kind), Some(Root::Shared(host, _))) = (measured(member), &member.own) {
        return Some((
            (host.node.as_str(), kind),
            Witness { member, mount: labels.get("mountpoint"), is_of_host: true },
        ));
    }
    let cause = member.cause?;
    let kind = cause.shortage?;
    let place = cause.path.last().filter(|it| !it.node.is_empty())?;
    let scope = if kind == Shortage::Dns { labels.get("cluster") } else { place.node.as_str() };
    Some(((scope, kind), Witness { member, mount: &cause.mount, is_of_host: false }))
}

/// The name that does not resolve; empty for a failed resolver. An error that shows neither takes the answer of those
/// beside it, if they agree.
fn missing_name<'a>(victim: &'a Witness<'_>, all: &'a [Witness<'_>]) -> &'a str {
    if victim.unknown_name() != Some("") {
        return victim.unknown_name().unwrap_or_default();
    }
    let beside = all.iter().filter(|it| it.unknown_name() != Some("") && it.fails_beside(victim));
    common_value(beside.map(|it| it.unknown_name().unwrap_or_default()))
}

/// Empty if the values differ.
fn common_value<'a>(mut values: impl Iterator<Item = &'a str>) -> &'a str {
    let first = values.next().unwrap_or_default();
    if values.all(|it| it == first) { first } else { "" }
}

/// An error seldom names its filesystem. Other causes and alerts do, if they show exactly one to be broken.
fn mount_of<'a>(victim: &Witness<'a>, all: &[Witness<'a>]) -> &'a str {
    if !victim.mount.is_empty() {
        return victim.mount;
    }
    let named = all.iter().filter(|it| !it.mount.is_empty() && it.covers(victim));
    let broken = named.filter(|it| {
        let labels = &it.member.alert.labels;
        // Any other alert may be about a filesystem that still accepts writes.
        let is_broken = built_in::of(labels.get("alertname")).reports == Some(Failure::BrokenFilesystem);
        labels.get("mountpoint").is_empty() || is_broken
    });
    common_value(broken.map(|it| it.mount))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::candidate::{Candidate, wall_time};
    use crate::incident::group;
    use crate::map::{Map, place};
    use quorate_alerting::Alert;
    use quorate_alerting::test_util::alert;
    use quorate_promql::LabelSet;
    use std::sync::Arc;

    type Case = (Arc<Alert>, Option<Candidate>, Root);

    /// An alert of the host `n` is a label, its value, a time and a severity. A service is a node, a mount and a time.
    fn count(kind: Shortage, hosts: &[(&str, &str, f64, Severity)], services: &[(&str, &str, f64)]) -> usize {
        let mut all = Vec::new();
        for &(name, value, at, severity) in hosts {
            let rule = (name == "mountpoint").then_some(("alertname", "FilesystemFull"));
            let found = Alert {
                labels: LabelSet::new(rule.into_iter().chain([(name, value)])),
                since: wall_time(at),
                severity,
                ..alert(value)
            };
            all.push((Arc::new(found), None, Root::Shared(place("n", ""), value.into())));
        }
        for (&(node, mount, at), name) in services.iter().zip(["shop", "blog"]) {
            let (at, path) = (wall_time(at), vec![place(node, name)]);
            let cause =
                Candidate { at, path, shortage: Some(kind), mount: mount.into(), ..Candidate::default() };
            all.push((
                Arc::new(Alert { since: at, ..alert(name) }),
                Some(cause),
                Root::Service(place(node, name)),
            ));
        }
        incidents(&all)
    }

    fn incidents(all: &[Case]) -> usize {
        let members = Vec::from_iter(all.iter().map(|(alert, cause, own)| Member {
            alert,
            cause: cause.as_ref(),
            own: Some(own.clone()),
            is_pending: false,
        }));
        group(&Map::default(), &members).len()
    }

    #[test]
    fn filesystem_alert_joins_only_the_services_that_it_stops() {
        for (severity, service, expected) in [
            (Severity::High, ("n", "", 990.0), 1),
            (Severity::High, ("m", "", 990.0), 2),
            (Severity::High, ("n", "/b", 990.0), 2),
            (Severity::High, ("n", "", 5000.0), 2),
            (Severity::High, ("n", "/a", 5000.0), 1),
            (Severity::Critical, ("n", "", 5000.0), 1),
            (Severity::Critical, ("n", "", 0.0), 2),
        ] {
            let hosts = [("mountpoint", "/a", 1000.0, severity)];
            assert_eq!(count(Shortage::Storage, &hosts, &[service]), expected, "{service:?}");
        }
        let hosts = ["/a", "/b"].map(|mount| ("mountpoint", mount, 0.0, Severity::High));
        assert_eq!(count(Shortage::Storage, &hosts, &[("n", "", 0.0)]), 3);
    }

    #[test]
    fn limit_is_shared_only_if_the_host_has_an_alert_about_it() {
        let services = [("n", "", 9.0); 2];
        for (kind, name, value, expected) in [
            (Shortage::Files, "finding", "file_handles", 1),
            (Shortage::Tasks, "finding", "pids", 1),
            (Shortage::Conntrack, "finding", "conntrack", 1),
            (Shortage::Memory, "alertname", "HighMemoryUsage", 1),
            (Shortage::Files, "finding", "pids", 3),
        ] {
            assert_eq!(count(kind, &[(name, value, 0.0, Severity::High)], &services), expected, "{value}");
        }
    }

    fn victim(service: &str, kind: Shortage, name: Option<&str>) -> Case {
        let (path, unknown_name) = (vec![place("n", service)], name.map(str::to_owned));
        let cause = Candidate { path, shortage: Some(kind), unknown_name, ..Candidate::default() };
        (Arc::new(alert(service)), Some(cause), Root::Service(place("n", service)))
    }

    #[test]
    fn disk_error_without_a_mount_point_joins_no_warning() {
        for (name, expected) in [("DiskUsageHigh", 2), ("BackupDiskHalfFull", 2), ("FilesystemFull", 1)] {
            let labels = LabelSet::new([("alertname", name), ("mountpoint", "/a")]);
            let host =
                (Arc::new(Alert { labels, ..alert(name) }), None, Root::Shared(place("n", ""), name.into()));
            assert_eq!(incidents(&[host, victim("shop", Shortage::Storage, None)]), expected, "{name}");
        }
    }

    #[test]
    fn dns_errors_are_one_failure_unless_they_show_different_ones() {
        for (names, expected) in [
            (&[Some("a"), Some("a")][..], 1),
            (&[Some("a"), Some("b")], 2),
            (&[Some("a"), None], 2),
            (&[Some(""), Some("")], 1),
            (&[Some(""), None], 1),
            (&[Some(""), Some("a"), Some("")], 1),
            (&[Some(""), Some("a"), None], 2),
            (&[Some(""), Some("a"), Some("b")], 3),
        ] {
            let all =
                names.iter().zip(["shop", "blog", "wiki"]).map(|(name, it)| victim(it, Shortage::Dns, *name));
            assert_eq!(incidents(&Vec::from_iter(all)), expected, "{names:?}");
        }
    }

    #[test]
    fn dns_failures_are_one_only_if_they_begin_together() {
        for (at, expected) in [(20.0, 1), (200.0, 2)] {
            assert_eq!(count(Shortage::Dns, &[], &[("n", "", 0.0), ("m", "", at)]), expected);
        }
    }
}
