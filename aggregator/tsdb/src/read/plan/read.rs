//! Reads a batch of a plan, one series at a time.

use super::{OwnerPlan, Range, ReadPlan, SeriesPlan, locate};
use crate::SeriesId;
use crate::block::chunk_reader::{ChunkReader, is_ascending, present, sort_samples};
use crate::block::store::BlockStore;
use crate::read::projection::Projection;
use quorate_common::block::BlockError;
use std::ops::ControlFlow;
use std::rc::Rc;
use std::sync::PoisonError;

/// The most samples that are allocated before they are decoded.
const RESERVED_MAX: usize = 1 << 20;

/// The samples of the series that a thread is reading. Reused, so that they stay in the processor's cache.
#[derive(Default)]
pub struct ReadBuffers {
    times: Vec<i64>,
    values: Vec<f64>,
    /// The chunks whose rows are the first of `times`, and where those end. The next series often has the same.
    timed: Vec<(Rc<ChunkReader>, usize)>,
    /// The chunks of the previous series, by their number in the plan.
    open: Vec<(u32, Rc<ChunkReader>)>,
}

impl ReadPlan<'_> {
    /// Calls `each` with the number, the times in milliseconds and the values of every series of a batch that has
    /// samples in `range`, which must lie within the planned ranges. Times ascend strictly.
    pub fn read(
        &self,
        batch: usize,
        (from, to): Range,
        buffers: &mut ReadBuffers,
        each: &mut impl FnMut(usize, &[i64], &[f64]) -> ControlFlow<()>,
    ) {
        let Some((owner, places)) = self.batches.get(batch) else { return };
        let owner = &self.owners[*owner];
        let Some(head) = self.db.get(owner.node) else { return };
        let ids: Vec<SeriesId> = places.iter().map(|at| owner.series[*at].id).collect();

        let (segments, unframed) = {
            let head = head.lock().unwrap_or_else(PoisonError::into_inner);
            (head.segments(from, to), head.piles.copy(&ids, (from, to)))
        };
        let wanted = ids.iter().copied().collect::<Projection>();

        let mut framed = vec![Vec::new(); ids.len()];
        for segment in &segments {
            segment.read(&wanted, (from, to), &mut framed);
        }

        let blocks = self.db.engine.as_ref().map(|engine| &engine.blocks);

        // A seal since the planning has moved samples from the head to a block that the plan lacks.
        let again = blocks.filter(|blocks| blocks.generation() != self.generation).map(|blocks| {
            let mut again = OwnerPlan::new(owner.node, 0, &ids);
            locate(blocks, std::slice::from_mut(&mut again), &[(from, to)], u64::MAX);
            again
        });

        buffers.open.clear();
        for (at, (place, framed)) in places.iter().zip(framed).enumerate() {
            let (plan, position) = again.as_ref().map_or((owner, *place), |again| (again, at));
            let ordered = buffers.load(blocks, plan, &plan.series[position], (from, to));
            let ReadBuffers { times, values, timed, .. } = buffers;
            times.extend(framed.iter().map(|sample| sample.at.as_millis()));
            values.extend(framed.iter().map(|sample| sample.value));

            for buffer in &unframed {
                buffer.append_to(at, times, values);
            }

            if !is_ascending(&times[ordered.saturating_sub(1)..]) {
                sort_samples(times, values);
                timed.clear();
            }

            let begin = times.partition_point(|time| *time < from.as_millis());
            let end = times.partition_point(|time| *time <= to.as_millis());
            if begin < end && each(owner.first + place, &times[begin..end], &values[begin..end]).is_break() {
                return;
            }
        }
    }
}

impl ReadBuffers {
    /// Replaces the samples with a series' sealed ones. Returns how many of the first are known to be in order.
    fn load(
        &mut self,
        blocks: Option<&BlockStore>,
        plan: &OwnerPlan,
        series: &SeriesPlan,
        range: Range,
    ) -> usize {
        self.values.clear();

        // Growing step by step would copy the samples and touch twice as many fresh pages.
        let chunks = series.columns.iter().map(|(chunk, _)| &plan.chunks[*chunk as usize].1);
        let rows: usize = chunks.filter(|it| it.touches(range.0, range.1)).map(|it| it.rows as usize).sum();
        let rows = rows.min(RESERVED_MAX);
        if rows > self.values.capacity() {
            self.values = Vec::with_capacity(rows + rows / 4);
            self.times.reserve((rows + rows / 4).saturating_sub(self.times.len()));
        }

        let before = std::mem::take(&mut self.open);
        let mut reused = 0;
        for (chunk, column) in &series.columns {
            let (block, entry) = &plan.chunks[*chunk as usize];
            let Some(blocks) = blocks else { continue };
            if !entry.touches(range.0, range.1) {
                continue;
            }

            let known = before.binary_search_by_key(chunk, |(number, _)| *number).ok();
            let reader =
                known.map(|at| before[at].1.clone()).or_else(|| blocks.reader(block, entry).map(Rc::new));

            let Some(reader) = reader else { continue };
            let length = self.values.len();
            let column = usize::from(*column);
            let is_own = reader.series.get(column).is_some_and(|(id, _)| *id == series.id);
            match is_own.then(|| self.append(&reader, column)) {
                Some(Ok(is_reused)) => {
                    reused = if is_reused { self.values.len() } else { reused };
                    self.open.push((*chunk, reader));
                }
                _ => {
                    self.values.truncate(length);
                    blocks.skip_corrupt(block, entry);
                }
            }
        }

        self.timed.truncate(self.open.len());
        self.times.truncate(self.values.len());
        reused
    }

    /// Appends a column. Returns whether its times were already in place.
    fn append(&mut self, reader: &Rc<ChunkReader>, column: usize) -> Result<bool, BlockError> {
        let part = self.open.len();
        let begin = self.values.len();
        let is_present = reader.values(column, &mut self.values)?;

        let is_same =
            |(known, end): &(Rc<ChunkReader>, usize)| *end == self.values.len() && known.has_times_of(reader);
        if self.timed.get(part).is_some_and(is_same) {
            return Ok(true);
        }

        self.timed.truncate(part);
        self.times.truncate(begin);
        reader.times(&mut self.times)?;

        if !is_present.is_empty() {
            let rows = self.times.split_off(begin);
            self.times.extend(present(&rows, &is_present));
        }

        self.timed.push((reader.clone(), self.times.len()));
        Ok(false)
    }
}
