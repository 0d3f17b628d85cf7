//! The text form of matchers.

use super::{MatchOperator, Matcher};
use std::fmt::{self, Write};

/// How to read the forms that Alertmanager accepts, but not as their author meant them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// The quotes of `node='a'` and the second `=` of `node==a` are part of the value.
    Alertmanager,
    /// Both mean `node="a"`.
    Lenient,
}

/// Longest first, because `=` is a prefix of `=~`.
const OPERATORS: [(&str, MatchOperator); 4] = [
    ("=~", MatchOperator::Like),
    ("!~", MatchOperator::Unlike),
    ("!=", MatchOperator::IsNot),
    ("=", MatchOperator::Is),
];

/// Whether a label name with this character needs quotes.
fn is_reserved(c: char) -> bool {
    c.is_whitespace() || "{}!=~,\\\"'`".contains(c)
}

/// Splits a list at the commas outside quotes and outside the braces of a repetition such as `a{1,2}`.
pub(super) fn items(text: &str, dialect: Dialect) -> Vec<&str> {
    let text = text.trim();
    let inner = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
    let list = inner.unwrap_or(text);
    let mut items = Vec::new();
    let mut start = 0;
    let mut quote = None;
    let mut chars = list.char_indices();
    while let Some((at, c)) = chars.next() {
        let (before, after) = list.split_at(at);
        match c {
            '\\' => drop(chars.next()),
            _ if quote == Some(c) => quote = None,
            _ if quote.is_some() => {}
            '"' => quote = Some(c),
            '\'' if dialect == Dialect::Lenient && before.trim_end().ends_with(['=', '~']) => quote = Some(c),
            ',' if !is_in_repetition(before, after) => {
                items.extend(list.get(start..at));
                start = at + 1;
            }
            _ => {}
        }
    }

    // A trailing comma and `{}` are allowed; an empty text is not.
    let is_optional = inner.is_some() || !items.is_empty();
    items.extend(list.get(start..).filter(|last| !(is_optional && last.trim().is_empty())));
    items
}

/// `after` starts with the comma.
fn is_in_repetition(before: &str, after: &str) -> bool {
    let is_digit = |c: char| c.is_ascii_digit();
    before.trim_end_matches(is_digit).ends_with('{')
        && after.get(1..).is_some_and(|rest| rest.trim_start_matches(is_digit).starts_with('}'))
}

/// The label name, the operator, and the value as written.
pub(super) fn split(text: &str, dialect: Dialect) -> Option<(String, MatchOperator, &str)> {
    let text = text.trim();
    let (name, rest) = match text.strip_prefix('"') {
        Some(rest) => unescape(rest, '"').and_then(|(name, rest)| Some((name, rest?)))?,
        None => {
            let (name, rest) = text.split_at(text.find(is_reserved)?);
            (name.to_owned(), rest)
        }
    };
    let rest = rest.trim_start();
    let (how, raw) = OPERATORS.iter().find_map(|(sign, how)| Some((*how, rest.strip_prefix(sign)?)))?;
    let raw = if dialect == Dialect::Lenient && !how.is_regex() { raw.trim_start_matches('=') } else { raw };
    Some((name, how, raw.trim_start()))
}

/// Removes the optional quotes and the escapes of a value.
pub(super) fn value(raw: &str, dialect: Dialect) -> Option<String> {
    let quote = raw.chars().next().filter(|c| *c == '"' || (*c == '\'' && dialect == Dialect::Lenient));
    let (value, rest) = match quote {
        Some(quote) => unescape(raw.get(1..)?, quote)?,
        None => unescape(raw, '"')?,
    };
    (rest == quote.map(|_| "")).then_some(value)
}

/// Reads up to an unescaped `quote`, and returns what follows it, if there is one. A backslash that starts no escape is
/// literal, so `\d` needs no doubling.
fn unescape(text: &str, quote: char) -> Option<(String, Option<&str>)> {
    let mut value = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        if c == quote {
            return Some((value, Some(chars.as_str())));
        }
        match (c == '\\').then(|| escape(chars.as_str(), quote)).flatten() {
            Some((escaped, bytes)) => {
                value.push(escaped);
                chars = chars.as_str().get(bytes..)?.chars();
            }
            None => value.push(c),
        }
    }
    Some((value, None))
}

/// The character that the text after a backslash stands for, and the length of that text.
fn escape(rest: &str, quote: char) -> Option<(char, usize)> {
    match rest.chars().next()? {
        'n' => Some(('\n', 1)),
        'u' => {
            let digits =
                rest.get(1..5).filter(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()))?;
            Some((char::from_u32(u32::from_str_radix(digits, 16).ok()?)?, 5))
        }
        c => (c == quote || c == '"' || c == '\\').then_some((c, 1)),
    }
}

/// Writes a matcher. The quoted parts are also JSON strings, which clients rely on.
pub(super) fn write(f: &mut fmt::Formatter<'_>, matcher: &Matcher) -> fmt::Result {
    let (name, how, value) = matcher.parts();
    if name.contains(is_reserved) {
        write_quoted(f, name)?
    } else {
        f.write_str(name)?
    }
    let sign = OPERATORS.iter().find(|(_, operator)| *operator == how).map_or("", |(sign, _)| sign);
    f.write_str(sign)?;
    write_quoted(f, value)
}

fn write_quoted(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    f.write_char('"')?;
    for c in text.chars() {
        match c {
            '"' | '\\' => write!(f, "\\{c}")?,
            '\n' => f.write_str("\\n")?,
            _ if c.is_control() => write!(f, "\\u{:04x}", u32::from(c))?,
            _ => f.write_char(c)?,
        }
    }
    f.write_char('"')
}
