//! A parsed file: lists, tables and scalars, each with its source position. TOML, YAML and JSON share this tree. Rules,
//! scrape jobs and imported configurations are read from it, so that an invalid item does not hide the others.

mod toml;
mod yaml;

use std::fmt;
use std::path::Path;
use std::sync::Arc;

/// Maximum size of a rule file.
pub const FILE_BYTES_MAX: u64 = 4 << 20;
/// Maximum number of values in a rule file, after alias expansion.
const NODES_MAX: usize = 500_000;
/// Maximum nesting depth. Valid files need less than half of it.
const DEPTH_MAX: usize = 24;

/// A source position, 1-based.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// The line.
    pub line: u32,
    /// The column, in characters.
    pub column: u32,
}

/// A value and its position.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    /// The position.
    pub place: Place,
    /// The value.
    pub value: Value,
}

/// A document value.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// Empty, or `null`.
    Nothing,
    /// A string, number or boolean, in text form.
    Scalar(Arc<str>),
    /// A list.
    List(Arc<[Node]>),
    /// A table, in file order. May contain duplicate keys.
    Table(Arc<[(Node, Node)]>),
}

/// A syntax error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct DocumentError {
    /// The position of the error.
    pub place: Place,
    /// The cause.
    pub message: String,
}

/// The documents of a file, up to its first invalid one. Only YAML can have several.
#[non_exhaustive]
pub struct Documents {
    /// The valid documents.
    pub roots: Vec<Node>,
    /// The errors of the document after `roots`.
    pub errors: Vec<DocumentError>,
}

/// Parses a file as TOML if its extension is `.toml`, and otherwise as YAML or JSON. Like Prometheus, reads only the
/// first YAML document.
///
/// # Errors
/// Returns the syntax errors. The YAML parser stops at the first.
pub fn read(file: &Path, text: &str) -> Result<Node, Vec<DocumentError>> {
    read_all(file, text).first()
}

/// As [`read`], with all documents.
pub fn read_all(file: &Path, text: &str) -> Documents {
    if !is_toml(file) {
        // JSON is a subset of YAML, so the YAML parser provides its positions too.
        return read_yaml(text, NODES_MAX);
    }
    match toml::read(text.trim_start_matches('\u{feff}')) {
        Ok(root) => Documents { roots: vec![root], errors: Vec::new() },
        Err(errors) => Documents { roots: Vec::new(), errors },
    }
}

/// Parses YAML or JSON with at most `nodes_max` values after alias expansion.
pub fn read_yaml(text: &str, nodes_max: usize) -> Documents {
    yaml::read(text.trim_start_matches('\u{feff}'), nodes_max)
}

/// Whether a file is read as TOML.
pub fn is_toml(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml"))
}

impl Documents {
    /// The first document. An empty file counts as an empty document.
    ///
    /// # Errors
    /// It has a syntax error.
    pub fn first(&self) -> Result<Node, Vec<DocumentError>> {
        match self.roots.first() {
            Some(root) => Ok(root.clone()),
            None if self.errors.is_empty() => {
                Ok(Node { place: Place { line: 1, column: 1 }, value: Value::Nothing })
            }
            None => Err(self.errors.clone()),
        }
    }
}

impl Node {
    /// An error at this value.
    pub fn invalid(&self, message: impl Into<String>) -> DocumentError {
        DocumentError { place: self.place, message: message.into() }
    }
}

impl Value {
    /// The type name, for error messages.
    pub fn kind(&self) -> &'static str {
        match self {
            Value::Nothing => "nothing",
            Value::Scalar(_) => "a string",
            Value::List(_) => "a list",
            Value::Table(_) => "a table",
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.line, self.column)
    }
}

#[cfg(test)]
mod tests;
