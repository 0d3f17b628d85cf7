//! Alert endpoints: list (in Prometheus' format, with extra fields), create, acknowledge and resolve.

use super::Rest;
use super::cluster::NoParams;
use super::error_schemas::{CommonErrors, LookupErrors, MutationErrors};
use super::extract::{Body, Path, Query, limit};
use super::hostname::resolve;
use crate::dto::alert::{AlertEscalation, AlertResponse, MetricAlert, SystemAlert};
use crate::dto::evidence::of_alert;
use crate::dto::evidence::record::SnapshotRecord;
use crate::grpc::alert::pagination::{ACTIVE, behind, token};
use crate::grpc::alert::{STATS_NS, kind};
use crate::http::envelope::{Failure, Success};
use crate::prometheus::time::parse_time;
use axum::Extension;
use axum::extract::State;
use quorate_alerting::Transition;
use quorate_alerting::database::{Filter, Span};
use quorate_alerting::request::{AlertError, NewAck, NewAlert};
use quorate_alerting::statistic::{Statistic, Times};
use quorate_common::error::chain;
use quorate_common::model::UnknownWord;
use quorate_common::model::alert::{AlertState, Severity};
use quorate_common::model::time::WallTime;
use quorate_common::quantity::Period;
use quorate_identity::auth_cache::Principal;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of alerts in one response.
const LISTED_MAX: u32 = 10_000;

/// Filters for listing alerts.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct AlertsParams {
    /// Comma-separated list of `pending`, `firing`, `acknowledged` or `resolved`. Default: all unresolved alerts.
    pub status: Option<String>,
    /// Comma-separated list of `info`, `warning`, `high` or `critical`. Aliases: `low`, `medium`, `error`.
    pub severity: Option<String>,
    /// Filter by node name or unique hostname.
    pub hostname: Option<String>,
    /// Filter by alert name.
    pub name: Option<String>,
    /// Filter by rule id.
    pub rule: Option<String>,
    /// Only alerts that started at or after this time (RFC 3339 or Unix seconds).
    pub from: Option<String>,
    /// Only alerts that started before this time.
    pub to: Option<String>,
    /// Maximum number of alerts. Default: 1000 if `status` is set, otherwise 10000.
    #[param(minimum = 1, maximum = 10000)]
    pub limit: Option<u32>,
    /// Pagination cursor, from the `infos` of the previous response.
    pub after: Option<String>,
}

impl AlertsParams {
    /// Prometheus lists all active alerts at once. Resolved alerts can be many, so they are paginated.
    pub(crate) fn page_size(&self) -> Result<usize, Failure> {
        limit(self.limit, if self.status.is_some() { 1000 } else { LISTED_MAX }, LISTED_MAX)
    }
}

/// A list of alerts.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct AlertList {
    /// Most recently started first.
    pub alerts: Vec<AlertResponse>,
}

/// An alert and its history.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct AlertDetail {
    /// The alert.
    #[serde(flatten)]
    pub alert: AlertResponse,
    /// State changes, oldest first.
    pub history: Vec<AlertChange>,
    /// Escalations sent because the alert was not acknowledged, oldest first.
    pub escalations: Vec<AlertEscalation>,
    /// The alert as a system event.
    pub system_alert: SystemAlert,
    /// The alert as a value and a threshold, if its rule has a threshold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metric_alert: Option<MetricAlert>,
    /// Snapshots of the node from when the alert started and when it fired, oldest first.
    pub evidence: Vec<SnapshotRecord>,
}

/// A state change of an alert.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct AlertChange {
    /// Time of the change.
    pub at: String,
    /// `fired`, `acknowledged`, `lapsed` or `resolved`.
    pub change: &'static str,
    /// The alert after the change.
    pub alert: AlertResponse,
}

/// An alert to create without a rule.
#[derive(Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AlertSaid)]
pub(crate) struct AlertRequest {
    /// Alert name.
    pub name: String,
    /// `info`, `warning`, `high` or `critical`. Aliases: `low`, `medium`, `error`.
    pub severity: String,
    /// Notification text, stored as the `summary` annotation.
    pub message: Option<String>,
    /// Name or unique hostname of the affected node.
    pub hostname: Option<String>,
    /// Labels that identify the alert. Posting the same labels again refers to the same alert.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Further annotations for notifications.
    #[serde(default)]
    pub annotations: BTreeMap<String, String>,
    /// The measured value, if any.
    pub value: Option<f64>,
    /// When the alert resolves automatically (RFC 3339). A time in the past resolves it immediately.
    pub until: Option<String>,
}

/// A request to acknowledge or resolve an alert.
#[derive(Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AlertChanged)]
pub(crate) struct AlertUpdateRequest {
    /// `acknowledged` or `resolved`.
    pub status: String,
    /// Optional comment.
    #[serde(default, alias = "ack_message")]
    pub message: String,
    /// The person that the caller acts for, stored as `ack.on_behalf_of`. `ack.acknowledged_by` is always the caller.
    #[serde(alias = "on_behalf_of")]
    pub acknowledged_by: Option<String>,
    /// Duration of the acknowledgement, such as `2h`. Default: until the alert resolves.
    pub lasts: Option<String>,
    /// Marks the acknowledgement as automated.
    #[serde(default)]
    pub auto_ack: bool,
}

/// Time range for alert statistics.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct StatsParams {
    /// Count alerts that fired at or after this time. Default: 30 days before `to`.
    pub from: Option<String>,
    /// Count alerts that fired before this time. Default: now.
    pub to: Option<String>,
}

/// Counts and response times of fired alerts.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct AlertStats {
    /// Number of alerts.
    pub total: u64,
    /// Counts by current status.
    pub by_status: BTreeMap<String, u64>,
    /// Counts by severity.
    pub by_severity: BTreeMap<String, u64>,
    /// Time to acknowledge; absent if no alert was acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_to_acknowledge: Option<DurationStats>,
    /// Time to resolve; absent if no alert was resolved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_to_resolve: Option<DurationStats>,
}

/// Summary of a set of durations.
#[derive(Clone, Copy, Debug, Serialize, utoipa::ToSchema)]
#[schema(as = Took)]
pub(crate) struct DurationStats {
    /// Number of durations.
    pub count: u64,
    /// Mean.
    pub mean_seconds: f64,
    /// Median.
    pub median_seconds: f64,
    /// Maximum.
    pub max_seconds: f64,
}

/// Lists matching alerts in Prometheus' format, with extra fields.
#[utoipa::path(get, path = "/api/v1/alerts", tag = "alerts", operation_id = "list_alerts", params(AlertsParams),
    responses((status = 200, body = Success<AlertList>), CommonErrors, LookupErrors))]
pub(crate) async fn list(
    State(rest): State<Rest>,
    Query(asked): Query<AlertsParams>,
) -> Result<Success<AlertList>, Failure> {
    let most = asked.page_size()?;
    let list =
        rest.board.alerts.list(&filter(&rest, &asked)?, most).await.map_err(|error| refused(&error))?;
    let alerts = list.alerts.iter().map(|alert| AlertResponse::from(&**alert)).collect();
    let mut answer = Success::of(AlertList { alerts });
    if list.has_more
        && let Some(last) = list.alerts.last()
    {
        answer.infos.push(format!("more alerts match: repeat the request with after={}", token(last)));
    }
    Ok(answer)
}

/// Gets an alert by id.
#[utoipa::path(get, path = "/api/v1/alerts/{alert_id}", tag = "alerts", operation_id = "get_alert",
    params(("alert_id" = String, Path, description = "Alert id")),
    responses((status = 200, body = Success<AlertDetail>), CommonErrors, LookupErrors))]
pub(crate) async fn get(
    State(rest): State<Rest>,
    Path(id): Path,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<AlertDetail>, Failure> {
    let alert = rest.board.alerts.get(&id).await.map_err(|error| refused(&error))?;
    let history = rest.board.alerts.history(&id).await.map_err(|error| refused(&error))?;
    let evidence = of_alert(&rest.board, &alert.id).await;
    let escalations = rest.board.alerts.escalations(&id).await.map_err(|error| refused(&error))?;
    Ok(Success::of(AlertDetail {
        alert: AlertResponse::from(&*alert),
        history: history.iter().map(AlertChange::from).collect(),
        escalations: escalations.iter().map(AlertEscalation::from).collect(),
        system_alert: rest.board.system_alert(&alert).await,
        metric_alert: rest.board.metric_alert(&alert),
        evidence: evidence
            .into_iter()
            .map(|(it, snapshot)| SnapshotRecord::new(snapshot, Some(it)))
            .collect(),
    }))
}

/// Creates an alert without a rule. Returns null if the alert has already expired.
#[utoipa::path(post, path = "/api/v1/alerts", tag = "alerts", operation_id = "create_alert",
    request_body = AlertRequest,
    responses((status = 200, body = Success<Option<AlertResponse>>), CommonErrors, LookupErrors))]
pub(crate) async fn create(
    State(rest): State<Rest>,
    Extension(caller): Extension<Principal>,
    Body(request): Body<AlertRequest>,
) -> Result<Success<Option<AlertResponse>>, Failure> {
    let AlertRequest { name, severity, message, hostname, mut labels, mut annotations, value, until } =
        request;
    if let Some(hostname) = hostname {
        let node = resolve(&rest.snapshot(), &hostname)?.member.name.to_string();
        labels.insert("node".to_owned(), node);
    }

    annotations.extend(message.map(|message| ("summary".to_owned(), message)));
    let until = moment("until", until.as_deref())?;
    let labels = labels.into_iter().collect();
    let annotations = annotations.into_iter().collect();
    let new = NewAlert { name, severity, labels, annotations, value, until };
    let alert = rest.board.alerts.create(&new, &caller.name).await.map_err(|error| refused(&error))?;
    Ok(Success::of(alert.as_deref().map(AlertResponse::from)))
}

/// Acknowledges or resolves an alert. A resolved alert is left unchanged.
#[utoipa::path(patch, path = "/api/v1/alerts/{alert_id}", tag = "alerts", operation_id = "update_alert",
    request_body = AlertUpdateRequest,
    params(("alert_id" = String, Path, description = "Alert id")),
    responses((status = 200, body = Success<AlertResponse>), CommonErrors, MutationErrors))]
pub(crate) async fn change(
    State(rest): State<Rest>,
    Path(id): Path,
    Extension(caller): Extension<Principal>,
    Body(changed): Body<AlertUpdateRequest>,
) -> Result<Success<AlertResponse>, Failure> {
    let AlertUpdateRequest { status, message, acknowledged_by, lasts, auto_ack } = changed;
    let person = acknowledged_by.unwrap_or_default();
    let lasts = lasts.map(|lasts| lasts.parse::<Period>()).transpose();
    let lasts = lasts.map_err(|error| Failure::bad(format!("field lasts: {error}")))?;
    let alerts = &rest.board.alerts;
    let alert = match status.parse() {
        Ok(AlertState::Acknowledged) => {
            let until = lasts.map(|lasts| rest.board.after(lasts.duration()));
            let new = NewAck { by: caller.name.to_string(), message, is_auto: auto_ack, until };
            alerts.acknowledge_for(&id, &new, &person).await
        }
        Ok(AlertState::Resolved) => alerts.resolve_for(&id, &caller.name, &message, &person).await,
        _ => {
            return Err(Failure::bad(format!(
                "field status: `{status:.80}` is not acknowledged or resolved"
            )));
        }
    };

    Ok(Success::of(AlertResponse::from(&*alert.map_err(|error| refused(&error))?)))
}

/// Gets the number of fired alerts and the time taken to acknowledge and resolve them.
#[utoipa::path(get, path = "/api/v1/alerts/stats", tag = "alerts", params(StatsParams),
    responses((status = 200, body = Success<AlertStats>), CommonErrors))]
pub(crate) async fn stats(
    State(rest): State<Rest>,
    Query(asked): Query<StatsParams>,
) -> Result<Success<AlertStats>, Failure> {
    let to = moment("to", asked.to.as_deref())?.unwrap_or_else(|| rest.clock.now().wall);
    let from = moment("from", asked.from.as_deref())?;
    let from = from.unwrap_or(WallTime(to.0.saturating_sub(STATS_NS)));
    let statistic = rest.board.alerts.statistic(Span { from, to }).await;
    Ok(Success::of(AlertStats::from(&statistic.map_err(|error| refused(&error))?)))
}

/// Evaluates all rules immediately and returns the unresolved alerts.
#[utoipa::path(post, path = "/api/v1/alerts/check", tag = "alerts",
    responses((status = 200, body = Success<AlertList>), CommonErrors))]
pub(crate) async fn check(
    State(rest): State<Rest>,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<AlertList>, Failure> {
    let shown = rest.board.alerts.check_now().await.map_err(|error| refused(&error))?;
    let active = shown.alerts.iter().filter(|alert| alert.state != AlertState::Resolved);
    Ok(Success::of(AlertList { alerts: active.map(|alert| AlertResponse::from(&**alert)).collect() }))
}

fn filter(rest: &Rest, asked: &AlertsParams) -> Result<Filter, Failure> {
    let states = words("status", asked.status.as_deref(), str::parse::<AlertState>)?;

    // Accept the same aliases as alert creation.
    let severity = |word: &str| Severity::of(word).map_or_else(|| word.parse(), Ok);
    let mut labels = Vec::new();
    if let Some(hostname) = &asked.hostname {
        labels.push(("node".to_owned(), resolve(&rest.snapshot(), hostname)?.member.name.to_string()));
    }

    labels.extend(asked.name.clone().map(|name| ("alertname".to_owned(), name)));
    let wrong = || Failure::bad("parameter after: invalid pagination cursor");
    Ok(Filter {
        states: if states.is_empty() { ACTIVE.to_vec() } else { states },
        severities: words("severity", asked.severity.as_deref(), severity)?,
        rule: asked.rule.clone(),
        labels,
        from: moment("from", asked.from.as_deref())?,
        to: moment("to", asked.to.as_deref())?,
        behind: asked.after.as_deref().map(|after| behind(after).ok_or_else(wrong)).transpose()?,
    })
}

/// Parses a comma-separated list.
fn words<T>(
    name: &str,
    text: Option<&str>,
    parse: impl Fn(&str) -> Result<T, UnknownWord>,
) -> Result<Vec<T>, Failure> {
    let refuse = |error: UnknownWord| Failure::bad(format!("parameter {name}: {:.200}", error.to_string()));
    text.into_iter().flat_map(|text| text.split(',')).map(|word| parse(word).map_err(refuse)).collect()
}

/// Parses an optional timestamp.
///
/// # Errors
/// The text is not a valid timestamp.
pub(crate) fn moment(name: &str, text: Option<&str>) -> Result<Option<WallTime>, Failure> {
    let ms =
        text.map(parse_time).transpose().map_err(|error| Failure::bad(format!("{name}: {error:.200}")))?;
    Ok(ms.map(|ms| WallTime(ms.saturating_mul(1_000_000))))
}

fn refused(error: &AlertError) -> Failure {
    Failure::new(kind(error).into(), chain(error))
}

impl From<&Transition> for AlertChange {
    fn from(transition: &Transition) -> AlertChange {
        AlertChange {
            at: transition.at.to_string(),
            change: transition.change.as_str(),
            alert: AlertResponse::from(&*transition.alert),
        }
    }
}

impl From<&Statistic> for AlertStats {
    fn from(statistic: &Statistic) -> AlertStats {
        AlertStats {
            total: statistic.total,
            by_status: statistic.by_state.iter().map(|(word, count)| (word.to_string(), *count)).collect(),
            by_severity: statistic
                .by_severity
                .iter()
                .map(|(word, count)| (word.to_string(), *count))
                .collect(),
            time_to_acknowledge: statistic.to_acknowledge.map(DurationStats::from),
            time_to_resolve: statistic.to_resolve.map(DurationStats::from),
        }
    }
}

impl From<Times> for DurationStats {
    fn from(times: Times) -> DurationStats {
        let seconds = |ms: u64| ms as f64 / 1000.0;
        DurationStats {
            count: times.count,
            mean_seconds: seconds(times.mean_ms),
            median_seconds: seconds(times.median_ms),
            max_seconds: seconds(times.max_ms),
        }
    }
}
