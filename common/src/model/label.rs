//! Labels: sorted name-value pairs that, with a metric name, identify a series.

use std::fmt;
use std::sync::Arc;

/// Maximum length of a label name or value. Exporters put command lines and SQL statements into labels.
pub const LABEL_BYTES_MAX: usize = 16_384;
/// Maximum labels per series, excluding the metric name.
pub const LABELS_MAX: usize = 128;

/// A set of labels with unique names, sorted by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Labels(Arc<[(Arc<str>, Arc<str>)]>);

/// Why a set of labels is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LabelError {
    /// Not a valid label name.
    #[error("label name `{}` {}", .0.escape_debug(), name_problem(.0))]
    Name(String),
    /// A name that only the aggregator may set.
    #[error("label name `{0}` is reserved")]
    Reserved(String),
    /// A duplicate name.
    #[error("label `{0}` is duplicated")]
    Duplicate(String),
    /// A name or value that is too long.
    #[error("label `{name}`: {bytes} bytes, limit {LABEL_BYTES_MAX}")]
    Long {
        /// The label's name.
        name: String,
        /// The length.
        bytes: usize,
    },
    /// Too many labels.
    #[error("{0} labels, limit {LABELS_MAX}")]
    Many(usize),
    /// Not a valid metric name.
    #[error("metric name `{}` is empty, has a control character or exceeds {LABEL_BYTES_MAX} bytes", .0.escape_debug())]
    Metric(String),
}

impl Labels {
    /// Sorts and validates pairs. Empty values are dropped, since Prometheus treats them as absent.
    ///
    /// As in Prometheus 3, a name may be any UTF-8 text. Control characters and `__name__` are refused.
    pub fn new<N, V>(pairs: impl IntoIterator<Item = (N, V)>) -> Result<Labels, LabelError>
    where
        N: Into<Arc<str>>,
        V: Into<Arc<str>>,
    {
        let mut pairs: Vec<(Arc<str>, Arc<str>)> =
            pairs.into_iter().map(|(n, v)| (n.into(), v.into())).filter(|(_, v)| !v.is_empty()).collect();
        pairs.sort();

        if pairs.len() > LABELS_MAX {
            return Err(LabelError::Many(pairs.len()));
        }

        for (name, value) in &pairs {
            check(name, value)?;
        }

        if let Some(twice) = pairs.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            return Err(LabelError::Duplicate(twice[0].0.to_string()));
        }
        Ok(Labels(pairs.into()))
    }

    /// Puts the pairs of another set together again, in their order. It checks nothing.
    #[doc(hidden)]
    pub fn reassemble(pairs: impl Iterator<Item = (Arc<str>, Arc<str>)>) -> Labels {
        Labels(pairs.collect())
    }

    /// As [`Labels::new`], but only for names that need no quotes and do not start with `__`.
    pub fn legacy<N, V>(pairs: impl IntoIterator<Item = (N, V)>) -> Result<Labels, LabelError>
    where
        N: Into<Arc<str>>,
        V: Into<Arc<str>>,
    {
        let labels = Labels::new(pairs)?;
        for (name, _) in labels.iter() {
            if name.starts_with("__") {
                return Err(LabelError::Reserved(name.into()));
            }
            if !is_legacy_name(name) {
                return Err(LabelError::Name(name.into()));
            }
        }
        Ok(labels)
    }

    /// The value of a label; `None` if it is absent.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(n, _)| &**n == name).map(|(_, v)| &**v)
    }

    /// The pairs, sorted by name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        self.0.iter().map(|(n, v)| (&**n, &**v))
    }

    /// The reference count of this allocation. Equal sets that were allocated separately do not count.
    pub fn holders(&self) -> usize {
        Arc::strong_count(&self.0)
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

fn check(name: &Arc<str>, value: &Arc<str>) -> Result<(), LabelError> {
    for bytes in [name.len(), value.len()] {
        if bytes > LABEL_BYTES_MAX {
            return Err(LabelError::Long { name: name.chars().take(80).collect(), bytes });
        }
    }
    if &**name == "__name__" {
        return Err(LabelError::Reserved(name.to_string()));
    }
    if !is_printable(name) {
        return Err(LabelError::Name(name.to_string()));
    }
    Ok(())
}

/// Validates a metric name.
pub fn check_metric_name(name: &str) -> Result<(), LabelError> {
    let fits = name.len() <= LABEL_BYTES_MAX && is_printable(name);
    if fits { Ok(()) } else { Err(LabelError::Metric(name.chars().take(80).collect())) }
}

/// Whether a label name needs no quotes in a query.
pub fn is_legacy_name(name: &str) -> bool {
    is_identifier(name, false)
}

/// Whether a metric name needs no quotes in a query.
pub fn is_legacy_metric_name(name: &str) -> bool {
    is_identifier(name, true)
}

fn is_printable(name: &str) -> bool {
    !name.is_empty() && !name.contains(char::is_control)
}

fn name_problem(name: &str) -> &'static str {
    if is_printable(name) { "is not [a-zA-Z_][a-zA-Z0-9_]*" } else { "is empty or has a control character" }
}

fn is_identifier(text: &str, colon: bool) -> bool {
    let first = |b: u8| b.is_ascii_alphabetic() || b == b'_' || (colon && b == b':');
    let mut bytes = text.bytes();
    bytes.next().is_some_and(first) && bytes.all(|b| first(b) || b.is_ascii_digit())
}

impl fmt::Display for Labels {
    /// Prometheus syntax, `{a="b","c.d"="e"}`, with escaped values. An empty set prints nothing.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_empty() {
            return Ok(());
        }
        for (at, (name, value)) in self.iter().enumerate() {
            f.write_str(if at == 0 { "{" } else { "," })?;
            if is_legacy_name(name) { f.write_str(name) } else { write_quoted(f, name) }?;
            f.write_str("=")?;
            write_quoted(f, value)?;
        }
        f.write_str("}")
    }
}

pub(super) fn write_quoted(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    f.write_str("\"")?;
    for c in text.chars() {
        match c {
            '\\' => f.write_str("\\\\")?,
            '"' => f.write_str("\\\"")?,
            '\n' => f.write_str("\\n")?,
            c => write!(f, "{c}")?,
        }
    }
    f.write_str("\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sorts_escapes_and_leaves_out_empty() {
        let labels = Labels::new([("b", "x\"\\\n"), ("a", "1"), ("c", "")]).unwrap();
        assert_eq!(labels.to_string(), r#"{a="1",b="x\"\\\n"}"#);
        assert_eq!(labels.get("a"), Some("1"));
        assert_eq!(labels.get("c"), None);
    }

    #[test]
    fn errors_name_the_invalid_label() {
        let check = |pairs: &[(&str, &str)]| Labels::new(pairs.iter().copied()).unwrap_err().to_string();
        assert_eq!(check(&[("a", "1"), ("a", "2")]), "label `a` is duplicated");
        assert_eq!(check(&[("__name__", "x")]), "label name `__name__` is reserved");
        assert_eq!(check(&[("a\n", "x")]), r"label name `a\n` is empty or has a control character");
        let long = "x".repeat(20_000);
        assert_eq!(check(&[("x", &long)]), "label `x`: 20000 bytes, limit 16384");
    }

    #[test]
    fn utf8_names_are_accepted_and_quoted() {
        let labels = Labels::new([("service.name", "cart"), ("__replica__", "a"), ("é\"", "1")]).unwrap();
        assert_eq!(labels.to_string(), r#"{__replica__="a","service.name"="cart","é\""="1"}"#);
        assert_eq!(check_metric_name("shop.cart.items"), Ok(()));
        assert_eq!(check_metric_name(""), Err(LabelError::Metric(String::new())));
        let legacy = |name: &str| Labels::legacy([(name, "x")]).unwrap_err().to_string();
        assert_eq!(legacy("1a"), "label name `1a` is not [a-zA-Z_][a-zA-Z0-9_]*");
        assert_eq!(legacy("__replica__"), "label name `__replica__` is reserved");
    }
}
