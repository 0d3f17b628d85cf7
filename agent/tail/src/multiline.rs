//! Splits the bytes of a file into records.
//!
//! Framing keeps no text: an incomplete record is left in the file and read again. So a position is only a few
//! offsets, and a file that waits for the rest of a record uses no memory.

use crate::docker;
use crate::file::{Charset, cri, is_whole_blocks};
use quorate_logs::LINE_BYTES_MAX;
use regex::bytes::Regex;
use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// `multiline_start` is reported once it has failed on this many lines and matched none.
const MISSES_MAX: usize = 3;

/// What a container runtime writes around each line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Envelope {
    #[default]
    None,
    Docker,
    Cri,
}

/// One of the series of lines that a file interleaves. Each is framed on its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Output {
    /// Lines without an envelope.
    #[default]
    Plain,
    Stdout,
    Stderr,
}

/// For each [`Output`], how many bytes after the position hold only records that were already emitted.
pub(crate) type Ahead = [usize; 3];

/// A line of a file, without its envelope.
#[derive(Default)]
pub(crate) struct Part<'a> {
    pub bytes: Cow<'a, [u8]>,
    pub output: Output,
    /// The runtime's time.
    pub at_ns: Option<i64>,
    /// The output's next part continues it.
    pub is_partial: bool,
}

/// A line, or the lines of a multi-line record.
#[derive(Debug)]
pub(crate) struct Record<'a> {
    pub text: Cow<'a, str>,
    pub output: Output,
    /// The runtime's time.
    pub at_ns: Option<i64>,
    /// It had bytes that are invalid in the file's encoding.
    pub is_malformed: bool,
}

/// `multiline_start`, and whether it has been of any use.
pub(crate) struct RecordStart {
    regex: Regex,
    has_matched: AtomicBool,
    misses: AtomicUsize,
}

impl RecordStart {
    pub(crate) fn new(regex: Regex) -> RecordStart {
        RecordStart { regex, has_matched: AtomicBool::new(false), misses: AtomicUsize::new(0) }
    }

    pub(crate) fn never_matches(&self) -> bool {
        !self.has_matched.load(Relaxed) && self.misses.load(Relaxed) >= MISSES_MAX
    }

    /// Colour codes are ignored, but an expression that spells them out works too.
    fn is_match(&self, line: &str) -> bool {
        let matches = |text: &str| self.regex.is_match(text.as_bytes());
        let is_match = match memchr::memchr(0x1b, line.as_bytes()) {
            None => matches(line),
            Some(_) => {
                let visible = without_colours(line);
                matches(&visible) || visible.starts_with(|c: char| !c.is_whitespace()) && matches(line)
            }
        };
        if is_match {
            self.has_matched.store(true, Relaxed);
        }
        is_match
    }

    /// Counts emitted lines only, because a waiting one is framed many times.
    fn count(&self, record: &Record<'_>) {
        if !self.has_matched.load(Relaxed) && !self.never_matches() {
            self.misses.fetch_add(record.text.lines().count(), Relaxed);
        }
    }
}

fn without_colours(line: &str) -> String {
    let mut parts = line.split("\x1b[");
    let first = parts.next();
    let rest = parts.filter_map(|part| Some(part.split_once(|c| ('@'..='~').contains(&c))?.1));
    first.into_iter().chain(rest).collect()
}

/// How long a file must be quiet before what is incomplete is emitted. None is shorter than the one before it.
#[derive(Clone, Copy)]
pub(crate) struct Waits {
    pub record: Duration,
    pub line: Duration,
    /// For a line that ends where a buffer does.
    pub block: Duration,
}

impl Waits {
    fn of_line(&self, is_at_block_end: bool) -> Duration {
        if is_at_block_end { self.block } else { self.line }
    }
}

/// How to frame a chunk.
#[derive(Clone, Copy)]
pub(crate) struct Framing<'a> {
    pub envelope: Envelope,
    pub charset: Charset,
    pub record_start: Option<&'a RecordStart>,
    pub waits: Waits,
    /// How long the file has ended with this chunk.
    pub quiet: Duration,
    /// The start of the chunk's first line was already emitted.
    pub is_mid_line: bool,
    pub is_at_block_end: bool,
    /// The chunk fills the buffer, so a record at its start has to be split if it is still incomplete.
    pub is_full: bool,
    /// The record at the chunk's start has waited long enough, even if it is still growing.
    pub is_overdue: bool,
}

/// Something incomplete.
struct Waiting<T> {
    value: T,
    /// Its offset in the chunk.
    start: usize,
    /// The runtime's time of its last part.
    last_ns: Option<i64>,
}

/// The last record of an output, and the partial line after it.
#[derive(Default)]
struct Pending<'a> {
    record: Option<Waiting<Record<'a>>>,
    line: Option<Waiting<Part<'a>>>,
}

impl Pending<'_> {
    fn start(&self) -> Option<usize> {
        self.record.as_ref().map(|record| record.start).or(self.line.as_ref().map(|line| line.start))
    }
}

impl Framing<'_> {
    /// Passes records to `emit` until it returns `false`, and returns the number of bytes that are no longer needed.
    pub(crate) fn frame(
        &self,
        chunk: &[u8],
        ahead: &mut Ahead,
        mut emit: impl FnMut(&Record<'_>) -> bool,
    ) -> usize {
        let mut emit = |record: Record<'_>| {
            self.record_start.inspect(|start| start.count(&record));
            emit(&record)
        };

        // Without an envelope there is one output, and offsets from before a reload would skip its lines.
        if self.envelope == Envelope::None {
            *ahead = Ahead::default();
        }

        let mut outputs: [Pending<'_>; 3] = Default::default();
        let mut at = 0;
        let mut latest_ns = None;
        let mut has_room = true;
        let mut is_cut = false;
        while has_room && let Some((line, length)) = self.line(&chunk[at..], at == 0) {
            let start = at;
            let mut part = self.unwrap(line);
            at += length;
            is_cut = line.len() == length;
            latest_ns = part.at_ns.or(latest_ns);

            // Neither a hole nor the line break of a line that was already emitted makes an empty line.
            let is_late_break = start == 0 && self.is_mid_line && self.is_blank(line);
            let is_hole = !line.is_empty() && part.output == Output::Plain && part.bytes.is_empty();
            if start < ahead[part.output as usize] || is_late_break || is_hole {
                continue;
            }

            let pending = &mut outputs[part.output as usize];
            let last_ns = part.at_ns;

            let start = pending.line.take().map_or(start, |mut first| {
                first.value.bytes.to_mut().extend_from_slice(&part.bytes);
                part.bytes = first.value.bytes;
                part.at_ns = first.value.at_ns;
                first.start
            });
            let line = Waiting { value: part, start, last_ns };
            match line.value.is_partial {
                true => pending.line = Some(line),
                false => has_room = self.add(&mut pending.record, line).is_none_or(&mut emit),
            }
        }

        // The other output may keep a container's file busy, so the runtime's times count as well.
        let waited = |last_ns: Option<i64>| match latest_ns.zip(last_ns) {
            _ if self.is_full => Duration::ZERO,
            _ if is_cut => Duration::MAX,
            Some((latest, last)) if latest > last => {
                self.quiet.max(Duration::from_nanos(latest.abs_diff(last)))
            }
            _ => self.quiet,
        };

        if has_room {
            for pending in &mut outputs {
                for record in self.flush(pending, at == chunk.len(), waited) {
                    _ = emit(record);
                }
            }
        }

        let starts = outputs.map(|pending| pending.start().unwrap_or(at));
        let used = starts.into_iter().min().unwrap_or(at);
        if self.envelope != Envelope::None {
            *ahead = std::array::from_fn(|index| ahead[index].max(starts[index]) - used);
        }
        used
    }

    /// The next line without its line break, and the number of bytes that it takes.
    fn line<'a>(&self, rest: &'a [u8], is_first: bool) -> Option<(&'a [u8], usize)> {
        let end = match self.charset.find_newline(rest) {
            Some(end) => return Some((&rest[..end], end + self.charset.newline().len())),
            None if rest.is_empty() => return None,
            None if self.is_full => is_first.then(|| self.charset.split_point(rest))?,
            None => (self.quiet >= self.waits.of_line(self.is_at_block_end)).then_some(rest.len())?,
        };
        Some((&rest[..end], end))
    }

    fn is_blank(&self, line: &[u8]) -> bool {
        line.len() <= 2 && matches!(&*self.charset.decode(line.into()).0, "" | "\r")
    }

    fn unwrap<'a>(&self, line: &'a [u8]) -> Part<'a> {
        // A crash can leave a run of NULs before the next line.
        let nuls = line.iter().take_while(|byte| **byte == 0).count();
        let line = &line[if self.charset.is_utf16() { nuls & !1 } else { nuls }..];
        let part = match self.envelope {
            Envelope::None => None,
            Envelope::Docker => docker::part(line),
            Envelope::Cri => cri::part(line),
        };
        part.unwrap_or_else(|| Part { bytes: line.into(), ..Part::default() })
    }

    /// Adds a whole line to an output's last record, or starts a new one. Returns a record that is complete.
    fn add<'a>(&self, last: &mut Option<Waiting<Record<'a>>>, line: Waiting<Part<'a>>) -> Option<Record<'a>> {
        let Waiting { value: Part { bytes, output, at_ns, .. }, start, last_ns } = line;
        let (text, is_malformed) = self.charset.decode(bytes);
        let text = match text {
            Cow::Borrowed(text) => trim(text).into(),
            Cow::Owned(text) if trim(&text).len() < text.len() => trim(&text).to_owned().into(),
            text => text,
        };
        let line = Record { text, output, at_ns, is_malformed };
        let Some(record_start) = self.record_start else { return Some(line) };
        let is_start = record_start.is_match(&line.text);
        match last {
            Some(record) if !is_start && record.value.text.len() + line.text.len() < LINE_BYTES_MAX => {
                record.value.text.to_mut().extend(["\n", &line.text]);
                record.value.is_malformed |= is_malformed;
                record.last_ns = last_ns;
                None
            }
            _ => last.replace(Waiting { value: line, start, last_ns }).map(|record| record.value),
        }
    }

    /// Takes what has waited long enough at the end of a chunk.
    fn flush<'a>(
        &self,
        pending: &mut Pending<'a>,
        is_at_end: bool,
        waited: impl Fn(Option<i64>) -> Duration,
    ) -> impl Iterator<Item = Record<'a>> {
        let line = pending.line.take_if(|line| {
            let wait = self.waits.of_line(is_whole_blocks(line.value.bytes.len() as u64));
            self.is_full && line.start == 0 || waited(line.last_ns) >= wait
        });
        let complete = line.and_then(|line| self.add(&mut pending.record, line));
        let is_whole = is_at_end && !self.is_full && pending.line.is_none();
        let last = pending.record.take_if(|record| {
            record.start == 0 && (self.is_full || self.is_overdue)
                || is_whole && waited(record.last_ns) >= self.waits.record
        });
        complete.into_iter().chain(last.map(|record| record.value))
    }
}

fn trim(line: &str) -> &str {
    let line = line.strip_prefix('\u{feff}').unwrap_or(line);
    line.strip_suffix('\r').unwrap_or(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn plain() -> Framing<'static> {
        Framing {
            envelope: Envelope::None,
            charset: Charset::default(),
            record_start: None,
            waits: Waits { record: SECOND, line: 5 * SECOND, block: 60 * SECOND },
            quiet: Duration::ZERO,
            is_mid_line: false,
            is_at_block_end: false,
            is_full: false,
            is_overdue: false,
        }
    }

    /// The records, and the number of bytes that are left.
    fn frame(framing: Framing<'_>, chunk: &[u8]) -> (String, usize) {
        let mut records = String::new();
        let used = framing.frame(chunk, &mut Ahead::default(), |record| {
            records.extend([if record.output == Output::Stderr { "!" } else { "" }, &record.text, "|"]);
            true
        });
        (records, chunk.len() - used)
    }

    #[test]
    fn frames_lines() {
        let chunk = b"\xef\xbb\xbfa\r\n\n\0\0b\n\0\nc\xc3";
        assert_eq!(frame(plain(), chunk), ("a||b|".into(), 2));
        assert_eq!(frame(Framing { quiet: 5 * SECOND, ..plain() }, chunk), ("a||b|c\u{fffd}|".into(), 0));
        assert_eq!(frame(Framing { is_full: true, ..plain() }, b"abc\xc3"), ("abc|".into(), 1));
        assert_eq!(plain().frame(chunk, &mut Ahead::default(), |_| false), 6);
    }

    #[test]
    fn splits_a_long_line_between_characters() {
        for (name, chunk, expected) in
            [("gbk", &b"a\xc4\xe3\xba"[..], ("a你|", 1)), ("utf-16le", b"a\0\x3d\xd8", ("a|", 2))]
        {
            let framing = Framing { charset: Charset::named(name).unwrap(), is_full: true, ..plain() };
            assert_eq!(frame(framing, chunk), (expected.0.into(), expected.1));
        }
    }

    #[test]
    fn holds_the_last_multiline_record_until_it_is_flushed() {
        let start = RecordStart::new(Regex::new(r"^\d").unwrap());
        let framing = Framing { record_start: Some(&start), ..plain() };
        let chunk = b"1\r\n a\r\n\n b\n2\n c\n";
        assert_eq!(frame(framing, chunk), ("1\n a\n\n b|".into(), 5));
        assert_eq!(frame(Framing { quiet: SECOND, ..framing }, chunk), ("1\n a\n\n b|2\n c|".into(), 0));
        assert_eq!(frame(Framing { is_full: true, ..framing }, b"1\n a\n b"), ("1\n a|".into(), 2));
    }

    #[test]
    fn finds_the_start_of_a_record_inside_colour_codes() {
        let lines = ["\x1b[2m12\x1b[0m:00 a", "\x1b[1;31m\tat b\x1b[K", "\x1b[2m12\x1b[0m:01 c"];
        for pattern in [r"^\d+:\d+", r"^\S", r"^\x1b\[2m"] {
            let start = RecordStart::new(Regex::new(pattern).unwrap());
            assert_eq!(lines.map(|line| start.is_match(line)), [true, false, true], "{pattern}");
        }
    }

    #[test]
    fn joins_interleaved_partial_lines_of_docker() {
        let line =
            |log: &str, stream: &str| serde_json::json!({"log": log, "stream": stream}).to_string() + "\n";
        let last = line("d", "stdout");
        let chunk = [
            line("a", "stdout"),
            line("x\r\n", "stderr"),
            "junk\n".into(),
            line("b\n", "stdout"),
            last.clone(),
        ];
        let framing = Framing { envelope: Envelope::Docker, ..plain() };
        assert_eq!(frame(framing, chunk.concat().as_bytes()), ("!x|junk|ab|".into(), last.len()));
        assert_eq!(frame(Framing { quiet: 5 * SECOND, ..framing }, last.as_bytes()), ("d|".into(), 0));
    }
}
