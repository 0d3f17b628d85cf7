//! The connection to another shard's leader. It is pinged every second, so requests do not wait for a shard that is
//! known to be down.

use super::stream_pool::StreamPool;
use super::{LIST_DEADLINE, Shards};
use quorate_common::clock::Clock;
use quorate_common::model::time::WallTime;
use quorate_identity::placement::Shard;
use quorate_notify::handle::Notify;
use quorate_proto::connect::{Options, any_channel};
use quorate_proto::convert::timestamp;
use quorate_proto::v1::shard_service_client::ShardServiceClient;
use quorate_proto::v1::{self, UnreachableShard};
use rustls::ClientConfig;
use std::collections::HashMap;
use std::convert::Infallible;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::time::{sleep, timeout};
use tonic::Status;
use tonic::transport::Channel;

/// The pause between pings, between connection attempts, and between looks for silences to copy.
pub(super) const PAUSE: Duration = Duration::from_secs(1);
const SILENCES_PER_CALL: usize = 100;

/// Builds a client configuration from the aggregator's current certificate.
pub type TlsSource = Arc<dyn Fn() -> Result<Arc<ClientConfig>, String> + Send + Sync>;

enum State {
    Up { channel: Channel, agrees: bool },
    Down { reason: String, since: WallTime },
}

pub(super) struct Link {
    pub shard: Shard,
    pub streams: StreamPool,
    state: watch::Sender<State>,
    /// The end of each silence that the shard is known to have.
    copied: Mutex<HashMap<Arc<str>, WallTime>>,
    clock: Arc<dyn Clock>,
}

impl Link {
    pub(crate) fn new(shard: Shard, clock: Arc<dyn Clock>) -> Link {
        let state = State::Down { reason: "not connected yet".to_owned(), since: clock.now().wall };
        Link {
            shard,
            streams: StreamPool::default(),
            state: watch::Sender::new(state),
            copied: Mutex::default(),
            clock,
        }
    }

    pub(crate) fn agrees(&self) -> Option<bool> {
        match *self.state.borrow() {
            State::Up { agrees, .. } => Some(agrees),
            State::Down { .. } => None,
        }
    }

    pub(crate) fn outage(&self) -> Option<UnreachableShard> {
        let State::Down { reason, since } = &*self.state.borrow() else { return None };
        let name = self.shard.name.clone();
        let reason = reason.clone();
        Some(UnreachableShard { name, reason, since: Some(timestamp(*since)) })
    }

    /// Records a call that has just failed. If its connection failed, the link is down until a ping succeeds.
    pub(crate) fn record_failure(&self, status: &Status) {
        if self.agrees().is_some() && is_connection_error(status) {
            self.set_down(reason(status));
        }
    }

    /// Records and describes a call that has just failed.
    pub(crate) fn failure(&self, status: &Status) -> UnreachableShard {
        self.record_failure(status);
        self.describe_failure(status)
    }

    /// Describes a failed call without recording it, because the link may have recovered since.
    pub(crate) fn describe_failure(&self, status: &Status) -> UnreachableShard {
        self.outage().unwrap_or_else(|| UnreachableShard {
            name: self.shard.name.clone(),
            reason: reason(status),
            since: Some(timestamp(self.clock.now().wall)),
        })
    }

    pub(crate) fn channel(&self) -> Result<Channel, Status> {
        match &*self.state.borrow() {
            State::Up { channel, .. } => Ok(channel.clone()),
            State::Down { reason, .. } => Err(Status::unavailable(reason)),
        }
    }

    /// Resolves once the link is down.
    pub(crate) fn lost(&self) -> impl Future<Output = Status> + use<> {
        let mut state = self.state.subscribe();
        async move {
            drop(state.wait_for(|state| matches!(state, State::Down { .. })).await);
            Status::unavailable("the connection was lost")
        }
    }

    /// Applies a long deadline to a call, which also fails as soon as the link is down.
    pub(crate) async fn unless_lost<T>(
        &self,
        deadline: Duration,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        tokio::select! {
            result = within(deadline, call) => result,
            status = self.lost() => Err(status),
        }
    }

    /// Keeps the link connected. Never returns.
    pub(crate) async fn maintain(&self, shards: &Shards, tls: &TlsSource) {
        loop {
            let Err(reason) = self.session(shards, tls).await;
            self.set_down(reason);
            // The shard may return with a restored database.
            self.copied.lock().await.clear();
            sleep(PAUSE).await;
        }
    }

    fn set_down(&self, reason: String) {
        let (since, is_news) = match &*self.state.borrow() {
            State::Up { .. } => (self.clock.now().wall, true),
            State::Down { since, reason: before } => (*since, *before != reason),
        };
        if is_news {
            tracing::warn!(class = "health", shard = self.shard.name, reason, "shard is unreachable");
        }
        self.state.send_replace(State::Down { reason, since });
    }

    async fn session(&self, shards: &Shards, tls: &TlsSource) -> Result<Infallible, String> {
        let connected = any_channel(&self.shard.addresses, tls()?, Options::CALL).await;
        let (address, channel) = connected.map_err(|error| format!("{error}: {}", root_cause(&error)))?;
        self.streams.follow(&address, tls).await;

        let mut client = ShardServiceClient::new(channel.clone());
        let shard = &self.shard.name;
        loop {
            let response = within(LIST_DEADLINE, client.ping_shard(v1::PingShardRequest {})).await;
            let response = response.map_err(|status| format!("`{address}`: {}", ping_error(&status)))?;
            let v1::PingShardResponse { name, config_digest } = response.into_inner();
            if name != *shard {
                return Err(format!("`{address}` belongs to shard {name:?}: correct `addresses`"));
            }
            let agrees = config_digest == shards.config_digest();
            if self.agrees() != Some(agrees) {
                tracing::info!(class = "health", shard, address, same_config = agrees, "shard is reachable");
                self.state.send_replace(State::Up { channel: channel.clone(), agrees });
            }
            sleep(PAUSE).await;
        }
    }

    /// Copies what the shard missed, such as silences from while it was down. Never returns.
    pub(crate) async fn replicate(&self, notify: &Notify) {
        let mut was_failing = false;
        loop {
            sleep(PAUSE).await;
            let pushed = self.push_silences(notify).await;
            let failure = if self.agrees().is_some() { pushed.err() } else { None };
            if !was_failing && let Some(status) = failure.as_ref() {
                let shard = &self.shard.name;
                let error = reason(status);
                tracing::warn!(class = "failure", shard, error, "failed to copy silences, retrying");
            }
            was_failing = failure.is_some();
        }
    }

    /// Sends the silences that the shard may lack.
    pub(crate) async fn push_silences(&self, notify: &Notify) -> Result<(), Status> {
        let mut client = ShardServiceClient::new(self.channel()?);
        let push = async move {
            let mut copied = self.copied.lock().await;
            let all = notify.silences().borrow().clone();
            if copied.len() > 2 * all.len() {
                // Forget evicted silences.
                copied.clear();
            }

            let new: Vec<_> = all.iter().filter(|it| copied.get(&it.id) != Some(&it.until)).collect();
            for batch in new.chunks(SILENCES_PER_CALL) {
                let silences = batch.iter().map(|silence| silence.encode()).collect();
                client.merge_silences(v1::MergeSilencesRequest { silences }).await?;
                copied.extend(batch.iter().map(|silence| (silence.id.clone(), silence.until)));
            }
            Ok(())
        };

        within(LIST_DEADLINE, push).await
    }
}

/// Applies a deadline to a call. Its code is not `DEADLINE_EXCEEDED`, with which the shard reports a slow agent.
pub(super) async fn within<T>(
    deadline: Duration,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let late = || Status::cancelled(format!("no response within {} s", deadline.as_secs()));
    timeout(deadline, call).await.unwrap_or_else(|_| Err(late()))
}

/// A transport error's chain repeats itself, and the text is shown beside every node of the shard.
pub(super) fn root_cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

/// Timeouts, reset streams and the shard's own errors concern one call, and must not fail the others.
fn is_connection_error(status: &Status) -> bool {
    std::iter::successors(status.source(), |&error| error.source())
        .any(|error| error.is::<std::io::Error>() || error.is::<tonic::ConnectError>())
}

fn reason(status: &Status) -> String {
    status.source().map_or_else(|| status.message().to_owned(), root_cause)
}

fn ping_error(status: &Status) -> String {
    match status.code() {
        tonic::Code::Unauthenticated => format!("{} (does it have `[[shard]]` sections?)", reason(status)),
        _ => reason(status),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::clock::SystemClock;

    #[tokio::test]
    async fn only_failed_connection_marks_link_down() {
        // The socket does not listen, so it refuses connections.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let url = format!("http://{}", socket.local_addr().unwrap());
        let channel = Channel::from_shared(url).unwrap().connect_lazy();
        let shard = Shard { name: "east".into(), addresses: Vec::new(), clusters: Vec::new() };
        let link = Link::new(shard, Arc::new(SystemClock));
        link.state.send_replace(State::Up { channel: channel.clone(), agrees: true });

        let reset = Status::from(h2::Error::from(h2::Reason::REFUSED_STREAM));
        for status in [Status::cancelled("no response within 3 s"), Status::unavailable("busy"), reset] {
            link.failure(&status);
            assert_eq!(link.outage(), None, "{status}");
        }
        let refused = ShardServiceClient::new(channel).ping_shard(v1::PingShardRequest {}).await.unwrap_err();
        let reported = link.failure(&refused);
        assert_eq!(link.outage(), Some(reported));
    }
}
