//! Sends spooled log batches to the aggregator of the live session, a few at a time, and records the acknowledgements.

use super::call::{self, Call};
use super::clock::Skew;
use super::{Logs, Shared};
use crate::send::SendStatus;
use quorate_common::backoff::Backoff;
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_common::rng::SystemRng;
use quorate_common::shutdown::Shutdown;
use quorate_proto::connect::{ConnectError, Options, channel};
use quorate_proto::current::ShipHeldLogsResponse;
use quorate_proto::status::reason;
use quorate_tail::Spool;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::{Duration, UNIX_EPOCH};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_stream::StreamExt;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Code, Status};

const IN_FLIGHT_MAX: usize = 4;
/// The longest time that lines gather, whatever the aggregator allows.
const LINGER_MS_MAX: u32 = 1_500;
/// Enough for the largest batch on a slow link. Keepalives detect a dead connection sooner.
const ACK_DEADLINE: Duration = Duration::from_secs(90);
/// A connection is renewed after this time, which measures the clocks again and picks up a renewed certificate.
const CONNECTION_LIFETIME: Duration = Duration::from_secs(600);
/// The minimum time between warnings about rejected lines. The agent may collect these warnings too.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
const CLOCK_POLL: Duration = Duration::from_secs(1);

/// Why sending was interrupted.
#[derive(Debug, thiserror::Error)]
enum Ended {
    #[error("failed to connect")]
    Connect(#[from] ConnectError),
    #[error("aggregator ended the stream: {}", reason(.0))]
    Status(Status),
    #[error("this aggregator does not accept logs: upgrade it")]
    Unsupported,
    #[error("aggregator closed the stream")]
    Closed,
    #[error("no answer for {} s", ACK_DEADLINE.as_secs())]
    Silent,
    #[error("failed to read the log spool")]
    Spool(#[from] std::io::Error),
}

impl From<Status> for Ended {
    fn from(status: Status) -> Ended {
        if status.code() == Code::Unimplemented { Ended::Unsupported } else { Ended::Status(status) }
    }
}

pub(super) struct Shipper {
    logs: Logs,
    shared: Arc<Shared>,
    backoff: Backoff,
    /// The failure that was logged last. It is not logged again until a batch is acknowledged.
    failure: Option<String>,
    warned: Option<BootTime>,
    cpu: Duration,
}

impl Shipper {
    pub(crate) fn new(logs: Logs, shared: Arc<Shared>) -> Shipper {
        Shipper {
            logs,
            shared,
            backoff: Backoff::default(),
            failure: None,
            warned: None,
            cpu: Duration::ZERO,
        }
    }

    /// Sends until the collector has ended.
    pub(crate) async fn run(mut self, shutdown: Shutdown, collected: oneshot::Receiver<()>) {
        let rounds = async { while self.round(&shutdown).await.is_some() {} };
        tokio::select! {
            () = rounds => {}
            _ = collected => {}
        }
    }

    /// Uses one connection, and pauses if it failed. `None` if the agent is stopping.
    async fn round(&mut self, shutdown: &Shutdown) -> Option<()> {
        let address = self.logs.status.wait_for(|status| status.peer.is_some()).await.ok()?.peer.clone()?;
        let mut status = self.logs.status.clone();

        let moved = async {
            SendStatus::moved(&mut status, &address).await;
            // At a stop, the session ends before the last lines are sent.
            if shutdown.is_asked() {
                std::future::pending::<()>().await;
            }
        };

        let sent = tokio::select! {
            () = moved => Ok(()),
            sent = self.send(&address) => sent,
        };
        let Err(ended) = sent else { return Some(()) };
        let reason = chain(&ended);
        if self.failure.as_ref() != Some(&reason) {
            tracing::warn!(class = "failure", address, reason, "cannot send logs, keeping them in the spool");
            self.failure = Some(reason);
        }

        let now = self.logs.clock.now().boot;
        let pause = self.backoff.refused(now, &mut SystemRng).since(now);

        // A new session means that the aggregator is back, or has been upgraded.
        let pause = if matches!(ended, Ended::Unsupported) { CONNECTION_LIFETIME } else { pause };
        timeout(pause, status.wait_for(|status| status.peer.as_ref() != Some(&address))).await.ok();
        Some(())
    }

    async fn send(&mut self, address: &str) -> Result<(), Ended> {
        let tls = self.logs.tls.borrow().clone();
        let channel = channel(address, tls, Options::AGENT).await?;
        let clock = self.logs.clock.clone();
        let shared = self.shared.clone();
        let call = open(&channel, &*clock, &shared.skew).await?;
        tokio::select! {
            sent = self.send_batches(call) => sent,
            never = follow_clock(&channel, &*clock, &shared.skew) => match never {},
        }
    }

    async fn send_batches(&mut self, call: Call) -> Result<(), Ended> {
        let Call { outbox, mut replies, leader, .. } = call;
        self.spool().follow(leader);

        let mut progress = self.logs.clock.now().boot;
        let mut end = progress + CONNECTION_LIFETIME;
        let mut sent = 0;
        let mut in_flight = VecDeque::new();
        let mut marker = self.spool().marker()?;
        let mut last_id = None;
        loop {
            let now = self.logs.clock.now();
            if in_flight.is_empty() {
                progress = now.boot;
                if now.boot >= end {
                    return Ok(());
                }
            }

            while in_flight.len() < IN_FLIGHT_MAX && now.boot < end {
                let next = self.spool().next(sent, now.wall.0)?;
                let Some(shipment) = marker.take().or(next) else { break };
                let is_first = last_id.replace(shipment.spool_id) != Some(shipment.spool_id);
                sent = shipment.sequence;
                in_flight.push_back(self.spool().note_sent(&shipment));
                // If the stream is closed, the receiving half reports why.
                outbox.try_send(call::request(shipment, &self.spool(), is_first)).ok();
            }

            self.logs.count_cpu(&mut self.cpu);
            let reply = tokio::select! {
                reply = replies.next() => reply.ok_or(Ended::Closed)??,
                () = self.shared.committed.notified() => continue,
                () = tokio::time::sleep((progress + ACK_DEADLINE).since(now.boot)), if !in_flight.is_empty() => {
                    return Err(Ended::Silent);
                }
            };

            let now = self.logs.clock.now();
            let mut confirmed = 0;
            if let Some(stored) = &reply.stored
                && let Some(batch) = in_flight.pop_front()
            {
                let mut spool = self.spool();
                if spool.renew_id_if_reused(batch, reply.known_sequence) {
                    return Ok(());
                }
                if spool.is_unconfirmed(batch, reply.known_sequence) {
                    // A new connection would begin with the same batches.
                    end = now.boot + CONNECTION_LIFETIME;
                } else if stored.sequence >= batch.sequence() {
                    confirmed = stored.sequence.min(sent);
                }
            }

            self.record(&reply, confirmed, now);
            if let Some(stored) = reply.stored {
                self.accepted(&stored.warnings, now);
                progress = now.boot;
            }
        }
    }

    fn record(&self, reply: &ShipHeldLogsResponse, sequence: u64, now: Now) {
        self.shared.linger_ms.store(reply.linger_ms.min(LINGER_MS_MAX), Ordering::Relaxed);
        match call::hold_back(reply) {
            Some(report) => self.spool().hold_back(sequence, report, now.wall.0),
            None => self.spool().acknowledge(sequence, now.wall.0),
        }
    }

    fn accepted(&mut self, warnings: &[String], now: Now) {
        self.backoff.accepted();
        if self.failure.take().is_some() {
            tracing::info!(class = "success", "sending logs again");
        }
        if !warnings.is_empty() && self.warned.is_none_or(|at| now.boot.since(at) >= WARNING_INTERVAL) {
            tracing::warn!(class = "failure", reason = warnings.join("; "), "aggregator rejected log lines");
            self.warned = Some(now.boot);
        }
    }

    fn spool(&self) -> MutexGuard<'_, Spool> {
        self.shared.spool.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Opens a call, and measures the aggregator's time with it.
async fn open(channel: &Channel, clock: &dyn Clock, skew: &Skew) -> Result<Call, Ended> {
    let before = clock.now();
    let call = timeout(ACK_DEADLINE, call::open(channel.clone(), IN_FLIGHT_MAX));
    let call = call.await.map_err(|_| Ended::Silent)??;
    if let Some(date) = date(&call.headers) {
        skew.measure(date, before, clock.now());
    }
    Ok(call)
}

/// Measures again with empty calls. They share the connection, because a wrong clock may fail a new handshake.
async fn follow_clock(channel: &Channel, clock: &dyn Clock, skew: &Skew) -> Infallible {
    loop {
        tokio::time::sleep(CLOCK_POLL).await;
        // The call that carries the batches reports failures.
        if skew.is_due(clock.now())
            && let Ok(Call { outbox, mut replies, .. }) = open(channel, clock, skew).await
        {
            // Ends the call in order, instead of resetting its stream.
            drop(outbox);
            timeout(CLOCK_POLL, replies.next()).await.ok();
        }
    }
}

/// The aggregator's time, from a response's `Date` header. It is rounded down, so lines are never put in the future.
fn date(headers: &MetadataMap) -> Option<WallTime> {
    let time = httpdate::parse_http_date(headers.get("date")?.to_str().ok()?).ok()?;
    time.duration_since(UNIX_EPOCH).ok()?.as_nanos().try_into().ok().map(WallTime)
}
