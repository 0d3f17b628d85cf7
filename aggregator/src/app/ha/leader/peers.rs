//! Asks the shard's aggregators whether they lead, for when the database cannot say.

use futures_util::{StreamExt, stream::FuturesUnordered};
use quorate_api::shard::{PeerLease, TlsSource};
use std::collections::BTreeSet;
use std::time::Duration;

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
        accepts: impl Fn(&PeerLease) -> bool,
    ) -> Option<PeerLease> {
        let named = names.iter().filter_map(|name| Some(name.rsplit_once(" at ")?.1));
        let addresses: BTreeSet<&str> = self.addresses.iter().map(String::as_str).chain(named).collect();
        let mut answers = FuturesUnordered::new();
        for address in addresses {
            answers.push(tokio::time::timeout(TIMEOUT, PeerLease::read(address, &self.tls)));
        }
        while let Some(answer) = answers.next().await {
            if let Some(lease) = answer.ok().flatten().filter(&accepts) {
                return Some(lease);
            }
        }
        None
    }
}
