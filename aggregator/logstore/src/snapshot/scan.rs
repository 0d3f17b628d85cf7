//! One scan of a snapshot. Each step reads only what the previous ones could not rule out:
//!
//! ```text
//!   block's time range ─► streams, times and levels in its index ─► chunk's filters ─┬► chunk's text ─► entries
//!                                                                                    └► its columns ─► rows ─► wanted lines
//! ```

use super::selection::Selection;
use super::shared_scan::Claims;
use super::{Snapshot, report_damage};
use crate::block::{Block, BlockFile, Chunk, ChunkReader, Index, LabelKeys, Run, corrupt};
use crate::head::Segment;
use crate::needles::Needles;
use quorate_common::model::label::Labels;
use quorate_common::model::time::WallTime;
use quorate_logs::{Direction, Entry, Flow, Hints, Scan, ScanStats, Visitor};
use std::cmp::Reverse;
use std::io;

const WARNINGS_MAX: usize = 10;
/// Threads share this many blocks at each end of a scan by chunk: a limit is often reached in the first ones, and both
/// threads should finish together.
const SHARED_BLOCKS: usize = 2;

enum Source<'a> {
    Block(&'a Block),
    Segment(&'a Segment),
}

/// The times of the oldest and the newest entry.
type Times = (i64, i64);

struct Scanner<'a> {
    snapshot: &'a Snapshot,
    scan: &'a Scan<'a>,
    visitor: &'a mut dyn Visitor,
    claims: &'a Claims<'a>,
    selection: Selection<'a>,
    needles: Needles,
    labels: Vec<LabelKeys>,
    hints: Hints,
    reader: ChunkReader,
    stats: ScanStats,
}

pub(super) fn run(
    snapshot: &Snapshot,
    scan: &Scan<'_>,
    visitor: &mut dyn Visitor,
    claims: &Claims<'_>,
) -> io::Result<ScanStats> {
    if scan.range.is_empty() {
        return Ok(ScanStats::default());
    }

    let selection = Selection::new(scan.streams);
    let needles = Needles::new(scan.needles);
    let reader = ChunkReader::new()?;
    let stats = ScanStats::default();
    let hints = visitor.hints();
    let labels = hints.labels.iter().map(|(name, value)| LabelKeys::new(name, value)).collect();
    let mut scanner =
        Scanner { snapshot, scan, visitor, claims, selection, needles, labels, hints, reader, stats };
    if let Some(until) = snapshot.evicted_ns.filter(|until_ns| *until_ns >= scan.range.start).map(WallTime) {
        scanner.warn(format!(
            "lines up to {until} were deleted early for lack of space: raise `logs.size_max` on the aggregator, or \
             free disk space"
        ));
    }

    let blocks = snapshot.blocks_in(&scan.range);
    let blocks = blocks.map(|block| ((block.name.min_ns, block.name.max_ns), Source::Block(block)));
    let segments = snapshot.segments_in(&scan.range).filter(|segment| segment.levels.0 & scan.levels.0 != 0);
    let segments = segments.map(|segment| ((segment.min_ns, segment.max_ns), Source::Segment(segment)));
    let whole = SHARED_BLOCKS + 1..=snapshot.blocks_in(&scan.range).count().saturating_sub(SHARED_BLOCKS);

    let sources = sorted(blocks.chain(segments), scan.direction).into_iter().enumerate();
    let mut blocks_seen = 0;
    for (number, (times, source)) in
        sources.filter(|(number, _)| claims.resumed.is_none_or(|only| only == *number))
    {
        blocks_seen += usize::from(matches!(source, Source::Block(_)));
        match (scanner.visitor.before(times.0, times.1), source) {
            (Flow::Stop, _) => break,
            (Flow::Skip, _) => {}
            (Flow::Read, Source::Segment(segment)) if claims.take(number, 0) => scanner.segment(segment),
            (Flow::Read, Source::Segment(_)) => {}
            (Flow::Read, Source::Block(_)) if !claims.enter_block(number, whole.contains(&blocks_seen)) => {}
            (Flow::Read, Source::Block(block)) => match scanner.block(block, number) {
                Ok(Flow::Stop) => break,
                Ok(_) => {}
                Err(error) => scanner.warn(report_damage(block, times, &error)),
            },
        }
        claims.end_block();
    }
    Ok(scanner.stats)
}

/// Sorts so that a query with a limit can skip the rest as early as possible.
fn sorted<T>(items: impl Iterator<Item = (Times, T)>, direction: Direction) -> Vec<(Times, T)> {
    let mut items: Vec<_> = items.collect();
    match direction {
        Direction::Forward => items.sort_by_key(|((min_ns, _), _)| *min_ns),
        Direction::Backward => items.sort_by_key(|((_, max_ns), _)| Reverse(*max_ns)),
    }
    items
}

fn is_wanted(scan: &Scan<'_>, entry: &Entry<'_>) -> bool {
    scan.range.contains(&entry.at_ns) && scan.levels.contains(entry.level)
}

impl Scanner<'_> {
    fn warn(&mut self, warning: String) {
        if self.stats.warnings.len() < WARNINGS_MAX {
            self.stats.warnings.push(warning);
        }
    }

    fn segment(&mut self, segment: &Segment) {
        let Segment { batch, first_order, .. } = segment;
        if !batch.streams().iter().any(self.scan.streams) || !self.needles.matches(batch.text().as_bytes()) {
            return;
        }

        let scan = self.snapshot.visible(self.scan, self.snapshot.block_of(segment));
        let selected: Vec<bool> = batch.streams().iter().map(self.scan.streams).collect();

        self.stats.chunks += 1;
        self.stats.lines += batch.len() as u64;

        for ((stream, entry), order) in batch.entries().zip(*first_order..) {
            self.stats.bytes += entry.line.len() as u64;
            // A visitor's own filter costs less than testing each line for the needles.
            if selected[stream] && is_wanted(&scan, &entry) {
                self.visitor.entry(&batch.streams()[stream], order, entry);
            }
        }
    }

    fn block(&mut self, block: &Block, number: usize) -> io::Result<Flow> {
        let scan = &self.snapshot.visible(self.scan, block.name.number);
        if scan.range.is_empty() {
            return Ok(Flow::Read);
        }

        let file = self.snapshot.open(block)?;
        let index = file.index()?;
        let selected = self.selection.of(&index);

        let is_relevant = |run: &&Run| {
            selected[run.stream].is_some() && run.overlaps(&scan.range) && run.levels.0 & scan.levels.0 != 0
        };
        let times = |chunk: &Chunk| {
            let runs = chunk.runs.iter().filter(is_relevant).map(|run| (run.min_ns, run.max_ns));
            runs.reduce(|all, run| (all.0.min(run.0), all.1.max(run.1)))
        };
        let chunks = index.chunks.iter().filter_map(|chunk| Some((times(chunk)?, chunk)));
        for (place, (times, chunk)) in sorted(chunks, scan.direction).into_iter().enumerate() {
            let streams =
                chunk.runs.iter().filter(is_relevant).filter_map(|run| selected[run.stream].as_ref());
            let is_in_streams = |name: &str| streams.clone().any(|stream| stream.get(name).is_some());
            let may_have =
                |label: &LabelKeys| is_in_streams(&label.name) || file.may_have_label(&index, chunk, label);
            match self.visitor.before(times.0, times.1) {
                Flow::Stop => return Ok(Flow::Stop),
                Flow::Read
                    if self.claims.take(number, place)
                        && self.needles.may_match(|key| file.may_contain(&index, chunk, key))
                        && self.labels.iter().all(may_have) => {}
                Flow::Read | Flow::Skip => continue,
            }

            let mut ranges = self.hints.numbers.iter().filter(|range| !is_in_streams(&range.name));
            if ranges.any(|range| self.reader.rules_out(&file, &index, chunk, range) == Some(true)) {
                continue;
            }

            self.stats.chunks += 1;
            self.stats.lines += chunk.lines();
            self.claims.count_read();

            let of_runs: Vec<Option<&Labels>> =
                chunk.runs.iter().map(|run| selected[run.stream].as_ref()).collect();
            let read = self.rows(&file, &index, chunk, &of_runs, scan).unwrap_or_else(|| {
                self.stats.bytes += chunk.text_bytes();
                self.reader.read(&file, &index, chunk, &mut self.needles, |run, order, entry| {
                    if let Some(labels) = of_runs[run]
                        && is_wanted(scan, &entry)
                    {
                        self.visitor.entry(labels, order, entry);
                    }
                })
            });
            if let Err(error) = read {
                self.warn(report_damage(block, times, &error));
            }
        }
        Ok(Flow::Read)
    }

    /// Passes a chunk to the visitor as rows, and then the entries that it asks for. `None` if nothing was passed,
    /// because that takes the whole text.
    fn rows(
        &mut self,
        file: &BlockFile,
        index: &Index<'_>,
        chunk: &Chunk,
        of_runs: &[Option<&Labels>],
        scan: &Scan<'_>,
    ) -> Option<io::Result<()>> {
        let fields = self.reader.fields(file, index, chunk, self.hints.rows.as_ref()?)?;
        let columns = self.reader.columns(file, index, chunk)?;
        let mut rows = columns.rows(&chunk.runs)?;
        let mut start = 0;
        rows.fields = fields;
        rows.range = scan.range.clone();

        for (run, labels) in chunk.runs.iter().zip(of_runs) {
            let end = start + run.lines as usize;
            rows.runs.extend(labels.map(|labels| (labels, start..end)));
            start = end;
        }

        let wanted = self.visitor.rows(&rows);
        let Some(last) = wanted.last() else { return Some(Ok(())) };
        let bytes = chunk.text_bytes_through(*last as u64);
        self.stats.bytes += bytes;

        let visit = |run: usize, row: usize, line: &str| {
            let (at_ns, order) = rows.positions[row];
            let metadata = rows.metadata.get(row).copied();
            let entry =
                Entry { at_ns, level: rows.levels[row], line, metadata: metadata.unwrap_or_default() };
            if let Some(labels) = of_runs[run]
                && is_wanted(scan, &entry)
            {
                self.visitor.entry(labels, order, entry);
            }
        };

        let text = self.reader.text(file, chunk, bytes);
        Some(text.and_then(|text| {
            columns.lines(text, &chunk.runs, &wanted, visit).ok_or_else(|| corrupt("a chunk"))
        }))
    }
}
