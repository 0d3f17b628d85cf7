//! An unchanging view of the blocks and the head. A scan's thread holds one block's index and one chunk at a time.

mod follow;
mod remote;
mod scan;
mod selection;
mod shared_scan;
mod version;

pub use follow::{Follower, Page};
pub use remote::{RemoteLogs, RemotePage};
pub use version::LogVersion;

use crate::block::{Block, BlockFile, Run};
use crate::clock_reset::ClockReset;
use crate::head::Segment;
use crate::shared::{FrozenHead, Shared, State};
use quorate_common::model::label::Labels;
use quorate_common::model::time::WallTime;
use quorate_logs::{
    GAP_JOB, Helper, LabelMatcher, LogSource, Scan, ScanStats, StreamFilter, StreamVolume, Visitor,
};
use selection::Selection;
use shared_scan::{Claims, Progress};
use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

/// The lines that were stored at one moment.
#[derive(Clone)]
pub struct Snapshot {
    shared: Arc<Shared>,
    blocks: Arc<Vec<Arc<Block>>>,
    segments: Vec<Arc<Segment>>,
    frozen: Vec<Arc<FrozenHead>>,
    /// The resets whose future lines scans leave out.
    resets: Vec<ClockReset>,
    /// Older lines have expired, even if their block still exists.
    cutoff_ns: i64,
    evicted_ns: Option<i64>,
    deleted_ns: Option<i64>,
    failure: Option<String>,
    /// The first failed remote read. Further ones are not tried, so that a query waits for one timeout at most.
    remote_failure: OnceLock<remote::Failure>,
}

impl Snapshot {
    /// Makes scans leave out the lines that a reset of the clock left in the future.
    #[must_use]
    pub fn without_misdated(mut self) -> Snapshot {
        self.resets.clone_from(&self.shared.state().resets);
        self
    }

    /// Limits a scan to the times that are visible in a block.
    fn visible<'a>(&self, scan: &Scan<'a>, block: u64) -> Scan<'a> {
        let later = self.resets.iter().filter(|reset| block <= reset.number);
        let end = later.map(|reset| reset.at_ns.saturating_add(1)).fold(scan.range.end, i64::min);
        Scan { range: scan.range.start..end, ..scan.clone() }
    }

    /// The number of the block that a segment is being sealed into; otherwise one above all blocks.
    fn block_of(&self, segment: &Segment) -> u64 {
        let is_same = |own: &Arc<Segment>| Arc::ptr_eq(&own.batch, &segment.batch);
        let frozen = self.frozen.iter().find(|frozen| frozen.segments.iter().any(is_same));
        frozen.map_or(u64::MAX, |frozen| frozen.number)
    }

    /// Takes a snapshot, and calls `meanwhile` before anything else is committed.
    pub(crate) fn take<T>(shared: &Arc<Shared>, meanwhile: impl FnOnce(&State) -> T) -> (Snapshot, T) {
        let cutoff_ns = shared.limits().cutoff_ns;
        let state = shared.state();
        let frozen = state.frozen.iter().flat_map(|frozen| &frozen.segments);
        let snapshot = Snapshot {
            shared: shared.clone(),
            blocks: state.blocks.clone(),
            segments: frozen.chain(&state.head).cloned().collect(),
            frozen: state.frozen.clone(),
            resets: Vec::new(),
            cutoff_ns,
            evicted_ns: state.evicted_ns,
            deleted_ns: state.deleted_ns,
            failure: state.open_failure.clone(),
            remote_failure: OnceLock::new(),
        };

        (snapshot, meanwhile(&state))
    }

    /// Takes a snapshot that also has the lines that are not durable yet.
    pub(crate) fn with_unstored(shared: &Arc<Shared>) -> Snapshot {
        let (mut snapshot, unstored) =
            Snapshot::take(shared, |state| state.unstored.segments().cloned().collect::<Vec<_>>());
        snapshot.segments.extend(unstored);
        snapshot
    }

    /// The part of a range that has not expired, or why nothing can be read.
    fn retained(&self, range: &Range<i64>) -> io::Result<Range<i64>> {
        match &self.failure {
            Some(failure) => Err(io::Error::other(failure.clone())),
            None => Ok(range.start.max(self.cutoff_ns)..range.end),
        }
    }

    /// What a takeover may have left out of a scan without a declared gap.
    fn takeover_warnings(&self, scan: &Scan<'_>, has_streams: bool) -> io::Result<Vec<String>> {
        let Some(pair) = self.shared.pair.get() else { return Ok(Vec::new()) };
        let mut warnings = pair.push_warnings(&self.retained(&scan.range)?);
        if !warnings.is_empty()
            && (has_streams || !self.streams(scan.streams, scan.range.clone())?.is_empty())
        {
            warnings.clear();
        }
        warnings.extend(pair.resend_warning(&self.shared));
        Ok(warnings)
    }

    /// Completes a scan of the local lines with those that only the remote store has.
    fn add_remote(
        &self,
        matchers: &[LabelMatcher],
        scan: &Scan<'_>,
        visitor: &mut dyn Visitor,
        mut stats: ScanStats,
    ) -> io::Result<ScanStats> {
        self.scan_remote(matchers, scan, visitor, &mut stats)?;
        // The scan for gaps accompanies every query, and its warnings are not shown.
        if matchers.iter().all(|matcher| matcher.value != GAP_JOB) {
            stats.warnings.extend(self.takeover_warnings(scan, stats.chunks > 0)?);
        }
        Ok(stats)
    }

    fn blocks_in(&self, range: &Range<i64>) -> impl Iterator<Item = &Block> {
        let overlaps = |block: &&Block| block.name.min_ns < range.end && block.name.max_ns >= range.start;
        self.blocks.iter().map(|block| &**block).filter(overlaps)
    }

    fn segments_in(&self, range: &Range<i64>) -> impl Iterator<Item = &Segment> {
        let overlaps = |segment: &&Segment| segment.min_ns < range.end && segment.max_ns >= range.start;
        self.segments.iter().map(|segment| &**segment).filter(overlaps)
    }

    fn open(&self, block: &Block) -> io::Result<BlockFile> {
        let file = BlockFile::open(&*self.shared.disk, &self.shared.directory.join(block.name.file_name()))?;
        block.has_gaps.get_or_init(|| file.has_gaps());
        Ok(file)
    }

    /// Leaves out the blocks and segments in a range that have no stream of gaps. A block that cannot be read stays.
    fn only_gaps(&self, range: &Range<i64>) -> Snapshot {
        for block in self.blocks_in(range).filter(|block| block.has_gaps.get().is_none()) {
            self.open(block).ok();
        }
        let blocks = self.blocks.iter().filter(|block| block.has_gaps.get() != Some(&false));
        let mut snapshot = Snapshot { blocks: Arc::new(blocks.cloned().collect()), ..self.clone() };
        snapshot.segments.retain(|segment| segment.has_gaps);
        snapshot
    }
}

fn is_selected(matchers: &[LabelMatcher], labels: &Labels) -> bool {
    matchers.iter().all(|matcher| matcher.matches(labels.get(&matcher.name).unwrap_or_default()))
}

/// Describes a part of a block that cannot be read, and logs the block's first one.
fn report_damage(block: &Block, (min_ns, max_ns): (i64, i64), error: &io::Error) -> String {
    let file = block.name.file_name();
    let from = WallTime(min_ns);
    let to = WallTime(max_ns);
    if !block.is_damage_logged.swap(true, Ordering::Relaxed) {
        tracing::error!(class = "failure", file, %error, "failed to read a log block");
    }
    format!("lines from {from} to {to} may be missing: failed to read `{file}` on the aggregator: {error}")
}

impl LogSource for Snapshot {
    fn scan(&self, scan: &Scan<'_>, visitor: &mut dyn Visitor) -> io::Result<ScanStats> {
        scan::run(
            self,
            &Scan { range: self.retained(&scan.range)?, ..scan.clone() },
            visitor,
            &Claims::new(&Progress::default()),
        )
    }

    fn scan_with_remote(
        &self,
        matchers: &[LabelMatcher],
        scan: &Scan<'_>,
        visitor: &mut dyn Visitor,
    ) -> io::Result<ScanStats> {
        let is_for_gaps = |one: &LabelMatcher| {
            one.name == "job" && one.value == GAP_JOB && !one.is_negated && one.regex.is_none()
        };
        let narrowed = matchers.iter().any(is_for_gaps).then(|| self.only_gaps(&scan.range));
        let stats = narrowed.as_ref().unwrap_or(self).scan(scan, visitor)?;
        self.add_remote(matchers, scan, visitor, stats)
    }

    fn scan_with_helper(
        &self,
        matchers: &[LabelMatcher],
        scan: &Scan<'_>,
        visitor: &mut dyn Visitor,
        helper: Helper<'_>,
    ) -> io::Result<ScanStats> {
        let local = Scan { range: self.retained(&scan.range)?, ..scan.clone() };
        let stats = shared_scan::run(self, matchers, &local, visitor, helper)?;
        self.add_remote(matchers, scan, visitor, stats)
    }

    fn remote_streams(&self, matchers: &[LabelMatcher], range: Range<i64>) -> Vec<Labels> {
        self.list_remote(matchers, &range)
    }

    fn remote_failure(&self) -> Option<String> {
        self.remote_failure.get().map(remote::Failure::warning)
    }

    fn streams(&self, streams: StreamFilter<'_>, range: Range<i64>) -> io::Result<Vec<StreamVolume>> {
        let range = self.retained(&range)?;
        if range.is_empty() {
            return Ok(Vec::new());
        }

        let mut found: HashMap<Labels, [u64; 3]> = HashMap::new();
        let mut add = |labels: &Labels, (lines, bytes): (u64, u64)| {
            let sums = found.entry(labels.clone()).or_default();
            *sums = [sums[0] + 1, sums[1].saturating_add(lines), sums[2].saturating_add(bytes)];
        };

        let mut selection = Selection::new(streams);
        for block in self.blocks_in(&range) {
            let read = self.open(block).and_then(|file| {
                let index = file.index()?;
                let selected = selection.of(&index);
                for run in
                    index.chunks.iter().flat_map(|chunk| &chunk.runs).filter(|run| run.overlaps(&range))
                {
                    if let Some(labels) = &selected[run.stream] {
                        add(labels, share(run, &range));
                    }
                }
                Ok(())
            });
            if let Err(error) = read {
                report_damage(block, (block.name.min_ns, block.name.max_ns), &error);
            }
        }

        for Segment { batch, .. } in self.segments_in(&range) {
            let mut sizes = vec![(0, 0); batch.streams().len()];
            for (stream, entry) in batch.entries().filter(|(_, entry)| range.contains(&entry.at_ns)) {
                sizes[stream] = (sizes[stream].0 + 1, sizes[stream].1 + entry.line.len() as u64);
            }
            let present =
                batch.streams().iter().zip(sizes).filter(|(labels, size)| size.0 > 0 && streams(labels));
            for (labels, size) in present {
                add(labels, size);
            }
        }

        let volume = |(labels, [chunks, lines, bytes]): (Labels, [u64; 3])| StreamVolume {
            labels,
            chunks,
            lines,
            bytes,
        };
        let mut volumes: Vec<StreamVolume> = found.into_iter().map(volume).collect();
        volumes.sort_unstable_by(|left, right| left.labels.cmp(&right.labels));
        Ok(volumes)
    }
}

/// The lines and bytes of a run within a range that overlaps it, assuming that they are evenly spread.
fn share(run: &Run, range: &Range<i64>) -> (u64, u64) {
    let span = |from: i64, to: i64| u128::from(to.abs_diff(from)) + 1;
    let inside = span(run.min_ns.max(range.start), run.max_ns.min(range.end - 1));
    let scale = |count: u64| (u128::from(count) * inside).div_ceil(span(run.min_ns, run.max_ns)) as u64;
    (scale(run.lines), scale(run.bytes))
}
