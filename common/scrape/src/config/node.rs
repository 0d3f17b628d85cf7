//! A YAML, JSON or TOML document as a tree with line numbers.
//!
//! Jobs are read from this tree instead of straight from the text, so that an invalid job does not hide the others.

use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess};
use serde::ser::{Serialize, Serializer};
use serde_saphyr::Spanned;
use std::fmt;
use std::io::Read;
use std::path::Path;

/// Maximum size of a configuration or target file.
const FILE_BYTES_MAX: u64 = 16 << 20;
/// The parser recurses with large frames, so it gets a thread with this stack. Only the pages that it uses are committed.
const STACK_BYTES: usize = 64 << 20;
const DEPTH_MAX: usize = 24;
/// Keys whose values may hold credentials.
const SECRET_KEYS: [&str; 4] = ["password", "credentials", "bearer_token", "client_secret"];
const SECRET_TABLES: [&str; 5] = ["http_headers", "params", "labels", "tls_config", "oauth2"];

/// A value and its position. It prints and serializes without credentials.
#[derive(Clone)]
pub struct Node {
    /// Zero if unknown.
    pub(crate) line: u64,
    pub(crate) value: Value,
}

#[derive(Clone, PartialEq)]
pub(crate) enum Value {
    Null,
    Scalar(String),
    /// An unquoted number or boolean, and its byte range in the source.
    Plain(String, Option<std::ops::Range<usize>>),
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

/// An invalid value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Invalid {
    pub line: u64,
    pub message: String,
}

impl Invalid {
    /// `file:line`.
    pub(crate) fn place(&self, file: &str) -> String {
        if self.line == 0 { file.to_owned() } else { format!("{file}:{}", self.line) }
    }
}

impl Node {
    /// Parses YAML, which includes JSON.
    pub(crate) fn from_yaml(text: &str) -> Result<Node, Invalid> {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
        let parsed = std::thread::scope(|scope| {
            thread.spawn_scoped(scope, || Node::parse(text)).ok().and_then(|thread| thread.join().ok())
        });
        parsed
            .unwrap_or_else(|| Err(Invalid { line: 0, message: "failed to run the YAML parser".to_owned() }))
    }

    fn parse(text: &str) -> Result<Node, Invalid> {
        let text = text.trim_start_matches('\u{feff}');
        let mut options = serde_saphyr::Options::default();
        // A snippet could show a password.
        options.with_snippet = false;
        options.non_finite_float_policy = serde_saphyr::NonFiniteFloatPolicy::PassThrough;
        if let Some(budget) = &mut options.budget {
            budget.max_depth = DEPTH_MAX;
            budget.enforce_alias_anchor_ratio = false;
        }
        let mut node: Node = serde_saphyr::from_str_with_options(text, options).map_err(|error| Invalid {
            line: error.location().map_or(0, |location| location.line()),
            message: format!("invalid YAML: {error}"),
        })?;
        node.restore_scalars(text);
        Ok(node)
    }

    /// Reads a regular file. Errors have no line.
    pub(crate) fn read_text(path: &Path) -> Result<String, Invalid> {
        let text = read_file(path, FILE_BYTES_MAX).and_then(|bytes| {
            String::from_utf8(bytes).map_err(|_| std::io::Error::other("not UTF-8: save it as UTF-8"))
        });
        text.map_err(|error| Invalid { line: 0, message: format!("failed to read the file: {error}") })
    }

    pub(crate) fn invalid(&self, message: impl Into<String>) -> Invalid {
        Invalid { line: self.line, message: message.into() }
    }

    /// Prometheus reads `version: 1.10` as the text `1.10`, not as a number.
    fn restore_scalars(&mut self, source: &str) {
        match &mut self.value {
            Value::Plain(parsed, range) => {
                let written = range.take().and_then(|range| source.get(range));
                self.value = Value::Scalar(written.unwrap_or(parsed).to_owned());
            }
            Value::List(items) => items.iter_mut().for_each(|item| item.restore_scalars(source)),
            Value::Map(pairs) => pairs.iter_mut().for_each(|(_, item)| item.restore_scalars(source)),
            Value::Null | Value::Scalar(_) => {}
        }
    }
}

/// Reads a regular file of at most `bytes_max`. Opening a named pipe would block.
pub(crate) fn read_file(path: &Path, bytes_max: u64) -> std::io::Result<Vec<u8>> {
    if !std::fs::metadata(path)?.is_file() {
        return Err(std::io::Error::other("not a regular file"));
    }
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        return Err(std::io::Error::other(format!("larger than {bytes_max} bytes")));
    }
    Ok(bytes)
}

/// Moving a job within its file does not change it.
impl PartialEq for Node {
    fn eq(&self, other: &Node) -> bool {
        self.value == other.value
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&serde_json::to_string(self).unwrap_or_default())
    }
}

impl Serialize for Node {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let hidden = Node { line: 0, value: Value::Scalar("<secret>".to_owned()) };
        let is_secret = |key: &str| SECRET_KEYS.contains(&key) || SECRET_TABLES.contains(&key);
        match &self.value {
            Value::Null => serializer.serialize_unit(),
            Value::Scalar(text) | Value::Plain(text, _) => serializer.serialize_str(text),
            Value::List(items) => serializer.collect_seq(items),
            Value::Map(pairs) => serializer.collect_map(
                pairs.iter().map(|(key, node)| (key, if is_secret(key) { &hidden } else { node })),
            ),
        }
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Node, D::Error> {
        let Spanned { mut value, defined, .. } = Spanned::<Value>::deserialize(deserializer)?;
        if let Value::Plain(_, range) = &mut value {
            let span = defined.span();
            let bytes = span.byte_offset().zip(span.byte_len()).filter(|(_, len)| *len > 0);
            *range = bytes.map(|(start, len)| start as usize..(start + len) as usize);
        }
        Ok(Node { line: defined.line(), value })
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(ValueVisitor)
    }
}

struct ValueVisitor;

fn plain<E>(value: impl ToString) -> Result<Value, E> {
    Ok(Value::Plain(value.to_string(), None))
}

impl<'de> de::Visitor<'de> for ValueVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value, a list or a table")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_none<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        plain(value)
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        plain(value)
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        plain(value)
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        plain(value)
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(Value::Scalar(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        std::iter::from_fn(|| items.next_element().transpose()).collect::<Result<_, _>>().map(Value::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut pairs = Vec::new();
        while let Some(key) = entries.next_key::<String>()? {
            pairs.push((key, entries.next_value()?));
        }
        Ok(Value::Map(pairs))
    }
}
