//! Reads one configuration into two types. The programs use one struct for each section instead.
//!
//! ```text
//!   [[check]]             released.check[0]     added.check[0]
//!   name = "web"    ──→     name = "web"
//!   jitter = "2s"   ───────────────────────────→  jitter = "2s"
//! ```
//!
//! A document is split by the keys that each type accepts, and each part is deserialised as usual. A section that both
//! types have is split in turn, so lists have the same length on both sides, and named sections the same names.

use crate::config::decode::{Decode, Rejection, inline, parse_inline};
use crate::config::problem::listed_keys;
use crate::config::{
    ConfigError, Environment, Loaded, Problem, all_or_nothing, read_all, read_with_drop_ins,
};
use serde::de::DeserializeOwned;
use serde::ser::Error as _;
use serde::{Serialize, Serializer};
use std::ops::Deref;
use std::path::Path;
use toml::de::{DeTable, DeValue};
use toml::{Spanned, Table, Value};

/// A released configuration `R`, and the keys `A` that were added to it. Dereferences to `R`.
///
/// `A` repeats the sections of `R` that lead to a new key, with the same names and aliases, and only the new keys in
/// them. Its structs need `#[serde(default, deny_unknown_fields)]`, like any other configuration type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
#[non_exhaustive]
pub struct Extended<R, A> {
    /// The released keys.
    pub released: R,
    /// The added keys.
    pub added: A,
}

/// One step from a table or list to a value in it.
enum Step {
    Key(String),
    Item,
}

/// Moves the added keys out of a document.
struct Splitter {
    released_keys: fn(&[Step]) -> Option<Vec<String>>,
    added_keys: fn(&[Step]) -> Option<Vec<String>>,
    path: Vec<Step>,
    /// The first unknown key of each split table, with a message that lists the keys of both types.
    unknown: Vec<Rejection>,
}

impl<R, A> Deref for Extended<R, A> {
    type Target = R;

    fn deref(&self) -> &R {
        &self.released
    }
}

/// Writes one document with the keys of both types.
impl<R: Serialize, A: Serialize> Serialize for Extended<R, A> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut joined = Value::try_from(&self.released).map_err(S::Error::custom)?;
        join(&mut joined, Value::try_from(&self.added).map_err(S::Error::custom)?);
        joined.serialize(serializer)
    }
}

impl<R, A> Extended<R, A> {
    /// Pairs the two parts of a section.
    pub fn new(released: R, added: A) -> Extended<R, A> {
        Extended { released, added }
    }
}

/// Reads one TOML document, without variables or a location in the error.
impl<R: DeserializeOwned, A: DeserializeOwned> std::str::FromStr for Extended<R, A> {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let document = DeTable::parse(text).map_err(Rejection::from);
        document.and_then(Self::from_document).map_err(|rejection| rejection.message)
    }
}

impl<R: DeserializeOwned, A: DeserializeOwned> Extended<R, A> {
    pub fn load(
        program: &str,
        path: Option<&Path>,
        environment: &Environment,
    ) -> Result<Loaded<Self>, ConfigError> {
        all_or_nothing(Self::survey(program, path, environment))
    }

    pub fn load_with_drop_ins(
        program: &str,
        path: Option<&Path>,
        environment: &Environment,
    ) -> Result<Loaded<Self>, ConfigError> {
        read_with_drop_ins(program, path, environment)
    }

    pub fn survey(
        program: &str,
        path: Option<&Path>,
        environment: &Environment,
    ) -> (Option<Loaded<Self>>, Vec<Problem>) {
        read_all(program, path, None, environment)
    }
}

impl<R: DeserializeOwned, A: DeserializeOwned> Decode for Extended<R, A> {
    fn from_document(mut document: Spanned<DeTable<'_>>) -> Result<Self, Rejection> {
        let mut splitter = Splitter {
            released_keys: keys::<R>,
            added_keys: keys::<A>,
            path: Vec::new(),
            unknown: Vec::new(),
        };
        let added = Spanned::new(document.span(), splitter.table(document.get_mut()));
        let released = R::from_document(document).map_err(|rejection| {
            splitter.unknown.into_iter().find(|unknown| unknown.span == rejection.span).unwrap_or(rejection)
        })?;
        Ok(Extended { released, added: A::from_document(added)? })
    }
}

impl Splitter {
    /// Returns the added part of a table, and leaves the released part and the unknown keys in it.
    fn table<'i>(&mut self, table: &mut DeTable<'i>) -> DeTable<'i> {
        let added_keys = (self.added_keys)(&self.path);
        let mut added = DeTable::new();
        if added_keys.as_ref().is_some_and(Vec::is_empty) {
            return added;
        }

        let released_keys = (self.released_keys)(&self.path);
        let mut has_unknown = false;
        for (key, mut value) in std::mem::take(table) {
            let name = key.get_ref().to_string();
            let accepts = |keys: &Option<Vec<String>>| keys.as_ref().is_none_or(|keys| keys.contains(&name));
            match (accepts(&released_keys), accepts(&added_keys)) {
                (false, true) => {
                    added.insert(key, value);
                    continue;
                }
                (true, true) => {
                    added.insert(key.clone(), self.value(Step::Key(name), &mut value));
                }
                (false, false) if !has_unknown => {
                    has_unknown = true;
                    let known = released_keys.iter().chain(&added_keys).flatten();
                    self.unknown
                        .push(Rejection { span: Some(key.span()), message: unknown_key(&name, known) });
                }
                _ => {}
            }

            table.insert(key, value);
        }
        added
    }

    /// Returns the added part of a value that both types accept.
    fn value<'i>(&mut self, step: Step, value: &mut Spanned<DeValue<'i>>) -> Spanned<DeValue<'i>> {
        self.path.push(step);
        let span = value.span();
        let added = match value.get_mut() {
            DeValue::Table(table) => DeValue::Table(self.table(table)),
            DeValue::Array(items) => {
                DeValue::Array(items.iter_mut().map(|item| self.value(Step::Item, item)).collect())
            }
            scalar => scalar.clone(),
        };
        self.path.pop();
        Spanned::new(span, added)
    }
}

/// The keys that `T` accepts in the table at `path`; `None` if it is not a struct, as for named sections.
///
/// serde has no reflection, but a struct lists its fields when it rejects a key.
fn keys<T: DeserializeOwned>(path: &[Step]) -> Option<Vec<String>> {
    let text = probe(path);
    let rejection = T::from_document(parse_inline(&text).ok()?).err()?;
    let known = rejection.message.strip_prefix("unknown field ``, ")?;
    Some(listed_keys(known).into_iter().map(String::from).collect())
}

/// A document whose only content is the empty key, at `path`.
fn probe(path: &[Step]) -> String {
    let entry = |key: &str, value: Value| Value::Table(Table::from_iter([(key.to_owned(), value)]));
    let document = path.iter().rev().fold(entry("", Value::Integer(0)), |value, step| match step {
        Step::Key(key) => entry(key, value),
        Step::Item => Value::Array(vec![value]),
    });
    inline(document)
}

fn unknown_key<'a>(name: &str, known: impl Iterator<Item = &'a String>) -> String {
    let mut quoted: Vec<String> = Vec::new();
    for key in known.map(|key| format!("`{key}`")) {
        if !quoted.contains(&key) {
            quoted.push(key);
        }
    }
    format!("unknown field `{name}`, expected one of {}", quoted.join(", "))
}

/// The reverse of splitting. A value that both types have is taken from the released one.
fn join(released: &mut Value, added: Value) {
    match (released, added) {
        (Value::Table(released), Value::Table(added)) => {
            for (key, value) in added {
                match released.get_mut(&key) {
                    Some(shared) => join(shared, value),
                    None => drop(released.insert(key, value)),
                }
            }
        }
        (Value::Array(released), Value::Array(added)) => {
            for (released, added) in released.iter_mut().zip(added) {
                join(released, added);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests;
