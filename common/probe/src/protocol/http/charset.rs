//! The text of a body, decoded as a browser would. Pure.

use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};
use memchr::memmem::find;
use std::borrow::Cow;

/// How much of a page is searched for its declaration.
const HEAD_BYTES_MAX: usize = 32 << 10;

/// The ways to read a body as UTF-8: as a browser does, and as it is if its declaration may be wrong or is missing.
pub(crate) fn readings<'a>(body: &'a [u8], content_type: &[u8]) -> Vec<Cow<'a, [u8]>> {
    let content_type = content_type.to_ascii_lowercase();
    let is_utf8 = str::from_utf8(body).is_ok();
    let (marked, bom_bytes) = Encoding::for_bom(body).unzip();
    let body = &body[bom_bytes.unwrap_or(0)..];
    let declared =
        marked.or_else(|| named(&content_type, b"charset")).or_else(|| in_markup(body, &content_type));
    let encoding = declared.unwrap_or(if is_utf8 { UTF_8 } else { WINDOWS_1252 });
    match encoding.decode_without_bom_handling(body).0 {
        Cow::Borrowed(_) => vec![body.into()],
        Cow::Owned(text) if declared.is_none() || is_utf8 && encoding.is_ascii_compatible() => {
            vec![body.into(), text.into_bytes().into()]
        }
        Cow::Owned(text) => vec![text.into_bytes().into()],
    }
}

/// The encoding in an XML declaration or a `meta` element. A body in which that can be read is not UTF-16.
fn in_markup(body: &[u8], content_type: &[u8]) -> Option<&'static Encoding> {
    let has = |text: &[u8], word: &str| find(text, word.as_bytes()).is_some();
    if !(content_type.is_empty() || has(content_type, "html") || has(content_type, "xml")) {
        return None;
    }

    let head = body[..body.len().min(HEAD_BYTES_MAX)].to_ascii_lowercase();
    let mut rest = &head[..];
    loop {
        rest = &rest[find(rest, b"<")?..];
        let end = find(rest, if rest.starts_with(b"<!--") { &b"-->"[..] } else { &b">"[..] })?;
        let tag = rest.split_off(..end)?;

        // `charset` may also be a word in the `content` of a description.
        let is_declaration = |at| has(tag, "http-equiv") || !has(&tag[..at], "content");
        let found = match tag {
            _ if tag.starts_with(b"<?xml") => named(tag, b"encoding"),
            _ if tag.starts_with(b"<meta") && find(tag, b"charset").is_some_and(is_declaration) => {
                named(tag, b"charset")
            }
            _ => None,
        };
        if let Some(encoding) = found {
            return Some(encoding.output_encoding());
        }
    }
}

/// The encoding in `key=value`, with or without quotes.
fn named(text: &[u8], key: &[u8]) -> Option<&'static Encoding> {
    let value = text[find(text, key)? + key.len()..].trim_ascii_start().strip_prefix(b"=")?;
    let mut words = value.split(|byte| byte.is_ascii_whitespace() || b"\"';,/".contains(byte));
    Encoding::for_label_no_replacement(words.find(|word| !word.is_empty())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_character_set_where_a_browser_does() {
        let cases: [(&str, &[u8], &str); 11] = [
            ("text/html; Charset=\"GBK\"", b"\xd5\xfd\xb3\xa3", "正常"),
            ("text/html; charset=gbk", b"\xef\xbb\xbfgr\xc3\xbcn", "grün"),
            ("text/plain", b"\xff\xfeo\0k\0", "ok"),
            ("text/plain; charset=utf-16be", b"\0o\0k", "ok"),
            ("text/html", b"<!-- <meta charset=gbk> --><META CHARSET=koi8-r>\xc4\xc1", "да"),
            (
                "",
                b"<meta content='text/html; charset=Shift_JIS' http-equiv=Content-Type>\x90\xb3\x8f\xed",
                "正常",
            ),
            ("text/html; charset=cp1251", b"<meta charset=koi8-r>\xe4\xe0", "да"),
            ("text/html", b"<meta name=description content='charset=gbk'>gr\xfcn", "grün"),
            ("text/html", b"<meta charset='utf-16'/>gr\xc3\xbcn", "grün"),
            ("application/xml", b"<?xml version='1.0' encoding='ISO-8859-2'?>\xb3", "ł"),
            ("text/plain; charset=unknown", b"<meta charset=gbk>gr\xfcn", "grün"),
        ];
        for (content_type, body, expect) in cases {
            let text = readings(body, content_type.as_bytes()).pop().unwrap();
            assert!(text.ends_with(expect.as_bytes()), "{content_type}: {}", String::from_utf8_lossy(&text));
        }
    }

    #[test]
    fn utf8_is_also_read_as_it_is_despite_a_wrong_declaration_or_a_stray_byte() {
        assert_eq!(&*readings("grün".as_bytes(), b"text/html; charset=latin1")[0], "grün".as_bytes());
        assert!(readings(b"gr\xc3\xbcn \xff", b"text/html")[0].starts_with("grün".as_bytes()));
        assert_eq!(readings(b"\x81\x61", b"text/html; charset=gbk").len(), 1, "its second byte is no `a`");
    }
}
