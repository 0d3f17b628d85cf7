//! Range vector functions: one pass over each series, with one window per step.

mod batch_rate;
mod native;
mod over_time;
mod rate;
mod sliding_window;
mod summary;
mod trend;

use crate::annotations::{Notes, of_metric};
use crate::budget::Budget;
use crate::cell::{ABSENT, is_absent, is_float, is_histogram, number};
use crate::error::Error;
use crate::evaluate::{Evaluator, on_step};
use crate::grid::Grid;
use crate::matrix::{Matrix, Series};
use crate::parse::bare;
use crate::reduction::{Kind, Reduction};
use crate::select::{View, ms_of};
use crate::window::{Columns, Floats, Range, Ranges, Samples, Window};
use batch_rate::Growth;
use native::HistogramContext;
use promql_parser::parser::{Expr, MatrixSelector};
pub use rate::SampleExtent;
pub(crate) use rate::per_second;
use sliding_window::Slide;

/// How a function treats native histograms in a window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mix {
    /// Like floats.
    Counted,
    /// Ignored, with an annotation.
    Ignored,
    /// A window with both floats and histograms has no result, and adds a warning.
    Refused,
    /// Like `Refused`, but only the last two samples matter.
    RefusedLast,
}

/// Computes a value from a window and the parameters at its step.
type Function = fn(&Window<'_>, &[f64]) -> f64;
/// Computes a value from a window with native histograms.
type NativeFunction = fn(&Window<'_>, &mut HistogramContext<'_, '_>) -> f64;

/// The implementation of a range function.
struct Kernel {
    mix: Mix,
    /// Whether the result keeps the metric name.
    keeps_name: bool,
    /// The implementation for floats.
    function: Function,
    /// The implementation for native histograms, if it differs.
    native: Option<NativeFunction>,
}

fn kernel(name: &str) -> Option<Kernel> {
    use Mix::{Counted, Ignored, Refused, RefusedLast};
    let (mix, function): (Mix, Function) = match name {
        "rate" => (Refused, rate::rate),
        "increase" => (Refused, rate::increase),
        "delta" => (Refused, rate::delta),
        "irate" => (RefusedLast, rate::irate),
        "idelta" => (RefusedLast, rate::idelta),
        "changes" => (Counted, rate::changes),
        "resets" => (Counted, rate::resets),
        "deriv" => (Ignored, trend::deriv),
        "predict_linear" => (Ignored, trend::predict_linear),
        "double_exponential_smoothing" => (Ignored, trend::smooth),
        "sum_over_time" => (Refused, over_time::sum),
        "avg_over_time" => (Refused, over_time::mean),
        "min_over_time" => (Ignored, over_time::min),
        "max_over_time" => (Ignored, over_time::max),
        "stddev_over_time" => (Ignored, over_time::deviation),
        "stdvar_over_time" => (Ignored, over_time::variance),
        "mad_over_time" => (Ignored, over_time::absolute_deviation),
        "quantile_over_time" => (Ignored, over_time::quantile),
        "count_over_time" => (Counted, |window, _| window.values.len() as f64),
        "present_over_time" => (Counted, |_, _| 1.0),
        "last_over_time" => (Counted, |window, _| window.values.last().copied().unwrap_or(ABSENT)),
        "first_over_time" => (Counted, |window, _| window.values.first().copied().unwrap_or(ABSENT)),
        "ts_of_last_over_time" => (Counted, |window, _| over_time::seconds(window.times.last())),
        "ts_of_first_over_time" => (Counted, |window, _| over_time::seconds(window.times.first())),
        "ts_of_min_over_time" => (Ignored, over_time::time_of_min),
        "ts_of_max_over_time" => (Ignored, over_time::time_of_max),
        _ => return None,
    };

    let keeps_name = matches!(name, "last_over_time" | "first_over_time");
    Some(Kernel { mix, keeps_name, function, native: native_function(name) })
}

/// Whether a range function drops the metric name; `None` if there is no such function.
pub(crate) fn drops_name(name: &str) -> Option<bool> {
    kernel(name).map(|kernel| !kernel.keeps_name)
}

/// The position of a range function's range. A quantile comes before it, other parameters after it.
pub(crate) fn range_position(name: &str) -> usize {
    usize::from(name == "quantile_over_time")
}

/// Applies a range function to a single window of floats.
pub(crate) fn once(name: &str, window: &Window<'_>) -> f64 {
    let Some(kernel) = kernel(name) else { return ABSENT };
    if window.values.is_empty() {
        return ABSENT;
    }

    let value = match Slide::of(name) {
        Some(mut slide) => slide.value(window, &[]),
        None => (kernel.function)(window, &[]),
    };
    if is_float(value) { number(value) } else { value }
}

fn native_function(name: &str) -> Option<NativeFunction> {
    Some(match name {
        "rate" => native::rate,
        "increase" => native::increase,
        "delta" => native::delta,
        "irate" => native::irate,
        "idelta" => native::idelta,
        "changes" => native::changes,
        "resets" => native::resets,
        "sum_over_time" => native::sum,
        "avg_over_time" => native::mean,
        _ => return None,
    })
}

impl Evaluator<'_, '_> {
    /// Evaluates a range function.
    pub(super) fn range_function(
        &mut self,
        expr: &Expr,
        name: &str,
        args: &[&Expr],
        grid: Grid,
    ) -> Result<Matrix, Error> {
        let Some(kernel) = kernel(name) else { return Err(Error::Unsupported(format!("function {name}"))) };
        let range_at = range_position(name);
        let Some(range) = args.get(range_at) else { return Error::data(format!("{name}: missing argument")) };
        if matches!(bare(range), Expr::Subquery(_))
            && let Some(matrix) = self.folded(expr, None, grid)?
        {
            return Ok(matrix);
        }

        let others = args.iter().enumerate().filter(|(at, _)| *at != range_at);
        let parameters = others.map(|(_, arg)| self.eval_scalar(arg, grid)).collect::<Result<Vec<_>, _>>()?;
        let place = self.query.spans().argument(expr, range_at).to_owned();
        if let Expr::MatrixSelector(MatrixSelector { vs, range }) = bare(range) {
            let view = View::new(vs.at.as_ref(), vs.offset.as_ref(), self.whole());
            let kind = Kind::Function(name, &parameters);
            let narrowing = &self.narrowing(vs);
            let reduction = Reduction { kind, view, grid, back_ms: ms_of(*range), narrowing };
            if let Some(mut matrix) = self.reduced(vs, &reduction)? {
                self.check_parameters(expr, name, &parameters, !matrix.is_empty())?;
                for series in &mut matrix {
                    series.drops_name = !kernel.keeps_name;
                }
                for series in &matrix {
                    self.doubt_counter(name, series.labels.name(), &place);
                }
                return Ok(matrix);
            }
        }

        let mut ranges = self.eval_ranges(range, grid, name)?;
        self.check_parameters(expr, name, &parameters, !ranges.series.is_empty())?;
        self.budget.make(ranges.series.len(), grid.count)?;

        let mut matrix = Vec::with_capacity(ranges.series.len());
        let mut room = RangeScratch::of(name, ranges.range_ms);
        let mut samples = Samples::default();
        for Range { labels, drops_name, run } in std::mem::take(&mut ranges.series) {
            self.budget.check()?;
            let metric = labels.name();
            let samples = samples.load(&run);
            let mut context =
                HistogramContext { pool: &mut self.pool, notes: &mut self.notes, metric, place: &place };

            let of =
                Place { ranges: &ranges, samples: samples.into(), parameters: &parameters, grid, skipped: 0 };
            let (values, mixed) = kernel.apply(of, &mut room, Some(&mut context), self.budget)?;
            self.pay()?;

            if mixed {
                kernel.annotate(&mut self.notes, metric, &place);
            }

            if values.iter().any(|value| !is_absent(*value)) {
                if !samples.has_histograms {
                    self.doubt_counter(name, metric, &place);
                }
                matrix.push(Series { labels, drops_name: drops_name || !kernel.keeps_name, values });
            }
        }
        Ok(matrix)
    }

    /// Adds an annotation if a metric used as a counter is not named like one.
    pub(super) fn doubt_counter(&mut self, function: &str, name: &str, place: &str) {
        let is_counter = ["_total", "_sum", "_count", "_bucket"].iter().any(|end| name.ends_with(end));
        if matches!(function, "rate" | "increase") && !name.is_empty() && !is_counter {
            let text = "metric might not be a counter, name does not end in _total/_sum/_count/_bucket:";
            self.notes.inform(format!("{text} {name:?}"), place);
        }
    }

    /// Fails or warns if a range function has series and an invalid parameter.
    pub(super) fn check_parameters(
        &mut self,
        expr: &Expr,
        name: &str,
        parameters: &[Vec<f64>],
        has_series: bool,
    ) -> Result<(), Error> {
        if !has_series {
            return Ok(());
        }
        match (name, parameters) {
            ("quantile_over_time", [quantiles]) => {
                self.doubt_quantiles(expr, quantiles);
                Ok(())
            }
            ("double_exponential_smoothing", [smoothing, trend]) => {
                check_factor("smoothing", "sf", smoothing)?;
                check_factor("trend", "tf", trend)
            }
            _ => Ok(()),
        }
    }

    /// Warns about quantiles outside 0 to 1 in the first argument.
    pub(super) fn doubt_quantiles(&mut self, expr: &Expr, quantiles: &[f64]) {
        for quantile in quantiles.iter().filter(|quantile| !(0.0..=1.0).contains(*quantile)) {
            let value = crate::number::text_of(*quantile);
            let place = self.query.spans().argument(expr, 0);
            self.notes.warn(format!("quantile value should be between 0 and 1, got {value}"), place);
        }
    }
}

fn check_factor(kind: &str, short: &str, values: &[f64]) -> Result<(), Error> {
    match values.iter().find(|value| !(**value > 0.0 && **value < 1.0)) {
        Some(value) => {
            Error::data(format!("invalid {kind} factor. Expected: 0 < {short} < 1, got: {value:.6}"))
        }
        None => Ok(()),
    }
}

/// The input of a range function for one series.
#[derive(Clone, Copy)]
struct Place<'a> {
    ranges: &'a Ranges,
    samples: Columns<'a>,
    parameters: &'a [Vec<f64>],
    grid: Grid,
    /// The steps of the parameters that precede the grid.
    skipped: usize,
}

/// Scratch space reused across series.
struct RangeScratch {
    floats: Floats,
    growth: Option<Growth>,
    slide: Option<Slide>,
    /// The parameters on one step.
    on_this: Vec<f64>,
}

impl RangeScratch {
    fn of(name: &str, range_ms: i64) -> RangeScratch {
        let growth = Growth::of(name, range_ms);
        let slide = Slide::of(name);
        RangeScratch { floats: Floats::default(), growth, slide, on_this: Vec::new() }
    }
}

/// A range function for series without native histograms, which needs no evaluator.
pub(crate) struct FloatFunction {
    kernel: Kernel,
    room: RangeScratch,
    parameters: Vec<Vec<f64>>,
}

impl FloatFunction {
    /// The function with this name, and with these parameters at each step.
    pub(crate) fn of(name: &str, range_ms: i64, parameters: Vec<Vec<f64>>) -> Option<FloatFunction> {
        Some(FloatFunction { kernel: kernel(name)?, room: RangeScratch::of(name, range_ms), parameters })
    }

    /// The values of a series at some of the steps.
    pub(crate) fn apply(
        &mut self,
        ranges: &Ranges,
        samples: Columns<'_>,
        grid: Grid,
        steps: std::ops::Range<usize>,
        budget: &Budget<'_>,
    ) -> Result<Vec<f64>, Error> {
        let place = Place {
            ranges,
            samples,
            parameters: &self.parameters,
            skipped: steps.start,
            grid: grid.slice(steps),
        };
        Ok(self.kernel.apply(place, &mut self.room, None, budget)?.0)
    }
}

/// Samples between cancellation checks. A single series can have any number of steps.
const UNCHECKED_SAMPLES_MAX: usize = 1 << 20;

impl Kernel {
    /// The values of a series at all steps, and whether any window mixed floats and native histograms.
    fn apply(
        &self,
        place: Place<'_>,
        room: &mut RangeScratch,
        mut context: Option<&mut HistogramContext<'_, '_>>,
        budget: &Budget<'_>,
    ) -> Result<(Vec<f64>, bool), Error> {
        let Place { ranges, samples, parameters, grid, skipped } = place;
        let RangeScratch { floats, growth, slide, on_this } = room;
        if let Some(values) = growth.as_mut().and_then(|growth| growth.values(ranges, samples, grid)) {
            return Ok((values, false));
        }

        let mut values = vec![ABSENT; grid.count];
        slide.iter_mut().for_each(Slide::clear);
        let mut slide = if !samples.has_histograms { slide.as_mut() } else { None };
        let mut unchecked = 0;
        let mut is_mixed = false;
        on_this.resize(parameters.len(), ABSENT);

        ranges.sweep(samples, grid, |window| {
            for (own, values) in on_this.iter_mut().zip(parameters) {
                *own = on_step(values, skipped + window.step);
            }

            let (value, mixed) = match (&mut slide, &mut context) {
                (Some(slide), _) => (slide.value(&window, on_this), false),
                (None, Some(context)) => self.of_window(window, on_this, floats, context),
                (None, None) => ((self.function)(&window, on_this), false),
            };
            is_mixed |= mixed;

            if let Some(own) = values.get_mut(window.step) {
                *own = if is_float(value) { number(value) } else { value };
            }

            unchecked += window.values.len();
            match unchecked > UNCHECKED_SAMPLES_MAX {
                true => budget.check().map(|()| unchecked = 0),
                false => Ok(()),
            }
        })?;
        Ok((values, is_mixed))
    }

    fn of_window(
        &self,
        window: Window<'_>,
        parameters: &[f64],
        floats: &mut Floats,
        context: &mut HistogramContext<'_, '_>,
    ) -> (f64, bool) {
        let all = window.values.len();
        let (histograms, counted) = match self.mix {
            _ if window.histograms == 0 => (0, all),
            Mix::RefusedLast => {
                let last = window.values.iter().rev().take(2);
                (last.filter(|value| is_histogram(**value)).count(), all.min(2))
            }
            _ => (window.histograms, all),
        };

        match (self.mix, self.native) {
            _ if histograms == 0 => ((self.function)(&window, parameters), false),
            (Mix::Counted, None) => ((self.function)(&window, parameters), false),
            (Mix::Counted, Some(native)) => (native(&window, context), false),
            (Mix::Ignored, _) if histograms == counted => (ABSENT, false),
            (Mix::Ignored, _) => ((self.function)(&floats.of(window), parameters), true),
            (_, Some(native)) if histograms == counted => (native(&window, context), false),
            _ => (ABSENT, true),
        }
    }

    /// Adds the annotation for a window that mixed floats and histograms.
    fn annotate(&self, notes: &mut Notes, name: &str, place: &str) {
        if self.mix == Mix::Ignored {
            let text = "ignored histograms in a range containing both floats and histograms";
            return notes.inform(of_metric(text, name), place);
        }
        notes.warn(of_metric("encountered a mix of histograms and floats", name), place);
    }
}
