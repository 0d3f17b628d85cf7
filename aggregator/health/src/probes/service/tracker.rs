//! One service quorum between sweeps. Pure.

use super::expression;
use super::fleet::Fleet;
use super::gather::{Gatherer, Reading};
use super::observe::{Observation, observe, spans_shards};
use super::settle::Timers;
use crate::probes::Sweep;
use crate::probes::exchange::Request;
use crate::probes::quorum_check::ServiceDefinition;
use crate::{EvaluatedNode, ExpressionResult, HealthSnapshot};
use quorate_common::model::cluster::QuorumStatus;
use quorate_common::model::findings::VoteState;
use quorate_common::model::service_quorum::{QuorumMemory, ServiceQuorum, basis};
use quorate_common::model::time::BootTime;
use quorate_probe::adapter::Writes;
use std::sync::Arc;
use std::time::Duration;

/// Results of expressions that are older are not used.
const RESULT_AGE_MAX: Duration = Duration::from_secs(10);
/// A stop waits for the next run of an agent's own check if that has at most this interval.
const AGENT_INTERVAL_MAX: Duration = Duration::from_secs(2);
/// The first results take a sweep to find the members, and a timeout each from the aggregator and the agents.
const START_PERIODS: u32 = 4;

#[derive(Debug)]
pub(super) struct Tracker {
    pub definition: ServiceDefinition,
    /// `None` while its votes follow the preset's health check instead.
    pub published: Option<Arc<ServiceQuorum>>,
    pub requests: Vec<Request>,
    pub results: Option<(Vec<ExpressionResult>, BootTime)>,
    pub wanted_refresh: u64,
    /// The number of the latest refresh that has begun.
    refresh: u64,
    refresh_began: BootTime,
    /// The number of the latest refresh that is complete.
    served_refresh: u64,
    memory: QuorumMemory,
    timers: Timers,
    began: Option<BootTime>,
    /// Whether every member has had a first result.
    is_started: bool,
    /// Whether its votes last followed the preset's health check, in this run or the previous one.
    counts_passes: bool,
    /// Whether views have decided it. It then never returns to the health check, which would hide what they show.
    has_used_views: bool,
}

fn new_memory(definition: &ServiceDefinition) -> QuorumMemory {
    let mut memory = QuorumMemory::default();
    memory.fingerprint = definition.fingerprint.to_string();
    memory
}

impl Tracker {
    pub(super) fn new(definition: ServiceDefinition) -> Tracker {
        let memory = new_memory(&definition);
        Tracker {
            definition,
            published: None,
            requests: Vec::new(),
            results: None,
            wanted_refresh: 0,
            refresh: 0,
            refresh_began: BootTime::default(),
            served_refresh: 0,
            memory,
            timers: Timers::default(),
            began: None,
            is_started: false,
            counts_passes: false,
            has_used_views: false,
        }
    }

    /// What is known about one service does not hold for another.
    pub(super) fn redefined(self, definition: ServiceDefinition) -> Tracker {
        if definition.fingerprint == self.definition.fingerprint {
            return Tracker { definition, ..self };
        }
        Tracker::new(definition)
    }

    pub(super) fn restore(&mut self, snapshot: &HealthSnapshot) {
        let name = &*self.definition.name;
        self.counts_passes = snapshot.declared_basis(name) == Some(basis::CHECK);
        let is_same = |stored: &&ServiceQuorum| {
            stored.name == name && stored.memory.fingerprint == self.memory.fingerprint
        };
        if let Some(stored) = snapshot.service_quorums().find(is_same) {
            self.memory = stored.memory.clone();
            self.has_used_views = !self.memory.peers.is_empty();
            let mut known = ServiceQuorum::default();
            known.sides.clone_from(&stored.sides);
            self.published = Some(Arc::new(known));
        }
    }

    pub(super) fn refresh(&self) -> u64 {
        self.refresh
    }

    /// Whether only a changed report can change it.
    pub(super) fn is_steady(&self) -> bool {
        self.definition.adapter.is_some()
            && self.wanted_refresh == self.served_refresh
            && self.timers.are_idle()
            && self.published.as_ref().is_some_and(|quorum| quorum.is_sound())
    }

    pub(super) fn evaluate(&mut self, fleet: &Fleet<'_>, updates_lag: bool, sweep: &mut Sweep<'_>) {
        // Starting the readers again before they have ended could keep them from ever ending.
        if self.wanted_refresh > self.refresh && self.served_refresh == self.refresh {
            self.refresh = self.wanted_refresh;
            self.refresh_began = sweep.now.boot;
            sweep.exchange.refreshed_quorums.insert(self.definition.name.clone());
        }

        let observation = self.observe(fleet, sweep);
        let before = self.published.take().unwrap_or_default();

        if self.counts_passes {
            return;
        }

        let strays = observation.strays.clone();
        let mut quorum = self.timers.settle(observation, &before, &self.definition, fleet, sweep.now.boot);
        if !quorum.sides.is_empty() {
            self.memory.strays.extend(strays);
        } else if quorum.quorum.status == QuorumStatus::Available {
            self.memory.strays.clear();
        }

        for member in &mut quorum.members {
            // Another shard could stop a node that this one does not know.
            member.is_stable &= !member.node.is_empty() || fleet.foreign.is_empty();

            if !updates_lag && member.lag.is_some() {
                let known = before.members.iter().find(|known| known.name == member.name);
                member.lag = known.and_then(|known| known.lag).or(member.lag);
            }
        }

        quorum.memory = self.memory.clone();
        quorum.rules.refresh = self.served_refresh;
        self.published = Some(if *before == quorum { before } else { Arc::new(quorum) });
    }

    /// The quorum without any grace, once every member has been read.
    pub(super) fn try_once(&mut self, fleet: &Fleet<'_>, sweep: &Sweep<'_>) -> Option<ServiceQuorum> {
        let observation = self.observe(fleet, sweep);
        self.definition.grace = Duration::ZERO;
        let before = ServiceQuorum::default();
        self.is_started
            .then(|| self.timers.settle(observation, &before, &self.definition, fleet, sweep.now.boot))
    }

    fn observe(&mut self, fleet: &Fleet<'_>, sweep: &Sweep<'_>) -> Observation {
        let mut observation =
            self.read_members(fleet, sweep).unwrap_or_else(|| self.read_results(fleet, sweep.now.boot));
        for name in self.definition.config.nodes().iter().filter(|name| fleet.node(name).is_none()) {
            if fleet.foreign.iter().any(|member| member.name.as_str() == name) {
                observation.writes = Writes::Unknown(spans_shards(name));
            } else {
                observation.differences.push(format!("its declared node {name} is not enrolled"));
            }
        }

        let quorum = &mut observation.quorum;
        for node in quorum.members.iter().filter_map(|member| fleet.node(&member.node)) {
            quorum.nodes.insert(node.verdict.member.name.to_string());
            quorum.clusters.insert(node.verdict.member.cluster.to_string());
        }
        observation
    }

    fn read_results(&mut self, fleet: &Fleet<'_>, now: BootTime) -> Observation {
        let results = self.results.as_ref().filter(|(_, began)| now.since(*began) < RESULT_AGE_MAX);
        if results.is_none_or(|(_, began)| *began >= self.refresh_began) {
            self.served_refresh = self.refresh;
        }
        self.counts_passes = false;
        let results = results.map(|(results, _)| &results[..]).unwrap_or_default();
        expression::observe(&self.definition, &fleet.declared(&self.definition), results)
    }

    fn read_members(&mut self, fleet: &Fleet<'_>, sweep: &Sweep<'_>) -> Option<Observation> {
        let adapter = self.definition.adapter?;
        let declared = fleet.declared(&self.definition);
        self.forget_if_replaced(&declared);

        let definition = &self.definition;
        let mut gatherer = Gatherer { definition, fleet, sweep, declared, requests: Vec::new() };
        let mut readings = gatherer.gather(&self.memory);
        for reading in readings.iter().filter(|reading| reading.view.is_some()) {
            if let Some((vantage, _)) = reading.evidence.results.last() {
                self.memory.answered_from.insert(*vantage);
            }
        }

        let began = *self.began.get_or_insert(sweep.now.boot);
        let is_late = sweep.now.boot.since(began) >= definition.config.period().saturating_mul(START_PERIODS);
        let is_pending = !self.is_started && !is_late && readings.iter().any(|reading| reading.is_pending);

        // The first member to respond may be one that has split off.
        let mut memory = self.memory.clone();
        let mut observation = observe(adapter, &mut readings, &mut memory, &mut gatherer);
        if !is_pending {
            self.is_started |= is_late || memory.peers.len() == self.memory.peers.len();
            self.memory = memory;
        }
        if !self.is_started {
            observation.writes = Writes::Unknown("its members have not been read yet".into());
        }

        self.requests = gatherer.requests;
        self.counts_passes = !self.has_used_views && self.must_count_passes(&readings);
        self.has_used_views |= self.is_started && !self.counts_passes && !self.memory.peers.is_empty();
        self.follow_refresh(&readings, &mut observation);
        Some(observation)
    }

    /// With none of its earlier nodes, the section means another cluster, or none.
    fn forget_if_replaced(&mut self, declared: &[&EvaluatedNode]) {
        let has_responded = |node: &&EvaluatedNode| {
            self.memory.nodes.values().any(|name| name == node.verdict.member.name.as_str())
        };
        if !self.memory.nodes.is_empty() && !declared.iter().any(has_responded) {
            self.memory = new_memory(&self.definition);
        }
    }

    /// Whether a declared node can be seen only through the preset's health check.
    fn must_count_passes(&self, readings: &[Reading<'_>]) -> bool {
        let config = &self.definition.config;
        if !config.can_count_passes() {
            return false;
        }

        // A section that worked without a login before an upgrade keeps working.
        let has_never_read = self.counts_passes && self.memory.answered_from.is_empty();
        if has_never_read && !self.definition.has_login() {
            return true;
        }

        let mut is_blind = false;
        for reading in readings.iter().filter(|reading| reading.peer.is_none() && reading.view.is_none()) {
            let failure = reading.failure(&self.memory.answered_from, false);
            // The health check would hide wrong credentials or settings.
            if failure.is_unreadable && config.agent_check().is_none() {
                return false;
            }
            is_blind |= reading.is_unsupported && failure.state == VoteState::Unknown;
        }
        is_blind || has_never_read
    }

    fn follow_refresh(&mut self, readings: &[Reading<'_>], observation: &mut Observation) {
        let runs = readings.iter().flat_map(Reading::outcomes).filter_map(|outcome| outcome.run.as_deref());
        let mut is_served = true;
        let mut slowest = None;
        for run in runs.filter(|run| run.view.is_some()) {
            match run.refresh {
                Some(refresh) => is_served &= refresh == self.refresh,
                None if run.interval <= AGENT_INTERVAL_MAX => is_served &= run.began >= self.refresh_began,
                None => slowest = slowest.max(Some(run.period)),
            }
        }

        if is_served {
            self.served_refresh = self.refresh;
        }

        if let Some(age) = slowest {
            let note =
                format!("its views are up to {age:?} old: set `interval = \"1s\"` in the agents' check");
            observation.quorum.rules.blocker = Some(note.clone());
            observation.quorum.notes.push(note);
        }
    }
}
