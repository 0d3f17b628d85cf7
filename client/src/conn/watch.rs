//! Merges the cluster and alert watch streams into one.

use super::CallError;
use crate::view::WatchEvent;
use quorate_proto::current::{self, watch_alerts_response, watch_response};
use tonic::{Status, Streaming};

/// The merged stream. Each source starts with its full state, clusters first.
#[derive(Debug)]
pub(crate) struct Watch {
    pub(super) clusters: Streaming<current::WatchResponse>,
    pub(super) alerts: Streaming<current::WatchAlertsResponse>,
    /// Number of messages received.
    pub(super) received: u64,
}

impl Watch {
    /// The next message; `None` when the aggregator ended a stream.
    pub(crate) async fn next(&mut self) -> Result<Option<WatchEvent>, CallError> {
        loop {
            let message = match self.received {
                0 => self.clusters.message().await.map(of_cluster),
                1 => self.alerts.message().await.map(of_alerts),
                _ => tokio::select! {
                    biased;
                    message = self.clusters.message() => message.map(of_cluster),
                    message = self.alerts.message() => message.map(of_alerts),
                },
            };

            self.received += 1;
            match message.map_err(|status: Status| CallError::refused("watch", &status))? {
                None => return Ok(None),
                Some(Some(event)) => return Ok(Some(event)),
                // Skip events from a newer protocol version.
                Some(None) => {}
            }
        }
    }
}

fn of_cluster(message: Option<current::WatchResponse>) -> Option<Option<WatchEvent>> {
    message.map(|message| match message.event? {
        watch_response::Event::Full(full) => Some(WatchEvent::Full(full.into())),
        watch_response::Event::Changes(new) => Some(WatchEvent::Changes(new.into())),
        _ => None,
    })
}

fn of_alerts(message: Option<current::WatchAlertsResponse>) -> Option<Option<WatchEvent>> {
    message.map(|message| match message.event? {
        watch_alerts_response::Event::Full(full) => Some(WatchEvent::Alerts(full.into())),
        watch_alerts_response::Event::Changes(new) => Some(WatchEvent::AlertChanges(new.into())),
        _ => None,
    })
}
