//! The plan endpoint: backtests rule changes against stored history.

use super::Rest;
use super::alert::moment;
use super::error_schemas::CommonErrors;
use super::extract::Body;
use crate::dto::alert::{text, text_if};
use crate::grpc::rule::plan_convert::{LISTED_MAX, title};
use crate::http::envelope::{Failure, FailureKind, Success};
use axum::extract::State;
use quorate_analysis::plan::planner::{Plan, PlanError, PlanUpdate, Request};
use quorate_analysis::plan::{Change, PlannedAlert, PlannedPage, PlannedRule, Totals};
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Rule files and time range to backtest.
#[derive(Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = PlanAsked)]
pub(crate) struct PlanParams {
    /// Contents of rule files, by file name. A file replaces the active file of the same name.
    pub files: BTreeMap<String, String>,
    /// Start of the range. Default: one week before `to`.
    pub from: Option<String>,
    /// End of the range. Default: now.
    pub to: Option<String>,
    /// The id or unique name of an active rule that the proposed rules replace.
    pub replaces: Option<String>,
    /// Lists only alerts with these names, and includes those that do not differ.
    pub alert_names: Option<Vec<String>>,
}

/// Differences between the active and the proposed rules.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct PlanRecord {
    /// Start of the range.
    #[serde(serialize_with = "text")]
    #[schema(value_type = String)]
    pub from: WallTime,
    /// End of the range.
    #[serde(serialize_with = "text")]
    #[schema(value_type = String)]
    pub to: WallTime,
    /// True if the proposed rules make no visible difference.
    pub same: bool,
    /// Totals with the active rules.
    pub before: PlanTotals,
    /// Totals with the proposed rules.
    pub after: PlanTotals,
    /// Totals per rule, noisiest first.
    pub rules: Vec<PlanRow>,
    /// Totals per receiver.
    pub receivers: Vec<PlanRow>,
    /// Alerts that differ or that `alert_names` selects, in firing order; at most 1000.
    pub alerts: Vec<PlannedAlertRecord>,
    /// Pages that differ, in chronological order; at most 1000.
    pub pages: Vec<PlannedPageRecord>,
}

/// Alert and page counts.
#[derive(Clone, Copy, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct PlanTotals {
    /// Alerts that fired, including muted ones.
    pub alerts: u64,
    /// Pages that report a problem.
    pub pages: u64,
    /// Pages that report an acknowledgement or a resolution.
    pub endings: u64,
    /// Average of `pages` per day.
    pub pages_per_day: f64,
}

/// Totals for one rule or receiver.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct PlanRow {
    /// Rule or receiver name.
    pub name: String,
    /// Totals with the active rules.
    pub before: PlanTotals,
    /// Totals with the proposed rules.
    pub after: PlanTotals,
}

/// An alert that differs between the active and the proposed rules.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct PlannedAlertRecord {
    /// `new`, `gone`, `changed` or, with `alert_names`, `same`.
    pub change: &'static str,
    /// Alert labels.
    pub labels: BTreeMap<String, String>,
    /// When it fires with the active rules.
    #[serde(serialize_with = "text_if", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub before: Option<WallTime>,
    /// When it fires with the proposed rules.
    #[serde(serialize_with = "text_if", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub after: Option<WallTime>,
    /// When it resolves with the active rules; absent if it does not.
    #[serde(serialize_with = "text_if", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub before_end: Option<WallTime>,
    /// When it resolves with the proposed rules; absent if it does not.
    #[serde(serialize_with = "text_if", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub after_end: Option<WallTime>,
}

/// A page that differs between the active and the proposed rules.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct PlannedPageRecord {
    /// `new` or `gone`.
    pub change: &'static str,
    /// Time of the page.
    #[serde(serialize_with = "text")]
    #[schema(value_type = String)]
    pub at: WallTime,
    /// `firing`, `reminder`, `escalation` or `resolved`.
    pub kind: &'static str,
    /// Receiver name.
    pub receiver: String,
    /// Names of alerts, with their nodes.
    pub alerts: Vec<String>,
}

/// Backtests proposed rules against stored history and compares them with the active rules.
///
/// Sends and stores nothing. Responds when the plan is complete.
#[utoipa::path(post, path = "/api/v1/rules/plan", tag = "rules", request_body = PlanParams,
    responses((status = 200, body = Success<PlanRecord>), CommonErrors))]
pub(crate) async fn make(
    State(rest): State<Rest>,
    Body(asked): Body<PlanParams>,
) -> Result<Success<PlanRecord>, Failure> {
    let from = moment("from", asked.from.as_deref())?;
    let to = moment("to", asked.to.as_deref())?;
    let request = Request { files: asked.files.into_iter().collect(), from, to };
    let refused = |error: PlanError| Failure::new(error.kind().into(), chain(&error));
    let replaced = asked.replaces.map(|id| rest.rules.book.find(&id)).transpose();
    let replaced = replaced.map_err(|error| Failure::bad(format!("field `replaces`: {}", chain(&error))))?;
    let mut news = rest.rules.planner.begin_replacing(request, replaced).await.map_err(refused)?;
    while let Some(news) = news.recv().await {
        if let PlanUpdate::Done(plan) = news {
            return Ok(Success {
                infos: plan.notes.clone(),
                ..Success::of(record(&plan, asked.alert_names.as_deref()))
            });
        }
    }

    Err(Failure::new(FailureKind::Unavailable, "the plan was aborted"))
}

fn record(plan: &Plan, alert_names: Option<&[String]>) -> PlanRecord {
    let difference = &plan.difference;
    let days = plan.days();
    let rows = |rows: &[PlannedRule]| rows.iter().map(|one| row(one, days)).collect();
    let is_other = |change: Change| change != Change::Same;
    let is_listed = |one: &&PlannedAlert| {
        let Some(names) = alert_names else { return is_other(one.change) };
        let mut labels = one.after.iter().chain(&one.before).flat_map(|it| it.alert.labels.iter());
        labels.any(|(label, value)| label == "alertname" && names.iter().any(|name| name == value))
    };
    let alerts = difference.alerts.iter().filter(is_listed).take(LISTED_MAX);

    let pages = difference.pages.iter().filter(|one| is_other(one.change)).take(LISTED_MAX);
    PlanRecord {
        from: plan.span.from,
        to: plan.span.to,
        same: difference.is_nothing(),
        before: totals(difference.before, days),
        after: totals(difference.after, days),
        rules: rows(&difference.rules),
        receivers: rows(&difference.receivers),
        alerts: alerts.filter_map(alert).collect(),
        pages: pages.map(page).collect(),
    }
}

fn row(row: &PlannedRule, days: f64) -> PlanRow {
    PlanRow { name: row.name.to_string(), before: totals(row.before, days), after: totals(row.after, days) }
}

fn totals(totals: Totals, days: f64) -> PlanTotals {
    let Totals { alerts, pages, endings } = totals;
    PlanTotals { alerts, pages, endings, pages_per_day: pages as f64 / days }
}

fn alert(planned: &PlannedAlert) -> Option<PlannedAlertRecord> {
    let PlannedAlert { change, before, after } = planned;
    let labels = after.as_ref().or(before.as_ref())?.alert.labels.iter();
    Some(PlannedAlertRecord {
        change: change.as_str(),
        labels: labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        before: before.as_ref().map(|lived| lived.from),
        after: after.as_ref().map(|lived| lived.from),
        before_end: before.as_ref().and_then(|it| it.to),
        after_end: after.as_ref().and_then(|it| it.to),
    })
}

fn page(PlannedPage { change, page }: &PlannedPage) -> PlannedPageRecord {
    PlannedPageRecord {
        change: change.as_str(),
        at: page.at,
        kind: page.kind.as_str(),
        receiver: page.receiver.to_string(),
        alerts: page.alerts.iter().map(|alert| title(alert)).collect(),
    }
}
