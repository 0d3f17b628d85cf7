//! Widens `severity` matchers to the aliases of a level, so that `severity="high"` also matches the label `error`.

use super::{MatchOperator, Matcher};
use crate::config::RouteConfig;
use quorate_common::model::alert::Severity;

/// The label values that stand for a level, as a regex. An alert without the label is a warning.
fn aliases(level: Severity) -> &'static str {
    match level {
        Severity::Info => "info|low|none",
        Severity::Warning => "warning|medium|",
        Severity::High => "high|error",
        Severity::Critical => "critical|page",
    }
}

impl RouteConfig {
    /// Compiles what routing adds to its matchers, so that a reservation around this call includes it.
    pub fn compile_severity_aliases(&self) {
        for matcher in &self.r#match {
            matcher.with_severity_aliases();
        }
    }
}

impl Matcher {
    /// The same matcher, extended to the aliases of each level that it names.
    pub(crate) fn with_severity_aliases(&self) -> Matcher {
        if self.inner.name != "severity" {
            return self.clone();
        }

        let is_named = |level: &Severity| match self.compiled().and_then(|it| it.matcher.regex.as_ref()) {
            Some(pattern) => pattern.is_match(level.as_str()),
            None => Severity::of(&self.inner.value) == Some(*level),
        };
        let words: Vec<&str> = Severity::ALL.iter().copied().filter(is_named).map(aliases).collect();
        if words.is_empty() {
            return self.clone();
        }

        let own = if self.how.is_regex() { format!("|{}", self.inner.value) } else { String::new() };
        let how = if self.how.is_positive() { MatchOperator::Like } else { MatchOperator::Unlike };
        Matcher::new(&self.inner.name, how, &format!("(?i:{}){own}", words.join("|")))
            .unwrap_or_else(|_| self.clone())
    }
}
