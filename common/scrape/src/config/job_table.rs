//! The keys of a job as they were written, for comparing and showing configurations.

use super::node::{Node, Value};
use quorate_document::Place;
use serde::de::{Deserialize, Deserializer};
use serde::ser::{Serialize, Serializer};
use std::fmt;

/// Keys whose values may hold credentials.
const SECRET_KEYS: [&str; 7] =
    ["proxy_url", "url", "password", "credentials", "bearer_token", "token", "client_secret"];
const SECRET_TABLES: [&str; 6] =
    ["proxy_connect_header", "http_headers", "params", "labels", "tls_config", "oauth2"];

/// The keys of a job. It prints and serializes without credentials, and compares without positions.
#[derive(Clone)]
pub struct JobTable(pub(crate) Node);

fn is_same(one: &Node, other: &Node) -> bool {
    match (&one.value, &other.value) {
        (Value::List(a), Value::List(b)) => {
            a.len() == b.len() && a.iter().zip(&**b).all(|(a, b)| is_same(a, b))
        }
        (Value::Table(a), Value::Table(b)) => {
            a.len() == b.len() && a.iter().zip(&**b).all(|(a, b)| is_same(&a.0, &b.0) && is_same(&a.1, &b.1))
        }
        (a, b) => a == b,
    }
}

impl PartialEq for JobTable {
    fn eq(&self, other: &JobTable) -> bool {
        is_same(&self.0, &other.0)
    }
}

impl fmt::Debug for JobTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&serde_json::to_string(self).unwrap_or_default())
    }
}

impl Serialize for JobTable {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let entry = |(key, value): &(Node, Node)| {
            let is_secret = matches!(&key.value, Value::Scalar(key)
                if SECRET_KEYS.contains(&&**key) || SECRET_TABLES.contains(&&**key));
            let shown = if is_secret { scalar("<secret>") } else { value.clone() };
            (JobTable(key.clone()), JobTable(shown))
        };
        match &self.0.value {
            Value::Nothing => serializer.serialize_unit(),
            Value::Scalar(text) => serializer.serialize_str(&redacted(text)),
            Value::List(items) => serializer.collect_seq(items.iter().cloned().map(JobTable)),
            Value::Table(pairs) => serializer.collect_map(pairs.iter().map(entry)),
        }
    }
}

impl<'de> Deserialize<'de> for JobTable {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<JobTable, D::Error> {
        serde_json::Value::deserialize(deserializer).map(|value| JobTable(node(value)))
    }
}

/// Any text may be a URL or a DSN, such as a target of a multi-target exporter. Its password may be unescaped.
fn redacted(text: &str) -> String {
    let (scheme, rest) = text.split_at(text.find("://").map_or(0, |at| at + 3));
    let rest = quorate_fetch::redact_url(rest);
    format!("{scheme}{}", rest.rsplit('@').next().unwrap_or_default())
}

fn scalar(text: &str) -> Node {
    Node { place: Place::default(), value: Value::Scalar(text.into()) }
}

fn node(value: serde_json::Value) -> Node {
    let value = match value {
        serde_json::Value::Null => Value::Nothing,
        serde_json::Value::String(text) => Value::Scalar(text.into()),
        serde_json::Value::Array(items) => Value::List(items.into_iter().map(node).collect()),
        serde_json::Value::Object(pairs) => {
            Value::Table(pairs.into_iter().map(|(key, value)| (scalar(&key), node(value))).collect())
        }
        other => Value::Scalar(other.to_string().into()),
    };
    Node { place: Place::default(), value }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn credentials_in_any_text_are_hidden() {
        let job = |text: &str| json!({"targets": [text], "replacement": text, "api_server": text});
        for (text, shown) in [
            ("postgresql://app:hunter2@db:5432/shop", "postgresql://db:5432/shop"),
            ("redis://:hun/ter#2@db", "redis://db"),
            ("app:hunter2@tcp(db)/", "tcp(db)/"),
            ("https://shop/health?token=hun@ter2", "https://shop/health?token=xxxxx"),
            ("([^:]+)(?::[0-9]+)?", "([^:]+)(?::[0-9]+)?"),
        ] {
            assert_eq!(json!(JobTable(node(job(text)))), job(shown));
        }
    }
}
