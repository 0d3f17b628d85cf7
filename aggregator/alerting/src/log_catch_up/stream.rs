//! Tells a stream's initial backlog from newly written lines whose times lag, by the pace of its deliveries.

use super::{DETECTION_MS, LogCatchUp, lock};
use quorate_common::model::label::Labels;
use quorate_logs::{
    Entry, Flow, LabelMatcher, LogSource, Scan, ScanStats, StreamFilter, StreamVolume, Visitor,
};
use std::collections::HashMap;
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
    /// The greatest lag of a newly written line.
    pub lag_ms_max: i64,
    /// The arrival and the last line's time of the first delivery that had the present lag.
    anchor: Option<(i64, i64)>,
}

impl Stream {
    pub(super) fn new(since_ms: i64, received_ms: i64) -> Stream {
        Stream { since_ms, received_ms, is_live: false, lag_ms_max: 0, anchor: None }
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

/// Omits each stream's history, so that another stream's late lines do not make it fire.
pub(super) struct WithoutHistory<'a> {
    pub logs: &'a dyn LogSource,
    pub catch_up: &'a LogCatchUp,
    /// Whether initial backlogs are kept.
    pub has_backlogs: bool,
    /// Lines written before the rule was added are history too.
    pub added_ms: i64,
    /// This much history is kept, because it counts together with newer lines.
    pub reach_ms: i64,
    /// The last evaluation time.
    pub end_ms: i64,
}

impl WithoutHistory<'_> {
    /// The end of a stream's history.
    fn since_ms(&self, labels: &Labels) -> i64 {
        let state = lock(&self.catch_up.0);
        let Some(stream) = state.streams.get(&state.hasher.hash_one(labels)) else { return self.added_ms };
        let backlog_end_ms = if self.has_backlogs { 0 } else { stream.since_ms };
        backlog_end_ms.max(self.added_ms - stream.lag_ms_max)
    }

    fn includes(&self, labels: &Labels) -> bool {
        self.since_ms(labels) <= self.end_ms
    }

    fn filtered(
        &self,
        scan: &Scan<'_>,
        visitor: &mut dyn Visitor,
        read: impl FnOnce(&Scan<'_>, &mut dyn Visitor) -> io::Result<ScanStats>,
    ) -> io::Result<ScanStats> {
        let streams = |labels: &Labels| (scan.streams)(labels) && self.includes(labels);
        let mut starts_ns = HashMap::new();
        for stream in self.logs.streams(&streams, scan.range.clone())? {
            let start_ns = (self.since_ms(&stream.labels) - self.reach_ms).saturating_mul(1_000_000);
            if start_ns > scan.range.start {
                starts_ns.insert(stream.labels, start_ns);
            }
        }
        let scan = Scan { streams: &streams, range: scan.range.clone(), ..*scan };
        if starts_ns.is_empty() {
            return read(&scan, visitor);
        }
        read(&scan, &mut Trimmed { visitor, starts_ns })
    }
}

/// Drops the entries before their stream's start. It needs single entries, so it gives no hints and is slower.
struct Trimmed<'a> {
    visitor: &'a mut dyn Visitor,
    starts_ns: HashMap<Labels, i64>,
}

impl Visitor for Trimmed<'_> {
    fn before(&mut self, min_ns: i64, max_ns: i64) -> Flow {
        self.visitor.before(min_ns, max_ns)
    }

    fn entry(&mut self, labels: &Labels, order: u64, entry: Entry<'_>) {
        if self.starts_ns.get(labels).is_none_or(|start_ns| entry.at_ns >= *start_ns) {
            self.visitor.entry(labels, order, entry);
        }
    }
}

impl LogSource for WithoutHistory<'_> {
    fn scan(&self, scan: &Scan<'_>, visitor: &mut dyn Visitor) -> io::Result<ScanStats> {
        self.filtered(scan, visitor, |scan, visitor| self.logs.scan(scan, visitor))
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
        self.filtered(scan, visitor, |scan, visitor| self.logs.scan_with_remote(matchers, scan, visitor))
    }

    fn remote_failure(&self) -> Option<String> {
        self.logs.remote_failure()
    }
}
