//! Regular expressions with Go's syntax and meaning, run by the `regex` crate.
//!
//! ```text
//!   source ─ Pattern::parse ─► Pattern ─ compile ─► Regex ─ expand ─► replacement text
//!              │ translate: groups, flags, repetition
//!              │ class, escape: characters
//!              └ list: long alternations of values, as a trie
//! ```
//!
//! The expressions of stored settings share one memory budget: see [`Reservation`].
//!
//! Release 0.1.0 passed some patterns to the `regex` crate unchanged. Those places use [`Pattern::parse_lenient`], so
//! that their configurations keep loading.

mod budget;
mod class;
mod escape;
mod expand;
mod folding;
mod list;
mod matcher;
mod pool;
mod program;
mod translate;

pub use budget::{BudgetError, Reservation};
pub use expand::{expand, group_name};
pub use matcher::LabelMatcher;

use regex::Regex;
use translate::Translator;

/// The size limit for patterns from configuration files.
const COMPILED_BYTES_MAX: usize = 4 << 20;
/// With more capture groups than this, a pattern's size limit shrinks in proportion.
const GROUPS_FREE: usize = 32;
/// The most characters of a pattern that a message repeats.
const EXCERPT_CHARS_MAX: usize = 80;

/// How a pattern is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// Finds matches anywhere in a text.
    Search,
    /// Matches a whole text and captures groups. `.` matches a newline, as in Prometheus 3.
    Capture,
    /// Like `Capture`, but only decides whether the text matches. Lists of values can then be matched as sets.
    Match,
}

/// A valid pattern, translated but not compiled.
#[derive(Clone, Debug)]
pub struct Pattern {
    text: String,
    /// The source, unless it is not in Go's syntax.
    source: Option<(String, Usage)>,
    list_bytes: usize,
}

impl Pattern {
    /// Parses exactly Go's syntax. The error is the cause in one line.
    pub fn parse(source: &str, usage: Usage) -> Result<Pattern, String> {
        let full = Translator::new(source, usage, false).run()?;
        Ok(Pattern { text: full.text, source: Some((source.to_owned(), usage)), list_bytes: full.list_bytes })
    }

    /// Like `parse`, but a pattern that only the `regex` crate accepts, such as `a{2000}` or `(?x)a b`, has that crate's
    /// meaning.
    pub fn parse_lenient(source: &str, usage: Usage) -> Result<Pattern, String> {
        Pattern::parse(source, usage).or_else(|cause| {
            // The `regex` crate reads the misspelt `[[:digits:]]` as a set of letters.
            let is_valid = !cause.starts_with(class::UNKNOWN_POSIX)
                && source.len() <= 64 << 10
                && regex_syntax::parse(source).is_ok();
            let text = if usage == Usage::Search { source.to_owned() } else { format!("^(?s:{source})$") };
            if is_valid { Ok(Pattern { text, source: None, list_bytes: 0 }) } else { Err(cause) }
        })
    }

    /// The pattern in the syntax of the `regex` crate.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// How much of the source is in long lists of values, such as the expansion of a Grafana variable.
    pub fn list_bytes(&self) -> usize {
        self.list_bytes
    }

    /// Compiles it within a size limit.
    pub fn compile(&self, bytes_max: usize) -> Result<Regex, regex::Error> {
        compile_translated(&self.text, bytes_max)
    }

    /// Whether it would fit `bytes_max` with one letter in place of each class and each list of values. Those take much
    /// memory, but unlike other parts of a pattern they do not slow down matching.
    pub fn is_fast_within(&self, bytes_max: usize) -> bool {
        let outline =
            self.source.as_ref().and_then(|(source, usage)| Translator::new(source, *usage, true).run().ok());
        outline.is_some_and(|outline| compile_translated(&outline.text, bytes_max).is_ok())
    }
}

/// Parses and compiles a pattern from a configuration file. The error is the cause in one line.
pub fn compile(source: &str, usage: Usage) -> Result<Regex, String> {
    Pattern::parse(source, usage)?.compile(COMPILED_BYTES_MAX).map_err(|error| cause(&error))
}

/// Like [`compile`], for a search in bytes.
pub fn compile_bytes(source: &str, bytes_max: usize) -> Result<regex::bytes::Regex, String> {
    let pattern = Pattern::parse(source, Usage::Search)?;
    budget::compile(pattern.as_str(), bytes_max).map_err(|error| cause(&error))
}

/// Compiles a lenient pattern that must match the whole text.
pub fn anchored(pattern: &str) -> Result<Regex, String> {
    let built = Pattern::parse_lenient(pattern, Usage::Capture)
        .and_then(|parsed| parsed.compile(COMPILED_BYTES_MAX).map_err(|error| cause(&error)));
    built.map_err(|cause| format!("invalid `regex` {:?}: {cause}", excerpt(pattern)))
}

/// Rewrites a search pattern in the syntax of the `regex` crate. One that Go refuses is returned unchanged.
pub fn translate(pattern: &str) -> String {
    Pattern::parse(pattern, Usage::Search).map_or_else(|_| pattern.to_owned(), |parsed| parsed.text)
}

/// The texts that a pattern matches as a whole, if it only lists them: `a\.b` or `(a\.b|c)`.
pub fn values(source: &str) -> Option<Vec<String>> {
    Translator::new(source, Usage::Match, true).run().ok()?.values
}

/// Compiles a pattern in the syntax of the `regex` crate within a size limit. A search allocates a table of states ×
/// capture groups, which the limit of the crate does not cover: 30 KiB of groups would take gigabytes.
pub fn compile_translated(pattern: &str, bytes_max: usize) -> Result<Regex, regex::Error> {
    compile_with_groups(pattern, bytes_max, bytes_max)
}

/// `group_bytes_max` is the limit that shrinks with the number of capture groups.
fn compile_with_groups(
    pattern: &str,
    bytes_max: usize,
    group_bytes_max: usize,
) -> Result<Regex, regex::Error> {
    let regex: Regex = budget::compile(pattern, bytes_max)?;
    let shrunk_bytes_max = group_bytes_max.saturating_mul(GROUPS_FREE) / regex.captures_len();
    if shrunk_bytes_max < bytes_max {
        return budget::compile(pattern, shrunk_bytes_max);
    }
    Ok(regex)
}

/// The cause of an error in one line, without the translated pattern.
pub fn cause(error: &regex::Error) -> String {
    match error {
        regex::Error::CompiledTooBig(_) => "it is too large; use fewer or smaller repetitions".to_owned(),
        _ => error.to_string().lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned(),
    }
}

/// The start of a pattern, for a message.
pub fn excerpt(pattern: &str) -> String {
    match pattern.char_indices().nth(EXCERPT_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &pattern[..end]),
        None => pattern.to_owned(),
    }
}

/// A part of a pattern in backticks, for a message.
fn shown(part: &str) -> String {
    format!("`{}`", excerpt(part).replace(char::is_control, "\u{fffd}"))
}

fn take_char(rest: &mut &str) -> Option<char> {
    let mut chars = rest.chars();
    let next = chars.next();
    *rest = chars.as_str();
    next
}

fn take_prefix(rest: &mut &str, prefix: &str) -> bool {
    rest.strip_prefix(prefix).map(|after| *rest = after).is_some()
}

/// The part of `before` that is no longer in its suffix `rest`.
fn consumed<'a>(before: &'a str, rest: &str) -> &'a str {
    &before[..before.len() - rest.len()]
}

#[cfg(test)]
mod tests;
