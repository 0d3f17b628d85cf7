//! Decodes remote-write messages one series at a time, so that a request is never fully decoded in memory.
//!
//! ```text
//!   1.0   WriteRequest   timeseries = 1 (labels, samples …) │ metadata = 3
//!   2.0   Request        symbols = 4 │ timeseries = 5 (symbol references, samples …)
//! ```

use super::histogram::ClassicHistogram;
use super::protocol::{Protocol, UnsupportedProtocol};
use super::series::{Format, SeriesError, shown};
use axum::http::StatusCode;
use prost::DecodeError;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use quorate_common::model::series::SeriesSpec;
use quorate_ingest::samples::{Batch, Outcome, Refusal};

/// Maximum decompressed size of a request.
const BYTES_MAX: usize = 64 << 20;
/// Upper bound on Snappy's compression ratio.
const GROWTH_MAX: usize = 32;
/// Maximum number of symbols in a 2.0 request.
const SYMBOLS_MAX: usize = 1 << 20;
/// Maximum number of series in a request. Senders batch a few thousand, and empty ones would fit by the million.
const SERIES_MAX: usize = 1 << 20;
/// Maximum number of native histograms in a request. Each becomes about a hundred samples.
const HISTOGRAMS_MAX: u64 = 50_000;
/// Samples per batch passed to ingest.
const TOGETHER: usize = 10_000;
/// The encoded size that most series exceed, for estimating their number.
const SERIES_BYTES_USUAL: usize = 64;

/// Stores a batch, given a function that decodes the series at a position.
pub(crate) type Take<'a> =
    dyn FnMut(Content, &Batch, &dyn Fn(usize) -> Result<SeriesSpec, String>) -> Outcome + 'a;

/// What a batch holds.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Content {
    Floats,
    /// The classic series of one native histogram.
    Histogram,
}

/// How much of a request was stored, as its sender counts it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Written {
    pub samples: u64,
    pub histograms: u64,
}

/// Why a request could not be fully decoded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    /// Decompression failed.
    #[error("the body is not a valid snappy block")]
    Packed(#[source] snap::Error),
    /// The declared length is impossible for the compressed size.
    #[error("the body declares an impossible uncompressed size of {0} bytes")]
    Claim(usize),
    /// The decompressed body is too large.
    #[error("the body has {0} bytes, limit {BYTES_MAX}")]
    Large(usize),
    /// The body does not match the declared protocol version.
    #[error(transparent)]
    Foreign(#[from] UnsupportedProtocol),
    /// Protobuf decoding failed.
    #[error("the body is not a valid message of this protocol version")]
    Damaged(#[from] DecodeError),
    /// A field extends past the end of its message.
    #[error("the body is truncated")]
    Short,
    /// A count or the size of the labels exceeds its limit.
    #[error("the request has too many {0}: send smaller batches")]
    Much(&'static str),
}

impl ReadError {
    /// The corresponding HTTP status.
    pub(crate) fn status(&self) -> StatusCode {
        match self {
            ReadError::Large(_) => StatusCode::PAYLOAD_TOO_LARGE,
            ReadError::Foreign(_) => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            _ => StatusCode::BAD_REQUEST,
        }
    }
}

/// Decodes a request, passing its series to `take` and rejection counts to `refuse`. An invalid series does not affect
/// the others, and those decoded before an error in the request itself are still stored.
pub(crate) fn read(
    protocol: Protocol,
    body: &[u8],
    take: &mut Take<'_>,
    refuse: impl FnOnce(&Outcome),
) -> (Outcome, Written, Option<ReadError>) {
    let bytes = match unpacked(body) {
        Ok(bytes) => bytes,
        Err(error) => return (Outcome::default(), Written::default(), Some(error)),
    };

    let expected = (bytes.len() / SERIES_BYTES_USUAL).min(TOGETHER);
    let batch = Batch::with_capacity(expected);
    let waiting = Vec::with_capacity(expected);
    let (label_bytes, (series, histograms), taken, refused, written) = Default::default();
    let mut decoder = RequestDecoder {
        take,
        format: Format::One,
        batch,
        waiting,
        label_bytes,
        series,
        histograms,
        taken,
        refused,
        written,
    };

    let done = match protocol {
        Protocol::One => decoder.one(&bytes),
        Protocol::Two => decoder.two(&bytes),
    };
    decoder.flush();

    let RequestDecoder { mut taken, refused, written, .. } = decoder;
    refuse(&refused);
    taken.join(refused);
    (taken, written, done.err())
}

/// Validates the declared length before allocating memory for it.
pub(crate) fn unpacked(body: &[u8]) -> Result<Vec<u8>, ReadError> {
    let length = snap::raw::decompress_len(body).map_err(ReadError::Packed)?;
    if length > body.len().saturating_mul(GROWTH_MAX) {
        return Err(ReadError::Claim(length));
    }
    if length > BYTES_MAX {
        return Err(ReadError::Large(length));
    }
    snap::raw::Decoder::new().decompress_vec(body).map_err(ReadError::Packed)
}

/// Decoding state of one request.
struct RequestDecoder<'a, 'b> {
    take: &'a mut Take<'b>,
    format: Format<'a>,
    batch: Batch,
    /// The message of each series in `batch`.
    waiting: Vec<&'a [u8]>,
    /// Size of all labels so far. With symbols, it can far exceed the size of the request.
    label_bytes: usize,
    series: usize,
    histograms: u64,
    taken: Outcome,
    refused: Outcome,
    written: Written,
}

impl<'a> RequestDecoder<'a, '_> {
    fn one(&mut self, mut rest: &'a [u8]) -> Result<(), ReadError> {
        while let Some((tag, field)) = next(&mut rest)? {
            match tag {
                1 => self.series(field)?,
                4 | 5 => return Err(UnsupportedProtocol::Version.into()),
                _ => {}
            }
        }
        Ok(())
    }

    fn two(&mut self, bytes: &'a [u8]) -> Result<(), ReadError> {
        let mut symbols = Vec::new();
        let mut rest = bytes;
        while let Some((tag, field)) = next(&mut rest)? {
            match tag {
                1..=3 => return Err(UnsupportedProtocol::Version.into()),
                4 if symbols.len() == SYMBOLS_MAX => return Err(ReadError::Much("symbols")),
                4 => symbols.push(field),
                _ => {}
            }
        }

        self.format = Format::Two(symbols);
        rest = bytes;

        while let Some((tag, field)) = next(&mut rest)? {
            if tag == 5 {
                self.series(field)?;
            }
        }
        Ok(())
    }

    /// Adds one series to the batch, or counts its samples as rejected.
    fn series(&mut self, message: &'a [u8]) -> Result<(), ReadError> {
        self.series += 1;
        if self.series > SERIES_MAX {
            return Err(ReadError::Much("series"));
        }

        let scanned = self.format.scan(message, &mut self.batch, &mut self.label_bytes, BYTES_MAX);
        let (key, histograms) = match scanned {
            Ok(scanned) => scanned,
            Err(SeriesError::Expansion) => return Err(ReadError::Much("bytes of labels")),
            Err(error) => {
                self.batch.discard_series();
                let mut rest = message;
                // Samples are field 2 in both versions.
                let fields = std::iter::from_fn(|| next(&mut rest).ok()?);
                let samples = fields.filter(|(tag, _)| *tag == 2).count();
                self.refused.refuse(Refusal::Labels, samples.max(1) as u64, || error.to_string());
                return Ok(());
            }
        };

        self.batch.finish_series(key);
        self.waiting.push(message);

        if self.batch.sample_count() >= TOGETHER || self.waiting.len() >= TOGETHER {
            self.flush();
        }

        if histograms > 0 { self.histograms(message, histograms) } else { Ok(()) }
    }

    /// Stores the native histograms of one series as classic ones.
    fn histograms(&mut self, message: &'a [u8], count: u64) -> Result<(), ReadError> {
        self.histograms += count;
        if self.histograms > HISTOGRAMS_MAX {
            return Err(ReadError::Much("native histograms"));
        }

        let native = match self.format.spec(message) {
            Ok(spec) => spec,
            Err(why) => {
                self.refused.refuse(Refusal::Labels, count, || why);
                return Ok(());
            }
        };

        for bytes in self.format.histograms(message) {
            match ClassicHistogram::decode(&native, bytes) {
                Ok(classic) => {
                    let outcome = (self.take)(Content::Histogram, &classic.batch(), &|at| classic.spec(at));
                    self.written.histograms += u64::from(outcome.refused.is_empty());
                    self.taken.join(outcome);
                }
                Err(error) => {
                    let why = || format!("{}: invalid native histogram: {error}", shown(&native.metric.name));
                    self.refused.refuse(Refusal::Histogram, 1, why);
                }
            }
        }
        Ok(())
    }

    fn flush(&mut self) {
        if !self.waiting.is_empty() {
            let decode = |at: usize| self.format.spec(self.waiting.get(at).copied().unwrap_or_default());
            let outcome = (self.take)(Content::Floats, &self.batch, &decode);
            self.written.samples += outcome.kept;
            self.taken.join(outcome);
            self.waiting.clear();
            self.batch.clear();
        }
    }
}

/// Returns the tag and bytes of the next length-delimited field.
pub(crate) fn next<'a>(rest: &mut &'a [u8]) -> Result<Option<(u32, &'a [u8])>, ReadError> {
    while !rest.is_empty() {
        let (tag, kind) = decode_key(rest)?;
        if kind != WireType::LengthDelimited {
            skip_field(kind, tag, rest, DecodeContext::default())?;
            continue;
        }
        let length = usize::try_from(decode_varint(rest)?).map_err(|_| ReadError::Short)?;
        let (field, after) = rest.split_at_checked(length).ok_or(ReadError::Short)?;
        *rest = after;
        return Ok(Some((tag, field)));
    }
    Ok(None)
}
