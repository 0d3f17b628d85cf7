//! Encodes lines as Loki's `PushRequest`: protobuf, compressed with Snappy. Versions of Loki without structured metadata
//! ignore that field.

use bytes::Bytes;
use prost::Message;
use quorate_common::model::label::Labels;
use quorate_logs::{Entry, LEVEL_LABEL, Level};
use std::collections::BTreeMap;

const SECOND_NS: i64 = 1_000_000_000;
/// Structured metadata: the number of equal lines before this one, unless it is 0.
pub(super) const REPEAT: &str = "quorate_repeat";
/// Structured metadata: the names of the stream's own labels as JSON, if Loki's labels would be read back as others.
pub(super) const LABEL_NAMES: &str = "quorate_labels";
/// A label of the streams that have their own value for an external label, by which they can still be found.
pub(super) const ORIGIN: &str = "quorate_origin";
/// Loki adds this label to a stream that lacks it, which here is normally only the gap stream.
pub(super) const SERVICE_NAME: &str = "service_name";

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

/// An entry, the index of its stream, and the number of equal entries before it.
pub(crate) struct ExportedLine<'a> {
    pub stream: usize,
    pub entry: Entry<'a>,
    pub repeat: u32,
}

/// Builds request bodies.
pub(crate) struct Encoder {
    pub external_labels: BTreeMap<String, String>,
    /// Whether entries carry their level and structured metadata.
    pub has_metadata: bool,
    /// Whether the lines are read back after a takeover.
    pub is_read_back: bool,
}

impl Encoder {
    /// Encodes entries that are sorted by their index into `streams`.
    pub(crate) fn encode(&self, streams: &[Labels], entries: &[ExportedLine<'_>]) -> Bytes {
        let stream = |run: &[ExportedLine<'_>]| {
            let own = streams.get(run.first()?.stream)?;
            let names = self.label_names(own);
            let entries = run.iter().map(|line| self.entry(line, names.as_deref())).collect();
            Some(Stream { labels: self.labels(own), entries })
        };
        let streams = entries.chunk_by(|one, next| one.stream == next.stream).filter_map(stream).collect();
        // Only an input of several gigabytes fails.
        snap::raw::Encoder::new()
            .compress_vec(&PushRequest { streams }.encode_to_vec())
            .unwrap_or_default()
            .into()
    }

    /// JSON's escapes are valid in Loki's quoted values.
    fn labels(&self, own: &Labels) -> String {
        let mut all = self.external_labels.clone();
        all.extend(own.iter().map(|(name, value)| (classic_name(name), value.to_owned())));
        if self.is_read_back && self.external_labels.iter().any(|(name, value)| all.get(name) != Some(value))
        {
            all.insert(ORIGIN.to_owned(), origin(&self.external_labels));
        }
        let pairs = all.into_iter().map(|(name, value)| format!("{name}={}", serde_json::Value::from(value)));
        format!("{{{}}}", pairs.collect::<Vec<_>>().join(", "))
    }

    /// The value of [`LABEL_NAMES`], if the stream needs it.
    fn label_names(&self, own: &Labels) -> Option<String> {
        let names = || own.iter().map(|(name, _)| name);
        let is_ambiguous = |name: &str| {
            is_added(name) || self.external_labels.contains_key(name) || classic_name(name) != name
        };
        (self.is_read_back && (own.get(SERVICE_NAME).is_none() || names().any(is_ambiguous)))
            .then(|| names().collect::<serde_json::Value>().to_string())
    }

    fn entry(
        &self,
        ExportedLine { entry, repeat, .. }: &ExportedLine<'_>,
        names: Option<&str>,
    ) -> StreamEntry {
        // Loki detects a level of its own for a line without one.
        let level =
            (self.is_read_back || entry.level != Level::Unknown).then(|| (LEVEL_LABEL, entry.level.name()));
        let number = (*repeat > 0).then(|| repeat.to_string());
        let added = [
            level,
            number.as_deref().map(|number| (REPEAT, number)),
            names.map(|names| (LABEL_NAMES, names)),
        ];
        let mut structured_metadata = Vec::new();
        if self.has_metadata {
            for (name, value) in entry.metadata.iter().chain(added.into_iter().flatten()) {
                structured_metadata.push(Pair { name: name.into(), value: value.into() });
            }
        }

        // Without metadata, only the time can tell equal lines apart.
        let at_ns = entry.at_ns.saturating_add(if self.has_metadata { 0 } else { i64::from(*repeat) });
        StreamEntry {
            timestamp: Timestamp { seconds: at_ns.div_euclid(SECOND_NS), nanos: at_ns.rem_euclid(SECOND_NS) },
            line: entry.line.to_owned(),
            structured_metadata,
        }
    }
}

/// Loki accepts only classic label names.
pub(super) fn classic_name(name: &str) -> String {
    let prefix = if name.starts_with(|first: char| first.is_ascii_digit()) { "key_" } else { "" };
    prefix.to_owned() + &name.replace(|c: char| !c.is_ascii_alphanumeric(), "_")
}

/// Whether the export or Loki may add a label of this name to a stream, besides the external labels and
/// [`SERVICE_NAME`].
pub(super) fn is_added(name: &str) -> bool {
    [ORIGIN, "__stream_shard__", "__time_shard__"].contains(&name)
}

/// The value of [`ORIGIN`]; empty without external labels.
pub(super) fn origin(external: &BTreeMap<String, String>) -> String {
    let present = external.iter().filter(|(_, value)| !value.is_empty());
    present.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_valid_in_loki_and_own_ones_win() {
        let external_labels =
            [("job", "other"), ("site", "eu")].map(|(name, value)| (name.into(), value.into())).into();
        let own = Labels::new([("job", "a\"\n"), ("k8s.pod", "é"), ("1st", "x")]).unwrap();
        let mut encoder = Encoder { external_labels, has_metadata: true, is_read_back: false };
        assert_eq!(encoder.labels(&own), r#"{job="a\"\n", k8s_pod="é", key_1st="x", site="eu"}"#);
        encoder.is_read_back = true;
        assert!(encoder.labels(&own).ends_with(r#"quorate_origin="job=other,site=eu", site="eu"}"#));
        assert_eq!(encoder.labels(&Labels::default()), r#"{job="other", site="eu"}"#);
    }
}
