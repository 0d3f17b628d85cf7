//! The `logfmt` parser.

use super::json::{string_length, unescape};
use super::record::{EntryLabels, append_sanitized};
use super::words::{self, below, equal};
use std::borrow::Cow;

#[derive(Clone, Debug, Default)]
pub(crate) struct Logfmt {
    /// Stops at a malformed pair and reports it, instead of skipping it.
    pub is_strict: bool,
    pub keeps_empty: bool,
    /// Label names and their keys. Without parameters, every key is extracted.
    pub parameters: Vec<(String, String)>,
}

impl Logfmt {
    /// Whether it has neither flags nor parameters.
    pub(crate) fn is_plain(&self) -> bool {
        !self.is_strict && !self.keeps_empty && self.parameters.is_empty()
    }

    pub(crate) fn extract(&self, line: &str, labels: &mut EntryLabels<'_>) {
        if self.is_plain() {
            for (key, value) in pairs(line) {
                labels.extract_key(key, &value);
            }
            return;
        }

        for (name, _) in &self.parameters {
            if labels.get(name).is_none() {
                labels.set(name, "");
            }
        }

        let mut rest = line;
        while let Some(pair) = next_pair(&mut rest) {
            match pair {
                Ok((key, value)) if !self.parameters.is_empty() => {
                    self.extract_parameters(key, &value, labels)
                }
                Ok((key, value)) if self.keeps_empty || !value.is_empty() => labels.extract_key(key, &value),
                Err(cause) if self.is_strict => {
                    let position = line.len() - rest.len() + 1;
                    return labels
                        .fail("LogfmtParserErr", &format!("logfmt syntax error at pos {position}: {cause}"));
                }
                Err(_) => skip_word(&mut rest),
                Ok(_) => {}
            }
        }
    }

    fn extract_parameters(&self, key: &str, value: &str, labels: &mut EntryLabels<'_>) {
        labels.with_name_buffer(|labels, sanitized| {
            append_sanitized(sanitized, key);
            for (name, _) in self.parameters.iter().filter(|(_, wanted)| wanted == key || wanted == sanitized)
            {
                labels.extract_again(name, value);
            }
        });
    }
}

/// The keys and values that a plain parser extracts. A value is owned if it had escapes.
pub(crate) fn pairs(mut rest: &str) -> impl Iterator<Item = (&str, Cow<'_, str>)> {
    std::iter::from_fn(move || {
        loop {
            match next_pair(&mut rest)? {
                Ok((key, value)) if !value.is_empty() => return Some((key, value)),
                Ok(_) => {}
                Err(_) => skip_word(&mut rest),
            }
        }
    })
}

fn skip_word(rest: &mut &str) {
    *rest = &rest[rest.bytes().position(|byte| byte <= b' ').unwrap_or(rest.len())..];
}

/// Takes the next key and value. After an error, `rest` starts at its cause.
#[inline(always)]
fn next_pair<'a>(rest: &mut &'a str) -> Option<Result<(&'a str, Cow<'a, str>), &'static str>> {
    *rest = &rest[rest.bytes().position(|byte| byte > b' ')?..];
    let key = take_word(rest);
    let mut value = "";
    if !key.is_empty()
        && let Some(after) = rest.strip_prefix('=')
    {
        *rest = after;
        if rest.starts_with('"') {
            return Some(take_quoted(rest).map(|value| (key, value)));
        }
        value = take_word(rest);
    }

    Some(match rest.as_bytes().first() {
        Some(b'=') => Err("unexpected '='"),
        Some(b'"') => Err("unexpected '\"'"),
        _ => Ok((key, value.into())),
    })
}

#[inline(always)]
fn take_word<'a>(rest: &mut &'a str) -> &'a str {
    let marks = |word| below(word, b'!') | equal(word, b'=') | equal(word, b'"');
    let end = words::find(rest.as_bytes(), usize::MAX, marks).unwrap_or_else(|searched| {
        let is_in_word = |byte: &&u8| **byte > b' ' && !matches!(byte, b'=' | b'"');
        searched + rest.as_bytes()[searched..].iter().take_while(is_in_word).count()
    });
    let (word, after) = rest.split_at(end);
    *rest = after;
    word
}

fn take_quoted<'a>(rest: &mut &'a str) -> Result<Cow<'a, str>, &'static str> {
    let text = std::mem::take(rest);
    let (quoted, after) = text.split_at(string_length(text).ok_or("unterminated quoted value")?);
    *rest = after;
    unescape(quoted).ok_or("invalid quoted value")
}
