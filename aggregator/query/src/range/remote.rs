//! Step values from remote and local samples. The remote store has no rollups, so they are computed from its samples.

use super::{Aggregate, LOOK_BACK, Point, Reading, number};
use crate::remote::{Extent, RemotePart, merge, rollups_for};
use crate::selector::Selector;
use crate::tsdb_source::TsdbSource;
use quorate_promql::cell::is_stale;
use quorate_promql::{Budget, Error, Grid, LabelSet, Need, Sample};

/// Series and their points, sorted by labels.
pub type SeriesPoints = Vec<(LabelSet, Vec<Point>)>;

/// A range read that may need the remote store.
pub struct RemoteRange<'a> {
    /// The local store.
    pub stored: TsdbSource<'a>,
    /// The series.
    pub selector: &'a Selector,
    /// The steps.
    pub grid: Grid,
    /// How values are computed.
    pub reading: Reading,
}

impl RemoteRange<'_> {
    /// The points of each series; `None` if the remote store adds nothing.
    ///
    /// # Errors
    /// A limit is exceeded, or the remote store fails.
    pub fn read(&self, budget: &mut Budget<'_>) -> Result<Option<SeriesPoints>, Error> {
        let (Some(part), need) = (self.part(), self.need()) else { return Ok(None) };
        let remote = part.samples(self.selector.selection(), &need, budget)?;
        if remote.is_empty() {
            return Ok(None);
        }
        let all = merge(self.stored.sweep(self.selector, &need, budget)?, remote, budget)?;
        budget.make(all.len(), self.grid.count)?;
        let points = all.into_iter().map(|(labels, samples)| (labels, points(&samples, &need, self.reading)));
        Ok(Some(points.filter(|(_, points)| !points.is_empty()).collect()))
    }

    /// Whether the local store lacks a part of the range, and there is a remote one.
    pub fn is_needed(&self) -> bool {
        self.part().is_some()
    }

    fn part(&self) -> Option<RemotePart<'_>> {
        let need = self.need();
        let rollups = match self.reading {
            Reading::Samples => None,
            Reading::Buckets(resolution, _) => rollups_for(need.span_ms()).max(Some(resolution)),
        };
        let span_ms = (need.from_ms(), need.to_ms());
        self.stored.remote_part(Some(self.selector.selection()), span_ms, (Extent::Configured, rollups))
    }

    fn need(&self) -> Need<'static> {
        let (back_ms, function) = match self.reading {
            Reading::Samples => (LOOK_BACK.as_millis() as i64, None),
            Reading::Buckets(resolution, _) => {
                (self.grid.step_ms.max(resolution.length_ns() / 1_000_000), Some(""))
            }
        };
        Need { ends: self.grid, back_ms, function }
    }
}

fn points(samples: &[Sample], need: &Need<'_>, reading: Reading) -> Vec<Point> {
    let point = |(step, end_ms): (usize, i64)| {
        let until = |ms: i64| samples.partition_point(|sample| sample.at_ms <= ms);
        let window = samples.get(until(end_ms.saturating_sub(need.back_ms))..until(end_ms))?;
        let mut values = window.iter().map(|sample| sample.value).filter(|value| !is_stale(*value));
        let value = match reading {
            Reading::Samples => window.last().map(|last| last.value).filter(|value| !is_stale(*value)),
            Reading::Buckets(_, Aggregate::Min) => values.reduce(f64::min),
            Reading::Buckets(_, Aggregate::Max) => values.reduce(f64::max),
            Reading::Buckets(_, Aggregate::Last) => values.next_back(),
            Reading::Buckets(_, Aggregate::Avg) => {
                let (sum, count) = values.fold((0.0, 0.0), |(sum, count), value| (sum + value, count + 1.0));
                (count > 0.0).then(|| sum / count)
            }
        };
        Some(Point { step: number(step), value: value? })
    };
    need.ends.times().enumerate().filter_map(point).collect()
}
