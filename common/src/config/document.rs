//! Checks one configuration file on its own and collects all its errors.
//!
//! The parser stops at the first invalid key, so that key is removed and the rest is parsed again, until it is valid or
//! nothing more can be removed. The remainder can then be validated further.

use super::decode::Decode;
use super::merge::identity;
use super::problem::{Problem, phrase};
use serde::Deserialize;
use std::ops::Range;
use std::path::Path;
use toml::de::{DeTable, DeValue, Error};
use toml::{Spanned, Table};

/// Maximum errors reported per file.
const PROBLEMS_MAX: usize = 50;

/// Returns a file's problems and its valid remainder.
pub(super) fn check<T: Decode>(file: &Path, text: &str) -> (Vec<Problem>, Table) {
    let (mut document, errors) = DeTable::parse_recoverable(text);
    let place = |span: Option<Range<usize>>| span.map_or(0, |span| span.start);
    let broken = |error: &Error| Problem::at(file, text, place(error.span()), phrase("", error.message()));
    if !errors.is_empty() {
        return (errors.iter().take(PROBLEMS_MAX).map(broken).collect(), Table::new());
    }

    let mut problems = Vec::new();
    while let Err(error) = T::from_document(document.clone()) {
        let mut path = Vec::new();
        let found = error.span.as_ref().is_some_and(|span| take_out(document.get_mut(), span, &mut path));
        path.reverse();
        problems.push(Problem::at(file, text, place(error.span), phrase(&path.join("."), &error.message)));
        if !found || problems.len() == PROBLEMS_MAX {
            return (problems, Table::new());
        }
    }

    let rest = Table::deserialize(toml::Deserializer::from(document));
    (problems, rest.unwrap_or_default())
}

/// The location of a key's value in an already validated file; `None` if it is absent. A table in a list is identified
/// by its `name`.
pub(super) fn place(file: &Path, text: &str, key: &str) -> Option<String> {
    let (document, _) = DeTable::parse_recoverable(text);
    let mut table = document.get_ref();
    let mut rest = key;
    loop {
        let (part, below) = rest.split_once('.').unwrap_or((rest, ""));
        let (_, value) = table.iter().find(|(name, _)| name.get_ref() == part)?;
        let found = match value.get_ref() {
            DeValue::Table(inner) if !below.is_empty() => {
                table = inner;
                rest = below;
                continue;
            }
            DeValue::Array(items) if !below.is_empty() => {
                let identity = identity(&key[..key.len() - below.len() - 1]);
                let entry = items.iter().find(|item| is_named(item, identity.unwrap_or("name"), below));
                // If the list adds up, another file may have the entry.
                entry.or(identity.is_none().then_some(value))?
            }
            _ => value,
        };

        return Some(Problem::at(file, text, found.span().start, String::new()).place);
    }
}

fn is_named(item: &Spanned<DeValue<'_>>, key: &str, name: &str) -> bool {
    item.get_ref().get(key).and_then(|own| own.get_ref().as_str()) == Some(name)
}

/// Removes the innermost entry that covers `span`, and records its key path, innermost first.
fn take_out(table: &mut DeTable<'_>, span: &Range<usize>, path: &mut Vec<String>) -> bool {
    let mut hit = None;
    for (key, value) in table.iter_mut() {
        let name = key.get_ref().to_string();
        if take_out_below(value, span, path) {
            path.push(name);
            return true;
        }
        if key.span() == *span || covers(&value.span(), span) {
            hit = Some((key.clone(), name));
        }
    }

    hit.is_some_and(|(key, name)| {
        path.push(name);
        table.remove(&key).is_some()
    })
}

fn take_out_below(value: &mut Spanned<DeValue<'_>>, span: &Range<usize>, path: &mut Vec<String>) -> bool {
    match value.get_mut() {
        DeValue::Table(table) => take_out(table, span, path),
        DeValue::Array(items) => items.iter_mut().any(|item| take_out_below(item, span, path)),
        _ => false,
    }
}

fn covers(outer: &Range<usize>, inner: &Range<usize>) -> bool {
    outer.start <= inner.start && inner.end <= outer.end
}
