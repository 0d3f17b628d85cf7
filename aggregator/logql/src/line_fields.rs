//! The fields of a line, for a store that indexes them.
//!
//! Blocks hold this output. A change to what `json` or `logfmt` extract needs a new version of their field index.

use crate::pipeline::{append_sanitized, is_sanitized, json, logfmt};
use quorate_logs::Parser;
use std::borrow::Cow;

/// The name of the field that holds the cause of a parser's error. No label has this name.
pub(crate) const ERROR_FIELD: &str = "";

/// Passes the name and value of each field that a [`Parser`] extracts to `found`, in the line's order. A value is owned
/// if it had escapes. An error is a field with an empty name. `buffer` only saves allocations.
pub fn line_fields(line: &str, buffer: &mut String, mut found: impl FnMut(Parser, &str, Cow<'_, str>)) {
    buffer.clear();
    let outcome = json::flatten(line, buffer, 0, &mut |name, value| {
        if name != ERROR_FIELD {
            found(Parser::Json, name, json::text_of(value));
        }
    });
    if let Err(cause) = outcome {
        found(Parser::Json, ERROR_FIELD, cause.into());
    }
    if memchr::memchr(b'=', line.as_bytes()).is_none() {
        return;
    }

    for (key, value) in logfmt::pairs(line) {
        let name = if is_sanitized(key) {
            key
        } else {
            buffer.clear();
            append_sanitized(buffer, key);
            buffer.as_str()
        };
        if name != ERROR_FIELD {
            found(Parser::Logfmt, name, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this output changes, raise `FIELDS_VERSION` in the log store.
    #[test]
    fn output_is_stable() {
        let not_json = "Json =the line is not a JSON object";
        for (line, expected) in [
            (r#" {"a" : 1.50,"a":true,"b":null,"c":[1],"":2,"d":""} x"#, "Json a=1.50, Json a=true, Json d="),
            (
                r#"{"9 é":{"":"x","b.c":{"\u0064":"\u0031"}},"e":"\q"}"#,
                "Json _9___=x, Json _9___b_c_d=1 escaped, Json e=",
            ),
            (r#"{"a":"x b=2 ","c":tru}"#, "Json a=x b=2 , Json =expected a value, Logfmt b=2"),
            (r#"{"a":1,"b":{"c":2"#, "Json a=1, Json =unterminated object or array"),
            ("", not_json),
            (
                r#"word a.b=1 c= d="x\"y" e=f=g h="\q" 9=é i="open"#,
                &format!(r#"{not_json}, Logfmt a_b=1, Logfmt d=x"y escaped, Logfmt _9=é"#),
            ),
        ] {
            let mut fields = Vec::new();
            line_fields(line, &mut String::new(), |parser, name, value| {
                let note =
                    if matches!(&value, Cow::Owned(text) if !text.is_empty()) { " escaped" } else { "" };
                fields.push(format!("{parser:?} {name}={value}{note}"));
            });
            assert_eq!(fields.join(", "), expected);
        }
    }
}
