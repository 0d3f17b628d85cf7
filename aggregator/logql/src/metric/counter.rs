//! The increase of an unwrapped counter, for `rate_counter`.

use std::ops::Range;

/// A summary of consecutive values.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Counter {
    first: f64,
    last: f64,
    first_ns: i64,
    last_ns: i64,
    /// The number of steps from one value to the next.
    intervals: f64,
    increase: f64,
}

impl Counter {
    pub(crate) fn of(at_ns: i64, value: f64) -> Counter {
        Counter { first: value, last: value, first_ns: at_ns, last_ns: at_ns, intervals: 0.0, increase: 0.0 }
    }

    /// Must be called in time order. A decrease is a reset to zero.
    pub(crate) fn merge(self, later: Counter) -> Counter {
        let between = if later.first < self.last { later.first } else { later.first - self.last };
        Counter {
            last: later.last,
            last_ns: later.last_ns,
            intervals: self.intervals + 1.0 + later.intervals,
            increase: self.increase + between + later.increase,
            ..self
        }
    }

    /// The increase, extrapolated as in Loki and Prometheus: to each end of the window that is about one interval away
    /// at most, else by half an interval, and never to before the counter was zero.
    pub(crate) fn increase_in(self, window_ns: Range<i128>) -> f64 {
        if self.intervals == 0.0 {
            return 0.0;
        }

        let first_ns = i128::from(self.first_ns);
        let last_ns = i128::from(self.last_ns);
        let seconds = |ns: i128| ns as f64 / 1e9;
        let covered = seconds(last_ns - first_ns);
        let interval = covered / self.intervals;
        let margin =
            |gap_ns| Some(seconds(gap_ns)).filter(|gap| *gap < interval * 1.1).unwrap_or(interval / 2.0);
        let mut before = margin(first_ns - window_ns.start);
        if self.increase > 0.0 && self.first >= 0.0 {
            before = before.min(covered * self.first / self.increase);
        }

        self.increase * (before + covered + margin(window_ns.end - last_ns)) / covered
    }
}
