//! Reads a node's series at evenly spaced steps, from samples or rollups.

use super::TimeRange;
use crate::http::envelope::{Failure, FailureKind};
use crate::rest::Rest;
use quorate_common::catalog;
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::node::{Liveness, NodeId};
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_promql::Grid;
use quorate_query::range::{self, Aggregate, READ_MAX, RangeError, Reading, resolution_of};
use std::collections::BTreeMap;

/// With fewer points than this, each step is read in parts. Otherwise a rate would need samples at both ends of a long
/// step, and the newest point could come from a rollup that is an hour old.
const READINGS_MIN: i64 = 60;

/// The longest sampling interval, and some delay.
const SAMPLE_AGE_MAX_S: f64 = 65.0;

/// Values by step.
pub(super) type Steps = BTreeMap<u32, f64>;

/// Steps by the value of a label.
pub(super) type Groups = BTreeMap<String, Steps>;

/// Selects series.
pub(super) type Wanted<'a> = &'a dyn Fn(&SeriesSpec) -> bool;

/// The steps of a result. They are numbered from 1, and the last is at the end of the range.
#[derive(Clone, Copy)]
struct Axis {
    /// The readings. One extra leading reading lets the first step have a rate.
    grid: Grid,
    /// Readings per step.
    parts: u32,
}

impl Axis {
    fn new(rest: &Rest, TimeRange { from_ms, to_ms, points_max }: TimeRange) -> Axis {
        let step_ms = ((to_ms - from_ms) / points_max as i64).max(1000);
        let count = ((to_ms - from_ms) / step_ms).clamp(1, points_max as i64);
        // Shorter steps need finer data, which retention may have deleted.
        let is_thinned = WallTime(from_ms.saturating_mul(1_000_000)) < rest.store.thinned(None);
        let parts = if is_thinned { 1 } else { (READINGS_MIN / count).min(step_ms / 1000).max(1) };
        let step_ms = step_ms / parts;
        let readings = count * parts;
        let grid = Grid { start_ms: to_ms - step_ms * readings, step_ms, count: readings as usize + 1 };
        Axis { grid, parts: parts as u32 }
    }

    fn last(self) -> u32 {
        (self.grid.count - 1) as u32 / self.parts
    }

    fn time_ms(self, step: u32) -> i64 {
        self.grid.start_ms + self.grid.step_ms * i64::from(step * self.parts)
    }
}

/// Reads one node after another, within one limit on samples. May block.
pub(super) struct Reader<'a> {
    rest: &'a Rest,
    axis: Axis,
    node: NodeId,
    left: usize,
}

impl<'a> Reader<'a> {
    pub(super) fn new(rest: &'a Rest, range: TimeRange) -> Reader<'a> {
        Reader { rest, axis: Axis::new(rest, range), node: NodeId(0), left: READ_MAX }
    }

    pub(super) fn timestamp(&self, step: u32) -> String {
        WallTime(self.axis.time_ms(step) * 1_000_000).to_string()
    }

    /// Reads a statistic of `node`. A node that has just started has too few rollups for the last step, so that step is
    /// read again from ever shorter periods.
    pub(super) fn read(
        &mut self,
        node: &NodeVerdict,
        statistic: impl Fn(&mut Reader<'a>) -> Result<Groups, RangeError>,
    ) -> Result<Groups, Failure> {
        let too_much = |error: RangeError| {
            Failure::new(
                FailureKind::TooMuch,
                match error {
                    RangeError::Samples => {
                        format!("more than {READ_MAX} samples to read: set `hostname`, or shorten the range")
                    }
                    RangeError::Cancelled => error.to_string(),
                },
            )
        };

        self.node = node.member.id;
        let mut groups = statistic(self).map_err(too_much)?;
        let last = self.axis.last();
        let mut period_ms = self.axis.grid.step_ms;
        let is_complete = |groups: &Groups| groups.values().any(|steps| steps.contains_key(&last));
        while node.liveness == Liveness::Up && period_ms > 1000 && !is_complete(&groups) {
            let to_ms = self.axis.time_ms(last);
            let axis = Axis::new(self.rest, TimeRange { from_ms: to_ms - period_ms, to_ms, points_max: 1 });
            let mut finer = Reader { axis, ..*self };
            for (name, steps) in statistic(&mut finer).map_err(too_much)? {
                groups.entry(name).or_default().extend(steps.get(&1).map(|value| (last, *value)));
            }
            self.left = finer.left;
            period_ms /= READINGS_MIN;
        }

        for steps in groups.values_mut() {
            steps.retain(|step, _| *step > 0);
        }
        Ok(groups)
    }

    /// The step that ends with this reading, if any.
    pub(super) fn step_of(&self, reading: &range::Point) -> Option<u32> {
        reading.step.is_multiple_of(self.axis.parts).then_some(reading.step / self.axis.parts)
    }

    /// The readings of each series of a metric that is `wanted`.
    pub(super) fn points(
        &mut self,
        metric: &str,
        wanted: Wanted<'_>,
    ) -> Result<Vec<(SeriesSpec, Vec<range::Point>)>, RangeError> {
        let store = &*self.rest.store;
        let found = store.find(self.node, &|spec| *spec.metric.name == *metric && wanted(spec));
        let series: Vec<_> = found.iter().map(|(id, _)| *id).collect();
        let source = range::Source { store, node: self.node, series: &series, is_over: &|| false };
        let reading = match resolution_of(self.axis.grid.step_ms) {
            Some(resolution) => Reading::Buckets(resolution, Aggregate::Last),
            None => Reading::Samples,
        };
        let points = range::read(&source, self.axis.grid, reading, &mut self.left)?;
        Ok(found.into_iter().map(|(_, spec)| spec).zip(points).collect())
    }

    /// The values of a metric that has one series.
    pub(super) fn level(&mut self, metric: &str) -> Result<Steps, RangeError> {
        Ok(self.level_by("", metric, &|_| true)?.into_values().next().unwrap_or_default())
    }

    /// The values of a metric that has one series for each value of `label`.
    pub(super) fn level_by(
        &mut self,
        label: &str,
        metric: &str,
        wanted: Wanted<'_>,
    ) -> Result<Groups, RangeError> {
        let mut groups = Groups::new();
        for (spec, points) in self.points(metric, wanted)? {
            let whole = points.iter().filter_map(|point| Some((self.step_of(point)?, point.value)));
            groups.entry(spec.labels.get(label).unwrap_or_default().to_owned()).or_default().extend(whole);
        }
        Ok(groups)
    }

    /// As [`Reader::growth_by`], summed over all series.
    pub(super) fn growth(&mut self, metric: &str, wanted: Wanted<'_>) -> Result<Steps, RangeError> {
        Ok(self.growth_by("", metric, wanted)?.into_values().next().unwrap_or_default())
    }

    /// Sums, by `label`, the per-second rates of counters that have values at a reading and the previous one, and did
    /// not reset. A step of the result is the mean of its readings that have a rate.
    pub(super) fn growth_by(
        &mut self,
        label: &str,
        metric: &str,
        wanted: Wanted<'_>,
    ) -> Result<Groups, RangeError> {
        let times = self.points(catalog::TIME.name, &|_| true)?.into_iter().flat_map(|(_, points)| points);
        let times: Steps = times.map(|point| (point.step, point.value)).collect();
        let mut groups = Groups::new();
        for (spec, series) in self.points(metric, wanted)? {
            let readings = groups.entry(spec.labels.get(label).unwrap_or_default().to_owned()).or_default();
            for (reading, rate) in rates(&series, &times, self.axis.grid.step_ms as f64 / 1000.0) {
                *readings.entry(reading).or_default() += rate;
            }
        }
        Ok(groups.into_iter().map(|(name, readings)| (name, self.means(readings))).collect())
    }

    fn means(&self, readings: Steps) -> Steps {
        let mut sums: BTreeMap<u32, (f64, f64)> = BTreeMap::new();
        for (reading, rate) in readings {
            let (sum, count) = sums.entry(reading.div_ceil(self.axis.parts)).or_default();
            *sum += rate;
            *count += 1.0;
        }
        sums.into_iter().map(|(step, (sum, count))| (step, sum / count)).collect()
    }
}

/// The per-second rate of a counter at each step. A step has the latest sample, which can be a sampling interval old,
/// so the time between two values comes from the node's clock in `times`. A step without a new sample repeats the rate.
fn rates(series: &[range::Point], times: &Steps, step_seconds: f64) -> Vec<(u32, f64)> {
    let mut rates = Vec::new();
    let mut rate = None;
    for pair in series.windows(2) {
        let [before, after] = pair else { continue };
        let growth = after.value - before.value;
        let elapsed = times.get(&after.step).zip(times.get(&before.step)).map(|(to, from)| to - from);
        rate = match elapsed {
            _ if after.step != before.step + 1 || growth < 0.0 => None,
            Some(0.0) if growth == 0.0 => rate,
            Some(seconds) if seconds > 0.0 && seconds < step_seconds + SAMPLE_AGE_MAX_S => {
                Some(growth / seconds)
            }
            // The clock is not collected, or has jumped.
            _ => Some(growth / step_seconds),
        };

        rates.extend(rate.map(|rate| (after.step, rate)));
    }
    rates
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_steady_counter_has_a_steady_rate_at_any_step() {
        for (interval_s, step_s) in [(1, 5), (60, 5), (45, 60), (60, 60)] {
            let sampled_at = |step: u32| f64::from(step * step_s / interval_s * interval_s);
            let series: Vec<_> =
                (0..40).map(|step| range::Point { step, value: 8.0 * sampled_at(step) }).collect();
            let times = (0..40).map(|step| (step, sampled_at(step))).collect();
            let expect: Vec<_> = (interval_s.div_ceil(step_s)..40).map(|step| (step, 8.0)).collect();
            assert_eq!(rates(&series, &times, f64::from(step_s)), expect, "{interval_s} {step_s}");
        }
    }
}
