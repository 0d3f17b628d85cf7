//! The connection to the aggregator, with every API call that commands make.
//!
//! Protobuf types stay inside this module and `view`, and nothing here prints. Every call has a deadline, except the
//! watch, backup, plan and log streams, where only opening can time out. A method that has moved is called by its
//! deprecated name, which earlier aggregators serve too.

mod alert;
mod backup;
mod cause;
mod dashboard;
mod error;
mod event;
mod evidence;
mod gap;
mod incident;
pub(crate) mod legacy;
mod log;
mod maintenance;
mod map;
mod notice;
mod notify;
mod open;
mod plan;
mod promql;
mod quorum;
mod range;
mod request;
mod rollout;
mod rule;
mod service;
pub(crate) mod setting;
mod shard;
mod silence;
mod stop;
mod target;
mod user;
mod watch;
mod window;

pub(crate) use alert::AlertFilter;
pub(crate) use backup::Backup;
pub(crate) use cause::CauseQuery;
pub(crate) use error::CallError;
pub(crate) use event::{EventFilter, NewEvent};
pub(crate) use gap::GapFilter;
pub(crate) use log::{LogQuery, LogTail};
pub(crate) use maintenance::Reservation;
pub(crate) use notice::NoticeEdit;
pub(crate) use open::OpenError;
pub(crate) use plan::{ExplainQuery, PlanEvent, Planning};
pub(crate) use promql::PromqlQuery;
pub(crate) use quorum::NewQuorum;
pub(crate) use range::{Aggregate, RangeQuery, Resolution};
pub(crate) use request::{AuditFilter, NewToken, NodeSettings, Subject};
pub(crate) use rollout::RolloutSpec;
pub(crate) use silence::NewSilence;
pub(crate) use stop::NewStopDeclaration;
pub(crate) use target::TargetFilter;
pub(crate) use user::RevokeUser;
pub(crate) use watch::Watch;

use crate::config::{Target, Targets};
use crate::view;
use quorate_proto::current::cluster_service_client::ClusterServiceClient;
use quorate_proto::v1;
use quorate_proto::v1::admin_service_client::AdminServiceClient;
use quorate_proto::v1::diagnostic_service_client::DiagnosticServiceClient;
use quorate_proto::v1::query_service_client::QueryServiceClient;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

/// Largest message that is accepted: the full state of a few tens of thousands of nodes.
const MESSAGE_BYTES_MAX: usize = 64 << 20;
/// Page size for the audit log: the aggregator's maximum.
const AUDIT_PAGE: u32 = 1000;
/// Maximum number of pages per list; a million nodes at the largest page size.
const PAGES_MAX: usize = 1000;

/// An open connection. Cheap to clone; clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    channel: Channel,
    limit: Duration,
    /// The effect and the reason, by shard.
    unreachable: Arc<Mutex<BTreeMap<String, (shard::Effect, String)>>>,
    /// The notes of responses that cover only one shard.
    omissions: Arc<Mutex<BTreeSet<String>>>,
}

impl Connection {
    /// Connects with mutual TLS.
    pub(crate) async fn open(target: &Target) -> Result<Connection, OpenError> {
        Connection::open_any(&target.clone().into()).await
    }

    /// Connects to whichever of the aggregators leads.
    pub(crate) async fn open_any(targets: &Targets) -> Result<Connection, OpenError> {
        Ok(Connection::over(open::open(targets).await?, targets.first.timeout))
    }

    /// Wraps an existing channel; `limit` is the timeout for each call.
    pub(crate) fn over(channel: Channel, limit: Duration) -> Connection {
        Connection { channel, limit, unreachable: Arc::default(), omissions: Arc::default() }
    }

    /// The health of one cluster, or of all if the name is empty.
    pub(crate) async fn health(&self, cluster: &str) -> Result<view::HealthReport, CallError> {
        let request = v1::GetHealthRequest { cluster: cluster.to_owned() };
        let answer = self.call("read the health", self.cluster().get_health(self.request(request))).await?;
        self.note_unreachable(&answer.unreachable_shards, shard::Effect::Status);
        Ok(answer.into())
    }

    /// All nodes of one cluster, or of all if the name is empty.
    pub(crate) async fn nodes(&self, cluster: &str) -> Result<view::NodeList, CallError> {
        let mut nodes = Vec::new();
        let mut page_token = String::new();
        for _ in 0..PAGES_MAX {
            let request = v1::ListNodesRequest { cluster: cluster.to_owned(), page_size: 0, page_token };
            let mut page = self.call("list nodes", self.cluster().list_nodes(self.request(request))).await?;
            self.note_unreachable(&page.unreachable_shards, shard::Effect::Status);
            legacy::complete_nodes(&mut page);
            for node in page.nodes {
                let is_unreported = page.unreported_nodes.contains(&node.name);
                let due = page.due.remove(&node.name).map(Into::into);
                nodes.push(view::Node { is_unreported, due, ..node.into() });
            }
            page_token = page.next_page_token;
            if page_token.is_empty() {
                return Ok(view::NodeList { nodes });
            }
        }

        Err(CallError::Answer { action: "list nodes", problem: "has too many pages" })
    }

    /// One node.
    pub(crate) async fn node(&self, name: &str) -> Result<view::NodeDetail, CallError> {
        let request = v1::GetNodeRequest { name: name.to_owned() };
        let answer = self.call("read the node", self.cluster().get_node(self.request(request))).await?;
        let node =
            answer.node.ok_or(CallError::Answer { action: "read the node", problem: "has no node" })?;
        Ok(view::NodeDetail {
            node: view::Node { due: answer.due.map(Into::into), ..node.into() },
            components: all(answer.components),
            resources: all(answer.resources),
            delivery: answer.delivery.map(Into::into),
            identity: answer.identity.map(Into::into),
            gaps_of_day: answer.gaps_of_day,
        })
    }

    /// The state of one cluster or of all, all alerts, and every change from now on.
    pub(crate) async fn watch(&self, cluster: &str) -> Result<Watch, CallError> {
        let request = v1::WatchRequest { cluster: cluster.to_owned() };
        // The streams have no deadline; only opening them can time out.
        let clusters = self.call("watch", self.cluster().watch(request)).await?;
        let alerts = self.call("watch", self.alert().watch_alerts(v1::WatchAlertsRequest {})).await?;
        Ok(Watch { clusters, alerts, received: 0 })
    }

    /// The newest value of every series that a selector matches, `limit` at most.
    pub(crate) async fn latest(&self, selector: &str, limit: u32) -> Result<view::LatestList, CallError> {
        let request = v1::QueryLatestRequest { selector: selector.to_owned(), limit };
        Ok(self.call("query", self.query().query_latest(self.request(request))).await?.into())
    }

    /// The samples of the last seconds of every series that a selector matches, `limit` series at most.
    pub(crate) async fn recent(
        &self,
        selector: &str,
        seconds: u32,
        limit: u32,
    ) -> Result<view::RecentList, CallError> {
        let request = v1::QueryRecentRequest { selector: selector.to_owned(), seconds, limit };
        Ok(self.call("query", self.query().query_recent(self.request(request))).await?.into())
    }

    /// A value for each step of every series that a selector matches.
    pub(crate) async fn range(&self, question: RangeQuery) -> Result<view::RangeResult, CallError> {
        let request = self.request(v1::QueryRangeRequest::from(question));
        let read = async {
            let parts = self.query().query_range(request).await?.into_inner();
            Ok(Response::new(range::whole(parts).await?))
        };
        self.call("query", read).await?.ok_or(CallError::Answer { action: "query", problem: "is incomplete" })
    }

    /// Lists gaps in sample collection.
    pub(crate) async fn gaps(&self, question: &GapFilter) -> Result<view::GapList, CallError> {
        let request = self.request(v1::ListGapsRequest::from(question));
        let answer = self.call("list gaps", self.query().list_gaps(request)).await?;
        self.note_unreachable(&answer.unreachable_shards, shard::Effect::Gaps);
        Ok(answer.into())
    }

    /// The process table of a node; 0 means all rows.
    pub(crate) async fn processes(&self, node: &str, limit: u32) -> Result<view::ProcessList, CallError> {
        let request = v1::ListProcessesRequest { node: node.to_owned(), limit };
        Ok(self.call("list processes", self.query().list_processes(self.request(request))).await?.into())
    }

    /// Fetches a metric's recent full-rate samples from the flight recorder of a node's agent.
    pub(crate) async fn recorder(
        &self,
        node: &str,
        metric: &str,
        seconds: u32,
    ) -> Result<view::RecentList, CallError> {
        let request = v1::ReadRecorderRequest { node: node.to_owned(), metric: metric.to_owned(), seconds };
        let answer =
            self.call("read the recorder", self.query().read_recorder(self.request(request))).await?;
        Ok(view::RecentList { series: all(answer.series), left_out: 0, warnings: Vec::new() })
    }

    /// The aggregator's own status.
    pub(crate) async fn aggregator(&self) -> Result<view::Aggregator, CallError> {
        let mut service = DiagnosticServiceClient::new(self.channel.clone());
        let request = self.request(v1::GetStatusRequest {});
        Ok(self.call("read the aggregator's status", service.get_status(request)).await?.into())
    }

    /// Creates a token.
    pub(crate) async fn create_token(&self, new: NewToken) -> Result<view::CreatedToken, CallError> {
        let request = self.request(v1::CreateTokenRequest::from(new));
        Ok(self.call("create the token", self.admin().create_token(request)).await?.into())
    }

    /// Creates a one-time login link for the web UI.
    pub(crate) async fn web_link(&self) -> Result<view::WebLink, CallError> {
        let request = self.request(v1::CreateWebLinkRequest {});
        Ok(self.call("create the link", self.admin().create_web_link(request)).await?.into())
    }

    /// All tokens.
    pub(crate) async fn tokens(&self) -> Result<view::TokenList, CallError> {
        let request = self.request(v1::ListTokensRequest {});
        Ok(self.call("list tokens", self.admin().list_tokens(request)).await?.into())
    }

    /// Revokes a token, and returns warnings about access that remains.
    pub(crate) async fn revoke_token(&self, id: &str) -> Result<Vec<String>, CallError> {
        let request = self.request(v1::RevokeTokenRequest { token_id: id.to_owned() });
        Ok(self.call("revoke the token", self.admin().revoke_token(request)).await?.warnings)
    }

    /// Revokes a node's access.
    pub(crate) async fn revoke_node(&self, name: &str, reason: &str) -> Result<(), CallError> {
        let request = v1::RevokeNodeRequest { name: name.to_owned(), reason: reason.to_owned() };
        self.call("revoke the node", self.admin().revoke_node(self.request(request))).await.map(drop)
    }

    /// Edits a node, and returns one line per change.
    pub(crate) async fn update_node(
        &self,
        name: &str,
        settings: NodeSettings,
        remove_labels: &[String],
    ) -> Result<Vec<String>, CallError> {
        let request = self.request(settings.update(name, remove_labels));
        Ok(self.call("edit the node", self.admin().update_node(request)).await?.changes)
    }

    /// Removes a node from its cluster.
    pub(crate) async fn forget_node(&self, name: &str) -> Result<(), CallError> {
        let request = self.request(v1::ForgetNodeRequest { name: name.to_owned() });
        self.call("forget the node", self.admin().forget_node(request)).await.map(drop)
    }

    /// Mutes a node's pages for `lasts`, or until maintenance is ended.
    pub(crate) async fn begin_maintenance(
        &self,
        name: &str,
        reason: &str,
        lasts: Option<Duration>,
    ) -> Result<(), CallError> {
        let lasts = lasts.and_then(|lasts| prost_types::Duration::try_from(lasts).ok());
        let name = name.to_owned();
        let reason = reason.to_owned();
        let request = v1::SetMaintenanceRequest { name, maintenance: true, reason, lasts };
        self.call("start maintenance", self.admin().set_maintenance(self.request(request))).await.map(drop)
    }

    /// Unmutes the pages of a node.
    pub(crate) async fn end_maintenance(&self, name: &str, reason: &str) -> Result<(), CallError> {
        let name = name.to_owned();
        let reason = reason.to_owned();
        let request = v1::SetMaintenanceRequest { name, maintenance: false, reason, lasts: None };
        self.call("end maintenance", self.admin().set_maintenance(self.request(request))).await.map(drop)
    }

    /// The newest lines of the audit log, `limit` at most.
    pub(crate) async fn audit(
        &self,
        question: &AuditFilter,
        limit: u32,
    ) -> Result<view::AuditList, CallError> {
        let mut lines: Vec<view::AuditLine> = Vec::new();
        let mut page_token = String::new();
        for _ in 0..PAGES_MAX {
            let left = limit.saturating_sub(u32::try_from(lines.len()).unwrap_or(u32::MAX));
            let request = self.request(question.page(left.min(AUDIT_PAGE), page_token));
            let page = self.call("read the audit log", self.admin().list_audit(request)).await?;
            lines.extend(all(page.lines));
            page_token = page.next_page_token;
            if page_token.is_empty() || lines.len() >= limit as usize {
                return Ok(view::AuditList { lines, more: !page_token.is_empty() });
            }
        }

        Err(CallError::Answer { action: "read the audit log", problem: "has too many pages" })
    }

    /// Temporarily shortens the sampling interval of all of a node's collectors.
    pub(crate) async fn set_rate(&self, node: &str, interval_ms: u32, seconds: u32) -> Result<(), CallError> {
        let node = node.to_owned();
        let collector = String::new();
        let request = self.request(v1::SetRateRequest { node, collector, interval_ms, seconds });
        self.call("set the rate", self.admin().set_rate(request)).await.map(drop)
    }

    fn cluster(&self) -> ClusterServiceClient<Channel> {
        ClusterServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    fn query(&self) -> QueryServiceClient<Channel> {
        QueryServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    fn admin(&self) -> AdminServiceClient<Channel> {
        AdminServiceClient::new(self.channel.clone())
    }

    /// Attaches a deadline, so that the aggregator stops working soon after the client gives up. It is slightly later
    /// than the client's timeout, because tonic also enforces it locally, with a less helpful error.
    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.set_timeout(self.limit + Duration::from_millis(200));
        request
    }

    async fn call<T>(
        &self,
        action: &'static str,
        answer: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, CallError> {
        let late = |_| CallError::Late { action, limit: self.limit };
        let answer = tokio::time::timeout(self.limit, answer).await.map_err(late)?;
        match &answer {
            Ok(response) => self.note_omission(response.metadata()),
            Err(status) if status.code() == tonic::Code::NotFound => self.note_omission(status.metadata()),
            Err(_) => {}
        }
        answer.map(Response::into_inner).map_err(|status| CallError::refused(action, &status))
    }
}

/// Converts a list of messages.
fn all<Message, View: From<Message>>(messages: Vec<Message>) -> Vec<View> {
    messages.into_iter().map(View::from).collect()
}
