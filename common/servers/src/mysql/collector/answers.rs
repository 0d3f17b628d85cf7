//! A server's answers, in the vocabulary that MariaDB and older versions of MySQL share. Pure.

use crate::client::Rows;
use std::collections::BTreeMap;

/// The latest answer to each query.
#[derive(Clone, Default)]
pub(super) struct Answers {
    pub variables: Record,
    pub status: Record,
    pub results: BTreeMap<&'static str, Vec<Record>>,
}

/// Values by their lowercase names.
#[derive(Clone, Default)]
pub(super) struct Record(pub BTreeMap<String, String>);

impl Answers {
    pub(super) fn is_mariadb(&self) -> bool {
        // `version` can be configured.
        self.variables.0.contains_key("max_statement_time")
    }

    pub(super) fn rows(&self, query: &str) -> &[Record] {
        self.results.get(query).map_or(&[], Vec::as_slice)
    }

    pub(super) fn sum(&self, query: &str, column: &str) -> f64 {
        self.rows(query).iter().fold(0.0, |sum, row| sum + row.value(column))
    }
}

impl Record {
    pub(super) fn of_pairs(result: &Rows) -> Record {
        Record(result.rows.iter().filter_map(|row| Some((key(row.first()?), row.get(1)?.clone()))).collect())
    }

    pub(super) fn of_rows(result: &Rows) -> Vec<Record> {
        let keys = || result.columns.iter().map(|name| key(name));
        result.rows.iter().map(|row| Record(keys().zip(row.iter().cloned()).collect())).collect()
    }

    pub(super) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// NULL and an absent value are 0.
    pub(super) fn value(&self, name: &str) -> f64 {
        number(self.text(name)).unwrap_or_default()
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        self.value(name) > 0.0
    }
}

pub(super) fn key(name: &str) -> String {
    let name = name.to_ascii_lowercase();
    let words = name.split('_').map(|word| match word {
        "source" => "master",
        "replica" => "slave",
        _ => word,
    });
    // Commands are counted under both names.
    if name.starts_with("com_") { name.clone() } else { words.collect::<Vec<_>>().join("_") }
}

pub(super) fn number(text: &str) -> Option<f64> {
    match text {
        "ON" | "Yes" | "NO_LOCK" | "NO_LOCK_NO_ADMIN" => Some(1.0),
        "OFF" | "No" | "Connecting" | "Preparing" => Some(0.0),
        _ => text.parse().ok().filter(|number: &f64| number.is_finite()),
    }
}
