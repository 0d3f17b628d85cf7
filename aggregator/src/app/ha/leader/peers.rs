//! Asks the shard's aggregators whether they lead, for when the database cannot say.

use futures_util::{StreamExt, stream::FuturesUnordered};
use quorate_api::shard::TlsSource;
use quorate_proto::connect::{Options, channel};
use quorate_proto::v1;
use quorate_proto::v1::diagnostic_service_client::DiagnosticServiceClient;
use std::collections::BTreeSet;
use std::time::Duration;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request};

/// Includes the resolution of the name.
const TIMEOUT: Duration = Duration::from_secs(8);

/// The addresses of the shard's aggregators, which may include this one's.
#[derive(Clone)]
pub(super) struct Peers {
    pub(super) addresses: Vec<String>,
    pub(super) tls: TlsSource,
}

impl Peers {
    /// The first leader that `accepts` takes. `names` are names in the lease tables, which end in further addresses.
    pub(super) async fn find_leader(
        &self,
        names: &[String],
        accepts: impl Fn(&v1::Lease) -> bool,
    ) -> Option<v1::Lease> {
        let named = names.iter().filter_map(|name| Some(name.rsplit_once(" at ")?.1));
        let addresses: BTreeSet<&str> = self.addresses.iter().map(String::as_str).chain(named).collect();
        let mut answers = FuturesUnordered::new();
        for address in addresses {
            answers.push(tokio::time::timeout(TIMEOUT, self.lease_of(address)));
        }
        while let Some(answer) = answers.next().await {
            if let Some(lease) = answer.ok().flatten().filter(&accepts) {
                return Some(lease);
            }
        }
        None
    }

    /// `None` for a standby, which closes the connection.
    async fn lease_of(&self, address: &str) -> Option<v1::Lease> {
        let channel = channel(address, (self.tls)().ok()?, Options::CALL).await.ok()?;
        let mut request = Request::new(v1::GetStatusRequest::default());
        request.metadata_mut().insert_bin("quorate-caller-bin", MetadataValue::from_bytes(b"viewer peer"));
        match DiagnosticServiceClient::new(channel).get_status(request).await {
            Ok(response) => response.into_inner().lease,
            // A leader of release 0.1.0 refuses its peer, so its term is unknown.
            Err(status) => (status.code() == Code::Unauthenticated).then(v1::Lease::default),
        }
    }
}
