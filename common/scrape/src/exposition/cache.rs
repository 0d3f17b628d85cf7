//! The series of a target's previous scrape, in the order of its lines.

use super::labeller::{Interner, Labeller};
use crate::error::ScrapeError;
use quorate_common::appender::SeriesList;
use quorate_common::model::series::SeriesSpec;
use std::collections::{BTreeMap, HashMap};

/// The slot of a line that relabelling drops.
pub(super) const DROPPED: u32 = u32::MAX;
/// The slot of a line whose series cannot be stored.
const SKIPPED: u32 = u32::MAX - 1;
/// The slot of a line whose series is not built yet.
pub(super) const NEW: u32 = u32::MAX - 2;

/// The series text of sample lines, and the position of each in a series list.
#[derive(Debug, Default)]
pub(super) struct Lines {
    text: String,
    /// For each line, where its text ends and its slot.
    entries: Vec<(usize, u32)>,
}

/// What one scrape leaves for the next.
#[derive(Debug, Default)]
pub(crate) struct SeriesCache {
    pub(super) lines: Lines,
    /// The reserved series, then the scraped ones.
    pub series: SeriesList,
    reserved: usize,
    /// Why some series are left out.
    pub warning: Option<String>,
}

impl Lines {
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    #[inline]
    pub(crate) fn get(&self, at: usize) -> Option<(&str, u32)> {
        let (end, slot) = *self.entries.get(at)?;
        let start = at.checked_sub(1).map_or(0, |before| self.entries[before].0);
        Some((self.text.get(start..end)?, slot))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, u32)> {
        (0..self.len()).filter_map(|at| self.get(at))
    }

    pub(crate) fn push(&mut self, text: &str, slot: u32) {
        self.text.push_str(text);
        self.entries.push((self.text.len(), slot));
    }

    /// The first `count` lines.
    pub(crate) fn prefix(&self, count: usize) -> Lines {
        let entries = self.entries[..count].to_vec();
        Lines { text: self.text[..entries.last().map_or(0, |(end, _)| *end)].to_owned(), entries }
    }
}

impl SeriesCache {
    /// A cache whose list always starts with `reserved`. Scraped samples of those series are ignored.
    pub(crate) fn new(reserved: SeriesList) -> SeriesCache {
        SeriesCache { reserved: reserved.len(), series: reserved, ..SeriesCache::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lines.len() == 0
    }

    /// For each line, the position of its series in the list; `None` if its sample is not stored.
    pub(super) fn slots(&self) -> impl Iterator<Item = Option<usize>> {
        let scraped = self.reserved..self.series.len();
        self.lines
            .entries
            .iter()
            .map(move |(_, slot)| Some(*slot as usize).filter(|slot| scraped.contains(slot)))
    }

    /// A histogram whose only bucket is `+Inf`, which is how the text formats show a native one.
    pub(crate) fn histogram_without_buckets(&self) -> Option<&str> {
        let mut has_bounds: BTreeMap<&str, bool> = BTreeMap::new();
        for (text, slot) in self.lines.iter() {
            if let Some((name, labels)) = text.split_once("_bucket{") {
                *has_bounds.entry(name).or_default() |= slot == DROPPED || !labels.contains("le=\"+Inf\"");
            }
        }
        has_bounds.into_iter().find(|(_, has_bounds)| !has_bounds).map(|(name, _)| name)
    }

    /// Replaces the lines, whose slots refer to the current list, and returns the number of new series.
    pub(super) fn replace(&mut self, mut lines: Lines, labeller: &Labeller) -> Result<usize, ScrapeError> {
        let mut slots: HashMap<SeriesSpec, u32> = HashMap::with_capacity(lines.len() + self.reserved);
        let mut series = self.series[..self.reserved].to_vec();
        slots.extend(series.iter().cloned().zip(0..));
        let (mut interner, mut added, mut warning) = (Interner::default(), 0, None);
        for at in 0..lines.len() {
            let Some((text, old)) = lines.get(at).filter(|(_, slot)| *slot != DROPPED) else { continue };
            let spec = match self.series.get(old as usize) {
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
            lines.entries[at].1 = slot;
        }
        lines.text.shrink_to_fit();
        lines.entries.shrink_to_fit();
        (self.lines, self.warning) = (lines, warning);
        if *self.series != *series {
            self.series = series.into();
        }
        Ok(added)
    }

    /// One value per series from one per line. As in Prometheus, the first of several samples of a series counts.
    pub(super) fn arrange(&self, by_line: &[f64]) -> Vec<f64> {
        let mut values = vec![0.0; self.series.len()];
        for ((_, slot), value) in self.lines.entries.iter().zip(by_line).rev() {
            if let Some(place) = values.get_mut(*slot as usize) {
                *place = *value;
            }
        }
        values
    }
}
