//! A definition as a flat list of keys, in which `{"a": {"b": 1}}` and `{"a.b": 1}` are the same.

use crate::stored::Definition;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

/// As in `http_config.http_headers.NAME.values`.
const DOTTED_PARTS_MAX: usize = 4;

/// The tables that lead to a key, and its name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyPath(Vec<String>);

/// The values that are not tables.
pub(super) type Keys = BTreeMap<KeyPath, Value>;

impl KeyPath {
    pub(super) fn of(name: &str) -> KeyPath {
        KeyPath(vec![name.to_owned()])
    }

    pub(super) fn parts(&self) -> Vec<&str> {
        self.0.iter().map(String::as_str).collect()
    }

    pub(super) fn first(&self) -> &str {
        self.0.first().map_or("", String::as_str)
    }

    pub(super) fn last(&self) -> &str {
        self.0.last().map_or("", String::as_str)
    }

    /// The same key inside `table`.
    pub(super) fn below(&self, table: &str) -> KeyPath {
        KeyPath([&[table.to_owned()], &self.0[..]].concat())
    }

    /// Whether it is `other`, or a key inside that table.
    pub(super) fn is_within(&self, other: &KeyPath) -> bool {
        self.0.starts_with(&other.0)
    }
}

impl fmt::Display for KeyPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0.join("."))
    }
}

/// The keys of a definition. Only its outermost names are split at dots, because a header's name may have one.
pub(super) fn flatten(definition: &Definition) -> Vec<(KeyPath, Value)> {
    let mut keys = Vec::new();
    for (name, value) in definition {
        let parts = name.splitn(DOTTED_PARTS_MAX, '.').map(str::to_owned).collect();
        add_keys(parts, value, &mut keys);
    }
    keys
}

fn add_keys(parts: Vec<String>, value: &Value, keys: &mut Vec<(KeyPath, Value)>) {
    let Value::Object(table) = value else {
        keys.push((KeyPath(parts), value.clone()));
        return;
    };
    for (name, inner) in table {
        let mut parts = parts.clone();
        parts.push(name.clone());
        add_keys(parts, inner, keys);
    }
}

/// Sets a key, and creates the tables that lead to it.
pub(super) fn insert(definition: &mut Definition, path: &KeyPath, value: Value) {
    let Some((name, tables)) = path.0.split_last() else { return };
    let mut table = definition;
    for name in tables {
        let entry = table.entry(name).or_insert_with(|| Definition::new().into());
        let Value::Object(inner) = entry else { return };
        table = inner;
    }
    table.insert(name.clone(), value);
}

/// Whether a value removes its key.
pub(super) fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.trim().is_empty(),
        Value::Array(items) => items.is_empty(),
        _ => false,
    }
}
