//! Reads the lease and the alerts of another aggregator of the same shard.

use super::{MESSAGE_BYTES_MAX, TlsSource, caller};
use quorate_common::model::identity::Role;
use quorate_identity::auth_cache::Principal;
use quorate_notify::standby::OpenAlerts;
use quorate_promql::LabelSet;
use quorate_proto::connect::{Options, channel};
use quorate_proto::v1::alert_service_client::AlertServiceClient;
use quorate_proto::v1::diagnostic_service_client::DiagnosticServiceClient;
use quorate_proto::v1::{GetStatusRequest, ListAlertsRequest};
use tonic::Code;

/// The lease of an aggregator that serves.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct PeerLease {
    /// 0 if it is unknown.
    pub term: u64,
    /// Whether the last renewal is still valid.
    pub is_held: bool,
}

impl PeerLease {
    /// `None` for a standby, which closes the connection, and for an aggregator that cannot be reached.
    pub async fn read(address: &str, tls: &TlsSource) -> Option<PeerLease> {
        let channel = channel(address, tls().ok()?, Options::CALL).await.ok()?;
        let request = caller::request(&viewer(), GetStatusRequest::default());
        match DiagnosticServiceClient::new(channel).get_status(request).await {
            Ok(response) => {
                response.into_inner().lease.map(|it| PeerLease { term: it.term, is_held: it.is_held })
            }
            // A leader of release 0.1.0 refuses its peer.
            Err(status) => (status.code() == Code::Unauthenticated).then(PeerLease::default),
        }
    }
}

/// The firing alerts of an aggregator that serves.
pub async fn peer_alerts(address: &str, tls: &TlsSource) -> Option<OpenAlerts> {
    let channel = channel(address, tls().ok()?, Options::CALL).await.ok()?;
    let mut client = AlertServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let mut open = OpenAlerts::new();
    let mut page_token = String::new();
    loop {
        let request = caller::request(&viewer(), ListAlertsRequest { page_token, ..Default::default() });
        let page = client.list_alerts(request).await.ok()?.into_inner();
        let firing = page.alerts.iter().filter(|alert| alert.fired.is_some());
        open.extend(firing.map(|alert| (alert.id.as_str().into(), LabelSet::new(&alert.labels))));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Some(open);
        }
    }
}

fn viewer() -> Principal {
    Principal { role: Role::Viewer, name: "peer".into(), node: None }
}
