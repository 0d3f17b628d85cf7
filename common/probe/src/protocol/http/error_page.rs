//! The start of a response with an unexpected error status, as one line of text.
//!
//! The body is read after the run has its verdict and its duration, so it can change neither.

use super::charset;
use super::coding::Coding;
use crate::report::ResponseBody;
use http::header::CONTENT_TYPE;
use quorate_common::terminal::text::steers;
use quorate_fetch::{RawBody, Response, SecretText};
use std::io::Read;
use std::time::Duration;

const WAIT_MAX: Duration = Duration::from_millis(200);
/// Styles and scripts can precede a page's first text.
const BODY_BYTES_MAX: usize = 64 << 10;
/// Any part of a secret of this length is removed, so an echo that is escaped or cut short is found too.
const FRAGMENT_BYTES: usize = 8;
const ENTITIES: [(&str, &str); 7] = [
    ("&nbsp;", " "),
    ("&quot;", "\""),
    ("&#39;", "'"),
    ("&#x27;", "'"),
    ("&lt;", "<"),
    ("&gt;", ">"),
    ("&amp;", "&"),
];

/// A response whose body has not been read.
pub(crate) struct ErrorPage {
    body: RawBody,
    /// In lower case.
    content_type: String,
    codings: Vec<Coding>,
    pub secrets: Vec<String>,
}

impl ErrorPage {
    /// `None` unless the status is an error, and the body may be text.
    pub(super) fn new(response: Response<'_>) -> Option<ErrorPage> {
        let content_type = response.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let content_type = content_type.unwrap_or_default().to_ascii_lowercase();
        let is_text = content_type.is_empty()
            || ["text/", "json", "xml"].into_iter().any(|it| content_type.contains(it));
        if response.status.as_u16() < 400 || !is_text {
            return None;
        }
        let codings = Coding::list(&response.headers).ok()?;
        Some(ErrorPage { body: response.into_raw_body()?, content_type, codings, secrets: Vec::new() })
    }

    /// The text that arrives in time; `None` if there is none.
    pub(crate) async fn read(self) -> Option<ResponseBody> {
        let mut bytes = Vec::new();
        tokio::time::timeout(WAIT_MAX, self.body.read_start(&mut bytes, BODY_BYTES_MAX)).await.ok();
        for coding in self.codings.iter().rev() {
            let mut plain = Vec::new();
            // A body that is cut off ends in an error, after its start was decoded.
            coding.reader(&bytes).ok()?.take(BODY_BYTES_MAX as u64).read_to_end(&mut plain).ok();
            bytes = plain;
        }
        let text = excerpt(&bytes, &self.content_type, &self.secrets);
        (!text.is_empty()).then_some(ResponseBody { text })
    }
}

fn excerpt(body: &[u8], content_type: &str, secrets: &[String]) -> String {
    let readings = charset::readings(body, content_type.as_bytes());
    let mut text =
        readings.first().map(|text| String::from_utf8_lossy(text).into_owned()).unwrap_or_default();
    if text.contains('\0') {
        return String::new();
    }
    if text.trim_start().starts_with('<') && (content_type.is_empty() || content_type.contains("html")) {
        text = visible_text(&text);
    }

    let words: Vec<&str> =
        text.split(|c: char| c.is_whitespace() || steers(c)).filter(|it| !it.is_empty()).collect();
    let line = words.join(" ");
    let mut line = redact(&line[..line.floor_char_boundary(4 * ResponseBody::BYTES_MAX)], secrets);
    line.truncate(line.floor_char_boundary(ResponseBody::BYTES_MAX));
    line
}

/// The text between the tags, without comments, scripts and styles.
fn visible_text(html: &str) -> String {
    let lower = html.to_ascii_lowercase();
    let mut parts = Vec::new();
    let mut at = 0;
    while at < html.len() {
        let tag = lower[at..].find('<').map_or(html.len(), |offset| at + offset);
        parts.extend(Some(html[at..tag].trim()).filter(|text| !text.is_empty()));
        let hidden = [("<!--", "-->"), ("<script", "</script>"), ("<style", "</style>")];
        let end =
            hidden.into_iter().find(|(start, _)| lower[tag..].starts_with(start)).map_or(">", |(_, end)| end);
        at = lower[tag..].find(end).map_or(html.len(), |offset| tag + offset + end.len());
    }

    // The heading often repeats the title.
    parts.dedup();
    ENTITIES.into_iter().fold(parts.join(" "), |text, (entity, plain)| text.replace(entity, plain))
}

fn redact(text: &str, secrets: &[String]) -> String {
    let bytes = text.as_bytes();
    let mut is_secret = vec![false; text.len()];
    let is_in_word = |at: usize| bytes.get(at).is_some_and(u8::is_ascii_alphanumeric);
    for secret in secrets.iter().filter(|secret| !secret.is_empty()) {
        let width = secret.len().min(FRAGMENT_BYTES);
        for (at, window) in bytes.windows(width).enumerate() {
            // A header value such as `1` must not be removed from every number.
            let is_apart =
                width == FRAGMENT_BYTES || !(is_in_word(at.wrapping_sub(1)) || is_in_word(at + width));
            if is_apart && memchr::memmem::find(secret.as_bytes(), window).is_some() {
                is_secret[at..at + width].fill(true);
            }
        }
    }

    let mut shown = String::new();
    let mut was_secret = false;
    for (at, c) in text.char_indices() {
        if !is_secret[at] {
            shown.push(c);
        } else if !was_secret {
            shown.push_str(SecretText::redacted().expose());
        }
        was_secret = is_secret[at];
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reduces_a_body_to_one_readable_line() {
        let page = "<!DOCTYPE html><html><head><title>502</title><STYLE>a > b {}</STYLE><script>1 < 2</script></head>\
            <body><!-- a > b --><h1>502</h1><p>db &amp; cache\n are down</p><a href=\"cut";
        let secrets = ["k3J9/x8Qw+Zr71LmPa0s", "1", ""].map(str::to_owned);
        for (body, content_type, expect) in [
            (page.as_bytes(), "text/html", "502 db & cache are down"),
            (&b"<Error>denied</Error>"[..], "application/xml", "<Error>denied</Error>"),
            (&b"a\x1b[2J\r\n\tb"[..], "", "a [2J b"),
            (&b"Gr\xfc\xdfe"[..], "text/plain; charset=latin1", "Grüße"),
            (&b"\x89PNG\0\0"[..], "", ""),
            (&b"key k3J9/x8Qw+Zr... debug=1 code=1041"[..], "", "key <secret>... debug=<secret> code=1041"),
            (&b"k3J9/x8Qw\\u002bZr71LmPa0s"[..], "", "<secret>\\u002b<secret>"),
        ] {
            assert_eq!(excerpt(body, content_type, &secrets), expect);
        }
        assert_eq!(excerpt("語".repeat(1000).as_bytes(), "", &[]), "語".repeat(170));
    }
}
