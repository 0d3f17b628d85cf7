//! Native histograms, with Prometheus' semantics: one sample holds all buckets, with exponential or custom bounds.
//!
//! They live in a pool and a matrix holds only handles, so queries without histograms pay nothing for them.
//!
//! ```text
//! Source ─ handle ─► cell ─► Pool ─ get ─► NativeHistogram ─ add, scale, quantile ─► Pool ─ put ─► cell
//! ```

mod arithmetic;
mod bound;
mod pool;
mod quantile;
mod reset;
mod text;

pub use arithmetic::{Incompatible, Joined};
pub use pool::{Histograms, Pool};

/// The schema of histograms with custom bounds.
pub const OWN_BOUNDS: i32 = -53;

/// A bucket and its observation count.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Bucket {
    /// The index. Exponential bucket 0 ends at 1 (or -1). Custom bucket 0 ends at the first bound.
    pub index: i32,
    /// Observations. May be fractional in a computed histogram.
    pub count: f64,
}

/// The counter reset hint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Hint {
    /// Unknown.
    #[default]
    Unknown,
    /// The counter was reset.
    Reset,
    /// The counter was not reset.
    NotReset,
    /// A gauge histogram.
    Gauge,
}

/// A histogram.
#[derive(Debug, Clone, Default)]
pub struct NativeHistogram {
    /// The resolution: each bound is 2^(2^-schema) times the previous one. Or [`OWN_BOUNDS`].
    pub schema: i32,
    /// The number of observations.
    pub count: f64,
    /// The sum of observations.
    pub sum: f64,
    /// The largest absolute value in the zero bucket.
    pub zero_threshold: f64,
    /// Observations in the zero bucket.
    pub zero_count: f64,
    /// Positive buckets, sorted by unique index. With custom bounds, all buckets.
    pub positive: Vec<Bucket>,
    /// Negative buckets, from zero downwards.
    pub negative: Vec<Bucket>,
    /// Custom bounds, ascending, without +Inf.
    pub bounds: Vec<f64>,
    /// The counter reset hint.
    pub hint: Hint,
}

impl NativeHistogram {
    /// Whether it has custom bounds.
    pub fn has_own_bounds(&self) -> bool {
        self.schema == OWN_BOUNDS
    }

    /// Its size in bytes.
    pub fn bytes(&self) -> usize {
        let buckets = (self.positive.len() + self.negative.len()) * size_of::<Bucket>();
        size_of::<NativeHistogram>() + buckets + self.bounds.len() * size_of::<f64>()
    }

    /// An empty histogram with the same bucket layout.
    pub fn emptied(&self) -> NativeHistogram {
        NativeHistogram { schema: self.schema, bounds: self.bounds.clone(), ..NativeHistogram::default() }
    }
}

/// Ignores hints and empty buckets. A NaN count or sum equals itself.
impl PartialEq for NativeHistogram {
    fn eq(&self, other: &NativeHistogram) -> bool {
        let numbers = |own: &NativeHistogram| {
            [own.count, own.sum, own.zero_threshold, own.zero_count].map(f64::to_bits)
        };
        self.schema == other.schema
            && numbers(self) == numbers(other)
            && self.bounds == other.bounds
            && filled(&self.positive).eq(filled(&other.positive))
            && filled(&self.negative).eq(filled(&other.negative))
    }
}

/// The non-empty buckets.
fn filled(buckets: &[Bucket]) -> impl DoubleEndedIterator<Item = &Bucket> {
    buckets.iter().filter(|bucket| bucket.count != 0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A histogram with custom bounds and a zero sum.
    pub(crate) fn own(bounds: &[f64], counts: &[f64]) -> NativeHistogram {
        NativeHistogram { schema: OWN_BOUNDS, bounds: bounds.to_vec(), ..exponential(0, counts) }
    }

    /// A histogram with positive buckets from index 0 on.
    pub(crate) fn exponential(schema: i32, counts: &[f64]) -> NativeHistogram {
        let positive = (0..).zip(counts).map(|(index, count)| Bucket { index, count: *count }).collect();
        NativeHistogram { schema, count: counts.iter().sum(), positive, ..NativeHistogram::default() }
    }

    #[test]
    fn equality_ignores_hints_and_empty_buckets() {
        let plain = exponential(0, &[1.0, 0.0, 2.0]);
        let mut other = plain.clone();
        other.hint = Hint::Gauge;
        other.positive.remove(1);
        assert_eq!(plain, other);
        other.sum = 1.0;
        assert_ne!(plain, other);
    }
}
