//! The parts of the OTLP metrics messages that are stored, for protobuf and JSON. Other fields are skipped.
//!
//! The members of a `oneof` are optional fields here, which is the same on the wire.

use super::wire::Field;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::str::FromStr;

pub(crate) const RESOURCE_METRICS: Field = (1, "resource_metrics");
pub(crate) const RESOURCE: Field = (1, "resource");
pub(crate) const SCOPE_METRICS: Field = (2, "scope_metrics");
pub(crate) const SCOPE: Field = (1, "scope");
pub(crate) const METRICS: Field = (2, "metrics");
pub(crate) const GAUGE: Field = (5, "gauge");
pub(crate) const SUM: Field = (7, "sum");
pub(crate) const HISTOGRAM: Field = (9, "histogram");
pub(crate) const EXPONENTIAL_HISTOGRAM: Field = (10, "exponential_histogram");
pub(crate) const SUMMARY: Field = (11, "summary");
pub(crate) const DATA_POINTS: Field = (1, "data_points");

pub(crate) const DELTA: i32 = 1;
pub(crate) const CUMULATIVE: i32 = 2;
/// The flag of a data point that marks the end of its series.
pub(crate) const NO_RECORDED_VALUE: u32 = 1;

#[derive(prost::Message, Deserialize)]
#[serde(default)]
pub(crate) struct Resource {
    #[prost(message, repeated, tag = "1")]
    pub attributes: Vec<KeyValue>,
}

/// `InstrumentationScope`.
#[derive(prost::Message, Deserialize)]
#[serde(default)]
pub(crate) struct Scope {
    #[prost(string, optional, tag = "1")]
    pub name: Option<String>,
    #[prost(string, optional, tag = "2")]
    pub version: Option<String>,
    #[prost(message, repeated, tag = "3")]
    pub attributes: Vec<KeyValue>,
}

/// The scalar field of `ScopeMetrics`.
#[derive(prost::Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ScopeHeader {
    #[prost(string, optional, tag = "3")]
    #[serde(alias = "schema_url")]
    pub schema_url: Option<String>,
}

#[derive(prost::Message, Deserialize)]
#[serde(default)]
pub(crate) struct Metric {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, optional, tag = "3")]
    pub unit: Option<String>,
}

/// The scalar fields of `Sum` and `Histogram`.
#[derive(prost::Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Aggregation {
    #[prost(int32, tag = "2")]
    #[serde(alias = "aggregation_temporality", deserialize_with = "temporality")]
    pub aggregation_temporality: i32,
    #[prost(bool, tag = "3")]
    #[serde(alias = "is_monotonic")]
    pub is_monotonic: bool,
}

#[derive(prost::Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct NumberPoint {
    #[prost(message, repeated, tag = "7")]
    pub attributes: Vec<KeyValue>,
    #[prost(fixed64, tag = "2")]
    #[serde(alias = "start_time_unix_nano", deserialize_with = "number")]
    pub start_time_unix_nano: u64,
    #[prost(fixed64, tag = "3")]
    #[serde(alias = "time_unix_nano", deserialize_with = "number")]
    pub time_unix_nano: u64,
    #[prost(double, optional, tag = "4")]
    #[serde(alias = "as_double", deserialize_with = "optional")]
    pub as_double: Option<f64>,
    #[prost(sfixed64, optional, tag = "6")]
    #[serde(alias = "as_int", deserialize_with = "optional")]
    pub as_int: Option<i64>,
    #[prost(uint32, tag = "8")]
    pub flags: u32,
}

#[derive(prost::Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct HistogramPoint {
    #[prost(message, repeated, tag = "9")]
    pub attributes: Vec<KeyValue>,
    #[prost(fixed64, tag = "2")]
    #[serde(alias = "start_time_unix_nano", deserialize_with = "number")]
    pub start_time_unix_nano: u64,
    #[prost(fixed64, tag = "3")]
    #[serde(alias = "time_unix_nano", deserialize_with = "number")]
    pub time_unix_nano: u64,
    #[prost(fixed64, tag = "4")]
    #[serde(deserialize_with = "number")]
    pub count: u64,
    #[prost(double, optional, tag = "5")]
    #[serde(deserialize_with = "optional")]
    pub sum: Option<f64>,
    #[prost(fixed64, repeated, tag = "6")]
    #[serde(alias = "bucket_counts", deserialize_with = "numbers")]
    pub bucket_counts: Vec<u64>,
    #[prost(double, repeated, tag = "7")]
    #[serde(alias = "explicit_bounds", deserialize_with = "numbers")]
    pub explicit_bounds: Vec<f64>,
    #[prost(uint32, tag = "10")]
    pub flags: u32,
}

#[derive(prost::Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ExponentialPoint {
    #[prost(message, repeated, tag = "1")]
    pub attributes: Vec<KeyValue>,
    #[prost(fixed64, tag = "2")]
    #[serde(alias = "start_time_unix_nano", deserialize_with = "number")]
    pub start_time_unix_nano: u64,
    #[prost(fixed64, tag = "3")]
    #[serde(alias = "time_unix_nano", deserialize_with = "number")]
    pub time_unix_nano: u64,
    #[prost(fixed64, tag = "4")]
    #[serde(deserialize_with = "number")]
    pub count: u64,
    #[prost(double, optional, tag = "5")]
    #[serde(deserialize_with = "optional")]
    pub sum: Option<f64>,
    #[prost(sint32, tag = "6")]
    #[serde(deserialize_with = "number")]
    pub scale: i32,
    #[prost(fixed64, tag = "7")]
    #[serde(alias = "zero_count", deserialize_with = "number")]
    pub zero_count: u64,
    #[prost(message, optional, tag = "8")]
    pub positive: Option<ExponentialBuckets>,
    #[prost(message, optional, tag = "9")]
    pub negative: Option<ExponentialBuckets>,
    #[prost(uint32, tag = "10")]
    pub flags: u32,
}

#[derive(prost::Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ExponentialBuckets {
    #[prost(sint32, tag = "1")]
    #[serde(deserialize_with = "number")]
    pub offset: i32,
    #[prost(uint64, repeated, tag = "2")]
    #[serde(alias = "bucket_counts", deserialize_with = "numbers")]
    pub bucket_counts: Vec<u64>,
}

#[derive(prost::Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct SummaryPoint {
    #[prost(message, repeated, tag = "7")]
    pub attributes: Vec<KeyValue>,
    #[prost(fixed64, tag = "3")]
    #[serde(alias = "time_unix_nano", deserialize_with = "number")]
    pub time_unix_nano: u64,
    #[prost(fixed64, tag = "4")]
    #[serde(deserialize_with = "number")]
    pub count: u64,
    #[prost(double, tag = "5")]
    #[serde(deserialize_with = "number")]
    pub sum: f64,
    #[prost(message, repeated, tag = "6")]
    #[serde(alias = "quantile_values")]
    pub quantile_values: Vec<Quantile>,
    #[prost(uint32, tag = "8")]
    pub flags: u32,
}

#[derive(prost::Message, Deserialize)]
#[serde(default)]
pub(crate) struct Quantile {
    #[prost(double, tag = "1")]
    #[serde(deserialize_with = "number")]
    pub quantile: f64,
    #[prost(double, tag = "2")]
    #[serde(deserialize_with = "number")]
    pub value: f64,
}

#[derive(prost::Message, Deserialize)]
#[serde(default)]
pub(crate) struct KeyValue {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(message, optional, boxed, tag = "2")]
    pub value: Option<Box<AnyValue>>,
}

#[derive(prost::Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct AnyValue {
    #[prost(string, optional, tag = "1")]
    #[serde(alias = "string_value")]
    pub string_value: Option<String>,
    #[prost(bool, optional, tag = "2")]
    #[serde(alias = "bool_value")]
    pub bool_value: Option<bool>,
    #[prost(int64, optional, tag = "3")]
    #[serde(alias = "int_value", deserialize_with = "optional")]
    pub int_value: Option<i64>,
    #[prost(double, optional, tag = "4")]
    #[serde(alias = "double_value", deserialize_with = "optional")]
    pub double_value: Option<f64>,
    #[prost(message, optional, tag = "5")]
    #[serde(alias = "array_value")]
    pub array_value: Option<ArrayValue>,
    #[prost(message, optional, tag = "6")]
    #[serde(alias = "kvlist_value")]
    pub kvlist_value: Option<KeyValueList>,
    #[prost(bytes = "vec", optional, tag = "7")]
    #[serde(alias = "bytes_value", deserialize_with = "bytes")]
    pub bytes_value: Option<Vec<u8>>,
}

#[derive(prost::Message, Deserialize)]
#[serde(default)]
pub(crate) struct ArrayValue {
    #[prost(message, repeated, tag = "1")]
    pub values: Vec<AnyValue>,
}

#[derive(prost::Message, Deserialize)]
#[serde(default)]
pub(crate) struct KeyValueList {
    #[prost(message, repeated, tag = "1")]
    pub values: Vec<KeyValue>,
}

/// `ExportMetricsServiceResponse`, and `ExportLogsServiceResponse`, which is the same on the wire.
#[derive(prost::Message)]
pub(crate) struct ExportResponse {
    #[prost(message, optional, tag = "1")]
    pub partial_success: Option<PartialSuccess>,
}

#[derive(prost::Message)]
pub(crate) struct PartialSuccess {
    #[prost(int64, tag = "1")]
    pub rejected_data_points: i64,
    #[prost(string, tag = "2")]
    pub error_message: String,
}

/// `google.rpc.Status`, the body of an error response.
#[derive(prost::Message)]
pub(crate) struct Status {
    #[prost(int32, tag = "1")]
    pub code: i32,
    #[prost(string, tag = "2")]
    pub message: String,
}

impl KeyValue {
    /// The key, and the type of a value whose text could also be a string's.
    pub(crate) fn typed_key(&self) -> String {
        let suffix = match self.value.as_deref() {
            Some(AnyValue { bool_value: Some(_), .. }) => ":bool",
            Some(AnyValue { int_value: Some(_), .. }) => ":int",
            Some(AnyValue { double_value: Some(_), .. }) => ":double",
            _ => "",
        };
        format!("{}{suffix}", self.key)
    }

    /// The key, and the value as a label value. Arrays and maps become JSON.
    pub(crate) fn into_text(self) -> (String, String) {
        let text = match self.value.map(|value| value.into_json()) {
            None | Some(Value::Null) => String::new(),
            Some(Value::String(text)) => text,
            Some(other) => other.to_string(),
        };
        (self.key, text)
    }
}

impl AnyValue {
    fn into_json(self) -> Value {
        // Whole numbers are written without a fraction, as Prometheus writes them.
        let double =
            |value: f64| value.to_string().parse().unwrap_or_else(|_| Value::from(value.to_string()));
        let pair = |pair: KeyValue| (pair.key, pair.value.map_or(Value::Null, |value| value.into_json()));
        self.string_value
            .map(Value::from)
            .or(self.bool_value.map(Value::from))
            .or(self.int_value.map(Value::from))
            .or(self.double_value.map(double))
            .or(self.array_value.map(|array| array.values.into_iter().map(AnyValue::into_json).collect()))
            .or(self.kvlist_value.map(|list| list.values.into_iter().map(pair).collect()))
            .or(self.bytes_value.map(|bytes| STANDARD.encode(bytes).into()))
            .unwrap_or_default()
    }
}

/// A JSON number, or a string: 64-bit integers, `NaN` and `Infinity` are quoted.
struct Number<T>(T);

impl<'de, T: FromStr> Deserialize<'de> for Number<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Number<T>, D::Error> {
        let text = <&serde_json::value::RawValue>::deserialize(deserializer)?.get();
        let number = text.trim_matches('"').parse().map(Number);
        number.map_err(|_| D::Error::custom(format_args!("{text:.40} is not a valid number for this field")))
    }
}

fn optional<'de, D: Deserializer<'de>, T: FromStr>(deserializer: D) -> Result<Option<T>, D::Error> {
    Ok(Option::<Number<T>>::deserialize(deserializer)?.map(|number| number.0))
}

pub(super) fn number<'de, D: Deserializer<'de>, T: FromStr + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    optional(deserializer).map(Option::unwrap_or_default)
}

fn numbers<'de, D: Deserializer<'de>, T: FromStr>(deserializer: D) -> Result<Vec<T>, D::Error> {
    let list = Option::<Vec<Number<T>>>::deserialize(deserializer)?;
    Ok(list.into_iter().flatten().map(|number| number.0).collect())
}

fn bytes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<u8>>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?;
    text.map(|text| STANDARD.decode(text).map_err(D::Error::custom)).transpose()
}

fn temporality<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i32, D::Error> {
    Ok(match <&serde_json::value::RawValue>::deserialize(deserializer)?.get().trim_matches('"') {
        "1" | "AGGREGATION_TEMPORALITY_DELTA" => DELTA,
        "2" | "AGGREGATION_TEMPORALITY_CUMULATIVE" => CUMULATIVE,
        _ => 0,
    })
}
