//! The strings that a session has received. They stay for its whole life and are rarely read, so they share one buffer.

use super::ConvertError;
use std::collections::HashMap;
use std::sync::Arc;

/// Strings by index.
#[derive(Debug, Default)]
pub(super) struct StringTable {
    text: String,
    /// Where each string ends.
    ends: Vec<u32>,
}

/// Reads a table for one message. A string is allocated once, however many series use it.
pub(super) struct Lookup<'a> {
    table: &'a StringTable,
    found: HashMap<u32, Arc<str>>,
}

impl StringTable {
    /// Appends strings. The caller limits their total size.
    pub(super) fn extend(&mut self, strings: &[String]) {
        self.text.reserve(strings.iter().map(String::len).sum());
        self.ends.reserve(strings.len());
        for string in strings {
            self.text.push_str(string);
            self.ends.push(self.text.len() as u32);
        }
    }

    pub(super) fn lookup(&self) -> Lookup<'_> {
        Lookup { table: self, found: HashMap::new() }
    }

    fn get(&self, index: usize) -> Option<&str> {
        let start = index.checked_sub(1).map_or(Some(&0), |before| self.ends.get(before))?;
        self.text.get(*start as usize..*self.ends.get(index)? as usize)
    }
}

impl Lookup<'_> {
    /// The string at `index`, which the message gave in `field`.
    pub(super) fn get(&mut self, index: u32, field: &'static str) -> Result<Arc<str>, ConvertError> {
        let text = self.table.get(index as usize).ok_or_else(|| {
            let reason = format!("no string {index} in a table of {}", self.table.ends.len());
            ConvertError::invalid(field, reason)
        })?;
        Ok(self.found.entry(index).or_insert_with(|| text.into()).clone())
    }
}
