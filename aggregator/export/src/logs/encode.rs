//! Encodes lines as Loki's `PushRequest`: protobuf, compressed with Snappy. Versions of Loki without structured metadata
//! ignore that field.

use bytes::Bytes;
use prost::Message;
use quorate_common::model::label::Labels;
use quorate_logs::{Entry, LEVEL_LABEL, Level};
use std::collections::BTreeMap;

const SECOND_NS: i64 = 1_000_000_000;

#[derive(Message)]
struct PushRequest {
    #[prost(message, repeated, tag = "1")]
    streams: Vec<Stream>,
}

#[derive(Message)]
struct Stream {
    #[prost(string, tag = "1")]
    labels: String,
    #[prost(message, repeated, tag = "2")]
    entries: Vec<StreamEntry>,
}

#[derive(Message)]
struct StreamEntry {
    #[prost(message, required, tag = "1")]
    timestamp: Timestamp,
    #[prost(string, tag = "2")]
    line: String,
    #[prost(message, repeated, tag = "3")]
    structured_metadata: Vec<Pair>,
}

#[derive(Message)]
struct Timestamp {
    #[prost(int64, tag = "1")]
    seconds: i64,
    #[prost(int64, tag = "2")]
    nanos: i64,
}

#[derive(Message)]
struct Pair {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    value: String,
}

/// Builds request bodies.
pub(crate) struct Encoder {
    pub external_labels: BTreeMap<String, String>,
    /// Whether entries carry their level and structured metadata.
    pub has_metadata: bool,
}

impl Encoder {
    /// Encodes entries that are sorted by their index into `streams`.
    pub(crate) fn encode(&self, streams: &[Labels], entries: &[(usize, Entry<'_>)]) -> Bytes {
        let stream = |run: &[(usize, Entry<'_>)]| {
            let labels = self.labels(streams.get(run.first()?.0)?);
            Some(Stream { labels, entries: run.iter().map(|(_, entry)| self.entry(entry)).collect() })
        };
        let streams = entries.chunk_by(|one, next| one.0 == next.0).filter_map(stream).collect();
        // Only an input of several gigabytes fails.
        snap::raw::Encoder::new()
            .compress_vec(&PushRequest { streams }.encode_to_vec())
            .unwrap_or_default()
            .into()
    }

    /// Loki accepts only classic label names. JSON's escapes are valid in its quoted values.
    fn labels(&self, own: &Labels) -> String {
        let mut all = self.external_labels.clone();
        for (name, value) in own.iter() {
            let prefix = if name.starts_with(|first: char| first.is_ascii_digit()) { "key_" } else { "" };
            all.insert(
                prefix.to_owned() + &name.replace(|c: char| !c.is_ascii_alphanumeric(), "_"),
                value.to_owned(),
            );
        }
        let pairs = all.into_iter().map(|(name, value)| format!("{name}={}", serde_json::Value::from(value)));
        format!("{{{}}}", pairs.collect::<Vec<_>>().join(", "))
    }

    fn entry(&self, entry: &Entry<'_>) -> StreamEntry {
        let level = (entry.level != Level::Unknown).then(|| (LEVEL_LABEL, entry.level.name()));
        let metadata = entry.metadata.iter().chain(level).filter(|_| self.has_metadata);
        StreamEntry {
            timestamp: Timestamp {
                seconds: entry.at_ns.div_euclid(SECOND_NS),
                nanos: entry.at_ns.rem_euclid(SECOND_NS),
            },
            line: entry.line.to_owned(),
            structured_metadata: metadata
                .map(|(name, value)| Pair { name: name.into(), value: value.into() })
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_valid_in_loki_and_own_ones_win() {
        let external_labels =
            [("job", "other"), ("site", "eu")].map(|(name, value)| (name.into(), value.into())).into();
        let own = Labels::new([("job", "a\"\n"), ("k8s.pod", "é"), ("1st", "x")]).unwrap();
        let text = Encoder { external_labels, has_metadata: true }.labels(&own);
        assert_eq!(text, r#"{job="a\"\n", k8s_pod="é", key_1st="x", site="eu"}"#);
    }
}
