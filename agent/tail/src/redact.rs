//! Replaces secrets in a record. In JSON only the contents of strings and numbers change, so it stays valid.

mod command;
mod named;
mod secrets;
#[cfg(test)]
mod tests;
mod text;

pub(crate) use secrets::is_secret_name;

use regex::Regex;
use secrets::Finder;
use std::ops::Range;

const REDACTED: &str = "[REDACTED]";

type Span = Range<usize>;

/// The built-in rules and the user's patterns.
#[derive(Clone, Default)]
pub(crate) struct Redactor {
    builtin: Option<Finder>,
    patterns: Vec<Regex>,
    spans: Vec<Span>,
    output: String,
}

impl Redactor {
    pub(crate) fn new(builtin: bool, patterns: Vec<Regex>) -> Redactor {
        Redactor { builtin: builtin.then(Finder::new).flatten(), patterns, ..Redactor::default() }
    }

    /// The value of a named field without secrets.
    pub(crate) fn redact_field<'a>(&'a mut self, name: &str, value: &'a str) -> &'a str {
        if let Some(finder) = &mut self.builtin {
            // A password may contain the characters that end a value, so its first letters stand for it.
            let start = value.chars().take(12).map(|c| if c.is_alphanumeric() || c == '/' { c } else { '.' });
            let pair: String = name.chars().chain(['=']).chain(start).collect();
            self.spans.clear();
            finder.find(pair.as_bytes(), false, &mut false, &mut self.spans);
            if self.spans.iter().any(|span| span.start == name.len() + 1 && !span.is_empty()) {
                return REDACTED;
            }
        }
        self.redact(value, &mut false)
    }

    /// The text without secrets. `in_private_key` carries a PEM block over to the stream's next record.
    pub(crate) fn redact<'a>(&'a mut self, text: &'a str, in_private_key: &mut bool) -> &'a str {
        self.spans.clear();
        let is_json = text
            .trim_ascii_start()
            .strip_prefix('{')
            .is_some_and(|rest| rest.trim_ascii_start().starts_with('"'));
        if let Some(finder) = &mut self.builtin {
            finder.find(text.as_bytes(), is_json, in_private_key, &mut self.spans);
        }

        for pattern in self.patterns.iter().filter(|pattern| pattern.is_match(text)) {
            let whole_match = usize::from(pattern.captures_len() > 1);
            for groups in pattern.captures_iter(text) {
                self.spans.extend(groups.iter().skip(whole_match).flatten().map(|group| group.range()));
            }
        }

        self.spans.retain(|span| !span.is_empty());
        if self.spans.is_empty() {
            return text;
        }

        self.spans.sort_unstable_by_key(|span| span.start);
        self.output.clear();
        replace(text, &self.spans, is_json, &mut self.output);
        &self.output
    }
}

/// Copies the text token by token, with one marker for each run of tokens that overlap a span.
fn replace(text: &str, mut spans: &[Span], is_json: bool, output: &mut String) {
    let mut at = 0;
    let mut in_string = !is_json;
    let mut is_replacing = false;
    while let Some(first) = text[at..].chars().next() {
        while spans.first().is_some_and(|span| span.end <= at) {
            spans = &spans[1..];
        }

        let Some(span) = spans.first() else { break };
        let is_syntax = |c: char| c.is_whitespace() || "{}[]:,\"".contains(c);
        let (length, is_value) = match first {
            '"' if is_json => {
                in_string = !in_string;
                (1, false)
            }
            '\\' if is_json && in_string => (if text[at..].starts_with("\\u") { 6 } else { 2 }, true),
            _ if in_string => (first.len_utf8(), true),
            _ if is_syntax(first) => (first.len_utf8(), false),
            _ => (text[at..].find(is_syntax).unwrap_or(text.len() - at), true),
        };
        let end = text.ceil_char_boundary(at + length);
        let is_secret = is_value && span.start < end;
        match (is_secret, in_string) {
            (false, _) => output.push_str(&text[at..end]),
            (true, _) if is_replacing => {}
            (true, true) => output.push_str(REDACTED),
            (true, false) => output.extend(["\"", REDACTED, "\""]),
        }

        at = end;
        is_replacing = is_secret;
    }

    output.push_str(&text[at..]);
}
