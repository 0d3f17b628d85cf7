//! An API client for Prometheus and the aggregator.

use quorate_promql::SourceSeries;
use quorate_tests::connection::Connection;
use quorate_tests::http::form;
use quorate_tests::remote_write::{compress, encode_labels, put_series};
use serde_json::Value;
use std::net::SocketAddr;

/// Samples are sent in time slices, because those an hour older than the newest are rejected.
const SLICE_MS: i64 = 600_000;

/// A connection to a server with the Prometheus API.
pub struct Client(Connection);

impl Client {
    /// Connects, and sends these series by remote write.
    pub fn with(address: SocketAddr, token: &str, series: &[SourceSeries]) -> Client {
        let mut client = Client(Connection::open(address, token).unwrap());
        let first = series.iter().filter_map(|(_, samples)| samples.first()).map(|it| it.at_ms).min();
        let last = series.iter().filter_map(|(_, samples)| samples.last()).map(|it| it.at_ms).max();
        for from_ms in (first.unwrap()..=last.unwrap()).step_by(SLICE_MS as usize) {
            client.write(series, from_ms);
        }
        client
    }

    fn write(&mut self, series: &[SourceSeries], from_ms: i64) {
        let slice = from_ms..from_ms + SLICE_MS;
        let mut body = Vec::new();
        for (labels, samples) in series {
            let samples =
                samples.iter().filter(|it| slice.contains(&it.at_ms)).map(|it| (it.at_ms, it.value));
            if samples.clone().next().is_some() {
                put_series(&mut body, &encode_labels(labels.iter()), samples);
            }
        }
        self.0.remote_write(&compress(&body)).unwrap();
    }

    /// Sends a query and returns the JSON response.
    pub fn ask(&mut self, path: &str, parameters: &[(&str, &str)]) -> Value {
        let kind = "Content-Type: application/x-www-form-urlencoded\r\n";
        let (_, body) = self.0.post(path, kind, form(parameters).as_bytes()).unwrap();
        serde_json::from_slice(&body)
            .unwrap_or_else(|error| panic!("{error}: {}", String::from_utf8_lossy(&body)))
    }
}
