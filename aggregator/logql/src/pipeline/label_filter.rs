//! Label filters. A value that cannot be converted does not reject its entry, but marks it with an error.

use super::ip::IpRange;
use super::record::{ERROR, EntryLabels};
use crate::selector::Matcher;
use crate::units::Unit;

#[derive(Clone, Debug)]
pub(crate) enum LabelFilter {
    All(Vec<LabelFilter>),
    Any(Vec<LabelFilter>),
    Text(Matcher),
    Number { name: String, unit: Unit, holds: fn(&f64, &f64) -> bool, limit: f64 },
    Ip { name: String, range: IpRange, is_negated: bool },
}

impl LabelFilter {
    /// Whether the entry passes.
    pub(crate) fn apply(&self, labels: &mut EntryLabels<'_>) -> bool {
        match self {
            // As in Loki, every operand runs, because it may record an error.
            LabelFilter::All(filters) => filters.iter().filter(|filter| !filter.apply(labels)).count() == 0,
            LabelFilter::Any(filters) => filters.iter().any(|filter| filter.apply(labels)),
            LabelFilter::Text(matcher) => {
                let passes = matcher.matches(labels.get(&matcher.name).unwrap_or_default());
                labels.is_error_expected |= passes && matcher.name == ERROR && !matcher.matches("");
                passes
            }
            LabelFilter::Number { name, unit, holds, limit } => {
                match labels.get(name).map(|text| unit.parse(text)) {
                    None => false,
                    Some(Ok(value)) => holds(&value, limit),
                    Some(Err(details)) => {
                        if labels.error().is_none() {
                            labels.fail("LabelFilterErr", &format!("label {name}: {details}"));
                        }
                        true
                    }
                }
            }
            LabelFilter::Ip { name, range, is_negated } => {
                labels.error().is_some()
                    || labels.get(name).is_some_and(|text| range.occurs_in(text) != *is_negated)
            }
        }
    }

    /// The labels that it reads.
    pub(crate) fn names(&self) -> Vec<&str> {
        match self {
            LabelFilter::All(filters) | LabelFilter::Any(filters) => {
                filters.iter().flat_map(LabelFilter::names).collect()
            }
            LabelFilter::Text(Matcher { name, .. })
            | LabelFilter::Number { name, .. }
            | LabelFilter::Ip { name, .. } => vec![name],
        }
    }

    /// Its filters of one label each.
    pub(crate) fn leaves(&self) -> Vec<&LabelFilter> {
        match self {
            LabelFilter::All(filters) | LabelFilter::Any(filters) => {
                filters.iter().flat_map(LabelFilter::leaves).collect()
            }
            _ => vec![self],
        }
    }

    /// Those of its leaves that an entry must pass.
    pub(crate) fn required(&self) -> Vec<&LabelFilter> {
        match self {
            LabelFilter::All(filters) => filters.iter().flat_map(LabelFilter::required).collect(),
            LabelFilter::Any(_) => Vec::new(),
            _ => vec![self],
        }
    }

    /// Whether an entry in which a label has this value can pass.
    pub(crate) fn may_pass(&self, name: &str, value: &str) -> bool {
        match self {
            LabelFilter::All(filters) => filters.iter().all(|filter| filter.may_pass(name, value)),
            LabelFilter::Any(filters) => filters.iter().any(|filter| filter.may_pass(name, value)),
            LabelFilter::Text(matcher) => matcher.name != name || matcher.matches(value),
            LabelFilter::Number { .. } | LabelFilter::Ip { .. } => true,
        }
    }
}
