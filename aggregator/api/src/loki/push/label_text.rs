//! Parses the labels of a protobuf push, such as `{job="a", path="C:\\logs"}`. Values are quoted as in Go.

use super::collector::Pair;
use std::str::Chars;

pub(super) fn parse(text: &str) -> Result<Vec<Pair<'static>>, String> {
    pairs(text).ok_or_else(|| format!("expected {{name=\"value\", …}}, got `{text:.200}`"))
}

fn pairs(text: &str) -> Option<Vec<Pair<'static>>> {
    let mut rest = text.trim().strip_prefix('{')?.strip_suffix('}')?.trim();
    let mut pairs = Vec::new();
    while !rest.is_empty() {
        let (name, after) = rest.split_once('=')?;
        let mut chars = after.trim_start().strip_prefix('"')?.chars();
        pairs.push((name.trim().trim_matches('"').to_owned().into(), quoted(&mut chars)?.into()));
        rest = match chars.as_str().trim_start() {
            "" => "",
            more => more.strip_prefix(',')?.trim_start(),
        };
    }
    Some(pairs)
}

/// Reads a value up to and including its closing quote.
fn quoted(chars: &mut Chars<'_>) -> Option<String> {
    let mut bytes = Vec::new();
    loop {
        let next = match chars.next()? {
            '"' => return Some(String::from_utf8_lossy(&bytes).into_owned()),
            '\\' => match chars.next()? {
                // A byte, which may be part of a character.
                'x' => {
                    bytes.push(u8::try_from(hex(chars, 2)?).ok()?);
                    continue;
                }
                'u' => char::from_u32(hex(chars, 4)?)?,
                'U' => char::from_u32(hex(chars, 8)?)?,
                'a' => '\x07',
                'b' => '\x08',
                'f' => '\x0c',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'v' => '\x0b',
                literal @ ('\\' | '"' | '\'') => literal,
                _ => return None,
            },
            literal => literal,
        };
        bytes.extend_from_slice(next.encode_utf8(&mut [0; 4]).as_bytes());
    }
}

fn hex(chars: &mut Chars<'_>, digits: usize) -> Option<u32> {
    (0..digits).try_fold(0, |number, _| Some(number << 4 | chars.next()?.to_digit(16)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_go_quoted_values() {
        let pairs = parse(r#" {job="a,b=\"c\"}", path = "C:\\logs\t\u00e9\xc3\xa9",} "#).unwrap();
        assert_eq!(pairs, [("job".into(), "a,b=\"c\"}".into()), ("path".into(), "C:\\logs\téé".into())]);
        assert!(parse("{}").unwrap().is_empty());
        for text in
            ["", "job=\"a\"", "{job=a}", r#"{job=~"a"}"#, r#"{a="1" b="2"}"#, r#"{a="\q"}"#, r#"{a="1}"#]
        {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
