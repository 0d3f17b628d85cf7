//! Splits a query into tokens.

use super::SyntaxError;
use crate::units::{self, Unit, bytes, excerpt, parse_duration_ns, seconds};
use quorate_promql::unescape;

/// A symbol precedes those that are its prefixes.
const SYMBOLS: &[&str] = &[
    "|=", "|~", "|>", "!=", "!~", "!>", "=~", "==", ">=", "<=", "|", "=", ">", "<", "{", "}", "(", ")", "[",
    "]", ",", "+", "-", "*", "/", "%", "^",
];

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Kind {
    /// A name or a keyword.
    Word,
    Symbol,
    /// `--strict`.
    Flag,
    String(String),
    Number(Unit, f64),
    End,
}

#[derive(Clone, Debug)]
pub(crate) struct Token<'a> {
    pub kind: Kind,
    pub text: &'a str,
    /// The byte offset.
    pub at: usize,
    /// Whether it is formatted without a space before it.
    pub is_attached: bool,
}

/// The tokens of a query. The last is `End`.
pub(crate) fn tokens(query: &str) -> Result<Vec<Token<'_>>, SyntaxError> {
    let mut tokens = Vec::new();
    let mut rest = query;
    loop {
        rest = rest.trim_start();
        if rest.starts_with('#') {
            rest = rest.trim_start_matches(|c| c != '\n');
            continue;
        }

        let at = query.len() - rest.len();
        if rest.starts_with(':') && tokens.iter().rev().take(2).any(|token: &Token<'_>| token.text == "[") {
            let message = "unexpected `:`; subqueries are not supported in LogQL".to_owned();
            return Err(SyntaxError { at, message });
        }

        let (kind, length) = token(rest).map_err(|message| SyntaxError { at, message })?;
        let (text, after) = rest.split_at(length);
        tokens.push(Token { kind, text, at, is_attached: false });

        if length == 0 {
            return Ok(tokens);
        }
        rest = after;
    }
}

/// The first token of a text, and its length.
fn token(text: &str) -> Result<(Kind, usize), String> {
    let run = |is_part: fn(char) -> bool| text.find(|c| !is_part(c)).unwrap_or(text.len());
    match text.as_bytes() {
        [] => Ok((Kind::End, 0)),
        [b'"', ..] => quoted(text),
        [b'`', ..] => {
            let (inside, _) = text[1..].split_once('`').ok_or("literal not terminated")?;
            Ok((Kind::String(inside.replace('\r', "")), inside.len() + 2))
        }
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => number(text),
        [b'a'..=b'z' | b'A'..=b'Z' | b'_', ..] => {
            Ok((Kind::Word, run(|c| c.is_ascii_alphanumeric() || c == '_')))
        }
        [b'-', b'-', b'a'..=b'z', ..] => Ok((Kind::Flag, run(|c| c.is_ascii_alphabetic() || c == '-'))),
        [b'\'', ..] => Err("strings take double quotes or backticks, not single quotes".to_owned()),
        [b'@', ..] => Err("the @ modifier is not supported in LogQL".to_owned()),
        [b':', ..] => Err(r#"unexpected `:`; a stream selector has the form {name="value"}"#.to_owned()),
        [b'$', ..] => Err("unexpected `$`; a dashboard variable was not replaced".to_owned()),
        _ => match SYMBOLS.iter().find(|symbol| text.starts_with(**symbol)) {
            Some(symbol) => Ok((Kind::Symbol, symbol.len())),
            None => Err(format!("unexpected character {:?}", text.chars().next().unwrap_or_default())),
        },
    }
}

fn number(text: &str) -> Result<(Kind, usize), String> {
    let is_part = |(at, c): &(usize, char)| {
        c.is_alphanumeric()
            || *c == '.'
            || (matches!(c, '+' | '-') && text[..*at].ends_with(['e', 'E', 'p', 'P']))
    };
    let word = &text[..text.char_indices().find(|next| !is_part(next)).map_or(text.len(), |(at, _)| at)];
    let plain = units::number(word)
        .filter(|value: &f64| value.is_finite())
        .map(|value| Kind::Number(Unit::Number, value));
    let kind = plain
        .or_else(|| parse_duration_ns(word).map(|ns| Kind::Number(Unit::Duration, seconds(ns))))
        .or_else(|| bytes(word).filter(|size| size.is_finite()).map(|size| Kind::Number(Unit::Bytes, size)));
    Ok((kind.ok_or_else(|| format!("`{}` is not a number, duration or size", excerpt(word)))?, word.len()))
}

/// Reads a string with Go's escapes.
fn quoted(text: &str) -> Result<(Kind, usize), String> {
    let mut value = Vec::new();
    let mut rest = &text[1..];
    loop {
        let end = rest.find(['"', '\\', '\n']).ok_or("literal not terminated")?;
        value.extend(rest[..end].bytes());
        let (mark, after) = rest[end..].split_at(1);
        rest = after;
        match mark {
            "\"" => break,
            "\\" => unescape(&mut rest, '"', &mut value).ok_or_else(|| {
                let escape: String = after.chars().take(1).filter(|c| !c.is_control()).collect();
                format!("invalid escape `\\{escape}`; double the backslash, or put the string in backticks")
            })?,
            _ => return Err("literal not terminated".to_owned()),
        }
    }

    let value = String::from_utf8(value).map_err(|_| "the string is not valid UTF-8")?;
    Ok((Kind::String(value), text.len() - rest.len()))
}
