//! Host statistics over time, derived from the underlying series. Steps without data are omitted.

use super::Rest;
use super::hostname::hostname_of;
use crate::http::envelope::{Failure, FailureKind};
use quorate_common::catalog;
use quorate_common::host_stats::{ARC_METRICS, available_memory};
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_promql::Grid;
use quorate_query::range::{self, Aggregate, READ_MAX, RangeError, Reading, resolution_of};
use quorate_query::resource::DiskSpace;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashSet};

/// A host statistic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum MetricType {
    /// CPU usage, in percent of all CPUs.
    CpuUsagePercent,
    /// Memory in use, in percent.
    MemoryPercent,
    /// Filesystem usage, in percent.
    DiskUsagePercent,
    /// Bytes sent per second.
    NetworkBytesSentPerSecond,
    /// Bytes received per second.
    NetworkBytesReceivedPerSecond,
}

const ALL: [MetricType; 5] = [
    MetricType::CpuUsagePercent,
    MetricType::MemoryPercent,
    MetricType::DiskUsagePercent,
    MetricType::NetworkBytesSentPerSecond,
    MetricType::NetworkBytesReceivedPerSecond,
];

/// A validated history request. Times are Unix seconds.
pub(crate) struct HostHistoryQuery {
    /// Start of the range.
    pub from: f64,
    /// End of the range.
    pub to: f64,
    /// Maximum number of points per statistic and node.
    pub most: usize,
    /// The statistic to read; `None` for all.
    pub metric_type: Option<MetricType>,
}

/// One data point.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct Point {
    /// Node name.
    pub node: String,
    /// Its hostname.
    pub hostname: String,
    /// Name of the statistic.
    pub metric_type: MetricType,
    /// The value.
    pub value: f64,
    /// Time of the point.
    pub timestamp: String,
}

/// With fewer points than this, each step is read in parts. Otherwise a rate would need samples at both ends of a long
/// step, and the newest point could come from a rollup that is an hour old.
const READINGS_MIN: i64 = 60;

/// The longest sampling interval, and some delay.
const SAMPLE_AGE_MAX_S: f64 = 65.0;

/// Values by step.
type Steps = BTreeMap<u32, f64>;

/// Reads the requested history. May block.
///
/// # Errors
/// The request exceeds the read limit.
pub(crate) fn read(
    rest: &Rest,
    nodes: &[NodeVerdict],
    asked: &HostHistoryQuery,
) -> Result<Vec<Point>, Failure> {
    let (from, to) = ((asked.from * 1000.0) as i64, (asked.to * 1000.0) as i64);
    let step_ms = ((to - from) / asked.most as i64).max(1000);
    let count = ((to - from) / step_ms).clamp(1, asked.most as i64);
    // Shorter steps need finer data, which retention may have deleted.
    let is_thinned = WallTime(from.saturating_mul(1_000_000)) < rest.store.thinned(None);
    let parts = if is_thinned { 1 } else { (READINGS_MIN / count).min(step_ms / 1000).max(1) };
    let step_ms = step_ms / parts * parts;
    // The grid ends at `to`. One extra leading reading lets the first point have a rate.
    let grid = Grid {
        start_ms: to - step_ms * count,
        step_ms: step_ms / parts,
        count: (count * parts) as usize + 1,
    };
    let mut reader = Reader { rest, grid, parts: parts as u32, node: NodeId(0), left: READ_MAX };
    let mut points = Vec::new();
    for node in nodes {
        reader.node = node.member.id;
        let wanted = ALL.into_iter().filter(|it| asked.metric_type.is_none_or(|one| one == *it));
        for metric_type in wanted {
            let steps = reader.figure(metric_type).map_err(too_much)?;
            points.extend(steps.into_iter().filter(|(step, _)| *step > 0).map(|(step, value)| Point {
                node: node.member.name.to_string(),
                hostname: hostname_of(node),
                metric_type,
                value,
                timestamp: WallTime((grid.start_ms + step_ms * i64::from(step)) * 1_000_000).to_string(),
            }));
        }
    }
    Ok(points)
}

fn too_much(error: RangeError) -> Failure {
    Failure::new(FailureKind::TooMuch, error.to_string())
}

struct Reader<'a> {
    rest: &'a Rest,
    grid: Grid,
    /// Steps of `grid` per step of the result.
    parts: u32,
    node: NodeId,
    left: usize,
}

impl Reader<'_> {
    fn figure(&mut self, metric_type: MetricType) -> Result<Steps, RangeError> {
        let any = |_: &SeriesSpec| true;
        Ok(match metric_type {
            MetricType::CpuUsagePercent => {
                let idle = |spec: &SeriesSpec| matches!(spec.labels.get("mode"), Some("idle" | "iowait"));
                let total = self.growth(catalog::CPU_SECONDS.name, &any)?;
                let idle = self.growth(catalog::CPU_SECONDS.name, &idle)?;
                percent(&minus(&total, &idle), &total)
            }
            MetricType::MemoryPercent => self.memory()?,
            MetricType::DiskUsagePercent => self.disk()?,
            MetricType::NetworkBytesSentPerSecond => self.traffic(catalog::NETWORK_TRANSMIT_BYTES.name)?,
            MetricType::NetworkBytesReceivedPerSecond => self.traffic(catalog::NETWORK_RECEIVE_BYTES.name)?,
        })
    }

    fn memory(&mut self) -> Result<Steps, RangeError> {
        let total = self.level(catalog::MEMORY_MEM_TOTAL.name)?;
        let (size, minimum) = (self.level(ARC_METRICS[0])?, self.level(ARC_METRICS[1])?);
        // The ARC is sampled less often than memory.
        let near = |steps: &Steps, step| {
            steps.range(..=step).next_back().or(steps.first_key_value()).map(|it| *it.1)
        };
        let used =
            self.level(catalog::MEMORY_MEM_AVAILABLE.name)?.into_iter().filter_map(|(step, available)| {
                let total = *total.get(&step)?;
                Some((
                    step,
                    total - available_memory(total, available, near(&size, step).zip(near(&minimum, step))),
                ))
            });
        Ok(percent(&used.collect(), &total))
    }

    fn disk(&mut self) -> Result<Steps, RangeError> {
        let mut columns = Vec::new();
        for def in [&catalog::FILESYSTEM_SIZE, &catalog::FILESYSTEM_FREE, &catalog::FILESYSTEM_AVAIL] {
            columns.push(self.points(def.name, &|_| true)?);
        }
        let mut spaces: BTreeMap<u32, DiskSpace<'_>> = BTreeMap::new();
        for (column, series) in columns.iter().enumerate() {
            for (spec, points) in series {
                for point in points.iter().filter(|point| point.step % self.parts == 0) {
                    let space = spaces.entry(point.step / self.parts).or_default();
                    space.set(|name| spec.labels.get(name).unwrap_or_default(), column, point.value);
                }
            }
        }
        let totals = spaces.iter().filter_map(|(step, space)| Some((*step, space.used_and_total()?)));
        let (used, total): (Steps, Steps) =
            totals.map(|(step, (used, all))| ((step, used), (step, all))).unzip();
        Ok(percent(&used, &total))
    }

    /// The rate of a counter on all interfaces except loopback and those that were stacked within the range.
    fn traffic(&mut self, metric: &str) -> Result<Steps, RangeError> {
        let marks = self.points(catalog::NETWORK_STACKED.name, &|_| true)?;
        let stacked = marks.iter().filter(|(_, points)| !points.is_empty());
        let skipped: HashSet<&str> =
            stacked.filter_map(|(spec, _)| spec.labels.get("device")).chain(["lo"]).collect();
        self.growth(metric, &|spec| !skipped.contains(spec.labels.get("device").unwrap_or_default()))
    }

    fn points(
        &mut self,
        metric: &str,
        wanted: &dyn Fn(&SeriesSpec) -> bool,
    ) -> Result<Vec<(SeriesSpec, Vec<range::Point>)>, RangeError> {
        let store = &*self.rest.store;
        let found = store.find(self.node, &|spec| *spec.metric.name == *metric && wanted(spec));
        let series: Vec<_> = found.iter().map(|(id, _)| *id).collect();
        let source = range::Source { store, node: self.node, series: &series, is_over: &|| false };
        let reading = match resolution_of(self.grid.step_ms) {
            Some(resolution) => Reading::Buckets(resolution, Aggregate::Last),
            None => Reading::Samples,
        };
        let points = range::read(&source, self.grid, reading, &mut self.left)?;
        Ok(found.into_iter().map(|(_, spec)| spec).zip(points).collect())
    }

    /// The values of a metric that has one series.
    fn level(&mut self, metric: &str) -> Result<Steps, RangeError> {
        let points = self.points(metric, &|_| true)?.into_iter().flat_map(|(_, points)| points);
        let whole = points.filter(|point| point.step % self.parts == 0);
        Ok(whole.map(|point| (point.step / self.parts, point.value)).collect())
    }

    /// Sums the per-second rates of counters that have values at a step and the previous one, and did not reset.
    /// A step of the result is the mean of its parts that have a rate.
    fn growth(&mut self, metric: &str, wanted: &dyn Fn(&SeriesSpec) -> bool) -> Result<Steps, RangeError> {
        let times = self.points(catalog::TIME.name, &|_| true)?.into_iter().flat_map(|(_, points)| points);
        let times: Steps = times.map(|point| (point.step, point.value)).collect();
        let mut steps = Steps::new();
        for (_, series) in self.points(metric, wanted)? {
            for (step, rate) in rates(&series, &times, self.grid.step_ms as f64 / 1000.0) {
                *steps.entry(step).or_default() += rate;
            }
        }
        let mut sums: BTreeMap<u32, (f64, f64)> = BTreeMap::new();
        for (step, rate) in steps {
            let (sum, count) = sums.entry(step.div_ceil(self.parts)).or_default();
            (*sum, *count) = (*sum + rate, *count + 1.0);
        }
        Ok(sums.into_iter().map(|(step, (sum, count))| (step, sum / count)).collect())
    }
}

/// The per-second rate of a counter at each step. A step has the latest sample, which can be a sampling interval old,
/// so the time between two values comes from the node's clock in `times`. A step without a new sample repeats the rate.
fn rates(series: &[range::Point], times: &Steps, step_seconds: f64) -> Vec<(u32, f64)> {
    let (mut rates, mut rate) = (Vec::new(), None);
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

fn minus(all: &Steps, part: &Steps) -> Steps {
    all.iter().filter_map(|(step, value)| Some((*step, value - part.get(step)?))).collect()
}

fn percent(part: &Steps, all: &Steps) -> Steps {
    let share = |(step, part): (&u32, &f64)| {
        let all = all.get(step).filter(|all| **all > 0.0)?;
        Some((*step, (100.0 * part / all).clamp(0.0, 100.0)))
    };
    part.iter().filter_map(share).collect()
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
