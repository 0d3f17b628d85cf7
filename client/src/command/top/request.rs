//! What the state asks of the aggregator, and the responses.

use crate::conn::LogQuery;
use crate::view::{
    Aggregator, Alert, AlertDetail, AlertList, CauseRanking, LogPage, ProcessList, PromqlResult,
    ServiceDetail, ServiceList, SilenceList, Stamp,
};
use std::time::Duration;

/// One call. It replaces the call in flight for the same slot, unless it is an action.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Request {
    pub slot: Slot,
    pub scope: Scope,
    pub call: Call,
}

/// The part of the state that a request fills.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Slot {
    /// The aggregator's clock and uptime; also the heartbeat.
    Status,
    /// A group of metric rows for the current node.
    Metrics(usize),
    /// A group of metric rows for the node lists.
    Columns(usize),
    Processes,
    Services,
    Uptime,
    /// The selected service.
    Service,
    /// The selected alert.
    Alert,
    /// The ranked causes of the alert that the view leads with.
    Cause,
    AlertHistory,
    Silences,
    /// Nodes, clusters and services from stored series.
    Past,
    /// Transitions from stored series.
    Events,
    /// The log lines before those held.
    OlderLogs,
    /// An acknowledgement or a resolution.
    Action,
}

/// What a request is about. A response is dropped if the user has moved on to another scope.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Scope {
    /// The node, service or alert, if any.
    pub subject: String,
    /// The time shown; `None` when live.
    pub at: Option<Stamp>,
    /// Counts reconnects and manual refreshes.
    pub reload: u64,
}

/// An API call with its arguments.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Call {
    Status,
    Instant {
        expr: String,
        at: Stamp,
    },
    Range {
        expr: String,
        start: Stamp,
        end: Stamp,
        step: Duration,
    },
    Processes(String),
    Services {
        with_uptime: bool,
    },
    Service(String),
    Alert(String),
    Cause {
        id: String,
        at: Option<Stamp>,
    },
    Silences,
    Logs(LogQuery),
    /// The most recent alerts that started before a time.
    Alerts {
        before: Stamp,
        limit: u32,
    },
    Act {
        action: Action,
        id: String,
        message: String,
    },
}

/// A change to an alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Acknowledge,
    Resolve,
}

/// The result of a successful call.
#[derive(Clone, Debug)]
pub(crate) enum Response {
    Status(Box<Aggregator>),
    Series(PromqlResult),
    Processes(ProcessList),
    Services(ServiceList),
    Service(Box<ServiceDetail>),
    Alert(Box<AlertDetail>),
    /// `None` from an older aggregator.
    Cause(Option<Box<CauseRanking>>),
    Alerts(AlertList),
    Silences(SilenceList),
    Logs(LogPage),
    Changed(Box<Alert>),
}
