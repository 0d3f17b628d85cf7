//! What an operator expects of a pair, given the injected faults.

use super::{Episode, Fault};
use crate::simulation::database::Database;
use quorate_common::model::alert::AlertState;
use quorate_db::Lease;
use quorate_notify::page::{Kind, Page};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct PairOracle {
    /// The aggregator that committed in each term.
    writers: BTreeMap<u64, usize>,
    /// The nodes whose outage the receiver has learnt of.
    reported: BTreeSet<String>,
    /// The ids of the alerts in durable firing notifications, with the number of terms at that time.
    open: BTreeMap<Arc<str>, usize>,
    /// The kinds of events that occurred.
    pub events: BTreeSet<&'static str>,
}

impl PairOracle {
    pub(super) fn check_takeover(
        &mut self,
        lease: Option<&Lease>,
        episode: &Episode,
        ms: u64,
    ) -> Result<(), String> {
        let Some(lease) = lease else { return Ok(()) };
        self.events.insert("takeover");
        let is_healthy = ms < episode.during.start || episode.fault == Fault::DatabaseRestart;
        if lease.is_expired && !is_healthy { Ok(()) } else { Err("a healthy leader was deposed".to_owned()) }
    }

    pub(super) fn check_commit(&mut self, host: usize, term: u64, database: &Database) -> Result<(), String> {
        if *self.writers.entry(term).or_insert(host) != host
            || self.writers.range(term + 1..).next().is_some()
        {
            return Err(format!("two leaders committed in term {term}"));
        }
        let is_gapless = database.transitions.iter().zip(1..).all(|(transition, seq)| transition.seq == seq);
        if is_gapless { Ok(()) } else { Err("the transitions of two leaders are mixed".to_owned()) }
    }

    pub(super) fn receive(
        &mut self,
        page: &Page,
        is_superseded: bool,
        could_know: bool,
        episode: &Episode,
        ms: u64,
    ) -> Result<(), String> {
        if is_superseded && (could_know || page.is_durable) {
            return Err("a former leader notified".to_owned());
        }
        self.events.extend((!page.is_durable).then_some("not durable"));
        // One that is cut off from the database sees its agents leave, and cannot know why.
        let alerts = page.alerts.iter().filter(|_| !is_superseded);
        for alert in alerts.filter(|alert| alert.labels.get("alertname") == "NodeDown") {
            let node = alert.labels.get("node");
            if alert.state == AlertState::Resolved {
                if episode.node_down.contains(&ms) {
                    return Err(format!("{node} is resolved during its outage"));
                }
                let has_moved = self.open.remove(&alert.id).is_some_and(|terms| terms < self.writers.len());
                self.events.extend(has_moved.then_some("resolved by a later leader"));
            } else if node != format!("n{}", episode.node) || ms < episode.node_down.start {
                return Err(format!("false NodeDown {node}"));
            } else if page.kind == Kind::Firing {
                self.reported.insert(node.to_owned());
                if page.is_durable && !self.open.is_empty() {
                    return Err(format!("the notification about {node} was repeated"));
                }
                self.open.extend(page.is_durable.then(|| (alert.id.clone(), self.writers.len())));
            }
        }
        Ok(())
    }

    pub(super) fn check_reported(&self, episode: &Episode, ms: u64) -> Result<(), String> {
        let within_ms = match episode.fault {
            Fault::DatabaseRestart => 8_000,
            Fault::Handover => 10_000,
            Fault::Kill | Fault::Partition => 20_000,
            // A leader that resumes just in time has the ordinary grace.
            Fault::Pause => 23_000,
        };
        let is_due = ms >= episode.during.start.max(episode.node_down.start) + within_ms;
        let is_missed = is_due && !self.reported.contains(&format!("n{}", episode.node));
        if is_missed { Err("the node's outage is not reported".to_owned()) } else { Ok(()) }
    }

    pub(super) fn check_resolved(&self) -> Result<(), String> {
        if self.open.is_empty() { Ok(()) } else { Err(format!("never resolved: {:?}", self.open)) }
    }
}
