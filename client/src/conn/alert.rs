//! Alert requests.

use super::{CallError, Connection, PAGES_MAX, all};
use crate::view::{self, FromWire, Stamp, stamp};
use quorate_common::model::alert::{AlertState, Severity};
use quorate_proto::convert::timestamp;
use quorate_proto::current::alert_service_client::AlertServiceClient;
use quorate_proto::{current, v1};
use std::time::Duration;
use tonic::transport::Channel;

/// Page size: the aggregator's maximum.
const PAGE: u32 = 1000;

/// An alert filter; empty fields match everything.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct AlertFilter {
    /// In one of these states; empty for all unresolved alerts.
    pub states: Vec<AlertState>,
    /// Of one of these severities.
    pub severities: Vec<Severity>,
    /// The rule ID.
    pub rule: String,
    /// With all these labels.
    pub labels: Vec<(String, String)>,
    /// Started at or after this time.
    pub start: Option<Stamp>,
    /// Started before this time.
    pub end: Option<Stamp>,
    /// Maximum number of alerts.
    pub limit: u32,
}

impl AlertFilter {
    fn page(&self, page_size: u32, page_token: String) -> v1::ListAlertsRequest {
        v1::ListAlertsRequest {
            states: self.states.iter().map(|state| v1::AlertState::from(*state).into()).collect(),
            severities: self.severities.iter().map(|one| v1::Severity::from(*one).into()).collect(),
            rule: self.rule.clone(),
            labels: self.labels.iter().cloned().collect(),
            start: self.start.map(|start| timestamp(start.0)),
            end: self.end.map(|end| timestamp(end.0)),
            page_size,
            page_token,
        }
    }
}

impl Connection {
    /// Lists matching alerts, most recently started first.
    pub(crate) async fn alerts(&self, question: &AlertFilter) -> Result<view::AlertList, CallError> {
        let action = "list alerts";
        let mut alerts = Vec::new();
        let mut page_token = String::new();
        for _ in 0..PAGES_MAX {
            let left = question.limit.saturating_sub(u32::try_from(alerts.len()).unwrap_or(u32::MAX));
            let request = self.request(question.page(left.min(PAGE), page_token));
            let page = self.call(action, self.alert().list_alerts(request)).await?;
            self.note_unreachable(&page.unreachable_shards, super::shard::Effect::Alerts);
            alerts.extend(all::<_, view::Alert>(page.alerts));
            page_token = page.next_page_token;
            if page_token.is_empty() || alerts.len() >= question.limit as usize {
                return Ok(view::AlertList { alerts, more: !page_token.is_empty() });
            }
        }

        Err(CallError::Answer { action, problem: "has too many pages" })
    }

    /// One alert with its history.
    pub(crate) async fn alert_detail(&self, id: &str) -> Result<view::AlertDetail, CallError> {
        let action = "read the alert";
        let request = self.request(v1::GetAlertRequest { alert_id: id.to_owned() });
        let found = self.call(action, self.alert().get_alert(request)).await?;
        let request = self.request(v1::GetAlertHistoryRequest { alert_id: id.to_owned() });
        let history = self.call(action, self.alert().get_alert_history(request)).await?;

        let context = found.system_alert.and_then(|system| system.context);
        let recovery = context.and_then(|context| context.estimated_recovery_time);
        Ok(view::AlertDetail {
            alert: whole(action, found.alert)?,
            history: all(history.changes),
            threshold: found.metric_alert.map(Into::into),
            estimated_recovery_time: FromWire::from_wire(recovery),
            evidence: all(found.evidence),
        })
    }

    /// Acknowledges an alert for `lasts`, or until it resolves.
    pub(crate) async fn acknowledge(
        &self,
        id: &str,
        message: &str,
        lasts: Option<Duration>,
    ) -> Result<view::Alert, CallError> {
        let mut request = current::AcknowledgeAlertRequest::default();
        request.alert_id = id.to_owned();
        request.message = message.to_owned();
        request.lasts = lasts.and_then(|lasts| lasts.try_into().ok());
        let action = "acknowledge the alert";
        whole(action, self.call(action, self.alert().acknowledge_alert(self.request(request))).await?.alert)
    }

    /// Resolves an alert manually.
    pub(crate) async fn resolve(&self, id: &str, message: &str) -> Result<view::Alert, CallError> {
        let mut request = current::ResolveAlertRequest::default();
        request.alert_id = id.to_owned();
        request.message = message.to_owned();
        let action = "resolve the alert";
        whole(action, self.call(action, self.alert().resolve_alert(self.request(request))).await?.alert)
    }

    pub(super) fn alert(&self) -> AlertServiceClient<Channel> {
        AlertServiceClient::new(self.channel.clone()).max_decoding_message_size(super::MESSAGE_BYTES_MAX)
    }
}

fn whole(action: &'static str, alert: Option<current::Alert>) -> Result<view::Alert, CallError> {
    alert.map(Into::into).ok_or(CallError::Answer { action, problem: "has no alert" })
}

impl From<current::AlertChange> for view::AlertChange {
    fn from(message: current::AlertChange) -> Self {
        let ack = message.alert.and_then(|alert| alert.ack);
        let ack = if message.change == "acknowledged" { ack } else { None };
        let (by, text) = ack.map(|ack| (ack.acknowledged_by, ack.ack_message)).unwrap_or_default();
        view::AlertChange {
            at: stamp(message.at),
            change: message.change,
            by: FromWire::from_wire(by),
            message: FromWire::from_wire(text),
        }
    }
}
