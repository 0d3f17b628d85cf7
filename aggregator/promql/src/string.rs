//! String literals, with Go's escapes.

/// The bytes of a string literal, given with its quotes. Between backticks nothing is an escape.
pub(crate) fn unquote(token: &str) -> Result<Vec<u8>, String> {
    let Some((quote, mut rest)) = token.chars().next().zip(token.get(1..)) else { return Ok(Vec::new()) };
    let unterminated = || format!("unterminated quoted string {quote}");
    if quote == '`' {
        return rest.strip_suffix('`').map(Vec::from).ok_or_else(unterminated);
    }

    let mut value = Vec::new();
    loop {
        let end = rest.find([quote, '\\', '\n']).ok_or_else(unterminated)?;
        value.extend(rest[..end].bytes());
        let (mark, after) = rest[end..].split_at(1);
        rest = after;

        match mark {
            "\n" => return Err(unterminated()),
            "\\" => unescape(&mut rest, quote, &mut value).ok_or_else(|| {
                let escape: String = after.chars().take(1).filter(|c| !c.is_control()).collect();
                format!(
                    "unknown escape sequence `\\{escape}`; double the backslash, or put the string in backticks"
                )
            })?,
            _ => return Ok(value),
        }
    }
}

/// Reads what follows a backslash in a string between `quote`s, and appends its bytes. `None` if it is no escape.
pub fn unescape(rest: &mut &str, quote: char, value: &mut Vec<u8>) -> Option<()> {
    let first = *rest.as_bytes().first()?;
    let (digits, radix) = match first {
        b'x' => (1..3, 16),
        b'u' => (1..5, 16),
        b'U' => (1..9, 16),
        b'0'..=b'7' => (0..3, 8),
        _ => {
            let named =
                b"abfnrtv\\".iter().zip(b"\x07\x08\x0c\n\r\t\x0b\\").find(|(name, _)| **name == first);
            value.push(named.map(|(_, byte)| *byte).or((char::from(first) == quote).then_some(first))?);
            *rest = rest.get(1..)?;
            return Some(());
        }
    };

    let code =
        u32::from_str_radix(rest.get(digits.clone()).filter(|text| !text.starts_with('+'))?, radix).ok()?;
    match first {
        b'u' | b'U' => value.extend(char::from_u32(code)?.to_string().bytes()),
        _ => value.push(u8::try_from(code).ok()?),
    }

    *rest = &rest[digits.end..];
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_every_escape() {
        for (token, expect) in [
            (r#""\a\b\f\n\r\t\v\\\"'""#, "\x07\x08\x0c\n\r\t\x0b\\\"'"),
            (r#"'\'"'"#, "'\""),
            (r#""\x41\101\u00e9\U0001F600""#, "AAé😀"),
            (r#""\xc3\xa9\303\251""#, "éé"),
            ("`a\\.\n\"\\`", "a\\.\n\"\\"),
        ] {
            assert_eq!(unquote(token).unwrap(), expect.as_bytes(), "{token}");
        }
        for token in [r#""\.""#, r#""\'""#, r#"'\"'"#, r#""\400""#, r#""\x4""#, r#""\ud800""#, r#""\é""#] {
            assert!(unquote(token).unwrap_err().starts_with("unknown escape sequence"), "{token}");
        }
        for token in ["\"", "`", "`a", r#""a\""#, "\"a\nb\""] {
            assert!(unquote(token).unwrap_err().starts_with("unterminated"), "{token}");
        }
    }
}
