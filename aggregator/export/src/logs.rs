//! Exports log lines by Loki's push API, at least once and in the order in which they were stored.
//!
//! ```text
//!   log store ─ read from the cursor ─► page ─► encode ─► push ─ accepted or rejected ─► commit the cursor
//!                                                          ↑ └─ outage, throttling ─┐
//!                                                          └──────── backoff ───────┘
//! ```
//!
//! Memory holds the unsent lines of one block.

mod config;
mod encode;
mod query;
mod reader;
mod rejection;
mod repeats;
mod response;

#[doc(hidden)]
pub use crate::compat::LogDestination;
pub use config::LogDestinationConfig;
pub(crate) use reader::LIMIT_ERRORS;
pub use reader::LokiReader;

use crate::{Backoff, Client, SendError, SendErrorKind, Stats, reason};
use encode::{Encoder, ExportedLine};
use quorate_common::clock::Clock;
use quorate_common::model::label::Labels;
use quorate_common::model::time::WallTime;
use quorate_common::rng::SystemRng;
use quorate_logs::{Gap, TAKEOVER_CAUSE};
use quorate_logstore::{Cursor, Follower, Page};
use rejection::{Rejection, is_only_behind};
use repeats::Repeats;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Single lines that may be rejected in a row before each further one waits. A store that rejects everything then causes
/// lag instead of a quick loss of all lines.
const REJECTED_IN_A_ROW_MAX: u32 = 16;

/// Sends the log store's lines to one destination.
pub struct LogExporter {
    follower: Follower,
    client: Client,
    encoder: Encoder,
    /// `None` until the lines before the cursor are counted.
    repeats: Option<Repeats>,
    clock: Arc<dyn Clock>,
    stats: Arc<Stats>,
    interval: Duration,
    /// Where the first export starts, if the store could not be opened at once.
    started: WallTime,
    /// `None` until the store can be read.
    cursor: Option<Cursor>,
    /// Every line that was stored before this time is exported.
    caught_up: WallTime,
    /// Counts the single lines that were rejected in a row.
    rejections: Backoff,
    is_store_failing: bool,
}

impl LogExporter {
    /// Loads the cursor, or creates it. Call it before the store accepts lines.
    ///
    /// # Errors
    /// The destination is invalid.
    pub async fn from_config(
        config: &LogDestinationConfig,
        follower: Follower,
        clock: Arc<dyn Clock>,
        stats: Arc<Stats>,
    ) -> Result<LogExporter, String> {
        let backfill_ns = i64::try_from(config.initial_backfill.duration().as_nanos()).unwrap_or(i64::MAX);
        let started = WallTime(clock.now().wall.0.saturating_sub(backfill_ns));
        let mut exporter = LogExporter {
            follower,
            client: Client::from_config(
                &config.destination(),
                &[("content-type", "application/x-protobuf")],
            )?,
            encoder: Encoder {
                external_labels: config.external_labels.clone(),
                has_metadata: true,
                is_read_back: false,
            },
            repeats: None,
            clock,
            stats,
            interval: config.batch_send_deadline.duration(),
            started,
            cursor: None,
            caught_up: WallTime(0),
            rejections: Backoff::default(),
            is_store_failing: false,
        };

        exporter.cursor =
            exporter.with_store(move |store| store.resume((backfill_ns > 0).then_some(started.0))).await;
        Ok(exporter)
    }

    /// Adds the structured metadata with which [`LokiReader`] restores lines as they were stored.
    pub fn enable_read_back(&mut self) {
        self.encoder.is_read_back = true;
    }

    /// Exports until the future is dropped.
    pub async fn run(&mut self) {
        loop {
            self.flush().await;
            tokio::time::sleep(self.interval).await;
        }
    }

    /// Sends the stored lines. If it is cancelled, the page in flight is sent again later.
    pub async fn flush(&mut self) {
        if self.cursor.is_none() {
            let since_ns = self.started.0;
            self.cursor = self.with_store(move |store| store.resume(Some(since_ns))).await;
        }

        while let Some(cursor) = self.cursor {
            if self.repeats.is_none() {
                self.repeats = self.with_store(move |store| Repeats::before(store, cursor)).await;
            }

            let now = self.clock.now().wall;
            self.stats.dropped(reason::RETENTION, self.follower.take_deleted());
            let Some(pages) = self.with_store(move |store| store.read(cursor)).await else { break };

            // A block's pages end with an empty one.
            let is_head = pages.last().is_none_or(|page| !page.batch.is_empty());
            for page in pages {
                self.export(page, now).await;
            }

            if is_head {
                self.caught_up = now;
                self.follower.set_exported(now.0);
                return self.stats.set_waiting_since(None);
            }
        }

        self.stats.set_waiting_since(Some(self.caught_up.max(self.started)));
    }

    async fn export(&mut self, Page { batch, end, unreadable, .. }: Page, now: WallTime) {
        // The time at which a line was stored is not recorded. It is about its timestamp, unless the line was late.
        if let Some((_, first)) = batch.entries().next() {
            self.stats.set_waiting_since(Some(WallTime(first.at_ns).min(now).max(self.caught_up)));
        }

        let (numbers, counts) = self.repeats.get_or_insert_default().number(&batch);
        let lines = batch.entries().zip(numbers).map(|((stream, entry), repeat)| ExportedLine {
            stream,
            entry,
            repeat,
        });

        let streams = batch.streams();
        let takeover_ns = self.follower.takeover_ns().unwrap_or(i64::MIN);
        let (resent, new) = lines
            .filter(|line| !is_takeover_gap(streams, line))
            .partition(|line| line.entry.at_ns < takeover_ns && streams[line.stream].get("node").is_some());
        self.send(streams, resent, true).await;
        self.send(streams, new, false).await;

        // Only now, because a cancelled page must get the same numbers again.
        self.repeats.get_or_insert_default().record(counts);
        self.stats.dropped(reason::UNREADABLE, unreadable);
        self.cursor = Some(end);
        self.with_store(move |store| store.commit(end)).await;
    }

    /// Returns once every line is accepted or rejected. `is_resent` says that another leader may have exported them.
    async fn send(&mut self, streams: &[Labels], mut entries: Vec<ExportedLine<'_>>, is_resent: bool) {
        // Loki rejects a line that is far older than an earlier one of its stream.
        entries.sort_by_key(|line| (line.stream, line.entry.at_ns));
        let mut pending = vec![entries.as_slice()];
        while let Some(lines) = pending.pop() {
            if lines.is_empty() {
                continue;
            }

            let count = lines.len() as u64;
            let Err(error) = self.post(self.encoder.encode(streams, lines)).await else {
                self.rejections = Backoff::default();
                self.stats.sent(count);
                continue;
            };

            let text = self.client.response_text();

            // Loki has far newer lines of their stream, so the other leader has probably exported these too.
            let is_expected = is_resent && is_only_behind(&text);
            if !is_expected {
                self.stats.rejected(&error);
            }

            match Rejection::of(&text) {
                Rejection::Metadata if self.encoder.has_metadata => {
                    tracing::warn!("Loki does not allow structured metadata: exporting lines without it");
                    self.encoder.has_metadata = false;
                    pending.push(lines);
                }
                Rejection::Lines(rejected) => {
                    let reason = if is_expected { reason::BEFORE_TAKEOVER } else { reason::REJECTED };
                    self.stats.dropped(reason, rejected.min(count));
                    self.stats.sent(count.saturating_sub(rejected));
                }
                _ if count > 1 => {
                    let (first, second) = lines.split_at(lines.len() / 2);
                    pending.extend([second, first]);
                }
                _ => {
                    self.stats.dropped(reason::REJECTED, 1);
                    let delay = self.rejections.next(&error, &mut SystemRng);
                    if self.rejections.failures() > REJECTED_IN_A_ROW_MAX {
                        tokio::time::sleep(delay).await;
                    }
                }
            }
        }
    }

    /// Retries until the body is accepted, or rejected for its content.
    async fn post(&mut self, body: bytes::Bytes) -> Result<(), SendError> {
        let mut backoff = Backoff::default();
        loop {
            match self.client.post(body.clone()).await {
                Err(error) if error.kind != SendErrorKind::Rejected => {
                    self.stats.failed(&error);
                    let delay = backoff.next(&error, &mut SystemRng);
                    tokio::time::sleep(delay).await;
                }
                outcome => return outcome,
            }
        }
    }

    /// Calls the store off the async runtime, and logs the first of consecutive failures.
    async fn with_store<T: Send + 'static>(
        &mut self,
        call: impl FnOnce(&Follower) -> io::Result<T> + Send + 'static,
    ) -> Option<T> {
        let follower = self.follower.clone();
        let outcome = tokio::task::spawn_blocking(move || call(&follower)).await;
        let outcome = outcome.unwrap_or_else(|error| Err(io::Error::other(error)));
        if !self.is_store_failing
            && let Err(error) = &outcome
        {
            tracing::error!(class = "failure", %error, "log export failed to access the log store");
        }
        self.is_store_failing = outcome.is_err();
        outcome.ok()
    }
}

/// Such a gap describes this aggregator's disk, and would be false for the other one.
fn is_takeover_gap(streams: &[Labels], line: &ExportedLine<'_>) -> bool {
    streams.get(line.stream).is_some_and(Gap::is_stream)
        && Gap::parse(line.entry.line).is_some_and(|gap| gap.cause == TAKEOVER_CAUSE)
}
