//! The grammar of one line of the Prometheus text format or of OpenMetrics text.

use std::borrow::Cow;

/// The label that holds the metric name.
pub(crate) const NAME: &str = "__name__";
/// The error for a line that ends inside quotes.
pub(super) const UNCLOSED: &str = "missing closing quote";
const TYPES: [&str; 9] =
    ["counter", "gauge", "histogram", "summary", "untyped", "unknown", "gaugehistogram", "info", "stateset"];

/// A text format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// The Prometheus text format.
    Prometheus,
    /// OpenMetrics text, which has exemplars and ends with `# EOF`.
    OpenMetrics,
    /// The Prometheus text format without timestamps and with a final newline, as the textfile collector requires.
    Textfile,
}

/// A line that starts with `#`.
pub(super) enum Comment<'a> {
    /// `HELP`, `TYPE` or `UNIT`, the metric, and the text.
    Metadata(&'a [u8], &'a [u8], &'a [u8]),
    End,
    Other,
}

type Parsed<T> = Result<T, &'static str>;

pub(super) fn is_blank(byte: u8) -> bool {
    byte == b' ' || byte == b'\t'
}

/// Parses what follows the `#`.
pub(super) fn comment(line: &[u8]) -> Parsed<Comment<'_>> {
    let (keyword, rest) = word(line);
    match keyword {
        b"EOF" if rest.is_empty() => Ok(Comment::End),
        b"HELP" | b"TYPE" | b"UNIT" => {
            let quoted = rest.strip_prefix(b"\"").and_then(|rest| {
                closing_quote(rest).map(|end| (&rest[..end], rest[end + 1..].trim_ascii_start()))
            });
            let (metric, text) = quoted.unwrap_or_else(|| word(rest));
            if keyword == b"TYPE" && !TYPES.iter().any(|known| known.as_bytes() == text) {
                // To Prometheus, `#TYPE` and a bare `# TYPE` are plain comments.
                let is_metadata = line.first().is_some_and(|byte| is_blank(*byte)) && !rest.is_empty();
                return if is_metadata { Err("invalid metric type") } else { Ok(Comment::Other) };
            }
            Ok(Comment::Metadata(keyword, metric, text))
        }
        _ => Ok(Comment::Other),
    }
}

/// Parses the name and labels at the start of a line, and returns their length. `label` gets each pair, still escaped.
pub(super) fn series<'a>(line: &'a str, mut label: impl FnMut(&'a str, &'a str)) -> Parsed<usize> {
    let (name, after_name) = identifier(line, true);
    let mut has_name = !name.is_empty();
    if has_name {
        label(NAME, name);
    }

    let Some(mut rest) = skip(after_name).strip_prefix('{') else {
        return match after_name.bytes().next() {
            _ if !has_name => Err("expected a metric name"),
            // Prometheus needs no space before a sign.
            Some(byte) if !is_blank(byte) && number::<f64>(word(after_name.as_bytes()).0).is_none() => {
                Err("invalid character in the metric name")
            }
            _ => Ok(name.len()),
        };
    };

    loop {
        rest = skip(rest);
        if let Some(after) = rest.strip_prefix('}') {
            return if has_name { Ok(line.len() - after.len()) } else { Err("expected a metric name") };
        }

        let is_quoted = rest.starts_with('"');
        let (name, after) = if is_quoted { quoted(rest)? } else { identifier(rest, false) };
        rest = match skip(after).strip_prefix('=') {
            _ if name.is_empty() => return Err("expected a label name"),
            Some(after) => {
                let (value, after) = quoted(skip(after))?;
                label(name, value);
                skip(after)
            }
            None if is_quoted && !has_name => {
                has_name = true;
                label(NAME, name);
                skip(after)
            }
            None => return Err("expected `=` after the label name"),
        };

        rest = rest.strip_prefix(',').unwrap_or(rest);
    }
}

/// Parses what follows the series: the value, the timestamp in milliseconds, and the exemplar, which is dropped.
#[inline]
pub(super) fn value(rest: &[u8], format: Format) -> Parsed<(f64, Option<i64>)> {
    // Most values are small integers, for which this is exact and much faster than the general parser.
    if let [b' ', digits @ ..] = rest
        && (1..=15).contains(&digits.len())
        && digits.iter().all(u8::is_ascii_digit)
    {
        return Ok((digits.iter().fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0')) as f64, None));
    }

    let (text, mut rest) = word(rest);
    let value = number::<f64>(text).ok_or("expected a number as the value")?;
    let mut at_ms = None;
    if !rest.is_empty() && rest[0] != b'#' {
        let timestamp;
        (timestamp, rest) = word(rest);
        let parsed = match format {
            Format::Prometheus => number::<i64>(timestamp),
            Format::OpenMetrics => {
                number::<f64>(timestamp).filter(|it| it.is_finite()).map(|seconds| (seconds * 1e3) as i64)
            }
            Format::Textfile => return Err("timestamps are not supported"),
        };
        at_ms = Some(parsed.ok_or("invalid timestamp")?);
    }

    match rest.is_empty() || format == Format::OpenMetrics && rest.starts_with(b"# {") {
        true => Ok((value, at_ms)),
        false => Err("unexpected text after the value"),
    }
}

/// Replaces `\\`, `\"` and `\n`. Any other backslash stays, as in Prometheus.
pub(super) fn unescape(text: &str) -> Cow<'_, str> {
    if !text.contains('\\') {
        return text.into();
    }
    let mut out = String::with_capacity(text.len());
    let mut chars = text.chars().peekable();
    while let Some(next) = chars.next() {
        let escaped = chars.next_if(|after| next == '\\' && matches!(after, '\\' | '"' | 'n'));
        out.push(escaped.map_or(next, |escaped| if escaped == 'n' { '\n' } else { escaped }));
    }
    out.into()
}

fn number<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}

/// The first word, and the rest without leading space.
fn word(text: &[u8]) -> (&[u8], &[u8]) {
    let text = text.trim_ascii_start();
    let (word, rest) = text.split_at(text.iter().position(|byte| is_blank(*byte)).unwrap_or(text.len()));
    (word, rest.trim_ascii_start())
}

fn skip(text: &str) -> &str {
    text.trim_start_matches([' ', '\t'])
}

fn identifier(text: &str, is_metric: bool) -> (&str, &str) {
    let is_valid = |(at, byte): &(usize, u8)| {
        byte.is_ascii_alphabetic()
            || *byte == b'_'
            || *byte == b':' && is_metric
            || byte.is_ascii_digit() && *at > 0
    };
    text.split_at(text.bytes().enumerate().take_while(is_valid).count())
}

/// The text between quotes, and the rest.
fn quoted(text: &str) -> Parsed<(&str, &str)> {
    let inside = text.strip_prefix('"').ok_or("expected a quoted label value")?;
    let end = closing_quote(inside.as_bytes()).ok_or(UNCLOSED)?;
    Ok((&inside[..end], &inside[end + 1..]))
}

/// The offset of the first quote that is not escaped.
pub(super) fn closing_quote(bytes: &[u8]) -> Option<usize> {
    let mut at = 0;
    loop {
        at += memchr::memchr2(b'"', b'\\', bytes.get(at..)?)?;
        if bytes[at] == b'"' {
            return Some(at);
        }
        at += 2;
    }
}
