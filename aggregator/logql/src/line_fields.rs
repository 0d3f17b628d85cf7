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
