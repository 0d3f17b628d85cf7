//! Sends batches over one connection. A rejected batch is split until only the bad samples are left.

use super::batch::Batch;
use crate::{Backoff, Client, Destination, HttpConfig, SendError, SendErrorKind, Stats, reason};
use bytes::Bytes;
use quorate_common::rng::SystemRng;
use std::ops::Range;
use std::sync::Arc;

const HEADERS: [(&str, &str); 3] = [
    ("content-encoding", "snappy"),
    ("content-type", "application/x-protobuf"),
    ("x-prometheus-remote-write-version", "0.1.0"),
];
/// A request without series. Receivers accept it, since Prometheus sends metadata in such requests.
const EMPTY: Bytes = Bytes::from_static(&[0]);
/// Attempts for one request, after which the round fails.
const ATTEMPTS_MAX: u32 = 5;
/// After this many rejections in a row the store rejects everything, such as a whole backlog that is too old for it.
/// Isolating each series would then stall the export.
const REJECTIONS_MAX: u32 = 1_000;

pub(super) struct Sender {
    pub client: Client,
    stats: Arc<Stats>,
    rejections: u32,
    /// Set if the store was unavailable for more than one attempt, so that it may have restarted behind a proxy.
    pub saw_outage: bool,
}

impl Sender {
    pub(crate) fn new(
        destination: &Destination,
        http: &HttpConfig,
        stats: Arc<Stats>,
    ) -> Result<Sender, String> {
        Ok(Sender {
            client: Client::with_http(destination, http, &HEADERS)?,
            stats,
            rejections: 0,
            saw_outage: false,
        })
    }

    /// Sends an empty request.
    pub(crate) async fn probe(&mut self) -> Result<(), SendError> {
        self.client.post(EMPTY).await
    }

    /// Succeeds once every sample is accepted or counted as dropped.
    pub(crate) async fn deliver(&mut self, batch: &Batch, body: Bytes) -> Result<(), SendError> {
        if self.send(body, batch.len()).await? {
            return Ok(());
        }
        // VictoriaMetrics answers a wrong path with 400. If even an empty request fails, no sample is at fault.
        self.post(EMPTY).await.inspect_err(|error| self.stats.failed(error))?;
        let mut parts = self.split(batch, 0..batch.len()).await?;
        while let Some(part) = parts.pop() {
            if !part.is_empty() && !self.send(batch.encode(&part), part.len()).await? {
                parts.extend(self.split(batch, part).await?);
            }
        }
        Ok(())
    }

    /// What remains to be sent of a rejected part, last first.
    async fn split(&mut self, batch: &Batch, part: Range<usize>) -> Result<Vec<Range<usize>>, SendError> {
        let Range { start, end } = part;
        if let Some(middle) = batch.series_boundary(&part).filter(|_| self.rejections < REJECTIONS_MAX) {
            return Ok(vec![middle..end, start..middle]);
        }
        if part.len() == 1 {
            self.stats.dropped(reason::REJECTED, 1);
            return Ok(Vec::new());
        }
        if self.send(batch.encode(&(start..start + 1)), 1).await? {
            let middle = (start + 1).midpoint(end);
            return Ok(vec![middle..end, start + 1..middle]);
        }
        // Stores reject a series for its labels, or its samples up to some time. Search from the front, since a store
        // that needs samples in order rejects all before the first one that it accepts.
        let steps = (1..usize::BITS).map(|power| (1 << power) - 1).take_while(|step| *step < part.len() - 1);
        for at in steps.map(|step| start + step).chain([end - 1]) {
            if self.send(batch.encode(&(at..at + 1)), 1).await? {
                self.stats.dropped(reason::REJECTED, 1);
                return Ok(vec![at + 1..end, start + 1..at]);
            }
        }
        self.stats.dropped(reason::REJECTED, part.len() as u64);
        Ok(Vec::new())
    }

    /// Returns whether the store accepted the samples.
    async fn send(&mut self, body: Bytes, samples: usize) -> Result<bool, SendError> {
        match self.post(body).await {
            Ok(()) => {
                self.rejections = 0;
                self.stats.sent(samples as u64);
                Ok(true)
            }
            Err(error) if error.kind == SendErrorKind::Rejected => {
                self.rejections = self.rejections.saturating_add(1);
                self.stats.rejected(&error);
                Ok(false)
            }
            Err(error) => {
                self.stats.failed(&error);
                Err(error)
            }
        }
    }

    /// Retries in place, because a failed round starts over. The caller counts the last failure.
    async fn post(&mut self, body: Bytes) -> Result<(), SendError> {
        let mut backoff = Backoff::default();
        loop {
            let Err(error) = self.client.post(body.clone()).await else { return Ok(()) };
            self.saw_outage |= error.kind == SendErrorKind::Unavailable && backoff.failures() > 0;
            if error.kind == SendErrorKind::Rejected || backoff.failures() + 1 >= ATTEMPTS_MAX {
                return Err(error);
            }
            self.stats.failed(&error);
            let delay = backoff.next(&error, &mut SystemRng);
            tokio::time::sleep(delay).await;
        }
    }
}
