//! Sorts the entries of a scan into the series and slices of a range aggregation.

use super::aggregation::RangeAggregation;
use super::fold::{Partial, Position};
use super::windows::{Slice, SliceCache, Windows};
use crate::pipeline::{HELPER_BYTES, Record, Scratch, helper_budget};
use hashlink::DefaultHashBuilder;
use quorate_common::model::label::Labels;
use quorate_logs::{
    Direction, Entry, Flow, Group, Helper, Hints, Level, LogSource, Metadata, Projection, ScanStats, Visitor,
};
use quorate_promql::{Budget, Error, LabelSet, Overrun};
use std::collections::{BTreeMap, HashMap};

/// The memory of a series without its labels, and of one of its slices or kept values, with their containers.
const SERIES_BYTES: usize = 640;
const SLICE_BYTES: usize = 96;

#[derive(Default)]
pub(super) struct Series {
    pub labels: LabelSet,
    slices: BTreeMap<Slice, Partial>,
    /// The slice of the latest entry, which the next one is probably in too. It is not in `slices`.
    latest: Option<(Slice, Partial)>,
    /// Every value, for the functions that cannot summarize unsorted entries.
    pub kept: Vec<(Position, f64)>,
    /// The results of the steps that earlier scans covered.
    pub values: Vec<Option<f64>>,
}

pub(super) struct Collector<'a, 'b> {
    table: Table<'a, 'b>,
    scratch: Scratch,
    projection: Option<Projection>,
    /// It takes no further chunk once it holds this much.
    stop_bytes: usize,
    failure: Option<Error>,
}

struct Table<'a, 'b> {
    aggregation: &'a RangeAggregation,
    budget: &'a mut Budget<'b>,
    /// The steps of the whole query.
    steps: usize,
    /// The windows of the current scan.
    slices: SliceCache,
    series: Vec<Series>,
    by_key: HashMap<String, usize, DefaultHashBuilder>,
    key: String,
    /// The latest stream, and the series of its entries that have no labels of their own, by level.
    stream: Labels,
    by_level: [Option<usize>; Level::ALL.len()],
    /// The slices and values that the current scan holds, and the most that any scan held.
    held: usize,
    charged: usize,
    series_bytes: usize,
}

impl<'a, 'b> Collector<'a, 'b> {
    pub(super) fn new(
        aggregation: &'a RangeAggregation,
        windows: Windows,
        budget: &'a mut Budget<'b>,
    ) -> Self {
        let (pipeline, names) = (&aggregation.pipeline, aggregation.used_names());
        let projection = pipeline.projection(names.as_deref()).filter(|_| !aggregation.measures_lines());
        let (series, by_key, key, stream, by_level) = Default::default();
        let (steps, slices) = (windows.count, SliceCache::new(windows));
        let table = Table {
            aggregation,
            budget,
            steps,
            slices,
            series,
            by_key,
            key,
            stream,
            by_level,
            held: 0,
            charged: 0,
            series_bytes: 0,
        };
        Collector {
            table,
            scratch: Scratch::new(pipeline).extracting(names),
            projection,
            stop_bytes: usize::MAX,
            failure: None,
        }
    }

    /// Collects the entries of some windows. The caller has emptied the series of the previous scan.
    pub(super) fn scan(&mut self, logs: &dyn LogSource, windows: Windows) -> Result<ScanStats, Error> {
        (self.table.slices, self.table.held) = (SliceCache::new(windows), 0);
        let (aggregation, mut helped) = (self.table.aggregation, Ok((HashMap::default(), Vec::new())));
        let mut helper = |scan: &mut dyn FnMut(&mut dyn Visitor)| {
            let budget = &mut helper_budget();
            let mut collector =
                Collector { stop_bytes: HELPER_BYTES, ..Collector::new(aggregation, windows, budget) };
            // The steps take memory only after the merge.
            collector.table.steps = 0;
            scan(&mut collector);
            helped = collector.failure.map_or(Ok((collector.table.by_key, collector.table.series)), Err);
        };
        let helper: Option<Helper<'_>> = if aggregation.has_helper { Some(&mut helper) } else { None };
        let stats = aggregation.pipeline.scan(logs, windows.span(), Direction::Forward, self, helper)?;
        self.failure.take().map_or(Ok(()), Err)?;
        let (keys, mut all) = helped?;
        for (key, index) in keys {
            self.table.merge(key, std::mem::take(&mut all[index]))?;
        }
        Ok(stats)
    }

    /// The result of the scans so far.
    pub(super) fn series(&mut self) -> &mut Vec<Series> {
        &mut self.table.series
    }

    fn add_entry(&mut self, stream: &Labels, order: u64, entry: Entry<'_>) -> Result<(), Error> {
        let Collector { table, scratch, .. } = self;
        scratch.prepare(table.budget)?;
        if table.slices.slice(entry.at_ns).is_none() {
            return Ok(());
        }
        let Some(record) = table.aggregation.pipeline.run(stream, entry, scratch) else { return Ok(()) };
        table.add(stream, entry.level, record, &[(entry.at_ns, order)])
    }

    fn add_group(&mut self, stream: &Labels, group: &Group<'_>) -> Result<(), Error> {
        let Collector { table, scratch, projection: Some(projection), .. } = self else { return Ok(()) };
        scratch.prepare(table.budget)?;
        // An error in an entry that no window has must not fail the query.
        if group.positions.iter().all(|(at_ns, _)| table.slices.slice(*at_ns).is_none()) {
            return Ok(());
        }
        let record = table.aggregation.pipeline.run_group(stream, group, projection, scratch);
        record.map_or(Ok(()), |record| table.add(stream, group.level, record, group.positions))
    }
}

impl Series {
    pub(super) fn take_slices(&mut self) -> BTreeMap<Slice, Partial> {
        self.slices.extend(self.latest.take());
        std::mem::take(&mut self.slices)
    }
}

impl Table<'_, '_> {
    /// Adds entries for which the pipeline gave the same record.
    fn add(
        &mut self,
        stream: &Labels,
        level: Level,
        mut record: Record<'_>,
        mut positions: &[Position],
    ) -> Result<(), Error> {
        let Some(value) = self.aggregation.sample(&mut record) else { return Ok(()) };
        let (index, operation) = (self.series_of(stream, level, &record)?, self.aggregation.operation);
        while let Some((first, rest)) = positions.split_first() {
            let slice = self.slices.slice(first.0);
            let others = rest.iter().take_while(|(at_ns, _)| self.slices.slice(*at_ns) == slice).count();
            let in_slice;
            (in_slice, positions) = positions.split_at(1 + others);
            let Some(slice) = slice else { continue };
            if self.aggregation.needs_every_value() {
                self.hold(in_slice.len())?;
                self.series[index].kept.extend(in_slice.iter().map(|position| (*position, value)));
                continue;
            }
            Partial::of_all(operation, in_slice, value)
                .map_or(Ok(()), |partial| self.add_partial(index, slice, partial))?;
        }
        Ok(())
    }

    fn add_partial(&mut self, index: usize, slice: Slice, partial: Partial) -> Result<(), Overrun> {
        let series = &mut self.series[index];
        if let Some((_, known)) = series.latest.as_mut().filter(|(own, _)| *own == slice) {
            *known = known.merge(partial);
            return Ok(());
        }
        series.slices.extend(series.latest.take());
        let known = series.slices.remove(&slice);
        series.latest = Some((slice, known.map_or(partial, |known| known.merge(partial))));
        self.hold(known.is_none().into())
    }

    /// Adds a series that a helper collected.
    fn merge(&mut self, key: String, mut series: Series) -> Result<(), Error> {
        let (slices, kept) = (series.take_slices(), series.kept);
        self.key = key;
        let index = self.find_or_add()?;
        self.hold(kept.len())?;
        self.series[index].kept.extend(kept);
        Ok(slices.into_iter().try_for_each(|(slice, partial)| self.add_partial(index, slice, partial))?)
    }

    fn hold(&mut self, items: usize) -> Result<(), Overrun> {
        self.held += items;
        let more = self.held.saturating_sub(self.charged);
        self.charged += more;
        if more > 0 { self.budget.take(more * SLICE_BYTES) } else { Ok(()) }
    }

    fn series_of(&mut self, stream: &Labels, level: Level, record: &Record<'_>) -> Result<usize, Error> {
        let is_plain = record.labels.is_plain();
        if is_plain && self.stream != *stream {
            (self.stream, self.by_level) = (stream.clone(), Default::default());
        }
        if let Some(index) = self.by_level[level as usize].filter(|_| is_plain) {
            return Ok(index);
        }
        self.aggregation.check(&record.labels)?;
        self.aggregation.write_key(&record.labels, &mut self.key);
        let index = self.find_or_add()?;
        if is_plain {
            self.by_level[level as usize] = Some(index);
        }
        Ok(index)
    }

    /// The index of the series whose labels are in `self.key`.
    fn find_or_add(&mut self) -> Result<usize, Error> {
        if let Some(index) = self.by_key.get(&self.key) {
            return Ok(*index);
        }
        let (index, bytes) = (self.series.len(), SERIES_BYTES + 2 * self.key.len());
        self.series_bytes += bytes;
        self.budget.grow(index, self.steps, bytes).map_err(|overrun| match overrun {
            Overrun::Series(..) | Overrun::Samples(_) | Overrun::Bytes(_) => Error::Evaluate(format!(
                "maximum number of series ({index}) reached for a single query; each distinct set of labels, \
                 including parsed ones, is a series. Aggregate with sum by (...), or add | keep with the labels you need"
            )),
            other => other.into(),
        })?;
        self.series
            .push(Series { labels: LabelSet::of_sorted(Metadata(&self.key).iter()), ..Series::default() });
        self.by_key.insert(self.key.clone(), index);
        Ok(index)
    }
}

impl Visitor for Collector<'_, '_> {
    fn before(&mut self, min_ns: i64, max_ns: i64) -> Flow {
        self.failure = self.failure.take().or_else(|| self.table.budget.check().err().map(Error::from));
        match (&self.failure, self.table.slices.windows.overlapping(min_ns, max_ns)) {
            (Some(_), _) => Flow::Stop,
            _ if self.table.series_bytes + self.table.held * SLICE_BYTES > self.stop_bytes => Flow::Stop,
            (None, Some(_)) => Flow::Read,
            (None, None) => Flow::Skip,
        }
    }

    fn entry(&mut self, labels: &Labels, order: u64, entry: Entry<'_>) {
        if self.failure.is_none() {
            self.failure = self.add_entry(labels, order, entry).err();
        }
    }

    fn hints(&self) -> Hints {
        let mut hints = self.table.aggregation.pipeline.hints();
        hints.projection.clone_from(&self.projection);
        hints
    }

    fn group(&mut self, labels: &Labels, group: Group<'_>) {
        if self.failure.is_none() {
            self.failure = self.add_group(labels, &group).err();
        }
    }
}
