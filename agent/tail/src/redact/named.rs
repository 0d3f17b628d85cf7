//! Finds the value that belongs to the name of a secret, and no text beyond it.

use super::Span;
use super::secrets::TOKEN_BYTES_MIN;
use super::text::{is_word, quote, quoted, run, until};
use memchr::memmem;

const SCHEMES: [&[u8]; 5] = [b"bearer ", b"basic ", b"token ", b"negotiate ", b"apikey "];
/// Names that continue with one of these are secret too. `secret_key` is found as `secret`.
pub(super) const SUFFIXES: [&[u8]; 5] = [b"_key_base", b"_key", b"-key", b"key", b"_confirmation"];
/// Values that say that there is no secret, or that it was left out.
const CONSTANTS: [&[u8]; 9] =
    [b"true", b"false", b"null", b"none", b"nil", b"<nil>", b"undefined", b"yes", b"no"];
/// After a flag, these continue a sentence about it.
const PROSE: &str = "and argument cannot flag for given if in instead is missing must not on option or parameter required \
                     requires specified to was when with";
/// The first words of the keys in connection strings that contain a space.
const SPACED_KEYS: &str =
    "application command connect connection data initial integrated max min persist ssl trust user";
/// How far the text around a name is examined, which keeps the time linear.
const CONTEXT_BYTES: usize = 256;

struct Name<'a> {
    /// The known name, such as `password`.
    known: &'a [u8],
    /// The word that ends in it, such as `--db-password`.
    whole: &'a [u8],
    /// The text before that word.
    before: &'a [u8],
}

/// The value of the name at `found`, in JSON, logfmt, XML, a query or connection string, a header or a command line.
pub(super) fn value(text: &[u8], found: Span, is_json: bool) -> Option<Span> {
    let context = found.start.saturating_sub(CONTEXT_BYTES);
    let start =
        found.start - text[context..found.start].iter().rev().take_while(|byte| is_word(**byte)).count();
    let name =
        Name { known: &text[found.clone()], whole: &text[start..found.end], before: &text[context..start] };

    let suffix = SUFFIXES.iter().find(|suffix| text[found.end..].starts_with(suffix));
    let is_numbered = name.known == b"password" && matches!(text[found.end..], [b'1' | b'2', ..]);
    let end = found.end + suffix.map_or(usize::from(is_numbered), |suffix| suffix.len());
    let span = assigned(text, &name, end, is_json)
        .or_else(|| argument(text, &name, end, is_json))
        .or_else(|| element(text, &name, end, is_json))
        .or_else(|| value_field(text, &name, end, is_json))?;

    // The search continues after a secret, but inside any other value, so that must be short.
    (span.len() > CONTEXT_BYTES || is_secret(&name, &text[span.clone()])).then_some(span)
}

fn is_secret(name: &Name<'_>, value: &[u8]) -> bool {
    let is_directory = name.known == b"pwd" && value.starts_with(b"/");
    let is_placeholder = value.iter().all(|byte| *byte == b'*')
        || matches!(value, [mark] if mark.is_ascii_punctuation())
        || value.starts_with(b"${") && value.ends_with(b"}");

    // Java prints an object as `Token{...}` or `com.example.Token@1b6d3586`.
    let is_object = name.known == b"token"
        && match &value[run(value, 0, |byte| byte.is_ascii_alphabetic() || byte == b'.')..] {
            [b'@', hash @ ..] => {
                value.split(|byte| *byte == b'.').count() > 2
                    && hash.len() <= 8
                    && hash.iter().all(u8::is_ascii_hexdigit)
            }
            rest => {
                rest.starts_with(b"{")
                    && [&b"token"[..], b"record"]
                        .iter()
                        .any(|class| value[..value.len() - rest.len()].ends_with(class))
            }
        };

    !(is_directory || is_placeholder || is_object || CONSTANTS.contains(&value))
}

/// The value after the `=` or `:` that follows `name_end`.
fn assigned(text: &[u8], name: &Name<'_>, name_end: usize, is_json: bool) -> Option<Span> {
    let spaces = |at| run(text, at, |byte| matches!(byte, b' ' | b'\t'));
    let name_quote = quote(&text[name_end..]);
    let mut at = spaces(name_end + name_quote.len());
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
        [] if is_assignment => after_scheme(text, name, at).unwrap_or_else(|| word(text, name, at)),
        [] => after_scheme(text, name, at).or_else(|| after_colon(text, name, at))?,
        _ => quoted(text, at, is_json),
    };
    Some(span)
}

/// The credentials in `Authorization: Basic ...`.
fn after_scheme(text: &[u8], name: &Name<'_>, at: usize) -> Option<Span> {
    let scheme =
        SCHEMES.iter().find(|scheme| name.known == b"authorization" && text[at..].starts_with(scheme))?;
    Some(word(text, name, at + scheme.len()))
}

/// A value without quotes after a colon, which also separates the parts of paths and of sentences.
fn after_colon(text: &[u8], name: &Name<'_>, at: usize) -> Option<Span> {
    let is_joined = text[..at].ends_with(b":");
    let last_word = name.before.rsplit(|byte| *byte == b' ').next().unwrap_or_default();
    let is_pam_service = last_word.starts_with(b"pam_") && last_word.ends_with(b"(");
    let is_path = text[at..].starts_with(b":") || memmem::find(last_word, b"arn:").is_some();
    let is_in_path = is_joined && is_path;
    if is_pam_service || is_in_path || last_word.ends_with(b"/etc/") {
        return None;
    }

    let span = word(text, name, at);
    let value = &text[span.clone()];
    let is_line_number =
        last_word.ends_with(b"/") && value.len() < 8 && value.iter().all(|byte| matches!(byte, b'0'..=b':'));
    if is_line_number {
        return None;
    }
    let is_cookie_list = name.known == b"cookie" && value.contains(&b'=');
    let has_parameters = value == b"digest" || value.starts_with(b"aws4-");
    if is_cookie_list || has_parameters {
        return Some(at..until(text, at, |byte| byte == b'\n'));
    }

    // A plain word is usually prose, as in `invalid token: expired`.
    let is_prose = value.len() < TOKEN_BYTES_MIN
        && value.iter().all(|byte| byte.is_ascii_alphabetic() || b".:".contains(byte));
    let is_last = match &text[span.end..] {
        [b' ', rest @ ..] | [b',', b' ', rest @ ..] => starts_pair(rest),
        _ => true,
    };
    let names_password = name.known.starts_with(b"pass") || name.known == b"_pass";
    let may_be_password = names_password && (is_last || is_joined);
    (!is_prose || may_be_password).then_some(span)
}

/// The argument in `--password secret`, also as the next item of a list.
fn argument(text: &[u8], name: &Name<'_>, name_end: usize, is_json: bool) -> Option<Span> {
    let is_switch = [&b"--no-"[..], b"--ask-"].iter().any(|prefix| name.whole.starts_with(prefix));
    if !name.whole.starts_with(b"-")
        || is_switch
        || !matches!(name.before, [] | [.., b' ' | b'"' | b'\'' | b'['])
    {
        return None;
    }

    let closed = name_end + quote(&text[name_end..]).len();
    let is_item = closed > name_end;
    let at = run(text, closed, |byte| byte == b' ' || is_item && byte == b',');
    let span = match quote(&text[at..]) {
        _ if at == closed => return None,
        [] if is_item => return None,
        [] => word(text, name, at),
        b"\"" if is_json && !is_item => return None,
        _ => quoted(text, at, is_json),
    };
    let value = &text[span.clone()];
    let is_key = is_item && text[span.end..].iter().take(3).any(|byte| *byte == b':');
    (!is_key && !value.starts_with(b"-") && !PROSE.split(' ').any(|word| word.as_bytes() == value))
        .then_some(span)
}

/// The text in `<password>secret</password>`, also with a namespace, attributes or CDATA.
fn element(text: &[u8], name: &Name<'_>, name_end: usize, is_json: bool) -> Option<Span> {
    name.before.iter().rfind(|byte| !is_word(**byte) && **byte != b':').filter(|byte| **byte == b'<')?;
    text.get(name_end).filter(|byte| matches!(byte, b'>' | b' '))?;

    let at = run(text, name_end, |byte| byte != b'>' && byte != b'<');
    if text[..at].ends_with(b"/") {
        return None;
    }
    let content = text[at..].strip_prefix(b">")?;
    let is_cdata = content.starts_with(b"<![cdata[");
    let start = at + if is_cdata { "><![cdata[".len() } else { 1 };
    let find = |from, mark| {
        if is_json { until(text, from, |byte| byte == mark) } else { run(text, from, |byte| byte != mark) }
    };
    if is_cdata {
        let mut end = find(start, b']');
        while text[end..].starts_with(b"]") && !text[end..].starts_with(b"]]>") {
            end = find(end + 1, b']');
        }
        return Some(start..end);
    }

    let end = find(start, b'<');
    let closing = text[end..].strip_prefix(b"</")?;
    memmem::find(&closing[..closing.len().min(CONTEXT_BYTES)], name.whole).map(|_| start..end)
}

/// The value in `name="password" value="secret"` and in `{"name":"PASSWORD","value":"secret"}`.
fn value_field(text: &[u8], name: &Name<'_>, name_end: usize, is_json: bool) -> Option<Span> {
    let name_quote = Some(quote(&text[name_end..])).filter(|quote| !quote.is_empty())?;
    let at = run(text, name_end + name_quote.len(), |byte| matches!(byte, b' ' | b','));
    let at = at + quote(&text[at..]).len();
    text[at..].starts_with(b"value").then(|| assigned(text, name, at + "value".len(), is_json))?
}

/// A value without quotes. Punctuation ends it only where it belongs to the text around it, because passwords contain
/// punctuation too.
fn word(text: &[u8], name: &Name<'_>, at: usize) -> Span {
    let is_query = matches!(name.before, [.., b'?' | b'&']);
    let is_quoted = name.before.iter().filter(|byte| **byte == b'\'').count() % 2 == 1;

    // ODBC puts a value with semicolons in braces.
    let braced = text[at..]
        .strip_prefix(b"{")
        .and_then(|rest| rest.iter().take(CONTEXT_BYTES).position(|byte| *byte == b'}'));
    let mut end = at + braced.map_or(0, |length| length + 2);
    loop {
        end = until(text, end, |byte| byte <= b' ' || b"&;,)]}'%".contains(&byte));
        let [byte, rest @ ..] = &text[end..] else { return at..end };

        let (marks, after) =
            rest.split_at(rest.iter().take(8).take_while(|next| b",;:.)]}'".contains(next)).count());
        let is_separated = matches!(marks.last().unwrap_or(byte), b',' | b';') && starts_pair(after);
        let is_last =
            is_separated || after.first().is_none_or(|next| *next <= b' ' || b"\"\\".contains(next));
        let ends = match byte {
            b'&' => is_query || is_last || starts_pair(rest),
            b';' | b',' => is_last && name.known != b"cookie",
            b')' => is_last && name.before.contains(&b'('),
            b']' => is_last && name.before.contains(&b'['),
            b'}' => is_last && name.before.contains(&b'{'),
            b'\'' => is_last && is_quoted,
            b'%' => rest.starts_with(b"26") && text[..at].ends_with(b"%3d"),
            _ => true,
        };
        if ends {
            return at..end;
        }
        end += 1;
    }
}

/// Whether the text starts like `Server=`, `User Id=` or `user:`.
fn starts_pair(text: &[u8]) -> bool {
    let text = &text[..text.len().min(40)];
    let mut end = run(text, 0, |byte| is_word(byte) || byte == b'.');
    if SPACED_KEYS.split(' ').any(|word| word.as_bytes() == &text[..end]) {
        end = run(text, end, |byte| byte.is_ascii_alphabetic() || byte == b' ');
    }
    end > 0 && matches!(text[end..], [b'=' | b':', ..]) && !text[end..].starts_with(b"==")
}
