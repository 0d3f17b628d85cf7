//! The encoding of a batch in the spool and on the wire.
//!
//! ```text
//!   version, 1 byte │ zstd ( streams │ entries │ text )
//!   streams: count, then for each its label count and each name and value with its length
//!   entries: count, then for each its stream, time since the previous entry, level, line and metadata lengths
//! ```
//!
//! Numbers are varints, and times are zigzag-encoded.

use crate::batch::{Batch, Row};
use crate::level::Level;
use quorate_common::cell::varint::{self, VarintError};
use quorate_common::compress::{UnpackError, unpack};
use quorate_common::model::label::{LabelError, Labels};
use std::io;

/// Maximum size of a batch, both encoded before compression and as [`Batch::bytes`].
pub const BATCH_BYTES_MAX: usize = 16 << 20;
const VERSION: u8 = 1;
/// The fastest level: the store compresses the lines again.
const ZSTD_LEVEL: i32 = 1;

/// Why a batch cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub enum CodecError {
    /// It comes from a newer release.
    #[error("log batch has format version {0}, expected {VERSION}: upgrade the aggregator")]
    Version(u8),
    /// It is corrupt or too large.
    #[error("log batch is corrupt or larger than {BATCH_BYTES_MAX} bytes")]
    Compression(#[from] UnpackError),
    /// A stream's labels are invalid.
    #[error("log batch has invalid labels")]
    Labels(#[from] LabelError),
    /// Its parts do not fit together.
    #[error("log batch is malformed")]
    Malformed,
}

impl From<VarintError> for CodecError {
    fn from(_: VarintError) -> CodecError {
        CodecError::Malformed
    }
}

impl Batch {
    /// Encodes and compresses the batch.
    pub fn encode(&self) -> io::Result<Vec<u8>> {
        let mut plain = Vec::with_capacity(self.bytes());
        varint::put(&mut plain, self.streams.len() as u64);

        for labels in &self.streams {
            varint::put(&mut plain, labels.iter().len() as u64);
            for text in labels.iter().flat_map(|(name, value)| [name, value]) {
                varint::put(&mut plain, text.len() as u64);
                plain.extend_from_slice(text.as_bytes());
            }
        }

        varint::put(&mut plain, self.rows.len() as u64);
        let mut previous = 0;
        for row in &self.rows {
            varint::put(&mut plain, row.stream as u64);
            varint::put(&mut plain, varint::zigzag(row.at_ns.wrapping_sub(previous)));
            varint::put(&mut plain, row.level as u64);
            varint::put(&mut plain, row.line_bytes as u64);
            varint::put(&mut plain, row.metadata_bytes as u64);
            previous = row.at_ns;
        }

        plain.extend_from_slice(self.text.as_bytes());
        Ok([&[VERSION], zstd::bulk::compress(&plain, ZSTD_LEVEL)?.as_slice()].concat())
    }

    /// Decodes and validates a batch.
    pub fn decode(encoded: &[u8]) -> Result<Batch, CodecError> {
        let plain = match encoded.split_first() {
            Some((&VERSION, packed)) => unpack(packed, plain_bytes(packed))?,
            Some((&version, _)) => return Err(CodecError::Version(version)),
            None => return Err(CodecError::Malformed),
        };

        let mut batch = Batch::default();
        let rest = &mut plain.as_slice();
        for number in 0..count(rest)? {
            let pairs = (0..count(rest)?).map(|_| Ok((text(rest)?, text(rest)?)));
            let labels = Labels::legacy(pairs.collect::<Result<Vec<_>, CodecError>>()?)?;
            if batch.stream(&labels) != number {
                return Err(CodecError::Malformed);
            }
        }

        let rows = count(rest)?;
        let mut at_ns = 0_i64;

        if rows > BATCH_BYTES_MAX / size_of::<Row>() {
            return Err(CodecError::Malformed);
        }

        batch.rows.reserve(rows);
        for _ in 0..rows {
            let stream = usize::try_from(varint::take(rest)?).ok().filter(|at| *at < batch.streams.len());
            at_ns = at_ns.wrapping_add(varint::unzigzag(varint::take(rest)?));
            let level = u8::try_from(varint::take(rest)?).ok().and_then(Level::from_number);
            let (stream, level) = stream.zip(level).ok_or(CodecError::Malformed)?;
            batch.rows.push(Row {
                at_ns,
                stream,
                line_bytes: count(rest)?,
                metadata_bytes: count(rest)?,
                level,
            });
        }

        str::from_utf8(rest).map_err(|_| CodecError::Malformed)?.clone_into(&mut batch.text);
        let sizes = batch.entries().map(|(_, entry)| entry.line.len() + entry.metadata.0.len());
        let totals = sizes.fold((0, 0), |(entries, bytes), size| (entries + 1, bytes + size));
        if totals == (rows, batch.text.len()) { Ok(batch) } else { Err(CodecError::Malformed) }
    }
}

/// The size that a zstd frame declares, so that a small batch does not allocate the maximum.
fn plain_bytes(packed: &[u8]) -> usize {
    let declared = zstd::zstd_safe::get_frame_content_size(packed).ok().flatten();
    declared.and_then(|bytes| usize::try_from(bytes).ok()).unwrap_or(usize::MAX).min(BATCH_BYTES_MAX)
}

/// A count or length, which cannot exceed the bytes that follow it.
fn count(rest: &mut &[u8]) -> Result<usize, CodecError> {
    let count = usize::try_from(varint::take(rest)?).ok();
    count.filter(|count| *count <= rest.len()).ok_or(CodecError::Malformed)
}

fn text<'a>(rest: &mut &'a [u8]) -> Result<&'a str, CodecError> {
    let bytes = count(rest)?;
    let (text, after) = rest.split_at(bytes);
    *rest = after;
    str::from_utf8(text).map_err(|_| CodecError::Malformed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::{Entry, Metadata};

    fn batch() -> Batch {
        let mut batch = Batch::default();
        for (job, at_ns, line) in [("a", 5, "één"), ("b", i64::MIN, ""), ("a", i64::MAX, "two\nlines")] {
            let stream = batch.stream(&Labels::new([("job", job)]).unwrap());
            batch.push(stream, Entry { at_ns, level: Level::Warn, line, metadata: Metadata("1:k1:v") });
        }
        batch
    }

    #[test]
    fn round_trips() {
        let decoded = Batch::decode(&batch().encode().unwrap()).unwrap();
        assert_eq!(decoded, batch());
        let lines: Vec<_> = decoded.entries().map(|(stream, entry)| (stream, entry.line)).collect();
        assert_eq!(lines, [(0, "één"), (1, ""), (0, "two\nlines")]);
        assert!(Batch::decode(&Batch::default().encode().unwrap()).unwrap().is_empty());
    }

    #[test]
    fn rejects_truncated_and_newer_batches() {
        let plain = unpack(&batch().encode().unwrap()[1..], 1000).unwrap();
        for end in 0..plain.len() {
            let cut = [vec![VERSION], zstd::bulk::compress(&plain[..end], 1).unwrap()].concat();
            assert!(Batch::decode(&cut).is_err(), "{end}");
        }
        assert!(Batch::decode(&[2]).unwrap_err().to_string().contains("upgrade the aggregator"));
    }
}
