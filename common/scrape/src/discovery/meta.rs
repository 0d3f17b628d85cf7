//! Builds the `__meta_*` labels of a target from JSON.

use super::TargetGroup;
use crate::relabel::{self, LabelMap};
use serde_json::Value;

/// Labels whose names share a prefix. Empty values are left out.
#[derive(Clone, Debug)]
pub(super) struct Meta {
    prefix: &'static str,
    pub labels: LabelMap,
}

impl Meta {
    pub(super) fn new(prefix: &'static str) -> Meta {
        Meta { prefix, labels: LabelMap::new() }
    }

    pub(super) fn set(&mut self, name: &str, value: impl Into<String>) {
        relabel::set(&mut self.labels, &format!("{}{}", self.prefix, sanitized(name)), value.into());
    }

    /// Sets labels from members of an object, given as pairs of label and member.
    pub(super) fn copy(&mut self, object: &Value, pairs: &[(&str, &str)]) {
        for (name, member) in pairs {
            self.set(name, text(&object[member]));
        }
    }

    /// Sets one label for each member of an object.
    pub(super) fn copy_all(&mut self, infix: &str, object: &Value) {
        for (name, value) in members(object) {
            self.set(&format!("{infix}{name}"), text(value));
        }
    }

    pub(super) fn at(self, address: String) -> TargetGroup {
        TargetGroup { addresses: vec![address], labels: self.labels }
    }
}

/// A name with `_` for each character that a classic name cannot have.
fn sanitized(name: &str) -> String {
    name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect()
}

/// A scalar as a label value; empty for anything else.
pub(super) fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        _ => String::new(),
    }
}

/// The elements of an array. Go writes an empty one as null.
pub(super) fn items(array: &Value) -> impl Iterator<Item = &Value> + Clone {
    array.as_array().into_iter().flatten()
}

pub(super) fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// `host:port`, or the host alone without a port.
pub(super) fn address(host: &str, port: &str) -> String {
    match () {
        () if port.is_empty() => host.to_owned(),
        () if host.contains(':') => format!("[{host}]:{port}"),
        () => format!("{host}:{port}"),
    }
}
