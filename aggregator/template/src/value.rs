//! Template values.

use crate::format::{duration, shortest};
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// A value.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// `nil`.
    Nil,
    /// A boolean.
    Bool(bool),
    /// An integer.
    Int(i64),
    /// A float.
    Float(f64),
    /// A string.
    Text(Arc<str>),
    /// Labels by name.
    Labels(LabelSet),
    /// One result of a query.
    Sample(LabelSet, f64),
    /// A list.
    List(Arc<[Value]>),
    /// Values by name.
    Map(Arc<BTreeMap<String, Value>>),
    /// Nanoseconds since the Unix epoch.
    Time(i64),
    /// A length of time in nanoseconds.
    Duration(i64),
    /// An integer that prints as a name: a month or a weekday.
    Named(i64, &'static str),
    /// Named fields, in order.
    Struct(Arc<[(&'static str, Value)]>),
    /// The root data, `$`, whose fields come from the context.
    Root,
}

impl Value {
    /// Creates a string value.
    pub fn text(text: impl Into<Arc<str>>) -> Value {
        Value::Text(text.into())
    }

    /// Go truthiness: not empty, zero or false.
    pub fn is_true(&self) -> bool {
        match self {
            Value::Nil => false,
            Value::Bool(is_true) => *is_true,
            Value::Int(value) | Value::Duration(value) | Value::Named(value, _) => *value != 0,
            Value::Float(value) => *value != 0.0,
            Value::Text(text) => !text.is_empty(),
            Value::Labels(labels) => labels.iter().next().is_some(),
            Value::List(list) => !list.is_empty(),
            Value::Map(map) => !map.is_empty(),
            Value::Sample(..) | Value::Time(_) | Value::Struct(_) | Value::Root => true,
        }
    }

    /// Roughly how many bytes it prints as.
    pub fn size(&self) -> usize {
        match self {
            Value::List(list) => list.iter().map(|element| 1 + element.size()).sum(),
            Value::Map(map) => map.iter().map(|(name, value)| 2 + name.len() + value.size()).sum(),
            Value::Struct(fields) => fields.iter().map(|(_, value)| value.size()).sum(),
            other => other.scan_cost(),
        }
    }

    /// Bytes that a function may have to read. Lists are indexed, not scanned; functions that walk one pay for that.
    pub fn scan_cost(&self) -> usize {
        match self {
            Value::Text(text) => text.len(),
            Value::Labels(labels) | Value::Sample(labels, _) => labels.bytes(),
            Value::Struct(fields) => fields.iter().map(|(_, value)| value.scan_cost()).sum(),
            _ => 0,
        }
    }

    /// Converts to a number. Numeric strings are parsed.
    pub fn number(&self) -> Result<f64, String> {
        match self {
            Value::Int(value) => Ok(*value as f64),
            Value::Float(value) => Ok(*value),
            Value::Duration(ns) => Ok(*ns as f64 / 1e9),
            Value::Text(text) => text.parse().map_err(|_| format!("{text:?} is not a number")),
            other => Err(format!("{other} is not a number")),
        }
    }

    /// Compares with a value of the same type. Integers and floats are comparable.
    pub fn compare(&self, other: &Value) -> Result<Option<Ordering>, String> {
        match (self, other) {
            (Value::Text(one), Value::Text(two)) => Ok(Some(one.cmp(two))),
            (
                Value::Int(one) | Value::Duration(one) | Value::Named(one, _),
                Value::Int(two) | Value::Duration(two) | Value::Named(two, _),
            ) => Ok(Some(one.cmp(two))),
            (Value::Nil, _) | (_, Value::Nil) => Ok((self == other).then_some(Ordering::Equal)),
            (Value::Int(_) | Value::Float(_), Value::Int(_) | Value::Float(_)) => {
                Ok(self.number()?.partial_cmp(&other.number()?))
            }
            (Value::Bool(one), Value::Bool(two)) => Ok(Some(one.cmp(two))),
            _ => Err(format!("{self} and {other} cannot be compared")),
        }
    }
}

impl fmt::Display for Value {
    /// As Go prints it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Nil => f.write_str("<no value>"),
            Value::Bool(value) => write!(f, "{value}"),
            Value::Int(value) => write!(f, "{value}"),
            Value::Float(value) => f.write_str(&shortest(*value)),
            Value::Text(text) => f.write_str(text),
            Value::Labels(labels) => {
                let pairs: Vec<String> =
                    labels.iter().map(|(name, value)| format!("{name}:{value}")).collect();
                write!(f, "map[{}]", pairs.join(" "))
            }
            Value::Sample(labels, value) => {
                write!(f, "{{{} {}}}", Value::Labels(labels.clone()), shortest(*value))
            }
            Value::Struct(fields) => {
                if let Some(time) = crate::zoned::to_string(self) {
                    return f.write_str(&time);
                }
                let all: Vec<String> = fields.iter().map(|(_, value)| value.to_string()).collect();
                write!(f, "{{{}}}", all.join(" "))
            }
            Value::Duration(ns) => f.write_str(&duration(*ns)),
            Value::Named(_, name) => f.write_str(name),
            Value::List(list) => {
                let all: Vec<String> = list.iter().map(Value::to_string).collect();
                write!(f, "[{}]", all.join(" "))
            }
            Value::Map(map) => {
                let pairs: Vec<String> = map.iter().map(|(name, value)| format!("{name}:{value}")).collect();
                write!(f, "map[{}]", pairs.join(" "))
            }
            Value::Time(at_ns) => {
                let text = WallTime(*at_ns).to_string().replace('T', " ");
                let fraction = format!(".{:09}", at_ns.rem_euclid(1_000_000_000));
                write!(f, "{text:.19}{} +0000 UTC", fraction.trim_end_matches('0').trim_end_matches('.'))
            }
            Value::Root => f.write_str("."),
        }
    }
}
