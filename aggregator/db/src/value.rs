//! The values that statements take and return: integers, text and bytes.

use sqlx::postgres::PgRow;
use sqlx::sqlite::SqliteRow;
use sqlx::{Column, ColumnIndex, Decode, Row as _, Sqlite, Type, TypeInfo};
use std::sync::Arc;

/// PostgreSQL's text cannot contain NUL. It is stored as this character twice, and the character itself is followed by
/// U+0002, which keeps the sort order.
const ESCAPE: char = '\u{1}';

/// A parameter or a column's value. NULL has a type, because PostgreSQL fixes it when it prepares a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// A 64-bit integer.
    Integer(Option<i64>),
    /// UTF-8 text.
    Text(Option<String>),
    /// Bytes.
    Bytes(Option<Vec<u8>>),
}

macro_rules! into_value {
    ($variant:ident: $($from:ty),*) => {$(
        impl From<$from> for Value {
            fn from(value: $from) -> Value {
                Value::$variant(Some(value.into()))
            }
        }

        impl From<Option<$from>> for Value {
            fn from(value: Option<$from>) -> Value {
                Value::$variant(value.map(Into::into))
            }
        }
    )*};
}

into_value!(Integer: i64, u32);
into_value!(Text: &str, &String, String);
into_value!(Bytes: Vec<u8>);

impl From<&Option<String>> for Value {
    fn from(value: &Option<String>) -> Value {
        Value::Text(value.clone())
    }
}

/// A type that a column can be read as.
pub trait FromValue<'r>: Decode<'r, Sqlite> + Type<Sqlite> {
    /// `None` if the value has another type or is out of range.
    fn from_value(value: &'r Value) -> Option<Self>;
}

macro_rules! from_value {
    ($($to:ty: $variant:ident($inner:ident) => $converted:expr;)*) => {$(
        impl<'r> FromValue<'r> for $to {
            fn from_value(value: &'r Value) -> Option<Self> {
                let Value::$variant(Some($inner)) = value else { return None };
                $converted
            }
        }
    )*};
}

from_value! {
    i64: Integer(number) => Some(*number);
    u32: Integer(number) => u32::try_from(*number).ok();
    &'r str: Text(text) => Some(text);
    String: Text(text) => Some(text.clone());
    &'r [u8]: Bytes(bytes) => Some(bytes);
    Vec<u8>: Bytes(bytes) => Some(bytes.clone());
}

impl<'r, T: FromValue<'r>> FromValue<'r> for Option<T> {
    fn from_value(value: &'r Value) -> Option<Self> {
        match value {
            Value::Integer(None) | Value::Text(None) | Value::Bytes(None) => Some(None),
            _ => T::from_value(value).map(Some),
        }
    }
}

/// One row of a result.
pub struct Row(Columns);

enum Columns {
    Sqlite(SqliteRow),
    Postgres { names: Arc<[String]>, values: Vec<Value> },
}

impl Row {
    /// The value of the column with this name.
    pub fn try_get<'r, T: FromValue<'r>>(&'r self, name: &str) -> sqlx::Result<T> {
        self.at(match &self.0 {
            Columns::Sqlite(row) => name.index(row)?,
            Columns::Postgres { names, .. } => names
                .iter()
                .position(|known| known == name)
                .ok_or_else(|| sqlx::Error::ColumnNotFound(name.to_owned()))?,
        })
    }

    /// The value of the column at this position.
    pub fn at<'r, T: FromValue<'r>>(&'r self, index: usize) -> sqlx::Result<T> {
        match &self.0 {
            Columns::Sqlite(row) => row.try_get(index),
            Columns::Postgres { names, values } => {
                values.get(index).and_then(T::from_value).ok_or_else(|| sqlx::Error::ColumnDecode {
                    index: names.get(index).cloned().unwrap_or_else(|| index.to_string()),
                    source: format!("expected {}", std::any::type_name::<T>()).into(),
                })
            }
        }
    }

    pub(crate) fn from_sqlite(row: SqliteRow) -> Row {
        Row(Columns::Sqlite(row))
    }

    pub(crate) fn from_postgres(rows: Vec<PgRow>) -> sqlx::Result<Vec<Row>> {
        let names: Arc<[String]> =
            rows.iter().take(1).flat_map(PgRow::columns).map(|column| column.name().to_owned()).collect();
        let convert = |row: PgRow| {
            let values = (0..row.len()).map(|index| decode(&row, index)).collect::<sqlx::Result<_>>()?;
            Ok(Row(Columns::Postgres { names: names.clone(), values }))
        };
        rows.into_iter().map(convert).collect()
    }
}

fn decode(row: &PgRow, index: usize) -> sqlx::Result<Value> {
    Ok(match row.try_column(index)?.type_info().name() {
        "INT8" => Value::Integer(row.try_get(index)?),
        "INT4" => Value::Integer(row.try_get::<Option<i32>, _>(index)?.map(i64::from)),
        "BYTEA" => Value::Bytes(row.try_get(index)?),
        _ => Value::Text(row.try_get::<Option<String>, _>(index)?.map(unescape)),
    })
}

pub(crate) fn escape(text: String) -> String {
    if !text.bytes().any(|byte| byte <= 1) {
        return text;
    }
    text.replace(ESCAPE, "\u{1}\u{2}").replace('\0', "\u{1}\u{1}")
}

fn unescape(text: String) -> String {
    if !text.contains(ESCAPE) {
        return text;
    }
    text.replace("\u{1}\u{1}", "\0").replace("\u{1}\u{2}", "\u{1}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaping_is_reversible_and_keeps_the_order() {
        let mut texts = vec![String::new()];
        for _ in 0..4 {
            let longer =
                texts.iter().flat_map(|text| ['\0', '\u{1}', '\u{2}', 'é'].map(|c| format!("{text}{c}")));
            texts = longer.chain([String::new()]).collect();
        }
        texts.sort();
        let escaped: Vec<String> = texts.iter().cloned().map(escape).collect();
        assert!(escaped.is_sorted() && !escaped.concat().contains('\0'));
        assert_eq!(escaped.into_iter().map(unescape).collect::<Vec<_>>(), texts);
    }
}
