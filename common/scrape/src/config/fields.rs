//! Typed access to the keys of one table. A key that is never read is an error.

use super::node::{Invalid, Node, Value};
use quorate_common::config::nearest;
use quorate_common::quantity::Period;
use std::collections::HashSet;
use std::time::Duration;
use url::Url;

/// The keys of a table.
pub(crate) struct Fields<'a> {
    pub node: &'a Node,
    pairs: Vec<(&'a str, &'a Node)>,
    known: Vec<&'static str>,
}

impl<'a> Fields<'a> {
    pub(crate) fn of(node: &'a Node, what: &str) -> Result<Fields<'a>, Invalid> {
        let pairs = match &node.value {
            Value::Table(pairs) => &pairs[..],
            Value::Nothing => &[],
            _ => return Err(node.invalid(format!("{what} must be a table of keys and values"))),
        };
        let mut seen = HashSet::new();
        let pair = |(key, value): &'a (Node, Node)| match text(key, "a key")? {
            name if seen.insert(name) => Ok((name, value)),
            name => Err(key.invalid(format!("`{}` is written twice", name.escape_debug()))),
        };
        let pairs = pairs.iter().map(pair).collect::<Result<_, _>>()?;
        Ok(Fields { node, pairs, known: Vec::new() })
    }

    /// The value of a key, unless it is absent or null.
    pub(crate) fn get(&mut self, key: &'static str) -> Option<&'a Node> {
        self.written(key).filter(|node| node.value != Value::Nothing)
    }

    /// The value of a key, even if it is null.
    pub(crate) fn written(&mut self, key: &'static str) -> Option<&'a Node> {
        self.known.push(key);
        self.pairs.iter().find(|(name, _)| *name == key).map(|(_, node)| *node)
    }

    /// A scalar, converted by `parse`. `expected` describes what it accepts.
    pub(crate) fn parsed<T>(
        &mut self,
        key: &'static str,
        expected: &str,
        parse: impl FnOnce(&'a str) -> Option<T>,
    ) -> Result<Option<T>, Invalid> {
        let Some(node) = self.get(key) else { return Ok(None) };
        let value = parse(text(node, key)?);
        value.map(Some).ok_or_else(|| node.invalid(format!("`{key}` must be {expected}")))
    }

    pub(crate) fn text(&mut self, key: &'static str) -> Result<Option<&'a str>, Invalid> {
        self.get(key).map(|node| text(node, key)).transpose()
    }

    /// Text, where an empty one counts as absent.
    pub(crate) fn nonempty(&mut self, key: &'static str) -> Result<Option<&'a str>, Invalid> {
        Ok(self.text(key)?.filter(|text| !text.is_empty()))
    }

    pub(crate) fn required(&mut self, key: &'static str) -> Result<&'a str, Invalid> {
        self.nonempty(key)?.ok_or_else(|| self.node.invalid(format!("`{key}` is missing")))
    }

    pub(crate) fn flag(&mut self, key: &'static str) -> Result<Option<bool>, Invalid> {
        self.parsed(key, "true or false", |text| match text.to_ascii_lowercase().as_str() {
            "true" | "yes" | "on" | "y" => Some(true),
            "false" | "no" | "off" | "n" => Some(false),
            _ => None,
        })
    }

    /// A count. As in Prometheus, zero counts as absent.
    pub(crate) fn count(&mut self, key: &'static str) -> Result<Option<usize>, Invalid> {
        let count = self.parsed(key, "a whole number", |text| text.replace('_', "").parse().ok())?;
        Ok(count.filter(|count| *count > 0))
    }

    /// A TCP port. Zero counts as absent.
    pub(crate) fn port(&mut self, key: &'static str) -> Result<Option<u16>, Invalid> {
        Ok(self.parsed(key, "a port from 1 to 65535", |text| text.parse().ok())?.filter(|port| *port > 0))
    }

    pub(crate) fn url(&mut self, key: &'static str) -> Result<Option<Url>, Invalid> {
        let parse = |text| Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        if self.nonempty(key)?.is_none() { Ok(None) } else { self.parsed(key, "an http or https URL", parse) }
    }

    /// A duration. As in Prometheus, zero counts as absent.
    pub(crate) fn duration(&mut self, key: &'static str) -> Result<Option<Duration>, Invalid> {
        let duration = self.parsed(key, "a duration such as 15s or 1m30s", duration)?;
        Ok(duration.filter(|duration| !duration.is_zero()))
    }

    /// A size in Prometheus' units, where both `MB` and `MiB` are powers of 1024.
    pub(crate) fn size(&mut self, key: &'static str) -> Result<Option<u64>, Invalid> {
        let size = self.parsed(key, "a size such as 100MB", |text| {
            let digits = text.find(|c: char| c.is_ascii_alphabetic()).unwrap_or(text.len());
            let number = text[..digits].parse::<f64>().ok()?;
            let unit = text[digits..].replace("iB", "B");
            let power = ["B", "KB", "MB", "GB", "TB"].iter().position(|known| *known == unit);
            if number < 0.0 {
                return None;
            }
            let power = power.or((number == 0.0).then_some(0))?;
            Some((number * (1u64 << (10 * power)) as f64) as u64)
        })?;
        Ok(size.filter(|size| *size > 0))
    }

    pub(crate) fn list(&mut self, key: &'static str) -> Result<&'a [Node], Invalid> {
        self.get(key).map_or(Ok(&[]), |node| list(node, key))
    }

    pub(crate) fn texts(&mut self, key: &'static str) -> Result<Vec<&'a str>, Invalid> {
        self.list(key)?.iter().map(|node| text(node, key)).collect()
    }

    pub(crate) fn table(&mut self, key: &'static str) -> Result<Option<Fields<'a>>, Invalid> {
        self.get(key).map(|node| Fields::of(node, &format!("`{key}`"))).transpose()
    }

    /// A table whose keys the user chooses.
    pub(crate) fn pairs(&mut self, key: &'static str) -> Result<Vec<(String, Node)>, Invalid> {
        let pairs = self.table(key)?.into_iter().flat_map(|table| table.pairs);
        Ok(pairs.map(|(name, node)| (name.to_owned(), node.clone())).collect())
    }

    /// The keys that were not read. An empty value asks for nothing, so it is not listed.
    fn unread(&self) -> impl Iterator<Item = &(&'a str, &'a Node)> {
        let is_empty = |node: &Node| match &node.value {
            Value::List(items) => items.is_empty(),
            value => *value == Value::Nothing,
        };
        self.pairs.iter().filter(move |(key, node)| !self.known.contains(key) && !is_empty(node))
    }

    /// Fails on the first key that was not read.
    pub(crate) fn finish(self) -> Result<(), Invalid> {
        self.unread().next().map_or(Ok(()), |(key, node)| Err(self.unsupported(key, node)))
    }

    fn unsupported(&self, key: &str, node: &Node) -> Invalid {
        let advice = match nearest(key, &self.known) {
            _ if key.ends_with("_sd_configs") => {
                ": use Consul, DNS, Docker, file, HTTP or Kubernetes discovery".to_owned()
            }
            Some(near) => format!(", did you mean `{near}`?"),
            None => String::new(),
        };
        node.invalid(format!("`{}` is not supported{advice}", key.escape_debug()))
    }
}

pub(crate) fn text<'a>(node: &'a Node, key: &str) -> Result<&'a str, Invalid> {
    match &node.value {
        Value::Scalar(text) => Ok(text),
        Value::Nothing => Ok(""),
        _ => Err(node.invalid(format!("`{key}`: expected a single value, not a list or table"))),
    }
}

pub(crate) fn list<'a>(node: &'a Node, key: &str) -> Result<&'a [Node], Invalid> {
    match &node.value {
        Value::List(items) => Ok(items),
        Value::Nothing => Ok(&[]),
        _ => Err(node.invalid(format!("`{key}` must be a list"))),
    }
}

/// A duration of at most a year.
pub(crate) fn duration(text: &str) -> Option<Duration> {
    let period = if text == "0" { Period::default() } else { text.parse().ok()? };
    Some(period.duration()).filter(|duration| duration.as_secs() <= 366 * 86_400)
}
