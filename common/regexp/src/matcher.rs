//! The label matcher of silences, routes and LogQL. Each has its own syntax, and all evaluate it here.

use crate::{COMPILED_BYTES_MAX, Pattern, Usage, budget, compile_with_groups};
use regex::Regex;
use regex_syntax::hir::Look;
use regex_syntax::hir::literal::Extractor;

/// Size limit of a compiled regex.
const MATCHER_BYTES_MAX: usize = 1 << 20;
/// The size limit of release 0.1.0.
const NATIVE_BYTES_MAX: usize = 10 << 20;
/// The most prefixes of one matcher, and the most characters of a class that become prefixes.
const PREFIXES_MAX: usize = 32;
const PREFIX_CLASS_MAX: usize = 4;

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
        let native = || budget::compile(&format!("^(?:{value})$"), NATIVE_BYTES_MAX).ok();
        let regex =
            if is_regex { Some(LabelMatcher::alertmanager_regex(&value).or_else(native)?) } else { None };
        Some(LabelMatcher { name, value, regex, is_negated })
    }

    /// Compiles a pattern as Alertmanager does: unlike in PromQL, `.` does not match a line feed. `None` if it is
    /// invalid or too large.
    pub fn alertmanager_regex(pattern: &str) -> Option<Regex> {
        let pattern = Pattern::parse_lenient(&format!("(?-s){pattern}"), Usage::Capture).ok()?;
        compile_with_groups(pattern.as_str(), MATCHER_BYTES_MAX, COMPILED_BYTES_MAX).ok()
    }

    /// Every value that matches starts with one of these. The empty prefix stands for any value.
    pub fn prefixes(&self) -> Vec<Vec<u8>> {
        let known = match &self.regex {
            _ if self.is_negated => None,
            Some(regex) => literal_prefixes(regex),
            None => Some(vec![self.value.clone().into_bytes()]),
        };
        known.unwrap_or_else(|| vec![Vec::new()])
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

fn literal_prefixes(regex: &Regex) -> Option<Vec<Vec<u8>>> {
    let tree = regex_syntax::parse(regex.as_str()).ok()?;
    if !tree.properties().look_set_prefix().contains(Look::Start) {
        return None;
    }

    let prefixes = Extractor::new().limit_total(PREFIXES_MAX).limit_class(PREFIX_CLASS_MAX).extract(&tree);
    Some(prefixes.literals()?.iter().map(|prefix| prefix.as_bytes().to_vec()).collect())
}
