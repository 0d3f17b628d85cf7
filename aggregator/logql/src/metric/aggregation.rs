//! Range aggregations such as `rate({job="a"}[5m])`, computed from unsorted entries.

use super::collector::{Collector, Series};
use super::fold::{self, Partial, Position};
use super::quantile;
use super::windows::{SliceCache, Windows};
use crate::pipeline::classifier::{Classifier, Usage};
use crate::pipeline::label_filter::LabelFilter;
use crate::pipeline::{ERROR, ERROR_DETAILS, EntryLabels, Pipeline, Record, Stage};
use crate::units::{Unit, seconds};
use quorate_common::model::label::Labels;
use quorate_logs::{LogSource, Metadata, ScanStats};
use quorate_promql::{Budget, Error, Grid, LabelSet};

/// A function that needs every value evaluates its steps in several scans of about this many lines.
const SCAN_LINES: u64 = if cfg!(test) { 16 } else { 500_000 };
/// Exceeds the warnings of a single scan.
const WARNINGS_MAX: usize = 30;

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
    pub has_helper: bool,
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
        let mut collector = Collector::new(self, windows, budget);
        let mut stats = ScanStats::default();
        let steps = self.steps_per_scan(logs, &windows);
        let mut first = 0;
        let last = loop {
            let part = windows.part(first, steps);
            stats.add(collector.scan(logs, part)?);
            stats.warnings.truncate(WARNINGS_MAX);
            if first + part.count >= windows.count {
                break part;
            }
            for series in collector.series().iter_mut() {
                self.finish(series, first, &part);
            }
            first += part.count;
        };

        let mut all = std::mem::take(collector.series());

        // Which thread found a series first must not decide the order of the result, or a tie in `topk`.
        all.sort_by(|left, right| left.labels.cmp(&right.labels));
        if self.operation == Operation::Absent {
            let mut series = all.pop().unwrap_or_default();
            series.labels = self.absent_labels();
            all.push(series);
        }

        let evaluated = all.into_iter().map(move |mut series| {
            self.finish(&mut series, first, &last);
            (series.labels, series.values)
        });
        Ok((evaluated, stats))
    }

    /// Whether it cannot summarize unsorted entries.
    pub(super) fn needs_every_value(&self) -> bool {
        matches!(self.operation, Operation::Quantile(_) | Operation::RateCounter)
    }

    pub(super) fn measures_lines(&self) -> bool {
        matches!(self.operation, Operation::Bytes | Operation::BytesRate)
    }

    fn steps_per_scan(&self, logs: &dyn LogSource, windows: &Windows) -> usize {
        if !self.needs_every_value() || windows.count <= windows.steps_per_range() {
            return windows.count;
        }
        // If the store cannot be read, the scan reports that.
        let is_selected = |labels: &Labels| self.pipeline.selector.matches(labels);
        let streams = logs.streams(&is_selected, windows.span()).unwrap_or_default();
        let scans = streams.iter().map(|stream| stream.lines).sum::<u64>().div_ceil(SCAN_LINES).max(1);
        // Consecutive scans overlap by one range, so shorter ones would read lines many times.
        windows.count.div_ceil(scans as usize).max(windows.steps_per_range())
    }

    /// The fields and metadata that affect the result; `None` for all.
    pub(super) fn used_names(&self) -> Option<Vec<String>> {
        let Some(Grouping::By(names)) = &self.grouping else { return self.pipeline.used_names(None) };
        let mut read: Vec<&str> = names.iter().map(String::as_str).collect();
        if let Some(Unwrap { label, filters, .. }) = &self.unwrap {
            read.extend(filters.iter().flat_map(LabelFilter::names).chain([label.as_str()]));
        }
        self.pipeline.used_names(Some(read))
    }

    /// Takes the result of `used_names`. `None` if it needs the lines.
    pub(super) fn classifier<T: Clone>(&self, names: Option<&[String]>) -> Option<Classifier<T>> {
        let projection = self.pipeline.projection(names)?;
        if self.measures_lines() {
            return None;
        }

        let usage = |name: &str| match (&self.grouping, &self.unwrap) {
            (Some(Grouping::By(names)), _) if names.iter().any(|own| own == name) => Usage::Text,
            (_, Some(unwrap)) if unwrap.label == name => Usage::Number(unwrap.unit),
            (Some(Grouping::By(_)), _) => Usage::Nothing,
            _ => Usage::Text,
        };
        let after = self.unwrap.as_ref().map(|unwrap| unwrap.filters.as_slice()).unwrap_or_default();
        Some(Classifier::new(&self.pipeline, projection, after, usage))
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
    pub(super) fn sample(&self, record: &mut Record<'_>) -> Option<f64> {
        let Some(Unwrap { label, unit, filters }) = &self.unwrap else {
            return Some(if self.measures_lines() { record.line.len() as f64 } else { 1.0 });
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
    pub(super) fn check(&self, labels: &EntryLabels<'_>) -> Result<(), Error> {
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
    pub(super) fn write_key(&self, labels: &EntryLabels<'_>, key: &mut String) {
        key.clear();
        let mut add = |name: &str, value: &str| {
            if self.keeps_empty_labels || !value.is_empty() {
                Metadata::append(key, name, value);
            }
        };

        let omitted = match &self.grouping {
            Some(Grouping::By(names)) => {
                for name in names {
                    if let Some(value) = labels.get(name) {
                        add(name, value);
                    }
                }
                return;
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

    /// Turns what a scan collected into the values of its windows, which begin at step `first`.
    fn finish(&self, series: &mut Series, first: usize, windows: &Windows) {
        let slices = series.take_slices();
        let mut kept = std::mem::take(&mut series.kept);
        let mut cache = SliceCache::new(*windows);
        let values = match self.operation {
            Operation::Quantile(quantile) => quantile::slide(
                quantile,
                std::mem::take(&mut series.by_slice).into_iter().collect(),
                windows.count,
            ),
            operation => {
                kept.sort_unstable_by_key(|(position, _)| *position);
                let single = |(at, value): (Position, f64)| {
                    Some((cache.slice(at.0)?, Partial::of(operation, at, value)))
                };
                let slices: Vec<_> = slices.into_iter().chain(kept.into_iter().filter_map(single)).collect();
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

        series.values.resize(first, None);
        series.values.extend(values.into_iter().map(convert));
    }
}
