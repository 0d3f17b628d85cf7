//! What a visitor needs of the entries of a scan, so that a source can answer from its indexes.

use crate::entry::Metadata;
use crate::level::Level;

/// A LogQL parser without parameters or flags. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Parser {
    /// `| json`
    Json = 0,
    /// `| logfmt`
    Logfmt = 1,
}

/// A source may ignore any of these.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Hints {
    /// A wanted entry has each of these names and values: as a stream label, as metadata, or as a field that a
    /// [`Parser`] finds in its line.
    pub labels: Vec<(String, String)>,
    /// A wanted entry satisfies each of these.
    pub numbers: Vec<NumberRange>,
    /// Set if the visitor accepts groups in place of entries. The log store uses only `rows`.
    pub projection: Option<Projection>,
    /// Set if the visitor accepts rows in place of entries.
    pub rows: Option<Projection>,
}

/// Requires a label: in the stream, in the metadata, or as a field whose value is not a number outside a range.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct NumberRange {
    /// The label's name.
    pub name: String,
    /// The parsers that may extract it.
    pub parsers: Vec<Parser>,
    /// The smallest wanted number, never NaN.
    pub min: f64,
    /// The largest wanted number, never NaN.
    pub max: f64,
}

impl Eq for NumberRange {}

/// The parts of an entry that a visitor reads, besides its stream, time and order. The line is not among them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Projection {
    /// Fields of the line.
    pub fields: Vec<(Parser, String)>,
    /// Names in the metadata, and that of the level; `None` for all.
    pub metadata: Option<Vec<String>>,
}

/// Entries of one stream that are equal in all parts of a [`Projection`].
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Group<'a> {
    /// Their level; that of any one of them if the projection does not name it.
    pub level: Level,
    /// Their metadata. It may be empty if it has none of the projection's names.
    pub metadata: Metadata<'a>,
    /// The first value of each of the projection's fields, if their lines have one.
    pub fields: &'a [Option<&'a str>],
    /// The time and order of each entry.
    pub positions: &'a [(i64, u64)],
}
