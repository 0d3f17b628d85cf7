//! Rebuilds a dictionary from its records, which come in any order and with duplicates.
//!
//! Records do not say whether a series has ended. All but the first few thousand go straight to the archive, and the
//! live ones return with their next sample or registration, so a restart never decodes all series at once.

use super::archive::Archive;
use super::interner::Pool;
use super::page::PageBuilder;
use super::table::Table;
use super::{Dictionary, seconds};
use crate::SeriesId;
use crate::wal::record::{RawSeriesRecord, RecordError};
use quorate_common::model::series::SeriesSpec;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// How many distinct series stay decoded: for each node, and in total. Further nodes with the same series are free.
const NODE_DECODED_MAX: usize = 4_096;
const DECODED_MAX: usize = 32_768;
/// The size of a node's first page. Each later one doubles its archive, which bounds the memory of unfinished pages.
const FIRST_PAGE: usize = 256;

/// Decoded series by their encoding, so that those shared by many nodes are parsed once.
pub(crate) type DecodedSeries = HashMap<Vec<u8>, Arc<SeriesSpec>>;

/// One node's series records.
#[derive(Debug, Default)]
pub(crate) struct RestoredSeries {
    decoded: Vec<(SeriesId, Arc<SeriesSpec>, u32)>,
    /// How many series this node added to the decoded ones.
    distinct: usize,
    archive: Archive,
    builder: PageBuilder,
    next: u32,
}

impl RestoredSeries {
    /// Adds a record.
    ///
    /// # Errors
    /// Its series is malformed.
    pub(crate) fn add(
        &mut self,
        record: RawSeriesRecord<'_>,
        decoded: &mut DecodedSeries,
        pool: &Pool,
    ) -> Result<(), RecordError> {
        let id = record.id;
        let seen = seconds(record.seen);
        if let Some(spec) = decoded.get(record.bytes) {
            self.decoded.push((id, spec.clone(), seen));
        } else if self.distinct < NODE_DECODED_MAX && decoded.len() < DECODED_MAX {
            let spec = pool.share(&record.spec()?);
            decoded.insert(record.bytes.to_vec(), spec.clone());
            self.decoded.push((id, spec, seen));
            self.distinct += 1;
        } else {
            self.add_to_archive(id, &record.spec()?, seen);
            if let Some(spill) = pool.spill.get()
                && self.builder.count() == 0
            {
                self.archive.spill_restored(spill);
            }
        }

        self.next = self.next.max(id.0.saturating_add(1));
        Ok(())
    }

    /// Adds the records of another replay.
    pub(crate) fn extend(&mut self, mut other: RestoredSeries) {
        self.decoded.extend(other.decoded);
        self.next = self.next.max(other.next);
        other.archive.finish(other.builder);
        for (id, spec, seen) in other.archive.batches().flatten() {
            self.add_to_archive(id, &spec, seen);
        }
    }

    fn add_to_archive(&mut self, id: SeriesId, spec: &SeriesSpec, seen: u32) {
        let seen = seen.max(self.archive.take(id, spec).unwrap_or(0));
        self.archive.push(&mut self.builder, (id, spec, seen));
        if self.builder.count() >= FIRST_PAGE && self.builder.count() >= self.archive.count() {
            self.archive.finish(std::mem::take(&mut self.builder));
        }
    }
}

impl Dictionary {
    /// Builds the dictionary without IDs below `floor`. A series with two IDs keeps both, since both may have samples.
    pub(crate) fn restore(floor: SeriesId, records: RestoredSeries, pool: &Pool) -> Dictionary {
        let RestoredSeries { mut decoded, mut archive, builder, next, .. } = records;
        archive.finish(builder);
        archive.forget(floor);

        for (id, spec, seen) in &mut decoded {
            *seen = archive.take(*id, spec).unwrap_or(0).max(*seen);
        }

        decoded.sort_by_key(|(id, ..)| *id);
        decoded.dedup_by(|(id, _, seen), (before, _, kept)| {
            if id == before {
                *kept = (*kept).max(*seen);
            }
            id == before
        });

        // Equal series are interned, so their addresses are equal.
        let mut newer =
            HashSet::with_capacity_and_hasher(decoded.len(), hashlink::DefaultHashBuilder::default());
        decoded.reverse();
        decoded.retain(|(id, ..)| *id >= floor);

        let older: Vec<_> =
            decoded.extract_if(.., |(_, spec, _)| !newer.insert(Arc::as_ptr(spec).addr())).collect();
        archive.extend(older.len(), older.iter().map(|(id, spec, seen)| (*id, &**spec, *seen)));
        let (series, seen) = decoded.into_iter().rev().map(|(id, spec, seen)| ((id, spec), seen)).unzip();
        let table = Table::unsorted(series);

        // Tables compare by their series, so only the first of several identical ones is sorted.
        let table = pool.tables.get(&table).unwrap_or_else(|| pool.tables.share(Arc::new(table.sorted())));
        let archive = Arc::new(archive);
        let next = next.max(floor.0);
        Dictionary { table, seen, archive, is_shared: true, next, floor: floor.0 }
    }
}
