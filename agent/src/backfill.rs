//! Backfill: sends spooled data that no session delivered in time. It uses a separate connection, so old data never
//! delays live data.
//!
//! ```text
//!   idle ──→ connect ──→ next segment ──→ wait for the response ──→ pause ──→ next segment … nothing due: close
//!                             ↑ one at a time, oldest first
//! ```
//!
//! The spool decides what is due and interprets the responses; this module is only the transport.

use crate::send::SendStatus;
use crate::session::ACK_DEADLINE;
use crate::spool::{Checkpoint, SpoolWorker};
use quorate_common::backoff::Backoff;
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::model::backfill::{Backfill, Known};
use quorate_common::rng::Rng;
use quorate_common::shutdown::Shutdown;
use quorate_proto::connect::{ConnectError, Options, channel};
use quorate_proto::convert::ConvertError;
use quorate_proto::status::reason;
use quorate_proto::v1;
use quorate_proto::v1::ingest_service_client::IngestServiceClient;
use rustls::ClientConfig;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

/// Pause between segments. A segment holds about a minute, so a day takes a few minutes and both ends have time for
/// live data.
const REST: Duration = Duration::from_millis(100);
/// A large segment gets the time that it needs on a link of this speed.
const BYTES_PER_S_MIN: usize = 32 * 1024;

/// Why a backfill was interrupted.
#[derive(Debug, thiserror::Error)]
enum Ended {
    #[error("failed to open a backfill connection")]
    Connect(#[source] ConnectError),
    #[error("aggregator ended the backfill: {}", reason(.0))]
    Status(Status),
    #[error("aggregator closed the stream")]
    Closed,
    #[error("aggregator sent an invalid message")]
    Unreadable(#[from] ConvertError),
    #[error("no answer for {} s", ACK_DEADLINE.as_secs())]
    Silent,
    #[error("the session is with another aggregator")]
    Moved,
}

/// The backfill task.
pub struct Backfiller {
    /// The disk spool.
    pub keeper: SpoolWorker,
    /// Status of the live session, whose aggregator receives the backfill.
    pub standing: watch::Receiver<SendStatus>,
    /// Client certificate and trusted roots.
    pub tls: watch::Receiver<Arc<ClientConfig>>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Randomness for jitter.
    pub rng: Box<dyn Rng + Sync>,
    /// Retry schedule.
    pub backoff: Backoff,
}

impl Backfiller {
    /// Sends due data until shutdown.
    pub async fn run(mut self, shutdown: Shutdown) {
        loop {
            tokio::select! {
                wait = self.round() => {
                    tokio::select! {
                        () = tokio::time::sleep(wait) => {}
                        () = shutdown.asked() => return,
                    }
                }
                () = shutdown.asked() => return,
            }
        }
    }

    /// Waits until data is due, sends all of it, and returns how long to pause.
    async fn round(&mut self) -> Duration {
        let mut shown = self.keeper.shown();
        let (due, peer) = tokio::join!(async { shown.wait_for(|shown| shown.is_due).await.is_ok() }, async {
            let live = self.standing.wait_for(|standing| standing.peer.is_some()).await;
            live.ok().and_then(|standing| standing.peer.clone())
        },);

        // The spool or the sender has stopped, so the process is exiting.
        if !due {
            return std::future::pending().await;
        }

        let Some(address) = peer else { return std::future::pending().await };
        let mut standing = self.standing.clone();
        let sent = tokio::select! {
            biased;
            () = SendStatus::moved(&mut standing, &address) => return REST,
            sent = self.send_all(&address) => sent,
        };
        match sent {
            Ok(sent) => {
                tracing::info!(class = "success", address, sent, "backfill complete");
                self.backoff.accepted();
                REST
            }
            Err(ended) => {
                tracing::warn!(class = "failure", address, reason = chain(&ended), "backfill interrupted");
                let now = self.clock.now().boot;
                self.backoff.refused(now, &mut *self.rng).since(now)
            }
        }
    }

    async fn send_all(&mut self, address: &str) -> Result<u64, Ended> {
        let mut sent = 0;
        let Some(mut next) = self.keeper.next().await else { return Ok(sent) };
        let tls = self.tls.borrow_and_update().clone();
        let mut way = BackfillConnection::open(address, tls).await?;
        loop {
            let (known, checkpoint) = way.exchange(next).await?;
            sent += 1;
            if !self.keeper.backfilled(known, checkpoint) {
                return Err(Ended::Moved);
            }
            tokio::time::sleep(REST).await;
            match self.keeper.next().await {
                Some(message) => next = message,
                None => return Ok(sent),
            }
        }
    }
}

/// An open stream.
struct BackfillConnection {
    outbox: mpsc::Sender<v1::BackfillRequest>,
    inbound: Streaming<v1::BackfillResponse>,
}

impl BackfillConnection {
    async fn open(address: &str, tls: Arc<ClientConfig>) -> Result<BackfillConnection, Ended> {
        let channel = channel(address, tls, Options::AGENT).await.map_err(Ended::Connect)?;
        let (outbox, messages) = mpsc::channel(1);
        let mut client = IngestServiceClient::new(channel);
        let call = tokio::time::timeout(ACK_DEADLINE, client.backfill(ReceiverStream::new(messages)));
        let inbound = call.await.map_err(|_| Ended::Silent)?.map_err(Ended::Status)?.into_inner();
        Ok(BackfillConnection { outbox, inbound })
    }

    async fn exchange(&mut self, message: Backfill) -> Result<(Known, Checkpoint), Ended> {
        let bytes = if let Backfill::Piece(piece) = &message { piece.packed.len() } else { 0 };
        let deadline = ACK_DEADLINE + Duration::from_secs((bytes / BYTES_PER_S_MIN) as u64);
        let exchange = async {
            // If the stream is closed, the receiving half reports why.
            self.outbox.send(message.into()).await.ok();
            let reply = self.inbound.message().await.map_err(Ended::Status)?.ok_or(Ended::Closed)?;
            let v1::Replication { term, replicated, .. } = reply.replication.unwrap_or_default();
            Ok((reply.try_into()?, Checkpoint { term, replicated }))
        };
        tokio::time::timeout(deadline, exchange).await.map_err(|_| Ended::Silent)?
    }
}
