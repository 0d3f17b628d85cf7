//! Builds the field index of one chunk.

use super::column::Column;
use super::dictionary::Dictionary;
use super::field::Field;
use super::{FieldIndex, hash, is_keyed, name_key, value_key};
use crate::block::filter::Shape;
use crate::encoding::{append_checksum, put};
use quorate_logql::line_fields;
use quorate_logs::{Entry, LINE_BYTES_MAX, Parser};
use std::borrow::Cow;
use std::io;
use zstd::bulk::Compressor;

/// The columns take at most this share of the compressed text, or this size if that is more. Errors come
/// first, and then the smallest.
const COLUMNS_PERCENT: usize = 20;
const COLUMNS_BYTES: usize = 2 << 10;

pub(crate) struct FieldBuilder {
    /// By the number of the parser.
    parsers: [Fields; 2],
    keys: Vec<u32>,
    entries: usize,
    /// Nested JSON repeats its prefixes, so a line's fields can exceed the limit that a query reports as an error.
    has_oversized_line: bool,
    buffer: String,
}

/// The first fields that a parser found.
struct Fields {
    parser: Parser,
    names: Dictionary,
    /// In the order of the names.
    fields: Vec<Field>,
    is_complete: bool,
}

impl FieldBuilder {
    pub(crate) fn new() -> FieldBuilder {
        let mut parsers = [Parser::Json, Parser::Logfmt].map(|parser| Fields {
            parser,
            names: Dictionary::for_names(),
            fields: Vec::new(),
            is_complete: true,
        });

        // Every query with a JSON parser needs its errors, which have no name.
        parsers[Parser::Json as usize].get("", hash(0, ""));
        FieldBuilder {
            parsers,
            keys: Vec::new(),
            entries: 0,
            has_oversized_line: false,
            buffer: String::new(),
        }
    }

    pub(crate) fn push(&mut self, entry: &Entry<'_>) {
        self.keys.extend(entry.metadata.iter().map(|(name, value)| value_key(hash(0, name), value)));
        let mut buffer = std::mem::take(&mut self.buffer);
        let mut bytes = 0;
        line_fields(entry.line, &mut buffer, |parser, name, value| {
            bytes += name.len() + value.len();
            self.has_oversized_line |= bytes > 2 * LINE_BYTES_MAX;
            if !self.has_oversized_line {
                self.add(parser, name, &value, matches!(value, Cow::Owned(_)));
            }
        });
        self.buffer = buffer;
        self.entries += 1;
    }

    #[inline]
    fn add(&mut self, parser: Parser, name: &str, value: &str, is_escaped: bool) {
        let name_hash = hash(0, name);
        let field = self.parsers[parser as usize].get(name, name_hash);
        let is_known =
            field.is_some_and(|field| field.add(self.entries, name, value, || value_key(name_hash, value)));
        let lacks_key = || !is_known && is_keyed(value);
        if is_escaped || lacks_key() {
            self.keys.push(value_key(name_hash, value));
        }
    }

    /// Appends the index of a chunk whose text was compressed to `frame_bytes`. `None` if it can have none.
    pub(crate) fn write(
        mut self,
        frame_bytes: usize,
        compressor: &mut Compressor<'_>,
        out: &mut Vec<u8>,
    ) -> io::Result<Option<FieldIndex>> {
        if self.has_oversized_line {
            return Ok(None);
        }

        let start = out.len();
        let mut columns = Vec::new();
        let mut bounds = Vec::new();
        put(out, self.parsers.len() as u64);

        for Fields { parser, names, fields, is_complete } in self.parsers {
            let keys: Vec<u16> = if is_complete { names.texts().map(name_key).collect() } else { Vec::new() };
            for value in [is_complete.into(), keys.len() as u64] {
                put(out, value);
            }

            for key in keys {
                put(out, key.into());
            }

            for (name, field) in names.texts().zip(fields) {
                let column = Column { parser, name };
                bounds.extend(field.encode_bounds(column).unwrap_or_default());
                let encoded = field.encode(column, self.entries, compressor)?;
                columns.extend(encoded.map(|encoded| (!name.is_empty(), encoded)));
            }
        }

        columns.sort_by_key(|(has_name, encoded)| (*has_name, encoded.len()));
        let bytes_max = (frame_bytes * COLUMNS_PERCENT / 100).max(COLUMNS_BYTES);
        for (_, encoded) in columns {
            if out.len() - start + encoded.len() <= bytes_max {
                out.extend_from_slice(&encoded);
            }
        }

        // Outside the limit, so that they displace no column.
        out.append(&mut bounds);
        append_checksum(out, start);
        let columns = (start as u64, out.len() - start);
        self.keys.sort_unstable();
        self.keys.dedup();

        let filter = Shape::of_fields(self.keys.len(), frame_bytes);
        filter.write(&self.keys, out);
        Ok(Some(FieldIndex { columns, filter }))
    }
}

impl Fields {
    /// Finds or adds a field; `None` if there is no room for it.
    #[inline]
    fn get(&mut self, name: &str, name_hash: u64) -> Option<&mut Field> {
        let found = self.names.number(name, (name_hash >> 32) as u32);
        self.is_complete &= found.is_some();
        let (number, is_new) = found?;
        if is_new {
            self.fields.push(Field::new());
        }
        self.fields.get_mut(usize::from(number) - 1)
    }
}
