//! `CauseService`: the probable cause of an alert.

use super::alert::{id_prefix, refused};
use quorate_causes::{Answer, Candidate, CauseError, Causes, ErrorPattern, Question};
use quorate_proto::convert::{timestamp, wall_time};
use quorate_proto::v1;
use quorate_proto::v1::cause_service_server::CauseService;
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// Implements `CauseService` and `EventService`, and backs the same routes of the HTTP API.
#[derive(Clone)]
pub struct CauseHandler {
    causes: Causes,
    dashboard_url: Arc<str>,
}

impl CauseHandler {
    /// Links are relative to `dashboard_url`.
    pub fn new(causes: Causes, dashboard_url: Arc<str>) -> CauseHandler {
        CauseHandler { causes, dashboard_url }
    }

    /// The handle behind it.
    pub fn causes(&self) -> &Causes {
        &self.causes
    }
}

#[tonic::async_trait]
impl CauseService for CauseHandler {
    async fn rank_causes(
        &self,
        request: Request<v1::RankCausesRequest>,
    ) -> Result<Response<v1::RankCausesResponse>, Status> {
        let v1::RankCausesRequest { alert, time, node, service, .. } = request.into_inner();
        let mut question = Question::default();
        question.alert = alert;
        question.node = node;
        question.service = service;
        question.at = time.as_ref().map(wall_time);
        let mut answer = self.causes.answer(&question).await;

        // A name goes first, because one such as `cafe` is also a prefix.
        if matches!(answer, Err(CauseError::NotFound(_)))
            && let Some(id) =
                id_prefix::expand(self.causes.alerts(), &question.alert).await.map_err(|it| refused(&it))?
        {
            question.alert = id;
            answer = self.causes.answer(&question).await;
        }

        let mut response = response(answer.map_err(|error| match error {
            CauseError::NotFound(text) => Status::not_found(text),
            CauseError::Alerts(error) => refused(&error),
            other => Status::unavailable(other.to_string()),
        })?);
        self.dashboard_url.trim_end_matches('/').clone_into(&mut response.dashboard_url);
        Ok(Response::new(response))
    }
}

fn response(Answer { alert, ranking, others, has_ended, .. }: Answer) -> v1::RankCausesResponse {
    let mut response = v1::RankCausesResponse::default();
    let summary = alert.annotations.iter().find(|(name, _)| &**name == "summary");
    response.alert_id = alert.id.to_string();
    response.alert_name = alert.labels.get("alertname").to_owned();
    response.alert_summary = summary.map(|(_, text)| text.to_string()).unwrap_or_default();
    response.found = ranking.cause().is_some();
    response.summary = ranking.summary().to_owned();
    response.ended = has_ended;
    response.onset = Some(timestamp(ranking.onset));
    response.candidates = ranking.candidates.into_iter().map(candidate).collect();
    response.errors = ranking.errors.into_iter().map(pattern).collect();
    response.response_body = ranking.response_body;
    response.warnings = ranking.warnings;
    response.other_alert_ids = others.iter().map(ToString::to_string).collect();
    response
}

fn candidate(from: Candidate) -> v1::CauseCandidate {
    let mut to = v1::CauseCandidate::default();
    to.score = from.score();
    to.time = Some(timestamp(from.at));
    to.strength = from.strength;
    to.closeness = from.closeness;
    to.relatedness = from.relatedness;
    to.kind = from.kind;
    to.text = from.text;
    to.excerpt = from.excerpt;
    to.relation = from.relation;
    to.link = from.link;
    to
}

fn pattern(from: ErrorPattern) -> v1::ErrorPattern {
    let mut to = v1::ErrorPattern::default();
    to.pattern = from.pattern;
    to.example = from.example;
    to.source = from.source;
    to.node = from.node;
    to.level = from.level;
    to.count = from.count;
    to.trend = from.trend;
    to.link = from.link;
    to.first_time = Some(timestamp(from.first));
    to.last_time = Some(timestamp(from.last));
    to
}
