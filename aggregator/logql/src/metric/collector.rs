//! Sorts the entries of a scan into the series and slices of a range aggregation.

use super::aggregation::{Operation, RangeAggregation};
use super::fold::{Partial, Position};
use super::windows::{Slice, SliceCache, Windows};
use crate::pipeline::classifier::Classifier;
use crate::pipeline::{HELPER_BYTES, Record, Scratch, helper_budget};
use hashlink::DefaultHashBuilder;
use quorate_common::model::label::Labels;
use quorate_logs::{
    Direction, Entry, Flow, Helper, Hints, Level, LogSource, Metadata, Rows, ScanStats, Visitor,
};
use quorate_promql::{Budget, Error, LabelSet, Overrun};
use std::collections::HashMap;

/// The memory of a series without its labels, and of one of its slices or kept values, with their containers.
const SERIES_BYTES: usize = 640;
const SLICE_BYTES: usize = 96;

#[derive(Default)]
pub(super) struct Series {
    pub labels: LabelSet,
    /// The index of each slice in `partials`.
    slices: HashMap<u32, u32, DefaultHashBuilder>,
    partials: Vec<(Slice, Partial)>,
    /// Every value, for a quantile. Positions would triple its memory.
    pub by_slice: HashMap<Slice, Vec<f64>, DefaultHashBuilder>,
    /// Every value, for a counter, which needs them in order.
    pub kept: Vec<(Position, f64)>,
    /// The results of the steps that earlier scans covered.
    pub values: Vec<Option<f64>>,
}

/// What the rows of one class add to the result.
#[derive(Clone, Copy)]
enum Outcome {
    Nothing,
    /// The same value each, to the series with this index.
    Constant(usize, f64),
    /// Their unwrapped field.
    Field(usize),
}

pub(super) struct Collector<'a, 'b> {
    table: Table<'a, 'b>,
    scratch: Scratch,
    classifier: Option<Classifier<Outcome>>,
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
        let pipeline = &aggregation.pipeline;
        let names = aggregation.used_names();
        let classifier = aggregation.classifier(names.as_deref());
        let (series, by_key, key, stream, by_level) = Default::default();
        let steps = windows.count;
        let slices = SliceCache::new(windows);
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
            classifier,
            stop_bytes: usize::MAX,
            failure: None,
        }
    }

    /// Collects the entries of some windows. The caller has emptied the series of the previous scan.
    pub(super) fn scan(&mut self, logs: &dyn LogSource, windows: Windows) -> Result<ScanStats, Error> {
        self.table.slices = SliceCache::new(windows);
        self.table.held = 0;

        let aggregation = self.table.aggregation;
        let mut helped = Ok((HashMap::default(), Vec::new()));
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
        let Some(slice) = table.slices.slice(entry.at_ns) else { return Ok(()) };
        let Some(mut record) = table.aggregation.pipeline.run(stream, entry, scratch) else { return Ok(()) };
        let Some(value) = table.aggregation.sample(&mut record) else { return Ok(()) };
        let index = table.series_of(stream, entry.level, &record)?;
        Ok(table.add(index, slice, &[(entry.at_ns, order)], value)?)
    }

    fn add_rows(&mut self, rows: &Rows<'_>) -> Result<(), Error> {
        let Collector { table, scratch, classifier: Some(classifier), .. } = self else { return Ok(()) };
        classifier.classify(rows);

        for (stream, run) in &rows.runs {
            let mut next = run.start;
            while next < run.end {
                let row = next;
                let class = classifier.classes[next];
                let at_ns = rows.positions[next].0;
                next += 1;

                let known = classifier.outcomes[class as usize];
                if matches!(known, Some(Outcome::Nothing)) || !rows.range.contains(&at_ns) {
                    continue;
                }

                // An error in an entry that no window has must not fail the query.
                let Some(slice) = table.slices.slice(at_ns) else { continue };
                let outcome = match known {
                    Some(outcome) => outcome,
                    None => {
                        let outcome = table.evaluate(stream, rows, row, classifier, scratch)?;
                        *classifier.outcomes[class as usize].insert(outcome)
                    }
                };

                let (index, value) = match outcome {
                    Outcome::Nothing => continue,
                    Outcome::Field(index) => (index, classifier.numbers[row]),
                    Outcome::Constant(index, value) => {
                        let times = table.slices.times();
                        let times = times.start.max(rows.range.start)..times.end.min(rows.range.end);
                        let rest = classifier.classes[next..run.end].iter().zip(&rows.positions[next..]);
                        next += rest.take_while(|(own, at)| **own == class && times.contains(&at.0)).count();
                        (index, value)
                    }
                };
                table.add(index, slice, &rows.positions[row..next], value)?;
            }
        }
        Ok(())
    }
}

impl Series {
    /// The slices in time order.
    pub(super) fn take_slices(&mut self) -> Vec<(Slice, Partial)> {
        self.slices = HashMap::default();
        self.partials.sort_unstable_by_key(|(slice, _)| *slice);
        std::mem::take(&mut self.partials)
    }
}

impl Table<'_, '_> {
    /// Runs the pipeline on the first row of a class.
    #[cold]
    fn evaluate(
        &mut self,
        stream: &Labels,
        rows: &Rows<'_>,
        row: usize,
        classifier: &Classifier<Outcome>,
        scratch: &mut Scratch,
    ) -> Result<Outcome, Error> {
        scratch.prepare(self.budget)?;
        let record = self.aggregation.pipeline.run_row(stream, rows, row, &classifier.projection, scratch);
        let Some(mut record) = record else { return Ok(Outcome::Nothing) };
        let Some(value) = self.aggregation.sample(&mut record) else { return Ok(Outcome::Nothing) };
        let index = self.series_of(stream, rows.levels[row], &record)?;
        let is_parsed =
            self.aggregation.unwrap.as_ref().is_some_and(|it| record.labels.stored(&it.label).is_none());
        Ok(if is_parsed && classifier.has_numbers() {
            Outcome::Field(index)
        } else {
            Outcome::Constant(index, value)
        })
    }

    /// Adds entries with the same series, slice and value.
    #[inline(always)]
    fn add(&mut self, index: usize, slice: Slice, positions: &[Position], value: f64) -> Result<(), Overrun> {
        if self.aggregation.needs_every_value() {
            self.hold(positions.len())?;
            let Series { by_slice, kept, .. } = &mut self.series[index];
            if matches!(self.aggregation.operation, Operation::Quantile(_)) {
                by_slice.entry(slice).or_default().extend(std::iter::repeat_n(value, positions.len()));
            } else {
                kept.extend(positions.iter().map(|position| (*position, value)));
            }
            return Ok(());
        }

        let Some(partial) = Partial::of_all(self.aggregation.operation, positions, value) else {
            return Ok(());
        };

        self.add_partial(index, slice, partial)
    }

    #[inline(always)]
    fn add_partial(&mut self, index: usize, slice: Slice, partial: Partial) -> Result<(), Overrun> {
        let Series { slices, partials, .. } = &mut self.series[index];
        // Neither end decreases with time, so their sum identifies a slice.
        let key = (slice.first + slice.last) as u32;
        if let Some(at) = slices.get(&key) {
            let (_, known) = &mut partials[*at as usize];
            *known = known.merge(partial);
            return Ok(());
        }
        slices.insert(key, partials.len() as u32);
        partials.push((slice, partial));
        self.hold(1)
    }

    /// Adds a series that a helper collected.
    fn merge(&mut self, key: String, mut series: Series) -> Result<(), Error> {
        let slices = series.take_slices();
        let kept = series.kept;
        self.key = key;
        let index = self.find_or_add()?;
        self.hold(kept.len())?;
        self.series[index].kept.extend(kept);

        for (slice, values) in series.by_slice {
            self.hold(values.len())?;
            self.series[index]
                .by_slice
                .entry(slice)
                .and_modify(|own| own.extend_from_slice(&values))
                .or_insert(values);
        }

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
            self.stream = stream.clone();
            self.by_level = Default::default();
        }

        if is_plain && let Some(index) = self.by_level[level as usize] {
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

        let index = self.series.len();
        let bytes = SERIES_BYTES + 2 * self.key.len();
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
        hints.rows = self.classifier.as_ref().map(|classifier| classifier.projection.clone());
        hints
    }

    fn rows(&mut self, rows: &Rows<'_>) -> Vec<usize> {
        if self.failure.is_none() {
            self.failure = self.add_rows(rows).err();
        }
        Vec::new()
    }
}
