//! Numerically stable sums, means and quantiles.

/// A compensated sum.
#[derive(Debug, Clone, Copy, Default)]
pub struct Sum {
    /// The rounded sum.
    pub(crate) value: f64,
    /// The accumulated rounding error.
    pub(crate) rest: f64,
}

impl Sum {
    /// The sum of one number.
    pub fn of(value: f64) -> Sum {
        Sum { value, rest: 0.0 }
    }

    /// Adds another sum. The order of the numbers then matters only at extreme magnitudes.
    pub fn merge(self, other: Sum) -> Sum {
        Sum { value: self.value, rest: self.rest + other.rest }.plus(other.value)
    }

    /// Adds a number. Uses two-sum, which needs no comparison of magnitudes.
    pub(crate) fn plus(self, number: f64) -> Sum {
        let value = self.value + number;
        if value.is_infinite() {
            return Sum { value, rest: 0.0 };
        }
        self.plus_finite(number)
    }

    /// Like `plus`, but the error of an infinite sum is NaN.
    #[inline]
    pub(crate) fn plus_finite(self, number: f64) -> Sum {
        let value = self.value + number;
        let added = value - self.value;
        Sum { value, rest: self.rest + ((self.value - (value - added)) + (number - added)) }
    }

    /// The sum.
    pub fn total(self) -> f64 {
        if self.value.is_infinite() { self.value } else { self.value + self.rest }
    }
}

/// A mean that sums its values, and switches to an incremental mean on overflow.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Mean {
    sum: Sum,
    count: f64,
    is_incremental: bool,
}

impl Mean {
    /// Adds a number.
    #[inline(always)]
    pub(crate) fn push(&mut self, number: f64) {
        self.count += 1.0;
        if !self.is_incremental {
            let sum = self.sum.plus(number);
            if self.count == 1.0 || !sum.value.is_infinite() {
                self.sum = sum;
                return;
            }
            self.is_incremental = true;
            let before = self.count - 1.0;
            self.sum = Sum { value: self.sum.value / before, rest: self.sum.rest / before };
        }

        let weight = (self.count - 1.0) / self.count;
        let scaled = Sum { value: self.sum.value * weight, rest: self.sum.rest * weight };
        self.sum = scaled.plus(number / self.count);
    }

    /// Adds the numbers of another mean. Neither is empty.
    pub(crate) fn merge(&mut self, other: &Mean) {
        let mut sum = self.sum.merge(other.sum);
        let count = self.count + other.count;
        let is_incremental = self.is_incremental || other.is_incremental || sum.value.is_infinite();
        if is_incremental {
            sum = Sum::of(self.value() * (self.count / count)).plus(other.value() * (other.count / count));
        }
        *self = Mean { sum, count, is_incremental };
    }

    /// The mean of all numbers added.
    pub(crate) fn value(&self) -> f64 {
        if self.is_incremental {
            return self.sum.total();
        }
        self.sum.value / self.count + self.sum.rest / self.count
    }
}

/// A quantile. Reorders `values`.
pub(crate) fn quantile(quantile: f64, values: &mut [f64]) -> f64 {
    let Some(rank) = Rank::of(quantile, values.len()) else { return outside(quantile, values.len()) };
    let (_, lower, above) = values.select_nth_unstable_by(rank.lower, compare);
    let upper = above.iter().copied().min_by(compare).unwrap_or(*lower);
    rank.between(*lower, upper)
}

/// A quantile of sorted values.
pub(crate) fn of_sorted(quantile: f64, values: &[f64]) -> f64 {
    let Some(rank) = Rank::of(quantile, values.len()) else { return outside(quantile, values.len()) };
    let at = |place: usize| values.get(place).copied();
    let lower = at(rank.lower).unwrap_or(f64::NAN);
    rank.between(lower, at(rank.lower + 1).unwrap_or(lower))
}

/// The result for empty input or a quantile outside 0 to 1.
fn outside(quantile: f64, count: usize) -> f64 {
    match quantile {
        _ if count == 0 || quantile.is_nan() => f64::NAN,
        _ if quantile < 0.0 => f64::NEG_INFINITY,
        _ => f64::INFINITY,
    }
}

/// A fractional position in a sorted list.
struct Rank {
    /// The lower index.
    lower: usize,
    /// The weight of the next value.
    weight: f64,
}

impl Rank {
    /// The position of a quantile among `count` values; `None` if it is out of range.
    fn of(quantile: f64, count: usize) -> Option<Rank> {
        let last = count.checked_sub(1)?;
        if !(0.0..=1.0).contains(&quantile) {
            return None;
        }

        let rank = quantile * last as f64;
        Some(Rank { lower: (rank.floor() as usize).min(last), weight: rank - rank.floor() })
    }

    fn between(&self, lower: f64, upper: f64) -> f64 {
        lower * (1.0 - self.weight) + upper * self.weight
    }
}

/// By value, NaN first.
pub(crate) fn compare(left: &f64, right: &f64) -> std::cmp::Ordering {
    match (left.is_nan(), right.is_nan()) {
        (true, true) => std::cmp::Ordering::Equal,
        (true, false) => std::cmp::Ordering::Less,
        (false, true) => std::cmp::Ordering::Greater,
        (false, false) => left.total_cmp(right),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compensates_rounding_and_overflow() {
        let sum = [5e15, 0.5, 0.5, -5e15].into_iter().fold(Sum::default(), Sum::plus);
        assert_eq!(sum.total(), 1.0);
        let mut mean = Mean::default();
        [f64::MAX, f64::MAX].into_iter().for_each(|value| mean.push(value));
        assert_eq!(mean.value(), f64::MAX);
    }

    #[test]
    fn interpolates_quantiles() {
        assert_eq!(quantile(0.5, &mut [4.0, 1.0, 3.0, 2.0]), 2.5);
        assert_eq!(quantile(1.0, &mut [4.0, 1.0]), 4.0);
        assert!(quantile(0.5, &mut []).is_nan());
    }
}
