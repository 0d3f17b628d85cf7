//! Steps from buckets: all that ended since the step before, put together.

use super::{Aggregate, Point, RangeError, Source, moment, number};
use crate::query::promql::Grid;
use crate::store::bucket::{Bucket, Resolution};
use quorate_common::model::time::WallTime;

/// How many buckets of a series are read at once: whole files of either resolution, so that none is unpacked twice.
const SLICE: i64 = 720;

/// What is asked of every series.
#[derive(Clone, Copy)]
struct Steps {
    grid: Grid,
    aggregate: Aggregate,
    /// Nanoseconds of a bucket, and of what belongs to a step.
    length: i64,
    width: i64,
}

/// The points of one series so far. Buckets come in order of time, so only the last point may still change.
#[derive(Clone, Default)]
struct Line {
    points: Vec<Point>,
    /// The first step that the last bucket could belong to.
    first: usize,
    /// Of the buckets of the last point.
    sum: f64,
    count: u64,
}

pub(super) fn read(
    source: &Source<'_>,
    grid: Grid,
    (resolution, aggregate): (Resolution, Aggregate),
    left: &mut usize,
) -> Result<Vec<Vec<Point>>, RangeError> {
    let length = resolution.length_ns();
    let width = grid.step_ms.saturating_mul(1_000_000).max(length);
    let (steps, slice) = (Steps { grid, aggregate, length, width }, length * SLICE);
    let mut lines = vec![Line::default(); source.series.len()];
    // A bucket that begins here ends just behind what belongs to the step before the first.
    let mut from = moment(grid, 0).0.saturating_sub(width).saturating_sub(length).saturating_add(1);
    let end = moment(grid, grid.count.saturating_sub(1)).0.saturating_sub(length);
    while from <= end {
        let to = from.saturating_add(slice - 1 - from.rem_euclid(slice)).min(end);
        let (first, last) = (WallTime(from), WallTime(to));
        let buckets = source.store.rolled(source.node, source.series, resolution, first, last);
        source.take(buckets.iter().map(Vec::len).sum(), left)?;
        for (buckets, line) in buckets.iter().zip(&mut lines) {
            buckets.iter().for_each(|bucket| line.add(bucket, steps));
        }
        from = to.saturating_add(1);
    }
    Ok(lines.into_iter().map(|line| line.points).collect())
}

impl Line {
    /// Puts a bucket into every step that it belongs to: several if steps are shorter than buckets.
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
        (self.first..grid.count).take_while(has).for_each(|step| self.put(number(step), bucket, aggregate));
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
