//! Splits the bytes of a file into records.
//!
//! Framing keeps no state: an incomplete record is left in the file and read again. So a position is only an offset,
//! and a file that waits for the rest of a record uses no memory.

use crate::docker;
use quorate_logs::LINE_BYTES_MAX;
use regex::bytes::Regex;
use std::borrow::Cow;

/// A line, or the lines of a record.
#[derive(Debug, Default)]
pub(crate) struct Piece<'a> {
    pub text: Cow<'a, [u8]>,
    /// From Docker.
    pub is_stderr: bool,
    /// From Docker.
    pub at_ns: Option<i64>,
}

/// How to frame a chunk.
#[derive(Clone, Copy, Default)]
pub(crate) struct Framing<'a> {
    pub is_docker: bool,
    pub multiline_start: Option<&'a Regex>,
    /// The chunk fills the buffer, so a record that is still incomplete has to be split.
    pub is_full: bool,
    /// Stop waiting for the end of the last line.
    pub flush_line: bool,
    /// Stop waiting for more lines of the last record.
    pub flush_record: bool,
}

impl Framing<'_> {
    /// Passes records to `emit` until it returns `false`, and returns the number of bytes that they used.
    pub(crate) fn frame(&self, chunk: &[u8], mut emit: impl FnMut(&Piece<'_>) -> bool) -> usize {
        let (mut at, mut used) = (0, 0);
        let (mut pending, mut next) = (Vec::<Piece<'_>>::new(), Vec::new());
        let mut flush =
            |pieces: &mut Vec<Piece<'_>>| pieces.drain(..).filter(|piece| !emit(piece)).count() == 0;
        while let Some(length) =
            self.lines(&chunk[at..], self.flush_line || self.is_full && at == 0, &mut next)
        {
            match (pending.last_mut(), next.first()) {
                (Some(record), Some(line)) if self.continues(record, line) => {
                    let text = record.text.to_mut();
                    text.push(b'\n');
                    text.extend_from_slice(&next.remove(0).text);
                }
                _ => {
                    used = at;
                    if !flush(&mut pending) {
                        return used;
                    }
                }
            }
            pending.append(&mut next);
            at += length;
        }
        if self.multiline_start.is_none() || self.flush_record || self.is_full && used == 0 {
            flush(&mut pending);
            used = at;
        }
        used
    }

    fn continues(&self, record: &Piece<'_>, line: &Piece<'_>) -> bool {
        self.multiline_start.is_some_and(|start| {
            let fits = record.text.len() + line.text.len() < LINE_BYTES_MAX;
            fits && record.is_stderr == line.is_stderr && !start.is_match(&line.text)
        })
    }

    /// Takes the next line, or the next lines of Docker that cannot be separated.
    fn lines<'a>(&self, rest: &'a [u8], is_forced: bool, lines: &mut Vec<Piece<'a>>) -> Option<usize> {
        if self.is_docker
            && let Some(length) = docker::lines(rest, is_forced, lines)
        {
            return Some(length);
        }
        let (line, length) = match memchr::memchr(b'\n', rest) {
            Some(_) if self.is_docker => return None,
            Some(end) => (&rest[..end], end + 1),
            None if rest.is_empty() || !is_forced => return None,
            None => {
                // Leave the last character for the next chunk, which may hold the rest of it.
                let last = rest.iter().rev().take(4).position(|byte| byte & 0xc0 != 0x80);
                let end = rest.len() - last.filter(|_| self.is_full).map_or(0, |back| back + 1);
                (&rest[..end], end.max(1))
            }
        };
        // A crash can leave a run of NULs before the next line.
        let text = &line[line.iter().take_while(|byte| **byte == 0).count()..];
        if !text.is_empty() || line.is_empty() {
            let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
            lines.push(Piece { text: text.strip_suffix(b"\r").unwrap_or(text).into(), ..Piece::default() });
        }
        Some(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(framing: Framing<'_>, chunk: &[u8]) -> (String, usize) {
        let mut records = String::new();
        let used = framing.frame(chunk, |piece| {
            records.extend([
                if piece.is_stderr { "!" } else { "" },
                &String::from_utf8_lossy(&piece.text),
                "|",
            ]);
            true
        });
        (records, chunk.len() - used)
    }

    #[test]
    fn frames_lines() {
        let chunk = b"\xef\xbb\xbfa\r\n\n\0\0b\nc\xc3";
        assert_eq!(frame(Framing::default(), chunk), ("a||b|".into(), 2));
        assert_eq!(
            frame(Framing { flush_line: true, ..Framing::default() }, chunk),
            ("a||b|c\u{fffd}|".into(), 0)
        );
        assert_eq!(frame(Framing { is_full: true, ..Framing::default() }, b"abc\xc3"), ("abc|".into(), 1));
        assert_eq!(Framing::default().frame(chunk, |_| false), 6);
    }

    #[test]
    fn holds_the_last_multiline_record_until_it_is_flushed() {
        let start = Regex::new(r"^\d").unwrap();
        let framing = Framing { multiline_start: Some(&start), ..Framing::default() };
        let chunk = b"1\r\n a\r\n\n b\n2\n c\n";
        assert_eq!(frame(framing, chunk), ("1\n a\n\n b|".into(), 5));
        assert_eq!(frame(Framing { flush_record: true, ..framing }, chunk), ("1\n a\n\n b|2\n c|".into(), 0));
        assert_eq!(frame(Framing { is_full: true, ..framing }, b"1\n a\n b"), ("1\n a|".into(), 2));
    }

    #[test]
    fn joins_interleaved_partial_lines_of_docker() {
        let line =
            |log: &str, stream: &str| serde_json::json!({"log": log, "stream": stream}).to_string() + "\n";
        let last = line("d", "stdout");
        let chunk = [
            line("a", "stdout"),
            line("x\r\n", "stderr"),
            line("b\n", "stdout"),
            "junk\n".into(),
            last.clone(),
        ];
        let framing = Framing { is_docker: true, ..Framing::default() };
        assert_eq!(frame(framing, chunk.concat().as_bytes()), ("ab|!x|junk|".into(), last.len()));
        assert_eq!(frame(Framing { flush_line: true, ..framing }, last.as_bytes()), ("d|".into(), 0));
    }
}
