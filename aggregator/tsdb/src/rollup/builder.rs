//! Builds the rollup block of a period, one node and one batch of series at a time.
//!
//! Memory use is bounded by the period's chunk list plus one time slice of one batch.

use super::BlockSet;
use super::chunk::{self, Buckets};
use crate::block::chunk_index::Entry;
use crate::block::meta::{BlockMeta, Contents};
use crate::block::writer::Writing;
use crate::bucket::{roll, superseded};
use crate::db::Nodes;
use crate::engine::{Engine, SealError};
use crate::read::projection::Projection;
use crate::read::select::in_order;
use crate::rollup::period::Period;
use crate::{Bucket, Resolution, Sample, SeriesId};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{CellForm, Window};
use quorate_common::model::time::WallTime;
use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, PoisonError};

/// Series per batch.
const BATCH: usize = if cfg!(test) { 27 } else { 252 };
/// The same for a node that samples about every second, where an hour of one series takes 64 KiB.
const DENSE_BATCH: usize = if cfg!(test) { 27 } else { 63 };
const HOUR_NS: i64 = 3_600_000_000_000;

/// A chunk's index entry and its block.
type Listed = (Arc<BlockMeta>, Entry);
/// One node's chunks in a period.
type Chunks = Vec<Listed>;
/// One list per series.
type Lists<T> = Vec<Vec<T>>;

impl Engine {
    /// Rolls up a period. If it was rolled up before, redoes only the nodes with late data.
    ///
    /// # Errors
    /// Disk I/O failed, or the store is stopping.
    pub(crate) fn build(
        &self,
        nodes: &Nodes,
        sealed: &BlockSet,
        period: Period,
        writing: &mut Writing,
    ) -> Result<(), SealError> {
        let chunks = self.listing(sealed, period)?;
        chunks
            .into_iter()
            .try_for_each(|(node, chunks)| self.build_node(nodes, node, period, chunks, writing))
    }

    /// All chunks of the nodes that have data not yet rolled up.
    fn listing(&self, sealed: &BlockSet, period: Period) -> Result<BTreeMap<NodeId, Chunks>, SealError> {
        let (mut listing, mut late): (BTreeMap<NodeId, Chunks>, HashSet<NodeId>) = Default::default();
        for volume in sealed.sources(period) {
            let (_, entries) = self.blocks.index(volume).map_err(SealError::Read)?;
            if sealed.is_fresh(volume, period) {
                late.extend(entries.iter().map(|entry| entry.node));
            }
            for mut entry in entries {
                // Save memory: the chunk itself also lists its series.
                entry.series = Vec::new();
                listing.entry(entry.node).or_default().push((volume.clone(), entry));
            }
        }

        listing.retain(|node, _| late.contains(node));
        Ok(listing)
    }

    fn build_node(
        &self,
        nodes: &Nodes,
        node: NodeId,
        period: Period,
        mut chunks: Chunks,
        writing: &mut Writing,
    ) -> Result<(), SealError> {
        let mut forms = BTreeMap::new();
        for (volume, entry) in &mut chunks {
            self.go_on()?;
            let Some(chunk) = self.blocks.chunk(volume, entry).map_err(SealError::Read)? else { continue };
            entry.series = chunk.series.iter().map(|(id, _)| *id).collect();
            entry.series.sort_unstable();
            forms.extend(chunk.series);
        }

        self.fill_forms(nodes, node, &mut forms);
        let forms: Vec<(SeriesId, CellForm)> = forms.into_iter().collect();
        let mut spans = chunks.iter().filter_map(|(block, _)| block.contents.span());
        let is_dense = spans.any(|span| span.is_compacted || span.window == Window::Short);
        let size = if is_dense { DENSE_BATCH } else { BATCH };

        let mut highest_written = None;
        for (batch, own) in forms.chunks(size).zip(dealt(&chunks, &forms, size)) {
            self.go_on()?;
            let series = self.build_batch(period, &own, batch)?;
            let series: Vec<Buckets> =
                series.into_iter().filter(|(_, _, buckets)| !buckets.is_empty()).collect();
            for series in chunk::divide(&series) {
                writing.push(&chunk::chunk(node, series)?)?;
            }
            highest_written = highest_written.max(series.last().map(|(id, ..)| *id));
        }

        // A start takes the highest used ID from the rollup, and a series that has only NaN gets no bucket.
        let highest = chunks.iter().filter_map(|(_, entry)| Some((*entry.series.last()?, entry.first))).max();
        if let Some((id, at)) = highest.filter(|(id, _)| Some(*id) > highest_written) {
            writing.push(&chunk::placeholder(node, id, period.resolution.floor(at))?)?;
        }
        Ok(())
    }

    pub(crate) fn go_on(&self) -> Result<(), SealError> {
        if self.log.is_over() { Err(SealError::Stopped) } else { Ok(()) }
    }

    /// Takes value encodings from the dictionary, because a rollup chunk may have fallen back to floats.
    fn fill_forms(&self, nodes: &Nodes, node: NodeId, forms: &mut BTreeMap<SeriesId, CellForm>) {
        let history = nodes.read().unwrap_or_else(PoisonError::into_inner).get(&node).cloned();
        let Some(history) = history else { return };
        let view = history.lock().unwrap_or_else(PoisonError::into_inner).dictionary.view();
        for (id, form) in forms {
            *form = view.get(*id).map_or(*form, |spec| spec.metric.form);
        }
    }

    /// The buckets of some series over the period, slice by slice.
    fn build_batch(
        &self,
        period: Period,
        chunks: &[&Listed],
        batch: &[(SeriesId, CellForm)],
    ) -> Result<Vec<Buckets>, SealError> {
        let wanted: Projection = batch.iter().map(|(id, _)| *id).collect();
        let mut series: Vec<Buckets> = batch.iter().map(|(id, form)| (*id, *form, Vec::new())).collect();
        let slice = if period.resolution == Resolution::Minute { HOUR_NS } else { 6 * HOUR_NS };
        let mut from = period.start();
        while from < period.end() {
            let end = WallTime(from.0.saturating_add(slice));
            let range = (from, WallTime(end.0 - 1));
            let (samples, finer) = self.parts(chunks, &wanted, range)?;
            for (((_, form, buckets), samples), finer) in series.iter_mut().zip(samples).zip(finer) {
                let parts = in_order(samples).into_iter().map(Bucket::of);
                buckets.extend(match period.resolution {
                    Resolution::Minute => roll(period.resolution, *form, parts),
                    Resolution::Hour => roll(period.resolution, *form, superseded(finer).into_iter()),
                });
            }
            from = end;
        }
        Ok(series)
    }

    /// The samples or finer buckets that make up a slice's buckets.
    fn parts(
        &self,
        chunks: &[&Listed],
        wanted: &Projection,
        (from, to): (WallTime, WallTime),
    ) -> Result<(Lists<Sample>, Lists<Bucket>), SealError> {
        let count = wanted.ids().len();
        let mut samples = vec![Vec::new(); count];
        let mut buckets = vec![Vec::new(); count];
        for (volume, entry) in chunks.iter().filter(|(_, entry)| entry.touches(from, to)) {
            let Some(chunk) = self.blocks.chunk(volume, entry).map_err(SealError::Read)? else { continue };
            let read = match volume.contents {
                Contents::Raw(..) => chunk.samples(wanted, (from, to), &mut samples),
                Contents::Rolled(_) => chunk::buckets(&chunk, wanted, (from, to), &mut buckets),
            };
            if read.is_err() {
                self.blocks.report_corrupt(volume, entry.at, entry.bytes);
            }
        }
        Ok((samples, buckets))
    }
}

/// Assigns chunks to the batches whose series they contain, in one pass, since a writer can have thousands of both.
/// Series must be sorted, here and in every chunk.
fn dealt<'a>(chunks: &'a [Listed], series: &[(SeriesId, CellForm)], size: usize) -> Vec<Vec<&'a Listed>> {
    let mut batches = vec![Vec::new(); series.len().div_ceil(size)];
    let batch_of = |id: &SeriesId| series.partition_point(|(other, _)| other < id) / size;
    for chunk in chunks {
        let mut places: Vec<usize> = chunk.1.series.iter().map(batch_of).collect();
        places.dedup();
        for place in places {
            if let Some(batch) = batches.get_mut(place) {
                batch.push(chunk);
            }
        }
    }
    batches
}
