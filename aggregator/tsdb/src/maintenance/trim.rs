//! Removes the samples after a time from the windows that contain it. Rules would see them when their time comes.
//!
//! A rewritten file keeps its name, by which blocks refer to it. A block loses its index, and is scanned instead.

use crate::block::chunk::{Chunk, ChunkError, TICK_NS};
use crate::block::chunk_reader::{ChunkReader, present};
use crate::block::chunk_writer::ChunkWriter;
use crate::block::meta::{parse_chunks, parse_index};
use crate::block::scan::END;
use crate::head::unframed::EncodedRuns;
use crate::recovery::open::{StoreError, failed, log_span};
use crate::wal::record::{Base, Record, RecordError};
use crate::window::Span;
use crate::{Sample, UnframedSample};
use quorate_common::atomic_file;
use quorate_common::disk::{Disk, SystemDisk};
use quorate_common::journal::{Journal, Piece, parse_name, pieces};
use quorate_common::model::time::WallTime;
use quorate_common::rng::Rng;
use std::ffi::OsStr;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

/// The kinds and payloads that replace a record; `None` if it stays.
type Replacement = Option<Vec<(u8, Vec<u8>)>>;

/// Gives a new journal the salt of the file that it replaces.
struct Salt(u64);

impl Rng for Salt {
    fn fill(&mut self, buffer: &mut [u8]) {
        buffer.iter_mut().zip(self.0.to_le_bytes()).for_each(|(byte, own)| *byte = own);
    }
}

/// Rewrites the files of the windows that contain `now` without their later samples, and returns how many. The
/// originals go to the subdirectory `future`. A file that fails is logged and stays. The store must be closed.
pub fn trim_future(directory: &Path, now: WallTime) -> Result<usize, StoreError> {
    let names = match SystemDisk.list(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        listed => listed.map_err(|error| failed("list", directory, error))?,
    };
    let mut count = 0;
    for name in names {
        let span = parse_chunks(&name).and_then(|(contents, ..)| contents.span()).or_else(|| log_span(&name));
        let Some(span) = span.filter(|span| (span.start()..span.end()).contains(&now)) else { continue };
        match trim_file(directory, &name, span, now) {
            Ok(is_trimmed) => count += usize::from(is_trimmed),
            Err(error) => {
                tracing::error!(class = "failure", file = ?name, %error, "failed to remove future samples")
            }
        }
    }
    Ok(count)
}

fn trim_file(directory: &Path, name: &OsStr, span: Span, now: WallTime) -> io::Result<bool> {
    let Some((stem, salt)) = parse_name(name) else { return Ok(false) };
    let (content, is_block) = (fs::read(directory.join(name))?, parse_chunks(name).is_some());
    let staging = directory.join("future/next");
    let mut journal = Journal::begin(Arc::new(SystemDisk), &staging, stem, &mut Salt(salt));
    let mut is_trimmed = false;
    for piece in pieces(&content, salt) {
        let (kind, payload) = match piece {
            Piece::Record { kind, payload, .. } => (kind, payload),
            Piece::Damage { at, bytes } if !is_block && at + bytes == content.len() => break,
            // A rewrite would hide the loss.
            Piece::Damage { at, .. } => return Err(io::Error::other(format!("corrupt at byte {at}"))),
        };
        let replacement = match (is_block, kind) {
            (true, END) => None,
            (true, _) => trim_chunk(kind, payload, now).map_err(io::Error::other)?,
            (false, _) => trim_record(kind, payload, span, now).map_err(io::Error::other)?,
        };
        is_trimmed |= replacement.is_some();
        for (kind, payload) in replacement.unwrap_or_else(|| vec![(kind, payload.to_vec())]) {
            journal.push(kind, &payload).map_err(io::Error::other)?;
        }
    }
    if is_trimmed {
        atomic_file::create_directory(&directory.join("future"))?;
        atomic_file::create_directory(&staging)?;
        let installed = install(directory, name, journal);
        fs::remove_dir_all(&staging).ok();
        installed?;
    }
    Ok(is_trimmed)
}

/// A crash at any step leaves the old or the new file, and never the old index with the new block.
fn install(directory: &Path, name: &OsStr, mut journal: Journal) -> io::Result<()> {
    let (path, aside) = (directory.join(name), directory.join("future"));
    // An interrupted attempt may have left a part.
    atomic_file::replace(journal.path(), &[], atomic_file::PRIVATE)?;
    journal.sync().map_err(io::Error::other)?;
    fs::copy(&path, aside.join(name))?;
    if let Some((contents, order, _)) = parse_chunks(name) {
        for index in SystemDisk.list(directory)? {
            if parse_index(&index).is_some_and(|(of, own, _)| (of, own) == (contents, order)) {
                atomic_file::rename(&directory.join(&index), &aside.join(&index))?;
            }
        }
    }
    atomic_file::rename(journal.path(), &path)
}

/// Replay ends a segment at its first missing frame.
fn trim_record(kind: u8, payload: &[u8], span: Span, now: WallTime) -> Result<Replacement, RecordError> {
    match Record::read(kind, payload)? {
        Record::Base(Base { frame, .. }) | Record::Frame { frame, .. } => Ok((frame.at > now).then(Vec::new)),
        Record::Loose { node, class, samples } => {
            let mut all = Vec::new();
            samples.each(|id, points| {
                for &(time, value) in points {
                    let at = WallTime(span.start().0 + i64::from(time) * TICK_NS);
                    all.push(UnframedSample { id, sample: Sample { at, value } });
                }
            })?;
            let count = all.len();
            all.retain(|one| one.sample.at <= now);
            if all.len() == count {
                return Ok(None);
            }
            let (record, mut payload) =
                (Record::Loose { node, class, samples: EncodedRuns::of(&all) }, Vec::new());
            record.write(&mut payload);
            Ok(Some(if all.is_empty() { Vec::new() } else { vec![(record.kind(), payload)] }))
        }
        _ => Ok(None),
    }
}

fn trim_chunk(kind: u8, payload: &[u8], now: WallTime) -> Result<Replacement, ChunkError> {
    let chunk = Chunk::read(payload)?;
    if chunk.bounds()?.1 <= now {
        return Ok(None);
    }
    let (mut writer, mut rows) = (ChunkWriter::new(chunk.node), Vec::new());
    let reader = ChunkReader::open(chunk)?;
    reader.times(&mut rows)?;
    for (column, series) in reader.series.iter().enumerate() {
        let mut cells = Vec::new();
        let is_present = reader.cells(column, &mut cells)?;
        let (times, cells): (Vec<i64>, Vec<i64>) =
            present(&rows, &is_present).zip(cells).filter(|(time, _)| *time <= now.as_millis()).unzip();
        writer.push(*series, &times, &cells)?;
    }
    Ok(Some(writer.finish()?.iter().map(|chunk| (kind, chunk.write())).collect()))
}
