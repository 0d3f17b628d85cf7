//! Encodes Prometheus remote write requests, independently of the product's encoder.

use prost::Message;
use prost::encoding::{encode_varint, encoded_len_varint};

/// Protobuf tags of a request's `timeseries` field and a time series' `samples` field.
const TIMESERIES: u8 = 0x0a;
const SAMPLES: u8 = 0x12;
/// Protobuf tags of a sample's fields.
const VALUE: u8 = 0x09;
const TIMESTAMP: u8 = 0x10;

#[derive(Clone, PartialEq, Message)]
struct Label {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    value: String,
}

/// A time series before it has samples.
#[derive(Clone, PartialEq, Message)]
struct Named {
    #[prost(message, repeated, tag = "1")]
    labels: Vec<Label>,
}

/// Appends a time series to a request: its encoded labels, and samples as milliseconds and value.
pub fn put_series(body: &mut Vec<u8>, labels: &[u8], samples: impl Iterator<Item = (i64, f64)> + Clone) {
    // Like every protobuf encoder, this omits a value of zero.
    let length = |(at_ms, value): (i64, f64)| {
        1 + encoded_len_varint(at_ms.cast_unsigned()) + if value.to_bits() == 0 { 0 } else { 9 }
    };
    body.push(TIMESERIES);
    encode_varint(
        (labels.len() + samples.clone().map(|sample| 2 + length(sample)).sum::<usize>()) as u64,
        body,
    );
    body.extend_from_slice(labels);
    for (at_ms, value) in samples {
        body.extend_from_slice(&[SAMPLES, length((at_ms, value)) as u8]);
        if value.to_bits() != 0 {
            body.push(VALUE);
            body.extend_from_slice(&value.to_le_bytes());
        }
        body.push(TIMESTAMP);
        encode_varint(at_ms.cast_unsigned(), body);
    }
}

/// Encodes the labels of a time series, sorted by name.
pub fn encode_labels<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<u8> {
    let label = |(name, value): (&str, &str)| Label { name: name.to_owned(), value: value.to_owned() };
    let mut labels: Vec<Label> = pairs.map(label).collect();
    labels.sort_by(|a, b| a.name.cmp(&b.name));
    Named { labels }.encode_to_vec()
}

/// Compresses a request with snappy.
pub fn compress(body: &[u8]) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(body).unwrap()
}
