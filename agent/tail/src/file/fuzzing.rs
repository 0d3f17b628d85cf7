//! The framing and decoding of log files as functions of bytes, for the fuzzer. Not a stable interface.

use super::content::Head;
use super::cri;
use super::encoding::{ByteOrderMark, Charset};
use crate::multiline::{Ahead, Envelope, Framing, RecordStart, Waits};
use regex::bytes::Regex;
use std::sync::LazyLock;
use std::time::Duration;

/// The records of a container's file, in the format of CRI or else of Docker. Indented lines continue a record.
///
/// # Panics
///
/// If the records depend on how the file was written.
pub fn container_file(bytes: &[u8]) -> Vec<String> {
    static START: LazyLock<Option<RecordStart>> =
        LazyLock::new(|| Regex::new(r"^\S").ok().map(RecordStart::new));
    cri::pod_labels(&String::from_utf8_lossy(bytes));
    let envelope = if cri::is_cri(bytes) { Envelope::Cri } else { Envelope::Docker };
    records(Framing { envelope, record_start: START.as_ref(), ..framing(Charset::default()) }, bytes)
}

/// The lines of a file in the encoding of its byte order mark, or else in the named one.
///
/// # Panics
///
/// If the lines depend on how the file was written.
pub fn encoded_file(encoding: &str, bytes: &[u8]) -> Result<Vec<String>, String> {
    let mark = ByteOrderMark::of(&Head { start: 0, bytes: bytes.to_vec() });
    let framing = framing(mark.map_or(Charset::named(encoding)?, ByteOrderMark::charset));
    let used = Framing { is_full: true, ..framing }.frame(bytes, &mut Ahead::default(), |_| true);
    assert!(used > 0 || bytes.is_empty(), "a full buffer is never stuck");
    Ok(records(framing, bytes))
}

fn framing(charset: Charset) -> Framing<'static> {
    Framing {
        envelope: Envelope::None,
        charset,
        record_start: None,
        waits: Waits { record: Duration::MAX, line: Duration::MAX, block: Duration::MAX },
        quiet: Duration::ZERO,
        is_mid_line: false,
        is_at_block_end: false,
        is_full: false,
        is_overdue: false,
    }
}

/// Reads a file at once, and again while it grows, with room for one record at a time.
fn records(framing: Framing<'_>, bytes: &[u8]) -> Vec<String> {
    let read = |step: usize, has_room: bool| {
        let mut records = Vec::new();
        let mut at = 0;
        let mut ahead = Ahead::default();
        let sizes = (0..bytes.len()).step_by(step).map(|size| (size, Duration::ZERO));
        for (size, quiet) in sizes.chain([(bytes.len(), Duration::MAX)]) {
            at += Framing { quiet, ..framing }.frame(&bytes[at..size], &mut ahead, |record| {
                records.push((record.output as usize, record.text.to_string()));
                has_room || size == bytes.len()
            });
        }

        assert_eq!((at, ahead), (bytes.len(), Ahead::default()));
        records.sort_by_key(|(output, _)| *output);
        records
    };

    let whole = read(usize::MAX, true);
    assert_eq!(whole, read(bytes.len() / 16 + 1, false));
    whole.into_iter().map(|(_, text)| text).collect()
}
