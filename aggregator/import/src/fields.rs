//! Reads a YAML mapping and remembers which keys were read, so that none is dropped without a finding.

use crate::report::{Level, Report};
use quorate_common::quantity::Period;
use quorate_rules::document::{Node, Place, Value};
use std::cell::Cell;
use std::fmt::Display;

struct Field<'a> {
    key: &'a str,
    place: Place,
    value: &'a Node,
    is_read: Cell<bool>,
}

/// A mapping. A value of the wrong type is reported as an error, and then counts as absent.
pub(crate) struct Fields<'a> {
    /// Names the mapping in findings, such as ``receiver `team` ``.
    what: String,
    place: Place,
    fields: Vec<Field<'a>>,
    report: &'a Report,
}

impl<'a> Fields<'a> {
    pub(crate) fn new(node: &'a Node, what: &str, report: &'a Report) -> Fields<'a> {
        let mut all = Fields { what: what.to_owned(), place: node.place, fields: Vec::new(), report };
        let pairs: &[(Node, Node)] = match &node.value {
            Value::Table(pairs) => pairs,
            Value::Nothing => &[],
            other => {
                all.report_whole(
                    Level::Error,
                    format_args!("is {}, expected keys with values", other.kind()),
                );
                &[]
            }
        };

        for (key, value) in pairs {
            match &key.value {
                Value::Scalar(name) if all.find(name).is_none() => {
                    all.fields.push(Field { key: name, place: key.place, value, is_read: Cell::new(false) });
                }
                _ => report.add(key.place, Level::Error, &format!("{what} has a repeated or invalid key")),
            }
        }
        all
    }

    /// The same mapping under another name.
    pub(crate) fn named(self, what: String) -> Fields<'a> {
        Fields { what, ..self }
    }

    fn find(&self, key: &str) -> Option<&Field<'a>> {
        self.fields.iter().find(|field| field.key == key)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &'a str> {
        self.fields.iter().map(|field| field.key)
    }

    /// Reports something about a key, which it names first.
    pub(crate) fn report(&self, key: &str, level: Level, text: impl Display) {
        let place = self.find(key).map_or(self.place, |field| field.place);
        self.report.add(place, level, &format!("`{key}` of {} {text}", self.what));
    }

    /// Reports something about the whole mapping.
    pub(crate) fn report_whole(&self, level: Level, text: impl Display) {
        self.report.add(self.place, level, &format!("{} {text}", self.what));
    }

    /// The value of a key, unless it is absent or null.
    pub(crate) fn get(&self, key: &str) -> Option<&'a Node> {
        let field = self.find(key)?;
        field.is_read.set(true);
        Some(field.value).filter(|node| node.value != Value::Nothing)
    }

    fn mistyped(&self, key: &str, node: &Node, expected: &str) {
        self.report(key, Level::Error, format_args!("has {}, expected {expected}", node.value.kind()));
    }

    fn scalar(&self, key: &str, node: &'a Node) -> Option<&'a str> {
        match &node.value {
            Value::Scalar(text) => Some(text),
            _ => {
                self.mistyped(key, node, "a string");
                None
            }
        }
    }

    /// A string that is not empty.
    pub(crate) fn text(&self, key: &str) -> Option<&'a str> {
        self.scalar(key, self.get(key)?).filter(|text| !text.is_empty())
    }

    /// As [`Fields::text`], and an error if there is none.
    pub(crate) fn required(&self, key: &str) -> Option<&'a str> {
        self.text(key).or_else(|| {
            self.report(key, Level::Error, "is missing");
            None
        })
    }

    /// A boolean of YAML 1.1, which Alertmanager reads.
    pub(crate) fn flag(&self, key: &str) -> Option<bool> {
        match self.text(key)?.to_ascii_lowercase().as_str() {
            "true" | "yes" | "y" | "on" => Some(true),
            "false" | "no" | "n" | "off" => Some(false),
            _ => {
                self.report(key, Level::Error, "is not true or false");
                None
            }
        }
    }

    pub(crate) fn period(&self, key: &str) -> Option<Period> {
        let text = self.text(key).map(|text| if text == "0" { "0s" } else { text })?;
        text.parse().map_err(|error| self.report(key, Level::Error, format_args!("is invalid: {error}"))).ok()
    }

    pub(crate) fn list(&self, key: &str) -> &'a [Node] {
        let Some(node) = self.get(key) else { return &[] };
        match &node.value {
            Value::List(items) => items,
            _ => {
                self.mistyped(key, node, "a list");
                &[]
            }
        }
    }

    pub(crate) fn texts(&self, key: &str) -> Vec<&'a str> {
        self.list(key).iter().filter_map(|node| self.scalar(key, node)).collect()
    }

    /// A nested mapping; empty if the key is absent.
    pub(crate) fn table(&self, key: &str) -> Fields<'a> {
        let what = format!("`{key}`");
        match self.get(key) {
            Some(node) => Fields::new(node, &what, self.report),
            None => Fields { what, place: self.place, fields: Vec::new(), report: self.report },
        }
    }

    /// A list of mappings.
    pub(crate) fn tables(&self, key: &str, what: &str) -> Vec<Fields<'a>> {
        self.list(key).iter().map(|node| Fields::new(node, what, self.report)).collect()
    }

    /// Reports the keys that were not read and pass the filter, in one finding.
    pub(crate) fn report_unread(&self, is_selected: impl Fn(&str) -> bool, level: Level, text: &str) {
        let unread = self.fields.iter().filter(|field| !field.is_read.get() && is_selected(field.key));
        let unread: Vec<&Field<'_>> = unread.filter(|field| self.get(field.key).is_some()).collect();
        let keys: Vec<String> = unread.iter().map(|field| format!("`{}`", field.key)).collect();
        let text = if keys.len() > 1 { text.replacen("is ", "are ", 1) } else { text.to_owned() };
        if let Some(first) = unread.first() {
            self.report.add(first.place, level, &format!("{} of {} {text}", keys.join(", "), self.what));
        }
    }

    /// Reports all keys that were not read. `text` starts with "is".
    pub(crate) fn finish(&self, level: Level, text: &str) {
        self.report_unread(|_| true, level, text);
    }

    /// Rejects the keys that were not read, in a mapping where each key affects who is notified.
    pub(crate) fn reject_unread(&self) {
        self.finish(Level::Error, "is unknown: check the spelling and indentation");
    }
}
