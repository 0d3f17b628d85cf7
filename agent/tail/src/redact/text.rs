//! Finds the ends of words and strings.

use super::Span;

/// The quote at the start of the text, which is escaped in a document inside a string.
pub(super) fn quote(text: &[u8]) -> &[u8] {
    match text {
        [b'"' | b'\'', ..] => &text[..1],
        [b'\\', b'"', ..] => &text[..2],
        _ => &[],
    }
}

/// The contents of the string whose opening quote is at `at`.
pub(super) fn quoted(text: &[u8], at: usize, is_json: bool) -> Span {
    let quote = quote(&text[at..]);
    let start = at + quote.len();
    let mut end = start;
    while end < text.len() && !text[end..].starts_with(quote) && !(is_json && text[end] == b'"') {
        end += match &text[end..] {
            [b'\\', b'\\', b'\\', _, ..] if quote.len() == 2 => 4,
            [b'\\', _, ..] => 2,
            _ => 1,
        };
    }
    start..end
}

/// The end of the run of bytes that `accepts` allows.
pub(super) fn run(text: &[u8], at: usize, accepts: impl Fn(u8) -> bool) -> usize {
    at + text[at..].iter().take_while(|byte| accepts(**byte)).count()
}

/// The position of the first byte that `stops`, or of a quote that ends the enclosing string.
pub(super) fn until(text: &[u8], mut at: usize, stops: impl Fn(u8) -> bool) -> usize {
    loop {
        at += match &text[at..] {
            [] | [b'"', ..] | [b'\\', b'"', ..] => return at,
            [b'\\', b'n' | b'r', ..] if stops(b'\n') => return at,
            [b'\\', b'\\', ..] => 2,
            [byte, ..] if stops(*byte) => return at,
            _ => 1,
        };
    }
}

pub(super) fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-')
}

pub(super) fn is_base64(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/' | b'=')
}
