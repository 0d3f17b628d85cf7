//! Aggregations that select series without changing them: `topk`, `bottomk`, `limitk` and `limit_ratio`.

use super::{Group, each_step};
use crate::cell::is_float;
use crate::error::Error;
use crate::evaluate::Evaluator;
use crate::labels::LabelSet;
use crate::matrix::{Matrix, Series};
use crate::number::text_of;
use promql_parser::parser::Expr;
use promql_parser::parser::token::{T_BOTTOMK, T_LIMIT_RATIO, T_TOPK};
use std::cmp::Ordering;
use std::hash::{DefaultHasher, Hash, Hasher};

impl Evaluator<'_, '_> {
    /// Selects series from each group. With a single step, they are returned in rank order.
    pub(super) fn choose(
        &mut self,
        expr: &Expr,
        op: u16,
        parameter: &[f64],
        matrix: Matrix,
        groups: &[Group],
    ) -> Result<Matrix, Error> {
        self.check_parameter(expr, op, parameter)?;
        if matrix.is_empty() {
            return Ok(matrix);
        }

        let mut result: Vec<Series> = Vec::with_capacity(matrix.len());
        for group in groups {
            self.budget.make(group.members.len(), parameter.len())?;
            let mut members: Vec<&Series> = group.members.iter().filter_map(|at| matrix.get(*at)).collect();
            if !self.has_order() {
                // The input's order depends on the range. A step's result must not, because it is cached.
                members.sort_by(|left, right| left.labels.cmp(&right.labels));
            }
            let (chosen, has_ignored) = choose(op, &members, parameter);
            result.extend(chosen);
            if has_ignored {
                let place = self.query.spans().argument(expr, 1).to_owned();
                self.ignored(if op == T_TOPK { "topk" } else { "bottomk" }, &place);
            }
        }
        Ok(result)
    }

    fn check_parameter(&mut self, expr: &Expr, op: u16, parameter: &[f64]) -> Result<(), Error> {
        if op != T_LIMIT_RATIO {
            return match parameter.iter().find(|value| value.is_nan() || value.abs() >= 9.2e18) {
                Some(value) if value.is_nan() => Error::data("Parameter value is NaN"),
                Some(value) => Error::data(format!("Scalar value {} overflows int64", text_of(*value))),
                None => Ok(()),
            };
        }

        for ratio in parameter.iter().filter(|ratio| !(-1.0..=1.0).contains(*ratio)) {
            if ratio.is_nan() {
                return Error::data("Ratio value is NaN");
            }
            let bound = text_of(ratio.signum());
            let ratio = text_of(*ratio);
            let place = self.query.spans().argument(expr, 0);
            let text = format!("ratio value should be between -1 and 1, got {ratio}, capping to {bound}");
            self.notes.warn(text, place);
        }
        Ok(())
    }
}

/// The selected series of a group, with values only at the steps that select them, and whether histograms were ignored.
fn choose(op: u16, members: &[&Series], parameter: &[f64]) -> (Vec<Series>, bool) {
    let mut chosen: Vec<Option<Series>> = vec![None; members.len()];
    let mut ranked = Vec::new();
    let mut has_ignored = false;
    each_step(members, parameter.len(), |step, order| {
        has_ignored |= rank(op, members, parameter[step], order);
        for &(at, value) in &*order {
            let empty = || Series::empty(members[at].labels.clone(), members[at].drops_name, parameter.len());
            chosen[at].get_or_insert_with(empty).values[step] = value;
            ranked.extend(chosen[at].take_if(|_| parameter.len() == 1));
        }
    });

    ranked.extend(chosen.into_iter().flatten());
    (ranked, has_ignored)
}

/// Keeps the members in `order` that a step selects, best first. Returns true if histograms were ignored.
fn rank(op: u16, members: &[&Series], parameter: f64, order: &mut Vec<(usize, f64)>) -> bool {
    if op == T_LIMIT_RATIO {
        order.retain(|(at, _)| is_drawn(&members[*at].labels, parameter));
        return false;
    }

    let count = if parameter >= 1.0 { parameter as usize } else { 0 };
    let mut has_ignored = false;
    if matches!(op, T_TOPK | T_BOTTOMK) {
        let present = order.len();
        order.retain(|(_, value)| is_float(*value));
        has_ignored = order.len() < present;
        // Break ties by index, so that partial selection is deterministic.
        let by_value = |left: &(usize, f64), right: &(usize, f64)| {
            nan_last(left.1, right.1, op == T_TOPK).then(left.0.cmp(&right.0))
        };
        if (1..order.len()).contains(&count) {
            order.select_nth_unstable_by(count - 1, by_value);
            order.truncate(count);
        }
        order.sort_unstable_by(by_value);
    }

    order.truncate(count);
    has_ignored && parameter >= 1.0
}

fn nan_last(left: f64, right: f64, is_descending: bool) -> Ordering {
    match (left.is_nan(), right.is_nan()) {
        (true, true) => Ordering::Equal,
        (true, false) => Ordering::Greater,
        (false, true) => Ordering::Less,
        _ if is_descending => right.total_cmp(&left),
        _ => left.total_cmp(&right),
    }
}

/// Whether a series is in the sample for `ratio`. A negative ratio `r` selects the complement of `1 + r`.
fn is_drawn(labels: &LabelSet, ratio: f64) -> bool {
    let mut hasher = DefaultHasher::new();
    // Hash the pairs, so that every process selects the same series.
    for pair in labels.iter() {
        pair.hash(&mut hasher);
    }
    let place = hasher.finish() as f64 / u64::MAX as f64;
    if ratio >= 0.0 { place < ratio || ratio >= 1.0 } else { place >= 1.0 + ratio }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn negative_ratio_selects_complement() {
        for name in ["a", "b", "c", "d", "e"] {
            let labels = LabelSet::new([("name", name)]);
            for share in [0.0, 0.2, 0.5, 0.9] {
                assert_ne!(is_drawn(&labels, share), is_drawn(&labels, share - 1.0));
            }
            assert!(is_drawn(&labels, 1.0) && is_drawn(&labels, -1.0) && !is_drawn(&labels, 0.0));
        }
    }
}
