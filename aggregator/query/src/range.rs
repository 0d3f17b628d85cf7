//! Range reads without PromQL: one value per step for each series, from raw samples or rollup buckets.
//!
//! ```text
//!   samples   the latest in (step - 5 min, step], unless it is a staleness marker
//!   buckets   all that ended in (step - width, step], width = the longer of step and bucket
//! ```
//!
//! Time is read in slices, so a year takes no more memory than a day. May block; reads no clock.

mod bucket;
mod remote;
mod sample;

pub use remote::{RemoteRange, SeriesPoints};

use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use quorate_promql::Grid;
use quorate_tsdb::bucket::Resolution;
use quorate_tsdb::{Select, SeriesId};
use std::time::Duration;

/// The maximum age of a step's latest sample.
pub const LOOK_BACK: Duration = Duration::from_secs(300);
/// Maximum samples and buckets read by one query.
pub const READ_MAX: usize = 50_000_000;

/// The data that values are read from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reading {
    /// Raw samples.
    Samples,
    /// Rollup buckets, and how they are combined.
    Buckets(Resolution, Aggregate),
}

/// How the buckets of a step are combined.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Aggregate {
    /// The average of all samples in them.
    #[default]
    Avg,
    /// The minimum.
    Min,
    /// The maximum.
    Max,
    /// The latest value.
    Last,
}

impl Aggregate {
    /// Its name in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Aggregate::Avg => "avg",
            Aggregate::Min => "min",
            Aggregate::Max => "max",
            Aggregate::Last => "last",
        }
    }
}

/// The coarsest rollup resolution that is no longer than the step; `None` for raw samples.
pub fn resolution_of(step_ms: i64) -> Option<Resolution> {
    let step_ns = step_ms.saturating_mul(1_000_000);
    [Resolution::Hour, Resolution::Minute].into_iter().find(|resolution| step_ns >= resolution.length_ns())
}

impl Reading {
    /// Falls back to the next coarser resolution if retention has removed this one for a range that ends at `to`. Raw
    /// samples are still used if `has_samples` finds any.
    pub fn kept(self, store: &dyn Select, to: WallTime, has_samples: impl FnOnce() -> bool) -> Reading {
        let minutes = match self {
            Reading::Samples if to < store.deleted_until() && !has_samples() => {
                crate::fallback::Fallback::RollupsRetention.count();
                Reading::Buckets(Resolution::Minute, Aggregate::default())
            }
            other => other,
        };
        match minutes {
            Reading::Buckets(Resolution::Minute, aggregate)
                if to < store.thinned(Some(Resolution::Minute)) =>
            {
                Reading::Buckets(Resolution::Hour, aggregate)
            }
            other => other,
        }
    }
}

/// A step that has a value.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Point {
    /// The number of the step in its grid.
    pub step: u32,
    /// Its value.
    pub value: f64,
}

/// Why a range read failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RangeError {
    /// It would read too many samples.
    #[error(
        "more than {READ_MAX} samples to read: shorten the time range, narrow the selector, or set `resolution` to 1m or 1h"
    )]
    Samples,
    /// The caller stopped waiting.
    #[error("query was cancelled")]
    Cancelled,
}

/// The series of one node to read.
pub struct Source<'a> {
    /// The store.
    pub store: &'a dyn Select,
    /// The node.
    pub node: NodeId,
    /// The series. A slice of all of them is in memory at once.
    pub series: &'a [SeriesId],
    /// Polled once per slice. Returns true to cancel.
    pub is_over: &'a dyn Fn() -> bool,
}

/// Reads the points of each series, in step order. `left` is the remaining sample budget.
pub fn read(
    source: &Source<'_>,
    grid: Grid,
    reading: Reading,
    left: &mut usize,
) -> Result<Vec<Vec<Point>>, RangeError> {
    match reading {
        Reading::Samples => sample::read(source, grid, left),
        Reading::Buckets(resolution, aggregate) => bucket::read(source, grid, resolution, aggregate, left),
    }
}

impl Source<'_> {
    /// Charges samples to the budget and checks for cancellation.
    fn take(&self, samples: usize, left: &mut usize) -> Result<(), RangeError> {
        *left = left.checked_sub(samples).ok_or(RangeError::Samples)?;
        if (self.is_over)() { Err(RangeError::Cancelled) } else { Ok(()) }
    }
}

/// The time of a step.
fn moment(grid: Grid, step: usize) -> WallTime {
    let ms = i64::try_from(step).unwrap_or(i64::MAX).saturating_mul(grid.step_ms);
    WallTime(grid.start_ms.saturating_add(ms).saturating_mul(1_000_000))
}

/// A step index as `u32`, which the step limit guarantees to fit.
fn number(step: usize) -> u32 {
    u32::try_from(step).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
