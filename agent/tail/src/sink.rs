//! The batch that the sources are filling, and their positions after it.

use crate::host_clock::{FUTURE_NS_MAX, HostClock};
use crate::redact::Redactor;
use crate::spool::{Positions, Record};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::label::Labels;
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_logs::{Batch, Entry, Gap, LINE_BYTES_MAX, Level, Metadata};
use serde_json::Value;
use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

/// A batch takes no more records beyond this size.
const BATCH_BYTES: usize = 1 << 20;

/// One log record before redaction.
pub(crate) struct Line<'a> {
    pub text: &'a str,
    /// Its own time, by the host's clock.
    pub at_ns: Option<i64>,
    pub level: Level,
    pub metadata: Metadata<'a>,
}

/// What a source has read since the agent started.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub lines: u64,
    pub bytes: u64,
}

/// Lines and the positions after them, on their way from one sink to another.
pub(crate) struct Output {
    batch: Batch,
    label_bytes: usize,
    positions: Positions,
    read_ns: i64,
}

pub(crate) struct Sink {
    pub now: Now,
    /// When `now` was set, by the system's clock.
    pub set_at: BootTime,
    pub clock: HostClock,
    pub redactor: Redactor,
    /// Only losses and positions should be added.
    pub is_paused: bool,
    /// The records that wait for the next commit.
    pub sealed: Vec<Record>,
    /// Why the last attempt to seal failed. The batch is then kept for the next.
    pub failure: Option<io::Error>,
    batch: Batch,
    /// Label bytes count towards the batch's size too.
    label_bytes: usize,
    positions: Positions,
    /// The last time given to a record without its own.
    read_ns: i64,
    /// The same for merged outputs. A new fork continues there, so that lines keep their order.
    merged_ns: i64,
}

impl Sink {
    pub(crate) fn new(now: Now) -> Sink {
        let (redactor, sealed, batch, positions) = Default::default();
        Sink {
            now,
            set_at: SystemClock.now().boot,
            clock: HostClock::new(now),
            redactor,
            is_paused: false,
            sealed,
            failure: None,
            batch,
            label_bytes: 0,
            positions,
            read_ns: 0,
            merged_ns: 0,
        }
    }

    pub(crate) fn set_clock(&mut self, now: Now, skew_ns: Option<i64>) {
        self.now = now;
        self.set_at = SystemClock.now().boot;
        self.clock.advance(now, skew_ns);
    }

    /// Advances the time after a call that may have blocked, so that lines and gaps are not dated before it.
    pub(crate) fn catch_up(&mut self) {
        let late = SystemClock.now().boot.since(self.set_at);
        if late >= Duration::from_secs(1) {
            let wall = WallTime(self.now.wall.0.saturating_add(late.as_nanos() as i64));
            self.set_clock(Now { boot: self.now.boot + late, wall }, None);
        }
    }

    /// An empty sink with the same redaction, for another thread.
    pub(crate) fn fork(&self) -> Sink {
        Sink { redactor: self.redactor.clone(), read_ns: self.merged_ns, ..Sink::new(self.now) }
    }

    /// Removes what was added, if anything.
    pub(crate) fn take(&mut self) -> Option<Output> {
        (!self.batch.is_empty() || !self.positions.is_empty()).then(|| Output {
            batch: std::mem::take(&mut self.batch),
            label_bytes: std::mem::take(&mut self.label_bytes),
            positions: std::mem::take(&mut self.positions),
            read_ns: self.read_ns,
        })
    }

    /// Applies the current redaction to the output of a turn that began before a reload.
    pub(crate) fn redact(&self, output: Output) -> Output {
        let mut sink = Sink { clock: self.clock.clone(), ..self.fork() };
        for (stream, entry) in output.batch.entries() {
            let labels = &output.batch.streams()[stream];
            let stream = sink.stream(labels);
            if Gap::is_stream(labels) {
                sink.batch.push(stream, entry);
            } else {
                let Entry { at_ns, level, line: text, metadata } = entry;
                let line = Line { text, at_ns: Some(at_ns), level, metadata };
                sink.push_corrected(stream, &line, &mut false, &mut Counts::default());
            }
        }

        Output { batch: sink.batch, ..output }
    }

    /// Adds the output of another sink. Its lines and positions stay in one record.
    pub(crate) fn merge(&mut self, Output { batch, label_bytes, positions, read_ns }: Output) {
        self.merged_ns = self.merged_ns.max(read_ns);
        let bytes = self.batch.bytes() + self.label_bytes + batch.bytes() + label_bytes;
        if !self.batch.is_empty() && bytes > BATCH_BYTES + LINE_BYTES_MAX {
            self.seal();
        }

        if self.batch.is_empty() {
            self.batch = batch;
            self.label_bytes = label_bytes;
        } else {
            let streams: Vec<usize> = batch.streams().iter().map(|labels| self.stream(labels)).collect();
            for (stream, entry) in batch.entries() {
                self.batch.push(streams[stream], entry);
            }
        }

        self.positions.extend(positions);
        self.seal_if_full();
    }

    pub(crate) fn is_full(&self) -> bool {
        self.batch.bytes() + self.label_bytes >= BATCH_BYTES
    }

    /// Whether the batch has a gap, a warning or worse, or a line that is `age_max` old and could be late for a rule.
    pub(crate) fn is_urgent(&self, age_max: Duration) -> bool {
        let due_ns = self.clock.corrected_now_ns().saturating_sub(age_max.as_nanos() as i64);
        let has_gap = self.batch.streams().iter().any(Gap::is_stream);
        has_gap || self.batch.entries().any(|(_, entry)| entry.level >= Level::Warn || entry.at_ns <= due_ns)
    }

    /// The number of a stream, valid until the batch is sealed.
    pub(crate) fn stream(&mut self, labels: &Labels) -> usize {
        let known = self.batch.streams().len();
        let number = self.batch.stream(labels);
        if number == known {
            self.label_bytes += labels.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
        }
        number
    }

    /// Redacts a record and adds it, as several entries if it is too long for one.
    pub(crate) fn push(
        &mut self,
        stream: usize,
        line: &Line<'_>,
        in_private_key: &mut bool,
        counts: &mut Counts,
    ) {
        let at_ns = line.at_ns.map(|at_ns| self.clock.correct(at_ns));
        self.push_corrected(stream, &Line { at_ns, ..*line }, in_private_key, counts);
    }

    /// Like `push`, for a record whose time is by the aggregator's clock.
    pub(crate) fn push_corrected(
        &mut self,
        stream: usize,
        line: &Line<'_>,
        in_private_key: &mut bool,
        counts: &mut Counts,
    ) {
        let now_ns = self.clock.corrected_now_ns();
        let limit = now_ns.saturating_add(FUTURE_NS_MAX);
        let at_ns = line.at_ns.filter(|at_ns| *at_ns <= limit).unwrap_or_else(|| {
            let has_clock_stepped_back = self.read_ns > limit;
            self.read_ns = now_ns.max(if has_clock_stepped_back { 0 } else { self.read_ns + 1 });
            self.read_ns
        });

        counts.lines += 1;
        counts.bytes += line.text.len() as u64;

        let mut rest = self.redactor.redact(line.text, in_private_key);
        loop {
            let (part, after) = rest.split_at(rest.floor_char_boundary(LINE_BYTES_MAX));
            self.batch.push(stream, Entry { at_ns, level: line.level, line: part, metadata: line.metadata });
            rest = after;
            if rest.is_empty() {
                return;
            }
        }
    }

    /// Declares that lines of the streams with these labels may be lost.
    pub(crate) fn gap(
        &mut self,
        cause: &str,
        detail: String,
        labels: &Labels,
        range_ns: RangeInclusive<i64>,
    ) {
        let stream = labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let (from_ns, to_ns) = range_ns.into_inner();
        self.declare(Gap { cause: cause.to_owned(), detail, stream, from_ns, to_ns, lines: None });
    }

    /// Adds a gap whose times are by the host's clock. It ends now at the latest.
    pub(crate) fn declare(&mut self, gap: Gap) {
        // `self.now` was read at the start of the step, and the loss may have happened since.
        let now_ns = self.now.wall.0.max(SystemClock.now().wall.0);
        let to_ns = self.clock.correct(gap.to_ns).min(now_ns.saturating_add(self.clock.skew_ns()));
        let from_ns = self.clock.correct(gap.from_ns).min(to_ns);
        Gap { from_ns, to_ns, ..gap }.push_to(&mut self.batch, "");
    }

    /// Sets a position, which becomes durable together with the batch.
    pub(crate) fn save(&mut self, key: String, position: &impl serde::Serialize) {
        self.positions.insert(key, serde_json::to_value(position).unwrap_or_default());
    }

    pub(crate) fn forget(&mut self, key: String) {
        self.positions.insert(key, Value::Null);
    }

    pub(crate) fn seal_if_full(&mut self) {
        if self.is_full() {
            self.seal();
        }
    }

    /// Turns what was added since the last call into a record.
    pub(crate) fn seal(&mut self) {
        if self.batch.is_empty() && self.positions.is_empty() {
            return;
        }

        let encoded = (!self.batch.is_empty()).then(|| self.batch.encode()).transpose();
        self.failure = encoded
            .map(|batch| {
                let times = self.batch.times();
                let positions = std::mem::take(&mut self.positions);
                self.batch = Batch::default();
                self.label_bytes = 0;
                self.sealed.push(Record { batch, times, positions });
            })
            .err();
    }
}
