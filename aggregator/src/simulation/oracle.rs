//! What an operator expects of the notifications, given the true state of the cluster.

use super::scenario::{NodeState, REPAIRED_MS, Scenario, State, TICK_MS};
use quorate_alerting::Alert;
use quorate_common::model::alert::AlertState;
use quorate_notify::page::Page;
use std::collections::{BTreeMap, BTreeSet};

/// A crash or a cut link must be reported within this time.
const DETECT_MS: u64 = 5_000;
const STOP_GRACE_MS: u64 = 180_000;
/// No notification is required for this long after the aggregator starts.
const START_GRACE_MS: u64 = 15_000;
/// The time that an agent needs to reconnect once the aggregator is reachable.
const RECONNECT_MS: u64 = 3_000;
const OWN_INTERVAL_MS: u64 = 15_000;
/// The user's `for`, two rule intervals, and the time for which a mass loss leaves nodes unknown.
const OWN_RULE_MS: u64 = 60_000 + 2 * OWN_INTERVAL_MS + 35_000;
/// The `for` of the rule and the group wait, after the outage was detected.
const RISK_MS: u64 = 30_000;
const NEVER_CONNECTED_MS: u64 = 900_000;

/// The recent past of one node. Times count only while the aggregator runs.
#[derive(Clone, Copy, Default)]
struct Track {
    /// Continuous downtime, excluding the startup grace period.
    out_ms: u64,
    /// Continuous time since it recovered.
    back_ms: u64,
    /// Neither silenced nor in maintenance.
    unmuted_ms: u64,
    /// When the outage began for the user's rule, which can miss a return between two evaluations.
    sampled_from_ms: u64,
    /// The current or last outage. A return that is too short to be noticed does not end it.
    outage: Outage,
}

#[derive(Clone, Copy, Default)]
struct Outage {
    began_ms: u64,
    had_stop: bool,
    /// The aggregator cannot have seen only a clean stop.
    had_crash: bool,
    /// Another node was down at the same time.
    was_shared: bool,
}

pub(crate) struct Oracle {
    observer: Option<usize>,
    nodes: Vec<Track>,
    uptime_ms: u64,
    /// For how long the quorum has been lost, or one failure from it, by an outage that is neither planned nor silenced.
    lost_ms: u64,
    risk_ms: u64,
    /// For how long a warning about the node that was not started has been due.
    unstarted_ms: u64,
    /// What the receiver believes to be firing, by alert name and node, with the description.
    open: BTreeMap<(String, String), String>,
    seen: BTreeSet<String>,
}

fn count(ms: &mut u64, holds: bool) {
    *ms = if holds { *ms + TICK_MS } else { 0 };
}

impl Oracle {
    pub(crate) fn new(scenario: &Scenario) -> Oracle {
        Oracle {
            observer: scenario.observer,
            nodes: vec![Track { back_ms: 60_000, ..Track::default() }; scenario.nodes],
            uptime_ms: 0,
            lost_ms: 0,
            risk_ms: 0,
            unstarted_ms: 0,
            open: BTreeMap::new(),
            seen: BTreeSet::new(),
        }
    }

    pub(crate) fn has_seen(&self, name: &str) -> bool {
        self.seen.contains(name)
    }

    /// Checks one tick's notifications against the true state.
    pub(crate) fn check(&mut self, state: &State, pages: &[Page], ms: u64) -> Result<(), String> {
        self.follow(state, ms);
        for alert in pages.iter().flat_map(|page| &page.alerts) {
            self.receive(alert, state, ms)?;
        }
        if self.uptime_ms > START_GRACE_MS + DETECT_MS { self.check_reported() } else { Ok(()) }
    }

    pub(crate) fn finish(self) -> Result<Oracle, String> {
        if self.open.is_empty() { Ok(self) } else { Err(format!("never resolved: {:?}", self.open.keys())) }
    }

    fn follow(&mut self, state: &State, ms: u64) {
        count(&mut self.uptime_ms, state.is_aggregator_up);
        let is_watching = self.uptime_ms > START_GRACE_MS;
        let is_shared = state
            .nodes
            .iter()
            .zip(&self.nodes)
            .filter(|(node, track)| node.is_out() || track.back_ms < RECONNECT_MS)
            .count()
            > 1;
        for (track, node) in self.nodes.iter_mut().zip(&state.nodes) {
            count(&mut track.unmuted_ms, !node.is_silenced && !node.in_maintenance);
            if !node.is_out() {
                track.out_ms = 0;
                track.back_ms += if state.is_aggregator_up { TICK_MS } else { 0 };
                continue;
            }
            if track.back_ms >= RECONNECT_MS + DETECT_MS {
                track.outage =
                    Outage { began_ms: ms, had_crash: self.uptime_ms < RECONNECT_MS, ..Outage::default() };
            }
            if track.back_ms >= RECONNECT_MS + DETECT_MS + OWN_INTERVAL_MS {
                track.sampled_from_ms = ms;
            }
            track.back_ms = 0;
            track.out_ms += if is_watching { TICK_MS } else { 0 };
            track.outage.had_stop |= node.is_stopped;
            track.outage.had_crash |= node.is_killed || node.is_cut || self.uptime_ms < RECONNECT_MS;
            track.outage.was_shared |= is_shared;
        }
        let need = self.voters(state).count() / 2 + 1;
        let maybe_alive = self.voters(state).filter(|(_, track)| track.out_ms <= DETECT_MS).count();
        let alive = self.voters(state).filter(|(node, _)| !node.is_out() && !node.is_unstarted).count();
        let is_unplanned =
            self.voters(state).any(|(node, track)| track.out_ms > DETECT_MS && !node.in_maintenance);
        let is_due = is_watching && is_unplanned && !state.is_cluster_silenced;
        count(&mut self.lost_ms, is_due && maybe_alive < need);
        count(&mut self.risk_ms, is_due && alive == need);
        let is_overdue = state.nodes.iter().any(|node| node.is_unstarted) && ms > NEVER_CONNECTED_MS;
        count(&mut self.unstarted_ms, is_watching && is_overdue && !state.is_cluster_silenced);
    }

    fn voters<'a>(&'a self, state: &'a State) -> impl Iterator<Item = (&'a NodeState, &'a Track)> {
        let all = state.nodes.iter().zip(&self.nodes).enumerate();
        all.filter(|(at, _)| self.observer != Some(*at)).map(|(_, node)| node)
    }

    fn receive(&mut self, alert: &Alert, state: &State, ms: u64) -> Result<(), String> {
        let (name, node) = (alert.labels.get("alertname"), alert.labels.get("node"));
        let key = (name.to_owned(), node.to_owned());
        let track = node.strip_prefix('n').map(|at| self.nodes[at.parse::<usize>().unwrap()]);
        if alert.state == AlertState::Resolved {
            self.open.remove(&key);
            let is_early = name.starts_with("Node") && track.is_some_and(|track| track.out_ms > DETECT_MS);
            return if is_early {
                Err(format!("{name} {node} is resolved during the outage"))
            } else {
                Ok(())
            };
        }
        let description = alert.annotations.iter().find(|(name, _)| &**name == "description");
        if self.open.insert(key, description.map(|(_, text)| text.to_string()).unwrap_or_default()).is_some()
        {
            return Ok(());
        }
        self.seen.insert(name.to_owned());
        let is_true = match track {
            Some(track) => track.unmuted_ms > 0 && is_true_of_node(name, &track, ms),
            None => !state.is_cluster_silenced && self.is_true_of_cluster(name, state, ms),
        };
        if is_true { Ok(()) } else { Err(format!("false {name} {node}")) }
    }

    fn is_true_of_cluster(&self, name: &str, state: &State, ms: u64) -> bool {
        let is_out = |track: &Track| track.back_ms <= RECONNECT_MS + DETECT_MS;
        let out: Vec<_> = self.voters(state).filter(|(_, track)| is_out(track)).collect();
        let is_unplanned = out.iter().any(|(node, _)| !node.in_maintenance);
        let voters = self.voters(state).count();
        let (need, unstarted) = (voters / 2 + 1, state.nodes.iter().filter(|node| node.is_unstarted).count());
        match name {
            "NodesNeverConnected" => (NEVER_CONNECTED_MS..REPAIRED_MS + RECONNECT_MS).contains(&ms),
            "MassLoss" => self
                .nodes
                .iter()
                .any(|track| is_out(track) && track.outage.was_shared && track.outage.had_crash),
            "QuorumLost" => voters - out.len() < need && (is_unplanned || out.len() > 1),
            _ => voters - out.len() - unstarted <= need && is_unplanned,
        }
    }

    fn is_open(&self, name: &str, node: &str) -> bool {
        self.open.contains_key(&(name.to_owned(), node.to_owned()))
    }

    fn check_reported(&self) -> Result<(), String> {
        let is_mass_loss = self.is_open("MassLoss", "");
        for (at, track) in
            self.nodes.iter().enumerate().filter(|(_, track)| track.out_ms > 0 && track.unmuted_ms > 2_000)
        {
            let node = format!("n{at}");
            let grace_ms = if track.outage.had_stop { STOP_GRACE_MS + DETECT_MS } else { 0 };
            let is_reported = self.is_open("NodeDown", &node)
                || self.is_open("NodeStopped", &node)
                || (is_mass_loss && track.outage.was_shared);
            if track.out_ms > grace_ms + DETECT_MS && !is_reported {
                return Err(format!("{node}'s outage is not reported"));
            }
            if track.out_ms > OWN_RULE_MS && !self.is_open("InstanceDown", &node) {
                return Err(format!("`up == 0` did not report {node}"));
            }
        }
        let is_loss_reported = is_mass_loss || self.is_open("QuorumLost", "");
        if self.lost_ms > DETECT_MS && !is_loss_reported {
            return Err("the lost quorum is not reported".to_owned());
        }
        let is_risk_reported = self.is_open("QuorumAtRisk", "")
            || self.open.values().any(|text| text.contains("will lose quorum"));
        if self.risk_ms > RISK_MS && !is_risk_reported && !is_loss_reported {
            return Err("the risk to the quorum is not reported".to_owned());
        }
        if self.unstarted_ms > 45_000 && !self.is_open("NodesNeverConnected", "") {
            return Err("the node that never connected is not reported".to_owned());
        }
        Ok(())
    }
}

fn is_true_of_node(name: &str, track: &Track, ms: u64) -> bool {
    let lasted_ms = ms - track.outage.began_ms;
    match name {
        "NodeDown" => track.back_ms <= RECONNECT_MS && track.outage.had_crash,
        "NodeStopped" => track.back_ms <= RECONNECT_MS && lasted_ms >= STOP_GRACE_MS,
        _ => track.back_ms <= RECONNECT_MS + OWN_INTERVAL_MS && ms - track.sampled_from_ms >= 60_000,
    }
}
