//! `label_replace` and `label_join`.

use super::sort::text_of;
use crate::error::Error;
use crate::evaluate::Evaluator;
use crate::grid::Grid;
use crate::labels::{LabelSet, NAME};
use crate::matrix::{Matrix, merge};
use crate::pattern::PatternBudget;
use promql_parser::parser::Expr;
use quorate_regexp::{Pattern, Usage, excerpt, expand};
use regex::Regex;

impl Evaluator<'_, '_> {
    /// Evaluates `label_replace` or `label_join`.
    pub(super) fn relabel(&mut self, name: &str, args: &[&Expr], grid: Grid) -> Result<Matrix, Error> {
        let [arg, texts @ ..] = args else { return Error::data("missing argument") };
        let texts: Vec<&str> = texts.iter().filter_map(|text| text_of(text)).collect();
        let change = match (name, texts.as_slice()) {
            ("label_replace", [to, replacement, from, pattern]) => {
                Change::Replace { to, replacement, from, pattern: pattern_of(pattern)? }
            }
            ("label_join", [to, separator, from @ ..]) => Change::Join { to, separator, from },
            _ => return Error::data(format!("{name}: expected string arguments")),
        };
        change.check(name)?;

        let mut matrix = self.eval_vector(arg, grid)?;
        for series in &mut matrix {
            // Nested calls multiply the length, so charge it before allocating.
            self.budget.take(change.bytes_max(&series.labels).saturating_add(series.labels.bytes()))?;
            if let Some(value) = change.value(&series.labels) {
                series.labels.set(change.to(), &value);
                series.drops_name &= change.to() != NAME;
            }
        }
        merge(matrix)
    }
}

enum Change<'a> {
    Replace { to: &'a str, replacement: &'a str, from: &'a str, pattern: Regex },
    Join { to: &'a str, separator: &'a str, from: &'a [&'a str] },
}

impl Change<'_> {
    fn to(&self) -> &str {
        match self {
            Change::Replace { to, .. } | Change::Join { to, .. } => to,
        }
    }

    /// Label names must be non-empty. The parser has checked that they are UTF-8.
    fn check(&self, name: &str) -> Result<(), Error> {
        let is_name = |name: &str| !name.is_empty();
        if !is_name(self.to()) {
            return Error::data(format!("invalid destination label name in {name}(): {}", self.to()));
        }
        if let Change::Join { from, .. } = self
            && let Some(from) = from.iter().find(|from| !is_name(from))
        {
            return Error::data(format!("invalid source label name in {name}(): {from}"));
        }
        Ok(())
    }

    /// An upper bound on the length of the new value.
    fn bytes_max(&self, labels: &LabelSet) -> usize {
        match self {
            Change::Replace { replacement, from, .. } => {
                replacement.len() + replacement.matches('$').count() * labels.get(from).len()
            }
            Change::Join { separator, from, .. } => {
                from.iter().map(|name| labels.get(name).len() + separator.len()).sum()
            }
        }
    }

    /// The new value, if there is one.
    fn value(&self, labels: &LabelSet) -> Option<String> {
        match self {
            Change::Replace { replacement, from, pattern, .. } => {
                let captures = pattern.captures(labels.get(from))?;
                let mut value = String::new();
                expand(pattern, &captures, replacement, &mut value);
                Some(value)
            }
            Change::Join { separator, from, .. } => {
                let values: Vec<&str> = from.iter().map(|name| labels.get(name)).collect();
                Some(values.join(separator))
            }
        }
    }
}

fn pattern_of(source: &str) -> Result<Regex, Error> {
    let compiled = Pattern::parse_lenient(source, Usage::Capture).and_then(|pattern| {
        PatternBudget::default().compile(source, &pattern).map_err(|error| error.to_string())
    });
    compiled.map_err(|cause| {
        Error::Evaluate(format!(
            "invalid regular expression in label_replace(): {}: {cause}",
            excerpt(source)
        ))
    })
}
