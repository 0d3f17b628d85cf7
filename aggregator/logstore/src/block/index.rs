//! A block's index: its streams, and for each chunk where its parts are and which streams, times and levels it holds.

use super::fields::FieldIndex;
use super::filter::Shape;
use crate::encoding::{put, put_bytes, put_signed, take, take_bytes, take_list, take_signed};
use quorate_logs::LevelSet;
use std::ops::Range;

/// The version of the field indexes, whose places follow the chunks. A reader ignores them if it does not know the
/// version, as releases without field indexes do.
const FIELDS_VERSION: u64 = 1;

/// The entries of one stream in one chunk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Run {
    /// The stream's position in the index.
    pub stream: usize,
    pub lines: u64,
    /// The size of the lines.
    pub bytes: u64,
    pub min_ns: i64,
    pub max_ns: i64,
    pub levels: LevelSet,
}

impl Run {
    /// The size of the lines with their line breaks.
    pub(crate) fn text_bytes(&self) -> u64 {
        self.bytes.saturating_add(self.lines)
    }

    pub(crate) fn overlaps(&self, range: &Range<i64>) -> bool {
        self.min_ns < range.end && self.max_ns >= range.start
    }
}

pub(crate) struct Chunk {
    /// The offset and length of the text frame.
    pub text: (u64, usize),
    pub text_checksum: u32,
    /// The offset in the skippable frame and the length of the columns, with their checksum. The filter follows.
    pub columns: (u64, usize),
    pub filter: Shape,
    pub runs: Vec<Run>,
    pub fields: Option<FieldIndex>,
}

impl Chunk {
    pub(crate) fn lines(&self) -> u64 {
        self.runs.iter().fold(0, |sum, run| sum.saturating_add(run.lines))
    }

    /// The size of the text after decompression.
    pub(crate) fn text_bytes(&self) -> u64 {
        self.text_bytes_through(u64::MAX)
    }

    /// The size of the text up to the end of the run that has a row.
    pub(crate) fn text_bytes_through(&self, row: u64) -> u64 {
        let mut rows = 0_u64;
        let runs = self.runs.iter().take_while(|run| {
            let first = rows;
            rows = rows.saturating_add(run.lines);
            first <= row
        });
        runs.fold(0, |sum, run| sum.saturating_add(run.text_bytes()))
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let Chunk { text, text_checksum, columns, filter, runs, .. } = self;
        for value in [text.0, columns.0, u64::from(*text_checksum)] {
            put(out, value);
        }

        for value in [text.1, columns.1] {
            put(out, value as u64);
        }

        filter.encode(out);
        put(out, runs.len() as u64);

        let mut previous = (0, 0);
        for run in runs {
            let counts = [(run.stream - previous.0) as u64, run.lines, run.bytes, run.levels.0.into()];
            for value in counts {
                put(out, value);
            }
            put_signed(out, run.min_ns.wrapping_sub(previous.1));
            put_signed(out, run.max_ns.wrapping_sub(run.min_ns));
            previous = (run.stream, run.min_ns);
        }
    }

    fn decode(rest: &mut &[u8], streams: usize) -> Option<Chunk> {
        let text_at = take(rest)?;
        let columns_at = take(rest)?;
        let text_checksum = take(rest)?;
        let text = (text_at, take(rest)?);
        let columns = (columns_at, take(rest)?);
        let filter = Shape::decode(rest)?;
        let mut stream = 0_usize;
        let mut min_ns = 0_i64;
        let runs = take_list(rest, |rest| {
            stream = stream.checked_add(take(rest)?).filter(|stream| *stream < streams)?;
            let lines = take(rest)?;
            let bytes = take(rest)?;
            let levels = LevelSet(take(rest)?);
            min_ns = min_ns.wrapping_add(take_signed(rest)?);

            Some(Run {
                stream,
                lines,
                bytes,
                min_ns,
                max_ns: min_ns.wrapping_add(take_signed(rest)?),
                levels,
            })
        })?;

        Some(Chunk { text, text_checksum, columns, filter, runs, fields: None })
    }

    fn encode_fields(&self, out: &mut Vec<u8>) {
        put(out, self.fields.map_or(0, |fields| fields.columns.1 as u64));
        if let Some(FieldIndex { columns, filter }) = self.fields {
            put(out, columns.0);
            filter.encode(out);
        }
    }

    fn decode_fields(&mut self, rest: &mut &[u8]) -> Option<()> {
        let bytes = take(rest)?;
        if bytes > 0 {
            self.fields = Some(FieldIndex { columns: (take(rest)?, bytes), filter: Shape::decode(rest)? });
        }
        Some(())
    }
}

pub(crate) struct Index<'a> {
    /// The offset of the skippable frame's content.
    pub trailer_at: u64,
    /// Encoded labels. A query decodes each stream once, however many blocks have it.
    pub streams: Vec<&'a [u8]>,
    pub chunks: Vec<Chunk>,
}

impl<'a> Index<'a> {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put(&mut out, self.trailer_at);
        put(&mut out, self.streams.len() as u64);

        for labels in &self.streams {
            put_bytes(&mut out, labels);
        }

        put(&mut out, self.chunks.len() as u64);
        for chunk in &self.chunks {
            chunk.encode(&mut out);
        }

        put(&mut out, FIELDS_VERSION);
        for chunk in &self.chunks {
            chunk.encode_fields(&mut out);
        }
        out
    }

    pub(crate) fn decode(mut encoded: &'a [u8]) -> Option<Index<'a>> {
        let rest = &mut encoded;
        let trailer_at = take(rest)?;
        let streams = take_list(rest, take_bytes)?;
        let mut chunks = take_list(rest, |rest| Chunk::decode(rest, streams.len()))?;
        if take(rest) == Some(FIELDS_VERSION) {
            // From a malformed entry on, chunks have no field index.
            chunks.iter_mut().try_for_each(|chunk| chunk.decode_fields(rest));
        }
        Some(Index { trailer_at, streams, chunks })
    }
}
