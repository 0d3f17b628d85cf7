//! The `json` and `unpack` parsers. They read a line in place, keep numbers as they are written, and keep the labels
//! found before an error.

use super::record::{EntryLabels, append_sanitized, is_sanitized};
use super::words;
use std::borrow::Cow;

pub(super) const ERROR_KIND: &str = "JSONParserErr";
const DEPTH_MAX: usize = 64;
/// The key under which Promtail's `pack` stage stores the line.
const PACKED_LINE: &str = "_entry";

type Outcome<T = ()> = Result<T, &'static str>;

/// A label and the path of its value, such as `servers[0]["host name"]`.
#[derive(Clone, Debug)]
pub(crate) struct Parameter {
    name: String,
    path: Vec<Step>,
}

#[derive(Clone, Debug)]
enum Step {
    Key(String),
    Index(usize),
}

impl Parameter {
    /// `None` if the path is invalid.
    pub(crate) fn new(name: String, mut rest: &str) -> Option<Parameter> {
        let mut path = Vec::new();
        while path.is_empty() || !rest.is_empty() {
            if let Some(inside) = rest.strip_prefix('[').map(str::trim_start) {
                let is_key = inside.starts_with('"');
                let (text, after) =
                    inside.split_at(if is_key { string_length(inside)? } else { inside.find(']')? });
                path.push(if is_key {
                    Step::Key(unescape(text)?.into())
                } else {
                    Step::Index(text.trim().parse().ok()?)
                });
                rest = after.trim_start().strip_prefix(']')?;
            } else {
                let field = if path.is_empty() { rest } else { rest.strip_prefix('.')? };
                let (key, after) =
                    field.split_at(field.find(['.', '[', ']', '"', ' ']).unwrap_or(field.len()));
                path.push(Step::Key(Some(key).filter(|key| !key.is_empty())?.to_owned()));
                rest = after;
            }
        }

        Some(Parameter { name, path })
    }
}

/// Extracts every string, number and boolean. Nested keys are joined with `_`, and arrays are skipped.
pub(crate) fn extract_all(line: &str, labels: &mut EntryLabels<'_>) {
    let outcome = labels.with_name_buffer(|labels, buffer| {
        flatten(line, buffer, 0, &mut |name, value| {
            if !labels.skips(name, value.len() - 2 * usize::from(value.starts_with('"'))) {
                labels.extract(name, &text_of(value));
            }
        })
    });
    if let Err(cause) = outcome {
        labels.fail(ERROR_KIND, cause);
    }
}

/// Passes the label name and the JSON text of each scalar to `found`. `name` holds the name of the object.
pub(crate) fn flatten(
    object: &str,
    name: &mut String,
    depth: usize,
    found: &mut impl FnMut(&str, &str),
) -> Outcome {
    if depth == DEPTH_MAX {
        return Err("objects are nested too deeply");
    }

    let mut members = Items::open(object, b'{')?;
    let prefix_bytes = name.len();
    while let Some((key, value)) = members.next()? {
        let kind = value.as_bytes().first();
        let bare = key.get(1..key.len() - 1).unwrap_or_default();
        match kind {
            Some(b'[' | b'n') => continue,
            Some(b'{') => {}
            _ if prefix_bytes == 0 && is_sanitized(bare) => {
                found(bare, value);
                continue;
            }
            _ => {}
        }

        name.truncate(prefix_bytes);
        if prefix_bytes > 0 {
            name.push('_');
        }

        if is_sanitized(bare) {
            name.push_str(bare);
        } else {
            append_sanitized(name, &text_of(key));
        }

        if kind == Some(&b'{') { flatten(value, name, depth + 1, found)? } else { found(name, value) }
    }
    Ok(())
}

/// Extracts the parameters. An object or array is kept as JSON, and a missing value is empty.
pub(crate) fn extract(parameters: &[Parameter], line: &str, labels: &mut EntryLabels<'_>) {
    let document = line.trim_ascii_start();
    if !line.is_empty() && !document.starts_with(['{', '[', '"']) {
        return labels.fail(ERROR_KIND, "the line is not JSON");
    }
    for Parameter { name, path } in parameters {
        match path.iter().try_fold(document, child) {
            Some(value) => labels.extract_again(name, &text_of(value)),
            None if labels.get(name).is_none() => labels.set(name, ""),
            None => {}
        }
    }
}

fn child<'a>(parent: &'a str, step: &Step) -> Option<&'a str> {
    let mut items = Items::open(parent, if matches!(step, Step::Key(_)) { b'{' } else { b'[' }).ok()?;
    let mut all = std::iter::from_fn(|| items.next().ok().flatten());
    let found = match step {
        Step::Key(wanted) => all.find(|(key, _)| text_of(key) == **wanted),
        Step::Index(at) => all.nth(*at),
    };
    found.map(|(_, value)| value)
}

/// Extracts the labels of a packed line and returns the original line. Other objects are left alone.
pub(crate) fn unpack(line: &str, labels: &mut EntryLabels<'_>) -> Option<String> {
    let mut strings = Vec::new();
    let read = Items::open(line, b'{').and_then(|mut members| {
        while let Some((key, value)) = members.next()? {
            if value.starts_with('"') {
                strings.push((text_of(key), text_of(value)));
            }
        }
        Ok(())
    });

    if let Err(cause) = read
        && !line.is_empty()
    {
        labels.fail(ERROR_KIND, cause);
        return None;
    }

    let (_, original) = strings.remove(strings.iter().position(|(key, _)| key == PACKED_LINE)?);
    for (key, value) in &strings {
        labels.extract_key(key, value);
    }

    Some(original.into_owned())
}

/// The members of an object or the elements of an array, as JSON text.
struct Items<'a> {
    text: &'a str,
    at: usize,
    is_object: bool,
    is_first: bool,
}

impl<'a> Items<'a> {
    fn open(text: &'a str, bracket: u8) -> Outcome<Items<'a>> {
        let mut items = Items { text, at: 0, is_object: bracket == b'{', is_first: true };
        if items.take(bracket) { Ok(items) } else { Err("the line is not a JSON object") }
    }

    /// The next key, which is empty in an array, and value.
    #[inline(always)]
    fn next(&mut self) -> Outcome<Option<(&'a str, &'a str)>> {
        if self.take(if self.is_object { b'}' } else { b']' }) {
            return Ok(None);
        }
        if !std::mem::take(&mut self.is_first) && !self.take(b',') {
            return Err("expected a comma or a closing bracket");
        }
        let key = if self.is_object { self.value()? } else { "" };
        if self.is_object && !(key.starts_with('"') && self.take(b':')) {
            return Err("expected a quoted key and a colon");
        }
        Ok(Some((key, self.value()?)))
    }

    /// Skips white space, and returns the byte after it.
    #[inline(always)]
    fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.text.as_bytes().get(self.at)? {
                byte if byte <= b' ' && byte.is_ascii_whitespace() => self.at += 1,
                byte => return Some(byte),
            }
        }
    }

    #[inline(always)]
    fn take(&mut self, mark: u8) -> bool {
        let is_next = self.peek() == Some(mark);
        self.at += usize::from(is_next);
        is_next
    }

    #[inline(always)]
    fn value(&mut self) -> Outcome<&'a str> {
        let first = self.peek();
        let text = &self.text[self.at..];
        let length = match first {
            Some(b'"') => string_length(text).ok_or("unterminated string")?,
            Some(b'{' | b'[') => nested_length(text).ok_or("unterminated object or array")?,
            _ => scalar_length(text).ok_or("expected a value")?,
        };
        self.at += length;
        Ok(&text[..length])
    }
}

/// The length of the quoted string at the start of a text, with its quotes.
#[inline(always)]
pub(crate) fn string_length(text: &str) -> Option<usize> {
    let bytes = text.as_bytes();
    let mut at = 1;
    loop {
        at += find_quote_or_escape(bytes.get(at..)?)?;
        if bytes.get(at) == Some(&b'"') {
            return Some(at + 1);
        }
        at += 2;
    }
}

#[inline(always)]
fn find_quote_or_escape(bytes: &[u8]) -> Option<usize> {
    match words::find(bytes, 5, |word| words::equal(word, b'"') | words::equal(word, b'\\')) {
        Ok(at) => Some(at),
        Err(searched) => Some(searched + memchr::memchr2(b'"', b'\\', &bytes[searched..])?),
    }
}

fn nested_length(text: &str) -> Option<usize> {
    let mut at = 0;
    let mut depth = 0_usize;
    loop {
        match text.as_bytes().get(at)? {
            b'"' => at += string_length(text.get(at..)?)? - 1,
            b'{' | b'[' => depth += 1,
            b'}' | b']' if depth <= 1 => return Some(at + 1),
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        at += 1;
    }
}

#[inline(always)]
fn scalar_length(text: &str) -> Option<usize> {
    let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'+' | b'.');
    let word = &text[..text.bytes().take_while(is_part).count()];
    let is_number = word.starts_with(|c: char| c.is_ascii_digit() || c == '-');
    (is_number || matches!(word, "true" | "false" | "null")).then_some(word.len())
}

/// A JSON value as a label value.
pub(crate) fn text_of(value: &str) -> Cow<'_, str> {
    match value {
        "null" => "".into(),
        _ if value.starts_with('"') => unescape(value).unwrap_or_default(),
        _ => value.into(),
    }
}

/// The content of a quoted string; `None` if an escape is invalid.
pub(crate) fn unescape(quoted: &str) -> Option<Cow<'_, str>> {
    let inside = quoted.get(1..quoted.len().checked_sub(1)?)?;
    if memchr::memchr(b'\\', inside.as_bytes()).is_none() {
        return Some(inside.into());
    }
    // Loggers do not always escape control characters, which serde_json would refuse.
    let escape = |c: char| if c < ' ' { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() };
    let lenient = || serde_json::from_str::<String>(&quoted.chars().map(escape).collect::<String>());
    serde_json::from_str::<String>(quoted).or_else(|_| lenient()).ok().map(Cow::Owned)
}
