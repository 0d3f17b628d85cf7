//! The values of Go's number and string literals.

use crate::value::Value;
use std::str::Chars;

/// An integer in any of Go's bases, or a float.
pub(crate) fn number(text: &str) -> Option<Value> {
    let text = text.replace('_', "").to_ascii_lowercase();
    let digits = text.strip_prefix(['+', '-']).unwrap_or(&text);
    let (radix, digits) = match digits.split_at_checked(2) {
        Some(("0x", digits)) => (16, digits),
        Some(("0o", digits)) => (8, digits),
        Some(("0b", digits)) => (2, digits),
        _ if digits.starts_with('0') => (8, digits),
        _ => (10, digits),
    };
    let sign = if text.starts_with('-') { "-" } else { "" };
    let whole = i64::from_str_radix(&format!("{sign}{digits}"), radix).ok().map(Value::Int);
    whole.or_else(|| text.parse().ok().filter(|value: &f64| value.is_finite()).map(Value::Float))
}

/// The text between double or single quotes.
pub(crate) fn unescape(text: &str) -> Result<String, String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let c = match (c, chars.clone().next()) {
            ('\\', Some('0'..='3')) => {
                bytes.push(code(&mut chars, 3, 8)? as u8);
                continue;
            }
            ('\\', Some('x')) => {
                chars.next();
                bytes.push(code(&mut chars, 2, 16)? as u8);
                continue;
            }
            ('\\', _) => escaped(&mut chars)?,
            _ => c,
        };
        bytes.extend(c.encode_utf8(&mut [0; 4]).bytes());
    }

    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn escaped(chars: &mut Chars<'_>) -> Result<char, String> {
    Ok(match chars.next().unwrap_or('\\') {
        'a' => '\x07',
        'b' => '\x08',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        same @ ('\\' | '"' | '\'') => same,
        letter @ ('u' | 'U') => {
            let code = code(chars, if letter == 'u' { 4 } else { 8 }, 16)?;
            char::from_u32(code).ok_or_else(|| format!("`{code:x}` is not a valid code point"))?
        }
        other => return Err(format!("unknown escape `\\{other}`")),
    })
}

fn code(chars: &mut Chars<'_>, digits: usize, radix: u32) -> Result<u32, String> {
    let text: String = chars.take(digits).collect();
    let code = if text.len() == digits { u32::from_str_radix(&text, radix).ok() } else { None };
    code.ok_or_else(|| format!("`{text}` is not a valid character code"))
}
