//! Finds the exception in a stack trace of Python, the JVM, Node, Go, Ruby, PHP, .NET or Rust. Pure.
//!
//! A trace may be the value of a JSON or logfmt field. Results are parts of the record, so they keep its escapes.

use crate::level::Level;
use memchr::{memchr, memchr2};
use std::borrow::Cow;

const TRACEBACK: &str = "Traceback (most recent call last):";
const DIRECT_CAUSE: &str = "The above exception was the direct cause";
/// They precede the cause of the previous exception.
const CAUSE_MARKS: [&str; 4] = ["Caused by: ", "[cause]: ", "cause: ", "---> "];
const PANICS: [&str; 4] = ["panic: ", "panic serving ", "panicked at ", "fatal error: "];
const FRAME_STARTS: [&str; 10] = [
    TRACEBACK,
    DIRECT_CAUSE,
    "During handling of the above",
    "File \"",
    "File \\\"",
    "goroutine ",
    "created by ",
    "Stack trace:",
    "stack backtrace:",
    "note: run with `RUST_BACKTRACE",
];
const TYPE_BYTES_MAX: usize = 120;

/// The type and message of the innermost exception.
///
/// A Python exception that was being handled is not a cause: it may be as harmless as a cache miss.
pub fn headline(record: &str) -> Option<&str> {
    let mut found: Option<&str> = None;
    let mut is_in_traceback = false;
    let mut is_wrapper = false;
    for line in lines(record) {
        let text = unindented(line).trim_end();
        if text.starts_with(DIRECT_CAUSE) {
            is_wrapper = true;
        } else if text.ends_with(TRACEBACK) {
            is_in_traceback = true;
        } else if is_in_traceback {
            if !text.is_empty() && !line.starts_with(' ') {
                is_in_traceback = false;
                if !std::mem::take(&mut is_wrapper) {
                    found = Some(text);
                }
            }
        } else if found.is_some_and(|panic| panic.starts_with("panicked at ") && panic.ends_with(':')) {
            // Rust has the message on the next line.
            return Some(text).filter(|text| !text.is_empty()).or(found);
        } else if let Some(cause) = cause_in(text) {
            found = Some(cause);
        } else if found.is_none_or(|outer| outer.starts_with("AggregateError")) && !is_frame(line) {
            found = exception_in(text).or(found);
        }
    }
    found
}

/// The type of a headline's exception, without its package. It is an identifier.
pub fn exception_type(headline: &str) -> Option<&str> {
    if PANICS.iter().any(|mark| headline.starts_with(mark)) {
        return Some("panic");
    }
    let first = headline.split(|c| !is_name_part(c)).next()?.trim_end_matches(':');
    let name = Some(first).filter(|name| is_type(name)).or_else(|| ruby_type(headline))?;
    Some(unqualified(name))
}

/// The text from which to mine a record's pattern, and the text to show for it. Both are the record itself, unless it
/// has several lines and a headline. The record matches the pattern of that text.
pub fn pattern_and_example(record: &str) -> (Cow<'_, str>, &str) {
    let has_lines = memchr2(b'\n', b'\\', record.as_bytes()).is_some()
        && (record.contains('\n') || record.contains("\\n"));
    let Some(headline) = has_lines.then(|| headline(record)).flatten() else {
        return (Cow::Borrowed(record), record);
    };

    // A digit in the package, as in `psycopg2`, would mask the type.
    let first = headline.split(' ').next().unwrap_or_default().trim_end_matches(':');
    let text = if is_type(first) { &headline[first.len() - unqualified(first).len()..] } else { headline };

    // The miner turns a line break into a final capture. `|>` needs one if its match could start too early.
    let mined = match (record.strip_suffix(text), text.split_once(' '), text.rfind(' ')) {
        (None, ..) => Cow::Owned(format!("{text}\n")),
        (Some(before), Some((word, _)), Some(space)) if before.contains(word) => {
            Cow::Owned(format!("{}\n", &text[..=space]))
        }
        (Some(before), None, _) if before.contains(text) => Cow::Owned(format!("{text}\n")),
        _ => Cow::Borrowed(text),
    };
    (mined, headline)
}

/// Whether a line of a trace is a location, source code or a heading, and so does not say what failed.
pub fn is_frame(line: &str) -> bool {
    let text = unindented(line);
    match text.as_bytes() {
        [b'0'..=b'9', ..] => {
            return line.starts_with("  ") && text.contains("::") && text.split(' ').count() == 2;
        }
        [b'#', b'0'..=b'9', ..] => return text.contains("): ") || text.ends_with("{main}"),
        [b'[' | b'{', ..] => return false,
        _ if FRAME_STARTS.iter().any(|start| text.starts_with(start)) => return true,
        _ => {}
    }

    let first = text.split(' ').next().unwrap_or_default();
    if !["  ", "\t", "\\t"].iter().any(|indent| line.starts_with(indent)) {
        let is_go_call = first.split_once('(').is_some_and(|(name, _)| name.contains('.'));
        return (is_go_call || first == "at")
            && text.ends_with(')')
            && !text.contains(['"', '\''])
            && !text.contains(": ");
    }

    let word = first.trim_end_matches(':');
    let is_prose = is_capitalised(word) && word.bytes().all(|byte| byte.is_ascii_alphabetic());
    !(is_prose || is_type(word) || Level::from_word(word).is_some() || cause_in(text).is_some())
}

/// The lines of a record. In a record of one line, an escaped line break and the quotes of a field also end one.
pub fn lines(record: &str) -> impl Iterator<Item = &str> {
    let is_escaped = !record.contains('\n');
    let has_fields = is_escaped && (record.contains("{\"") || record.contains("=\""));
    let mut rest = Some(record);
    std::iter::from_fn(move || {
        let text = rest.take()?;
        let mut at = 0;
        while let Some(ahead) = text.as_bytes().get(at..)
            && let Some(offset) = if is_escaped { memchr2(b'\\', b'"', ahead) } else { memchr(b'\n', ahead) }
        {
            at += offset;
            let (width, is_end) = match &ahead[offset..] {
                [b'\\', next, ..] => (2, *next == b'n'),
                [b'"', ..] => (1, has_fields),
                _ => (1, !is_escaped),
            };
            if is_end {
                rest = text.get(at + width..);
                return text.get(..at);
            }
            at += width;
        }
        Some(text)
    })
}

fn unindented(line: &str) -> &str {
    line.trim_ascii_start().trim_start_matches("\\t")
}

fn cause_in(text: &str) -> Option<&str> {
    if let Some(cause) = CAUSE_MARKS.iter().find_map(|mark| text.strip_prefix(mark)) {
        return exception_in(cause);
    }
    // Ruby prints each cause like the first exception.
    ruby_type(text)?;
    Some(text.split_once(":in ")?.1.split_once("': ")?.1)
}

/// The line from the start of its exception on.
fn exception_in(line: &str) -> Option<&str> {
    let line = line.rsplit_once(" ---> ").map_or(line, |(_, inner)| inner);
    let mut start = 0;
    for part in line.split_inclusive(|c| !is_name_part(c)) {
        let rest = &line[start..];
        let name = part.trim_end_matches(|c| c == ':' || !is_name_part(c));
        let is_exception = is_type(name)
            && match &rest.as_bytes()[name.len()..] {
                [b':', ..] | [b' ', b'[', b'E', ..] => true,
                [b'(', ..] | [b' ', b'(' | b'[', ..] => name != "Error",
                [] => name.contains('.'),
                _ => false,
            };

        // PHP's `Fatal error: ` has a capital, and precedes the exception. node-postgres names its type `error`.
        let is_untyped = PANICS.iter().any(|mark| rest.starts_with(mark)) || start == 0 && part == "error: ";
        if is_exception || is_untyped {
            return Some(rest);
        }
        start += part.len();
    }
    None
}

/// The type in `message (Type)`.
fn ruby_type(text: &str) -> Option<&str> {
    Some(text.strip_suffix(')')?.rsplit_once(" (")?.1).filter(|name| is_type(name))
}

fn is_type(name: &str) -> bool {
    const ENDINGS: [&str; 4] = ["Error", "Exception", "Timeout", "SystemExit"];
    const PACKAGES: [&str; 7] =
        [".errors.", ".exceptions.", ".exc.", "http.client.", "Errno::", "PG::", "ActiveRecord::"];
    let short = unqualified(name);
    let is_known = || {
        ENDINGS.iter().any(|ending| short.ends_with(ending))
            || PACKAGES.iter().any(|part| name.contains(part))
    };
    let is_name = || name.len() <= TYPE_BYTES_MAX && name.chars().all(is_name_part) && name != "Timeout";
    (is_capitalised(short) && is_known() && is_name())
        || ["socket.timeout", "socket.gaierror"].contains(&name)
}

fn is_name_part(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | ':' | '$' | '\\')
}

fn is_capitalised(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_uppercase())
}

fn unqualified(name: &str) -> &str {
    name.rsplit(['.', ':', '$', '\\']).next().unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The headline is between `«` and `»`.
    fn check(marked: &str, name: Option<&str>) {
        let record = marked.replace(['«', '»'], "");
        let expect = marked.split(['«', '»']).nth(1);
        assert_eq!(headline(&record), expect, "{record}");
        assert_eq!(expect.and_then(exception_type), name, "{record}");
        let json = serde_json::json!({"level": "error", "stack": marked, "url": "/é"}).to_string();
        assert_eq!(headline(&json.replace(['«', '»'], "")), json.split(['«', '»']).nth(1), "{json}");
        for (end, _) in json.char_indices() {
            assert!(json.contains(pattern_and_example(&json[..end]).1));
        }
    }

    #[test]
    fn follows_only_the_explicit_causes_of_python() {
        let trace = format!("{TRACEBACK}\n  File \"a.py\", line 3, in f\n    raise KeyError(key)\n");
        check(&format!("Exception on / [GET]\n{trace}«shop.SoldOut: 7»"), None);
        check(&format!("{trace}«OSError: full»\n\n{DIRECT_CAUSE}:\n\n{trace}ShopError: no"), Some("OSError"));
        let handled = "KeyError: 1\n\nDuring handling of the above exception:\n\n";
        check(&format!("{trace}{handled}{trace}«psycopg2.errors.DiskFull: x»\nHINT: y"), Some("DiskFull"));
    }

    #[test]
    fn finds_the_innermost_exception_of_each_runtime() {
        for (marked, name) in [
            (
                "a.BException: x\n\tat a.B.c(B.java:1)\nCaused by: «java.io.EOFException»\n\t... 3 more",
                "EOFException",
            ),
            (
                "TypeError: fetch failed\n    at f (a.js:1:2) {\n  [cause]: «SocketError: closed»\n}",
                "SocketError",
            ),
            ("AggregateError: \n  [errors]: [\n    «Error: connect ECONNREFUSED ::1:80»\n", "Error"),
            ("/a.js:3\n  throw new TypeError('x')\n  ^\n\n«TypeError: x»\n    at f (a.js:3:9)", "TypeError"),
            ("«panic: nil map»\n\ngoroutine 1 [running]:\nmain.main()\n\t/a.go:5 +0x1d", "panic"),
            ("a.rb:2:in `f': «no access (Errno::EACCES)»\n\tfrom a.rb:5:in `<main>'", "EACCES"),
            ("PHP Fatal error:  Uncaught «App\\DbException: x»\n#0 {main}\nNext Exception: y", "DbException"),
            ("System.Exception: x\n ---> «Net.SocketException (111): y»\n   at A.B()", "SocketException"),
        ] {
            check(marked, Some(name));
        }
        check("thread 'main' panicked at src/a.rs:2:5:\n«no price»\nstack backtrace:", None);
        check("Error rate is low\nTimeout: 5", None);
    }

    #[test]
    fn tells_frames_from_messages() {
        for line in
            ["    rv = self.handle_user_exception(e)", "\tat a.B.c(B.java:1)", "main.f(0x1, 0x2)", TRACEBACK]
        {
            assert!(is_frame(line), "{line}");
        }
        for line in
            ["KeyError: 1", "  cause: Error: x", "  WARN slow", "    Disk full (os error 28)", "at last"]
        {
            assert!(!is_frame(line), "{line}");
        }
    }
}
