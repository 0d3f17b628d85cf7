//! The samples of one request, and their encoding as a snappy-compressed `prometheus.WriteRequest`.
//!
//! The protobuf is written directly, since building messages would allocate two strings for every label.

use bytes::Bytes;
use prost::encoding::{encode_varint, encoded_len_varint};
use quorate_query::tsdb_source::plain;
use quorate_tsdb::Sample;
use std::borrow::Cow;
use std::ops::Range;

/// Both limits are well below those of VictoriaMetrics and Mimir.
const SAMPLES_MAX: usize = 10_000;
const LABEL_BYTES_MAX: usize = 2 << 20;
/// Protobuf keys: the field number and the wire type.
const BYTES_1: u8 = 1 << 3 | 2;
const BYTES_2: u8 = 2 << 3 | 2;
const DOUBLE_1: u8 = 1 << 3 | 1;
const VARINT_2: u8 = 2 << 3;

/// A label name and its value.
pub(super) type Label<'a> = (Cow<'a, str>, &'a str);

#[derive(Debug, Default)]
pub(super) struct Batch {
    /// The encoded labels of all series.
    labels: Vec<u8>,
    samples: Vec<Sample>,
    /// Each series' part of `labels` and of `samples`.
    series: Vec<(Range<usize>, Range<usize>)>,
}

/// One series of a batch.
pub(super) struct Series<'a> {
    /// Encoded.
    pub labels: &'a [u8],
    pub samples: &'a [Sample],
}

impl Series<'_> {
    /// The times of its first and last sample.
    pub(super) fn span_ms(&self) -> (i64, i64) {
        let ms = |sample: Option<&Sample>| sample.map_or(0, |sample| sample.at.as_millis());
        (ms(self.samples.first()), ms(self.samples.last()))
    }
}

/// Sorts labels, and removes empty ones. Of two labels with one name the first wins, as in queries.
pub(super) fn normalize(labels: &mut Vec<Label<'_>>) {
    labels.retain(|(_, value)| !value.is_empty());
    labels.sort_by(|left, right| left.0.cmp(&right.0));
    labels.dedup_by(|left, right| left.0 == right.0);
}

impl Batch {
    /// Adds a series with normalised labels, whose samples are in time order.
    pub(crate) fn push(&mut self, labels: &[Label<'_>], samples: impl Iterator<Item = Sample>) {
        let first_label = self.labels.len();
        let first_sample = self.samples.len();
        for (name, value) in labels {
            put_header(&mut self.labels, BYTES_1, field_len(name.len()) + field_len(value.len()));
            for (key, text) in [(BYTES_1, &**name), (BYTES_2, *value)] {
                put_header(&mut self.labels, key, text.len());
                self.labels.extend_from_slice(text.as_bytes());
            }
        }
        self.samples.extend(samples);
        self.series.push((first_label..self.labels.len(), first_sample..self.samples.len()));
    }

    /// Adds a series of another batch.
    pub(super) fn push_encoded(&mut self, series: &Series<'_>) {
        let first_label = self.labels.len();
        let first_sample = self.samples.len();
        self.labels.extend_from_slice(series.labels);
        self.samples.extend_from_slice(series.samples);
        self.series.push((first_label..self.labels.len(), first_sample..self.samples.len()));
    }

    /// The whole series to which some samples belong.
    pub(super) fn series<'a>(&'a self, part: &Range<usize>) -> impl Iterator<Item = Series<'a>> + use<'a> {
        self.series_of(part).iter().map(|(labels, samples)| Series {
            labels: &self.labels[labels.clone()],
            samples: &self.samples[samples.clone()],
        })
    }

    /// The number of samples.
    pub(crate) fn len(&self) -> usize {
        self.samples.len()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.samples.len() >= SAMPLES_MAX || self.labels.len() >= LABEL_BYTES_MAX
    }

    /// Where to halve some samples: between two series if they belong to several, otherwise `None`.
    pub(crate) fn series_boundary(&self, part: &Range<usize>) -> Option<usize> {
        let series = self.series_of(part);
        if series.len() > 1 { series.get(series.len() / 2).map(|(_, samples)| samples.start) } else { None }
    }

    /// The request body for some of the samples.
    pub(crate) fn encode(&self, part: &Range<usize>) -> Bytes {
        let mut message = Vec::new();
        let mut encoded = Vec::new();
        for (labels, own) in self.series_of(part) {
            encoded.clear();
            for sample in &self.samples[own.start.max(part.start)..own.end.min(part.end)] {
                let at_ms = sample.at.as_millis().cast_unsigned();
                put_header(&mut encoded, BYTES_2, 10 + encoded_len_varint(at_ms));
                encoded.push(DOUBLE_1);
                encoded.extend_from_slice(&plain(sample.value).to_le_bytes());
                encoded.push(VARINT_2);
                encode_varint(at_ms, &mut encoded);
            }
            put_header(&mut message, BYTES_1, labels.len() + encoded.len());
            message.extend_from_slice(&self.labels[labels.clone()]);
            message.extend_from_slice(&encoded);
        }

        // Compression fails only above 4 GiB.
        snap::raw::Encoder::new().compress_vec(&message).unwrap_or_default().into()
    }

    fn series_of(&self, part: &Range<usize>) -> &[(Range<usize>, Range<usize>)] {
        let first = self.series.partition_point(|(_, own)| own.end <= part.start);
        &self.series[first..self.series.partition_point(|(_, own)| own.start < part.end).max(first)]
    }
}

fn put_header(out: &mut Vec<u8>, key: u8, length: usize) {
    out.push(key);
    encode_varint(length as u64, out);
}

fn field_len(length: usize) -> usize {
    1 + encoded_len_varint(length as u64) + length
}
