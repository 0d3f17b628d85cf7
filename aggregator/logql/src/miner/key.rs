//! A line's key: its first bytes, with a placeholder for each part that has digits, except an HTTP error status.
//!
//! `|>` ends a capture at the first occurrence of the text after it, and never backtracks. That occurrence is the right
//! one if the capture has no delimiter and the text has one. Each exception below says why it is safe too.

use super::vocabulary::is_error_status;

/// Stands for `<_>`. Neither placeholder occurs in UTF-8.
pub(super) const VARIABLE: u8 = 0xFF;
/// Stands for a day of the month and a time, as `<_>:<_>`. The first capture has no colon, so it can hold the padding.
pub(super) const DAY_TIME: u8 = 0xFE;

const LINE_BYTES_MAX: usize = 4096;
const KEY_BYTES_MAX: usize = 1024;
const EXCEPTION_BYTES_MAX: usize = 100;

/// Text outside ASCII counts as delimiters, so a number in a script without spaces does not mask its sentence.
const IS_DELIMITER: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < VARIABLE as usize {
        table[byte] = !(byte as u8).is_ascii_graphic()
            || matches!(byte as u8, b'"' | b'\'' | b'`' | b',' | b';' | b'=' | b'|' | b'&' | b'?' | b'\\')
            || matches!(byte as u8, b'(' | b')' | b'[' | b']' | b'{' | b'}' | b'<' | b'>');
        byte += 1;
    }
    table
};

#[inline]
pub(super) fn is_delimiter(byte: u8) -> bool {
    IS_DELIMITER[usize::from(byte)]
}

/// Replaces `key` with the key of a line. Returns a hash of the group and the key.
pub(super) fn build(group: u32, line: &str, key: &mut Vec<u8>) -> u64 {
    let head = &line.as_bytes()[..line.floor_char_boundary(LINE_BYTES_MAX)];
    let head = &head[..memchr::memchr(b'\n', head).unwrap_or(head.len())];
    key.clear();

    let mut rest = head;
    while let Some(digit) = first_digit(rest)
        && key.len() <= KEY_BYTES_MAX
    {
        let start = rest[..digit].iter().rposition(|byte| ends_segment(*byte)).map_or(0, |at| at + 1);
        key.extend_from_slice(&rest[..start]);
        rest = push_variable(&rest[start..], key);
    }

    key.extend_from_slice(rest);
    if key.len() > KEY_BYTES_MAX {
        let end = key[..=KEY_BYTES_MAX].iter().rposition(|byte| !(0x80..0xC0).contains(byte));
        // Without the spaces, which a padded capture could begin with.
        let end = key[..end.unwrap_or_default()].trim_ascii_end().len();
        key.truncate(end);
        key.push(VARIABLE);
    } else if head.len() < line.len() {
        key.push(VARIABLE);
        if let Some(name) = head.ends_with(b"(most recent call last):").then(|| exception(line)).flatten() {
            key.extend(name.bytes().chain([b':', b' ', VARIABLE]));
        }
    }

    hash(mix(0, group.into()), key)
}

#[inline]
pub(super) fn hash(seed: u64, bytes: &[u8]) -> u64 {
    let (chunks, rest) = bytes.as_chunks::<8>();
    let state = chunks.iter().fold(seed, |state, chunk| mix(state, u64::from_le_bytes(*chunk)));
    // The two parts may overlap. Together with the length they determine the rest.
    let last = match (rest.first_chunk::<4>(), rest.last_chunk::<4>(), rest) {
        (Some(low), Some(high), _) => {
            u64::from(u32::from_le_bytes(*low)) | (u64::from(u32::from_le_bytes(*high)) << 32)
        }
        (_, _, []) => 0,
        _ => u32::from_le_bytes([rest[0], rest[rest.len() / 2], rest[rest.len() - 1], 0]).into(),
    };
    mix(state, last).rotate_left(rest.len() as u32)
}

#[inline]
pub(super) fn mix(state: u64, value: u64) -> u64 {
    let product = u128::from(state ^ value ^ 0x243F_6A88_85A3_08D3) * 0x9E37_79B9_7F4A_7C15;
    (product >> 64) as u64 ^ product as u64
}

/// Tests eight bytes at a time.
fn first_digit(text: &[u8]) -> Option<usize> {
    const ONES: u64 = u64::MAX / 255;
    let (chunks, rest) = text.as_chunks::<8>();
    for (number, chunk) in chunks.iter().enumerate() {
        let values = u64::from_le_bytes(*chunk) ^ (ONES * u64::from(b'0'));
        // The sum sets the top bit of each byte that is 10 or more.
        let digits = !(((values & (ONES * 0x7F)) + ONES * (0x80 - 10)) | values) & (ONES * 0x80);
        if digits != 0 {
            return Some(8 * number + digits.trailing_zeros() as usize / 8);
        }
    }
    rest.iter().position(u8::is_ascii_digit).map(|at| 8 * chunks.len() + at)
}

/// The segments of a word before its first digit and after its last one stay, as in `/orders/<_>/items`.
fn ends_segment(byte: u8) -> bool {
    is_delimiter(byte) || byte == b'/' || byte == b':'
}

fn word_bytes(text: &[u8]) -> usize {
    text.iter().position(|byte| is_delimiter(*byte)).unwrap_or(text.len())
}

/// Masks the start of `text`, and returns the rest.
fn push_variable<'a>(text: &'a [u8], key: &mut Vec<u8>) -> &'a [u8] {
    let end = word_bytes(text);
    let (word, after) = text.split_at(end);
    if is_error_status(word) && expects_status(key) {
        key.extend_from_slice(word);
        return after;
    }

    if matches!(word, [b'0'..=b'9'] | [b'0'..=b'9', b'0'..=b'9'])
        && let [b' ', b'0'..=b'9', b'0'..=b'9', b':', b'0'..=b'9', time @ ..] = after
        && key.ends_with(b" ")
    {
        trim_padding(key);
        key.push(DAY_TIME);
        return &time[word_bytes(time)..];
    }

    let digit = word.iter().rposition(u8::is_ascii_digit).unwrap_or_default();
    let rest =
        &text[word[digit..].iter().position(|byte| ends_segment(*byte)).map_or(end, |at| digit + at)..];

    // An ASCII delimiter must follow, so that the next text cannot begin within the unit.
    let is_end = |after: &&[u8]| after.first().is_none_or(|byte| byte.is_ascii() && is_delimiter(*byte));
    let rest = rest.strip_prefix("µs".as_bytes()).filter(is_end).unwrap_or(rest);

    // A right-aligned capture takes its padding. It cannot contain the character that closes the column.
    if key.ends_with(b"  ") && matches!(rest, [b'|' | b']' | b')', ..] | [b' ', b'|', ..]) {
        trim_padding(key);
    }

    key.push(VARIABLE);
    rest
}

/// Whether a key ends as `HTTP/1.1" `, `status=` and `"status": ` do.
fn expects_status(key: &[u8]) -> bool {
    const NAMES: [&[u8]; 4] = [b"HTTP/\xFF", b"status", b"status_code", b"statusCode"];
    let end = key.iter().rposition(|byte| !matches!(byte, b' ' | b'"' | b':' | b'=')).map_or(0, |at| at + 1);
    let is_before = |name: &[u8]| key[end.saturating_sub(name.len())..end].eq_ignore_ascii_case(name);
    key.last().is_some_and(|byte| is_delimiter(*byte)) && NAMES.into_iter().any(is_before)
}

fn trim_padding(key: &mut Vec<u8>) {
    while key.ends_with(b"  ") {
        key.pop();
    }
}

/// The type of exception in a Python traceback. All tracebacks have the same first line.
fn exception(traceback: &str) -> Option<&str> {
    let (name, message) = traceback.lines().skip(1).find(|line| !line.starts_with(' '))?.split_once(": ")?;
    let is_name = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'.');
    (is_name && (1..=EXCEPTION_BYTES_MAX).contains(&name.len()) && !message.is_empty()).then_some(name)
}
