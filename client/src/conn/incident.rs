//! The requests for incidents.

use super::{CallError, Connection, MESSAGE_BYTES_MAX};
use crate::view::{Incident, IncidentList};
use quorate_proto::current::{self, incident_service_client::IncidentServiceClient};
use std::time::Duration;
use tonic::transport::Channel;

impl Connection {
    /// The open incidents.
    pub(crate) async fn incidents(&self) -> Result<IncidentList, CallError> {
        let request = self.request(current::ListIncidentsRequest::default());
        let answer = self.call("list the incidents", self.incident_client().list_incidents(request)).await;
        answer.map(IncidentList::from).map_err(|error| error.advise_upgrade("incidents"))
    }

    /// The incident of an alert.
    pub(crate) async fn incident(&self, id: &str) -> Result<Incident, CallError> {
        let mut request = current::GetIncidentRequest::default();
        request.alert_id = id.to_owned();
        let action = "read the incident";
        let answer = self.call(action, self.incident_client().get_incident(self.request(request))).await;
        whole(action, answer.map(|it| it.incident))
    }

    /// Acknowledges every firing alert in the incident of an alert.
    pub(crate) async fn acknowledge_incident(
        &self,
        id: &str,
        message: &str,
        lasts: Option<Duration>,
    ) -> Result<Incident, CallError> {
        let mut request = current::AcknowledgeIncidentRequest::default();
        request.alert_id = id.to_owned();
        request.message = message.to_owned();
        request.lasts = lasts.and_then(|lasts| lasts.try_into().ok());
        let action = "acknowledge the incident";
        let answer =
            self.call(action, self.incident_client().acknowledge_incident(self.request(request))).await;
        whole(action, answer.map(|it| it.incident))
    }

    fn incident_client(&self) -> IncidentServiceClient<Channel> {
        IncidentServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}

fn whole(
    action: &'static str,
    answer: Result<Option<current::Incident>, CallError>,
) -> Result<Incident, CallError> {
    let incident = answer.map_err(|error| error.advise_upgrade("incidents"))?;
    incident.map(Into::into).ok_or(CallError::Answer { action, problem: "has no incident" })
}
