//! Tells a stream's initial backlog from newly written lines whose times lag.
//!
//! A stream's times lag by no more than its least delayed delivery. So only the tail of a backlog can be new: the lines
//! that this lag would move past the stream's first delivery. A current line leaves no tail.
//!
//! The tail counts once later deliveries show the lag: they keep pace with the clock, or they follow a pause and all
//! belong to the tail. The stream is then live. Until then, no line of the backlog counts.

use super::checkpoint::{RuleRecord, fingerprint};
use super::{DETECTION_MS, LogCatchUp, lock, overlaps, widen};
use quorate_common::model::label::Labels;
use quorate_logs::{
    Entry, Flow, LabelMatcher, LogSource, Scan, ScanStats, StreamFilter, StreamVolume, Visitor,
};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::sync::Mutex;

/// How long a stream must keep pace with the clock. A backlog is read much faster than it was written.
const STEADY_MS: i64 = 3_000;
/// How much a steady lag varies. Many logs have whole seconds.
const JITTER_MS: i64 = 1_500;
/// A pause is this long without gaining on the clock, and without an outage.
const PAUSE_MS: i64 = 60_000;
/// A backlog has been read once it has not gained on the clock for this long.
const SETTLE_MS: i64 = 15_000;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Stream {
    /// When it was first received, or the start of the outage before that.
    pub since_ms: i64,
    /// The times of the earlier lines that are not known to be new.
    pub backlog: Option<Range<i64>>,
    /// The span of the new lines that are dated within the backlog. A query cannot tell them from its lines.
    pub uncertain: Option<Range<i64>>,
    /// Whether every further line is new.
    is_live: bool,
    /// The oldest line of the delivery that ended the last pause.
    after_pause_ms: Option<i64>,
    newest_ms: i64,
    lag_ms_min: Option<i64>,
    /// Whether a new line was dated before `since_ms`.
    #[serde(skip)]
    has_early_lines: bool,
    /// The arrival of the first delivery that is not written yet.
    #[serde(skip)]
    pub unwritten_ms: Option<i64>,
    #[serde(skip)]
    pub received_ms: i64,
    #[serde(skip)]
    gained_ms: i64,
    /// The arrival and the lag of the first delivery that had the present lag.
    #[serde(skip)]
    anchor: Option<(i64, i64)>,
}

impl Stream {
    pub(super) fn new(since_ms: i64, received_ms: i64) -> Stream {
        Stream { since_ms, received_ms, gained_ms: received_ms, ..Stream::default() }
    }

    /// Continues after a restart. Its ranges may have grown since they were stored.
    pub(super) fn resume(&mut self, now_ms: i64) {
        self.received_ms = now_ms;
        if !self.is_live && self.since_ms > 0 {
            self.backlog = Some(0..self.since_ms);
        }
        if let Some(uncertain) = &mut self.uncertain {
            uncertain.end = self.since_ms;
        }
    }

    /// What [`Stream::resume`] cannot infer. A change must be stored before the lines that caused it.
    pub(super) fn phase(&self) -> (bool, bool, Option<i64>) {
        let lags = self.lag_ms() > 0 && self.is_ending();
        (lags, self.has_early_lines, self.uncertain.as_ref().map(|lines| lines.start))
    }

    /// Whether it becomes live unless more of its backlog arrives.
    pub(super) fn is_ending(&self) -> bool {
        let has_new_lines = self.lag_ms_min.is_some_and(|ms| ms <= DETECTION_MS)
            || self.after_pause_ms.is_some_and(|ms| ms >= self.since_ms - self.lag_ms());
        !self.is_live && self.backlog.is_some() && has_new_lines
    }

    /// The times whose lines do not count.
    pub(super) fn history(&self, counts_uncertain: bool) -> [Range<i64>; 2] {
        let Range { start, end } = self.backlog.clone().unwrap_or_default();
        let counted = match &self.uncertain {
            Some(uncertain) if counts_uncertain => uncertain.clone(),
            _ => end..end,
        };
        [start..counted.start, counted.end..end]
    }

    /// Notes the times of a delivery. Returns those of earlier lines that turn out to be new.
    pub(super) fn receive(&mut self, times: &[i64], outage_end_ms: i64, now_ms: i64) -> Option<Range<i64>> {
        self.received_ms = now_ms;
        if *self.unwritten_ms.get_or_insert(now_ms) != now_ms {
            // The retry of a failed write says nothing about the stream's pace.
            self.gained_ms = now_ms;
            self.anchor = None;
        }

        let tail = if self.is_live { None } else { self.follow(times, outage_end_ms, now_ms) };
        let since_ms = self.since_ms;
        for at_ms in times.iter().copied().filter(|at_ms| *at_ms < since_ms) {
            let line = at_ms..at_ms + 1;
            self.has_early_lines |= self.is_live;
            if !self.is_live {
                widen(self.backlog.get_or_insert_with(|| line.clone()), &line);
            } else if self.backlog.as_ref().is_some_and(|lines| lines.contains(&at_ms)) {
                widen(self.uncertain.get_or_insert_with(|| line.clone()), &line);
            }
        }
        tail
    }

    /// Ends the backlog if that is due. Returns the times of the tail.
    pub(super) fn settle(&mut self, outage_end_ms: i64, now_ms: i64) -> Option<Range<i64>> {
        let is_due = self.unwritten_ms.is_none() && now_ms - self.gained_ms.max(outage_end_ms) >= SETTLE_MS;
        if is_due && self.is_ending() { self.end_backlog() } else { None }
    }

    fn follow(&mut self, times: &[i64], outage_end_ms: i64, now_ms: i64) -> Option<Range<i64>> {
        let newest_ms = *times.iter().max()?;
        let lag_ms = now_ms - newest_ms;

        if now_ms - self.gained_ms.max(outage_end_ms) >= PAUSE_MS && newest_ms > self.newest_ms {
            self.gained_ms = now_ms;
            self.after_pause_ms = times.iter().copied().min();
        }

        if self.lag_ms_min.is_none_or(|min_ms| lag_ms < min_ms - JITTER_MS) {
            self.gained_ms = now_ms;
            self.lag_ms_min = Some(lag_ms);
        }

        self.newest_ms = self.newest_ms.max(newest_ms);
        let (arrived_ms, anchor_lag_ms) = *self.anchor.get_or_insert((now_ms, lag_ms));
        let is_steady = (lag_ms - anchor_lag_ms).abs() < JITTER_MS;
        if !is_steady {
            self.anchor = Some((now_ms, lag_ms));
        }

        let is_live = now_ms - arrived_ms >= STEADY_MS && (is_steady || anchor_lag_ms <= DETECTION_MS);
        if is_live { self.end_backlog() } else { None }
    }

    /// The most that its times can lag.
    fn lag_ms(&self) -> i64 {
        self.lag_ms_min.filter(|ms| *ms > DETECTION_MS).unwrap_or(0)
    }

    fn end_backlog(&mut self) -> Option<Range<i64>> {
        let tail_ms = self.since_ms - self.lag_ms();
        self.is_live = true;
        let Range { start, end } = self.backlog.clone()?;
        self.backlog = (start < tail_ms).then_some(start..end.min(tail_ms));
        (tail_ms < end).then_some(start.max(tail_ms) - 1..end)
    }
}

/// Omits each stream's history, and the lines from before a rule was added.
#[derive(Clone, Copy)]
pub(super) struct WithoutHistory<'a> {
    pub logs: &'a dyn LogSource,
    pub catch_up: &'a LogCatchUp,
    pub rule: &'a Mutex<RuleRecord>,
    pub counts_uncertain: bool,
    /// How far the rule's first evaluation read.
    pub lookback_ms: i64,
    /// The last evaluation time.
    pub end_ms: i64,
}

impl WithoutHistory<'_> {
    /// The time from which the rule evaluates a stream.
    fn floor_ms(&self, labels: &Labels) -> i64 {
        let rule = lock(self.rule);
        rule.floors.get(&fingerprint(labels.iter())).map_or(rule.added_ms, |ms| rule.added_ms.min(*ms))
    }

    fn includes(&self, labels: &Labels) -> bool {
        self.floor_ms(labels) <= self.end_ms
    }

    fn omitted_ns(&self, labels: &Labels) -> [Range<i64>; 3] {
        let earlier = 0..self.floor_ms(labels) - self.lookback_ms;
        let state = lock(&self.catch_up.0);
        let history =
            state.streams.get(&fingerprint(labels.iter())).map(|it| it.history(self.counts_uncertain));
        let [first, second] = history.unwrap_or_default();
        [earlier, first, second]
            .map(|ms| ms.start.saturating_mul(1_000_000)..ms.end.saturating_mul(1_000_000))
    }

    fn filtered(
        &self,
        scan: &Scan<'_>,
        visitor: &mut dyn Visitor,
        read: impl FnOnce(&Scan<'_>, &mut dyn Visitor) -> io::Result<ScanStats>,
    ) -> io::Result<ScanStats> {
        let streams = |labels: &Labels| (scan.streams)(labels) && self.includes(labels);
        let mut omitted_ns = HashMap::new();
        for stream in self.logs.streams(&streams, scan.range.clone())? {
            let ranges = self.omitted_ns(&stream.labels);
            if ranges.iter().any(|range| !range.is_empty() && overlaps(range, &scan.range)) {
                omitted_ns.insert(stream.labels, ranges);
            }
        }

        let scan = Scan { streams: &streams, range: scan.range.clone(), ..*scan };
        if omitted_ns.is_empty() {
            return read(&scan, visitor);
        }

        read(&scan, &mut Trimmed { visitor, omitted_ns })
    }
}

/// Drops the omitted entries. It needs single entries, so it gives no hints and is slower.
struct Trimmed<'a> {
    visitor: &'a mut dyn Visitor,
    omitted_ns: HashMap<Labels, [Range<i64>; 3]>,
}

impl Visitor for Trimmed<'_> {
    fn before(&mut self, min_ns: i64, max_ns: i64) -> Flow {
        self.visitor.before(min_ns, max_ns)
    }

    fn entry(&mut self, labels: &Labels, order: u64, entry: Entry<'_>) {
        if !self.omitted_ns.get(labels).into_iter().flatten().any(|range| range.contains(&entry.at_ns)) {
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
