//! Host statistics over time, derived from the underlying series. Steps without data are omitted.

pub(super) mod process;
mod reader;

use super::Rest;
use super::extract::limit;
use super::hostname::hostname_of;
use super::metric::moment;
use crate::http::envelope::Failure;
use quorate_common::catalog;
use quorate_common::host_stats::{ARC_METRICS, available_memory};
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::series::SeriesSpec;
use quorate_query::range::RangeError;
use quorate_query::resource::DiskSpace;
use reader::{Reader, Steps};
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

/// The length of a range without `from`, in seconds.
const SPAN_DEFAULT_SECONDS: f64 = 3600.0;

/// The validated range of a history request, in Unix milliseconds.
#[derive(Clone, Copy)]
pub(crate) struct TimeRange {
    from_ms: i64,
    to_ms: i64,
    /// For each statistic and node.
    points_max: usize,
}

impl TimeRange {
    /// Validates the parameters `from` and `to`, in Unix seconds, and `limit`.
    ///
    /// # Errors
    /// One is out of range.
    pub(crate) fn new(
        rest: &Rest,
        from: Option<f64>,
        to: Option<f64>,
        points: Option<u32>,
    ) -> Result<TimeRange, Failure> {
        let points_max = limit(points, 60, 1000)?;
        let to = moment("to", to, rest.clock.now().wall.as_secs_f64())?;
        let from = moment("from", from, (to - SPAN_DEFAULT_SECONDS).max(0.0))?;
        if from > to {
            return Err(Failure::bad(format!("parameter from: {from} is after `to` {to}")));
        }
        Ok(TimeRange { from_ms: (from * 1000.0) as i64, to_ms: (to * 1000.0) as i64, points_max })
    }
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

/// Reads a statistic, or all of them, for each node, and passes each point to `emit`. May block.
///
/// # Errors
/// The request exceeds the read limit.
pub(crate) fn read(
    rest: &Rest,
    nodes: &[NodeVerdict],
    range: TimeRange,
    only: Option<MetricType>,
    mut emit: impl FnMut(Point),
) -> Result<(), Failure> {
    let mut reader = Reader::new(rest, range);
    for node in nodes {
        for metric_type in ALL.into_iter().filter(|it| only.is_none_or(|one| one == *it)) {
            let groups =
                reader.read(node, |reader| Ok([(String::new(), reader.figure(metric_type)?)].into()))?;
            for (step, value) in groups.into_values().flatten() {
                let name = node.member.name.to_string();
                let timestamp = reader.timestamp(step);
                emit(Point { node: name, hostname: hostname_of(node), metric_type, value, timestamp });
            }
        }
    }
    Ok(())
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
        let size = self.level(ARC_METRICS[0])?;
        let minimum = self.level(ARC_METRICS[1])?;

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
                for (step, point) in points.iter().filter_map(|point| Some((self.step_of(point)?, point))) {
                    let space = spaces.entry(step).or_default();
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
