//! An API client for Prometheus and the aggregator.

use prost::Message;
use quorate_promql::SourceSeries;
use serde_json::Value;
use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};

/// Samples are sent in time slices, because those an hour older than the newest are rejected.
const SLICE_MS: i64 = 600_000;

#[derive(Clone, PartialEq, Message)]
struct Label {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    value: String,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct Sample {
    /// As bits, because protobuf would omit a negative zero.
    #[prost(fixed64, tag = "1")]
    value: u64,
    #[prost(int64, tag = "2")]
    timestamp_ms: i64,
}

#[derive(Clone, PartialEq, Message)]
struct TimeSeries {
    #[prost(message, repeated, tag = "1")]
    labels: Vec<Label>,
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Sample>,
}

#[derive(Clone, PartialEq, Message)]
struct WriteRequest {
    #[prost(message, repeated, tag = "1")]
    timeseries: Vec<TimeSeries>,
}

/// A connection to a server with the Prometheus API.
pub struct Client {
    stream: BufReader<TcpStream>,
    headers: String,
}

impl Client {
    /// Connects, and sends these series by remote write.
    pub fn with(address: SocketAddr, token: &str, series: &[SourceSeries]) -> Client {
        let stream = BufReader::new(TcpStream::connect(address).unwrap());
        let mut client =
            Client { stream, headers: format!("Host: {address}\r\nAuthorization: Bearer {token}") };
        let first = series.iter().filter_map(|(_, samples)| samples.first()).map(|it| it.at_ms).min();
        let last = series.iter().filter_map(|(_, samples)| samples.last()).map(|it| it.at_ms).max();
        for from_ms in (first.unwrap()..=last.unwrap()).step_by(SLICE_MS as usize) {
            client.write(series, from_ms);
        }
        client
    }

    fn write(&mut self, series: &[SourceSeries], from_ms: i64) {
        let slice = from_ms..from_ms + SLICE_MS;
        let one = |(labels, samples): &SourceSeries| TimeSeries {
            labels: labels
                .iter()
                .map(|(name, value)| Label { name: name.into(), value: value.into() })
                .collect(),
            samples: samples
                .iter()
                .filter(|sample| slice.contains(&sample.at_ms))
                .map(|sample| Sample { value: sample.value.to_bits(), timestamp_ms: sample.at_ms })
                .collect(),
        };
        let timeseries = series.iter().map(one).filter(|one| !one.samples.is_empty()).collect();
        let body = WriteRequest { timeseries }.encode_to_vec();
        let packed = snap::raw::Encoder::new().compress_vec(&body).unwrap();
        let kind = "application/x-protobuf\r\nContent-Encoding: snappy";
        let (status, text) = self.post("/api/v1/write", kind, &packed);
        assert_eq!(status / 100, 2, "{text}");
    }

    /// Sends a query and returns the JSON response.
    pub fn ask(&mut self, path: &str, parameters: &[(&str, &str)]) -> Value {
        let mut form = String::new();
        for (name, value) in parameters {
            write!(form, "&{name}=").unwrap();
            value.bytes().for_each(|byte| write!(form, "%{byte:02x}").unwrap());
        }
        let (_, text) = self.post(path, "application/x-www-form-urlencoded", form.as_bytes());
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"))
    }

    fn post(&mut self, path: &str, kind: &str, body: &[u8]) -> (u16, String) {
        let head = format!(
            "POST {path} HTTP/1.1\r\n{}\r\nContent-Type: {kind}\r\nContent-Length: {}\r\n\r\n",
            self.headers,
            body.len()
        );
        self.stream.get_mut().write_all(&[head.as_bytes(), body].concat()).unwrap();
        answer(&mut self.stream)
    }
}

/// Status and body of an answer.
fn answer(stream: &mut BufReader<TcpStream>) -> (u16, String) {
    let mut line = String::new();
    let mut next = |stream: &mut BufReader<TcpStream>| {
        line.clear();
        stream.read_line(&mut line).unwrap();
        line.trim().to_ascii_lowercase()
    };
    let status = next(stream).split(' ').nth(1).and_then(|word| word.parse().ok()).unwrap();
    let (mut length, mut is_chunked) = (0, false);
    loop {
        let head = next(stream);
        if head.is_empty() {
            break;
        }
        length = head.strip_prefix("content-length: ").map_or(length, |bytes| bytes.parse().unwrap());
        is_chunked |= head == "transfer-encoding: chunked";
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).unwrap();
    while is_chunked {
        let length = usize::from_str_radix(&next(stream), 16).unwrap();
        let mut chunk = vec![0; length + 2];
        stream.read_exact(&mut chunk).unwrap();
        body.extend_from_slice(&chunk[..length]);
        is_chunked = length > 0;
    }
    (status, String::from_utf8(body).unwrap())
}
