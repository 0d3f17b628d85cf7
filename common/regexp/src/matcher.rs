//! The label matcher of silences, routes and LogQL. Each has its own syntax, and all evaluate it here.

use crate::anchored;
use regex::{Regex, RegexBuilder};

/// Size limit of a compiled regex. Every silence keeps its own.
const SILENCE_BYTES_MAX: usize = 1 << 20;

/// A condition on one label. A missing label has the empty value.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LabelMatcher {
    /// The label's name.
    pub name: String,
    /// The text or pattern, as written.
    pub value: String,
    /// The anchored `value`, for `=~` and `!~`.
    pub regex: Option<Regex>,
    /// Whether the operator is `!=` or `!~`.
    pub is_negated: bool,
}

impl LabelMatcher {
    /// Compares the label with `regex` or, without one, with `value`.
    pub fn new(name: String, value: String, regex: Option<Regex>, is_negated: bool) -> LabelMatcher {
        LabelMatcher { name, value, regex, is_negated }
    }

    /// A matcher of an existing silence; `None` if its regex is invalid. A regex that only the `regex` crate accepts
    /// keeps its meaning, because release 0.1.0 stored such silences.
    pub fn of_silence(name: String, value: String, is_regex: bool, is_negated: bool) -> Option<LabelMatcher> {
        let native = || Regex::new(&format!("^(?:{value})$")).ok();
        let regex =
            if is_regex { Some(LabelMatcher::alertmanager_regex(&value).or_else(native)?) } else { None };
        Some(LabelMatcher { name, value, regex, is_negated })
    }

    /// Compiles a pattern as Alertmanager does: unlike in PromQL, `.` does not match a line feed. `None` if it is
    /// invalid or too large.
    pub fn alertmanager_regex(pattern: &str) -> Option<Regex> {
        let fits =
            |regex: &Regex| RegexBuilder::new(regex.as_str()).size_limit(SILENCE_BYTES_MAX).build().is_ok();
        anchored(&format!("(?-s){pattern}")).ok().filter(fits)
    }

    /// Whether a value of the label matches.
    pub fn matches(&self, value: &str) -> bool {
        self.regex.as_ref().map_or_else(|| value == self.value, |regex| regex.is_match(value))
            != self.is_negated
    }

    /// `=`, `!=`, `=~` or `!~`.
    pub fn operator(&self) -> &'static str {
        match (&self.regex, self.is_negated) {
            (None, false) => "=",
            (None, true) => "!=",
            (Some(_), false) => "=~",
            (Some(_), true) => "!~",
        }
    }
}
