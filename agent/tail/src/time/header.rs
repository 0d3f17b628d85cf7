//! The places where a line of plain text may have its own time. A time in a sentence is about something else.

use super::TimeContext;
use quorate_logs::level_of_field;

/// The time of an access log follows the client's address and user name.
const HEADER_BYTES: usize = 128;

/// The first result of `parse` at the start of the line, after levels, numbers and bracketed groups, in the first
/// brackets, or after a colour code.
pub(super) fn find(line: &str, context: TimeContext, parse: impl Fn(&str) -> Option<i64>) -> Option<i64> {
    let header = &line[..line.floor_char_boundary(HEADER_BYTES)];
    let parse = |at: usize| parse(line.get(at..)?);
    let bracketed = || memchr::memchr_iter(b'[', header.as_bytes()).map(|at| at + 1);
    let access_log =
        || bracketed().find(|at| matches!(line.as_bytes()[*at..], [_, _, b'/', _, _, _, b'/', ..]));

    let coloured = |(at, _)| {
        let text = header[at..].split_once('m')?.1.trim_start_matches([' ', '[']);
        parse(header.len() - text.len())
    };
    parse(0)
        .or_else(|| parse(access_log()?))
        .or_else(|| after_header_words(header, context, parse))
        .or_else(|| parse(bracketed().next().filter(|at| !ends_in_prose(&header[..at - 1]))?))
        .or_else(|| header.match_indices('\x1b').find_map(coloured))
}

fn after_header_words(
    header: &str,
    context: TimeContext,
    parse: impl Fn(usize) -> Option<i64>,
) -> Option<i64> {
    // Except in the layouts of syslog, MySQL and Redis, a later time may be part of the message.
    let mut at = 0;
    let mut is_doubtful = false;
    while at < header.len() && !header.starts_with([' ', '\t']) {
        let rest = &header.as_bytes()[at..];
        if rest[0] == 0x1b {
            at += rest.iter().position(u8::is_ascii_alphabetic)? + 1;
        } else if is_delimiter(rest[0]) {
            at += 1;
            is_doubtful = is_doubtful || rest[0] == b'|';
        } else if let Some(at_ns) = (at > 0).then(|| parse(at)).flatten() {
            return (!is_doubtful || context.is_plausible(at_ns)).then_some(at_ns);
        } else {
            let word = header.get(at..at + rest.iter().take_while(|byte| !is_delimiter(**byte)).count())?;
            let letters = word.bytes().filter(|byte| byte.is_ascii_alphabetic() || !byte.is_ascii()).count();
            // A number, an address, Redis' `7:M`, or the start of MySQL's slow log.
            let is_plain = letters <= 1 || word == "Time:";
            is_doubtful |= letters != 1 && !header.starts_with(['<', '#']);
            at += match is_plain || is_level(word) {
                true => word.len(),
                false => rest
                    .iter()
                    .position(|byte| matches!(byte, b'[' | b']'))
                    .filter(|end| rest[*end] == b']')?,
            };
        }
    }
    None
}

fn is_delimiter(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'[' | b']' | b'<' | b'>' | b'|' | b'*' | 0x1b)
}

/// `Error:` opens a sentence.
fn is_level(word: &str) -> bool {
    let name = word.trim_end_matches([':', ',']);
    (name == word || !name.contains(|c: char| c.is_lowercase())) && level_of_field(name).is_some()
}

fn ends_in_prose(text: &str) -> bool {
    let words = text.split_ascii_whitespace().rev().take(2);
    words.filter(|word| word.bytes().all(|byte| byte.is_ascii_alphabetic())).count() == 2
}
