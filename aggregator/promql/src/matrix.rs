//! The series-by-steps matrix that every subexpression evaluates to.

use crate::cell::{ABSENT, is_absent};
use crate::error::Error;
use crate::labels::{LabelSet, NAME};
use std::collections::HashMap;

/// One series with a value on every step, [`ABSENT`] where there is none.
#[derive(Debug, Clone)]
pub struct Series {
    /// Its labels.
    pub labels: LabelSet,
    /// Whether the metric name is dropped at the end of the query. Until then it distinguishes series.
    pub drops_name: bool,
    /// One value per step.
    pub values: Vec<f64>,
}

impl Series {
    /// A series without a value.
    pub fn empty(labels: LabelSet, drops_name: bool, steps: usize) -> Series {
        Series { labels, drops_name, values: vec![ABSENT; steps] }
    }

    /// Whether it has any value.
    pub fn has_values(&self) -> bool {
        self.values.iter().any(|value| !is_absent(*value))
    }

    /// The value on a step.
    pub fn at(&self, step: usize) -> f64 {
        self.values.get(step).copied().unwrap_or(ABSENT)
    }
}

/// Series that share the same steps.
pub(crate) type Matrix = Vec<Series>;

/// What an expression yields.
#[derive(Debug)]
pub(crate) enum Value {
    /// A number per step.
    Scalar(Vec<f64>),
    /// A string.
    Text(String),
    /// Series.
    Vector(Matrix),
}

/// The error for two results with the same labels.
pub(crate) const SAME_LABELS: &str = "vector cannot contain metrics with the same labelset";

/// Merges series with the same labels, which must not have values at the same step.
pub(crate) fn merge(matrix: Matrix) -> Result<Matrix, Error> {
    // Strictly sorted series have no duplicates.
    if matrix.is_sorted_by(|left, right| left.labels < right.labels) {
        return Ok(matrix);
    }

    let mut places: HashMap<LabelSet, usize> = HashMap::with_capacity(matrix.len());
    let mut merged: Matrix = Vec::with_capacity(matrix.len());
    for series in matrix {
        let place = *places.entry(series.labels.clone()).or_insert(merged.len());
        match merged.get_mut(place) {
            None => merged.push(series),
            Some(first) => join(first, &series)?,
        }
    }
    Ok(merged)
}

/// Adds the values of `other` to `first`. Fails if both have one at the same step.
pub(crate) fn join(first: &mut Series, other: &Series) -> Result<(), Error> {
    for (own, value) in first.values.iter_mut().zip(&other.values) {
        match (is_absent(*own), is_absent(*value)) {
            (true, _) => *own = *value,
            (false, true) => {}
            (false, false) => return Error::data(SAME_LABELS),
        }
    }
    Ok(())
}

/// Drops the names marked for removal, and the series without values.
pub(crate) fn finish(mut matrix: Matrix) -> Result<Matrix, Error> {
    matrix.retain(Series::has_values);
    for series in matrix.iter_mut().filter(|series| series.drops_name) {
        series.labels.set(NAME, "");
        series.drops_name = false;
    }
    merge(matrix)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(name: &str, values: &[f64]) -> Series {
        Series { labels: LabelSet::new([(NAME, name)]), drops_name: true, values: values.to_vec() }
    }

    #[test]
    fn merges_series_unless_they_overlap() {
        let joined = finish(vec![series("a", &[1.0, ABSENT]), series("b", &[ABSENT, 2.0])]).unwrap();
        assert_eq!(joined.len(), 1);
        assert_eq!(joined[0].values, [1.0, 2.0]);
        let error = finish(vec![series("a", &[1.0]), series("b", &[2.0])]).unwrap_err();
        assert_eq!(error.to_string(), SAME_LABELS);
    }
}
