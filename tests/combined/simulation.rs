//! The driver for simulated time: simulated agents and services around the aggregator's real components.
//!
//! What exists only in the programs is left to [`crate::processes`]: the agent's disk, the forms of a heartbeat, the
//! defaults of `--replace` and PostgreSQL. Here a bad reload and a full disk set the gauges that report them, and a
//! failover is a restart with the other host's samples and logs.

mod agent;
mod aggregator;

use crate::run::{Answers, Driver, Membership, run};
use crate::scenario::{
    CHECK_INTERVAL_S, JOB, Kind, NODES, Name, ROUND_S, SERVICES, Scenario, Setup, TEAMS, cluster_of, is_voter,
};
use agent::Agent;
use aggregator::{Aggregator, Host, notify_settings};
use quorate_aggregator::config::AggregatorConfig;
use quorate_alerting::request::NewAck;
use quorate_checks::JobRun;
use quorate_common::clock::Clock;
use quorate_common::model::label::Labels;
use quorate_common::model::node::{Maintenance, MemberRole};
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_identity::registry::{Declaration, NodeEdit, Registry, Subject};
use quorate_notify::silence::Silence;
use quorate_notify::stored::{Definitions, RECEIVER};
use quorate_probe::{CheckReport, RunResult, State, reason};
use quorate_tests::programs;
use quorate_tests::sink::{Sink, Turn, always};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

const OPERATOR: &str = "operator";
/// The interval of health evaluation.
const TICK_MS: u64 = 250;
const EPOCH_MS: u64 = 1_800_000_000_000;

#[tokio::test]
async fn failures_are_paged_and_resolved_and_uptime_is_true() {
    let mut records = Vec::new();
    for seed in crate::seeds(quorate_common::seeds::count(3, 48)) {
        let (mut scenario, dir) = (Scenario::new(seed, ROUND_S), tempfile::tempdir().unwrap());
        scenario.events.retain(|it| !it.kind.needs_postgres());
        let receiver = Sink::web(None, always(Turn::status(200))).await;
        let mut simulation = Simulation::start(dir.path(), scenario.setup, &receiver).await;
        records.push(run(scenario, &mut simulation, &receiver).await);
    }
    let due = crate::assert_correct(&records);
    if records.len() < 3 {
        return;
    }
    let slowest = records.iter().filter(|record| record.setup.sampling_s == 60);
    let due_at_60_s: Vec<_> = slowest.flat_map(|record| crate::oracle::check(record).due).collect();
    for alert in ["NodeDown", "CpuUsageHigh"] {
        let is_due = NODES.iter().any(|node| due_at_60_s.contains(&(alert, node)));
        assert!(is_due, "no scenario required {alert} at 60 s sampling");
    }
    for alert in ["ErrorLines", crate::conditions::FINDING_ALERT] {
        assert!(NODES.iter().any(|node| due.contains(&(alert, node))), "no scenario required {alert}");
    }
    let [shop, cart] = SERVICES;
    let required = [
        ("ServiceDown", shop),
        ("ServiceDown", JOB),
        ("ServiceDegraded", cart),
        ("QuorumLost", "db"),
        ("ReloadFailed", ""),
        ("HistoryNotDurable", ""),
    ];
    let missing: Vec<_> = required.iter().filter(|pair| !due.contains(pair)).collect();
    assert!(missing.is_empty(), "no scenario required {missing:?}");
}

/// Milliseconds since the start.
#[derive(Default)]
struct SimulatedClock(AtomicU64);

impl Clock for SimulatedClock {
    fn now(&self) -> Now {
        let ns = (EPOCH_MS + self.0.load(Relaxed)) * 1_000_000;
        Now { boot: BootTime(ns), wall: WallTime(ns.cast_signed()) }
    }
}

struct Simulation {
    clock: Arc<SimulatedClock>,
    config: AggregatorConfig,
    /// The first one leads, or will next.
    hosts: Vec<Host>,
    aggregator: Option<Aggregator>,
    agents: Vec<Agent>,
    /// The events that have begun and not ended.
    active: Vec<Kind>,
    /// IDs by matcher.
    silences: BTreeMap<String, Arc<str>>,
    stored: Definitions,
    dead_receiver: Sink,
}

impl Simulation {
    async fn start(dir: &Path, setup: Setup, receiver: &Sink) -> Simulation {
        let file = crate::configuration::write(dir, setup, receiver, &programs!().aggregator, "").await;
        let mut config: AggregatorConfig = toml::from_str(&std::fs::read_to_string(file).unwrap()).unwrap();
        config.state_dir = dir.into();
        let clock = Arc::<SimulatedClock>::default();
        let hosts: Vec<Host> = (0..=u8::from(setup.is_pair)).map(|_| Host::default()).collect();
        let stored = Definitions::default();
        let mut aggregator = Aggregator::start(&config, &stored, &hosts[0], clock.clone(), None).await;
        let mut agents = Vec::new();
        for node in NODES {
            enrol(&aggregator.registry, node, TEAMS[0], false, clock.now().wall).await;
            agents.push(Agent::new(aggregator.member(node).id, node, setup.sampling_s));
        }
        for service in SERVICES {
            put_check(&mut aggregator, service, TEAMS[0]).await;
        }
        put_check(&mut aggregator, JOB, TEAMS[0]).await;
        aggregator.checks.heartbeat(JOB, &JobRun::default()).await.unwrap();
        let (active, silences) = Default::default();
        let dead_receiver = Sink::web(None, always(Turn::status(503))).await;
        Simulation {
            clock,
            config,
            hosts,
            aggregator: Some(aggregator),
            agents,
            active,
            silences,
            stored,
            dead_receiver,
        }
    }

    async fn restart(&mut self, is_crash: bool, is_down: bool) {
        if is_down {
            // The staleness markers need a later timestamp than the last samples.
            self.clock.0.fetch_add(1, Relaxed);
            let stopped = self.aggregator.take().unwrap().stop(is_crash).await;
            self.agents.iter_mut().for_each(Agent::disconnect);
            self.hosts.rotate_left(1);
            self.hosts[0].previous = Some(stopped);
        } else {
            let takeover = (self.hosts.len() > 1).then(|| std::time::Duration::from_secs(11));
            self.aggregator = Some(
                Aggregator::start(&self.config, &self.stored, &self.hosts[0], self.clock.clone(), takeover)
                    .await,
            );
        }
    }

    /// Reports the runs of checks that end in this second.
    fn run_checks(&self, aggregator: &Aggregator) {
        let runs = self.now() / CHECK_INTERVAL_S;
        for (id, settings) in aggregator.endpoints().filter(|_| self.now().is_multiple_of(CHECK_INTERVAL_S)) {
            let Some(service) = SERVICES.into_iter().find(|name| *name == settings.service) else { continue };
            let has_failed = self.active.contains(&Kind::ServiceDown(service))
                || (self.active.contains(&Kind::ServiceFlaky(service)) && runs.is_multiple_of(2));
            let (result, state, reason) = match has_failed {
                true => (RunResult::Fail, State::Down, reason::STATUS),
                false => (RunResult::Pass, State::Up, ""),
            };
            let report = CheckReport {
                result: Some(result),
                state: Some(state),
                reason: reason.into(),
                message: reason.into(),
                runs: runs.into(),
                time_ms: self.clock.now().wall.as_millis(),
                ..settings.clone()
            };
            aggregator.reports.set(id, &report);
        }
    }

    async fn operate(&mut self, kind: Kind, is_on: bool) {
        let (Some(aggregator), now) = (&mut self.aggregator, self.clock.now().wall) else { return };
        let (registry, notify) = (&aggregator.registry, &aggregator.notify);
        match kind {
            Kind::JobFails(_) => {
                aggregator.checks.heartbeat(JOB, &JobRun::new(is_on, None, "")).await.unwrap();
            }
            Kind::Silence(label, value) if is_on => {
                let matcher = format!("{label}={value}");
                let (matchers, until) = (vec![matcher.parse().unwrap()], WallTime(now.0 + 3_600_000_000_000));
                let silence = Silence {
                    id: "".into(),
                    matchers,
                    from: now,
                    until,
                    by: OPERATOR.into(),
                    comment: "".into(),
                };
                self.silences.insert(matcher, notify.silence(silence, false, now).await.unwrap());
            }
            Kind::Silence(label, value) => {
                notify.end_silence(&self.silences[&format!("{label}={value}")], now).await.unwrap();
            }
            Kind::Maintenance(node) => {
                let maintenance = is_on.then(Maintenance::default);
                registry.set_maintenance((OPERATOR, ""), node, maintenance.as_ref(), now).await.unwrap();
            }
            Kind::EditNode(node) => {
                let mut edit = NodeEdit::default();
                edit.labels.insert("team".into(), TEAMS[1].into());
                registry.update_node(OPERATOR, node, &edit, now).await.unwrap();
            }
            Kind::Replace(node) => {
                let member = aggregator.member(node);
                enrol(registry, node, member.labels().get("team").unwrap(), true, now).await;
            }
            Kind::EditCheck(service) => put_check(aggregator, service, TEAMS[1]).await,
            Kind::DeadReceiver => {
                self.stored = Definitions::default();
                if is_on {
                    let url = format!("http://{}/", self.dead_receiver.address);
                    self.stored.insert(RECEIVER, "dead", json!({"type": "webhook", "url": url}).to_string());
                }
                notify.set(notify_settings(&self.config.notify, &self.stored));
            }
            Kind::BadReload => aggregator.is_reload_good = Some(!is_on),
            _ => {}
        }
    }
}

impl Driver for Simulation {
    fn now(&self) -> u32 {
        (self.clock.0.load(Relaxed) / 1_000) as u32
    }

    async fn advance(&mut self) {
        for _ in 0..1_000 / TICK_MS {
            let ms = (self.clock.0.load(Relaxed) / TICK_MS + 1) * TICK_MS;
            self.clock.0.store(ms, Relaxed);
            for agent in &mut self.agents {
                agent.tick(&self.active, self.aggregator.as_mut(), ms, self.clock.now()).await;
            }
            self.aggregator.iter_mut().for_each(|aggregator| aggregator.sweep(&self.agents));
        }
        self.aggregator.iter().for_each(|aggregator| self.run_checks(aggregator));
        if let Some(aggregator) = &mut self.aggregator {
            aggregator.set_disk_full(self.active.contains(&Kind::AggregatorDiskFull));
            aggregator.step().await;
        }
    }

    async fn apply(&mut self, kind: Kind, is_on: bool) -> Result<(), String> {
        self.active.retain(|other| *other != kind);
        self.active.extend(Some(kind).filter(|kind| is_on && !kind.is_instant()));
        match kind {
            Kind::AggregatorDown { is_crash } => self.restart(is_crash, is_on).await,
            _ => self.operate(kind, is_on).await,
        }
        Ok(())
    }

    async fn acknowledge(&mut self, alert_id: &str) -> Result<(), String> {
        let aggregator = self.aggregator.as_mut().unwrap();
        let (alerts, ack) = (aggregator.alerts.clone(), NewAck { by: OPERATOR.into(), ..NewAck::default() });
        aggregator
            .serve(alerts.acknowledge(alert_id, &ack))
            .await
            .map(drop)
            .map_err(|error| error.to_string())
    }

    async fn answers(&mut self) -> Answers {
        let aggregator = self.aggregator.as_ref().unwrap();
        let membership = |node: Name| {
            let member = aggregator.member(node);
            let team = member.labels().get("team").unwrap_or_default().to_owned();
            let is_voter = member.role == MemberRole::Voter;
            (node.to_owned(), Membership { cluster: member.cluster.to_string(), is_voter, team })
        };
        Answers { uptime: aggregator.uptime().await, nodes: NODES.map(membership).into() }
    }
}

async fn enrol(registry: &Registry, node: Name, team: &str, replace: bool, now: WallTime) {
    let role = if is_voter(node) { MemberRole::Voter } else { MemberRole::Observer };
    let declaration = Declaration { cluster: cluster_of(node).into(), role, zone: None, weight: 1, replace };
    let (subject, labels) = (Subject::Node(node.into(), declaration), Labels::new([("team", team)]).unwrap());
    let token = registry.create_labelled_token(OPERATOR, (&subject, &labels), None, now).await.unwrap();
    let key = quorate_common::tls::sha256(token.id.as_bytes());
    registry.redeem_token((&token.id, &token.secret), &key, now).await.unwrap();
}

async fn put_check(aggregator: &mut Aggregator, name: Name, team: Name) {
    let (url, interval_s) = match name {
        JOB => ("push:".to_owned(), 3_600),
        _ => (format!("http://{name}.invalid/"), CHECK_INTERVAL_S),
    };
    let keys =
        json!({"name": name, "url": url, "interval": format!("{interval_s}s"), "labels": {"team": team}});
    let checks = aggregator.checks.clone();
    aggregator.serve(checks.put(OPERATOR, keys.as_object().unwrap().clone(), false)).await.unwrap();
}
