//! Groups the warnings and errors of an alert's service, node and dependencies into patterns.

mod scanner;

use super::Facts;
use crate::candidate::wall_time;
use crate::errors::Diagnosis;
use crate::names::Likeness;
use crate::subject::Subject;
use quorate_common::model::label::Labels;
use quorate_logql::PatternStats;
use quorate_logs::{Gap, Level, LogSource, Scan};
use std::collections::BTreeMap;
use std::ops::Range;

pub(crate) const BUCKET_S: f64 = 5.0;
const BASELINE_S: f64 = 1800.0;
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

/// Similar lines of one stream, level and diagnosis.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pattern {
    pub text: String,
    pub stream: Labels,
    pub level: Level,
    pub lines: Lines,
    pub diagnosis: Diagnosis,
}

/// When the lines of a pattern were logged, in seconds.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lines {
    /// By the number of whole buckets before the end of the window.
    pub buckets: BTreeMap<u32, Bucket>,
    /// A line of the newest bucket, or the headline of its trace.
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

    pub(crate) fn count(&self) -> u64 {
        self.buckets.values().map(|bucket| bucket.count).sum()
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
        for (number, bucket) in other.buckets {
            self.insert(number, bucket);
        }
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
    let Facts { subject, hosts, window, .. } = &*facts;
    let nodes = facts.scope_nodes();
    let is_wanted = |labels: &Labels| {
        let node = labels.get("node").unwrap_or_default();
        !Gap::is_stream(labels)
            && !is_observer(labels, subject)
            && (hosts.iter().any(|host| host == node)
                || (node.is_empty() || nodes.contains(node))
                    && facts.scope.places.contains(&facts.place_of_stream(labels))
                || subject.likeness_of(labels) == Likeness::Same
                || subject.reads_stream(labels))
    };

    let start = window.focus().start - BASELINE_S;
    let found = scanner::scan(logs, &Scan::new(&is_wanted, nanoseconds(start..window.until)), window.until);
    let found = found.unwrap_or_else(|error| {
        facts.lack(format!("the logs could not be read: {error}"));
        scanner::Scanned::default()
    });
    facts.warnings.extend(found.warnings);
    facts.window.observed = facts.window.observed.max(found.unread.unwrap_or(start));
    facts.patterns = found.patterns;
}

/// Whether a stream is Quorate's own, whose errors only repeat that something else fails.
fn is_observer(labels: &Labels, subject: &Subject) -> bool {
    crate::names::names_in(|name| labels.get(name))
        .any(|name| ["quorate-agent", "quorate-aggregator"].contains(&name))
        && !(subject.is_outage()
            || subject.reads_stream(labels)
            || subject.likeness_of(labels) == Likeness::Same)
}

fn nanoseconds(range: Range<f64>) -> Range<i64> {
    wall_time(range.start).0..wall_time(range.end).0
}
