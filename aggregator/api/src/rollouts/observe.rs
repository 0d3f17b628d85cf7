//! Gathers what the board decides on: leaders, hosts and proofs.

use super::Rollouts;
use super::board::Board;
use super::proof::{Baseline, Proof, Sighting};
use super::rollout::Rollout;
use super::spec::Spec;
use super::turn::{Phase, Turn};
use super::world::{Leadership, NodeFacts, PRESENCE_S, World, later};
use quorate_alerting::Alert;
use quorate_common::model::node::{Liveness, Member};
use quorate_common::terminal::text::clean;
use quorate_health::HealthSnapshot;
use quorate_probe::adapter::Adapter;
use quorate_probe::host_services::{HostServices, ServicesRequest};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::PoisonError;

/// The longest wait for the next run of a check. After it, the last result counts.
const CHECK_WAIT_S_MAX: u32 = 300;
const LINE_CHARS_MAX: usize = 1000;

impl Rollouts {
    /// `None` without a current health evaluation. It has no proofs yet.
    pub(super) fn world(&self) -> Option<World> {
        let health = self.maintenance.health()?;
        let now = self.now();
        let mut world = World { now, started: self.shared.started, ..World::default() };

        let roster = self.roster();
        let mut sizes: HashMap<&str, usize> = HashMap::new();
        for node in roster.members() {
            *sizes.entry(&node.cluster).or_default() += 1;
        }
        for node in roster.members() {
            let cluster_size = sizes.get(&*node.cluster).copied().unwrap_or_default();
            let is_up = health.node(node.name.as_str()).is_some_and(|it| it.liveness == Liveness::Up);
            let facts = NodeFacts {
                is_up,
                cluster: node.cluster.clone(),
                cluster_size,
                zone: node.zone.clone(),
                leads: vec![],
            };
            world.nodes.insert(node.name.to_string(), facts);
        }

        let holders = self.maintenance.with_reports(roster.members(), None, floating_holders);
        for (node, leadership) in leaderships(&health).into_iter().chain(holders) {
            if let Some(facts) = world.nodes.get_mut(&node) {
                facts.leads.push(leadership);
            }
        }

        let mut hosts = self.shared.hosts.lock().unwrap_or_else(PoisonError::into_inner);
        hosts.retain(|_, host| now < later(host.at, PRESENCE_S));
        world.hosts.clone_from(&hosts);
        Some(world)
    }

    /// The nodes that a rollout would take now; `None` if its selection matches none.
    pub(super) fn select(&self, spec: &Spec) -> Option<Vec<String>> {
        let roster = self.roster();
        let mut selected = roster.members().iter().filter(|node| spec.selects(node)).peekable();
        selected.peek()?;

        let due = selected.filter(|node| spec.has_work(&self.maintenance.due(node.id)));
        Some(due.map(|node| node.name.to_string()).collect())
    }

    /// Has the proxies of a node repeat their health checks. The verdict of a quorum or a gate does not ask them.
    pub(super) async fn read_proxies(&self, node: &str) {
        let roster = self.roster();
        let names = self.look(node, None, |seen| seen.proxy_nodes());
        let proxies: Vec<&Member> = names.iter().filter_map(|name| member(roster.members(), name)).collect();
        self.maintenance.read_hosts(&[], &proxies).await;
    }

    /// What works on a node now. `serving` names the instances in the verdict of its stop.
    pub(super) fn baseline(&self, node: &str, serving: &[&str]) -> Option<Baseline> {
        self.look(node, None, |seen| Baseline::take(seen, serving))
    }

    /// Reads the returning hosts, and gives their proofs by step ID.
    pub(super) async fn proofs(&self, board: &Board) -> HashMap<String, Proof> {
        let mut returning = Vec::new();
        let mut names = BTreeSet::new();
        for rollout in &board.open {
            for (node, turn) in rollout.turns.iter().filter(|(_, turn)| turn.phase.needs_proof()) {
                returning.push((rollout, node, turn));
                names.insert(node.as_str());
                names.extend(turn.baseline.iter().flat_map(Baseline::witnesses));
            }
        }

        let roster = self.roster();
        let hosts: Vec<&Member> =
            names.into_iter().filter_map(|name| member(roster.members(), name)).collect();
        let request = self.maintenance.read_hosts(&[], &hosts).await;

        let mut proofs = HashMap::new();
        for (rollout, node, turn) in returning {
            if let Some(proof) = self.prove(rollout, node, turn, request) {
                proofs.insert(rollout.step_id(node, turn), proof);
            }
        }
        proofs
    }

    fn prove(&self, rollout: &Rollout, name: &str, turn: &Turn, request: ServicesRequest) -> Option<Proof> {
        let roster = self.roster();
        let node = member(roster.members(), name)?;
        let awaits_hooks = turn.phase == Phase::Return && turn.wants_finish;
        let baseline = if awaits_hooks { &turn.prepared_baseline } else { &turn.baseline }.as_ref()?;
        let by_health = self.maintenance.is_back(roster.members(), node).reasons.into_iter().next();

        let has_waited = self.now() > later(turn.returned, CHECK_WAIT_S_MAX);
        let checked_after = if has_waited { None } else { Some(turn.returned) };
        let since = turn.began?.max(rollout.head.resumed);
        let is_affected = |alert: &Alert| match member(roster.members(), alert.labels.get("node")) {
            Some(other) => other.cluster == node.cluster && other.maintenance.is_none(),
            None => {
                alert.labels.get("rollout").is_empty()
                    && ["", &node.cluster].contains(&alert.labels.get("cluster"))
            }
        };

        Some(self.look(name, Some(request), |seen| Proof {
            has_rebooted: baseline.has_rebooted(seen),
            why_not_back:
                by_health.or_else(|| baseline.why_not_back(seen, checked_after)).as_deref().map(line),
            new_alert: baseline.new_alert(seen, since, is_affected).as_deref().map(line),
        }))
    }

    fn look<T>(
        &self,
        node: &str,
        request: Option<ServicesRequest>,
        judge: impl FnOnce(&Sighting<'_>) -> T,
    ) -> T {
        let services = self.maintenance.checks().services();
        let alerts = self.alerts.shown().borrow().clone();
        let quorums = &self.maintenance.health().unwrap_or_default().quorums;
        let addresses_elsewhere = &self.maintenance.with_reports(self.roster().members(), None, |reports| {
            let others = reports.iter().filter(|(name, _)| **name != node);
            others.flat_map(|(_, report)| report.addresses.iter().copied()).collect()
        });

        self.maintenance.with_reports(self.roster().members(), request, |reports| {
            judge(&Sighting {
                node,
                reports,
                addresses_elsewhere,
                quorums,
                services: &services,
                alerts: &alerts.alerts,
            })
        })
    }
}

/// `members` are sorted by name.
pub(super) fn member<'a>(members: &'a [Member], name: &str) -> Option<&'a Member> {
    members.get(members.binary_search_by(|it| it.name.as_str().cmp(name)).ok()?)
}

/// Bounded, and without control characters.
pub(super) fn line(from_host: &str) -> String {
    clean(from_host).chars().take(LINE_CHARS_MAX).collect()
}

/// Each with the leader's node.
fn leaderships(health: &HealthSnapshot) -> Vec<(String, Leadership)> {
    let mut found = Vec::new();
    for quorum in &health.quorums {
        let Some(leader) = quorum.members.iter().find(|member| member.name == quorum.leader) else {
            continue;
        };
        let leadership = Leadership {
            quorum: quorum.name.clone(),
            kind: quorum.kind.clone(),
            chooses_successor: Adapter::named(&quorum.kind).is_some_and(Adapter::chooses_successor),
            members: quorum.nodes.iter().cloned().collect(),
        };
        found.push((leader.node.clone(), leadership));
    }

    // A cluster may instead have a check that only its leader passes.
    for node in &health.nodes {
        let Some(vote) = node.vote.as_ref().filter(|vote| vote.is_leader) else { continue };
        if vote.source != quorate_health::VoteSource::Service {
            let quorum = node.member.cluster.to_string();
            let leadership =
                Leadership { quorum, kind: vote.check.clone(), chooses_successor: false, members: vec![] };
            found.push((node.member.name.to_string(), leadership));
        }
    }
    found
}

/// The holder of a floating address goes last too, so that the address moves to a node that has had its turn.
fn floating_holders(reports: &BTreeMap<&str, &HostServices>) -> Vec<(String, Leadership)> {
    let mut found = Vec::new();
    for (node, report) in reports {
        let floating = report.services.iter().flat_map(|service| service.floating.iter().flatten());
        for address in floating.filter(|address| report.addresses.contains(address)) {
            let leadership = Leadership {
                quorum: address.to_string(),
                kind: String::new(),
                chooses_successor: true,
                members: vec![],
            };
            found.push(((*node).to_owned(), leadership));
        }
    }
    found
}
