//! OTLP logs: translates an export request into entries. A record that cannot be decoded is rejected alone, and reported
//! as a partial success.
//!
//! The service and the configured resource attributes name the stream. Other attributes are structured metadata.

use super::Encoding;
use super::message::{self, AnyValue, KeyValue, PartialSuccess, Resource, Scope, number};
use super::wire::{Encoded, Field, WireError};
use quorate_common::model::label::Labels;
use quorate_logs::{Batch, Entry, Metadata, level_of_field, level_of_severity_number};
use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;

const RESOURCE_LOGS: Field = (1, "resource_logs");
const SCOPE_LOGS: Field = (2, "scope_logs");
const LOG_RECORDS: Field = (2, "log_records");
/// Each record repeats the attributes of its resource, so entries can be far larger than their request.
const BATCH_BYTES_MAX: usize = 32 << 20;
const LABEL_BYTES_MAX: usize = 1024;
const SEVERITIES: [&str; 6] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];

#[derive(prost::Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct LogRecord {
    #[prost(fixed64, tag = "1")]
    #[serde(alias = "time_unix_nano", deserialize_with = "number")]
    time_unix_nano: u64,
    #[prost(fixed64, tag = "11")]
    #[serde(alias = "observed_time_unix_nano", deserialize_with = "number")]
    observed_time_unix_nano: u64,
    #[prost(int32, tag = "2")]
    #[serde(alias = "severity_number", deserialize_with = "severity")]
    severity_number: i32,
    #[prost(string, optional, tag = "3")]
    #[serde(alias = "severity_text")]
    severity_text: Option<String>,
    #[prost(message, optional, boxed, tag = "5")]
    body: Option<Box<AnyValue>>,
    #[prost(message, repeated, tag = "6")]
    attributes: Vec<KeyValue>,
    #[prost(bytes = "vec", tag = "9")]
    #[serde(alias = "trace_id", deserialize_with = "id")]
    trace_id: Vec<u8>,
    #[prost(bytes = "vec", tag = "10")]
    #[serde(alias = "span_id", deserialize_with = "id")]
    span_id: Vec<u8>,
    #[prost(string, optional, tag = "12")]
    #[serde(alias = "event_name")]
    event_name: Option<String>,
}

/// Translates a request without a running agent, for tests and fuzzing. Returns the entries, and the message of the
/// partial success.
///
/// # Errors
/// The body is not an export request.
pub fn translate_logs_alone(body: &[u8], encoding: Encoding) -> Result<(Batch, String), String> {
    let (batch, partial) = translate(body, encoding, Vec::new()).map_err(|error| error.to_string())?;
    Ok((batch, partial.map(|partial| partial.error_message).unwrap_or_default()))
}

pub(crate) fn translate(
    body: &[u8],
    encoding: Encoding,
    label_attributes: Vec<String>,
) -> Result<(Batch, Option<PartialSuccess>), WireError> {
    let mut export = Export { label_attributes, ..Export::default() };
    Encoded::request(body, encoding)?.each(&[RESOURCE_LOGS], &mut |_, resource| {
        if let Err(error) = export.resource(resource) {
            export.reject(&error);
        }
    })?;
    Ok((export.batch, export.rejected))
}

#[derive(Default)]
struct Export {
    label_attributes: Vec<String>,
    batch: Batch,
    rejected: Option<PartialSuccess>,
}

impl Export {
    fn resource(&mut self, all: Encoded<'_>) -> Result<(), WireError> {
        let resource: Resource = only(all, message::RESOURCE)?;
        let mut labels = BTreeMap::new();
        let mut shared = String::new();
        for (name, mut value) in resource.attributes.into_iter().map(KeyValue::into_text) {
            if name == "service.name" || name == "service.namespace" || self.label_attributes.contains(&name)
            {
                value.truncate(value.floor_char_boundary(LABEL_BYTES_MAX));
                labels.entry(name.replace('.', "_")).or_insert(value);
            } else {
                Metadata::append(&mut shared, &name, &value);
            }
        }

        let labels = Labels::new(labels.iter().map(|(name, value)| (name.as_str(), value.as_str())))
            .unwrap_or_default();
        all.each(&[SCOPE_LOGS], &mut |_, scope| {
            if let Err(error) = self.scope(scope, &labels, &shared) {
                self.reject(&error);
            }
        })
    }

    fn scope(&mut self, all: Encoded<'_>, labels: &Labels, of_resource: &str) -> Result<(), WireError> {
        let Scope { name, version, attributes } = only(all, message::SCOPE)?;
        let mut of_scope = String::new();
        append(&mut of_scope, attributes, [("scope_name", name), ("scope_version", version)]);
        all.each(&[LOG_RECORDS], &mut |_, record| match record.leaf() {
            _ if self.batch.bytes() > BATCH_BYTES_MAX => {
                self.reject(&"the request is too large: send smaller batches")
            }
            Ok(record) => self.push(record, labels, [&of_scope, of_resource]),
            Err(error) => self.reject(&error),
        })
    }

    fn push(&mut self, record: LogRecord, labels: &Labels, inherited: [&str; 2]) {
        let LogRecord { severity_text, event_name, body, .. } = record;
        let level = level_of_severity_number(record.severity_number)
            .or_else(|| level_of_field(severity_text.as_deref()?));
        let (_, line) = KeyValue { key: String::new(), value: body }.into_text();

        // An event may have no body.
        let line = if line.is_empty() { event_name.clone().unwrap_or_default() } else { line };

        // Of equal names the first counts, so the record's own come first.
        let mut metadata = String::new();
        let trace = hex(&record.trace_id);
        let span = hex(&record.span_id);
        let fields = [
            ("trace_id", trace),
            ("span_id", span),
            ("severity_text", severity_text),
            ("event_name", event_name),
        ];
        append(&mut metadata, record.attributes, fields);
        metadata.extend(inherited);

        let at_ns =
            if record.time_unix_nano == 0 { record.observed_time_unix_nano } else { record.time_unix_nano };
        let entry = Entry {
            at_ns: at_ns.try_into().unwrap_or(0),
            level: level.unwrap_or_default(),
            line: &line,
            metadata: Metadata(&metadata),
        };

        let stream = self.batch.stream(labels);
        self.batch.push(stream, entry);
    }

    /// A resource or scope that cannot be decoded counts as one record.
    fn reject(&mut self, cause: &dyn std::fmt::Display) {
        let first =
            || PartialSuccess { rejected_data_points: 0, error_message: format!("log record: {cause}") };
        self.rejected.get_or_insert_with(first).rejected_data_points += 1;
    }
}

/// The message in a field that is not repeated.
fn only<T: prost::Message + Default + serde::de::DeserializeOwned>(
    all: Encoded<'_>,
    field: Field,
) -> Result<T, WireError> {
    let mut found = None;
    all.each(&[field], &mut |_, message| found = Some(message))?;
    found.map_or_else(|| Ok(T::default()), Encoded::leaf)
}

fn append<const N: usize>(
    metadata: &mut String,
    attributes: Vec<KeyValue>,
    fields: [(&str, Option<String>); N],
) {
    let fields = fields.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
    for (name, value) in fields.chain(attributes.into_iter().map(KeyValue::into_text)) {
        Metadata::append(metadata, &name, &value);
    }
}

/// An ID of only zeros is no ID.
fn hex(id: &[u8]) -> Option<String> {
    id.iter().any(|byte| *byte != 0).then(|| id.iter().map(|byte| format!("{byte:02x}")).collect())
}

/// OTLP writes IDs in hexadecimal, and generic protobuf libraries in base64. An invalid one is no reason to lose a line.
fn id<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    use base64::Engine;
    let text = Option::<String>::deserialize(deserializer)?.unwrap_or_default();
    let pairs = (0..text.len()).step_by(2).map(|at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok());
    let base64 = || base64::engine::general_purpose::STANDARD.decode(&text).unwrap_or_default();
    Ok(pairs.collect::<Option<_>>().unwrap_or_else(base64))
}

/// A number, or a name such as `SEVERITY_NUMBER_WARN2`.
fn severity<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i32, D::Error> {
    let text = <&serde_json::value::RawValue>::deserialize(deserializer)?.get().trim_matches('"');
    let named =
        || (1..).step_by(4).zip(SEVERITIES).find(|(_, name)| text.contains(name)).map(|(number, _)| number);
    Ok(text.parse().ok().or_else(named).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_bad_record_costs_no_other() {
        let text = |key: &str, value: &str| json!({"key": key, "value": {"stringValue": value}});
        let records = json!([
            {"timeUnixNano": "7", "severityNumber": 17, "body": {"stringValue": "a"}, "traceId": "0A0b", "spanId": "0000", "attributes": [text("k", "v")]},
            {"timeUnixNano": "soon"},
            {"observedTimeUnixNano": 8, "severityNumber": "SEVERITY_NUMBER_WARN2", "body": {"kvlistValue": {"values": [text("k", "v")]}}},
            {"severityText": "Information", "eventName": "login"},
        ]);
        let resource = json!({"attributes": [text("service.name", "shop"), text("host.name", "db")]});
        let request = json!({"resourceLogs": [{"resource": resource, "scopeLogs": [{"scope": {"name": "s"}, "logRecords": records}]}]});
        let (batch, rejected) =
            translate(request.to_string().as_bytes(), Encoding::Json, Vec::new()).unwrap();
        let chosen = vec!["host.name".to_owned(), "k".to_owned()];
        let (labelled, _) = translate(request.to_string().as_bytes(), Encoding::Json, chosen).unwrap();
        assert_eq!(
            labelled.streams(),
            [Labels::new([("host_name", "db"), ("service_name", "shop")]).unwrap()]
        );
        let show = |(_, Entry { at_ns, level, line, metadata })| {
            let pairs: String =
                Metadata::iter(metadata).map(|(name, value)| format!(" {name}={value}")).collect();
            format!("{at_ns} {level:?} {line}{}", pairs.strip_suffix(" scope_name=s host.name=db").unwrap())
        };
        let expected = [
            "7 Error a trace_id=0a0b k=v",
            r#"8 Warn {"k":"v"}"#,
            "0 Info login severity_text=Information event_name=login",
        ];
        assert_eq!(batch.entries().map(show).collect::<Vec<_>>(), expected);
        assert_eq!(batch.streams(), [Labels::new([("service_name", "shop")]).unwrap()]);
        let PartialSuccess { rejected_data_points, error_message } = rejected.unwrap();
        assert!(rejected_data_points == 1 && error_message.contains("soon"), "{error_message}");
    }
}
