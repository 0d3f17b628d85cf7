//! Label matchers with Alertmanager's syntax and meaning: `team="db"`, `node=~"web-.*"`.

mod index;
mod severity;
mod syntax;

pub(crate) use index::MatcherIndex;
pub use syntax::Dialect;

use quorate_alerting::Alert;
use quorate_regexp::LabelMatcher;
use regex::Regex;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, OnceLock};

/// Size limit of a matcher's name and value.
const TEXT_BYTES_MAX: usize = 16 << 10;

/// A condition on one label. An absent label counts as empty.
#[derive(Clone, Debug)]
pub struct Matcher {
    how: MatchOperator,
    /// Shared, because a cloned `Regex` allocates its own caches.
    inner: Arc<Condition>,
}

#[derive(Debug)]
struct Condition {
    name: String,
    value: String,
    /// Unset until it is needed, so that an ended silence keeps no regex. `None` if a stored regex is invalid.
    compiled: OnceLock<Option<Compiled>>,
}

#[derive(Debug)]
struct Compiled {
    matcher: LabelMatcher,
    prefixes: OnceLock<Vec<Vec<u8>>>,
}

impl From<LabelMatcher> for Compiled {
    fn from(matcher: LabelMatcher) -> Compiled {
        Compiled { matcher, prefixes: OnceLock::new() }
    }
}

/// The match operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MatchOperator {
    /// `=`
    Is,
    /// `!=`
    IsNot,
    /// `=~`, anchored at both ends
    Like,
    /// `!~`
    Unlike,
}

/// Why a matcher is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MatcherError {
    /// Invalid syntax.
    #[error("`{0}` is not a matcher such as team=\"db\" or node=~\"web-.*\"")]
    Form(String),
    /// The regex is invalid or too large.
    #[error("`{0}` is not a valid regex, or is too large")]
    Pattern(String),
}

impl MatchOperator {
    fn is_positive(self) -> bool {
        matches!(self, MatchOperator::Is | MatchOperator::Like)
    }

    fn is_regex(self) -> bool {
        matches!(self, MatchOperator::Like | MatchOperator::Unlike)
    }
}

impl Matcher {
    /// Compares the label `name` with `value`.
    ///
    /// # Errors
    /// The label name or the regex is invalid.
    pub fn new(name: &str, how: MatchOperator, value: &str) -> Result<Matcher, MatcherError> {
        if name.is_empty() || name.contains(char::is_control) || name.len() + value.len() > TEXT_BYTES_MAX {
            return Err(MatcherError::Form(shorten(&format!("{name}{value}"))));
        }
        let regex = how.is_regex().then(|| compile(value)).transpose()?;
        let matcher = LabelMatcher::new(name.into(), value.into(), regex, !how.is_positive());
        let compiled = OnceLock::from(Some(matcher.into()));
        Ok(Matcher { how, inner: Arc::new(Condition { name: name.into(), value: value.into(), compiled }) })
    }

    /// Parses one matcher. A comma in an unquoted value is part of the value.
    ///
    /// # Errors
    /// The syntax or the regex is invalid.
    pub fn parse(text: &str, dialect: Dialect) -> Result<Matcher, MatcherError> {
        let wrong = || MatcherError::Form(shorten(text));
        let (name, how, raw) = syntax::split(text, dialect).ok_or_else(wrong)?;
        let value = syntax::value(raw, dialect).ok_or_else(wrong)?;
        Matcher::new(&name, how, &value).map_err(|error| match error {
            MatcherError::Form(_) => wrong(),
            pattern => pattern,
        })
    }

    /// Reads a matcher of a stored silence, whose value is a JSON string. It is compiled on first use.
    pub(crate) fn from_stored(text: &str) -> Option<Matcher> {
        let (name, how, raw) = syntax::split(text, Dialect::Alertmanager)?;
        Some(Matcher::lazy(name, how, serde_json::from_str(raw).ok()?))
    }

    fn lazy(name: String, how: MatchOperator, value: String) -> Matcher {
        Matcher { how, inner: Arc::new(Condition { name, value, compiled: OnceLock::new() }) }
    }

    /// An equal matcher that is compiled on first use.
    pub(crate) fn uncompiled(&self) -> Matcher {
        Matcher::lazy(self.inner.name.clone(), self.how, self.inner.value.clone())
    }

    pub(crate) fn is_regex(&self) -> bool {
        self.how.is_regex()
    }

    /// Every value that matches starts with one of these. It compiles the matcher if necessary.
    pub(crate) fn prefixes(&self) -> &[Vec<u8>] {
        self.compiled().map_or(&[], |compiled| compiled.prefixes.get_or_init(|| compiled.matcher.prefixes()))
    }

    fn compiled(&self) -> Option<&Compiled> {
        let compile = || {
            let Condition { name, value, .. } = &*self.inner;
            let matcher = LabelMatcher::of_silence(
                name.clone(),
                value.clone(),
                self.is_regex(),
                !self.how.is_positive(),
            );
            if matcher.is_none() {
                tracing::error!(class = "failure", matcher = %self, "a stored matcher is invalid: it matches nothing");
            }
            matcher.map(Compiled::from)
        };
        self.inner.compiled.get_or_init(compile).as_ref()
    }

    /// Whether the alert matches.
    pub fn matches(&self, alert: &Alert) -> bool {
        self.matches_value(alert.labels.get(&self.inner.name))
    }

    fn matches_value(&self, value: &str) -> bool {
        self.compiled().is_some_and(|compiled| compiled.matcher.matches(value))
    }

    /// Whether this is a positive matcher that accepts an absent label. Such a matcher alone does not narrow a
    /// selection.
    pub fn is_idle(&self) -> bool {
        self.how.is_positive() && self.matches_value("")
    }

    /// The label name, operator and value.
    pub fn parts(&self) -> (&str, MatchOperator, &str) {
        (&self.inner.name, self.how, &self.inner.value)
    }
}

/// Parses matchers that are separated by commas, with or without braces: `{team="db", node=~"web-.*"}`.
///
/// # Errors
/// One of them is invalid.
pub fn parse_list(text: &str, dialect: Dialect) -> Result<Vec<Matcher>, MatcherError> {
    let parse = |item| {
        Matcher::parse(item, dialect).map_err(|error| match error {
            MatcherError::Form(_) => MatcherError::Form(shorten(text)),
            pattern => pattern,
        })
    };
    syntax::items(text, dialect).into_iter().map(parse).collect()
}

/// The number of matchers in a list, without compiling them.
pub(crate) fn count(text: &str) -> usize {
    syntax::items(text, Dialect::Lenient).len()
}

/// Reads the matchers of a config key. Each string can hold several.
pub(crate) fn deserialize_lists<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Matcher>, D::Error> {
    struct List(Vec<Matcher>);
    impl<'de> Deserialize<'de> for List {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<List, D::Error> {
            let text = String::deserialize(from)?;
            // Release 0.1.0 accepted commas in unquoted values, as in `summary=a,b`.
            let is_single = text.split_once(',').is_some_and(|(_, rest)| !rest.contains(['=', '~']));
            let list = parse_list(&text, Dialect::Lenient)
                .or_else(|error| if is_single { text.parse().map(|one| vec![one]) } else { Err(error) });
            list.map(List).map_err(de::Error::custom)
        }
    }
    Ok(Vec::<List>::deserialize(from)?.into_iter().flat_map(|list| list.0).collect())
}

/// Whether an alert satisfies all matchers.
pub fn all_match(matchers: &[Matcher], alert: &Alert) -> bool {
    matchers.iter().all(|matcher| matcher.matches(alert))
}

/// Whether the matchers accept an alert without labels, which counts as matching everything.
pub fn are_empty(matchers: &[Matcher]) -> bool {
    matchers.iter().all(|matcher| matcher.matches_value(""))
}

/// Compiles a Go regex that must match a whole value. As in Alertmanager, and unlike in PromQL, `.` does not match a
/// line feed.
///
/// # Errors
/// The regex is invalid or too large.
pub fn compile(pattern: &str) -> Result<Regex, MatcherError> {
    LabelMatcher::alertmanager_regex(pattern).ok_or_else(|| MatcherError::Pattern(shorten(pattern)))
}

fn shorten(text: &str) -> String {
    text.chars().take(80).collect()
}

impl PartialEq for Matcher {
    fn eq(&self, other: &Matcher) -> bool {
        self.parts() == other.parts()
    }
}

impl Eq for Matcher {}

impl FromStr for Matcher {
    type Err = MatcherError;

    fn from_str(text: &str) -> Result<Matcher, MatcherError> {
        Matcher::parse(text, Dialect::Lenient)
    }
}

impl fmt::Display for Matcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        syntax::write(f, self)
    }
}

impl Serialize for Matcher {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Matcher {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Matcher, D::Error> {
        String::deserialize(from)?.parse().map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests;
