//! Select hints: the window before each step whose samples an expression needs. Samples outside every window need not
//! be read, and in a day-long graph that is most of them.
//!
//! ```text
//!   samples   ················································
//!   windows        (───]          (───]          (───]
//!   ends               └──── step ────┴──────────────┘
//! ```

use crate::grid::Grid;

/// The windows that a selector needs.
#[derive(Clone, Copy, Debug)]
pub struct Need<'a> {
    /// Where the windows end.
    pub ends: Grid,
    /// The window length. Windows are left-open.
    pub back_ms: i64,
    /// The range function applied to each window, or `""` for raw samples. `None` if only the latest sample is needed.
    pub function: Option<&'a str>,
}

impl Need<'_> {
    /// All samples of a time range, inclusive.
    pub fn all(from_ms: i64, to_ms: i64) -> Need<'static> {
        Need { function: Some(""), ..Need::newest(from_ms, to_ms) }
    }

    /// The latest sample of a time range, inclusive.
    pub fn newest(from_ms: i64, to_ms: i64) -> Need<'static> {
        let back_ms = to_ms.saturating_sub(from_ms).saturating_add(1);
        Need { ends: Grid::instant(to_ms), back_ms, function: None }
    }

    /// The first millisecond of the first window.
    pub fn from_ms(&self) -> i64 {
        self.ends.start_ms.saturating_sub(self.back_ms).saturating_add(1)
    }

    /// The last millisecond of the last window.
    pub fn to_ms(&self) -> i64 {
        self.ends.end_ms()
    }

    /// Drops the windows that end after `to_ms`, but always keeps the first.
    pub fn until(self, to_ms: i64) -> Self {
        let Grid { start_ms, step_ms, .. } = self.ends;
        let ends = Grid::range(start_ms, self.to_ms().min(to_ms), step_ms);
        Need { ends: ends.unwrap_or(Grid { count: 1, ..self.ends }), ..self }
    }

    /// The time from the start of the first window to the end of the last.
    pub fn span_ms(&self) -> i64 {
        self.to_ms().saturating_sub(self.from_ms()).saturating_add(1)
    }

    /// The time covered by windows.
    pub fn seen_ms(&self) -> i64 {
        let more = i64::try_from(self.ends.count.saturating_sub(1)).unwrap_or(i64::MAX);
        self.back_ms.min(self.ends.step_ms).saturating_mul(more).saturating_add(self.back_ms)
    }

    /// Whether the gap between windows is at least `apart_ms`.
    pub fn is_sparse(&self, apart_ms: i64) -> bool {
        self.ends.count > 1 && self.ends.step_ms.saturating_sub(self.back_ms) >= apart_ms
    }

    /// The inclusive ranges to read: one per window if they are at least `apart_ms` apart, otherwise one in total.
    pub fn stretches(&self, apart_ms: i64) -> impl Iterator<Item = (i64, i64)> + use<> {
        let ends = self.ends;
        let back_ms = self.back_ms;
        let whole = (self.from_ms(), self.to_ms());
        let count = if self.is_sparse(apart_ms) { ends.count } else { 0 };
        let begin = move |end_ms: i64| end_ms.saturating_sub(back_ms).saturating_add(1);
        let each = ends.times().take(count).map(move |end_ms| (begin(end_ms), end_ms));
        (count == 0).then_some(whole).into_iter().chain(each)
    }

    /// Whether any window needs the sample at `at_ms`. `next_ms` is the time of the series' next sample, if known.
    pub fn has(&self, at_ms: i64, next_ms: Option<i64>) -> bool {
        self.end_behind(at_ms).is_some_and(|end_ms| {
            let is_newest = || next_ms.is_none_or(|next_ms| next_ms > end_ms);
            at_ms > end_ms.saturating_sub(self.back_ms) && (self.function.is_some() || is_newest())
        })
    }

    /// The end of the first window that ends at or after `at_ms`.
    fn end_behind(&self, at_ms: i64) -> Option<i64> {
        let Grid { start_ms, step_ms, count } = self.ends;
        let past_ms = at_ms.saturating_sub(start_ms).max(0);
        let steps = past_ms / step_ms + i64::from(past_ms % step_ms > 0);
        let is_there = usize::try_from(steps).is_ok_and(|steps| steps < count);
        is_there.then(|| start_ms.saturating_add(steps.saturating_mul(step_ms)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn need(back_ms: i64, function: Option<&str>) -> Need<'_> {
        Need { ends: Grid { start_ms: 100, step_ms: 50, count: 3 }, back_ms, function }
    }

    #[test]
    fn windows_are_left_open_and_may_lie_apart() {
        let narrow = need(10, Some("rate"));
        assert_eq!(
            (narrow.from_ms(), narrow.to_ms(), narrow.span_ms(), narrow.seen_ms()),
            (91, 200, 110, 30)
        );
        assert_eq!(narrow.stretches(40).collect::<Vec<_>>(), [(91, 100), (141, 150), (191, 200)]);
        assert_eq!(narrow.stretches(41).collect::<Vec<_>>(), [(91, 200)]);
        let wide = need(70, Some("rate"));
        assert_eq!((wide.seen_ms(), wide.is_sparse(0)), (170, false));
        assert_eq!(Need::all(5, 9).stretches(0).collect::<Vec<_>>(), [(5, 9)]);
        let last = |to_ms| wide.until(to_ms).to_ms();
        assert_eq!([last(0), last(149), last(150), last(i64::MAX)], [100, 100, 150, 200]);
    }

    #[test]
    fn skips_samples_outside_windows() {
        let of = |need: Need<'_>| (0..=220).filter(|at| need.has(*at, Some(at + 1))).collect::<Vec<_>>();
        let seen: Vec<i64> = (91..=100).chain(141..=150).chain(191..=200).collect();
        assert_eq!(of(need(10, Some(""))), seen);
        assert_eq!(of(need(10, None)), [100, 150, 200]);
        assert_eq!(of(need(70, Some(""))), (31..=200).collect::<Vec<_>>());
        let newest = need(70, None);
        assert!(newest.has(120, None) && newest.has(120, Some(151)) && !newest.has(120, Some(150)));
        assert!(!newest.has(201, None) && !newest.has(30, None));
    }
}
