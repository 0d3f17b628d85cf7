//! Plans a large read from the block indexes alone, so that its size is known at once and threads can share it.
//!
//! ```text
//!   block by block: index ─► the chunks of each series ─► batches of series that share chunks
//!   batch by batch, on any thread: series by series: chunks, then the head ─► one reused buffer ─► the caller
//! ```

mod read;

pub use read::ReadBuffers;

use crate::block::boundaries::Boundaries;
use crate::block::chunk_index::Entry;
use crate::block::meta::{BlockMeta, Contents};
use crate::block::store::BlockStore;
use crate::db::Db;
use crate::read::projection::Projection;
use crate::{Resolution, SeriesId};
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use std::sync::{Arc, Mutex};

/// A read is cut into about this many batches, within these sizes. Each decodes its node's unsealed frames again.
const BATCHES: u64 = 16;
const BATCH_SAMPLES_MIN: u64 = 200_000;
const BATCH_SAMPLES_MAX: u64 = 4_000_000;
const BATCH_SERIES_MIN: usize = 128;
const BATCH_SERIES_MAX: usize = 1_024;

type Range = (WallTime, WallTime);

/// The chunks that a read needs. Series are numbered consecutively, in the order in which they were requested.
pub struct ReadPlan<'a> {
    db: &'a Db,
    /// The state of the block list when it was planned.
    generation: u64,
    /// From the start of the first range to the end of the last.
    span: Option<Range>,
    /// The last result of `is_retained`, and the boundaries for which it holds.
    retention: Mutex<Option<(Boundaries, Option<bool>)>>,
    owners: Vec<OwnerPlan>,
    /// An owner, and the positions of some of its series.
    batches: Vec<(usize, Vec<usize>)>,
    samples: u64,
}

struct OwnerPlan {
    node: NodeId,
    /// The number of its first series.
    first: usize,
    wanted: Projection,
    series: Vec<SeriesPlan>,
    /// Whether the head has frames in the ranges. Their samples are not counted.
    has_frames: bool,
    /// Oldest first. The entries' series lists are empty.
    chunks: Vec<(Arc<BlockMeta>, Entry)>,
}

struct SeriesPlan {
    id: SeriesId,
    /// The chunk and the column of each part, ascending.
    columns: Vec<(u32, u8)>,
    samples: u64,
}

impl<'a> ReadPlan<'a> {
    /// See [`crate::Select::plan`].
    pub(crate) fn new(
        db: &'a Db,
        wanted: &[(NodeId, Vec<SeriesId>)],
        ranges: &[Range],
        max: u64,
    ) -> ReadPlan<'a> {
        let mut owners = Vec::with_capacity(wanted.len());
        let mut first = 0;
        let mut samples = 0;
        for (node, ids) in wanted {
            let mut owner = OwnerPlan::new(*node, first, ids);
            samples += owner.count_head(db, ranges);
            owners.push(owner);
            first += ids.len();
        }

        let generation = db.engine.as_ref().map_or(0, |engine| engine.blocks.generation());
        if samples <= max
            && let Some(engine) = db.engine.as_ref()
        {
            samples += locate(&engine.blocks, &mut owners, ranges, max - samples);
        }

        let target = (samples / BATCHES).clamp(BATCH_SAMPLES_MIN, BATCH_SAMPLES_MAX);

        // A compaction meanwhile may have hidden chunks, which the read then locates again.
        let is_complete = db.engine.as_ref().is_none_or(|engine| engine.blocks.generation() == generation);
        let own = |(at, owner): (usize, &OwnerPlan)| {
            owner.batches(target, is_complete).into_iter().map(move |it| (at, it))
        };
        let batches = if samples <= max {
            owners.iter().enumerate().flat_map(own).collect()
        } else {
            Default::default()
        };
        let span = ranges.first().zip(ranges.last()).map(|(first, last)| (first.0, last.1));
        ReadPlan { db, generation, span, retention: Mutex::default(), owners, batches, samples }
    }

    /// An estimate of the samples in the ranges. Chunks of release 0.1.0 count as one sample.
    pub fn samples(&self) -> u64 {
        self.samples
    }

    /// The number of series that are expected to have samples.
    pub fn series(&self) -> usize {
        self.owners.iter().flat_map(|owner| &owner.series).filter(|series| series.samples > 0).count()
    }

    /// Whether retention has deleted no sample that the read would return; `None` if it may have, and no rollup is left
    /// to tell. Ask again after reading: a block may have been deleted meanwhile.
    pub fn is_retained(&self) -> Option<bool> {
        let (Some(engine), Some(span)) = (&self.db.engine, self.span) else { return Some(true) };
        let boundaries = engine.blocks.boundaries();
        let mut last = self.retention.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        last.take_if(|(then, _)| *then != boundaries);
        last.get_or_insert_with(|| (boundaries, self.check_retention(&engine.blocks, boundaries, span))).1
    }

    fn check_retention(
        &self,
        blocks: &BlockStore,
        boundaries: Boundaries,
        (from, to): Range,
    ) -> Option<bool> {
        if from >= boundaries.samples() {
            return Some(true);
        }

        let mut chunks = self.owners.iter().flat_map(|owner| &owner.chunks);
        if chunks.any(|(block, _)| from < boundaries.of(block.contents)) {
            return Some(false);
        }

        // The class of a series without chunks is unknown. It has lost samples if it has buckets in the range.
        let unknown = self.owners.iter().map(|owner| (owner.node, owner.without_chunks()));
        let unknown: Vec<_> = unknown.filter(|(_, series)| !series.ids().is_empty()).collect();
        let last = to.min(WallTime(boundaries.samples().0 - 1));
        let has_buckets = |block: &Arc<BlockMeta>| {
            let Contents::Rolled(period) = block.contents else { return false };
            let until =
                if period.resolution == Resolution::Hour { last.min(boundaries.minutes()) } else { last };
            let range = (period.resolution.floor(from), until);
            from <= until
                && unknown.iter().any(|(node, series)| {
                    let mut lists = vec![Vec::new(); series.ids().len()];
                    blocks.read_rolled(std::iter::once(&**block), *node, series, range, &mut lists);
                    lists.iter().any(|list| !list.is_empty())
                })
        };

        let rollups = blocks.of(from, last, |contents| !contents.is_raw());
        if rollups.iter().any(has_buckets) {
            return Some(false);
        }

        (unknown.is_empty() || rollups.iter().any(|block| block.contents.end() > last)).then_some(true)
    }

    /// The numbers of the series in a batch.
    pub fn numbers(&self, batch: usize) -> impl Iterator<Item = usize> {
        let batch = self.batches.get(batch).into_iter();
        batch.flat_map(|(owner, places)| {
            let first = self.owners[*owner].first;
            places.iter().map(move |place| first + place)
        })
    }

    /// The number of batches.
    pub fn batches(&self) -> usize {
        self.batches.len()
    }
}

/// Finds the owners' chunks and returns their samples, stopping above `max`. Loads each index once.
fn locate(blocks: &BlockStore, owners: &mut [OwnerPlan], ranges: &[Range], max: u64) -> u64 {
    let Some(((from, _), (_, to))) = ranges.first().zip(ranges.last()) else { return 0 };
    let mut samples = 0;
    for block in blocks.of(*from, *to, Contents::is_raw) {
        let end = WallTime(block.contents.end().0.saturating_sub(1));
        if samples > max || overlap(ranges, (block.contents.start(), end)) == 0 {
            continue;
        }

        let Ok(index) = blocks.table(&block) else { continue };
        for OwnerPlan { node, wanted, series, chunks, .. } in &mut *owners {
            for chunk in index.with(*node, wanted.ids(), (*from, *to)) {
                let entry = &chunk.entry;
                let rows = share(entry.rows, (entry.first, entry.last), ranges);
                if rows == 0 {
                    continue;
                }

                for (column, at) in wanted.among(chunk.series()) {
                    let (Ok(column), Some(own)) = (u8::try_from(column), series.get_mut(at)) else {
                        continue;
                    };
                    own.columns.push((chunks.len() as u32, column));
                    own.samples += rows;
                    samples += rows;
                }

                chunks.push((block.clone(), chunk.entry));
            }
        }
    }
    samples
}

/// The nanoseconds of a span that lie within sorted, disjoint ranges.
fn overlap(ranges: &[Range], (first, last): Range) -> u128 {
    let near = ranges.iter().skip(ranges.partition_point(|(_, to)| *to < first));
    let length = |(from, to): &Range| u128::from(to.0.min(last.0).abs_diff(from.0.max(first.0))) + 1;
    near.take_while(|(from, _)| *from <= last).map(length).sum()
}

/// How many of a span's evenly spaced rows lie within the ranges. At least one, unless the span lies outside them.
pub(crate) fn share(rows: u64, span: Range, ranges: &[Range]) -> u64 {
    let whole = u128::from(span.1.0.abs_diff(span.0.0)) + 1;
    (u128::from(rows.max(1)) * overlap(ranges, span)).div_ceil(whole) as u64
}

impl OwnerPlan {
    fn new(node: NodeId, first: usize, ids: &[SeriesId]) -> OwnerPlan {
        let series = ids.iter().map(|id| SeriesPlan { id: *id, columns: Vec::new(), samples: 0 }).collect();
        OwnerPlan {
            node,
            first,
            wanted: ids.iter().copied().collect(),
            series,
            has_frames: false,
            chunks: Vec::new(),
        }
    }

    /// Counts the unframed samples in the head. Its frames cover only minutes, and are left out.
    fn count_head(&mut self, db: &Db, ranges: &[Range]) -> u64 {
        let Some(head) = db.get(self.node) else { return 0 };
        let head = head.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        let span = ranges.first().zip(ranges.last());
        self.has_frames = span.is_some_and(|(first, last)| !head.segments(first.0, last.1).is_empty());

        let mut samples = 0;
        for (span, buffer) in head.piles.buffers().filter(|(span, _)| overlap(ranges, *span) > 0) {
            for series in &mut self.series {
                let rows = buffer.len_of(series.id).map_or(0, |rows| share(rows as u64, span, ranges));
                series.samples += rows;
                samples += rows;
            }
        }
        samples
    }

    /// The series for which no chunk was found.
    fn without_chunks(&self) -> Projection {
        self.series.iter().filter(|it| it.columns.is_empty()).map(|it| it.id).collect()
    }

    /// Divides the series so that few chunks belong to two batches. Leaves out those known to have no samples.
    fn batches(&self, target: u64, is_complete: bool) -> Vec<Vec<usize>> {
        let middle = |at: &usize| {
            let columns = &self.series[*at].columns;
            columns.get(columns.len() / 2).copied()
        };
        let mut order: Vec<usize> = (0..self.series.len()).collect();
        order.retain(|at| self.series[*at].samples > 0 || self.has_frames || !is_complete);
        order.sort_by_cached_key(middle);

        // In a short range, opening the chunks is the cost that threads must share.
        let least = if self.has_frames { BATCH_SERIES_MAX } else { BATCH_SERIES_MIN };
        let series_max = (order.len() / BATCHES as usize).clamp(least, BATCH_SERIES_MAX);
        let mut batches = Vec::<Vec<usize>>::new();
        let mut samples = 0;
        for at in order {
            let continues = |batch: &&mut Vec<usize>| {
                let chunks = batch.last().and_then(middle).zip(middle(&at));
                let slack = if chunks.is_some_and(|(last, own)| last.0 == own.0) { 2 } else { 1 };
                batch.len() < series_max && samples < target * slack
            };
            match batches.last_mut().filter(continues) {
                Some(batch) => batch.push(at),
                None => {
                    batches.push(vec![at]);
                    samples = 0;
                }
            }

            samples += self.series[at].samples;
        }
        batches
    }
}
