//! Keys that have a plainer name than their field. Both names are accepted; the docs show the plain one.
//!
//! Each field listed here also needs `#[serde(alias = "...")]`, so that errors point at the key as it was written.

use toml::{Table, Value};

/// The section, the field's name, and the plain name.
const NAMES: &[(&str, &str, &str)] = &[
    ("", "evaluate", "health"),
    ("identity", "node_leaf_s", "node_cert_lifetime_s"),
    ("identity", "person_leaf_s", "user_cert_lifetime_s"),
    ("listen", "enrol", "enroll"),
    ("advertise", "enrol", "enroll"),
    ("limits", "enrol", "enroll"),
    ("limits", "door", "listener"),
    ("limits.door", "unproven_per_address_max", "unauthenticated_per_address_max"),
    ("limits.call", "at_once_max", "concurrent_max"),
    ("limits.http", "at_once_max", "concurrent_max"),
    ("limits.query", "light_at_once_max", "light_concurrent_max"),
    ("limits.query", "heavy_at_once_max", "heavy_concurrent_max"),
    ("limits.query", "together_bytes_max", "total_bytes_max"),
    ("limits.agent", "answer_bytes_max", "response_bytes_max"),
    ("limits.agent", "piece_bytes_max", "segment_bytes_max"),
    ("rules", "off", "disabled"),
    ("rules", "alerts_kept", "alert_retention"),
    ("log", "colour", "color"),
];

/// The documented spelling of a dotted key that is given by its field names.
pub fn documented_key(key: &str) -> String {
    let parts: Vec<&str> = key.split('.').collect();
    let plain = parts.iter().enumerate().map(|(at, part)| {
        let section = parts.get(..at).unwrap_or_default().join(".");
        NAMES
            .iter()
            .find(|(own, field, _)| *own == section && field == part)
            .map_or(*part, |(.., plain)| plain)
    });
    plain.collect::<Vec<_>>().join(".")
}

/// Gives each key its field's name, so that sources that spell it differently override each other.
pub(super) fn to_field_names(table: Table, section: &str) -> Table {
    let entry = |(key, value): (String, Value)| {
        let field = NAMES.iter().find(|(own, _, plain)| *own == section && *plain == key);
        let key = field.map_or(key, |(_, field, _)| (*field).to_owned());
        let path = if section.is_empty() { key.clone() } else { format!("{section}.{key}") };
        match value {
            Value::Table(inner) => (key, Value::Table(to_field_names(inner, &path))),
            value => (key, value),
        }
    };
    table.into_iter().map(entry).collect()
}
