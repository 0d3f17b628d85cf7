//! The options of the network protocols.

use quorate_common::config::is_default;
use quorate_common::quantity::Size;
use quorate_fetch::SecretText;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Number, Value};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// The request of an HTTP check, and the conditions on its response.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HttpOptions {
    /// The method. Defaults to GET, or POST if there is a body.
    #[serde(skip_serializing_if = "is_default")]
    pub method: Option<String>,
    /// Request headers.
    #[serde(skip_serializing_if = "is_default")]
    #[serde(deserialize_with = "quorate_fetch::shape::headers")]
    pub headers: BTreeMap<String, SecretText>,
    /// Request body.
    #[serde(skip_serializing_if = "is_default")]
    pub body: Option<SecretText>,
    /// Accepted statuses, such as `200`, `"2xx"` or `"200-399"`. Defaults to 2xx.
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "is_default")]
    pub status: Vec<StatusRange>,
    /// Whether to follow redirects. Defaults to true, unless `status` accepts one.
    #[serde(skip_serializing_if = "is_default")]
    pub follow_redirects: Option<bool>,
    /// Text that the body must contain.
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "is_default")]
    pub body_contains: Vec<String>,
    /// Text that the body must not contain.
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "is_default")]
    pub body_not_contains: Vec<String>,
    /// Regular expressions that the body must match.
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "is_default")]
    pub body_matches: Vec<String>,
    /// Regular expressions that the body must not match.
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "is_default")]
    pub body_not_matches: Vec<String>,
    /// Response headers, each with a regular expression that it must match.
    #[serde(skip_serializing_if = "is_default")]
    pub response_headers: BTreeMap<String, String>,
    /// Conditions on a JSON body.
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "is_default")]
    pub json: Vec<JsonCondition>,
    /// The largest body. Defaults to 10MiB, or 1MiB with `json`.
    #[serde(skip_serializing_if = "is_default")]
    pub body_size_max: Option<Size>,
}

/// A condition on the values that a JSONPath selects. Without a comparison, a value must exist.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct JsonCondition {
    /// A JSONPath (RFC 9535), such as `$.status`.
    pub path: String,
    /// Whether the path must select something, or nothing.
    #[serde(skip_serializing_if = "is_default")]
    pub exists: Option<bool>,
    /// Every value must equal this. A string equals the number or boolean that it spells.
    #[serde(skip_serializing_if = "is_default")]
    pub equals: Option<Value>,
    /// No value may equal this.
    #[serde(skip_serializing_if = "is_default")]
    pub not_equals: Option<Value>,
    /// Every value must match this regular expression.
    #[serde(skip_serializing_if = "is_default")]
    pub matches: Option<String>,
    /// Every value must be greater than this.
    #[serde(skip_serializing_if = "is_default")]
    pub gt: Option<Number>,
    /// Every value must be at least this.
    #[serde(skip_serializing_if = "is_default")]
    pub ge: Option<Number>,
    /// Every value must be less than this.
    #[serde(skip_serializing_if = "is_default")]
    pub lt: Option<Number>,
    /// Every value must be at most this.
    #[serde(skip_serializing_if = "is_default")]
    pub le: Option<Number>,
}

/// A range of HTTP statuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "String")]
pub struct StatusRange(u16, u16);

/// What a TCP or TLS check exchanges after connecting.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TcpOptions {
    /// Text to send, exactly as written.
    #[serde(skip_serializing_if = "is_default")]
    pub send: Option<SecretText>,
    /// A regular expression that the reply must match.
    #[serde(skip_serializing_if = "is_default")]
    pub expect: Option<String>,
}

/// The query of a DNS check, and the conditions on its answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DnsOptions {
    /// The record type, unless the URL has `?type=`. Defaults to A.
    #[serde(rename = "type", skip_serializing_if = "is_default")]
    pub record_type: Option<String>,
    /// Values that must all be among the answers.
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "is_default")]
    pub answers: Vec<String>,
    /// Queries over TCP only.
    #[serde(skip_serializing_if = "is_default")]
    pub tcp: bool,
}

impl JsonCondition {
    /// The condition that `path` selects `value`.
    pub fn equals(path: impl Into<String>, value: impl Into<Value>) -> JsonCondition {
        JsonCondition { path: path.into(), equals: Some(value.into()), ..JsonCondition::default() }
    }
}

impl StatusRange {
    /// 2xx.
    pub const SUCCESS: StatusRange = StatusRange(200, 299);

    /// Whether it includes a status.
    pub fn contains(self, status: u16) -> bool {
        (self.0..=self.1).contains(&status)
    }
}

impl From<u16> for StatusRange {
    fn from(status: u16) -> StatusRange {
        StatusRange(status, status)
    }
}

impl FromStr for StatusRange {
    type Err = String;

    fn from_str(text: &str) -> Result<StatusRange, String> {
        let (low, high) = match text.to_ascii_lowercase().strip_suffix("xx") {
            Some(class) => (format!("{class}00"), format!("{class}99")),
            None => text.split_once('-').map_or((text.into(), text.into()), |(a, b)| (a.into(), b.into())),
        };
        match (low.parse(), high.parse()) {
            (Ok(low @ 100..), Ok(high @ ..=999)) if low <= high => Ok(StatusRange(low, high)),
            _ => {
                Err(format!("`{}` is not a status such as 200, \"2xx\" or \"200-399\"", text.escape_debug()))
            }
        }
    }
}

impl TryFrom<Value> for StatusRange {
    type Error = String;

    fn try_from(value: Value) -> Result<StatusRange, String> {
        value.as_str().map_or_else(|| value.to_string().parse(), str::parse)
    }
}

impl From<StatusRange> for String {
    fn from(range: StatusRange) -> String {
        range.to_string()
    }
}

impl fmt::Display for StatusRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            StatusRange(low, high) if low == high => write!(f, "{low}"),
            StatusRange(low, high) if low % 100 == 0 && high == low + 99 => write!(f, "{}xx", low / 100),
            StatusRange(low, high) => write!(f, "{low}-{high}"),
        }
    }
}

/// Accepts a single value in place of a list.
fn one_or_many<'de, D: Deserializer<'de>, T: DeserializeOwned>(deserializer: D) -> Result<Vec<T>, D::Error> {
    let values = match Value::deserialize(deserializer)? {
        Value::Array(values) => values,
        value => vec![value],
    };
    values.into_iter().map(|value| serde_json::from_value(value).map_err(D::Error::custom)).collect()
}
