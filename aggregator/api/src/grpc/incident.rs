//! `IncidentService`: the alerts of one failure.

use super::admin::actor;
use super::alert::{id_prefix, refused};
use super::cause::CauseHandler;
use quorate_alerting::request::{AlertError, NewAck, check_person};
use quorate_causes::{CauseError, IncidentView, TimelineEntry};
use quorate_common::model::alert::AlertState;
use quorate_notify::timers::later;
use quorate_proto::convert::timestamp;
use quorate_proto::current::incident_service_server::IncidentService;
use quorate_proto::{current, status};
use std::time::Duration;
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl IncidentService for CauseHandler {
    async fn list_incidents(
        &self,
        _: Request<current::ListIncidentsRequest>,
    ) -> Result<Response<current::ListIncidentsResponse>, Status> {
        let views = self.causes().incidents().await.map_err(failed)?;
        let mut response = current::ListIncidentsResponse::default();
        response.incidents = views.into_iter().map(incident).collect();
        Ok(Response::new(response))
    }

    async fn get_incident(
        &self,
        request: Request<current::GetIncidentRequest>,
    ) -> Result<Response<current::GetIncidentResponse>, Status> {
        let view = self.incident_of(&request.into_inner().alert_id).await?;
        let mut response = current::GetIncidentResponse::default();
        response.incident = Some(incident(view));
        Ok(Response::new(response))
    }

    async fn acknowledge_incident(
        &self,
        request: Request<current::AcknowledgeIncidentRequest>,
    ) -> Result<Response<current::AcknowledgeIncidentResponse>, Status> {
        let by = actor(&request)?.to_string();
        let current::AcknowledgeIncidentRequest { alert_id, message, lasts, on_behalf_of, .. } =
            request.into_inner();
        let lasts = lasts.map(Duration::try_from).transpose();
        let lasts = lasts.map_err(|_| status::field("lasts", "field `lasts`: must be positive"))?;
        check_person("on_behalf_of", &on_behalf_of).map_err(|error| refused(&error))?;

        let mut view = self.incident_of(&alert_id).await?;
        let until = lasts.map(|lasts| later(self.causes().events().now(), lasts));
        let new = NewAck { by, message, is_auto: false, until };
        let mut stored = Ok(());
        let mut alerts = std::mem::take(&mut view.alerts);

        let mut warnings = Vec::new();
        for alert in &mut alerts {
            if !view.is_related(alert) {
                if alert.state == AlertState::Firing {
                    warnings.push(self.still_firing(&alert.id));
                }
                continue;
            }
            // A pending alert is alone in its incident, and is refused.
            if matches!(alert.state, AlertState::Firing | AlertState::Pending) {
                let changed = self.causes().alerts().acknowledge_for(&alert.id, &new, &on_behalf_of).await;
                match changed {
                    // A full disk must not leave the other alerts ringing.
                    Err(error @ AlertError::NotKept) => stored = Err(error),
                    changed => *alert = changed.map_err(|error| refused(&error))?,
                }
            }
        }

        stored.map_err(|error| refused(&error))?;
        view.alerts = alerts;
        let mut after = incident(view);

        // The timeline is from before the acknowledgements.
        after.timeline = warnings;
        let mut response = current::AcknowledgeIncidentResponse::default();
        response.incident = Some(after);
        Ok(Response::new(response))
    }
}

impl CauseHandler {
    fn still_firing(&self, id: &str) -> current::IncidentEntry {
        let mut to = current::IncidentEntry::default();
        to.time = Some(timestamp(self.causes().events().now()));
        to.kind = "warning".into();
        to.text = format!("alert {id} was not acknowledged: it does not have the same root");
        to.alert_id = id.into();
        to
    }

    async fn incident_of(&self, id: &str) -> Result<IncidentView, Status> {
        let full = id_prefix::expand(self.causes().alerts(), id).await.map_err(|error| refused(&error))?;
        self.causes().incident(full.as_deref().unwrap_or(id)).await.map_err(failed)
    }
}

fn failed(error: CauseError) -> Status {
    match error {
        CauseError::Alerts(error) => refused(&error),
        _ => Status::unavailable("the incidents could not be read: try again"),
    }
}

fn incident(IncidentView { alerts, title, cause, timeline, .. }: IncidentView) -> current::Incident {
    let mut states = [AlertState::Firing, AlertState::Acknowledged, AlertState::Pending].into_iter();
    let state = states.find(|state| alerts.iter().any(|alert| alert.state == *state));
    let mut to = current::Incident::default();
    to.alert_ids = alerts.iter().map(|alert| alert.id.to_string()).collect();
    to.title = title;
    to.cause = cause.map(|cause| cause.text).unwrap_or_default();
    to.severity =
        alerts.iter().map(|alert| alert.severity).max().map(|it| it.to_string()).unwrap_or_default();
    to.state = state.unwrap_or(AlertState::Resolved).to_string();
    to.start_time = alerts.iter().map(|alert| alert.since).min().map(timestamp);
    to.timeline = timeline.into_iter().map(entry).collect();
    to
}

fn entry(from: TimelineEntry) -> current::IncidentEntry {
    let mut to = current::IncidentEntry::default();
    to.time = Some(timestamp(from.at));
    to.kind = from.kind.to_owned();
    to.text = from.text;
    to.alert_id = from.alert_id;
    to
}
