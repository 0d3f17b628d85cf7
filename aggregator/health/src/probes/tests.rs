//! Simulated clusters: the evaluator runs against a world that answers its probes.
//!
//! No view can be read in this world, so presets count the passes of their health checks.

use super::address::Host;
use super::exchange::{MemberRun, Outcome, Request, Status, Target};
use super::host::{HOSTS_MAX, PEERS_MAX};
use crate::tests::{at, member};
use crate::{Config, HealthEvaluator, NodeFacts, previous_states};
use proptest::prelude::*;
use quorate_common::model::cluster::{NodeVerdict, QuorumStatus, Snapshot};
use quorate_common::model::node::{Health, Liveness, Maintenance, Member, NodeId};
use quorate_common::model::node_attributes::{NodeAttributes, node_labels};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

/// Host 0 is the aggregator. The service is a majority system whose leader is its lowest running member.
struct World {
    evaluator: HealthEvaluator,
    config: Config,
    members: Vec<Member>,
    facts: BTreeMap<NodeId, NodeFacts>,
    now_ms: u64,
    shown: Snapshot,
    /// Every quorum status since it was last taken.
    seen: BTreeSet<QuorumStatus>,
    dead_agents: BTreeSet<i64>,
    dead_services: BTreeSet<i64>,
    /// Pairs of hosts that cannot reach each other.
    cuts: BTreeSet<(i64, i64)>,
    /// The source address of every session.
    gateway: Option<Ipv4Addr>,
    agents_allow: bool,
    is_loopback_only: bool,
    has_no_leader: bool,
    /// A running member passes its check, whatever the others do.
    needs_no_majority: bool,
}

fn config(check: Value) -> Config {
    serde_json::from_value(if check.is_null() { json!({}) } else { json!({"quorum": {"a": check}}) }).unwrap()
}

fn etcd() -> Value {
    json!({"preset": "etcd"})
}

impl World {
    fn new(size: i64, check: Value, prepare: impl FnOnce(&mut World)) -> World {
        let config = config(check);
        let mut world = World {
            evaluator: HealthEvaluator::new(config.clone(), at(0)),
            config,
            members: (1..=size).map(|id| member(id, "a", 1)).collect(),
            facts: BTreeMap::new(),
            now_ms: 0,
            shown: Snapshot::empty(),
            seen: BTreeSet::new(),
            dead_agents: BTreeSet::new(),
            dead_services: BTreeSet::new(),
            cuts: BTreeSet::new(),
            gateway: None,
            agents_allow: false,
            is_loopback_only: false,
            has_no_leader: false,
            needs_no_majority: false,
        };
        prepare(&mut world);
        world.evaluator.declare(&world.members);
        world.run(2);
        world
    }

    fn cut(&mut self, host: i64, others: &[i64]) {
        self.cuts.extend(others.iter().flat_map(|other| [(host, *other), (*other, host)]));
    }

    fn is_connected(&self, node: i64) -> bool {
        !self.dead_agents.contains(&node) && !self.cuts.contains(&(0, node))
    }

    fn accepts_writes(&self, node: i64) -> bool {
        let ids = self.members.iter().map(|member| member.id.0);
        let together = ids.filter(|id| !self.dead_services.contains(id) && !self.cuts.contains(&(node, *id)));
        !self.dead_services.contains(&node)
            && !self.has_no_leader
            && together.count() * 2 > self.members.len()
    }

    fn answer(&self, Request { from, target }: &Request) -> Status {
        let from = from.map_or(0, |node| node.0);
        let (host, is_leader_check) = match target {
            Target::Member { .. } | Target::AgentView { .. } => return Status::Denied,
            Target::AgentCheck(_) => (&Host::LOOPBACK, Some(false)),
            _ if from != 0 && !self.agents_allow => return Status::Denied,
            Target::Host { endpoint, .. } | Target::Link(endpoint) => (&endpoint.host, None),
            Target::Service { endpoint, .. } if endpoint.port == 1 => (&endpoint.host, None),
            Target::Service { endpoint, is_leader_check, .. } => (&endpoint.host, Some(*is_leader_check)),
        };
        let Host::Ip(IpAddr::V4(ip)) = host else { panic!("{host}") };
        let to = if ip.is_loopback() { from } else { i64::from(ip.to_bits() & 0xffff) };
        let is_closed = self.dead_services.contains(&to) || (self.is_loopback_only && !ip.is_loopback());
        let passes = match is_leader_check {
            _ if self.cuts.contains(&(from, to)) => return Status::Silent,
            Some(_) if is_closed => return Status::Refused,
            None => return Status::Refused,
            Some(true) => !self.has_no_leader && (1..to).all(|id| self.dead_services.contains(&id)),
            Some(false) => self.needs_no_majority || self.accepts_writes(to),
        };
        if passes { Status::Passed } else { Status::Failed }
    }

    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds * 4 {
            self.now_ms += 250;
            let connected = self.members.iter().map(|member| member.id).filter(|id| self.is_connected(id.0));
            for id in connected.collect::<Vec<_>>() {
                let facts = self.facts.entry(id).or_default();
                (facts.last_frame, facts.frames) = (Some(at(self.now_ms)), facts.frames + 1);
                let own = Ipv4Addr::from_bits(0x0a00_0000 + u32::try_from(id.0).unwrap());
                let address = self.gateway.unwrap_or(own);
                self.evaluator.probes.exchange.addresses.insert(id, address.into());
            }
            // The report of a disconnected agent stays as it was.
            let exchange = &self.evaluator.probes.exchange;
            let unsupported = Arc::new(MemberRun { reason: "unsupported".into(), ..MemberRun::default() });
            let outcome = |request: &Request| match request.from {
                Some(node) if !self.is_connected(node.0) => exchange.outcomes.get(request).cloned(),
                _ => Some(Outcome {
                    status: self.answer(request),
                    error: "error".into(),
                    failure: Default::default(),
                    run: Some(unsupported.clone()),
                }),
            };
            let outcomes =
                exchange.requests.iter().filter_map(|it| Some((it.clone(), outcome(it)?))).collect();
            self.evaluator.probes.exchange.outcomes = outcomes;
            self.shown = self.evaluator.sweep(&|id| self.facts.get(&id).cloned(), at(self.now_ms));
            self.seen.insert(self.quorum());
        }
    }

    fn restart(&mut self) {
        self.evaluator = HealthEvaluator::new(self.config.clone(), at(self.now_ms))
            .resume(previous_states(&self.shown, []));
        self.evaluator.probes.restore(&(&self.shown).into());
        self.evaluator.declare(&self.members);
        self.facts.clear();
        self.seen.clear();
    }

    fn quorum(&self) -> QuorumStatus {
        self.shown.clusters[0].quorum.status
    }

    fn node(&self, id: i64) -> &NodeVerdict {
        self.shown.node(&format!("n{id}")).unwrap()
    }

    /// Asserts `quorum: vote vote vote`.
    #[track_caller]
    fn expect(&self, expect: &str) {
        let votes =
            self.shown.nodes.iter().filter_map(|node| Some(node.findings().vote.as_ref()?.state.as_str()));
        let found = format!("{}: {}", self.quorum(), votes.collect::<Vec<_>>().join(" "));
        assert_eq!(found, expect, "{:?}", self.shown.clusters[0].reasons);
    }

    fn sides(&self) -> Vec<String> {
        let sides = self.shown.sides("a").into_iter();
        sides
            .map(|side| {
                format!("{} {}", side.members.iter().map(|it| it.as_str()).collect::<String>(), side.quorum)
            })
            .collect()
    }

    fn failed(&self) -> Vec<&str> {
        let failed = self.shown.nodes.iter().filter(|node| node.findings().is_failed_voter == Some(true));
        failed.map(|node| node.member.name.as_str()).collect()
    }
}

#[test]
fn votes_follow_the_service_and_not_the_agent() {
    let mut world = World::new(3, etcd(), |_| ());
    world.expect("available: voting voting voting");
    world.dead_agents.extend([1, 2, 3]);
    world.run(60);
    world.expect("available: voting voting voting");
    world.dead_agents.clear();
    world.dead_services.insert(3);
    world.run(4);
    world.expect("at_risk: voting voting suspect");
    world.dead_services.insert(2);
    world.run(6);
    world.expect("lost: failing dead dead");
    assert_eq!(world.failed(), ["n2", "n3"]);
    assert!(
        world.shown.clusters[0]
            .reasons
            .contains(&"etcd on n2 is dead: error (from the aggregator)".to_owned())
    );
}

#[test]
fn a_lost_quorum_ends_the_grace_of_the_remaining_members() {
    let mut world =
        World::new(3, json!({"url": "tcp://{address}:2181"}), |world| world.needs_no_majority = true);
    world.dead_services.extend([2, 3]);
    world.run(4);
    world.dead_services.insert(1);
    world.run(2);
    world.expect("lost: dead dead dead");
}

#[test]
fn an_election_loses_no_quorum() {
    let mut world = World::new(3, etcd(), |_| ());
    world.has_no_leader = true;
    world.run(4);
    world.has_no_leader = false;
    world.run(1);
    assert!(!world.seen.contains(&QuorumStatus::Lost));
    world.expect("available: voting voting voting");
}

#[test]
fn a_service_on_loopback_is_unknown_until_an_agent_may_check_it() {
    let mut world = World::new(3, etcd(), |world| world.is_loopback_only = true);
    world.run(30);
    world.expect("unknown: unknown unknown unknown");
    assert!(world.shown.clusters[0].reasons[1].contains("`[remote_checks] allow`"));
    world.agents_allow = true;
    world.run(1);
    world.expect("available: voting voting voting");
    world.dead_agents.insert(1);
    world.dead_services.insert(2);
    world.run(10);
    world.expect("at_risk: unknown dead voting");
    world.dead_agents.extend([2, 3]);
    world.restart();
    world.run(60);
    assert_eq!(world.seen, [QuorumStatus::Unknown].into());
}

#[test]
fn an_agents_own_check_needs_no_allow_list() {
    let mut world =
        World::new(3, json!({"agent_check": "zk"}), |world| world.dead_services.extend([1, 2, 3]));
    world.run(5);
    world.expect("lost: dead dead dead");
}

#[test]
fn a_restart_keeps_addresses_and_still_recognises_dead_members() {
    let mut world = World::new(3, etcd(), |_| ());
    world.dead_agents.extend([1, 2, 3]);
    world.restart();
    world.run(30);
    world.expect("available: voting voting voting");
    world.dead_services.extend([1, 2, 3]);
    world.run(10);
    world.restart();
    world.run(10);
    assert_eq!(world.seen, [QuorumStatus::Lost, QuorumStatus::Unknown].into());
    world.expect("lost: dead dead dead");
}

#[test]
fn a_reload_keeps_votes_and_a_wrong_port_gives_unknown() {
    let mut world = World::new(3, etcd(), |_| ());
    world.seen.clear();
    world.evaluator.configure(config(json!({"preset": "etcd", "for": "9s"})));
    world.run(2);
    assert_eq!(world.seen, [QuorumStatus::Available].into());
    world.evaluator.configure(config(json!({"preset": "etcd", "port": 1})));
    world.run(30);
    world.expect("unknown: unknown unknown unknown");
    world.evaluator.configure(config(Value::Null));
    world.run(1);
    world.expect("available: ");
}

#[test]
fn losing_the_path_to_members_loses_no_quorum() {
    let mut world = World::new(3, etcd(), |_| ());
    world.cut(0, &[2, 3]);
    world.run(20);
    world.expect("at_risk: voting unreachable unreachable");
    world.cut(0, &[1]);
    world.run(60);
    world.expect("unknown: unknown unknown unknown");
    assert!(!world.seen.contains(&QuorumStatus::Lost));
}

#[test]
fn patroni_needs_a_leader_and_no_majority() {
    let mut world = World::new(3, json!({"preset": "patroni"}), |world| world.needs_no_majority = true);
    world.dead_services.insert(1);
    world.run(20);
    world.expect("available: dead voting voting");
    assert_eq!(world.shown.clusters[0].health, Health::Degraded);
    assert!(world.node(2).findings().vote.as_ref().unwrap().is_leader);
    world.has_no_leader = true;
    world.run(20);
    world.expect("lost: dead failing failing");
    assert_eq!(world.failed(), ["n1", "n2", "n3"]);
    world.has_no_leader = false;
    world.dead_services.insert(2);
    world.run(20);
    world.expect("at_risk: dead dead voting");
}

#[test]
fn maintenance_accounts_for_the_member_that_it_leaves_without_quorum() {
    let mut world =
        World::new(2, etcd(), |world| world.members[0].maintenance = Some(Maintenance::default()));
    world.dead_services.insert(1);
    world.run(10);
    world.expect("lost: dead failing");
    assert_eq!(world.failed(), ["n1"]);
}

#[test]
fn probes_distinguish_three_outages_without_delaying_them() {
    for (cuts, agents_allow, expect) in [
        (&[][..], false, Liveness::AgentDead),
        (&[0], true, Liveness::Isolated),
        (&[0], false, Liveness::Down),
        (&[0, 1, 2], true, Liveness::Down),
    ] {
        let mut world = World::new(3, Value::Null, |world| world.agents_allow = agents_allow);
        world.dead_agents.insert(3);
        world.cut(3, cuts);
        let lost = world.now_ms;
        world.run(4);
        for _ in 0..30 {
            let node = world.node(3);
            assert_eq!((node.liveness, node.liveness_detail()), (Liveness::Down, expect), "{cuts:?}");
            assert_eq!(node.since, at(lost + 3500).wall);
            world.run(1);
        }
        assert_eq!(world.quorum() == QuorumStatus::Available, expect == Liveness::Isolated);
    }
}

#[test]
fn reclassification_is_no_transition_and_waits_for_a_reconnect() {
    let mut world = World::new(3, Value::Null, |world| world.agents_allow = true);
    world.dead_agents.insert(3);
    world.cut(3, &[0]);
    world.run(5);
    let since = world.node(3).since;
    world.cuts.clear();
    world.run(25);
    assert_eq!(world.node(3).liveness_detail(), Liveness::Isolated);
    world.run(30);
    assert_eq!(world.node(3).liveness_detail(), Liveness::AgentDead);
    world.cut(3, &[0, 1, 2]);
    world.run(15);
    let node = world.node(3);
    assert_eq!((node.liveness_detail(), node.since, node.flapping), (Liveness::Down, since, false));
    assert_eq!(world.sides(), ["n1n2 available", "n3 lost"]);
}

#[test]
fn a_gateway_is_not_mistaken_for_the_nodes_behind_it() {
    for gateway in [Ipv4Addr::new(10, 0, 0, 9), Ipv4Addr::LOCALHOST] {
        let mut world = World::new(3, etcd(), |world| {
            world.gateway = Some(gateway);
            let attributes = NodeAttributes::new(node_labels([("address", "10.0.0.1")]).unwrap(), None);
            world.members[0] = world.members[0].clone().with_attributes(attributes);
        });
        world.dead_agents.insert(3);
        world.run(5);
        world.expect("at_risk: voting unknown unknown");
        assert_eq!(world.node(3).liveness_detail(), Liveness::Down);
        assert!(world.shown.clusters[0].reasons[1].ends_with("`quorate nodes edit n2 --label address=HOST`"));
    }
}

#[test]
fn probing_is_bounded_in_a_mass_loss() {
    let mut world = World::new(1100, Value::Null, |world| world.agents_allow = true);
    world.dead_agents.extend(1..=1000);
    for _ in 0..40 {
        world.run(1);
        assert!(world.evaluator.probes.exchange.requests.len() <= HOSTS_MAX * (1 + PEERS_MAX));
    }
    assert!(
        world.shown.nodes.iter().filter(|node| node.liveness_detail() == Liveness::AgentDead).count()
            > HOSTS_MAX
    );
}

#[test]
fn a_partition_that_the_aggregator_spans_is_noticed_and_survives_a_restart() {
    let mut world = World::new(3, Value::Null, |world| world.agents_allow = true);
    world.cut(1, &[2, 3]);
    world.run(5);
    assert_eq!(world.sides(), ["n1 lost", "n2n3 available"]);
    assert_eq!((world.quorum(), world.failed()), (QuorumStatus::AtRisk, vec!["n1"]));
    world.restart();
    world.run(1);
    assert_eq!(world.seen, [QuorumStatus::AtRisk].into());
    world.cut(2, &[3]);
    world.run(5);
    world.expect("lost: ");
    world.cuts.clear();
    world.run(6);
    assert_eq!((world.shown.clusters[0].health, world.sides()), (Health::Healthy, vec![]));
}

#[test]
fn a_firewall_between_voters_is_no_partition() {
    let mut world = World::new(3, Value::Null, |world| {
        world.agents_allow = true;
        world.cut(1, &[2, 3]);
    });
    world.run(30);
    assert_eq!((world.shown.clusters[0].health, world.sides()), (Health::Healthy, vec![]));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// Each member has a side, a service and an agent.
    #[test]
    fn quorum_agrees_with_the_service(
        steps in prop::collection::vec(prop::collection::vec((0..2, prop::bool::weighted(0.2), prop::bool::weighted(0.3)), 5), 1..4),
        agents_allow: bool,
    ) {
        let mut world = World::new(5, etcd(), |world| world.agents_allow = agents_allow);
        for step in steps {
            let those = |is: fn(&(i32, bool, bool)) -> bool| (1..).zip(&step).filter(|(_, it)| is(it)).map(|(id, _)| id).collect::<Vec<i64>>();
            world.dead_services = those(|it| it.1).into_iter().collect();
            world.dead_agents = those(|it| it.2).into_iter().collect();
            world.cuts.clear();
            those(|it| it.0 == 0).iter().for_each(|id| world.cut(*id, &those(|it| it.0 == 1)));
            world.run(12);
            let expect = if (1..=5).any(|id| world.accepts_writes(id)) {
                &[QuorumStatus::Available, QuorumStatus::AtRisk][..]
            } else {
                &[QuorumStatus::Lost]
            };
            prop_assert!(expect.contains(&world.quorum()), "{:?}", world.shown.clusters[0]);
        }
    }
}
