//! Line filters: `|=`, `|~`, `|>` and their negations.

use super::ip::IpRange;
use super::pattern::Pattern;
use memchr::memmem::Finder;
use regex::Regex;

/// Passes a line that meets any condition, or if negated, none.
#[derive(Clone, Debug)]
pub(crate) struct LineFilter {
    pub alternatives: Vec<Condition>,
    pub is_negated: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum Condition {
    Contains(Box<Finder<'static>>),
    Regex(Regex),
    Pattern(Pattern),
    Ip(IpRange),
}

impl LineFilter {
    /// Whether it passes every line, like the empty filter that Grafana's query builder adds.
    pub(crate) fn is_trivial(&self) -> bool {
        let is_empty = |one: &Condition| matches!(one, Condition::Contains(text) if text.needle().is_empty());
        !self.is_negated && self.alternatives.iter().any(is_empty)
    }

    pub(crate) fn matches(&self, line: &str) -> bool {
        let is_met = |condition: &Condition| match condition {
            Condition::Contains(finder) => finder.find(line.as_bytes()).is_some(),
            Condition::Regex(regex) => regex.is_match(line),
            Condition::Pattern(pattern) => pattern.matches(line),
            Condition::Ip(range) => range.occurs_in(line),
        };
        self.alternatives.iter().any(is_met) != self.is_negated
    }
}
