//! The boundary between the pure evaluation and the I/O that runs probes.
//!
//! Each sweep asks for every probe that it needs and gets that probe's latest result. Afterwards the driver starts the
//! probes that are new and stops those that were not asked for.

use super::address::Endpoint;
use quorate_common::model::node::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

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
}

/// The requests of one sweep, and the inputs for it.
#[derive(Debug, Default)]
pub(crate) struct Exchange {
    pub(crate) requests: BTreeSet<Request>,
    pub(crate) outcomes: BTreeMap<Request, Outcome>,
    /// The source address of each node's last session, in this run or an earlier one.
    pub(crate) addresses: BTreeMap<NodeId, IpAddr>,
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
