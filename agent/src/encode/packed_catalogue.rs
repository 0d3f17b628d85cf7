//! A [`Catalogue`] that takes a fraction of the memory when it has many series, and is read in parts.

use super::{Catalogue, Changes, NewSeries};
use quorate_common::model::series::SeriesClass;
use quorate_scrape::PackableSeries;
use std::collections::{BTreeSet, VecDeque};

/// Fewer series are not worth packing. A typical host has fewer.
pub(crate) const PACKED_SERIES_MIN: usize = 1_024;
/// Bounds the memory that unpacking one chunk takes.
const CHUNK_SERIES_MAX: usize = 2_048;

/// The live series at one point in the tick stream, in registration order.
#[derive(Clone, Debug, Default)]
pub(crate) struct PackedCatalogue {
    chunks: VecDeque<Chunk>,
    /// All groups, and the series that follow those of the chunks.
    recent: Catalogue,
}

#[derive(Clone, Debug)]
struct Chunk {
    series: PackableSeries,
    /// The group and slot of each series. The slot of a retired one is `RETIRED`.
    places: Vec<(u32, u32)>,
}

const RETIRED: u32 = u32::MAX;

impl PackedCatalogue {
    /// Packs series without their groups, for [`PackedCatalogue::append`].
    pub(crate) fn of_series(series: &[NewSeries]) -> PackedCatalogue {
        PackedCatalogue { chunks: chunks(series).collect(), recent: Catalogue::default() }
    }

    /// Applies one tick's changes.
    pub(crate) fn apply(&mut self, changes: &Changes) {
        if !changes.retired.is_empty() && !self.chunks.is_empty() {
            let retired = changes.retired.iter().copied().collect();
            self.chunks.retain_mut(|chunk| chunk.retire(&retired));
        }
        if changes.registered.len() < PACKED_SERIES_MIN {
            self.recent.apply(changes);
            if self.recent.series.len() >= PACKED_SERIES_MIN {
                self.pack_recent();
            }
        } else {
            self.recent.apply(&changes.without_registered());
            self.append(PackedCatalogue::of_series(&changes.registered));
        }
    }

    /// Adds the series of [`PackedCatalogue::of_series`].
    pub(crate) fn append(&mut self, other: PackedCatalogue) {
        self.pack_recent();
        self.chunks.extend(other.chunks);
    }

    fn pack_recent(&mut self) {
        self.chunks.extend(chunks(&std::mem::take(&mut self.recent.series)));
    }

    /// Removes and returns the first series, with all groups in the first part; `None` once it is empty.
    pub(crate) fn take_part(&mut self) -> Option<Changes> {
        let registered = match self.chunks.pop_front() {
            Some(chunk) => chunk.unpack(),
            None => std::mem::take(&mut self.recent.series),
        };
        let part =
            Changes { groups: std::mem::take(&mut self.recent.groups), registered, retired: Vec::new() };
        (!part.is_empty()).then_some(part)
    }

    pub(crate) fn unpack(&self) -> Catalogue {
        let series = self.chunks.iter().flat_map(Chunk::unpack).chain(self.recent.series.iter().cloned());
        Catalogue { groups: self.recent.groups.clone(), series: series.collect() }
    }

    /// The number of live series of a class.
    pub(crate) fn count(&self, class: SeriesClass) -> usize {
        let packed = self.chunks.iter().flat_map(|chunk| &chunk.places).filter(|(_, slot)| *slot != RETIRED);
        let groups = packed.map(|(group, _)| *group).chain(self.recent.series.iter().map(|one| one.group));
        groups
            .filter(|group| self.recent.groups.get(*group as usize).is_some_and(|info| info.class == class))
            .count()
    }
}

impl From<Catalogue> for PackedCatalogue {
    fn from(recent: Catalogue) -> PackedCatalogue {
        PackedCatalogue { chunks: VecDeque::new(), recent }
    }
}

fn chunks(series: &[NewSeries]) -> impl Iterator<Item = Chunk> {
    series.chunks(CHUNK_SERIES_MAX).map(Chunk::new)
}

impl Chunk {
    fn new(series: &[NewSeries]) -> Chunk {
        Chunk {
            series: PackableSeries::packed(series.iter().map(|one| &one.spec)),
            places: series.iter().map(|one| (one.group, one.slot)).collect(),
        }
    }

    fn unpack(&self) -> Vec<NewSeries> {
        let specs = self.series.list();
        let live = self.places.iter().zip(specs.iter()).filter(|((_, slot), _)| *slot != RETIRED);
        live.map(|(&(group, slot), spec)| NewSeries { group, slot, spec: spec.clone() }).collect()
    }

    /// Retires series, and drops them once they are the majority. Returns whether any are left.
    fn retire(&mut self, retired: &BTreeSet<u32>) -> bool {
        let mut live = 0;
        for (_, slot) in &mut self.places {
            if retired.contains(slot) {
                *slot = RETIRED;
            }
            live += usize::from(*slot != RETIRED);
        }
        if live > 0 && live * 2 < self.places.len() {
            *self = Chunk::new(&self.unpack());
        }
        live > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{group, series};
    use quorate_common::rng::{Rng, SeededRng};

    #[test]
    fn has_the_series_of_a_plain_catalogue_after_any_changes() {
        let mut rng = SeededRng::new(1);
        let (mut plain, mut packed) = (Catalogue::default(), PackedCatalogue::default());
        let (mut free, mut slots) = (Vec::new(), 0..);
        for step in 0..30 {
            let (added, percent) =
                ([0, 3, 600, 2_500][rng.below(4) as usize], [0, 5, 60, 100][rng.below(4) as usize]);
            let registered =
                (0..added).map(|_| series(step, free.pop().or_else(|| slots.next()).unwrap())).collect();
            let retired: Vec<u32> =
                plain.series.iter().map(|one| one.slot).filter(|_| rng.below(100) < percent).collect();
            free.extend(&retired);
            let changes = Changes { groups: vec![group(step, 1000)], registered, retired };
            plain.apply(&changes);
            packed.apply(&changes);

            let (mut rest, mut joined) = (packed.clone(), Catalogue::default());
            while let Some(part) = rest.take_part() {
                assert!(part.registered.len() <= CHUNK_SERIES_MAX);
                joined.apply(&part);
            }
            assert!(joined.groups == plain.groups && joined.series == plain.series, "step {step}");
            assert_eq!(packed.count(SeriesClass::System), plain.series.len());
            let held: usize = packed.chunks.iter().map(|chunk| chunk.series.len()).sum();
            assert!(held <= 2 * plain.series.len() && packed.recent.series.len() < PACKED_SERIES_MIN);
        }
    }
}
