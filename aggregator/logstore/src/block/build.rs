//! Builds a block from the segments of a head.

use super::columns::Columns;
use super::fields::FieldBuilder;
use super::filter::Shape;
use super::index::{Chunk, Index, Run};
use super::keys;
use crate::encoding::{append_checksum, encode_labels};
use crate::head::Segment;
use crate::layout::BlockName;
use quorate_common::model::label::Labels;
use quorate_logs::Entry;
use std::collections::{HashMap, HashSet};
use std::io;
use std::sync::Arc;
use zstd::bulk::Compressor;
use zstd::zstd_safe::CParameter;

/// With the two parameters below, an eighth smaller than at level 3, which pays for the field index.
const TEXT_LEVEL: i32 = 8;
/// Enough for one chunk. The level's own table does not fit in a CPU's cache.
const TEXT_HASH_BITS: u32 = 17;
const TEXT_SEARCH_BITS: u32 = 3;
const COLUMN_LEVEL: i32 = 3;
/// Shorter matches are mostly chance in IDs and numbers, and cost more than the bytes that they replace.
const ZSTD_MATCH_BYTES_MIN: u32 = 7;
const SKIPPABLE_FRAME_MAGIC: u32 = 0x184d_2a50;
/// What an entry counts towards the size of a chunk, besides its text.
const ENTRY_BYTES: usize = 8;
/// Lines differ little between the values of these labels, even if there are few.
const PLACE_LABELS: [&str; 4] = ["host", "instance", "node", "pod"];

/// A stream's entries in arrival order, each with its order.
type Entries<'a> = Vec<(u64, Entry<'a>)>;

/// The name and content of a block.
pub(crate) fn build(
    number: u64,
    segments: &[Arc<Segment>],
    chunk_bytes: usize,
) -> io::Result<(BlockName, Vec<u8>)> {
    let mut builder = Builder::new()?;
    let mut labels = Vec::new();
    for (stream, entries) in by_stream(segments) {
        let mut rest = entries.as_slice();
        while !rest.is_empty() {
            let fills_chunk = |(_, entry): &(u64, Entry<'_>)| {
                builder.bytes += entry.line.len() + entry.metadata.0.len() + ENTRY_BYTES;
                builder.bytes >= chunk_bytes
            };
            let (run, after) =
                rest.split_at(rest.iter().position(fills_chunk).map_or(rest.len(), |last| last + 1));
            builder.push_run(labels.len(), run);
            if builder.bytes >= chunk_bytes {
                builder.end_chunk()?;
            }
            rest = after;
        }

        labels.push(encode_labels(stream));
    }

    let min_ns = segments.iter().map(|segment| segment.min_ns).min().unwrap_or_default();
    let max_ns = segments.iter().map(|segment| segment.max_ns).max().unwrap_or_default();
    Ok((BlockName { number, min_ns, max_ns }, builder.finish(&labels)?))
}

/// Sorts streams by their labels, starting with the name that has the fewest values. Similar lines then compress
/// together, and a selector reads few chunks.
fn by_stream(segments: &[Arc<Segment>]) -> impl Iterator<Item = (&Labels, Entries<'_>)> {
    let mut numbers = HashMap::new();
    let mut entries = Vec::<Entries<'_>>::new();
    for segment in segments {
        let number = |labels| {
            let next = numbers.len();
            *numbers.entry(labels).or_insert(next)
        };
        let of_segment: Vec<usize> = segment.batch.streams().iter().map(number).collect();
        entries.resize_with(numbers.len(), Vec::new);
        for ((stream, entry), order) in segment.batch.entries().zip(segment.first_order..) {
            entries[of_segment[stream]].push((order, entry));
        }
    }

    let mut numbers: Vec<(&Labels, usize)> = numbers.into_iter().collect();
    let mut values = HashMap::<&str, HashSet<&str>>::new();
    for (name, value) in numbers.iter().flat_map(|&(labels, _)| labels.iter()) {
        values.entry(name).or_default().insert(value);
    }

    numbers.sort_by_cached_key(|&(labels, _)| {
        let rank = |name: &str| (PLACE_LABELS.contains(&name), values.get(name).map(HashSet::len));
        let mut key: Vec<_> = labels.iter().map(|(name, value)| (rank(name), name, value)).collect();
        key.sort_unstable();
        key
    });

    numbers.into_iter().map(move |(labels, number)| (labels, std::mem::take(&mut entries[number])))
}

fn compressor(level: i32) -> io::Result<Compressor<'static>> {
    let mut compressor = Compressor::new(level)?;
    compressor.set_parameter(CParameter::MinMatch(ZSTD_MATCH_BYTES_MIN))?;
    Ok(compressor)
}

struct Builder {
    text_compressor: Compressor<'static>,
    compressor: Compressor<'static>,
    /// The text frames.
    frames: Vec<u8>,
    /// The content of the skippable frame.
    trailer: Vec<u8>,
    chunks: Vec<Chunk>,
    // The current chunk.
    text: Vec<u8>,
    columns: Columns,
    fields: FieldBuilder,
    runs: Vec<Run>,
    bytes: usize,
}

impl Builder {
    fn new() -> io::Result<Builder> {
        let mut text_compressor = compressor(TEXT_LEVEL)?;
        let compressor = compressor(COLUMN_LEVEL)?;
        text_compressor.set_parameter(CParameter::HashLog(TEXT_HASH_BITS))?;
        text_compressor.set_parameter(CParameter::SearchLog(TEXT_SEARCH_BITS))?;

        let (frames, trailer, chunks, text, columns, runs, bytes) = Default::default();
        let fields = FieldBuilder::new();
        Ok(Builder {
            text_compressor,
            compressor,
            frames,
            trailer,
            chunks,
            text,
            columns,
            fields,
            runs,
            bytes,
        })
    }

    fn push_run(&mut self, stream: usize, entries: &[(u64, Entry<'_>)]) {
        let levels = entries.iter().map(|(_, entry)| entry.level).collect();
        let lines = entries.len() as u64;
        let mut run = Run { stream, lines, bytes: 0, min_ns: i64::MAX, max_ns: i64::MIN, levels };
        for (_, entry) in entries {
            self.text.extend_from_slice(entry.line.as_bytes());
            self.text.push(b'\n');
            self.fields.push(entry);
            run.bytes += entry.line.len() as u64;
            run.min_ns = run.min_ns.min(entry.at_ns);
            run.max_ns = run.max_ns.max(entry.at_ns);
        }

        self.columns.push_run(entries, run.min_ns);
        self.runs.push(run);
    }

    fn end_chunk(&mut self) -> io::Result<()> {
        let frame = self.text_compressor.compress(&self.text)?;
        let text = (self.frames.len() as u64, frame.len());
        self.frames.extend_from_slice(&frame);

        let start = self.trailer.len();
        std::mem::take(&mut self.columns).write(&mut self.compressor, &mut self.trailer)?;
        append_checksum(&mut self.trailer, start);

        let columns = (start as u64, self.trailer.len() - start);
        let keys = keys::of(&self.text);
        let filter = Shape::of_text(keys.len(), frame.len());
        filter.write(&keys, &mut self.trailer);

        let fields = std::mem::replace(&mut self.fields, FieldBuilder::new());
        let fields = fields.write(frame.len(), &mut self.compressor, &mut self.trailer)?;
        let runs = std::mem::take(&mut self.runs);
        self.chunks.push(Chunk {
            text,
            text_checksum: crc32c::crc32c(&frame),
            columns,
            filter,
            runs,
            fields,
        });

        self.text.clear();
        self.bytes = 0;
        Ok(())
    }

    /// The footer is the index's compressed and plain lengths, and a checksum of the index and both.
    fn finish(mut self, labels: &[Vec<u8>]) -> io::Result<Vec<u8>> {
        if !self.runs.is_empty() {
            self.end_chunk()?;
        }

        let length = |bytes: usize| u32::try_from(bytes).map(u32::to_le_bytes).map_err(io::Error::other);
        let Builder { mut compressor, mut frames, mut trailer, chunks, .. } = self;
        let streams = labels.iter().map(Vec::as_slice).collect();
        let index = Index { trailer_at: frames.len() as u64 + 8, streams, chunks }.encode();
        let start = trailer.len();

        let compressed = compressor.compress(&index)?;
        trailer.extend_from_slice(&compressed);
        trailer.extend(length(compressed.len())?);
        trailer.extend(length(index.len())?);
        append_checksum(&mut trailer, start);
        frames.extend(SKIPPABLE_FRAME_MAGIC.to_le_bytes());
        frames.extend(length(trailer.len())?);
        frames.extend_from_slice(&trailer);
        Ok(frames)
    }
}
