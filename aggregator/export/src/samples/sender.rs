//! Sends batches over one connection. A rejected batch is split until only the bad samples are left, unless the store
//! has kept its valid part.

use super::batch::Batch;
use super::partial::PartialWrite;
use super::rejected_series::{Groups, RejectedSeries};
use crate::{Backoff, Client, DestinationConfig, SendError, SendErrorKind, Stats, reason};
use bytes::Bytes;
use quorate_common::rng::SystemRng;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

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
    /// Shared by all senders.
    rejected: Arc<Mutex<RejectedSeries>>,
    /// Set if the store was unavailable for more than one attempt, so that it may have restarted behind a proxy.
    pub saw_outage: bool,
}

impl Sender {
    pub(crate) fn new(
        destination: &DestinationConfig,
        stats: Arc<Stats>,
        rejected: Arc<Mutex<RejectedSeries>>,
    ) -> Result<Sender, String> {
        Ok(Sender {
            client: Client::from_config(destination, &HEADERS)?,
            stats,
            rejections: 0,
            rejected,
            saw_outage: false,
        })
    }

    /// Sends an empty request.
    pub(crate) async fn probe(&mut self) -> Result<(), SendError> {
        self.client.post(EMPTY).await
    }

    /// Succeeds once every sample is accepted or counted as dropped.
    pub(crate) async fn deliver(&mut self, batch: &Batch, body: Bytes) -> Result<(), SendError> {
        let groups = self.rejected().divide(batch);
        let Some(Groups { accepted, due, held }) = groups else {
            return self.deliver_splitting(batch, body).await;
        };
        for group in [&accepted, &due].into_iter().filter(|group| group.len() > 0) {
            self.deliver_splitting(group, group.encode(&(0..group.len()))).await?;
        }
        if held.len() > 0 && !self.send(&held, 0..held.len()).await? {
            self.check_empty_request().await?;
            self.stats.dropped(reason::REJECTED, held.len() as u64);
        }
        Ok(())
    }

    /// VictoriaMetrics answers a wrong path with 400. If even an empty request fails, no sample is at fault.
    async fn check_empty_request(&mut self) -> Result<(), SendError> {
        self.post(EMPTY).await.inspect_err(|error| self.stats.failed(error))
    }

    async fn deliver_splitting(&mut self, batch: &Batch, body: Bytes) -> Result<(), SendError> {
        if self.send_encoded(batch, 0..batch.len(), body).await? {
            return Ok(());
        }
        self.check_empty_request().await?;
        let mut parts = self.split(batch, 0..batch.len()).await?;
        while let Some(part) = parts.pop() {
            if !part.is_empty() && !self.send(batch, part.clone()).await? {
                parts.extend(self.split(batch, part).await?);
            }
        }
        Ok(())
    }

    /// What remains to be sent of a rejected part, last first.
    async fn split(&mut self, batch: &Batch, part: Range<usize>) -> Result<Vec<Range<usize>>, SendError> {
        let Range { start, end } = part;
        if self.rejections < REJECTIONS_MAX
            && let Some(middle) = batch.series_boundary(&part)
        {
            return Ok(vec![middle..end, start..middle]);
        }

        if part.len() == 1 {
            self.drop_rejected(batch, &part);
            return Ok(Vec::new());
        }

        if self.send(batch, start..start + 1).await? {
            let middle = (start + 1).midpoint(end);
            return Ok(vec![middle..end, start + 1..middle]);
        }

        // Stores reject a series for its labels, or its samples up to some time. Search from the front, since a store
        // that needs samples in order rejects all before the first one that it accepts.
        let steps = (1..usize::BITS).map(|power| (1 << power) - 1).take_while(|step| *step < part.len() - 1);
        for at in steps.map(|step| start + step).chain([end - 1]) {
            if self.send(batch, at..at + 1).await? {
                self.stats.dropped(reason::REJECTED, 1);
                return Ok(vec![at + 1..end, start + 1..at]);
            }
        }

        self.drop_rejected(batch, &part);
        Ok(Vec::new())
    }

    fn drop_rejected(&self, batch: &Batch, part: &Range<usize>) {
        self.stats.dropped(reason::REJECTED, part.len() as u64);
        self.rejected().reject(batch, part);
    }

    fn rejected(&self) -> MutexGuard<'_, RejectedSeries> {
        self.rejected.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn send(&mut self, batch: &Batch, part: Range<usize>) -> Result<bool, SendError> {
        let body = batch.encode(&part);
        self.send_encoded(batch, part, body).await
    }

    /// Returns whether the store has all of the samples that it will take.
    async fn send_encoded(
        &mut self,
        batch: &Batch,
        part: Range<usize>,
        body: Bytes,
    ) -> Result<bool, SendError> {
        let samples = part.len() as u64;
        match self.post(body).await {
            Ok(()) => {
                self.rejections = 0;
                self.stats.sent(samples);
                self.rejected().accept(batch, &part);
                Ok(true)
            }
            Err(error) if error.kind == SendErrorKind::Rejected => {
                self.stats.rejected(&error);
                let partial = PartialWrite::of(self.client.status(), &self.client.response_text());
                if partial.is_some() {
                    self.check_empty_request().await?;
                }

                match partial.map(|write| write.rejected.filter(|rejected| *rejected <= samples)) {
                    None => self.rejections = self.rejections.saturating_add(1),
                    Some(None) => self.stats.dropped(reason::PARTLY_REJECTED, samples),
                    Some(Some(rejected)) => {
                        self.stats.dropped(reason::REJECTED, rejected);
                        self.stats.sent(samples - rejected);
                    }
                }
                Ok(partial.is_some())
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
