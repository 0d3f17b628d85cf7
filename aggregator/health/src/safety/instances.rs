//! Gives each serving instance on the stopping nodes one answer. Pure.
//!
//! The first evidence that applies decides:
//!
//! ```text
//!   its quorum ─► its gate ─► a declaration ─► signs of a cluster ─► its replication ─► another way for each client
//! ```

mod answer;
mod cluster;
mod fleet;
mod floating;
mod gates;
mod index;
mod peers;
mod replica;
mod working;

pub use answer::{Answer, InstanceAnswer};
pub use fleet::{EndpointCheck, HostEvidence};

pub(super) use fleet::Fleet;
pub(super) use floating::why_address_ends;
pub(super) use gates::check_gates;

use super::StopDeclaration;
use answer::Verdict;
use fleet::Instance;
use quorate_common::model::node::Member;
use quorate_common::model::service_quorum::ServiceQuorum;
use quorate_probe::host_services::{GateOutcome, GateReport, HostService, HostServices};
use quorate_servers::adapter::Adapter;
use quorate_servers::discovery::host::matches_glob;
use quorate_servers::program::Program;

/// Stands for the services that an agent cannot list.
const UNLISTED: &str = "unlisted";

/// The answers for one node, and the names of the services that listen without serving.
#[derive(Default)]
pub(super) struct NodeAnswers {
    pub answers: Vec<InstanceAnswer>,
    pub idle: Vec<String>,
    /// What would keep the node from coming back.
    pub obstacles: Vec<String>,
}

/// Accounts for every service on a stopping node.
pub(super) fn answer_node<'a>(
    fleet: &Fleet<'a>,
    node: &'a Member,
    declared: &[StopDeclaration],
) -> NodeAnswers {
    let mut found = NodeAnswers::default();
    let name = node.name.as_str();

    if let Some(unknown) = judge_unlisted(fleet, node) {
        let is_accepted = |it: &StopDeclaration| it.need == 0 && it.applies_to(name, UNLISTED);
        let verdict = if declared.iter().any(is_accepted) { Verdict::accepted("") } else { unknown };
        found.answers.push(verdict.about(name, UNLISTED, ""));
    }

    found.answers.extend(answer_unlisted_peers(fleet, node, declared));

    let Some(report) = fleet.report(node) else { return found };
    found.obstacles = report
        .obstacles
        .iter()
        .map(|it| format!("{name} may not come back: {}", answer::text(&it.to_string())))
        .collect();

    for service in &report.services {
        let instance = Instance { node, report, service };
        let Some(verdict) = judge(fleet, instance, declared) else {
            found.idle.push(service.name.clone());
            continue;
        };

        found.answers.push(verdict.about(name, &service.name, &service.member_of));
    }
    found
}

/// Declared peers must remain also if the node does not list their service.
fn answer_unlisted_peers(
    fleet: &Fleet<'_>,
    node: &Member,
    declared: &[StopDeclaration],
) -> Vec<InstanceAnswer> {
    let name = node.name.as_str();
    let services = fleet.report(node).map_or(&[][..], |report| &report.services);

    let mut answers = Vec::new();
    for group in declared.iter().filter(|it| it.need > 0 && it.applies_to(name, &it.service)) {
        if services.iter().any(|service| is_named(service, |it| matches_glob(&group.service, it))) {
            continue;
        }

        let own = declared.iter().filter(|it| it.applies_to(name, &group.service));
        answers.extend(
            by_declarations(fleet, own, false).map(|verdict| verdict.about(name, &group.service, "")),
        );
    }
    answers
}

/// `None` unless the node may run services that its report lacks.
fn judge_unlisted(fleet: &Fleet<'_>, node: &Member) -> Option<Verdict> {
    if !fleet.is_up(node) {
        return Some(Verdict::unknown("its agent is not up".to_owned()));
    }
    let Some(report) = fleet.report(node) else {
        return Some(Verdict::unknown("its agent does not list its services: upgrade the agent".to_owned()));
    };

    if !fleet.is_fresh(report) {
        let mut late =
            Verdict::unknown("its agent has not listed its services in time: ask again".to_owned());
        late.command = Some(String::new());
        return Some(late);
    }
    report.unseen.first().cloned().map(Verdict::unknown)
}

/// `None` if it does not serve.
fn judge<'a>(fleet: &Fleet<'a>, instance: Instance<'a>, declared: &[StopDeclaration]) -> Option<Verdict> {
    if let Some(verdict) = by_quorum(fleet, instance) {
        return Some(verdict);
    }
    if let Some(verdict) = by_gate(fleet, instance) {
        return Some(verdict);
    }

    // An acceptance must not make an idle service count.
    let found = by_evidence(fleet, instance);
    let own = declared.iter().filter(|it| instance.is_declared_by(it));
    by_declarations(fleet, own, found.is_some()).or(found)
}

fn by_evidence<'a>(fleet: &Fleet<'a>, instance: Instance<'a>) -> Option<Verdict> {
    if is_local_agent(instance) {
        return None;
    }
    if let Some(verdict) = cluster::judge(fleet, instance) {
        return Some(verdict);
    }
    if instance.program().is_some_and(|program| program.is_database) {
        return replica::judge(fleet, instance);
    }
    peers::judge(fleet, instance)
}

/// The quorum's own rules decide whether the node may stop, so this only names the basis.
fn by_quorum(fleet: &Fleet<'_>, instance: Instance<'_>) -> Option<Verdict> {
    let check = fleet.check;
    let mut quorums = check.snapshot.service_quorums();
    if let Some(quorum) = quorums.find(|quorum| is_member(fleet, instance, quorum)) {
        let mut verdict = Verdict::covered(format!("quorum {}", quorum.title()));
        verdict.quorum = Some(quorum.name.clone());
        return Some(verdict);
    }

    let mut counting = check.config.quorum.iter().filter(|(title, it)| {
        it.only_counts_passes()
            && it.declares(title, instance.node)
            && instance.is_named(|name| it.is_for(title, name))
    });
    counting.next().map(|(title, _)| Verdict::covered(format!("the passes that quorum {title} counts")))
}

fn is_member(fleet: &Fleet<'_>, instance: Instance<'_>, quorum: &ServiceQuorum) -> bool {
    let node = instance.node.name.as_str();
    if !quorum.nodes.contains(node) {
        return false;
    }

    let Some(adapter) = Adapter::named(&quorum.kind) else {
        let check = fleet.check.config.quorum.get(&quorum.name);
        return check.is_some_and(|check| instance.is_named(|name| check.is_for(&quorum.name, name)));
    };

    let members = quorum.members.iter().filter(|member| member.node == node);
    let ports: Vec<u16> = members.filter_map(|it| it.address.rsplit_once(':')?.1.parse().ok()).collect();
    let is_read = |service: &HostService| service.listeners.iter().any(|it| ports.contains(&it.port()));
    if is_read(instance.service) || is_managed(instance, adapter) {
        return true;
    }

    // A member may be read through an agent's own check, or at a port that is published for it.
    let services = &instance.report.services;
    let is_rival = |other: &&HostService| {
        let is_read_twin = is_read(other) && other.program == instance.service.program;
        other.member_of == adapter.kind || is_read_twin
    };
    instance.service.member_of == adapter.kind && services.iter().filter(is_rival).count() == 1
}

/// A database with a unit of its own, or one of two, may be a separate server.
fn is_managed(instance: Instance<'_>, adapter: &Adapter) -> bool {
    let service = instance.service;
    if !adapter.manages.contains(&service.program.as_str()) {
        return false;
    }
    if !instance.program().is_some_and(|program| program.is_database) {
        return true;
    }

    let twins = instance.report.services.iter().filter(|other| other.program == service.program);
    service.supervisor.is_empty() && twins.count() == 1
}

/// Whether other hosts can reach it only to gossip.
fn is_local_agent(instance: Instance<'_>) -> bool {
    let service = instance.service;
    let mut ports = service.reachable_ports();
    ports.extend(&service.udp_ports);

    let is_agent = |adapter: &Adapter| {
        adapter.programs.contains(&&*service.program)
            && ports.iter().all(|it| adapter.gossip_port == Some(*it))
    };
    service.member_of.is_empty()
        && !service.program.is_empty()
        && !ports.is_empty()
        && Adapter::all().any(is_agent)
}

fn has_gate_or_peers(instance: Instance<'_>, declared: &[StopDeclaration]) -> bool {
    instance.gate().is_some() || declared.iter().any(|it| it.need > 0 && instance.is_declared_by(it))
}

/// [`check_gates`] refuses the stop unless the gate is open.
fn by_gate(fleet: &Fleet<'_>, instance: Instance<'_>) -> Option<Verdict> {
    let gate = instance.gate()?;
    let basis = format!("gate {}", gate.name);
    let mut verdict = match gates::outcome(fleet, instance.report, gate) {
        Some(GateOutcome::Open) => Verdict::covered(basis),
        Some(GateOutcome::Closed) => Verdict::interrupts(format!("{basis} is closed")),
        _ => Verdict::unknown(format!("{basis} has not answered")),
    };
    verdict.command = Some(String::new());
    verdict.is_stated = true;
    Some(verdict)
}

/// `own` are the declarations that apply to one service on one node.
fn by_declarations<'a>(
    fleet: &Fleet<'_>,
    own: impl Iterator<Item = &'a StopDeclaration>,
    is_serving: bool,
) -> Option<Verdict> {
    let (accepted, groups): (Vec<&StopDeclaration>, Vec<_>) = own.partition(|it| it.need == 0);

    let verdicts: Vec<Verdict> =
        groups.iter().map(|group| fleet.with_doubts(|| count_peers(fleet, group))).collect();
    if let Some(unmet) = verdicts.iter().find(|verdict| verdict.answer != Answer::Covered) {
        // An acceptance for all nodes must not cancel the peers that were declared for some.
        let exception = accepted.iter().find(|it| !it.nodes.is_empty());
        return Some(exception.map_or_else(|| unmet.clone(), |it| Verdict::accepted(&it.reason)));
    }

    let acceptance = if is_serving { accepted.first() } else { None };
    verdicts.into_iter().next().or_else(|| Some(Verdict::accepted(&acceptance?.reason)))
}

fn count_peers(fleet: &Fleet<'_>, group: &StopDeclaration) -> Verdict {
    let mut working = Vec::new();
    let mut doubts = Vec::new();
    for node in group.nodes.iter().filter(|node| !fleet.is_stopping(node)) {
        let is_declared = |peer: Instance<'_>| peer.is_named(|name| matches_glob(&group.service, name));
        match fleet.working_on(node, is_declared) {
            Ok(()) => working.push(node.as_str()),
            Err(why) => doubts.push(why),
        }
    }

    let StopDeclaration { need, nodes, .. } = group;
    let tally = format!("{} of {} declared peers would remain, {need} needed", working.len(), nodes.len());
    if working.len() >= *need as usize {
        return Verdict::covered(tally);
    }

    doubts.truncate(3);
    doubts.insert(0, tally);
    let mut verdict = Verdict::interrupts(doubts.join("; "));
    verdict.is_binding = true;
    verdict.command = Some(String::new());
    verdict
}

impl StopDeclaration {
    fn applies_to(&self, node: &str, service: &str) -> bool {
        let has_node = self.nodes.is_empty() || self.nodes.iter().any(|name| name == node);
        has_node && matches_glob(&self.service, service)
    }
}

impl Instance<'_> {
    fn program(&self) -> Option<&'static Program> {
        Program::named(&self.service.program)
    }

    fn is_named(&self, is_wanted: impl Fn(&str) -> bool) -> bool {
        is_named(self.service, is_wanted)
    }

    fn is_declared_by(&self, declaration: &StopDeclaration) -> bool {
        self.is_named(|name| declaration.applies_to(self.node.name.as_str(), name))
    }

    /// The first gate of its host that covers it.
    fn gate(&self) -> Option<&GateReport> {
        let covers = |pattern: &String| self.is_named(|name| matches_glob(pattern, name));
        self.report.gates.iter().find(|gate| gate.covers.iter().any(covers))
    }
}

/// Whether its name, its program or the kind of its cluster is wanted.
fn is_named(service: &HostService, is_wanted: impl Fn(&str) -> bool) -> bool {
    let names = [&service.name, &service.program, &service.member_of];
    names.into_iter().any(|name| !name.is_empty() && is_wanted(name))
}

/// Whether a gate or a declaration answers for a kind of cluster on a node, also if its agent lists no services.
pub(super) fn is_settled(
    kind: &str,
    node: &str,
    report: Option<&HostServices>,
    declared: &[StopDeclaration],
) -> bool {
    let members = report.iter().flat_map(|report| &report.services).filter(|it| it.member_of == kind);
    let mut names = members.flat_map(|service| [service.name.as_str(), &service.program]).chain([kind]);

    names.any(|name| {
        let mut covered = report.iter().flat_map(|report| &report.gates).flat_map(|gate| &gate.covers);
        covered.any(|pattern| matches_glob(pattern, name))
            || declared.iter().any(|it| it.applies_to(node, name))
    })
}
