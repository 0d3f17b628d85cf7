//! Stream selectors, and the label matchers that pipelines use too.

use crate::syntax;
use quorate_common::model::label::Labels;
use quorate_promql::Error;
use regex::Regex;
use std::fmt;

/// A stream selector. `{}` selects every stream.
#[derive(Clone, Debug)]
pub struct Selector {
    pub(crate) matchers: Vec<Matcher>,
}

/// A condition on one label. A missing label has the empty value.
#[derive(Clone, Debug)]
pub(crate) struct Matcher {
    pub name: String,
    pub value: String,
    /// The anchored `value`, for `=~` and `!~`.
    pub regex: Option<Regex>,
    pub is_negated: bool,
}

impl Selector {
    /// Parses a selector without a pipeline.
    pub fn parse(text: &str) -> Result<Selector, Error> {
        syntax::selector(text)
    }

    /// Whether it selects a stream.
    pub fn matches(&self, labels: &Labels) -> bool {
        self.matchers.iter().all(|matcher| matcher.matches(labels.get(&matcher.name).unwrap_or_default()))
    }

    /// The labels that it names, sorted and without duplicates.
    pub fn label_names(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self.matchers.iter().map(|matcher| matcher.name.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        names
    }
}

impl Matcher {
    pub(crate) fn matches(&self, value: &str) -> bool {
        self.regex.as_ref().map_or_else(|| value == self.value, |regex| regex.is_match(value))
            != self.is_negated
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        for (at, Matcher { name, value, regex, is_negated }) in self.matchers.iter().enumerate() {
            let operator = match (regex, is_negated) {
                (None, false) => "=",
                (None, true) => "!=",
                (Some(_), false) => "=~",
                (Some(_), true) => "!~",
            };
            write!(f, "{}{name}{operator}{}", if at == 0 { "" } else { ", " }, syntax::quote(value))?;
        }
        f.write_str("}")
    }
}
