//! The released forms of an alert, whose acknowledgement has no field for the person.

use crate::dto::alert::{AlertResponse, text, text_if};
use crate::grpc::alert::convert::{alert_message, change_message};
use crate::grpc::alert::watch::AlertSource;
use crate::grpc::watch::WatchSource;
use quorate_alerting::engine::AlertSnapshot;
use quorate_alerting::{Ack, Alert, ON_BEHALF_OF, Transition};
use quorate_common::model::alert::{AlertState, Ending, Severity};
use quorate_common::model::time::WallTime;
use quorate_proto::current::recode;
use quorate_proto::v1;
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;
use utoipa::ToSchema;

#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
#[serde(remote = "Self")]
pub struct AlertRecord {
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    pub state: &'static str,
    #[serde(rename = "activeAt", serialize_with = "text")]
    #[schema(value_type = String)]
    pub active_at: WallTime,
    pub value: String,
    pub id: String,
    pub name: String,
    pub rule: String,
    #[schema(value_type = String)]
    pub status: AlertState,
    #[schema(value_type = String)]
    pub severity: Severity,
    pub severity_label: String,
    #[serde(serialize_with = "text_if", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub fired_at: Option<WallTime>,
    #[serde(serialize_with = "text_if", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub resolved_at: Option<WallTime>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub ending: Option<Ending>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ack: Option<AlertAck>,
    pub stale: bool,
    pub flapping: bool,
}

#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct AlertAck {
    pub alert_id: String,
    pub acknowledged_by: String,
    pub ack_message: String,
    pub auto_ack: bool,
    #[serde(serialize_with = "text")]
    #[schema(value_type = String)]
    pub timestamp: WallTime,
    #[serde(serialize_with = "text_if", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub until: Option<WallTime>,
}

/// Adds `ack.on_behalf_of`, which the released [`AlertAck`] has no field for.
impl Serialize for AlertRecord {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let Some(person) = self.annotations.get(ON_BEHALF_OF) else {
            return AlertRecord::serialize(self, to);
        };
        if self.ack.is_none() {
            return AlertRecord::serialize(self, to);
        }

        let record = AlertRecord::serialize(self, serde_json::value::Serializer);
        let mut record = record.map_err(serde::ser::Error::custom)?;
        record["ack"]["on_behalf_of"] = person.as_str().into();
        record.serialize(to)
    }
}

impl From<&Alert> for AlertRecord {
    fn from(alert: &Alert) -> AlertRecord {
        let response = AlertResponse::from(alert);
        AlertRecord {
            labels: response.labels,
            annotations: response.annotations,
            state: response.state,
            active_at: response.active_at,
            value: response.value,
            id: response.id,
            name: response.name,
            rule: response.rule,
            status: response.status,
            severity: response.severity,
            severity_label: response.severity_label,
            fired_at: response.fired_at,
            resolved_at: response.resolved_at,
            ending: response.ending,
            stale: response.stale,
            flapping: response.flapping,
            ack: alert.ack.as_ref().map(|ack| AlertAck::of(&alert.id, ack)),
        }
    }
}

impl AlertAck {
    /// Converts the acknowledgement of the alert with this id.
    pub fn of(id: &str, ack: &Ack) -> AlertAck {
        AlertAck {
            alert_id: id.to_owned(),
            acknowledged_by: ack.by.to_string(),
            ack_message: ack.message.to_string(),
            auto_ack: ack.is_auto,
            timestamp: ack.at,
            until: ack.until,
        }
    }
}

#[doc(hidden)]
#[inline]
pub fn alert(alert: &Alert) -> v1::Alert {
    recode(&alert_message(alert))
}

#[doc(hidden)]
#[inline]
pub fn change(transition: &Transition) -> v1::AlertChange {
    recode(&change_message(transition))
}

#[doc(hidden)]
pub struct AlertWatch(AlertSource);

impl AlertWatch {
    /// Follows the engine's published snapshots.
    pub fn new(shown: watch::Receiver<Arc<AlertSnapshot>>) -> AlertWatch {
        AlertWatch(AlertSource::new(shown))
    }
}

impl WatchSource for AlertWatch {
    type Message = v1::WatchAlertsResponse;

    async fn changed(&mut self) -> bool {
        self.0.changed().await
    }

    fn take(&mut self) -> Option<u64> {
        self.0.take()
    }

    #[inline]
    fn full(&self, missed: u64) -> v1::WatchAlertsResponse {
        recode(&self.0.full(missed))
    }

    #[inline]
    fn changes(&self) -> Option<v1::WatchAlertsResponse> {
        self.0.changes().map(|changes| recode(&changes))
    }
}
