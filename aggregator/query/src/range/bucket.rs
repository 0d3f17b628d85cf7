//! Step values from rollup buckets: combines all buckets that ended since the previous step.

use super::{Aggregate, Point, RangeError, Source, moment, number};
use quorate_common::model::time::WallTime;
use quorate_promql::Grid;
use quorate_tsdb::bucket::{Bucket, Resolution};

/// Buckets read at once per series. Covers whole files at either resolution, so none is decompressed twice.
const SLICE: i64 = 720;

/// The parameters shared by all series.
#[derive(Clone, Copy)]
struct Steps {
    grid: Grid,
    aggregate: Aggregate,
    /// The bucket length, and in `width` the span of a step, in nanoseconds.
    length: i64,
    width: i64,
}

/// The points of one series so far. Buckets arrive in time order, so only the last point can still change.
#[derive(Clone, Default)]
struct Line {
    points: Vec<Point>,
    /// The first step that the last bucket could belong to.
    first: usize,
    /// Totals over the buckets of the last point.
    sum: f64,
    count: u64,
}

pub(super) fn read(
    source: &Source<'_>,
    grid: Grid,
    resolution: Resolution,
    aggregate: Aggregate,
    left: &mut usize,
) -> Result<Vec<Vec<Point>>, RangeError> {
    let length = resolution.length_ns();
    let width = grid.step_ms.saturating_mul(1_000_000).max(length);
    let steps = Steps { grid, aggregate, length, width };
    let slice = length * SLICE;
    let mut lines = vec![Line::default(); source.series.len()];

    // The start of the earliest bucket that belongs to the first step.
    let mut from = moment(grid, 0).0.saturating_sub(width).saturating_sub(length).saturating_add(1);
    let end = moment(grid, grid.count.saturating_sub(1)).0.saturating_sub(length);
    while from <= end {
        let to = from.saturating_add(slice - 1 - from.rem_euclid(slice)).min(end);
        let first = WallTime(from);
        let last = WallTime(to);
        let buckets = source.store.rolled(source.node, source.series, resolution, first, last);
        source.take(buckets.iter().map(Vec::len).sum(), left)?;
        for (buckets, line) in buckets.iter().zip(&mut lines) {
            for bucket in buckets {
                line.add(bucket, steps);
            }
        }
        from = to.saturating_add(1);
    }

    Ok(lines.into_iter().map(|line| line.points).collect())
}

impl Line {
    /// Adds a bucket to every step that it belongs to. There are several if steps are shorter than buckets.
    #[inline]
    fn add(&mut self, bucket: &Bucket, Steps { grid, aggregate, length, width }: Steps) {
        let ended = bucket.at.0.saturating_add(length);
        while self.first < grid.count && moment(grid, self.first).0 < ended {
            self.first += 1;
        }
        if self.points.is_empty() {
            self.points.reserve_exact(grid.count - self.first);
        }
        let has = |step: &usize| moment(grid, *step).0 < ended.saturating_add(width);
        for step in (self.first..grid.count).take_while(has) {
            self.put(number(step), bucket, aggregate);
        }
    }

    #[inline]
    fn put(&mut self, step: u32, bucket: &Bucket, aggregate: Aggregate) {
        let before = self.points.pop_if(|last| last.step == step).map(|last| last.value);
        (self.sum, self.count) = match before {
            Some(_) => (self.sum + bucket.sum, self.count.saturating_add(bucket.count)),
            None => (bucket.sum, bucket.count),
        };
        let value = match aggregate {
            Aggregate::Avg => self.sum / self.count as f64,
            Aggregate::Min => before.map_or(bucket.min, |min| min.min(bucket.min)),
            Aggregate::Max => before.map_or(bucket.max, |max| max.max(bucket.max)),
            Aggregate::Last => bucket.last,
        };
        self.points.push(Point { step, value });
    }
}
