//! The series of a target's previous scrape, in the order of its lines.

use super::labeller::{Interner, Labeller};
use super::lines::{Lines, PackedLines};
use crate::error::ScrapeError;
use crate::packed::PackableSeries;
use quorate_common::appender::SeriesList;
use quorate_common::model::series::SeriesSpec;
use std::collections::{BTreeMap, HashMap};
use std::sync::OnceLock;

/// The slot of a line that relabelling drops.
pub(super) const DROPPED: u32 = u32::MAX;
/// The slot of a line whose series cannot be stored.
const SKIPPED: u32 = u32::MAX - 1;
/// The slot of a line whose series is not built yet.
pub(super) const NEW: u32 = u32::MAX - 2;

/// What a change of series adds to a target's churn. Each scrape without one subtracts 1.
const CHURN_PER_CHANGE: u32 = 16;
/// Beyond this churn, unpacking the cache for each change would cost too much CPU time.
const PACKED_CHURN_MAX: u32 = 4 * CHURN_PER_CHANGE;

/// What one scrape leaves for the next.
#[derive(Debug, Default)]
pub(crate) struct SeriesCache {
    /// Unset while `packed_lines` has them and no body differs.
    lines: OnceLock<Lines>,
    pub(super) packed_lines: Option<PackedLines>,
    churn: u32,
    /// The reserved series, then the scraped ones.
    pub series: PackableSeries,
    reserved: usize,
    /// Why some series are left out.
    pub warning: Option<String>,
}

impl SeriesCache {
    /// A cache whose list always starts with `reserved`. Scraped samples of those series are ignored.
    pub(crate) fn new(reserved: SeriesList) -> SeriesCache {
        SeriesCache { reserved: reserved.len(), series: reserved.into(), ..SeriesCache::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.line_slots().is_empty()
    }

    /// Packs the cache after a scrape, unless the target's series change often.
    pub(crate) fn pack(&mut self, is_changed: bool) {
        self.churn = match is_changed {
            true => (self.churn + CHURN_PER_CHANGE).min(2 * PACKED_CHURN_MAX),
            false => self.churn.saturating_sub(1),
        };
        if self.churn <= PACKED_CHURN_MAX {
            self.series.pack();
            if let Some(lines) = self.lines.take() {
                self.packed_lines.get_or_insert_with(|| lines.pack());
            }
        }
    }

    /// The lines, which are unpacked if necessary.
    pub(super) fn lines(&self) -> &Lines {
        self.lines.get_or_init(|| self.packed_lines.as_ref().map(PackedLines::unpack).unwrap_or_default())
    }

    /// The slot of each line.
    pub(super) fn line_slots(&self) -> &[u32] {
        self.packed_lines.as_ref().map_or_else(|| &self.lines().slots, |packed| &packed.slots)
    }

    /// For each line, the position of its series in the list; `None` if its sample is not stored.
    pub(super) fn slots(&self) -> impl Iterator<Item = Option<usize>> {
        let scraped = self.reserved..self.series.len();
        self.line_slots().iter().map(move |slot| Some(*slot as usize).filter(|slot| scraped.contains(slot)))
    }

    /// The number of lines whose series is invalid.
    pub(crate) fn skipped(&self) -> usize {
        self.warning.as_ref().map_or(0, |_| self.line_slots().iter().filter(|slot| **slot == SKIPPED).count())
    }

    /// A histogram whose only bucket is `+Inf`, which is how the text formats show a native one.
    pub(crate) fn histogram_without_buckets(&self) -> Option<&str> {
        let mut has_bounds: BTreeMap<&str, bool> = BTreeMap::new();
        for (text, slot) in self.lines().iter() {
            if let Some((name, labels)) = text.split_once("_bucket{") {
                *has_bounds.entry(name).or_default() |= slot == DROPPED || !labels.contains("le=\"+Inf\"");
            }
        }
        has_bounds.into_iter().find(|(_, has_bounds)| !has_bounds).map(|(name, _)| name)
    }

    /// Replaces the lines, whose slots refer to the current list, and returns the number of new series.
    pub(super) fn replace(&mut self, mut lines: Lines, labeller: &Labeller) -> Result<usize, ScrapeError> {
        let count = lines.slots.len();
        let previous = self.series.list();
        let mut slots: HashMap<SeriesSpec, u32> = HashMap::with_capacity(count + self.reserved);
        let mut series = previous[..self.reserved].to_vec();
        slots.extend(series.iter().cloned().zip(0..));

        let mut interner = Interner::default();
        let mut added = 0;
        let mut warning = None;
        for at in 0..count {
            let Some((text, old)) = lines.get(at).filter(|(_, slot)| *slot != DROPPED) else { continue };
            let spec = match previous.get(old as usize) {
                Some(known) => Ok(known.clone()),
                None => interner.series(labeller.labels(text)?.unwrap_or_default()),
            };
            let slot = match spec {
                Ok(spec) => *slots.entry(spec).or_insert_with_key(|spec| {
                    added += usize::from(old == NEW);
                    series.push(spec.clone());
                    series.len() as u32 - 1
                }),
                Err(error) => {
                    let skipped = || format!("skipped {}", ScrapeError::series(text, error.to_string()));
                    warning.get_or_insert_with(skipped);
                    SKIPPED
                }
            };
            lines.slots[at] = slot;
        }

        lines.shrink_to_fit();
        self.lines = lines.into();
        self.packed_lines = None;
        self.warning = warning;

        if *previous != *series {
            self.series = SeriesList::from(series).into();
        }
        Ok(added)
    }

    /// One value per series from one per line. As in Prometheus, the first of several samples of a series counts.
    pub(super) fn arrange(&self, by_line: &[f64]) -> Vec<f64> {
        let mut values = vec![0.0; self.series.len()];
        for (slot, value) in self.line_slots().iter().zip(by_line).rev() {
            if let Some(place) = values.get_mut(*slot as usize) {
                *place = *value;
            }
        }
        values
    }
}
