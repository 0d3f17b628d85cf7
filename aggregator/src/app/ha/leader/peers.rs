//! Asks the shard's aggregators whether they lead and for their alerts, for when the database cannot say.

use super::holder::Holder;
use futures_util::{StreamExt, stream::FuturesUnordered};
use quorate_api::shard::{PeerLease, TlsSource, peer_alerts};
use quorate_notify::standby::OpenAlerts;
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
    /// The first leader that `accepts` takes. `names` are from the lease tables, and each adds its address.
    pub(super) async fn find_leader(
        &self,
        names: &[String],
        accepts: impl Fn(&PeerLease) -> bool,
    ) -> Option<PeerLease> {
        let answers = FuturesUnordered::new();
        for address in self.all(names) {
            let lease = PeerLease::read(address, &self.tls);
            let accepts = &accepts;
            answers.push(async move { lease.await.filter(accepts) });
        }
        first_answer(answers).await
    }

    /// The firing alerts of the first leader that answers.
    pub(super) async fn open_alerts(&self, names: &[String]) -> Option<OpenAlerts> {
        let answers = FuturesUnordered::new();
        for address in self.all(names) {
            answers.push(peer_alerts(address, &self.tls));
        }
        first_answer(answers).await
    }

    fn all<'a>(&'a self, names: &'a [String]) -> BTreeSet<&'a str> {
        let named = names.iter().filter_map(|name| Some(Holder::decode(name)?.address));
        self.addresses.iter().map(String::as_str).chain(named).collect()
    }
}

async fn first_answer<T>(mut answers: FuturesUnordered<impl Future<Output = Option<T>>>) -> Option<T> {
    let first = async {
        while let Some(answer) = answers.next().await {
            if answer.is_some() {
                return answer;
            }
        }
        None
    };
    tokio::time::timeout(TIMEOUT, first).await.ok().flatten()
}
