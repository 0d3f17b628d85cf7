//! Range aggregations such as `rate({job="a"}[5m])`, computed in one pass over unsorted entries.

use super::fold::{self, Partial, Position};
use super::quantile;
use super::windows::{Slice, Windows};
use crate::pipeline::label_filter::LabelFilter;
use crate::pipeline::{ERROR, ERROR_DETAILS, EntryLabels, Pipeline, Record, Scratch, Stage};
use crate::units::{Unit, seconds};
use quorate_common::model::label::Labels;
use quorate_logs::{Direction, Entry, Flow, Level, LogSource, Metadata, ScanStats, Visitor};
use quorate_promql::{Budget, Error, Grid, LabelSet, Overrun};
use std::collections::{BTreeMap, HashMap};

/// The memory of a series without its labels, and of one of its slices or kept values, with their containers.
const SERIES_BYTES: usize = 640;
const SLICE_BYTES: usize = 96;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Operation {
    Count,
    Rate,
    Bytes,
    BytesRate,
    Absent,
    RateCounter,
    Sum,
    Avg,
    Min,
    Max,
    First,
    Last,
    Stdvar,
    Stddev,
    Quantile(f64),
}

/// The labels that identify a series. The names are sorted.
#[derive(Clone, Debug)]
pub(crate) enum Grouping {
    By(Vec<String>),
    Without(Vec<String>),
}

/// `| unwrap` and the filters after it.
#[derive(Clone, Debug)]
pub(crate) struct Unwrap {
    pub label: String,
    pub unit: Unit,
    pub filters: Vec<LabelFilter>,
}

#[derive(Clone, Debug)]
pub(crate) struct RangeAggregation {
    pub operation: Operation,
    pub pipeline: Pipeline,
    pub unwrap: Option<Unwrap>,
    pub range_ns: i64,
    pub offset_ns: i64,
    pub grouping: Option<Grouping>,
    /// Whether a label with an empty value differs from a missing one, as in Loki.
    pub keeps_empty_labels: bool,
}

/// A series' labels and its value at each step.
type Evaluated = (LabelSet, Vec<Option<f64>>);

impl RangeAggregation {
    /// Adopts the grouping of the vector aggregation around it, if that gives the same result with fewer series.
    pub(crate) fn push_down(&mut self, aggregator: &str, grouping: Grouping) {
        use Operation::{Bytes, BytesRate, Count, Max, Min, Rate, Sum};
        let is_same = matches!(
            (aggregator, self.operation),
            ("sum", Count | Rate | Bytes | BytesRate | Sum) | ("min", Min) | ("max", Max)
        );
        if is_same && self.grouping.is_none() {
            self.group(grouping);
        }
    }

    pub(crate) fn group(&mut self, grouping: Grouping) {
        // As in Loki, parsers do not run, and so cannot fail, if nothing reads a label.
        let stages = &mut self.pipeline.stages;
        let ignores_labels = |stage: &Stage| {
            stage.only_extracts() || matches!(stage, Stage::LineFilter(_) | Stage::Decolorize)
        };
        if matches!(&grouping, Grouping::By(names) if names.is_empty())
            && self.unwrap.is_none()
            && stages.iter().all(ignores_labels)
        {
            stages.retain(|stage| !stage.only_extracts());
        }
        self.grouping = Some(grouping);
    }

    /// The series, each computed when it is needed.
    pub(crate) fn evaluate<'a>(
        &'a self,
        logs: &dyn LogSource,
        grid: Grid,
        budget: &mut Budget<'_>,
    ) -> Result<(impl Iterator<Item = Evaluated> + use<'a>, ScanStats), Error> {
        let windows = Windows::new(grid, self.range_ns, self.offset_ns);
        let mut collector = Collector {
            aggregation: self,
            windows,
            budget,
            table: Table::default(),
            scratch: Scratch::new(&self.pipeline),
            failure: None,
        };
        let stats = self.pipeline.scan(logs, windows.span(), Direction::Forward, &mut collector)?;
        collector.failure.map_or(Ok(()), Err)?;
        let mut all = collector.table.series;
        if self.operation == Operation::Absent {
            let series = all.pop().unwrap_or_default();
            all.push(Series { labels: self.absent_labels(), ..series });
        }
        Ok((all.into_iter().map(move |series| self.finish(series, &windows)), stats))
    }

    /// The labels that the selector fixes.
    fn absent_labels(&self) -> LabelSet {
        let matchers = &self.pipeline.selector.matchers;
        let is_single = |name: &str| matchers.iter().filter(|other| other.name == name).count() == 1;
        let fixed =
            matchers.iter().filter(|one| one.regex.is_none() && !one.is_negated && is_single(&one.name));
        LabelSet::new(fixed.map(|matcher| (&matcher.name, &matcher.value)))
    }

    /// The value of an entry that passed the pipeline; `None` if it has none.
    fn sample(&self, record: &mut Record<'_>) -> Option<f64> {
        let Some(Unwrap { label, unit, filters }) = &self.unwrap else {
            let is_size = matches!(self.operation, Operation::Bytes | Operation::BytesRate);
            return Some(if is_size { record.line.len() as f64 } else { 1.0 });
        };
        let labels = &mut record.labels;
        let value =
            unit.parse(labels.get(label).filter(|text| !text.is_empty())?).unwrap_or_else(|details| {
                labels.fail("SampleExtractionErr", &format!("label {label}: {details}"));
                0.0
            });
        filters.iter().all(|filter| filter.apply(labels)).then_some(value)
    }

    /// Fails on a pipeline error, unless the query asks for errors.
    fn check(&self, labels: &EntryLabels<'_>) -> Result<(), Error> {
        let Some(kind) = labels.error() else { return Ok(()) };
        let is_grouped =
            matches!(&self.grouping, Some(Grouping::By(names)) if names.iter().any(|name| name == ERROR));
        if labels.is_error_expected || is_grouped {
            return Ok(());
        }
        let details = labels
            .get(ERROR_DETAILS)
            .map(|details| format!(" ({})", details.replace(char::is_control, " ")))
            .unwrap_or_default();
        let series = LabelSet::new(labels.sorted()).without(ERROR).without(ERROR_DETAILS).to_string();
        Error::data(format!(
            "pipeline error: '{kind}'{details} for series: '{series:.500}'. \
             Skip lines with errors by adding | __error__=\"\" after the failing stage, \
             or only those with this error by adding | __error__!=\"{kind}\""
        ))
    }

    /// Encodes the labels of an entry's series.
    fn write_key(&self, labels: &EntryLabels<'_>, key: &mut String) {
        key.clear();
        let mut add = |name: &str, value: &str| {
            if self.keeps_empty_labels || !value.is_empty() {
                Metadata::append(key, name, value);
            }
        };
        let omitted = match &self.grouping {
            Some(Grouping::By(names)) => {
                return names
                    .iter()
                    .for_each(|name| labels.get(name).into_iter().for_each(|value| add(name, value)));
            }
            Some(Grouping::Without(names)) => names.as_slice(),
            None => &[],
        };
        let unwrapped = self.unwrap.as_ref().map(|unwrap| &unwrap.label);
        for (name, value) in labels.sorted() {
            if !omitted.iter().chain(unwrapped).any(|omitted| *omitted == name) {
                add(&name, value);
            }
        }
    }

    fn finish(&self, Series { labels, slices, mut kept }: Series, windows: &Windows) -> Evaluated {
        kept.sort_unstable_by_key(|(position, _)| *position);
        let in_slices =
            kept.into_iter().filter_map(|(at, value)| Some((windows.overlapping(at.0, at.0)?, at, value)));
        let values = match self.operation {
            Operation::Quantile(quantile) => {
                let values: Vec<_> = in_slices.map(|(slice, _, value)| (slice, value)).collect();
                quantile::slide(quantile, &values, windows.count)
            }
            operation => {
                let singles = in_slices.map(|(slice, at, value)| (slice, Partial::of(operation, at, value)));
                let slices: Vec<_> = slices.into_iter().chain(singles).collect();
                fold::slide(&slices, windows.count)
                    .enumerate()
                    .map(|(window, partial)| Some(partial?.value(windows.bounds(window))))
                    .collect()
            }
        };
        let convert = |value: Option<f64>| match self.operation {
            Operation::Absent => value.is_none().then_some(1.0),
            Operation::Rate | Operation::BytesRate | Operation::RateCounter => {
                Some(value? / seconds(self.range_ns))
            }
            Operation::Stddev => value.map(f64::sqrt),
            _ => value,
        };
        (labels, values.into_iter().map(convert).collect())
    }
}

#[derive(Default)]
struct Series {
    labels: LabelSet,
    slices: BTreeMap<Slice, Partial>,
    /// Every value, for the functions that cannot summarize unsorted entries.
    kept: Vec<(Position, f64)>,
}

#[derive(Default)]
struct Table {
    series: Vec<Series>,
    by_key: HashMap<String, usize>,
    key: String,
    /// The latest stream, and the series of its entries that have no labels of their own, by level.
    stream: Labels,
    by_level: [Option<usize>; Level::ALL.len()],
}

impl Table {
    /// The index of the series whose labels are in `self.key`.
    fn find_or_add(&mut self, steps: usize, budget: &mut Budget<'_>) -> Result<usize, Error> {
        if let Some(index) = self.by_key.get(&self.key) {
            return Ok(*index);
        }
        let index = self.series.len();
        budget.grow(index, steps, SERIES_BYTES + 2 * self.key.len()).map_err(|overrun| match overrun {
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

struct Collector<'a, 'b> {
    aggregation: &'a RangeAggregation,
    windows: Windows,
    budget: &'a mut Budget<'b>,
    table: Table,
    scratch: Scratch,
    failure: Option<Error>,
}

impl Collector<'_, '_> {
    fn add(&mut self, stream: &Labels, order: u64, entry: Entry<'_>) -> Result<(), Error> {
        let Collector { aggregation, windows, budget, table, scratch, .. } = self;
        scratch.prepare(budget)?;
        let Some(slice) = windows.overlapping(entry.at_ns, entry.at_ns) else { return Ok(()) };
        let Some(mut record) = aggregation.pipeline.run(stream, entry, scratch) else { return Ok(()) };
        let Some(value) = aggregation.sample(&mut record) else { return Ok(()) };
        let is_plain = record.labels.is_plain();
        if is_plain && table.stream != *stream {
            (table.stream, table.by_level) = (stream.clone(), Default::default());
        }
        let index = match table.by_level[entry.level as usize].filter(|_| is_plain) {
            Some(index) => index,
            None => {
                aggregation.check(&record.labels)?;
                aggregation.write_key(&record.labels, &mut table.key);
                table.find_or_add(windows.count, budget)?
            }
        };
        if is_plain {
            table.by_level[entry.level as usize] = Some(index);
        }
        let (series, position) = (&mut table.series[index], (entry.at_ns, order));
        if matches!(aggregation.operation, Operation::Quantile(_) | Operation::RateCounter) {
            budget.take(SLICE_BYTES)?;
            series.kept.push((position, value));
            return Ok(());
        }
        let partial = Partial::of(aggregation.operation, position, value);
        match series.slices.get_mut(&slice) {
            Some(known) => *known = known.merge(partial),
            None => {
                budget.take(SLICE_BYTES)?;
                series.slices.insert(slice, partial);
            }
        }
        Ok(())
    }
}

impl Visitor for Collector<'_, '_> {
    fn before(&mut self, min_ns: i64, max_ns: i64) -> Flow {
        self.failure = self.failure.take().or_else(|| self.budget.check().err().map(Error::from));
        match (&self.failure, self.windows.overlapping(min_ns, max_ns)) {
            (Some(_), _) => Flow::Stop,
            (None, Some(_)) => Flow::Read,
            (None, None) => Flow::Skip,
        }
    }

    fn entry(&mut self, labels: &Labels, order: u64, entry: Entry<'_>) {
        if self.failure.is_none() {
            self.failure = self.add(labels, order, entry).err();
        }
    }
}
