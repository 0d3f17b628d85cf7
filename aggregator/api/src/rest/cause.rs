//! The endpoint for the probable cause of an alert.

use super::alert::moment;
use super::bridge::{Bridge, failure, rfc3339};
use super::error_schemas::{CommonErrors, LookupErrors};
use super::extract::Query;
use crate::grpc::cause::CauseHandler;
use crate::http::envelope::{Failure, Success};
use quorate_proto::convert::timestamp;
use quorate_proto::v1;
use quorate_proto::v1::cause_service_server::CauseService;
use serde::{Deserialize, Serialize};

/// Selects an alert.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct CausesParams {
    /// An alert's ID or name, or the name of its service or node. Default: the most severe alert.
    alert: Option<String>,
    /// Selects the alert that was active then, or else the last one before. Default: now.
    time: Option<String>,
    /// The alert's node.
    node: Option<String>,
    /// The alert's service.
    service: Option<String>,
}

/// What may have caused an alert.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct CauseRanking {
    alert_id: String,
    alert_name: String,
    alert_summary: String,
    /// When the problem began, which can be before its alert did.
    onset: String,
    /// Whether the alert had ended by the requested time.
    ended: bool,
    /// Whether the first candidate is the probable cause. Otherwise none is convincing.
    found: bool,
    /// The first candidate's sentence, or that no probable cause was found.
    summary: String,
    /// Highest score first.
    candidates: Vec<CauseCandidateRecord>,
    /// The errors of the alert's service or node, grouped.
    errors: Vec<ErrorPatternRecord>,
    /// The start of the response that failed the alert's check; may be empty.
    response_body: String,
    /// Further alerts that match.
    other_alert_ids: Vec<String>,
}

/// One possible cause.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct CauseCandidateRecord {
    /// `change`, `log`, `series`, `process` or `alert`.
    kind: String,
    /// One sentence, without log text.
    text: String,
    /// A log line; may be empty.
    excerpt: String,
    time: String,
    /// The product of strength, closeness and relatedness. From 0.5, it is convincing.
    score: f64,
    /// How large or unusual it is, from 0 to 1.
    strength: f64,
    /// How close it is in time, from 0 to 1.
    closeness: f64,
    /// How directly it concerns the alert, from 0 to 1.
    relatedness: f64,
    /// The reason for `relatedness`.
    relation: String,
    /// The page of the web dashboard with the evidence, starting with `#/`.
    link: String,
}

/// Similar error lines.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct ErrorPatternRecord {
    /// `<_>` stands for the parts that vary.
    pattern: String,
    example: String,
    /// The service, unit, container or file that logged them.
    source: String,
    node: String,
    level: String,
    count: u64,
    /// `new`, `surging` or `steady`; empty if there is too little to compare with.
    trend: String,
    first_time: String,
    last_time: String,
    /// The page of the web dashboard with the lines.
    link: String,
}

/// Ranks the causes of an alert.
#[utoipa::path(get, path = "/api/v1/causes", tag = "alerts", params(CausesParams),
    responses((status = 200, body = Success<CauseRanking>), CommonErrors, LookupErrors))]
pub(crate) async fn rank_causes(
    causes: Bridge<CauseHandler>,
    Query(CausesParams { alert, time, node, service }): Query<CausesParams>,
) -> Result<Success<CauseRanking>, Failure> {
    let mut request = v1::RankCausesRequest::default();
    request.time = moment("time", time.as_deref())?.map(timestamp);
    [request.alert, request.node, request.service] = [alert, node, service].map(Option::unwrap_or_default);

    let ranked = causes.service.rank_causes(causes.request(request)).await.map_err(failure)?.into_inner();
    let ranking = CauseRanking {
        alert_id: ranked.alert_id,
        alert_name: ranked.alert_name,
        alert_summary: ranked.alert_summary,
        onset: rfc3339(ranked.onset).unwrap_or_default(),
        ended: ranked.ended,
        found: ranked.found,
        summary: ranked.summary,
        candidates: ranked.candidates.into_iter().map(candidate).collect(),
        errors: ranked.errors.into_iter().map(pattern).collect(),
        response_body: ranked.response_body,
        other_alert_ids: ranked.other_alert_ids,
    };

    Ok(Success { warnings: ranked.warnings, ..Success::of(ranking) })
}

fn candidate(from: v1::CauseCandidate) -> CauseCandidateRecord {
    let v1::CauseCandidate {
        kind,
        text,
        excerpt,
        score,
        strength,
        closeness,
        relatedness,
        relation,
        link,
        ..
    } = from;

    let time = rfc3339(from.time).unwrap_or_default();
    CauseCandidateRecord {
        kind,
        text,
        excerpt,
        time,
        score,
        strength,
        closeness,
        relatedness,
        relation,
        link,
    }
}

fn pattern(from: v1::ErrorPattern) -> ErrorPatternRecord {
    let v1::ErrorPattern { pattern, example, source, node, level, count, trend, link, .. } = from;
    let [first_time, last_time] = [from.first_time, from.last_time].map(|at| rfc3339(at).unwrap_or_default());
    ErrorPatternRecord { pattern, example, source, node, level, count, trend, first_time, last_time, link }
}
