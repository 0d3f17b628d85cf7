//! The places where a line of plain text may have its own time. A time in a sentence is about something else.

use quorate_logs::level_of_field;

/// The time of an access log follows the client's address and user name.
const HEADER_BYTES: usize = 128;

/// The first result of `parse` at the start of the line, after levels, numbers, colour codes and bracketed groups, or
/// in the first brackets.
pub(super) fn find<T>(line: &str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
    let header = &line.as_bytes()[..line.len().min(HEADER_BYTES)];
    let (mut at, mut has_tried_brackets) = (0, false);
    while at < header.len() && !line.starts_with([' ', '\t']) {
        let rest = &header[at..];
        if rest[0] == 0x1b {
            at += rest.iter().position(u8::is_ascii_alphabetic)? + 1;
        } else if is_delimiter(rest[0]) {
            has_tried_brackets |= rest[0] == b'[';
            at += 1;
        } else if let Some(found) = parse(line.get(at..)?) {
            return Some(found);
        } else {
            let length = rest.iter().take_while(|byte| !is_delimiter(**byte)).count();
            at += match is_header_word(line.get(at..at + length)?) {
                true => length,
                false => match rest.iter().position(|byte| matches!(byte, b'[' | b']')) {
                    Some(end) if rest[end] == b']' => end,
                    _ => break,
                },
            };
        }
    }
    if has_tried_brackets {
        return None;
    }
    let at = memchr::memchr(b'[', header)?;
    let mut words = line.get(..at)?.split_ascii_whitespace().rev();
    let mut is_word = || words.next().is_some_and(|word| word.bytes().all(|byte| byte.is_ascii_alphabetic()));
    if is_word() && is_word() { None } else { parse(line.get(at + 1..)?) }
}

fn is_delimiter(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'[' | b']' | b'<' | b'>' | b'|' | 0x1b)
}

/// A number, an address, Redis' `7:M`, a level, or the `Time:` of MySQL's slow log.
fn is_header_word(word: &str) -> bool {
    let letters = word.bytes().filter(|byte| byte.is_ascii_alphabetic() || !byte.is_ascii()).count();
    letters <= 1 || word == "Time:" || level_of_field(word.trim_end_matches([':', ','])).is_some()
}
