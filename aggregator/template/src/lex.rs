//! The template lexer. Tokenizes actions, passes other text through, and handles trim markers and comments.

use crate::value::Value;
use crate::{RawParseError, literal};

/// What trim markers remove. Other white space, such as a no-break space, stays.
const SPACE: [char; 4] = [' ', '\t', '\r', '\n'];

/// The kind of a token.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Kind {
    /// Literal text outside an action.
    Text(String),
    /// `{{`.
    Open,
    /// `}}`.
    Close,
    /// A function name or keyword.
    Word(String),
    /// `$x`, or `$` alone.
    Variable(String),
    /// `.x`.
    Field(String),
    /// `.` alone.
    Dot,
    /// A number, quoted string, boolean or `nil`.
    Literal(Value),
    /// `|`, `(`, `)`, `,`, `=`, and `:` for `:=`.
    Mark(char),
}

/// A token and its position.
#[derive(Clone, Debug)]
pub(crate) struct Token {
    /// The byte offset.
    pub at: usize,
    /// The kind.
    pub kind: Kind,
    /// No whitespace separates it from the previous token.
    pub is_joined: bool,
}

/// Tokenizes a template.
pub(crate) fn tokens(text: &str) -> Result<Vec<Token>, RawParseError> {
    let mut tokens = Vec::new();
    let mut at = 0;
    let mut trims = false;
    while let Some(length) = text[at..].find("{{") {
        let open = at + length;
        let inner = open + 2;
        let (end, after) =
            action_end(text, inner).ok_or_else(|| RawParseError::new(open, "`{{` is never closed"))?;
        let trims_before = has_trim(&text[inner..end], true);
        push_text(&mut tokens, at, &text[at..open], trims, trims_before);
        trims = has_trim(&text[inner..end], false);

        let body = inner + usize::from(trims_before)..end - usize::from(trims);
        let code = text.get(body.clone()).unwrap_or_default();
        if !code.trim().starts_with("/*") {
            tokens.push(Token { at: open, kind: Kind::Open, is_joined: false });
            code_tokens(text, body, &mut tokens)?;
            tokens.push(Token { at: end, kind: Kind::Close, is_joined: false });
        }
        at = after;
    }

    push_text(&mut tokens, at, &text[at..], trims, false);
    Ok(tokens)
}

fn push_text(tokens: &mut Vec<Token>, at: usize, text: &str, start: bool, end: bool) {
    let text = if start { text.trim_start_matches(SPACE) } else { text };
    let text = if end { text.trim_end_matches(SPACE) } else { text };
    if !text.is_empty() {
        tokens.push(Token { at, kind: Kind::Text(text.to_owned()), is_joined: false });
    }
}

/// Detects `{{- ` and ` -}}`. Without the space, the dash is a minus sign.
fn has_trim(code: &str, is_start: bool) -> bool {
    let rest = if is_start { code.strip_prefix('-') } else { code.strip_suffix('-') };
    rest.is_some_and(|rest| match is_start {
        true => rest.starts_with(char::is_whitespace),
        false => rest.ends_with(char::is_whitespace),
    })
}

/// The end of the action that starts at `from`, and the offset after it. Ignores braces in strings and comments.
fn action_end(text: &str, from: usize) -> Option<(usize, usize)> {
    let code = &text[from..];
    let start = code.trim_start_matches('-').trim_start();
    if start.starts_with("/*") {
        let comment = from + code.find("*/")? + 2;
        let end = comment + text[comment..].find("}}")?;
        return Some((end, end + 2));
    }

    let mut rest = from;
    loop {
        match text[rest..].chars().next()? {
            '}' if text[rest..].starts_with("}}") => return Some((rest, rest + 2)),
            '"' | '`' | '\'' => rest += quoted_length(&text[rest..])?,
            other => rest += other.len_utf8(),
        }
    }
}

/// The length of a quoted string, including the quotes; `None` if it is unterminated.
fn quoted_length(text: &str) -> Option<usize> {
    let quote = text.chars().next()?;
    let mut chars = text.char_indices().skip(1);
    while let Some((at, c)) = chars.next() {
        match c {
            '\\' if quote != '`' => drop(chars.next()),
            c if c == quote => return Some(at + 1),
            _ => {}
        }
    }
    None
}

fn code_tokens(
    text: &str,
    body: std::ops::Range<usize>,
    tokens: &mut Vec<Token>,
) -> Result<(), RawParseError> {
    let mut at = body.start;
    let mut is_joined = false;
    while let Some(next) = text.get(at..body.end).and_then(|rest| rest.chars().next()) {
        if next.is_whitespace() {
            at += next.len_utf8();
            is_joined = false;
            continue;
        }
        let (kind, length) = token(&text[at..body.end]).map_err(|message| RawParseError::new(at, message))?;
        tokens.push(Token { at, kind, is_joined });
        at += length;
        is_joined = true;
    }
    Ok(())
}

/// The first token of `code`, and its length.
fn token(code: &str) -> Result<(Kind, usize), String> {
    let first = code.chars().next().unwrap_or(' ');
    let rest = &code[first.len_utf8()..];
    let word = rest.find(|c: char| !(c.is_alphanumeric() || c == '_')).unwrap_or(rest.len());
    let name = || rest[..word].to_owned();
    Ok(match first {
        '|' | '(' | ')' | ',' | '=' => (Kind::Mark(first), 1),
        ':' if rest.starts_with('=') => (Kind::Mark(':'), 2),
        '$' => (Kind::Variable(name()), 1 + word),
        '.' if rest.starts_with(|c: char| c.is_ascii_digit()) => number(code)?,
        '.' if word > 0 => (Kind::Field(name()), 1 + word),
        '.' => (Kind::Dot, 1),
        '"' | '`' | '\'' => quoted(code)?,
        _ if first.is_ascii_digit() || first == '-' || first == '+' => number(code)?,
        _ if first.is_alphabetic() || first == '_' => {
            let length = first.len_utf8() + word;
            (word_kind(&code[..length]), length)
        }
        _ => return Err(format!("unexpected `{first}`")),
    })
}

fn word_kind(word: &str) -> Kind {
    match word {
        "true" => Kind::Literal(Value::Bool(true)),
        "false" => Kind::Literal(Value::Bool(false)),
        "nil" => Kind::Literal(Value::Nil),
        _ => Kind::Word(word.to_owned()),
    }
}

fn number(code: &str) -> Result<(Kind, usize), String> {
    let is_sign = |at: usize| at == 0 || code[..at].ends_with(['e', 'E']);
    let is_part = |at: usize, c: char| {
        c.is_ascii_alphanumeric() || "._".contains(c) || ("+-".contains(c) && is_sign(at))
    };
    let end = code.char_indices().find(|(at, c)| !is_part(*at, *c)).map_or(code.len(), |(at, _)| at);
    let text = &code[..end];
    let value = literal::number(text).ok_or_else(|| format!("`{text}` is not a number"))?;
    Ok((Kind::Literal(value), end))
}

fn quoted(code: &str) -> Result<(Kind, usize), String> {
    let length = quoted_length(code).ok_or("unterminated quoted string")?;
    let inside = &code[1..length - 1];
    let text = if code.starts_with('`') { inside.replace('\r', "") } else { literal::unescape(inside)? };
    match (code.starts_with('\''), text.chars().next()) {
        (false, _) => Ok((Kind::Literal(Value::text(text)), length)),
        (true, Some(only)) if text.chars().count() == 1 => {
            Ok((Kind::Literal(Value::Int(i64::from(u32::from(only)))), length))
        }
        _ => Err(format!("'{inside}' is more than one character: write it in \"double\" quotes")),
    }
}
