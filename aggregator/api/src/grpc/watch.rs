//! Watch streams: what each client is sent, how much is queued for it, and how slow clients are handled.
//!
//! ```text
//!   snapshot changed ─→ room in the queue? ── yes ─→ queued ─→ read by the client
//!                              └─ no ─→ missed + 1; the next update that fits is the full state, with that count
//!   reads nothing for 30 s ─→ RESOURCE_EXHAUSTED "slow consumer: dropped N" ─→ not read either: connection closed
//! ```

pub mod cluster;

use prost::Message;
use quorate_common::shutdown::Shutdown;
use quorate_limits::peer::Peer;
use quorate_limits::{CallLimits, Current, Reason, Refusals, Slot, Slots, counted, millis};
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};
use tokio_stream::Stream;
use tonic::Status;

/// How long a dropped client has to read the final status.
const FAREWELL: Duration = Duration::from_secs(2);

/// A changing state that clients can watch.
pub trait WatchSource: Send + 'static {
    /// The stream's message type.
    type Message: Message + 'static;

    /// Waits for the next state. Returns `false` if the source has closed.
    fn changed(&mut self) -> impl Future<Output = bool> + Send;
    /// Advances to the latest state and returns the number of states since the previous call; `None` if unchanged.
    fn take(&mut self) -> Option<u64>;
    /// The full state. `missed` is the number of states that were not sent.
    fn full(&self, missed: u64) -> Self::Message;
    /// The changes since the previous state; `None` if none concern this client.
    fn changes(&self) -> Option<Self::Message>;
}

/// Starts and limits watch streams of all kinds.
#[derive(Clone)]
pub struct WatchHub {
    /// Limits on the number of watchers and on how slowly they may read.
    pub limits: Current,
    /// One permit per active watcher.
    pub slots: Slots,
    /// Counts and logs dropped clients.
    pub refusals: Refusals,
    /// The shutdown signal.
    pub shutdown: Shutdown,
}

impl WatchHub {
    /// Starts a watch stream.
    ///
    /// # Errors
    /// The limit on watchers is reached.
    pub fn follow<F: WatchSource>(
        &self,
        followed: F,
        peer: Option<Arc<Peer>>,
    ) -> Result<Outbox<F::Message>, Status> {
        let peer = peer.ok_or_else(|| Status::internal("connection has no address"))?;
        let limits = self.limits.borrow().call;
        let slot = self.slots.take(limits.watchers_max).ok_or_else(|| {
            let text = format!("too many watch streams, the limit is {}", limits.watchers_max);
            counted(Reason::Watchers, Status::resource_exhausted(text))
        })?;
        let (updates, outbox) = queue(&limits, slot);
        let watcher = Watcher { followed, updates, missed: 0, peer, refusals: self.refusals.clone() };

        let shutdown = self.shutdown.clone();
        self.shutdown.spawn("watcher", async move {
            tokio::select! { () = watcher.run() => {}, () = shutdown.asked() => {} }
        });
        Ok(outbox)
    }
}

/// The sending half of a watcher's queue.
struct Updates<M> {
    queue: mpsc::Sender<(M, usize)>,
    shared: Arc<Shared>,
    /// Resolves when the receiving half is dropped.
    gone: oneshot::Receiver<()>,
    bytes_max: usize,
    stall: Duration,
}

/// The receiving half, which is the response stream.
pub struct Outbox<M> {
    queue: mpsc::Receiver<(M, usize)>,
    shared: Arc<Shared>,
    ended: bool,
    /// Held only so that dropping them signals that the client is gone.
    _held: (oneshot::Sender<()>, Slot),
}

#[derive(Default)]
struct Shared {
    /// Queued bytes.
    bytes: AtomicUsize,
    /// The number of updates that the client has read.
    taken: AtomicU64,
    /// The status sent after the last update.
    last: OnceLock<Status>,
}

/// Creates the queue for one client.
fn queue<M>(limits: &CallLimits, slot: Slot) -> (Updates<M>, Outbox<M>) {
    let (sender, receiver) = mpsc::channel(limits.watch_updates_max as usize);
    let (alive, gone) = oneshot::channel();
    let shared = Arc::new(Shared::default());
    let bytes_max = limits.watch_bytes_max as usize;
    let stall = millis(limits.watch_stall_ms);
    let updates = Updates { queue: sender, shared: shared.clone(), gone, bytes_max, stall };
    (updates, Outbox { queue: receiver, shared, ended: false, _held: (alive, slot) })
}

impl<M: Unpin> Stream for Outbox<M> {
    type Item = Result<M, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.ended {
            return Poll::Ready(None);
        }
        let next = ready!(self.queue.poll_recv(cx));
        self.shared.taken.fetch_add(1, Ordering::Relaxed);
        if let Some((update, bytes)) = next {
            self.shared.bytes.fetch_sub(bytes, Ordering::Relaxed);
            return Poll::Ready(Some(Ok(update)));
        }
        self.ended = true;
        Poll::Ready(self.shared.last.get().cloned().map(Err))
    }
}

impl<M: Message> Updates<M> {
    /// Queues an update, or returns `false` if there is no room. An empty queue accepts an update of any size.
    fn put(&self, update: M) -> bool {
        let bytes = update.encoded_len();
        let waiting = self.shared.bytes.load(Ordering::Relaxed);
        if waiting > 0 && waiting + bytes > self.bytes_max {
            return false;
        }
        self.shared.bytes.fetch_add(bytes, Ordering::Relaxed);
        let queued = self.queue.try_send((update, bytes)).is_ok();
        if !queued {
            self.shared.bytes.fetch_sub(bytes, Ordering::Relaxed);
        }
        queued
    }

    fn are_taken(&self) -> bool {
        self.queue.capacity() == self.queue.max_capacity()
    }

    /// Ends the stream with `status` and returns whether the client read it in time.
    async fn end(self, status: Status) -> bool {
        // Cannot fail: this is the only place that sets it.
        self.shared.last.set(status).ok();
        drop(self.queue);
        tokio::time::timeout(FAREWELL, self.gone).await.is_ok()
    }
}

/// Feeds one watch stream. A client that missed a change gets the full state instead of the next change.
struct Watcher<F: WatchSource> {
    /// The watched state.
    followed: F,
    /// The client's queue.
    updates: Updates<F::Message>,
    /// The number of states that were not sent.
    missed: u64,
    /// The client.
    peer: Arc<Peer>,
    /// Counts and logs missed updates and dropped clients.
    refusals: Refusals,
}

impl<F: WatchSource> Watcher<F> {
    /// Sends the full state and then every change, until the client disconnects or is dropped.
    async fn run(mut self) {
        let peer = self.peer.clone();
        let reason = tokio::select! {
            reason = self.carry() => reason,
            reason = peer.ending.reason() => Some(Status::unauthenticated(&*reason)),
        };
        let Some(status) = reason else { return };
        let slow = status.code() == tonic::Code::ResourceExhausted;
        if slow {
            self.refusals.refuse(Reason::SlowConsumer, peer.address, &status.message());
        }

        // A client that does not even read the final status has stalled the whole connection.
        if !self.updates.end(status).await && slow {
            peer.close.cancel();
        }
    }

    /// Returns the status to drop the client with; `None` if the client or the source closed.
    async fn carry(&mut self) -> Option<Status> {
        self.followed.take();
        self.updates.put(self.followed.full(self.missed));

        let mut patience = StallTimer::new(&self.updates);
        loop {
            tokio::select! {
                is_more = self.followed.changed() => if !is_more { return None },
                () = self.updates.queue.closed() => return None,
                () = sleep_until(patience.until), if !self.updates.are_taken() => {
                    if patience.is_over(&self.updates) {
                        return Some(Status::resource_exhausted(format!("slow consumer: dropped {}", self.missed)));
                    }
                    continue;
                }
            }

            if self.updates.are_taken() {
                patience = StallTimer::new(&self.updates);
            }

            let Some(passed) = self.followed.take() else { continue };
            self.missed += passed.saturating_sub(1);

            let full = (self.missed > 0).then(|| self.followed.full(self.missed));
            let Some(update) = full.or_else(|| self.followed.changes()) else { continue };
            if self.updates.put(update) {
                self.missed = 0;
            } else {
                self.missed += 1;
                self.refusals.count(Reason::UpdatesMissed, 1);
            }
        }
    }
}

/// The stall timer for a client that is not reading.
struct StallTimer {
    taken: u64,
    until: Instant,
}

impl StallTimer {
    fn new<M: Message>(updates: &Updates<M>) -> StallTimer {
        // Use the runtime's clock, which tests can pause. `sleep` is the only way to read it here.
        let until = tokio::time::sleep(updates.stall).deadline();
        StallTimer { taken: updates.shared.taken.load(Ordering::Relaxed), until }
    }

    /// Called on expiry. Returns whether the client read nothing meanwhile; otherwise restarts the timer.
    fn is_over<M: Message>(&mut self, updates: &Updates<M>) -> bool {
        let stuck = self.taken == updates.shared.taken.load(Ordering::Relaxed);
        if !stuck {
            *self = StallTimer::new(updates);
        }
        stuck
    }
}

#[cfg(test)]
mod tests {
    use super::cluster::ClusterState;
    use super::*;
    use quorate_common::clock::SystemClock;
    use quorate_common::model::cluster::{QuorumStatus, Snapshot, Transition};
    use quorate_proto::v1;
    use tokio::sync::watch;
    use tokio_stream::StreamExt;

    struct Rig {
        publish: watch::Sender<Arc<Snapshot>>,
        slots: Slots,
        outbox: Outbox<v1::WatchResponse>,
        peer: Arc<Peer>,
        refusals: Refusals,
        watcher: tokio::task::JoinHandle<()>,
    }

    fn start(limits: CallLimits) -> Rig {
        let (publish, snapshots) = watch::channel(Arc::new(Snapshot::empty()));
        let slots = Slots::default();
        let (updates, outbox) = queue(&limits, slots.take(1).unwrap());
        let peer = Arc::new(Peer::new(1, "192.0.2.1:1".parse().unwrap(), None));
        let refusals = Refusals::new(Arc::new(SystemClock));
        let watcher = Watcher {
            followed: ClusterState::new(String::new(), snapshots),
            updates,
            missed: 0,
            peer: peer.clone(),
            refusals: refusals.clone(),
        };
        Rig { publish, slots, outbox, peer, refusals, watcher: tokio::spawn(watcher.run()) }
    }

    impl Rig {
        /// Publishes a snapshot with a transition, so that it produces an update.
        async fn change(&self, revision: u64) {
            let (from, to) = (QuorumStatus::Available, QuorumStatus::Lost);
            let transitions = vec![Transition::Quorum { cluster: "a".into(), from, to }];
            self.publish.send_replace(Arc::new(Snapshot { revision, transitions, ..Snapshot::empty() }));
            // Let the watcher run; it has nothing else to wait for.
            tokio::task::yield_now().await;
            tokio::task::yield_now().await;
        }

        async fn full(&mut self) -> Option<v1::FullState> {
            match self.outbox.next().await.unwrap().unwrap().event {
                Some(v1::watch_response::Event::Full(full)) => Some(full),
                _ => None,
            }
        }
    }

    #[tokio::test]
    async fn slow_client_gets_full_state_with_missed_count() {
        let mut rig = start(CallLimits { watch_updates_max: 1, ..CallLimits::default() });
        tokio::task::yield_now().await;
        rig.change(1).await;
        rig.change(2).await;
        assert_eq!(rig.full().await.unwrap().missed, 0);
        rig.change(3).await;
        let full = rig.full().await.unwrap();
        assert_eq!((full.revision, full.missed), (3, 2));
        assert_eq!(rig.refusals.counted(Reason::UpdatesMissed), 2);
    }

    #[tokio::test]
    async fn drops_stalled_client() {
        let limits = CallLimits { watch_updates_max: 1, watch_stall_ms: 50, ..CallLimits::default() };
        let mut rig = start(limits);
        tokio::task::yield_now().await;
        for revision in 1..=5 {
            rig.change(revision).await;
        }
        // Read nothing until the client has been dropped.
        while rig.refusals.counted(Reason::SlowConsumer) == 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        assert!(rig.full().await.is_some(), "what was queued is still there");
        let status = rig.outbox.next().await.unwrap().unwrap_err();
        let expect = (tonic::Code::ResourceExhausted, "slow consumer: dropped 5");
        assert_eq!((status.code(), status.message()), expect);
        assert!(rig.outbox.next().await.is_none());
        drop(rig.outbox);
        rig.watcher.await.unwrap();
        assert!(!rig.peer.close.is_cancelled(), "it read the final status");
        assert!(rig.slots.take(1).is_some(), "its permit is released");
    }

    #[tokio::test]
    async fn closes_connection_if_final_status_is_not_read() {
        let rig = start(CallLimits { watch_stall_ms: 1, ..CallLimits::default() });
        rig.watcher.await.unwrap();
        assert!(rig.peer.close.is_cancelled());
        assert_eq!(rig.refusals.counted(Reason::SlowConsumer), 1);
    }

    #[tokio::test]
    async fn revoked_client_receives_the_reason() {
        let mut rig = start(CallLimits::default());
        assert!(rig.full().await.is_some());
        rig.peer.clone().end("viewer alice revoked");
        let status = rig.outbox.next().await.unwrap().unwrap_err();
        assert_eq!((status.code(), status.message()), (tonic::Code::Unauthenticated, "viewer alice revoked"));
    }
}
