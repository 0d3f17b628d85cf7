//! Runs of samples, the unit in which unframed samples are checked, logged and buffered, and their WAL encoding.
//!
//! ```text
//!   record   length of the headers │ header of each run │ samples of each run, as in a sample buffer
//!   header   change of the series ID │ change of the first time │ sample count │ length of the samples
//! ```
//!
//! Times are relative to the window of the WAL file. A record depends on no other, so corruption loses only itself.

use super::WINDOW;
use crate::block::chunk::TICK_NS;
use crate::head::sample_buffer::{Point, SampleBuffer, decode};
use crate::wal::record::write::{put_bytes, put_numbers};
use crate::wal::record::{Reader, RecordError};
use crate::window::Span;
use crate::{SeriesId, UnframedSample};
use quorate_common::cell::varint::{unzigzag, zigzag};
use quorate_common::compress::{pack, unpack};
use std::ops::Range;

/// Samples per record.
pub(crate) const RECORD_MAX: usize = 16_384;
/// Upper bound on a record's size: no sample takes 48 bytes, even with its own header.
const RECORD_BYTES_MAX: usize = 48 * RECORD_MAX;
/// Smaller records are not worth compressing.
const COMPRESSED_BYTES_MIN: usize = 512;
/// Enough for the header of most runs, and for a single sample.
const USUAL_BYTES: usize = 8;
const WINDOW_MS: i64 = 3_600_000;

/// Consecutive samples of one series in one window, with ascending times.
#[derive(Clone, Debug)]
pub(crate) struct Run {
    /// The window.
    pub span: Span,
    /// The series.
    pub id: SeriesId,
    /// Its positions in the input.
    pub range: Range<usize>,
}

/// Samples split into runs.
#[derive(Debug, Default)]
pub(crate) struct Runs {
    /// The runs, by window and then in input order.
    pub runs: Vec<Run>,
    points: Vec<Point>,
}

impl Runs {
    /// Splits samples wherever the series or window changes or time does not advance.
    pub(crate) fn of(samples: &[UnframedSample]) -> Runs {
        let mut runs = Vec::with_capacity(samples.len().min(RECORD_MAX));
        let mut points = Vec::with_capacity(samples.len());
        let mut rest = samples;
        while let Some(first) = rest.first() {
            let span = Span::of(WINDOW, first.sample.at);
            let begin = points.len();
            let start_ms = span.start().0.div_euclid(TICK_NS);
            let mut before = -1;
            for UnframedSample { id, sample } in rest.iter().take(RECORD_MAX) {
                let time = sample.at.0.div_euclid(TICK_NS) - start_ms;
                if (*id != first.id || time <= before || time >= WINDOW_MS) && before >= 0 {
                    break;
                }
                points.push((time as u32, sample.value));
                before = time;
            }

            runs.push(Run { span, id: first.id, range: begin..points.len() });
            rest = samples.get(points.len()..).unwrap_or_default();
        }

        runs.sort_by_key(|run| run.span);
        Runs { runs, points }
    }

    /// The samples of a run.
    pub(crate) fn points(&self, run: &Run) -> &[Point] {
        self.points.get(run.range.clone()).unwrap_or_default()
    }

    /// Groups the runs into records, each within one window.
    pub(crate) fn records(&self) -> impl Iterator<Item = &[Run]> {
        let mut rest = self.runs.as_slice();
        std::iter::from_fn(move || {
            let span = rest.first()?.span;
            let mut samples = 0;
            let fits = |run: &&Run| {
                samples += run.range.len();
                run.span == span && samples <= RECORD_MAX
            };
            let count = rest.iter().take_while(fits).count();
            rest.split_off(..count)
        })
    }

    /// Encodes some of the runs.
    pub(crate) fn encode(&self, runs: &[Run]) -> EncodedRuns {
        let [mut headers, mut samples] = [(); 2].map(|()| Vec::with_capacity(USUAL_BYTES * runs.len()));
        let mut buffer = SampleBuffer::default();
        let mut id_before = 0;
        let mut first_before = 0;
        for run in runs {
            let points = self.points(run);
            let first = points.first().map_or(0, |(time, _)| *time);
            buffer.clear();

            for (time, value) in points {
                buffer.push(time - first, *value);
            }

            let id = i64::from(run.id.0);
            let first = i64::from(first);
            let encoded = buffer.encoded();
            let count = points.len() as u64;
            let length = encoded.len() as u64;
            put_numbers(&mut headers, [zigzag(id - id_before), zigzag(first - first_before), count, length]);
            samples.extend_from_slice(encoded);
            id_before = id;
            first_before = first;
        }

        let mut bytes = Vec::with_capacity(headers.len() + samples.len() + 4);
        put_bytes(&mut bytes, &headers);
        bytes.extend_from_slice(&samples);
        EncodedRuns { bytes, compressed: None }
    }
}

/// The samples of one WAL record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EncodedRuns {
    bytes: Vec<u8>,
    /// What is written in place of `bytes`.
    compressed: Option<Vec<u8>>,
}

impl EncodedRuns {
    /// Encodes samples of one window.
    pub(crate) fn of(samples: &[UnframedSample]) -> EncodedRuns {
        let runs = Runs::of(samples);
        runs.encode(&runs.runs)
    }

    /// Compresses the record if that makes it smaller.
    pub(crate) fn compress(&mut self) {
        if self.bytes.len() >= COMPRESSED_BYTES_MIN {
            self.compressed = pack(&self.bytes).ok().filter(|packed| packed.len() < self.bytes.len());
        }
    }

    /// Appends the record's payload.
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        out.push(u8::from(self.compressed.is_some()));
        put_bytes(out, self.compressed.as_ref().unwrap_or(&self.bytes));
    }

    /// Reads and validates what [`EncodedRuns::write`] wrote.
    ///
    /// # Errors
    /// [`RecordError`].
    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<EncodedRuns, RecordError> {
        let runs = match (reader.number()?, reader.bytes()?) {
            (0, bytes) => EncodedRuns { bytes: bytes.to_vec(), compressed: None },
            (1, packed) => {
                let bytes = unpack(packed, RECORD_BYTES_MAX).map_err(|_| RecordError::Range("a sample"))?;
                EncodedRuns { bytes, compressed: Some(packed.to_vec()) }
            }
            _ => return Err(RecordError::Range("a flag")),
        };
        runs.each(|_, _| {})?;
        Ok(runs)
    }

    /// Calls `visit` with each run.
    ///
    /// # Errors
    /// The record is malformed, which [`EncodedRuns::read`] has ruled out.
    pub(crate) fn each(&self, mut visit: impl FnMut(SeriesId, &[Point])) -> Result<(), RecordError> {
        let mut samples = Reader(&self.bytes);
        let mut headers = Reader(samples.bytes()?);
        let mut id = 0_i64;
        let mut first = 0_i64;
        let mut left = RECORD_MAX;
        let mut times = Vec::new();
        let mut values = Vec::new();
        let mut points = Vec::new();
        while !headers.0.is_empty() {
            id = id.wrapping_add(unzigzag(headers.number()?));
            first = first.wrapping_add(unzigzag(headers.number()?));
            let count = headers.small("a number of samples")? as usize;
            left = left.checked_sub(count).ok_or(RecordError::Range("a number of samples"))?;

            let encoded = samples.0.split_off(..headers.small("a length")? as usize);
            times.clear();
            values.clear();
            decode(encoded.ok_or(RecordError::Short)?, count, first, &mut times, &mut values)
                .ok_or(RecordError::Range("a sample"))?;

            let is_inside = |time: Option<&i64>| time.is_some_and(|time| (0..WINDOW_MS).contains(time));
            if !(is_inside(times.first()) && is_inside(times.last()) && times.is_sorted_by(|a, b| a < b)) {
                return Err(RecordError::Range("a time"));
            }

            points.clear();
            points.extend(times.iter().zip(&values).map(|(time, value)| (*time as u32, *value)));
            visit(SeriesId(u32::try_from(id).map_err(|_| RecordError::Range("a series"))?), &points);
        }

        if samples.0.is_empty() { Ok(()) } else { Err(RecordError::Long) }
    }
}
