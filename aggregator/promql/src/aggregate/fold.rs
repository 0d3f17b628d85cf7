//! Aggregations computed incrementally, one value at a time.

use crate::cell::ABSENT;
use crate::statistic::{self, Sum};

/// The running state of an aggregation.
pub(crate) trait Fold: Clone + Send + 'static {
    /// Whether native histograms count.
    const COUNTS_HISTOGRAMS: bool = false;
    /// The state after the first value.
    fn first(value: f64) -> Self;
    /// Adds a value.
    fn push(&mut self, value: f64);
    /// Adds the values of another state.
    fn merge(&mut self, other: &Self);
    /// The result.
    fn value(&self) -> f64;
}

/// A sum.
#[derive(Clone)]
pub(crate) struct Total(Sum);

impl Fold for Total {
    fn first(value: f64) -> Total {
        Total(Sum { value, rest: 0.0 })
    }
    fn push(&mut self, value: f64) {
        self.0 = self.0.plus(value);
    }
    fn merge(&mut self, other: &Total) {
        self.0 = self.0.merge(other.0);
    }
    fn value(&self) -> f64 {
        self.0.total()
    }
}

/// A mean.
#[derive(Clone)]
pub(crate) struct Mean(statistic::Mean);

impl Fold for Mean {
    fn first(value: f64) -> Mean {
        let mut mean = statistic::Mean::default();
        mean.push(value);
        Mean(mean)
    }
    #[inline(always)]
    fn push(&mut self, value: f64) {
        self.0.push(value);
    }
    fn merge(&mut self, other: &Mean) {
        self.0.merge(&other.0);
    }
    fn value(&self) -> f64 {
        self.0.value()
    }
}

/// The minimum. NaN only if all values are NaN.
#[derive(Clone)]
pub(crate) struct Min(f64);

impl Fold for Min {
    fn first(value: f64) -> Min {
        Min(value)
    }
    fn push(&mut self, value: f64) {
        self.0 = self.0.min(value);
    }
    fn merge(&mut self, other: &Min) {
        self.push(other.0);
    }
    fn value(&self) -> f64 {
        self.0
    }
}

/// The maximum. NaN only if all values are NaN.
#[derive(Clone)]
pub(crate) struct Max(f64);

impl Fold for Max {
    fn first(value: f64) -> Max {
        Max(value)
    }
    fn push(&mut self, value: f64) {
        self.0 = self.0.max(value);
    }
    fn merge(&mut self, other: &Max) {
        self.push(other.0);
    }
    fn value(&self) -> f64 {
        self.0
    }
}

/// The number of values.
#[derive(Clone)]
pub(crate) struct Count(f64);

impl Fold for Count {
    const COUNTS_HISTOGRAMS: bool = true;
    fn first(_: f64) -> Count {
        Count(1.0)
    }
    fn push(&mut self, _: f64) {
        self.0 += 1.0;
    }
    fn merge(&mut self, other: &Count) {
        self.0 += other.0;
    }
    fn value(&self) -> f64 {
        self.0
    }
}

/// `group`: 1 if there is any value.
#[derive(Clone)]
pub(crate) struct Group;

impl Fold for Group {
    const COUNTS_HISTOGRAMS: bool = true;
    fn first(_: f64) -> Group {
        Group
    }
    fn push(&mut self, _: f64) {}
    fn merge(&mut self, _: &Group) {}
    fn value(&self) -> f64 {
        1.0
    }
}

/// The population variance.
#[derive(Clone)]
pub(crate) struct Variance {
    count: f64,
    mean: f64,
    squares: f64,
}

impl Fold for Variance {
    fn first(value: f64) -> Variance {
        Variance { count: 1.0, mean: value, squares: if value.is_finite() { 0.0 } else { f64::NAN } }
    }
    fn push(&mut self, value: f64) {
        self.count += 1.0;
        let distance = value - self.mean;
        self.mean += distance / self.count;
        self.squares += distance * (value - self.mean);
    }
    fn merge(&mut self, other: &Variance) {
        let distance = other.mean - self.mean;
        let share = other.count / (self.count + other.count);
        self.squares += other.squares + distance * (distance * share) * self.count;
        self.mean += distance * share;
        self.count += other.count;
    }
    fn value(&self) -> f64 {
        if self.count > 0.0 { self.squares / self.count } else { ABSENT }
    }
}

/// The standard deviation.
#[derive(Clone)]
pub(crate) struct Deviation(Variance);

impl Fold for Deviation {
    fn first(value: f64) -> Deviation {
        Deviation(Variance::first(value))
    }
    fn push(&mut self, value: f64) {
        self.0.push(value);
    }
    fn merge(&mut self, other: &Deviation) {
        self.0.merge(&other.0);
    }
    fn value(&self) -> f64 {
        self.0.value().sqrt()
    }
}
