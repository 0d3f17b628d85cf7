//! The windows of a range aggregation: one left-open time range for each step.
//!
//! Their bounds cut time into at most two slices per step. An entry updates only its slice, however many windows overlap.
//!
//! ```text
//!   window 0  (───────]
//!   window 1       (───────]
//!   slices    │0..0│0..1│1..1│
//! ```

use quorate_promql::Grid;
use std::ops::Range;

/// A stretch of time that lies in the windows `first..=last`. Slices sort by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Slice {
    pub first: usize,
    pub last: usize,
}

/// Times are wide, because a grid's milliseconds may not fit in 64 bits of nanoseconds.
#[derive(Clone, Copy)]
pub(crate) struct Windows {
    first_end_ns: i128,
    step_ns: i128,
    range_ns: i128,
    pub count: usize,
}

impl Windows {
    pub(crate) fn new(grid: Grid, range_ns: i64, offset_ns: i64) -> Windows {
        let first_end_ns = i128::from(grid.start_ms) * 1_000_000 - i128::from(offset_ns);
        let step_ns = i128::from(grid.step_ms.max(1)) * 1_000_000;
        Windows { first_end_ns, step_ns, range_ns: range_ns.into(), count: grid.count }
    }

    /// The times in any window.
    pub(crate) fn span(&self) -> Range<i64> {
        let narrow = |ns: i128| ns.clamp(i64::MIN.into(), i64::MAX.into()) as i64;
        let last_end_ns = self.first_end_ns + (self.count as i128 - 1) * self.step_ns;
        narrow(self.first_end_ns - self.range_ns + 1)..narrow(last_end_ns + 1)
    }

    /// At most `count` windows, from the one with the number `first`.
    pub(crate) fn part(&self, first: usize, count: usize) -> Windows {
        Windows { first_end_ns: self.bounds(first).end, count: count.min(self.count - first), ..*self }
    }

    /// The steps that one window covers, rounded up.
    pub(crate) fn steps_per_range(&self) -> usize {
        usize::try_from((self.range_ns + self.step_ns - 1) / self.step_ns).unwrap_or(usize::MAX).max(1)
    }

    /// The start and the end of a window.
    pub(crate) fn bounds(&self, window: usize) -> Range<i128> {
        let end_ns = self.first_end_ns + window as i128 * self.step_ns;
        end_ns - self.range_ns..end_ns
    }

    /// The windows that overlap an inclusive range of time; `None` if there are none.
    pub(crate) fn overlapping(&self, min_ns: i64, max_ns: i64) -> Option<Slice> {
        let first = self.ends_before(min_ns.into());
        let last = self.ends_before(i128::from(max_ns) + self.range_ns).checked_sub(1)?;
        (first <= last).then_some(Slice { first, last })
    }

    fn ends_before(&self, at_ns: i128) -> usize {
        let steps = (at_ns - self.first_end_ns + self.step_ns - 1).max(0) / self.step_ns;
        steps.min(self.count as i128) as usize
    }
}

/// Finds the slices of times. Consecutive entries are mostly in the same one, and a 128-bit division is slow.
pub(crate) struct SliceCache {
    pub windows: Windows,
    /// The times that have the same slice as the latest one.
    times: Range<i64>,
    slice: Option<Slice>,
}

impl SliceCache {
    pub(crate) fn new(windows: Windows) -> SliceCache {
        SliceCache { windows, times: 0..0, slice: None }
    }

    /// `None` if the time is in no window.
    #[inline]
    pub(crate) fn slice(&mut self, at_ns: i64) -> Option<Slice> {
        if !self.times.contains(&at_ns) {
            self.load(at_ns);
        }
        self.slice
    }

    /// The times that have the same slice as the latest one.
    pub(crate) fn times(&self) -> Range<i64> {
        self.times.clone()
    }

    fn load(&mut self, at_ns: i64) {
        let Windows { first_end_ns, step_ns, range_ns, count } = self.windows;

        // A slice changes only just after the end or the start of a window.
        let locate = |shift: i128| {
            let ns = i128::from(at_ns) + shift - first_end_ns - 1;
            let steps = match (i64::try_from(ns), i64::try_from(step_ns)) {
                (Ok(ns), Ok(step_ns)) => ns.div_euclid(step_ns).into(),
                _ => ns.div_euclid(step_ns),
            };
            ((steps + 1).clamp(0, count as i128) as usize, ns - steps * step_ns)
        };
        let (ended, since_end) = locate(0);

        let (started, since_start) = locate(range_ns);
        let [before, after] = [since_end.min(since_start), step_ns - since_end.max(since_start)]
            .map(|ns| i64::try_from(ns).unwrap_or(i64::MAX));
        self.times = at_ns.saturating_sub(before)..at_ns.saturating_add(after);
        self.slice = (ended < started).then(|| Slice { first: ended, last: started - 1 });
    }
}
