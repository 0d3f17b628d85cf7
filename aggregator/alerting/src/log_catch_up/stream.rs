//! Tells a stream's initial backlog from newly written lines whose times lag, by the pace of its deliveries.

use super::{DETECTION_MS, LogCatchUp, lock};
use quorate_common::model::label::Labels;
use quorate_logs::{LabelMatcher, LogSource, Scan, ScanStats, StreamFilter, StreamVolume, Visitor};
use std::hash::BuildHasher;
use std::io;
use std::ops::Range;

/// How long a stream must keep pace with the clock. A backlog is read much faster than it was written.
const STEADY_MS: i64 = 3_000;
/// How much a steady lag varies. Many logs have whole seconds.
const JITTER_MS: i64 = 1_500;
/// A backlog has ended after this long without a delivery or an outage.
const PAUSE_MS: i64 = 60_000;

pub(super) struct Stream {
    /// Earlier lines are history.
    pub since_ms: i64,
    pub received_ms: i64,
    /// Whether the initial backlog has ended.
    pub is_live: bool,
    /// The arrival and the last line's time of the first delivery that had the present lag.
    anchor: Option<(i64, i64)>,
}

impl Stream {
    pub(super) fn new(since_ms: i64, received_ms: i64) -> Stream {
        Stream { since_ms, received_ms, is_live: false, anchor: None }
    }

    /// Notes a delivery whose last line is from `last_ms`. Returns the time from which earlier deliveries turn out not to
    /// be history.
    pub(super) fn receive(&mut self, last_ms: i64, outage_end_ms: i64, now_ms: i64) -> Option<i64> {
        let pause_ms = now_ms - std::mem::replace(&mut self.received_ms, now_ms).max(outage_end_ms);
        if self.is_live {
            return None;
        }
        let (arrived_ms, line_ms) = *self.anchor.get_or_insert((now_ms, last_ms));
        let lag_ms = arrived_ms - line_ms;
        let is_steady = (now_ms - last_ms - lag_ms).abs() < JITTER_MS;
        let has_paused = pause_ms >= PAUSE_MS && last_ms > line_ms;
        self.is_live =
            now_ms - arrived_ms >= STEADY_MS && (is_steady || has_paused || lag_ms <= DETECTION_MS);
        if !is_steady {
            self.anchor = Some((now_ms, last_ms));
        }
        (self.is_live && is_steady && line_ms < self.since_ms).then_some(line_ms + 1)
    }
}

/// Omits the streams that have only history up to `end_ms`, so that another stream's late lines do not make it fire.
pub(super) struct WithoutHistory<'a> {
    pub logs: &'a dyn LogSource,
    pub catch_up: &'a LogCatchUp,
    pub end_ms: i64,
}

impl WithoutHistory<'_> {
    fn includes(&self, labels: &Labels) -> bool {
        let state = lock(&self.catch_up.0);
        state.streams.get(&state.hasher.hash_one(labels)).is_none_or(|stream| stream.since_ms <= self.end_ms)
    }
}

impl LogSource for WithoutHistory<'_> {
    fn scan(&self, scan: &Scan<'_>, visitor: &mut dyn Visitor) -> io::Result<ScanStats> {
        let streams = |labels: &Labels| (scan.streams)(labels) && self.includes(labels);
        self.logs.scan(&Scan { streams: &streams, range: scan.range.clone(), ..*scan }, visitor)
    }

    fn streams(&self, streams: StreamFilter<'_>, range: Range<i64>) -> io::Result<Vec<StreamVolume>> {
        self.logs.streams(&|labels: &Labels| streams(labels) && self.includes(labels), range)
    }

    fn scan_with_remote(
        &self,
        matchers: &[LabelMatcher],
        scan: &Scan<'_>,
        visitor: &mut dyn Visitor,
    ) -> io::Result<ScanStats> {
        let streams = |labels: &Labels| (scan.streams)(labels) && self.includes(labels);
        self.logs.scan_with_remote(
            matchers,
            &Scan { streams: &streams, range: scan.range.clone(), ..*scan },
            visitor,
        )
    }

    fn remote_failure(&self) -> Option<String> {
        self.logs.remote_failure()
    }
}
