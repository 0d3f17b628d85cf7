//! Simulated agents, and the aggregator's real health evaluation, alerting and dispatcher, wired without tasks or I/O.
//!
//! A restart rebuilds the health evaluator from the stored node states. Alerts and the dispatcher are carried over
//! unchanged: their own simulations cover crashes. A takeover loads everything from the database.

use super::database::{Database, Write};
use super::scenario::{NodeState, Scenario, State, TICK_MS};
use quorate_alerting::active_alerts::ActiveAlerts;
use quorate_alerting::condition::ConditionEvaluator;
use quorate_alerting::engine::rules::{Rules, is_mass_loss, terms};
use quorate_alerting::eval::{ClusterContext, EvalContext};
use quorate_alerting::state::Moment;
use quorate_alerting::state_history::{Entry, HealthRecord};
use quorate_alerting::worker::{EvalOptions, RuleOutput, evaluate};
use quorate_common::model::node::{Maintenance, Member, MemberRole, NodeId};
use quorate_common::model::session::ByeReason;
use quorate_common::model::stream::{StreamEnd, StreamEvent};
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_health::{HealthEvaluator, NodeFacts, previous_states};
use quorate_notify::dispatcher::Dispatcher;
use quorate_notify::mute::MuteInputs;
use quorate_notify::page::Page;
use quorate_notify::receiver::Receipt;
use quorate_notify::routing::RoutingConfig;
use quorate_notify::silence::Silence;
use quorate_rules::{Rule, RuleSet};
use quorate_tsdb::db::Db;
use std::sync::Arc;
use std::time::Duration;

/// The aggregator closes a silent stream after this long.
const KEEPALIVE_MS: u64 = 10_000;

#[derive(Default)]
struct Agent {
    has_session: bool,
    /// The process that opened the session has ended behind a cut link.
    is_orphaned: bool,
    silent_ms: u64,
    dialling_ms: u64,
    facts: NodeFacts,
}

pub(crate) struct Monitor {
    members: Vec<Member>,
    agents: Vec<Agent>,
    /// `None` while the aggregator is down.
    health: Option<HealthEvaluator>,
    stored: Vec<Entry>,
    picture: HealthRecord,
    world: Option<Arc<ClusterContext>>,
    rules: Rules,
    store: Db,
    alerts: ActiveAlerts,
    pager: Dispatcher,
    uptime_ms: u64,
    /// The difference between the times that consecutive agents take to connect.
    stagger_ms: u64,
    /// The start grace after a takeover.
    reconnect: Option<Duration>,
    /// The newest health state has not been written.
    is_unwritten: bool,
}

/// The database and the lease, for one tick.
pub(crate) struct Store<'a> {
    /// Returns whether the write succeeded.
    pub commit: &'a mut dyn FnMut(Write<'_>) -> bool,
    pub may_notify: bool,
}

pub(crate) fn clock(ms: u64) -> Now {
    let ns = (86_400_000 + ms) * 1_000_000;
    Now { boot: BootTime(ns), wall: WallTime(ns.cast_signed()) }
}

fn routing(routes: &str) -> Arc<RoutingConfig> {
    let text = format!("{routes}[receiver.team]\npages_per_minute_max = 1000");
    Arc::new(RoutingConfig::from_config(&toml::from_str(&text).unwrap()).unwrap())
}

impl Agent {
    /// What the aggregator sees of this agent in one tick. Agents differ in their phase and in how fast they reconnect.
    fn tick(&mut self, state: &NodeState, place: u64, stagger_ms: u64, ms: u64) -> Option<StreamEvent> {
        let is_reachable = state.is_running() && !state.is_cut;
        if !self.has_session {
            self.dialling_ms = if is_reachable { self.dialling_ms + TICK_MS } else { 0 };
            if self.dialling_ms <= place * stagger_ms {
                return None;
            }
            self.beat(ms);
            (self.has_session, self.is_orphaned, self.dialling_ms, self.silent_ms) = (true, false, 0, 0);
            return Some(StreamEvent::Opened { boot_id: [1; 16], facts: Arc::default() });
        }
        self.silent_ms = if state.is_cut { self.silent_ms + TICK_MS } else { 0 };
        self.is_orphaned |= state.is_cut && !state.is_running();
        let end = match () {
            () if state.is_cut => (self.silent_ms >= KEEPALIVE_MS).then_some(StreamEnd::Silent),
            () if state.is_killed || self.is_orphaned => Some(StreamEnd::Lost),
            () => state.is_stopped.then_some(StreamEnd::Bye(ByeReason::Stop)),
        };
        if end.is_none() && is_reachable && (ms / TICK_MS + place).is_multiple_of(4) {
            self.beat(ms);
        }
        self.has_session = end.is_none();
        end.map(StreamEvent::Ended)
    }

    fn beat(&mut self, ms: u64) {
        self.facts.last_frame = Some(clock(ms));
        self.facts.frames += 1;
    }
}

impl Monitor {
    pub(crate) fn new(scenario: &Scenario, rules: &RuleSet) -> Monitor {
        let member = |at: usize| Member {
            id: NodeId(at as i64),
            name: format!("n{at}").parse().unwrap(),
            cluster: "c".into(),
            role: if scenario.observer == Some(at) { MemberRole::Observer } else { MemberRole::Voter },
            zone: None,
            weight: 1,
            maintenance: None,
            barred: None,
        };
        Monitor {
            members: (0..scenario.nodes).map(member).collect(),
            agents: Vec::new(),
            health: None,
            stored: Vec::new(),
            picture: HealthRecord::default(),
            world: None,
            rules: Rules::new(rules, 1, clock(0).wall),
            store: Db::default(),
            alerts: ActiveAlerts::default(),
            pager: Dispatcher::new(Default::default(), routing(""), clock(0).wall),
            uptime_ms: 0,
            stagger_ms: TICK_MS,
            reconnect: None,
            is_unwritten: false,
        }
    }

    /// A new leader. Its frequent reminders make sure that a paused one has something to send.
    pub(crate) fn take_over(
        nodes: usize,
        rules: &RuleSet,
        database: &Database,
        reconnect: Option<Duration>,
        ms: u64,
    ) -> Monitor {
        let routing = routing("[[route]]\nname = 'all'\nreceivers = ['team']\nreminders = ['15s']\n");
        let mut pager = Dispatcher::new(database.pages.clone(), routing, clock(ms).wall);
        pager.process(&database.transitions);
        Monitor {
            stored: database.health.clone(),
            alerts: ActiveAlerts::restore(database.mark, database.alerts.values().cloned().collect()),
            pager,
            uptime_ms: database.mark.own_ms,
            stagger_ms: 0,
            reconnect,
            ..Monitor::new(&Scenario::without_faults(nodes), rules)
        }
    }

    /// Advances by one tick, and returns the notifications that the receiver gets.
    pub(crate) fn tick(&mut self, state: &State, ms: u64) -> Vec<Page> {
        self.tick_with(state, &mut Store { commit: &mut |_| true, may_notify: true }, ms)
    }

    /// Like [`Monitor::tick`], for a leader.
    pub(crate) fn tick_with(&mut self, state: &State, store: &mut Store<'_>, ms: u64) -> Vec<Page> {
        if !state.is_aggregator_up {
            (self.health, self.world) = (None, None);
            return Vec::new();
        }
        self.uptime_ms += TICK_MS;
        let now = Moment { own_ms: self.uptime_ms, at: clock(ms).wall };
        let has_changed = self.sweep(state, ms);
        if has_changed || self.is_unwritten {
            self.write_health(store);
        }
        if has_changed || ms.is_multiple_of(5_000) {
            self.rules.on_verdicts.clone().iter().for_each(|rule| self.evaluate(rule, now));
        }
        if ms.is_multiple_of(15_000) {
            self.rules.on_history.clone().iter().for_each(|(rule, _)| self.evaluate(rule, now));
        }
        if has_changed || ms.is_multiple_of(1_000) { self.notify(state, store, now) } else { Vec::new() }
    }

    fn start(&mut self, ms: u64) -> HealthEvaluator {
        self.agents = self.members.iter().map(|_| Agent::default()).collect();
        self.picture = HealthRecord::default();
        self.stored.iter().for_each(|entry| self.picture.set(entry));
        let previous = previous_states(&self.picture.snapshot(clock(ms).wall), []);
        let health = HealthEvaluator::new(Default::default(), clock(ms));
        let mut health = health.resume(previous).after_takeover(self.reconnect);
        health.declare(&self.members);
        health
    }

    /// Whether the state of a node or of the cluster has changed.
    fn sweep(&mut self, state: &State, ms: u64) -> bool {
        let mut health = self.health.take().unwrap_or_else(|| self.start(ms));
        for (at, node) in state.nodes.iter().enumerate() {
            if self.members[at].maintenance.is_some() != node.in_maintenance {
                self.members[at].maintenance = node.in_maintenance.then(Maintenance::default);
                health.declare(&self.members);
            }
            if let Some(event) = self.agents[at].tick(node, at as u64, self.stagger_ms, ms) {
                health.observe(self.members[at].id, event, clock(ms));
            }
        }
        let snapshot = health.sweep(&|node| Some(self.agents[node.0 as usize].facts.clone()), clock(ms));
        self.health = Some(health);
        let has_changed =
            self.world.as_ref().is_none_or(|world| world.snapshot.revision != snapshot.revision);
        if has_changed {
            self.world = Some(Arc::new(ClusterContext::new(Arc::new(snapshot))));
        }
        has_changed
    }

    fn write_health(&mut self, store: &mut Store<'_>) {
        let mut picture = self.picture.clone();
        let entries = picture.follow(&self.world.as_ref().unwrap().snapshot).unwrap();
        self.is_unwritten = !(store.commit)(Write::Health(&entries));
        if !self.is_unwritten {
            self.picture = picture;
            self.stored.extend(entries);
        }
    }

    fn evaluate(&mut self, rule: &Rule, now: Moment) {
        let world = self.world.as_ref().unwrap();
        let context = EvalContext { world, store: &self.store, at_ms: now.at.as_millis(), made: &[] };
        let options = EvalOptions { limit: 0, external: &self.rules.external };
        let Ok(RuleOutput::Alerts(drafts, evaluation)) = evaluate((rule, &[]), context, options, &|| None)
        else {
            panic!("{} cannot be evaluated", rule.name);
        };
        let verdicts = ConditionEvaluator { sight: &evaluation, world, is_mass_loss: is_mass_loss(rule) };
        verdicts.apply(&mut self.alerts, (&rule.id, terms(rule)), drafts, now);
    }

    fn notify(&mut self, state: &State, store: &mut Store<'_>, now: Moment) -> Vec<Page> {
        self.alerts.pass(now);
        if let Some(batch) = self.alerts.journal.take(now) {
            let is_written = (store.commit)(Write::Alerts(&batch));
            self.alerts.journal.settle(is_written);
            self.pager.process(if is_written { &batch.transitions } else { &[] });
        }
        self.pager.process_uncommitted(&self.alerts.journal.news(now).unkept);
        self.pager.set_lapsed(Arc::new(self.alerts.lapsed()));
        self.pager.set_damped(Arc::new(self.alerts.damped(now)));
        let (quiet, mut received) = (self.quiet(state), Vec::new());
        loop {
            self.pager.advance(&quiet, now.at);
            if let Some(batch) = self.pager.take() {
                self.pager.settle((store.commit)(Write::Pages(&batch)));
            }
            let pages = if store.may_notify { self.pager.send(now.at) } else { Vec::new() };
            if pages.is_empty() {
                return received;
            }
            for (number, page) in pages {
                self.pager.answer(number, Ok(Receipt::default()), now.at);
                received.push(page);
            }
        }
    }

    fn quiet(&self, state: &State) -> MuteInputs {
        let nodes = || self.members.iter().zip(&state.nodes);
        let silenced =
            nodes().filter(|(_, node)| node.is_silenced).map(|(member, _)| format!("node={}", member.name));
        let silences =
            silenced.chain(state.is_cluster_silenced.then(|| "cluster=c".to_owned())).map(|matcher| {
                Silence {
                    id: matcher.as_str().into(),
                    matchers: vec![matcher.parse().unwrap()],
                    from: WallTime(0),
                    until: WallTime(i64::MAX),
                    by: "operator".into(),
                    comment: "".into(),
                }
            });
        let in_maintenance =
            nodes().filter(|(_, node)| node.in_maintenance).map(|(member, _)| member.name.as_str().into());
        MuteInputs { silences: silences.collect(), nodes: Arc::new(in_maintenance.collect()) }
    }
}
