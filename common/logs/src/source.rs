//! The interface between log storage and queries.
//!
//! A scan passes entries to a visitor one chunk at a time, so its memory does not depend on the amount of data.

use crate::entry::Entry;
use crate::hints::{Group, Hints};
use crate::level::LevelSet;
use crate::rows::Rows;
use quorate_common::model::label::Labels;
use quorate_regexp::LabelMatcher;
use std::io;
use std::ops::Range;

/// Selects streams by their labels.
pub type StreamFilter<'a> = &'a dyn Fn(&Labels) -> bool;

/// The end of a time range at which a query starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Direction {
    /// Newest first.
    #[default]
    Backward,
    /// Oldest first.
    Forward,
}

/// What a scan reads.
#[derive(Clone)]
pub struct Scan<'a> {
    /// Only entries of these streams are visited.
    pub streams: StreamFilter<'a>,
    /// Only entries in this range of nanoseconds are visited.
    pub range: Range<i64>,
    /// A hint for the order of chunks. Entries are not sorted.
    pub direction: Direction,
    /// A hint: a wanted line contains at least one string of each list, ignoring ASCII case.
    pub needles: &'a [Vec<String>],
    /// A hint: a wanted entry has one of these levels.
    pub levels: LevelSet,
}

impl<'a> Scan<'a> {
    /// A scan without hints.
    pub fn new(streams: StreamFilter<'a>, range: Range<i64>) -> Scan<'a> {
        Scan { streams, range, direction: Direction::Backward, needles: &[], levels: LevelSet::ALL }
    }
}

/// What a visitor wants done with a chunk or block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// Visit its entries.
    Read,
    /// Go on to the next one.
    Skip,
    /// End the scan.
    Stop,
}

/// Receives the entries of a scan.
pub trait Visitor {
    /// Called before reading each block and each chunk, with the times of its oldest and newest entry.
    fn before(&mut self, min_ns: i64, max_ns: i64) -> Flow;

    /// Receives one entry. `order` is unique within the source, and grows with arrival within a stream.
    fn entry(&mut self, labels: &Labels, order: u64, entry: Entry<'_>);

    /// What it needs of the entries. It must not change during a scan.
    fn hints(&self) -> Hints {
        Hints::default()
    }

    /// Receives entries without their lines. Called only if the hints have a projection.
    fn group(&mut self, _labels: &Labels, _group: Group<'_>) {}

    /// Receives a chunk without its lines, and returns the rows that it also needs as entries, in ascending order.
    /// Called only if the hints ask for rows.
    fn rows(&mut self, rows: &Rows<'_>) -> Vec<usize> {
        rows.runs.iter().flat_map(|(_, run)| run.clone()).collect()
    }
}

/// Runs on a second thread: creates a visitor there, and passes it to the function that scans.
pub type Helper<'a> = &'a mut (dyn FnMut(&mut dyn FnMut(&mut dyn Visitor)) + Send);

/// The work that a scan did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScanStats {
    /// Chunks read.
    pub chunks: u64,
    /// Entries in those chunks.
    pub lines: u64,
    /// The size of their lines, if those were read.
    pub bytes: u64,
    /// A message for each damaged part that was skipped.
    pub warnings: Vec<String>,
}

impl ScanStats {
    /// Adds the work of another scan, and those of its warnings that are new.
    pub fn add(&mut self, other: ScanStats) {
        self.chunks += other.chunks;
        self.lines += other.lines;
        self.bytes += other.bytes;
        for warning in other.warnings {
            if !self.warnings.contains(&warning) {
                self.warnings.push(warning);
            }
        }
    }
}

/// The size of a stream in a time range. A chunk that extends beyond the range counts in proportion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamVolume {
    /// The stream.
    pub labels: Labels,
    /// Chunks that overlap the range.
    pub chunks: u64,
    /// Entries.
    pub lines: u64,
    /// The size of their lines.
    pub bytes: u64,
}

/// An unchanging view of stored logs. Calls may block.
pub trait LogSource: Send + Sync {
    /// Visits entries. Entries that the hints rule out may be omitted.
    fn scan(&self, scan: &Scan<'_>, visitor: &mut dyn Visitor) -> io::Result<ScanStats>;

    /// The matching streams with data in a range of nanoseconds, sorted by labels. Reads only indexes.
    fn streams(&self, streams: StreamFilter<'_>, range: Range<i64>) -> io::Result<Vec<StreamVolume>>;

    /// Like `scan`, and also visits the entries that only a remote store has. Every wanted stream satisfies `matchers`.
    fn scan_with_remote(
        &self,
        _matchers: &[LabelMatcher],
        scan: &Scan<'_>,
        visitor: &mut dyn Visitor,
    ) -> io::Result<ScanStats> {
        self.scan(scan, visitor)
    }

    /// Like `scan_with_remote`, but a second thread may take some of the chunks, and visit them through `helper`. The
    /// wanted streams must be exactly those that satisfy `matchers`. If the helper's visitor stops, the other one gets the
    /// remaining chunks. A chunk that either one skips may be omitted for both.
    fn scan_with_helper(
        &self,
        matchers: &[LabelMatcher],
        scan: &Scan<'_>,
        visitor: &mut dyn Visitor,
        _helper: Helper<'_>,
    ) -> io::Result<ScanStats> {
        self.scan_with_remote(matchers, scan, visitor)
    }

    /// The streams that satisfy `matchers` in the parts of a range that are read from a remote store.
    fn remote_streams(&self, _matchers: &[LabelMatcher], _range: Range<i64>) -> Vec<Labels> {
        Vec::new()
    }

    /// A warning with the missing range, if a remote read of this view has failed.
    fn remote_failure(&self) -> Option<String> {
        None
    }
}
