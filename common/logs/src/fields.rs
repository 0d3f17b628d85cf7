//! Finds the fields of a JSON or logfmt line without allocating. Escapes in values are not decoded.

use memchr::{memchr, memchr2};

/// The scalar fields at the top level of a JSON object, up to the first syntax error.
pub fn json_fields(line: &str) -> impl Iterator<Item = (&str, &str)> {
    json_members(line).map(|(name, value, _)| (name, value))
}

/// Like [`json_fields`], and the text of each member from the start of its value.
pub(crate) fn json_members(line: &str) -> impl Iterator<Item = (&str, &str, &str)> {
    let mut rest = line.trim_ascii_start().strip_prefix('{').unwrap_or_default();
    std::iter::from_fn(move || {
        let (name, after) = quoted(rest.trim_ascii_start())?;
        let raw = after.trim_ascii_start().strip_prefix(':')?.trim_ascii_start();
        let (value, after) = json_value(raw)?;
        rest = after.trim_ascii_start().strip_prefix(',').unwrap_or_default();
        Some((name, value, raw))
    })
}

/// The `name=value` pairs of a line. Other words are skipped.
pub fn logfmt_fields(line: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut rest = line;
    std::iter::from_fn(move || {
        loop {
            let (before, from) = rest.split_at_checked(memchr2(b'=', b'"', rest.as_bytes())?)?;
            let Some(after) = from.strip_prefix('=') else {
                rest = quoted(from)?.1;
                continue;
            };
            let name = before.get(before.bytes().rposition(|byte| byte <= b' ').map_or(0, |at| at + 1)..)?;
            let word = || after.split_at_checked(memchr(b' ', after.as_bytes()).unwrap_or(after.len()));
            let (value, after) = quoted(after).or_else(word)?;
            rest = after;
            return Some((name, value));
        }
    })
}

/// Splits a value from the text after it. An object or array is skipped, and its value is empty.
pub(crate) fn json_value(text: &str) -> Option<(&str, &str)> {
    match text.as_bytes().first()? {
        b'"' => quoted(text),
        b'{' | b'[' => {
            let mut depth = 0_usize;
            let mut rest = text;
            loop {
                let at = rest.bytes().position(|byte| matches!(byte, b'"' | b'{' | b'[' | b'}' | b']'))?;
                rest = rest.get(at..)?;

                match rest.as_bytes().first()? {
                    b'"' => rest = quoted(rest)?.1,
                    b'{' | b'[' => {
                        depth += 1;
                        rest = rest.get(1..)?;
                    }
                    _ if depth == 1 => return Some(("", rest.get(1..)?)),
                    _ => {
                        depth -= 1;
                        rest = rest.get(1..)?;
                    }
                }
            }
        }
        _ => text.split_at_checked(text.bytes().position(|byte| matches!(byte, b',' | b'}' | b' '))?),
    }
}

/// Splits the contents of a leading quoted string from the text after it.
fn quoted(text: &str) -> Option<(&str, &str)> {
    let text = text.strip_prefix('"')?;
    let mut at = 0;
    loop {
        at += memchr2(b'"', b'\\', text.as_bytes().get(at..)?)?;
        if text.as_bytes().get(at) == Some(&b'"') {
            return Some((text.get(..at)?, text.get(at + 1..)?));
        }
        at += 2;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_top_level_json_fields() {
        let line = r#" { "a" : "x\"é\\", "b":{"a":["}",{}]},"c":-1.5 ,"d":null}"#;
        let expected = [("a", r#"x\"é\\"#), ("b", ""), ("c", "-1.5"), ("d", "null")];
        assert_eq!(json_fields(line).collect::<Vec<_>>(), expected);
        for (end, _) in line.char_indices() {
            assert!(expected.starts_with(&json_fields(&line[..end]).collect::<Vec<_>>()));
        }
    }

    #[test]
    fn finds_logfmt_fields_outside_quotes() {
        let line = r#"word "GET /?x=1" a=1 é b="c=2 \"d\"" e= f="open"#;
        let expected = [("a", "1"), ("b", r#"c=2 \"d\""#), ("e", ""), ("f", "\"open")];
        assert_eq!(logfmt_fields(line).collect::<Vec<_>>(), expected);
    }
}
