//! The boundary between the pure evaluation and the I/O that runs probes.
//!
//! Each sweep asks for every probe that it needs and gets that probe's latest result. Afterwards the driver starts the
//! probes that are new and stops those that were not asked for.

use super::address::Endpoint;
use quorate_common::model::node::NodeId;
use quorate_common::model::time::BootTime;
use quorate_probe::FailureDetail;
use quorate_probe::adapter::View;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// One probe and where it runs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Request {
    /// The agent that runs it; `None` for the aggregator.
    pub(crate) from: Option<NodeId>,
    pub(crate) target: Target,
}

/// What to probe.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    /// The host of a lost node, by TCP. The round keeps an earlier result from counting as a new one.
    Host { endpoint: Endpoint, round: i64 },
    /// The host of another voter, by TCP.
    Link(Endpoint),
    /// A member's service, with its cluster's quorum check or leader check.
    Service {
        cluster: Arc<str>,
        fingerprint: Arc<str>,
        endpoint: Endpoint,
        is_leader_check: bool,
        is_fallback: bool,
    },
    /// A check that the agent's own configuration defines.
    AgentCheck(String),
    /// The view of a member of a service quorum.
    Member { quorum: Arc<str>, fingerprint: Arc<str>, endpoint: Endpoint, has_own_login: bool },
    /// The view from one URL of a check that the agent's own configuration defines.
    AgentView { name: String, index: usize },
}

/// How a probe ended, the most informative first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Status {
    Passed,
    /// The connection was accepted, and the check failed or timed out.
    Failed,
    /// The host refused the connection.
    Refused,
    /// The connection attempt timed out, or there is no route.
    Silent,
    /// It says nothing about the target: a TLS or authentication error, or a name that does not resolve.
    Inconclusive,
    /// The agent did not run it.
    Denied,
}

impl Status {
    /// Whether the target's host responded.
    pub(super) fn is_response(self) -> bool {
        self <= Status::Refused
    }
}

/// The latest result of a probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) status: Status,
    pub(crate) error: Arc<str>,
    pub(crate) failure: FailureDetail,
    /// Set if the target is a view.
    pub(crate) run: Option<Arc<MemberRun>>,
}

/// One attempt to read a view. Its times are on the aggregator's clock.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct MemberRun {
    pub(crate) view: Option<Arc<View>>,
    /// One of `quorate_probe::reason`.
    pub(crate) reason: String,
    /// What the host resolved to.
    pub(crate) address: Option<IpAddr>,
    /// The refresh for which its reader was started; `None` for an agent's own check.
    pub(crate) refresh: Option<u64>,
    pub(crate) url_count: u32,
    /// Distinguishes it from the previous run.
    pub(crate) time_ms: i64,
    pub(crate) began: BootTime,
    pub(crate) arrived: BootTime,
    pub(crate) interval: Duration,
    /// The longest time until the next one arrives.
    pub(crate) period: Duration,
}

impl Outcome {
    pub(super) fn reason(&self) -> &str {
        self.run.as_ref().map_or("", |run| &run.reason)
    }
}

/// The requests of one sweep, and the inputs for it.
#[derive(Debug, Default)]
pub(crate) struct Exchange {
    pub(crate) requests: BTreeSet<Request>,
    pub(crate) outcomes: BTreeMap<Request, Outcome>,
    /// The source address of each node's last session, in this run or an earlier one.
    pub(crate) addresses: BTreeMap<NodeId, IpAddr>,
    /// The quorums in which a member has failed, returned or changed its leader since the last sweep.
    pub(crate) changed_quorums: BTreeSet<Arc<str>>,
    /// The quorums whose readers must start again.
    pub(crate) refreshed_quorums: BTreeSet<Arc<str>>,
}

impl Exchange {
    /// Starts or continues a probe, and returns its latest result.
    pub(super) fn ask(&mut self, from: Option<NodeId>, target: Target) -> Option<Outcome> {
        let request = Request { from, target };
        let outcome = self.outcomes.get(&request).cloned();
        self.requests.insert(request);
        outcome
    }
}
