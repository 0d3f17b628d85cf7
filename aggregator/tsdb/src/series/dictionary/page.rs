//! One page of the archive: up to 32,768 series, immutable and compressed.
//!
//! ```text
//!   symbols   0 metric 0 kind form │ … │ label 0 value │ …      sorted and front-coded; no name has a zero byte
//!   rows      metric symbol │ label symbol …                    in columns, see `rows`
//!   filter    a Bloom filter of the series, so that a new series searches hardly any page
//! ```

use super::front_coded::{Cursor, FrontCoded};
use super::rows::{RowFilter, Rows, name_of};
use super::spill::{put_numbers, take_numbers};
use crate::series::search::METRIC_LABEL;
use crate::wal::record::Reader;
use crate::wal::record::write::put_form;
use crate::{Exact, Search, SeriesId};
use hashlink::DefaultHashBuilder;
use quorate_common::model::label::{LABELS_MAX, Labels};
use quorate_common::model::series::{Metric, MetricKind, SeriesSpec};
use std::collections::HashMap;
use std::hash::{BuildHasher, Hash};
use std::ops::Range;
use std::sync::{Arc, LazyLock};

/// Maximum series per page.
pub(crate) const ROWS_MAX: usize = 1 << 15;
/// A page is full once the largest series might not fit.
const SYMBOLS_MAX: usize = u16::MAX as usize - LABELS_MAX - 1;
/// Series per word of the filter. About one lookup in 200 is a false positive.
const ROWS_PER_WORD: usize = 4;
const RECENT_LABELS: usize = 256;

static HASHER: LazyLock<DefaultHashBuilder> = LazyLock::new(DefaultHashBuilder::default);

/// The series of a page, by row.
#[derive(Debug)]
pub(crate) struct Page {
    symbols: FrontCoded,
    rows: Rows,
    ids: Box<[SeriesId]>,
    /// Rows sorted by ID.
    by_id: Box<[u16]>,
    filter: Box<[u64]>,
}

/// Collects the series of a page.
#[derive(Debug, Default)]
pub(crate) struct PageBuilder {
    /// Each symbol's number in the order of arrival.
    symbols: HashMap<Box<[u8]>, u16, DefaultHashBuilder>,
    references: Vec<u16>,
    series: Vec<Pending>,
}

#[derive(Debug)]
struct Pending {
    id: SeriesId,
    seen: u32,
    hash: u64,
    references: Range<usize>,
}

impl PageBuilder {
    /// The number of series added.
    pub(crate) fn count(&self) -> usize {
        self.series.len()
    }

    /// Whether it must be finished before another series is added.
    pub(crate) fn is_full(&self) -> bool {
        self.series.len() >= ROWS_MAX || self.symbols.len() >= SYMBOLS_MAX
    }

    /// Adds a series with its last-seen time.
    pub(crate) fn push(&mut self, id: SeriesId, spec: &SeriesSpec, seen: u32) {
        let begin = self.references.len();
        each_symbol(spec, |symbol| {
            let next = self.symbols.len() as u16;
            let known = self.symbols.get(symbol).copied();
            let number = known.unwrap_or_else(|| *self.symbols.entry(symbol.into()).or_insert(next));
            self.references.push(number);
            Some(())
        });
        self.series.push(Pending { id, seen, hash: hash(spec), references: begin..self.references.len() });
    }

    /// Returns the page and the last-seen time of each row. A series has a row for each ID, newest first.
    pub(crate) fn finish(self) -> (Page, Vec<u32>) {
        let PageBuilder { symbols, mut references, mut series } = self;
        let mut symbols: Vec<(Box<[u8]>, u16)> = symbols.into_iter().collect();
        symbols.sort_unstable();

        let mut ranks = vec![0; symbols.len()];
        for (rank, (_, number)) in (0..=u16::MAX).zip(&symbols) {
            ranks[usize::from(*number)] = rank;
        }

        for reference in &mut references {
            *reference = ranks[usize::from(*reference)];
        }

        let name = |at: usize| symbols[at].0.split(|byte| *byte == 0).next();
        let firsts = (0..symbols.len()).filter(|at| *at == 0 || name(*at) != name(at - 1));
        let names: Vec<u16> = firsts.map(|at| at as u16).collect();
        let shapes: Vec<u16> = references.iter().map(|symbol| name_of(&names, *symbol)).collect();
        let row = |one: &Pending| (&shapes[one.references.clone()], &references[one.references.clone()]);
        series.sort_unstable_by_key(|one| (row(one), std::cmp::Reverse(one.id)));

        series.dedup_by(|other, kept| {
            let is_same = other.id == kept.id && row(other) == row(kept);
            if is_same {
                kept.seen = kept.seen.max(other.seen);
            }
            is_same
        });

        let mut filter = vec![0; series.len() / ROWS_PER_WORD + 1];
        for one in &series {
            let (word, bits) = filter_bits(one.hash, filter.len());
            filter[word] |= bits;
        }

        let mut by_id: Box<[u16]> = (0..series.len() as u16).collect();
        by_id.sort_by_key(|row| series[usize::from(*row)].id);

        let page = Page {
            symbols: FrontCoded::new(symbols.iter().map(|(symbol, _)| &**symbol)),
            rows: Rows::new(names, &series.iter().map(row).collect::<Vec<_>>()),
            ids: series.iter().map(|one| one.id).collect(),
            by_id,
            filter: filter.into(),
        };
        (page, series.iter().map(|one| one.seen).collect())
    }
}

impl Page {
    /// Its size in memory.
    pub(super) fn bytes(&self) -> usize {
        let indexes = size_of_val(&*self.ids) + size_of_val(&*self.by_id) + size_of_val(&*self.filter);
        self.symbols.bytes() + self.rows.bytes() + indexes
    }

    /// Encodes it for this process only, since the filter depends on the hasher's seed.
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        self.symbols.write(out);
        self.rows.write(out);
        put_numbers(out, self.ids.iter().map(|id| id.0));
        put_numbers(out, self.by_id.iter().copied());
        put_numbers(out, self.filter.iter().copied());
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Option<Page> {
        let symbols = FrontCoded::read(reader)?;
        let rows = Rows::read(reader)?;
        let ids = take_numbers::<u32>(reader)?.iter().copied().map(SeriesId).collect();
        Some(Page { symbols, rows, ids, by_id: take_numbers(reader)?, filter: take_numbers(reader)? })
    }

    /// The ID in each row.
    pub(crate) fn ids(&self) -> &[SeriesId] {
        &self.ids
    }

    /// The row with this ID.
    pub(crate) fn row_of_id(&self, id: SeriesId) -> Option<usize> {
        let id_at = |row: &u16| self.ids[usize::from(*row)];
        if id < id_at(self.by_id.first()?) || id > id_at(self.by_id.last()?) {
            return None;
        }
        self.by_id.binary_search_by_key(&id, id_at).ok().map(|at| usize::from(self.by_id[at]))
    }

    /// The row of a series with this [`hash`].
    pub(crate) fn row_of(&self, spec: &SeriesSpec, hash: u64) -> Option<usize> {
        let (word, bits) = filter_bits(hash, self.filter.len());
        self.filter.get(word).filter(|word| **word & bits == bits)?;
        let mut symbols = self.symbols.cursor();
        let mut row = Vec::new();
        each_symbol(spec, |symbol| symbols.search(symbol).ok().map(|at| row.push(at as u16)))?;
        self.rows.find(&row)
    }

    /// Visits the rows of a search that `is_wanted` accepts, until `visit` returns false. Returns whether it got to the
    /// end.
    pub(crate) fn each(
        &self,
        search: Search<'_>,
        is_wanted: impl FnMut(usize) -> bool,
        visit: impl FnMut(usize) -> bool,
    ) -> bool {
        let mut symbols = self.symbols.cursor();
        let mut between = |prefix: &[u8]| {
            let [start, end] =
                [0, 1].map(|end| symbols.search(&[prefix, &[end]].concat()).unwrap_or_else(|at| at));
            start..end
        };
        let metrics = search.name.map_or(0..usize::MAX, |name| between(&[&[0], name.as_bytes()].concat()));
        if metrics.is_empty() {
            return true;
        }

        let name = |label: &&str| {
            let own = between(if *label == METRIC_LABEL { &[] } else { label.as_bytes() });
            (!own.is_empty()).then_some(own.start as u16)
        };
        let distinct = search.distinct.map(|distinct| distinct.labels.iter().filter_map(name).collect());

        let allowed = |(label, values): &Exact<'_>| {
            let find =
                |value: &&str| symbols.search(&[label.as_bytes(), &[0], value.as_bytes()].concat()).ok();
            let mut found: Vec<u16> = values.iter().filter_map(find).map(|at| at as u16).collect();
            found.sort_unstable();
            found
        };
        let allowed: Vec<Vec<u16>> = search.exact.iter().map(allowed).collect();
        allowed.iter().any(Vec::is_empty)
            || self.rows.each(&RowFilter { metrics, allowed, distinct }, is_wanted, visit)
    }

    /// A decoder for rows.
    pub(crate) fn decoder(&self) -> RowDecoder<'_> {
        let (metric, labels, recent) = Default::default();
        RowDecoder { rows: &self.rows, symbols: self.symbols.cursor(), metric, labels, recent }
    }
}

type Label = (Arc<str>, Arc<str>);

/// Decodes rows. Adjacent rows have mostly the same symbols, so their series share those strings.
pub(crate) struct RowDecoder<'a> {
    rows: &'a Rows,
    symbols: Cursor<'a>,
    /// The symbols of the previous row.
    metric: Option<(usize, Metric)>,
    labels: Vec<(usize, Label)>,
    /// Labels of earlier rows, in the slot that their symbol selects. Those such as `le` return every few rows.
    recent: Vec<Option<(usize, Label)>>,
}

impl RowDecoder<'_> {
    /// The series in a row.
    pub(crate) fn spec(&mut self, row: usize) -> Option<SeriesSpec> {
        let mut references = self.rows.get(row)?.map(usize::from);
        let first = references.next()?;
        if self.metric.as_ref().is_none_or(|(known, _)| *known != first) {
            let (name, rest) = split(self.symbols.get(first)?.get(1..)?)?;
            let (is_counter, form) = rest.split_first()?;
            let kind = if *is_counter == 1 { MetricKind::Counter } else { MetricKind::Gauge };
            self.metric = Some((first, Metric { name: name.into(), kind, form: Reader(form).form().ok()? }));
        }

        self.labels.truncate(references.len());
        for (at, symbol) in references.enumerate() {
            let before = self.labels.get(at);
            if before.is_some_and(|(known, _)| *known == symbol) {
                continue;
            }

            let recent = self.recent.get_mut(symbol % RECENT_LABELS);
            let label = match recent.and_then(|slot| slot.take_if(|(known, _)| *known == symbol)) {
                Some((_, label)) => label,
                None => {
                    let (name, value) = split(self.symbols.get(symbol)?)?;
                    let shared = before.map(|(_, (name, _))| name).filter(|known| ***known == *name).cloned();
                    (shared.unwrap_or_else(|| name.into()), std::str::from_utf8(value).ok()?.into())
                }
            };

            match self.labels.get_mut(at) {
                Some(place) => {
                    let slot = place.0 % RECENT_LABELS;
                    self.recent.resize(RECENT_LABELS, None);
                    self.recent[slot] = Some(std::mem::replace(place, (symbol, label)));
                }
                None => self.labels.push((symbol, label)),
            }
        }

        let labels = Labels::reassemble(self.labels.iter().map(|(_, label)| label.clone()));
        Some(SeriesSpec { metric: self.metric.as_ref()?.1.clone(), labels })
    }
}

/// The hash that the filters use.
pub(crate) fn hash<T: Hash + ?Sized>(key: &T) -> u64 {
    let hash = HASHER.hash_one(key);
    // The hasher mixes too little for the filter to use every bit.
    (hash ^ hash >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// The word of a filter that a hash belongs to, and its bits there.
fn filter_bits(hash: u64, words: usize) -> (usize, u64) {
    let bits = (0..6).fold(0, |bits, at| bits | 1 << (hash >> (6 * at + 4) & 63));
    ((((hash >> 40) * words as u64) >> 24) as usize, bits)
}

/// Visits a series' symbols until `visit` returns `None`.
fn each_symbol(spec: &SeriesSpec, mut visit: impl FnMut(&[u8]) -> Option<()>) -> Option<()> {
    let mut symbol = Vec::with_capacity(128);
    symbol.push(0);
    symbol.extend_from_slice(spec.metric.name.as_bytes());
    symbol.extend([0, u8::from(spec.metric.kind == MetricKind::Counter)]);
    put_form(&mut symbol, spec.metric.form);
    visit(&symbol)?;

    spec.labels.iter().try_for_each(|(name, value)| {
        symbol.clear();
        for part in &[name.as_bytes(), &[0], value.as_bytes()] {
            symbol.extend_from_slice(part);
        }
        visit(&symbol)
    })
}

/// Splits a symbol at its first zero byte.
fn split(symbol: &[u8]) -> Option<(&str, &[u8])> {
    let (name, rest) = symbol.split_at_checked(symbol.iter().position(|byte| *byte == 0)?)?;
    Some((std::str::from_utf8(name).ok()?, rest.get(1..)?))
}
