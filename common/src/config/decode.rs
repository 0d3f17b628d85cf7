//! Turns a TOML document into a configuration, with the position of what is rejected.

use serde::de::DeserializeOwned;
use std::ops::Range;
use toml::de::{DeTable, DeValue};
use toml::{Spanned, Table, Value};

/// A type that the loader can read.
pub(crate) trait Decode: Sized {
    fn from_document(document: Spanned<DeTable<'_>>) -> Result<Self, Rejection>;

    fn from_table(table: &Table) -> Result<Self, Rejection> {
        Self::from_document(parse_inline(&inline(Value::Table(table.clone())))?)
    }
}

/// The only deserialiser for configuration types: each further one would compile every struct's code again.
impl<T: DeserializeOwned> Decode for T {
    fn from_document(document: Spanned<DeTable<'_>>) -> Result<T, Rejection> {
        Ok(T::deserialize(toml::Deserializer::from(document))?)
    }
}

/// Why a document was rejected.
pub(crate) struct Rejection {
    /// The bytes of the offending key or value.
    pub(crate) span: Option<Range<usize>>,
    /// The message, in serde's wording.
    pub(crate) message: String,
}

impl From<toml::de::Error> for Rejection {
    fn from(error: toml::de::Error) -> Rejection {
        Rejection { span: error.span(), message: error.message().to_owned() }
    }
}

/// A table as one inline value. Section headers would repeat each parent's key, so their size is not bounded.
pub(crate) fn inline(mut table: Value) -> String {
    quote_dates(&mut table);
    table.to_string()
}

/// No key takes a date, but a label or a name in a variable may look like one.
fn quote_dates(value: &mut Value) {
    match value {
        Value::Datetime(date) => *value = Value::String(date.to_string()),
        Value::Array(items) => items.iter_mut().for_each(quote_dates),
        Value::Table(table) => {
            for (_, value) in table.iter_mut() {
                quote_dates(value);
            }
        }
        _ => {}
    }
}

pub(crate) fn parse_inline(text: &str) -> Result<Spanned<DeTable<'_>>, Rejection> {
    match DeValue::parse(text)?.into_inner() {
        DeValue::Table(table) => Ok(Spanned::new(0..text.len(), table)),
        _ => Err(Rejection { span: None, message: "expected a table".to_owned() }),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_long_section_name_is_converted_once() {
        let name = "n".repeat(10_000);
        let keys: Vec<String> = (0..1000).map(|at| format!("a{at}.x = 1")).collect();
        let text = format!("[{name}]\n{}", keys.join("\n"));
        assert!(super::inline(toml::Value::Table(text.parse().unwrap())).len() < 2 * text.len());
    }
}
