//! Groups the warnings and errors of an alert's service and node into patterns.

use super::Facts;
use crate::candidate::wall_time;
use crate::names::{Likeness, has_any};
use crate::subject::Subject;
use quorate_common::model::label::Labels;
use quorate_logql::{PatternMiner, PatternStats};
use quorate_logs::{Entry, Flow, Gap, Level, LogSource, Scan, Visitor};
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

pub(crate) const BUCKET_S: f64 = 5.0;
const BASELINE_S: f64 = 1800.0;
/// The scan goes backwards, so a flood shortens the baseline.
const LINES_MAX: u64 = 1_200_000;
const EXAMPLE_BYTES_MAX: usize = 600;
/// They make a line without a level an error.
const ERROR_WORDS: [&str; 17] = [
    "error",
    "exception",
    "traceback",
    "fail",
    "refused",
    "denied",
    "timed out",
    "cannot",
    "can't",
    "could not",
    "unable",
    "panic",
    "killed",
    "no space",
    "out of memory",
    "expired",
    "too many",
];

/// Similar lines of one stream and level.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pattern {
    pub text: String,
    pub stream: Labels,
    pub level: Level,
    pub lines: Lines,
}

/// When the lines of a pattern were logged, in seconds.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lines {
    /// By the number of whole buckets before the end of the window.
    pub buckets: BTreeMap<u32, Bucket>,
    /// A line of the newest bucket.
    pub example: String,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Bucket {
    pub count: u64,
    pub first: f64,
    pub last: f64,
}

impl Lines {
    pub(crate) fn add(&mut self, at: f64, until: f64, line: &str) {
        let number = ((until - at) / BUCKET_S) as u32;
        if self.buckets.first_key_value().is_none_or(|(newest, _)| number < *newest) {
            line[..line.floor_char_boundary(EXAMPLE_BYTES_MAX)].clone_into(&mut self.example);
        }
        self.insert(number, Bucket { count: 1, first: at, last: at });
    }

    fn insert(&mut self, number: u32, more: Bucket) {
        self.buckets.entry(number).and_modify(|bucket| bucket.join(more)).or_insert(more);
    }
}

impl Bucket {
    pub(crate) fn join(&mut self, more: Bucket) {
        *self = Bucket {
            count: self.count + more.count,
            first: self.first.min(more.first),
            last: self.last.max(more.last),
        };
    }
}

impl PatternStats for Lines {
    fn merge(&mut self, other: Lines) {
        let newest = |lines: &Lines| lines.buckets.keys().next().copied().unwrap_or(u32::MAX);
        if newest(&other) < newest(self) {
            self.example = other.example;
        }
        other.buckets.into_iter().for_each(|(number, bucket)| self.insert(number, bucket));
    }
}

/// The `node` of each stream of the service, which may be empty.
pub(super) fn nodes_with_own_streams(logs: &dyn LogSource, subject: &Subject) -> Vec<String> {
    if subject.names.is_empty() {
        return Vec::new();
    }
    let is_own = |labels: &Labels| subject.likeness_of(labels) == Likeness::Same;
    let streams =
        logs.streams(&is_own, nanoseconds(subject.since - BASELINE_S..subject.until)).unwrap_or_default();
    streams.iter().map(|stream| stream.labels.get("node").unwrap_or_default().to_owned()).collect()
}

/// Sets the patterns, and moves the start of the observed time to where the scan ended.
pub(super) fn read_patterns(logs: &dyn LogSource, facts: &mut Facts) {
    let Facts { subject, hosts, window, warnings, lacks_data, .. } = facts;
    let is_wanted = |labels: &Labels| {
        let node = labels.get("node").unwrap_or_default();
        !Gap::is_stream(labels)
            && (hosts.iter().any(|host| host == node)
                || subject.likeness_of(labels) == Likeness::Same
                || subject.reads_stream(labels))
    };
    let start = window.focus().start - BASELINE_S;
    let levels =
        Level::ALL.into_iter().filter(|level| *level == Level::Unknown || *level >= Level::Warn).collect();
    let mut scanner = Scanner { until: window.until, ..Scanner::default() };
    match logs.scan(&Scan { levels, ..Scan::new(&is_wanted, nanoseconds(start..window.until)) }, &mut scanner)
    {
        Ok(stats) => warnings.extend(stats.warnings),
        Err(error) => {
            warnings.push(format!("the logs could not be read: {error}"));
            *lacks_data = true;
        }
    }
    if scanner.unread.is_some() || scanner.miner.overflow() > 0 {
        warnings.push("there are too many log lines or patterns to examine all of them".to_owned());
    }
    window.observed = window.observed.max(scanner.unread.unwrap_or(start));
    let pattern = |(group, text, lines): (u32, String, Lines)| {
        let (stream, level) =
            (scanner.streams.get(group as usize / 8)?, Level::from_number((group % 8) as u8)?);
        let is_error = level != Level::Unknown || has_any(&text, &ERROR_WORDS);
        is_error.then(|| Pattern { text, stream: stream.clone(), level, lines })
    };
    facts.patterns = scanner.miner.finish().into_iter().filter_map(pattern).collect();
}

#[derive(Default)]
struct Scanner {
    miner: PatternMiner<Lines>,
    streams: Vec<Labels>,
    numbers: HashMap<Labels, u32>,
    /// The previous line's stream, which the next one usually shares.
    current: u32,
    until: f64,
    lines: u64,
    /// The newest time from which lines were left out.
    unread: Option<f64>,
}

impl Visitor for Scanner {
    fn before(&mut self, _: i64, max_ns: i64) -> Flow {
        if self.lines < LINES_MAX {
            return Flow::Read;
        }
        self.unread = Some(self.until.min(max_ns as f64 / 1e9));
        Flow::Stop
    }

    fn entry(&mut self, labels: &Labels, _: u64, entry: Entry<'_>) {
        if entry.level != Level::Unknown && entry.level < Level::Warn {
            return;
        }
        if self.streams.get(self.current as usize) != Some(labels) {
            self.current = self.numbers.get(labels).copied().unwrap_or_else(|| {
                self.streams.push(labels.clone());
                *self.numbers.entry(labels.clone()).or_insert(self.streams.len() as u32 - 1)
            });
        }
        self.lines += 1;
        if let Some(lines) = self.miner.add(self.current * 8 + entry.level as u32, entry.line) {
            lines.add(entry.at_ns as f64 / 1e9, self.until, entry.line);
        }
    }
}

fn nanoseconds(range: Range<f64>) -> Range<i64> {
    wall_time(range.start).0..wall_time(range.end).0
}
