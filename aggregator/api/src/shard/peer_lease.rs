//! Reads the lease of another aggregator of the same shard.

use super::{TlsSource, caller};
use quorate_common::model::identity::Role;
use quorate_identity::auth_cache::Principal;
use quorate_proto::connect::{Options, channel};
use quorate_proto::v1::GetStatusRequest;
use quorate_proto::v1::diagnostic_service_client::DiagnosticServiceClient;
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
        let user = Principal { role: Role::Viewer, name: "peer".into(), node: None };
        let request = caller::request(&user, GetStatusRequest::default());
        match DiagnosticServiceClient::new(channel).get_status(request).await {
            Ok(response) => {
                response.into_inner().lease.map(|it| PeerLease { term: it.term, is_held: it.is_held })
            }
            // A leader of release 0.1.0 refuses its peer.
            Err(status) => (status.code() == Code::Unauthenticated).then(PeerLease::default),
        }
    }
}
