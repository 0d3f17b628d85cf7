//! Escapes that stand for one character.

use crate::{consumed, shown, take_char, take_prefix};

/// Reads a character or an escape. The result is a number, because Go also accepts surrogates.
pub(crate) fn code_point(rest: &mut &str) -> Result<u32, String> {
    let start = *rest;
    if !take_prefix(rest, "\\") {
        return take_char(rest).map(u32::from).ok_or_else(|| "unclosed character class".to_owned());
    }

    let code = match take_char(rest).ok_or("the pattern ends with a backslash")? {
        'a' => Some(0x07),
        'f' => Some(0x0c),
        'n' => Some(0x0a),
        'r' => Some(0x0d),
        't' => Some(0x09),
        'v' => Some(0x0b),
        'x' => hexadecimal(rest),
        first @ '0'..='7' if first == '0' || rest.starts_with(|c: char| c.is_digit(8)) => {
            *rest = &rest[rest.chars().take(2).take_while(|c| c.is_digit(8)).count()..];
            u32::from_str_radix(&consumed(start, rest)[1..], 8).ok()
        }
        '1'..='9' | 'k' => {
            return Err(format!("backreferences such as {} are not supported", shown(consumed(start, rest))));
        }
        other => (other.is_ascii() && !other.is_ascii_alphanumeric()).then_some(u32::from(other)),
    };

    code.ok_or_else(|| format!("invalid escape sequence {}", shown(consumed(start, rest))))
}

/// Reads two digits, or any number of them in braces.
fn hexadecimal(rest: &mut &str) -> Option<u32> {
    let (digits, after) = match rest.strip_prefix('{') {
        Some(inside) => inside.split_once('}')?,
        None => rest.split_at_checked(2)?,
    };
    *rest = after;
    let code = u32::from_str_radix(digits, 16).ok()?;
    if digits.starts_with('+') {
        return None;
    }

    (code <= u32::from(char::MAX)).then_some(code)
}

/// Writes a character so that it means itself, inside a class or outside.
pub(crate) fn push_literal(out: &mut String, literal: char) {
    if regex_syntax::is_meta_character(literal) {
        out.push('\\');
    }
    out.push(literal);
}
