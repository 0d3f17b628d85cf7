//! API responses as scripts see them: one serialisable value per message, with the protocol's field names.
//!
//! Status values are those of the model. Absent values stay absent and are never shown as 0 or empty.

mod aggregator;
mod alert;
mod audit;
mod backup;
mod cause;
mod cluster;
mod dashboard;
mod event;
mod evidence;
mod gap;
mod incident;
mod log;
mod map;
mod node;
mod notice;
mod page;
mod pattern;
mod plan;
mod promql;
mod quorum;
mod range;
mod rollout;
mod rule;
mod safety;
mod series;
mod service;
mod target;
mod token;
mod user;
mod window;
mod wire;

pub(crate) use aggregator::{
    Aggregator, Certificate, Configuration, CorruptFile, Lease, Limit, Listener, ShardStatus, Standby,
    StoredHistory,
};
pub(crate) use alert::{Alert, AlertChange, AlertDetail, AlertList, AlertsChanges, AlertsState, Threshold};
pub(crate) use audit::{AuditLine, AuditList};
pub(crate) use backup::{BackupBegin, BackupFile, BackupPart};
pub(crate) use cause::{CauseCandidate, CauseRanking, ErrorPattern};
pub(crate) use cluster::{
    Changes, ClusterHealth, FullState, HealthReport, Link, Quorum, Side, Transition, Vote, WatchEvent,
};
pub(crate) use dashboard::{Dashboard, DashboardDetail, DashboardList};
pub(crate) use event::{ChangeEvent, EventList};
pub(crate) use evidence::{Bottleneck, PerformanceAnalysis, Snapshot};
pub(crate) use gap::{Gap, GapList};
pub(crate) use incident::{Incident, IncidentList};
pub(crate) use log::{LogGap, LogLine, LogPage, LogStreamList, LogWarning, LogWarningKind};
pub(crate) use map::{DependencyMap, MapEdge, MapVertex};
pub(crate) use node::{
    Delivery, Due, Node, NodeDetail, NodeIdentity, NodeList, Process, ProcessList, ResourceUsage,
};
pub(crate) use notice::{Notice, NoticeList};
pub(crate) use page::{DeadPage, Receiver, ReceiverList, Silence, SilenceList};
pub(crate) use pattern::LogPatternList;
pub(crate) use plan::{Explanation, Plan, PlanRow, PlanTotals, PlannedAlert, Reason};
pub(crate) use promql::{PromqlRange, PromqlResult, PromqlSeries};
pub(crate) use quorum::{QuorumCheck, QuorumList, QuorumMember, ServiceQuorum, UncheckedService};
pub(crate) use range::{RangeResult, RangeSeries};
pub(crate) use rollout::{PlannedNode, Rollout, RolloutList, RolloutPlan, RolloutTurn};
pub(crate) use rule::{Rule, RuleDetail, RuleList};
pub(crate) use safety::{Safety, StopDeclaration, StopDeclarationList};
pub(crate) use series::{LatestList, LatestSeries, Number, RecentList, RecentSeries, Sample, series_name};
pub(crate) use service::{
    CheckDefinition, CheckList, HeartbeatToken, Outage, OutageList, ResponseTime, Service, ServiceDetail,
    ServiceList, Uptime,
};
pub(crate) use target::{Target, TargetList};
pub(crate) use token::{CreatedToken, Join, Token, TokenList, WebLink};
pub(crate) use user::{Invitation, Revocation, User, UserList};
pub(crate) use window::{MaintenanceWindow, MaintenanceWindowList};
pub(crate) use wire::{FromWire, stamp};

use quorate_common::model::time::WallTime;
use serde::{Serialize, Serializer};
use std::fmt;
use std::time::Duration;

/// A timestamp, written as RFC 3339 in UTC with milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp(pub WallTime);

impl Stamp {
    /// A whole second since the Unix epoch.
    #[cfg(test)]
    pub fn from_secs(seconds: i64) -> Stamp {
        Stamp(WallTime(seconds.saturating_mul(1_000_000_000)))
    }

    /// The timestamp `span` earlier.
    pub fn before(self, span: Duration) -> Stamp {
        let nanoseconds = i64::try_from(span.as_nanos()).unwrap_or(i64::MAX);
        Stamp(WallTime(self.0.0.saturating_sub(nanoseconds)))
    }

    /// The timestamp `span` later.
    pub fn after(self, span: Duration) -> Stamp {
        let nanoseconds = i64::try_from(span.as_nanos()).unwrap_or(i64::MAX);
        Stamp(WallTime(self.0.0.saturating_add(nanoseconds)))
    }

    /// The time of day, `hh:mm:ss.mmm` in UTC.
    pub fn time_of_day(self) -> String {
        let text = self.to_string();
        text.split_once('T').map(|(_, time)| time.trim_end_matches('Z').to_owned()).unwrap_or(text)
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for Stamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
