//! Stream selectors.

use crate::syntax;
use quorate_common::model::label::Labels;
use quorate_promql::Error;
pub(crate) use quorate_regexp::LabelMatcher as Matcher;
use std::fmt;

/// A stream selector. `{}` selects every stream.
#[derive(Clone, Debug)]
pub struct Selector {
    pub(crate) matchers: Vec<Matcher>,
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

    /// Its matchers.
    pub fn matchers(&self) -> &[Matcher] {
        &self.matchers
    }

    /// The labels that it names, sorted and without duplicates.
    pub fn label_names(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self.matchers.iter().map(|matcher| matcher.name.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        names
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        for (at, matcher) in self.matchers.iter().enumerate() {
            let name = &matcher.name;
            let operator = matcher.operator();
            let value = &matcher.value;
            write!(f, "{}{name}{operator}{}", if at == 0 { "" } else { ", " }, syntax::quote(value))?;
        }
        f.write_str("}")
    }
}
