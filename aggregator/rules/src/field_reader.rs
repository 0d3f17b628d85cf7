//! Reads document tables field by field. Reading continues after an error, so that all errors are reported together,
//! each with its position, the expected value and a spelling suggestion.

use crate::document::{Node, Place, Value};
use crate::template::{Template, TemplateError};
use quorate_common::config::{Problem, nearest};
use quorate_common::quantity::Period;
use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

/// Maximum number of errors reported per file.
const PROBLEMS_MAX: usize = 50;

pub(crate) type ParseTemplate = fn(&str) -> Result<Template, TemplateError>;

/// The errors found in a file so far.
#[derive(Debug)]
pub struct Findings<'a> {
    file: &'a Path,
    /// The errors, roughly in file order.
    pub problems: Vec<Problem>,
    /// What does not stop the file from loading.
    pub(crate) warnings: Vec<Problem>,
}

impl<'a> Findings<'a> {
    /// Creates an empty list for `file`.
    pub fn of(file: &'a Path) -> Findings<'a> {
        Findings { file, problems: Vec::new(), warnings: Vec::new() }
    }

    /// Records an error at a position.
    pub fn add(&mut self, place: Place, message: impl Display) {
        if self.problems.len() < PROBLEMS_MAX {
            let place = format!("{}:{place}", self.file.display());
            self.problems.push(Problem { place, message: message.to_string() });
        }
    }

    pub(crate) fn warn(&mut self, place: Place, message: impl Display) {
        if self.warnings.len() < PROBLEMS_MAX {
            let place = format!("{}:{place}", self.file.display());
            self.warnings.push(Problem { place, message: message.to_string() });
        }
    }

    /// The elements of a list. Null counts as an empty list.
    pub fn list<'n>(&mut self, node: &'n Node, what: &str) -> &'n [Node] {
        match &node.value {
            Value::List(items) => items,
            Value::Nothing => &[],
            other => {
                self.add(node.place, format_args!("{what}: expected a list, got {}", other.kind()));
                &[]
            }
        }
    }
}

/// A table with validated keys.
#[derive(Debug)]
pub struct Table<'n> {
    /// Describes the table in error messages: `rule \`a\``.
    pub what: String,
    /// Its start position.
    pub place: Place,
    entries: Vec<(&'n str, &'n Node)>,
}

impl<'n> Table<'n> {
    /// Reads a table. Unknown and duplicate keys are reported and skipped.
    pub fn read(
        node: &'n Node,
        (what, known): (&str, &[&str]),
        findings: &mut Findings<'_>,
    ) -> Option<Table<'n>> {
        let Value::Table(pairs) = &node.value else {
            findings.add(node.place, format_args!("{what}: expected a table, got {}", node.value.kind()));
            return None;
        };

        let mut entries: Vec<(&str, &Node)> = Vec::with_capacity(pairs.len());
        for (key, value) in pairs.iter() {
            let Value::Scalar(name) = &key.value else {
                findings.add(key.place, format_args!("{what}: expected a key, got {}", key.value.kind()));
                continue;
            };
            if !known.contains(&&**name) {
                findings
                    .add(key.place, format_args!("unknown key `{name}` in {what}, {}", advice(name, known)));
            } else if entries.iter().any(|(own, _)| *own == &**name) {
                findings.add(key.place, format_args!("duplicate key `{name}` in {what}"));
            } else {
                entries.push((name, value));
            }
        }

        Some(Table { what: what.to_owned(), place: node.place, entries })
    }

    /// Reads a table that has already been validated.
    pub fn again(node: &'n Node) -> Table<'n> {
        let pairs = if let Value::Table(pairs) = &node.value { &**pairs } else { &[] };
        let entry = |(key, value): &'n (Node, Node)| match &key.value {
            Value::Scalar(name) => Some((&**name, value)),
            _ => None,
        };
        Table {
            what: "a rule".to_owned(),
            place: node.place,
            entries: pairs.iter().filter_map(entry).collect(),
        }
    }

    /// A field, unless it is missing or null.
    pub fn get(&self, key: &str) -> Option<&'n Node> {
        let found = self.entries.iter().find(|(name, _)| *name == key);
        found.map(|(_, node)| *node).filter(|node| node.value != Value::Nothing)
    }

    /// A string field and its position.
    pub fn text(&self, key: &str, findings: &mut Findings<'_>) -> Option<(&'n str, Place)> {
        let node = self.get(key)?;
        match &node.value {
            Value::Scalar(text) => Some((text, node.place)),
            other => {
                findings.add(
                    node.place,
                    format_args!("`{key}` of {}: expected a string, got {}", self.what, other.kind()),
                );
                None
            }
        }
    }

    /// A required string field.
    pub fn required(&self, key: &str, findings: &mut Findings<'_>) -> Option<(&'n str, Place)> {
        if !self.has(key) {
            findings.add(self.place, format_args!("{} has no `{key}`", self.what));
            return None;
        }
        self.text(key, findings)
    }

    /// Whether a field is present and not empty.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.get(key).is_some_and(|node| match &node.value {
            Value::Scalar(text) => !text.is_empty(),
            Value::Table(pairs) => !pairs.is_empty(),
            Value::List(_) | Value::Nothing => true,
        })
    }

    /// A string field, converted by `parse`.
    pub fn parsed<T>(
        &self,
        (key, expected): (&str, &str),
        parse: impl FnOnce(&str) -> Option<T>,
        findings: &mut Findings<'_>,
    ) -> Option<T> {
        let (text, place) = self.text(key, findings)?;
        let value = parse(text);
        if value.is_none() {
            let shown: String = text.chars().take(40).collect();
            findings.add(place, format_args!("`{key}` of {}: expected {expected}, got `{shown}`", self.what));
        }
        value
    }

    /// A duration in milliseconds; `0` needs no unit.
    pub fn period_ms(&self, key: &str, findings: &mut Findings<'_>) -> Option<u64> {
        let parse = |text: &str| if text == "0" { Some(0) } else { text.parse().ok().map(Period::as_millis) };
        self.parsed((key, "a duration such as 30s, 5m or 1h30m"), parse, findings)
    }

    /// A table of templates. `is_name` validates its keys.
    pub fn templates(
        &self,
        key: &str,
        is_name: fn(&str) -> bool,
        findings: &mut Findings<'_>,
    ) -> Vec<(Arc<str>, Template)> {
        self.templates_with(key, is_name, Template::parse, findings)
    }

    pub(crate) fn templates_with(
        &self,
        key: &str,
        is_name: fn(&str) -> bool,
        parse: ParseTemplate,
        findings: &mut Findings<'_>,
    ) -> Vec<(Arc<str>, Template)> {
        let Some(node) = self.get(key) else { return Vec::new() };
        let Value::Table(pairs) = &node.value else {
            findings.add(
                node.place,
                format_args!("`{key}` of {}: expected a table, got {}", self.what, node.value.kind()),
            );
            return Vec::new();
        };

        let mut templates: Vec<(Arc<str>, Template)> = Vec::with_capacity(pairs.len());
        for (name, value) in pairs.iter() {
            match self.template(key, is_name, parse, name, value) {
                Ok((name, _)) if templates.iter().any(|(known, _)| *known == name) => {
                    findings.add(value.place, format_args!("duplicate key `{key}.{name}` in {}", self.what));
                }
                Ok(template) => templates.push(template),
                Err((place, message)) => findings.add(place, message),
            }
        }
        templates
    }

    fn template(
        &self,
        key: &str,
        is_name: fn(&str) -> bool,
        parse: ParseTemplate,
        name: &Node,
        value: &Node,
    ) -> Result<(Arc<str>, Template), (Place, String)> {
        let what = &self.what;
        let Value::Scalar(own) = &name.value else {
            return Err((
                name.place,
                format!("`{key}` of {what}: expected a name, got {}", name.value.kind()),
            ));
        };

        if !is_name(own) {
            return Err((
                name.place,
                format!("`{}` is not a valid name in `{key}` of {what}", own.escape_debug()),
            ));
        }

        let text = match &value.value {
            Value::Scalar(text) => &**text,
            Value::Nothing => "",
            other => {
                return Err((
                    value.place,
                    format!("`{key}.{own}` of {what}: expected a string, got {}", other.kind()),
                ));
            }
        };
        let template =
            parse(text).map_err(|error| (value.place, format!("`{key}.{own}` of {what}: {error}")))?;
        Ok((Arc::clone(own), template))
    }
}

/// Suggests the nearest known name, or lists them all.
pub fn advice(name: &str, known: &[&str]) -> String {
    match nearest(name, known) {
        Some(near) => format!("did you mean `{near}`?"),
        None => format!("expected one of {}", known.join(", ")),
    }
}
