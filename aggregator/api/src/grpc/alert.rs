//! `AlertService`. The alert engine validates and applies requests; this module converts them to and from protobuf.
//!
//! ```text
//!   alert engine ─────┐
//!   active rules ─────┼─► view ─┬─► protobuf ─► gRPC (this module)
//!   health snapshots ─┘         └─► JSON ─────► REST, live updates, state files
//! ```

pub mod convert;
#[cfg(test)]
pub(crate) mod fixture;
pub(super) mod id_prefix;
pub mod pagination;
pub mod watch;

use super::admin::actor;
use super::notify::NotifyHandler;
use super::watch::WatchHub;
use crate::dto::alert_view::AlertView;
use crate::dto::evidence;
use crate::dto::evidence::convert::snapshot;
use pagination::{ACTIVE, behind, token};
use quorate_alerting::database::{Filter, Span};
use quorate_alerting::request::{AlertError, NewAck, NewAlert, check_person};
use quorate_analysis::explain::{ExplainError, ExplainQuery, Explainer};
use quorate_common::error::Kind;
use quorate_common::model::alert::{AlertState, Severity};
use quorate_common::model::time::WallTime;
use quorate_limits::peer::Peer;
use quorate_notify::mute::{MuteInputs, Mutes};
use quorate_proto::convert::wall_time;
use quorate_proto::current::alert_service_server::AlertService;
use quorate_proto::{current, status, v1};
use std::sync::Arc;
use std::time::Duration;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};
use watch::AlertSource;

/// Maximum page size.
const PAGE_MAX: usize = 1000;
/// Default time range of statistics.
pub const STATS_NS: i64 = 30 * 86_400 * 1_000_000_000;

/// Implements `AlertService`.
#[derive(Clone)]
pub struct AlertHandler {
    /// The view of alerts.
    pub board: AlertView,
    /// Serves watch streams.
    pub readers: WatchHub,
    /// History for `explain`.
    pub archive: Explainer,
}

impl AlertHandler {
    fn now(&self) -> WallTime {
        self.board.clock.now().wall
    }

    /// Expands a unique prefix of an alert ID. Any other text is returned unchanged.
    async fn full_id(&self, id: String) -> Result<String, Status> {
        if id_prefix::is_too_short(&id) {
            return Err(Status::not_found(format!("alert `{id}` not found: give at least four digits")));
        }
        let expanded = id_prefix::expand(&self.board.alerts, &id).await;
        Ok(expanded.map_err(|error| refused(&error))?.unwrap_or(id))
    }
}

#[tonic::async_trait]
impl AlertService for AlertHandler {
    async fn list_alerts(
        &self,
        request: Request<v1::ListAlertsRequest>,
    ) -> Result<Response<current::ListAlertsResponse>, Status> {
        let notify = request.extensions().get::<Arc<NotifyHandler>>().map(|it| it.notify.clone());
        let request = request.into_inner();
        let size = match request.page_size as usize {
            0 => PAGE_MAX,
            size => size.min(PAGE_MAX),
        };
        let list = self.board.alerts.list(&filter(request)?, size).await.map_err(|error| refused(&error))?;
        let next = if list.has_more { list.alerts.last().map(|last| token(last)) } else { None };
        let mut response = current::ListAlertsResponse::default();
        response.alerts = list.alerts.iter().map(|alert| convert::alert_message(alert)).collect();

        if let Some(notify) = notify {
            let routing = notify.settings().borrow().terms.clone();
            let no_silences = MuteInputs::default();
            let now = self.now();
            let configured = Mutes::new(&routing, &no_silences, std::iter::empty(), now);
            for (message, alert) in response.alerts.iter_mut().zip(list.alerts.iter()) {
                if alert.state == AlertState::Resolved {
                    continue;
                }
                message.muted_by_window =
                    configured.why(alert).or_else(|| notify.windows().why(alert, now)).is_some();
                message.muted_by = notify.muted_by(&alert.id).unwrap_or_default().to_owned();
            }
        }

        response.next_page_token = next.unwrap_or_default();
        Ok(Response::new(response))
    }

    async fn get_alert(
        &self,
        request: Request<v1::GetAlertRequest>,
    ) -> Result<Response<current::GetAlertResponse>, Status> {
        let alert = self.board.alerts.get(&self.full_id(request.into_inner().alert_id).await?).await;
        let alert = alert.map_err(|error| refused(&error))?;
        let evidence = evidence::of_alert(&self.board, &alert.id).await;
        let mut response = current::GetAlertResponse::default();
        response.alert = Some(convert::alert_message(&alert));
        response.system_alert = Some(convert::system(self.board.system_alert(&alert).await));
        response.metric_alert = self.board.metric_alert(&alert).map(convert::metric);
        response.evidence =
            evidence.into_iter().map(|(it, stored_snapshot)| snapshot(stored_snapshot, Some(it))).collect();
        Ok(Response::new(response))
    }

    async fn get_alert_history(
        &self,
        request: Request<v1::GetAlertHistoryRequest>,
    ) -> Result<Response<current::GetAlertHistoryResponse>, Status> {
        let id = self.full_id(request.into_inner().alert_id).await?;
        let history = self.board.alerts.history(&id).await.map_err(|error| refused(&error))?;
        let escalations = self.board.alerts.escalations(&id).await.map_err(|error| refused(&error))?;
        let mut response = current::GetAlertHistoryResponse::default();
        response.changes = history.iter().map(convert::change_message).collect();
        response.escalations = escalations.iter().map(convert::escalation).collect();
        Ok(Response::new(response))
    }

    async fn get_alert_stats(
        &self,
        request: Request<v1::GetAlertStatsRequest>,
    ) -> Result<Response<v1::GetAlertStatsResponse>, Status> {
        let v1::GetAlertStatsRequest { start, end } = request.into_inner();
        let to = end.map_or_else(|| self.now(), |end| wall_time(&end));
        let from = start.map_or(WallTime(to.0.saturating_sub(STATS_NS)), |start| wall_time(&start));
        let statistic = self.board.alerts.statistic(Span { from, to }).await;
        Ok(Response::new(convert::statistic(&statistic.map_err(|error| refused(&error))?)))
    }

    async fn create_alert(
        &self,
        request: Request<v1::CreateAlertRequest>,
    ) -> Result<Response<current::CreateAlertResponse>, Status> {
        let by = actor(&request)?;
        let v1::CreateAlertRequest { name, severity, labels, annotations, value, until } =
            request.into_inner();
        let labels = labels.into_iter().collect();
        let annotations = annotations.into_iter().collect();
        let until = until.map(|until| wall_time(&until));
        let new = NewAlert { name, severity, labels, annotations, value, until };
        let alert = self.board.alerts.create(&new, &by).await.map_err(|error| refused(&error))?;
        let mut response = current::CreateAlertResponse::default();
        response.alert = alert.as_deref().map(convert::alert_message);
        Ok(Response::new(response))
    }

    async fn acknowledge_alert(
        &self,
        request: Request<current::AcknowledgeAlertRequest>,
    ) -> Result<Response<current::AcknowledgeAlertResponse>, Status> {
        let by = actor(&request)?.to_string();
        let current::AcknowledgeAlertRequest { alert_id, message, lasts, auto_ack, on_behalf_of, .. } =
            request.into_inner();
        let lasts = lasts.map(Duration::try_from).transpose();
        let lasts = lasts.map_err(|_| status::field("lasts", "field `lasts`: must be positive"))?;
        let new =
            NewAck { by, message, is_auto: auto_ack, until: lasts.map(|lasts| self.board.after(lasts)) };
        check_person("on_behalf_of", &on_behalf_of).map_err(|error| refused(&error))?;

        let alert_id = self.full_id(alert_id).await?;
        let alert = self.board.alerts.acknowledge_for(&alert_id, &new, &on_behalf_of).await;
        let mut response = current::AcknowledgeAlertResponse::default();
        response.alert = Some(convert::alert_message(&*alert.map_err(|error| refused(&error))?));
        Ok(Response::new(response))
    }

    async fn resolve_alert(
        &self,
        request: Request<current::ResolveAlertRequest>,
    ) -> Result<Response<current::ResolveAlertResponse>, Status> {
        let by = actor(&request)?;
        let current::ResolveAlertRequest { alert_id, message, on_behalf_of, .. } = request.into_inner();
        check_person("on_behalf_of", &on_behalf_of).map_err(|error| refused(&error))?;
        let alert_id = self.full_id(alert_id).await?;
        let alert = self.board.alerts.resolve_for(&alert_id, &by, &message, &on_behalf_of).await;
        let mut response = current::ResolveAlertResponse::default();
        response.alert = Some(convert::alert_message(&*alert.map_err(|error| refused(&error))?));
        Ok(Response::new(response))
    }

    async fn check_alerts(
        &self,
        _: Request<v1::CheckAlertsRequest>,
    ) -> Result<Response<current::CheckAlertsResponse>, Status> {
        let shown = self.board.alerts.check_now().await.map_err(|error| refused(&error))?;
        let active = shown.alerts.iter().filter(|alert| alert.state != AlertState::Resolved);
        let mut response = current::CheckAlertsResponse::default();
        response.alerts = active.map(|alert| convert::alert_message(alert)).collect();
        Ok(Response::new(response))
    }

    async fn explain_alert(
        &self,
        request: Request<v1::ExplainAlertRequest>,
    ) -> Result<Response<v1::ExplainAlertResponse>, Status> {
        let v1::ExplainAlertRequest { alert_id, rule, labels, at } = request.into_inner();
        let labels = labels.into_iter().collect();
        let at = at.map(|at| wall_time(&at));
        let query = ExplainQuery { alert: self.full_id(alert_id).await?, rule, labels, at };
        let mut explained = self.archive.explain(query.clone()).await;

        // A client cannot distinguish a rule name such as `dead` from an ID prefix. The rule takes precedence.
        if let Err(ExplainError::Rule(_)) = explained {
            let expanded = id_prefix::expand(&self.board.alerts, &query.rule).await;
            if let Some(alert) = expanded.map_err(|error| refused(&error))? {
                explained = self.archive.explain(ExplainQuery { alert, ..query }).await;
            }
        }

        let explained = explained.map_err(|error| status::of(unexplained(&error), &error))?;
        Ok(Response::new(convert::explanation(explained)))
    }

    async fn watch_alerts(
        &self,
        request: Request<v1::WatchAlertsRequest>,
    ) -> Result<Response<BoxStream<current::WatchAlertsResponse>>, Status> {
        let peer = request.extensions().get::<Arc<Peer>>().cloned();
        let outbox = self.readers.follow(AlertSource::new(self.board.alerts.shown()), peer)?;
        Ok(Response::new(Box::pin(outbox)))
    }
}

/// Converts a list request to a filter.
fn filter(request: v1::ListAlertsRequest) -> Result<Filter, Status> {
    let word = |name: &'static str| move |_| status::field(name, format!("field `{name}`: unknown value"));
    let states = request.states.iter().map(|state| {
        v1::AlertState::try_from(*state).ok().and_then(|state| AlertState::try_from(state).ok()).ok_or(())
    });
    let states = states.collect::<Result<Vec<_>, ()>>().map_err(word("states"))?;

    let severities = request.severities.iter().map(|severity| {
        v1::Severity::try_from(*severity)
            .ok()
            .and_then(|severity| Severity::try_from(severity).ok())
            .ok_or(())
    });
    let severities = severities.collect::<Result<_, ()>>().map_err(word("severities"))?;

    let begin = match request.page_token.as_str() {
        "" => None,
        token => Some(
            behind(token).ok_or_else(|| status::field("page_token", "field `page_token`: invalid token"))?,
        ),
    };

    Ok(Filter {
        states: if states.is_empty() { ACTIVE.to_vec() } else { states },
        severities,
        rule: Some(request.rule).filter(|rule| !rule.is_empty()),
        labels: request.labels.into_iter().collect(),
        from: request.start.map(|start| wall_time(&start)),
        to: request.end.map(|end| wall_time(&end)),
        behind: begin,
    })
}

pub(super) fn refused(error: &AlertError) -> Status {
    match error {
        AlertError::Invalid { field, problem } => status::field(field, format!("field `{field}` {problem}")),
        error => status::of(kind(error), error),
    }
}

/// Classifies an `explain` error, for every API.
pub fn unexplained(error: &ExplainError) -> Kind {
    match error {
        ExplainError::Nothing | ExplainError::Future(_) => Kind::Invalid,
        ExplainError::Rule(_) => Kind::NotFound,
        ExplainError::Alert(error) => kind(error),
        ExplainError::Database(error) if error.is_unavailable() => Kind::Unavailable,
        ExplainError::Database(_) => Kind::Internal,
        ExplainError::Slow => Kind::Timeout,
    }
}

/// Classifies an alert error, for every API.
pub fn kind(error: &AlertError) -> Kind {
    match error {
        AlertError::NotFound(_) => Kind::NotFound,
        AlertError::Invalid { .. } => Kind::Invalid,
        AlertError::Pending(_) => Kind::Conflict,
        AlertError::NotKept | AlertError::Stopped => Kind::Unavailable,
        AlertError::Full(_) => Kind::Exhausted,
        AlertError::Slow => Kind::Timeout,
        AlertError::Database(error) if error.is_unavailable() => Kind::Unavailable,
        AlertError::Database(_) => Kind::Internal,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validates_list_requests() {
        let check = |request: v1::ListAlertsRequest, expect: &str| {
            let text = filter(request).map_or_else(
                |error| error.message().to_owned(),
                |filter| format!("{:?} {:?} {:?}", filter.states, filter.severities, filter.rule),
            );
            assert_eq!(text, expect);
        };
        let empty = v1::ListAlertsRequest::default;
        check(empty(), "[Pending, Firing, Acknowledged] [] None");
        let (states, severities) = (vec![4], vec![3, 4]);
        let asked = v1::ListAlertsRequest { states, severities, rule: "r".into(), ..empty() };
        check(asked, "[Resolved] [High, Critical] Some(\"r\")");
        check(v1::ListAlertsRequest { states: vec![9], ..empty() }, "field `states`: unknown value");
        check(v1::ListAlertsRequest { severities: vec![0], ..empty() }, "field `severities`: unknown value");
        let token = "field `page_token`: invalid token";
        check(v1::ListAlertsRequest { page_token: "x".into(), ..empty() }, token);
    }

    #[test]
    fn errors_name_the_invalid_field() {
        let status = refused(&AlertError::Invalid { field: "name", problem: "is missing".into() });
        assert_eq!(
            (status.code(), status.message()),
            (tonic::Code::InvalidArgument, "field `name` is missing")
        );
        assert_eq!(status::fields(&status)[0].0, "name");
        let status = refused(&AlertError::Pending("a".into()));
        assert_eq!(status.code(), tonic::Code::FailedPrecondition);
    }
}
