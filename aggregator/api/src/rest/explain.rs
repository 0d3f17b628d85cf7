//! The explain endpoint: why a notification was or was not sent.

use super::Rest;
use super::alert::moment;
use super::error_schemas::{CommonErrors, LookupErrors};
use super::extract::Query;
use crate::dto::alert::{text, text_if};
use crate::grpc::alert::unexplained;
use crate::http::envelope::{Failure, Success};
use axum::extract::State;
use quorate_analysis::explain::{ExplainQuery, Explanation, Reason};
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Selects what to explain.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ExplainParams {
    /// Rule id or name.
    pub rule: Option<String>,
    /// Alert id, as an alternative to `rule`.
    pub alert: Option<String>,
    /// The affected node.
    pub node: Option<String>,
    /// Time to explain. Default: when the alert fired, or now.
    pub at: Option<String>,
}

/// Explains why a notification was or was not sent.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct ExplanationRecord {
    /// Rule id.
    pub rule: String,
    /// Labels of the alert or series.
    pub labels: BTreeMap<String, String>,
    /// Alert id; empty if there was no alert.
    pub alert_id: String,
    /// The time that is explained.
    #[serde(serialize_with = "text")]
    #[schema(value_type = String)]
    pub at: WallTime,
    /// `told`, `muted`, `waiting`, `undelivered`, `unrouted`, `fired`, `pending`, `quiet`, `unknown` or `absent`.
    pub outcome: &'static str,
    /// One-line summary of the outcome.
    pub summary: String,
    /// Reasons in chronological order.
    pub reasons: Vec<ReasonRecord>,
}

/// One step of an explanation.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct ReasonRecord {
    /// Pipeline stage: `rule`, `condition`, `node`, `for`, `alert`, `route`, `mute` or `page`.
    pub stage: &'static str,
    /// Effect on the alert: `pass`, `stop`, `wait`, `unknown` or `note`.
    pub mark: &'static str,
    /// Time, if the reason is an event.
    #[serde(serialize_with = "text_if", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub at: Option<WallTime>,
    /// One-line description.
    pub text: String,
    /// What to change to get a different outcome; empty if nothing would.
    pub change: String,
}

/// Explains why a notification was or was not sent at a given time.
#[utoipa::path(get, path = "/api/v1/explain", tag = "alerts", operation_id = "explain_alert", params(ExplainParams),
    responses((status = 200, body = Success<ExplanationRecord>), CommonErrors, LookupErrors))]
pub(crate) async fn get(
    State(rest): State<Rest>,
    Query(asked): Query<ExplainParams>,
) -> Result<Success<ExplanationRecord>, Failure> {
    let ExplainParams { rule, alert, node, at } = asked;
    let question = ExplainQuery {
        alert: alert.unwrap_or_default(),
        rule: rule.unwrap_or_default(),
        labels: node.map(|node| ("node".to_owned(), node)).into_iter().collect(),
        at: moment("at", at.as_deref())?,
    };
    let explained = rest.archive.explain(question).await;
    let explained = explained.map_err(|error| Failure::new(unexplained(&error).into(), chain(&error)))?;
    Ok(Success::of(record(explained)))
}

fn record(explanation: Explanation) -> ExplanationRecord {
    let reason = |reason: Reason| {
        let Reason { stage, mark, at, text, change } = reason;
        ReasonRecord { stage: stage.as_str(), mark: mark.as_str(), at, text, change }
    };
    let labels = explanation.labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
    ExplanationRecord {
        rule: explanation.rule.to_string(),
        labels: labels.collect(),
        alert_id: explanation.alert.to_string(),
        at: explanation.at,
        outcome: explanation.outcome.as_str(),
        summary: explanation.summary,
        reasons: explanation.reasons.into_iter().map(reason).collect(),
    }
}
