//! The running aggregate of one group, for the steps that its series have covered so far.

use super::fold::{Count, Deviation, Fold, Group, Max, Mean, Min, Total, Variance};
use crate::cell::{ABSENT, is_absent, number};
use promql_parser::parser::token::{T_AVG, T_COUNT, T_GROUP, T_MAX, T_MIN, T_STDDEV, T_STDVAR, T_SUM};
use std::any::Any;

/// An aggregation of floats at each step.
pub(crate) trait Accumulator: Any + Send {
    /// Adds a series' values, which start at step `first`.
    fn add(&mut self, first: usize, values: &[f64]);
    /// Adds another accumulator of the same aggregation.
    fn merge(&mut self, other: &dyn Accumulator);
    /// The result at each of a query's steps.
    fn values(&self, steps: usize) -> Vec<f64>;
    /// Its size in memory.
    fn bytes(&self) -> usize;
}

/// Creates an empty accumulator.
pub(crate) type Constructor = fn() -> Box<dyn Accumulator>;

/// The constructor for an aggregation operator; `None` if the operator needs all values at once.
pub(crate) fn constructor(op: u16) -> Option<Constructor> {
    fn empty<F: Fold>() -> Box<dyn Accumulator> {
        Box::new(States::<F> { first: 0, states: Vec::new() })
    }
    Some(match op {
        T_SUM => empty::<Total>,
        T_AVG => empty::<Mean>,
        T_MIN => empty::<Min>,
        T_MAX => empty::<Max>,
        T_COUNT => empty::<Count>,
        T_GROUP => empty::<Group>,
        T_STDDEV => empty::<Deviation>,
        T_STDVAR => empty::<Variance>,
        _ => return None,
    })
}

struct States<F> {
    /// The step of the first state.
    first: usize,
    states: Vec<Option<F>>,
}

impl<F: Fold> States<F> {
    /// The states of `count` steps, which are added if necessary.
    fn cover(&mut self, first: usize, count: usize) -> &mut [Option<F>] {
        if self.states.is_empty() {
            self.first = first;
        }
        let before = self.first.saturating_sub(first);
        let after = (first + count).saturating_sub(self.first + self.states.len());
        self.states.reserve_exact(before + after);
        self.states.resize(self.states.len() + before + after, None);
        self.states.rotate_right(before);
        self.first -= before;
        &mut self.states[first - self.first..][..count]
    }
}

impl<F: Fold> Accumulator for States<F> {
    fn add(&mut self, first: usize, values: &[f64]) {
        for (state, value) in self.cover(first, values.len()).iter_mut().zip(values) {
            match state {
                _ if is_absent(*value) => {}
                Some(state) => state.push(*value),
                None => *state = Some(F::first(*value)),
            }
        }
    }

    fn merge(&mut self, other: &dyn Accumulator) {
        let Some(other) = (other as &dyn Any).downcast_ref::<States<F>>() else { return };
        for pair in self.cover(other.first, other.states.len()).iter_mut().zip(&other.states) {
            match pair {
                (_, None) => {}
                (Some(state), Some(other)) => state.merge(other),
                (state, other) => state.clone_from(other),
            }
        }
    }

    fn values(&self, steps: usize) -> Vec<f64> {
        let mut values = vec![ABSENT; steps];
        for (value, state) in values.iter_mut().skip(self.first).zip(&self.states) {
            *value = state.as_ref().map_or(ABSENT, |state| number(state.value()));
        }
        values
    }

    fn bytes(&self) -> usize {
        size_of_val(self.states.as_slice())
    }
}
