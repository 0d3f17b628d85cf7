//! What the decisions about rollouts rest on, at one moment.

use super::proof::Proof;
use quorate_common::model::time::WallTime;
use quorate_common::terminal::text::abridge;
use quorate_proto::current::StepOutcome;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// After a start or a takeover, hosts and agents get this long to reconnect.
const RECONNECT_S: u32 = 60;
/// A host that has not polled for this long is absent.
pub(super) const PRESENCE_S: u32 = 45;

/// A node, and the rollout of one of its guards; `None` for its service.
pub(super) type HostKey = (String, Option<String>);

#[derive(Default)]
pub(super) struct World {
    pub now: WallTime,
    /// When this aggregator began to lead.
    pub started: WallTime,
    pub nodes: HashMap<String, NodeFacts>,
    /// The last poll of each host that is present.
    pub hosts: HashMap<HostKey, Arc<HostReport>>,
    /// By step ID.
    pub proofs: HashMap<String, Proof>,
}

#[derive(Default)]
pub(super) struct NodeFacts {
    pub is_up: bool,
    pub cluster: Arc<str>,
    pub cluster_size: usize,
    pub zone: Option<Arc<str>>,
    pub leads: Vec<Leadership>,
}

pub(super) struct Leadership {
    /// Its name, or a floating address.
    pub quorum: String,
    pub kind: String,
    /// Whether a switchover can pick a node that has had its turn.
    pub chooses_successor: bool,
    /// The nodes of the quorum.
    pub members: Vec<String>,
}

/// A host's poll. Its texts are bounded and cleaned.
#[derive(Clone, Debug, Default)]
pub(super) struct HostReport {
    pub at: WallTime,
    /// The rollout of a guard.
    pub guard: Option<String>,
    /// Each with whether it may reboot.
    pub actions: BTreeMap<String, bool>,
    pub switchovers: Vec<String>,
    pub problem: String,
    pub step_id: String,
    pub outcome: StepOutcome,
    pub output: String,
    pub wants_reboot: bool,
    pub wants_finish: bool,
}

/// Followers come first. Last are the leaders that cannot choose their successor, when any will do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    has_random_successor: bool,
    pub leaderships: usize,
}

impl HostReport {
    pub(super) fn is_busy(&self) -> bool {
        !self.step_id.is_empty() && self.outcome == StepOutcome::Unspecified
    }
}

impl World {
    pub(super) fn is_settled(&self) -> bool {
        self.now >= later(self.started, RECONNECT_S)
    }

    /// A deadline from before this aggregator's start gets no grace: the state may be that of a backup.
    pub(super) fn is_past(&self, deadline: WallTime) -> bool {
        self.now > deadline && (self.is_settled() || deadline < self.started)
    }

    pub(super) fn leads(&self, node: &str) -> &[Leadership] {
        self.nodes.get(node).map_or(&[], |facts| &facts.leads)
    }

    pub(super) fn rank(&self, node: &str) -> Rank {
        let leads = self.leads(node);
        Rank { has_random_successor: leads.iter().any(|it| !it.chooses_successor), leaderships: leads.len() }
    }

    pub(super) fn zone(&self, node: &str) -> Option<&str> {
        self.nodes.get(node)?.zone.as_deref()
    }

    pub(super) fn cluster(&self, node: &str) -> &str {
        self.nodes.get(node).map_or("", |facts| &facts.cluster)
    }

    pub(super) fn service(&self, node: &str) -> Option<&HostReport> {
        self.hosts.get(&(node.to_owned(), None)).map(Arc::as_ref)
    }
}

/// Why a host cannot run an action.
pub(super) fn why_unable(host: Option<&HostReport>, action: &str) -> Option<String> {
    let Some(host) = host else {
        return Some(
            "its rollout service does not answer: run `sudo quorate-agent rollout enable` there".to_owned(),
        );
    };

    if !host.problem.is_empty() {
        return Some(host.problem.clone());
    }
    if host.guard.is_none() && !host.actions.contains_key(action) {
        let known = abridge(host.actions.keys().cloned(), 5).join(", ");
        return Some(format!("it has no action `{action}` in /etc/quorate/rollout.toml, only {known}"));
    }
    None
}

pub(super) fn later(time: WallTime, seconds: u32) -> WallTime {
    WallTime(time.0.saturating_add(i64::from(seconds) * 1_000_000_000))
}
