//! Finds well-known secrets. One search for literals finds the candidates, so most lines cost little more than a copy.

use super::Span;
use memchr::memmem;
use regex::bytes::Regex;

/// A name that ends in one of these has a secret value. `token_count` does not.
const NAMES: &str = "password|passwd|passphrase|pwd|secret|token|credentials?|authorization|cookie|\
                     (?:api|access|secret|private)[_-]?key";
/// The starts of secrets that need no name.
const SHAPES: &str =
    r"://|bearer |identified |q1\.|eyj|akia|asia|-----begin |gh[opsu]_|glpat-|xox[bp]-|sk_live_";
const SCHEMES: [&[u8]; 5] = [b"bearer ", b"basic ", b"token ", b"negotiate ", b"apikey "];
/// A shorter word after `Bearer` or a vendor's prefix is not a token.
const TOKEN_BYTES_MIN: usize = 16;

pub(super) struct Finder {
    candidates: Regex,
    lowercase: Vec<u8>,
}

impl Finder {
    pub(crate) fn new() -> Option<Finder> {
        Some(Finder { candidates: Regex::new(&format!("{NAMES}|{SHAPES}")).ok()?, lowercase: Vec::new() })
    }

    pub(crate) fn find(
        &mut self,
        original: &[u8],
        is_json: bool,
        in_private_key: &mut bool,
        spans: &mut Vec<Span>,
    ) {
        if *in_private_key {
            // The body may follow a prefix that the logger adds to each line.
            let line = original.trim_ascii_end();
            let start = line.iter().rposition(|byte| !is_base64(*byte)).map_or(0, |at| at + 1);
            let is_body = start == 0 || line.len() - start >= 40;
            spans.extend(is_body.then_some(start..line.len()));
            *in_private_key = is_body || line.starts_with(b"Proc-Type:") || line.starts_with(b"DEK-Info:");
        }
        self.lowercase.clear();
        self.lowercase.extend(original.iter().map(u8::to_ascii_lowercase));
        let (text, mut at) = (self.lowercase.as_slice(), 0);
        while let Some(found) = self.candidates.find_at(text, at) {
            let (start, end) = (found.start(), found.end());
            // Searching from inside a word would also make a long word take quadratic time.
            let starts_word = start == 0 || !is_word(text[start - 1]) || text[..start].ends_with(b"\\n");
            let word = || start..run(text, end, is_word);
            let span = match found.as_bytes() {
                b"://" => url_credentials(text, end),
                b"bearer " => {
                    Some(end..run(text, end, |byte| is_base64(byte) || is_word(byte) || byte == b'.'))
                        .filter(|span| span.len() >= TOKEN_BYTES_MIN)
                }
                b"eyj" => {
                    (starts_word && original[start..].starts_with(b"eyJ")).then(|| jwt(text, start)).flatten()
                }
                b"q1." => starts_word.then(word).filter(|span| span.len() >= 4 * TOKEN_BYTES_MIN),
                b"akia" | b"asia" => starts_word.then(word).filter(|span| {
                    span.len() == 20
                        && original[span.clone()].iter().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9'))
                }),
                b"-----begin " => private_key(text, end, is_json, in_private_key),
                [.., b'_' | b'-'] => starts_word.then(word).filter(|span| span.end - end >= TOKEN_BYTES_MIN),
                b"identified " => identified_by(text, end, is_json),
                name @ b"password" => {
                    value(text, name, end, is_json).or_else(|| sql_string(text, end, is_json))
                }
                name => value(text, name, end, is_json),
            };
            at = span.as_ref().map_or(end, |span| span.end.max(end));
            spans.extend(span);
        }
    }
}

/// The value after a name, in JSON, logfmt, a query string or a header.
fn value(text: &[u8], name: &[u8], name_end: usize, is_json: bool) -> Option<Span> {
    let spaces = |at| run(text, at, |byte| byte == b' ');
    let mut at = name_end;
    // `secret_key` is found as `secret`.
    at += [&b"_key"[..], b"-key", b"key"]
        .iter()
        .find(|end| text[at..].starts_with(end))
        .map_or(0, |end| end.len());
    let name_quote = quote(&text[at..]);
    at = spaces(at + name_quote.len());
    let separator = [&b"=>"[..], b"=", b":", b"%3d"].into_iter().find(|sign| text[at..].starts_with(sign))?;
    let is_assignment = separator != b":" && name_quote.is_empty();
    let is_spaced = text[..at].ends_with(b" ");
    at += separator.len();
    // In logfmt, `password= user=ann` has an empty value.
    if !is_assignment || is_spaced {
        at = spaces(at);
    }
    if text[at..].starts_with(b"[") && !quote(&text[at + 1..]).is_empty() {
        let end = run(text, at, |byte| byte != b']').max(quoted(text, at + 1, is_json).end);
        return Some(at + 1..end);
    }
    let span = match quote(&text[at..]) {
        // This quote closes the string that contains the name.
        b"\"" if name_quote != b"\"" && (is_json || matches!(text.get(at + 1), None | Some(b' '))) => {
            return None;
        }
        [] if !name_quote.is_empty() => {
            let end = run(text, at, |byte| byte.is_ascii_alphanumeric() || b"+-._".contains(&byte));
            at..end
        }
        [] => bare(text, name, at, is_assignment)?,
        _ => quoted(text, at, is_json),
    };
    let value = &text[span.clone()];
    let is_directory = name == b"pwd" && value.starts_with(b"/");
    let is_constant = [&b"true"[..], b"false", b"null", b"none", b"nil", b"yes", b"no"]
        .contains(&value.strip_suffix(b")").unwrap_or(value));
    (!is_directory && !is_constant).then_some(span)
}

/// The password in `IDENTIFIED [WITH plugin] BY 'secret'`.
fn identified_by(text: &[u8], mut at: usize, is_json: bool) -> Option<Span> {
    if text[at..].starts_with(b"with ") {
        at = run(text, at + "with ".len(), |byte| is_word(byte) || byte == b'\'');
    }
    at = run(text, at, |byte| byte == b' ');
    let rest = text[at..].strip_prefix(b"by")?;
    match rest {
        [b' ', b'"', next, ..] if !is_json && *next != b' ' => Some(quoted(text, at + 3, is_json)),
        [b' ', b'\\', b'"', ..] => Some(quoted(text, at + 3, is_json)),
        _ => sql_string(text, at + 2, is_json),
    }
}

/// The SQL string after a keyword, as in `PASSWORD 'it''s'`, `PASSWORD E'secret'` and `PASSWORD('secret')`.
fn sql_string(text: &[u8], keyword_end: usize, is_json: bool) -> Option<Span> {
    let at = run(text, keyword_end, |byte| byte.is_ascii_whitespace() || byte == b'(');
    let at = at + usize::from(text[at..].starts_with(b"e'"));
    if at == keyword_end || !text[at..].starts_with(b"'") {
        return None;
    }
    let mut span = quoted(text, at, is_json);
    while text[span.end..].starts_with(b"''") {
        span.end = quoted(text, span.end + 1, is_json).end;
    }
    Some(span)
}

/// A value without quotes.
fn bare(text: &[u8], name: &[u8], at: usize, is_assignment: bool) -> Option<Span> {
    let word = |at| at..until(text, at, |byte| byte <= b' ' || byte == b'&');
    if let Some(scheme) =
        SCHEMES.iter().find(|scheme| name == b"authorization" && text[at..].starts_with(scheme))
    {
        return Some(word(at + scheme.len()));
    }
    let span = word(at);
    if is_assignment {
        return Some(span);
    }
    let value = &text[span.clone()];
    let is_header =
        name == b"cookie" && value.contains(&b'=') || value == b"digest" || value.starts_with(b"aws4-");
    if is_header {
        return Some(at..until(text, at, |byte| byte == b'\n'));
    }
    // After a colon, a plain word is usually prose, as in `invalid token: expired`.
    let is_prose = value.len() < TOKEN_BYTES_MIN
        && value.iter().all(|byte| byte.is_ascii_alphabetic() || b".,:".contains(byte));
    let is_last = text.get(span.end) != Some(&b' ');
    (!is_prose || is_last && name.starts_with(b"pass")).then_some(span)
}

/// The quote at the start of the text, which is escaped in a document inside a string.
fn quote(text: &[u8]) -> &[u8] {
    match text {
        [b'"' | b'\'', ..] => &text[..1],
        [b'\\', b'"', ..] => &text[..2],
        _ => &[],
    }
}

/// The contents of the string whose opening quote is at `at`.
fn quoted(text: &[u8], at: usize, is_json: bool) -> Span {
    let quote = quote(&text[at..]);
    let start = at + quote.len();
    let mut end = start;
    while end < text.len() && !text[end..].starts_with(quote) && !(is_json && text[end] == b'"') {
        end += match &text[end..] {
            [b'\\', b'\\', b'\\', _, ..] if quote.len() == 2 => 4,
            [b'\\', _, ..] => 2,
            _ => 1,
        };
    }
    start..end
}

/// The password in `scheme://user:password@host`, or a user name that stands alone and is long enough to be a token.
fn url_credentials(text: &[u8], at: usize) -> Option<Span> {
    let authority = &text[at..run(text, at, |byte| byte > b' ' && !matches!(byte, b'/' | b'"' | b'?'))];
    let end = memchr::memrchr(b'@', authority)?;
    match memchr::memchr(b':', &authority[..end]) {
        Some(colon) => Some(at + colon + 1..at + end),
        None => (end >= TOKEN_BYTES_MIN).then_some(at..at + end),
    }
}

fn jwt(text: &[u8], start: usize) -> Option<Span> {
    let part = |at: usize| (text.get(at) == Some(&b'.')).then(|| run(text, at + 1, is_word));
    let end = part(part(run(text, start, is_word))?)?;
    (end - start >= 2 * TOKEN_BYTES_MIN).then_some(start..end)
}

/// The body of a PEM private key, up to its end marker or the end of the string or record.
fn private_key(text: &[u8], at: usize, is_json: bool, in_private_key: &mut bool) -> Option<Span> {
    let title_end = run(text, at, |byte| byte.is_ascii_alphanumeric() || byte == b' ');
    memmem::find(&text[at..title_end], b"private key")?;
    let start = run(text, title_end, |byte| byte == b'-');
    let limit = if is_json { until(text, start, |_| false) } else { text.len() };
    let end = memmem::find(&text[start..limit], b"-----end").map(|length| start + length);
    *in_private_key = end.is_none();
    Some(start..end.unwrap_or(limit))
}

/// The end of the run of bytes that `accepts` allows.
fn run(text: &[u8], at: usize, accepts: impl Fn(u8) -> bool) -> usize {
    at + text[at..].iter().take_while(|byte| accepts(**byte)).count()
}

/// The position of the first byte that `stops`, or of a quote that ends the enclosing string.
fn until(text: &[u8], mut at: usize, stops: impl Fn(u8) -> bool) -> usize {
    loop {
        at += match &text[at..] {
            [] | [b'"', ..] | [b'\\', b'"', ..] => return at,
            [b'\\', b'n' | b'r', ..] if stops(b'\n') => return at,
            [b'\\', b'\\', ..] => 2,
            [byte, ..] if stops(*byte) => return at,
            _ => 1,
        };
    }
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-')
}

fn is_base64(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/' | b'=')
}
