//! Finds well-known secrets. One search for literals finds the candidates, so most lines cost little more than a copy.

use super::text::{is_base64, is_word, quoted, run, until};
use super::{Span, command, named};
use memchr::memmem;
use regex::bytes::Regex;
use std::sync::LazyLock;

/// A name that ends in one of these has a secret value. `token_count` does not.
const NAMES: &str = "password|passwd|passphrase|pwd|secret|token|credentials?|authorization|cookie|\
                     (?:api|access|secret|private|account)[_-]?key";
/// The starts of secrets that need no name.
const SHAPES: &str = r"://|bearer |identified |q1\.|eyj|akia|asia|-----begin |gh[opsu]_|glpat-|xox[bp]-|sk_live_|mysql|mariadb|curl |sshpass ";
/// A shorter word after `Bearer` or a vendor's prefix is not a token.
pub(super) const TOKEN_BYTES_MIN: usize = 16;

/// Whether a value with this name may be a secret.
pub(crate) fn is_secret_name(name: &str) -> bool {
    static ENDINGS: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(&format!("(?:{NAMES}|_pass)$")).ok());
    let name = name.as_bytes().to_ascii_lowercase();
    let mut stems = named::SUFFIXES.iter().filter_map(|suffix| name.strip_suffix(*suffix)).chain([&name[..]]);
    ENDINGS.as_ref().is_some_and(|endings| stems.any(|stem| endings.is_match(stem)))
}

#[derive(Clone)]
pub(super) struct Finder {
    candidates: Regex,
    lowercase: Vec<u8>,
}

impl Finder {
    pub(crate) fn new() -> Option<Finder> {
        let candidates = Regex::new(&format!(r#"{NAMES}|_pass[=:"'\\ ]|{SHAPES}"#)).ok()?;
        Some(Finder { candidates, lowercase: Vec::new() })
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
            if is_body {
                spans.push(start..line.len());
            }
            *in_private_key = is_body || line.starts_with(b"Proc-Type:") || line.starts_with(b"DEK-Info:");
        }

        self.lowercase.clear();

        // In place, the compiler uses vector instructions.
        self.lowercase.extend_from_slice(original);
        self.lowercase.make_ascii_lowercase();

        // rsyslog writes a line break as `#012`, and a tab as `#011`.
        for at in memchr::memchr_iter(b'#', original) {
            if let [_, b'0', b'1', code @ (b'1' | b'2' | b'5'), ..] = original[at..] {
                self.lowercase[at..at + 4].fill(if code == b'1' { b'\t' } else { b'\n' });
            }
        }

        let text = self.lowercase.as_slice();
        let mut at = 0;
        while let Some(found) = self.candidates.find_at(text, at) {
            let start = found.start();
            let end = found.end();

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
                b"mysql" | b"mariadb" | b"curl " | b"sshpass " => {
                    // Other secrets may lie before this one.
                    spans.extend(starts_word.then(|| command::password(original, start, is_json)).flatten());
                    None
                }
                // Only a variable of the environment, unlike `first_pass=3`.
                [b'_', b'p', b'a', b's', b's', _] => original[start..]
                    .starts_with(b"_PASS")
                    .then(|| named::value(text, start..end - 1, is_json))
                    .flatten(),
                b"password" => {
                    named::value(text, start..end, is_json).or_else(|| sql_string(text, end, is_json))
                }
                _ => named::value(text, start..end, is_json),
            };

            at = span.as_ref().map_or(end, |span| span.end.max(end));
            spans.extend(span);
        }
    }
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

/// The password in `scheme://user:password@host`, or a user name that stands alone and looks like a token.
fn url_credentials(text: &[u8], at: usize) -> Option<Span> {
    let authority = &text[at..run(text, at, |byte| byte > b' ' && !matches!(byte, b'/' | b'"' | b'?'))];
    let end = memchr::memrchr(b'@', authority)?;
    match memchr::memchr(b':', &authority[..end]) {
        Some(colon) => Some(at + colon + 1..at + end),
        None => (end >= TOKEN_BYTES_MIN && !is_user_name(&authority[..end])).then_some(at..at + end),
    }
}

/// Whether the text consists of words and short numbers, like a name or an e-mail address.
fn is_user_name(text: &[u8]) -> bool {
    text.split(|byte| b"-_.%@".contains(byte)).all(|part| {
        let part = part.strip_prefix(b"40").unwrap_or(part);
        let (letters, digits) = part.split_at(run(part, 0, |byte| byte.is_ascii_alphabetic()));
        letters.len() <= 28 && digits.len() <= 4 && digits.iter().all(u8::is_ascii_digit)
    })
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
