//! Maps a JSON document to samples by JSONPath. The samples are written in the text format, so that relabelling, limits
//! and staleness are those of any other target.

use crate::config::fields::{Fields, text};
use crate::config::node::{self, Invalid, Node};
use crate::error::ScrapeError;
use quorate_common::model::label::{Labels, check_metric_name, is_legacy_metric_name, is_legacy_name};
use serde_json::Value;
use serde_json_path::{JsonPath, PathElement};
use std::fmt::Write;

/// The parser and the evaluator recurse on brackets.
const PATH_BYTES_MAX: usize = 512;
const PATH_NESTING_MAX: usize = 4;

/// One entry of `json_metrics`.
#[derive(Debug)]
pub(crate) struct JsonMetric {
    name: String,
    /// Its `HELP` and `TYPE` lines.
    header: String,
    path: JsonPath,
    value: Source,
    labels: Vec<(String, Source)>,
    value_map: Vec<(String, f64)>,
    scale: f64,
}

/// Where a value or label comes from.
#[derive(Debug)]
enum Source {
    /// `$...`: a path from the root.
    Document(JsonPath),
    /// `@...`: a path from the selected element.
    Element(JsonPath),
    /// `@key`: the element's member name or array index.
    Key,
    Constant(Value),
}

/// Maps a document by `metrics`, which is a `json_metrics` list in YAML, and returns the text format.
///
/// # Errors
/// Either input is invalid.
pub fn map_json(metrics: &str, document: &[u8]) -> Result<String, String> {
    let read = |root: Node| {
        crate::config::fields::list(&root, "json_metrics")?.iter().map(JsonMetric::read).collect()
    };
    let metrics: Vec<JsonMetric> = node::from_yaml(metrics).and_then(read).map_err(|error| error.message)?;
    let mut out = String::new();
    let emit = |line: &str| {
        out.push_str(line);
        Ok(())
    };
    render(&metrics, document, emit).map_err(|error| error.to_string())?;
    Ok(out)
}

/// Passes each line to `emit`. Returns a warning about the first value that was left out.
pub(crate) fn render(
    metrics: &[JsonMetric],
    body: &[u8],
    mut emit: impl FnMut(&str) -> Result<(), ScrapeError>,
) -> Result<Option<String>, ScrapeError> {
    let body = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body);
    let document: Value =
        serde_json::from_slice(body).map_err(|error| ScrapeError::Json(error.to_string()))?;
    let mut warning = None;
    for metric in metrics {
        emit(&metric.header)?;
        let elements = metric.path.query_located(&document);
        if elements.is_empty() {
            warning.get_or_insert_with(|| format!("`path` of {} matches nothing", metric.name));
        }

        for element in elements.iter() {
            let key = match element.location().last() {
                Some(PathElement::Name(name)) => Value::from(*name),
                Some(PathElement::Index(index)) => Value::from(*index),
                None => Value::Null,
            };
            match metric.line([&document, element.node(), &key]) {
                Some(line) => emit(&line)?,
                None => {
                    let at: String = element.location().to_json_pointer().chars().take(100).collect();
                    warning.get_or_insert_with(|| {
                        format!("the value of {} at {at:?} is not a number", metric.name)
                    });
                }
            }
        }
    }
    Ok(warning)
}

impl JsonMetric {
    pub(crate) fn read(node: &Node) -> Result<JsonMetric, Invalid> {
        let mut fields = Fields::of(node, "an entry of `json_metrics`")?;
        let name = fields.required("name")?.to_owned();
        check_metric_name(&name).map_err(|error| node.invalid(error.to_string()))?;

        let help = fields.text("help")?.unwrap_or_default().replace('\\', "\\\\").replace('\n', "\\n");
        let written = if is_legacy_metric_name(&name) { name.clone() } else { quoted(&name) };
        let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
        let label = |(name, node): &(String, Node)| {
            Labels::new([(name.as_str(), "-")]).map_err(|error| node.invalid(error.to_string()))?;
            Ok((name.clone(), Source::read(text(node, name)?, node)?))
        };

        let mapping = |(word, node): &(String, Node)| {
            let number = text(node, word)?.parse().map_err(|_| node.invalid("`value_map` needs numbers"))?;
            Ok((word.clone(), number))
        };
        let metric = JsonMetric {
            header: format!("# HELP {written} {help}\n# TYPE {written} {kind}\n"),
            name,
            path: path(fields.required("path")?, node)?,
            value: Source::read(fields.nonempty("value")?.unwrap_or("@"), node)?,
            labels: fields.pairs("labels")?.iter().map(label).collect::<Result<_, _>>()?,
            value_map: fields.pairs("value_map")?.iter().map(mapping).collect::<Result<_, _>>()?,
            scale: fields.parsed("scale", "a number", |text| text.parse().ok())?.unwrap_or(1.0),
        };
        if matches!(&metric.value, Source::Constant(constant) if metric.number(constant).is_none()) {
            return Err(node.invalid("`value` must be a number, or a path that starts with `@` or `$`"));
        }

        fields.finish().map(|()| metric)
    }

    /// `context` holds the document, the element and its key.
    fn line(&self, context: [&Value; 3]) -> Option<String> {
        let value = self.number(self.value.find(context)?)? * self.scale;
        let mut line = match is_legacy_metric_name(&self.name) {
            true => format!("{}{{", self.name),
            false => format!("{{{},", quoted(&self.name)),
        };
        for (name, source) in &self.labels {
            let text = match source.find(context) {
                Some(Value::String(text)) => text.clone(),
                Some(scalar @ (Value::Number(_) | Value::Bool(_))) => scalar.to_string(),
                _ => continue,
            };
            let name = if is_legacy_name(name) { name.clone() } else { quoted(name) };
            write!(line, "{name}={},", quoted(&text)).ok()?;
        }

        writeln!(line, "}} {value}").ok()?;
        Some(line)
    }

    fn number(&self, value: &Value) -> Option<f64> {
        let mapped =
            |word: &str| self.value_map.iter().find(|(known, _)| known == word).map(|(_, number)| *number);
        match value {
            Value::Number(number) => number.as_f64(),
            Value::Bool(is_true) => Some(f64::from(u8::from(*is_true))),
            Value::String(text) => mapped(text).or_else(|| text.trim().parse().ok()).or_else(|| mapped("*")),
            _ => None,
        }
    }
}

impl Source {
    fn read(text: &str, node: &Node) -> Result<Source, Invalid> {
        Ok(match text.strip_prefix('@') {
            Some("key") => Source::Key,
            Some(relative) => Source::Element(path(&format!("${relative}"), node)?),
            None if text.starts_with('$') => Source::Document(path(text, node)?),
            None => Source::Constant(text.into()),
        })
    }

    fn find<'a>(&'a self, [document, element, key]: [&'a Value; 3]) -> Option<&'a Value> {
        match self {
            Source::Document(path) => path.query(document).first(),
            Source::Element(path) => path.query(element).first(),
            Source::Key => Some(key),
            Source::Constant(value) => Some(value),
        }
    }
}

fn path(text: &str, node: &Node) -> Result<JsonPath, Invalid> {
    let depths = text.bytes().scan(0usize, |depth, byte| {
        *depth =
            (*depth + usize::from(b"([".contains(&byte))).saturating_sub(usize::from(b")]".contains(&byte)));
        Some(*depth)
    });
    if text.len() > PATH_BYTES_MAX || depths.max() > Some(PATH_NESTING_MAX) {
        return Err(node.invalid("a JSON path is too long or too deeply nested"));
    }
    JsonPath::parse(text).map_err(|error| node.invalid(format!("invalid JSON path {text:?}: {error}")))
}

/// A name or label value in the text format.
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DOCUMENT: &str = r#"{"ok": true, "ms": "1500", "status": "green", "region": "e\"u",
        "queues": [{"name": "a", "depth": 3}, {"name": "b", "depth": null}, {"name": 7, "depth": 0.5}],
        "pools": {"read": {"size": 2}, "write's": {"size": 4}}}"#;

    #[test]
    fn maps_values_and_labels() {
        for (metric, expect) in [
            ("path: $.ok", "m{} 1"),
            ("path: $.ms, scale: 0.001", "m{} 1.5"),
            ("path: $.status, value_map: {green: 2, '*': 0}", "m{} 2"),
            ("path: $.region, value_map: {green: 2, '*': 0}", "m{} 0"),
            (
                "path: $.status, value: 1, labels: {s: '@', r: $.region, k: v}",
                r#"m{s="green",r="e\"u",k="v",} 1"#,
            ),
            ("path: '$.queues[*]', value: '@.depth', labels: {q: '@.name'}", r#"m{q="a",} 3|m{q="7",} 0.5"#),
            (
                "path: '$.pools.*', value: '@.size', labels: {p: '@key'}",
                r#"m{p="read",} 2|m{p="write's",} 4"#,
            ),
            ("path: $.missing", ""),
        ] {
            let text = map_json(&format!("[{{name: m, {metric}}}]"), DOCUMENT.as_bytes()).unwrap();
            assert_eq!(text.lines().skip(2).collect::<Vec<_>>().join("|"), expect, "{metric}");
        }
        let text = map_json("[{name: a.b, path: $.ok, labels: {c.d: e}}]", DOCUMENT.as_bytes()).unwrap();
        assert!(text.ends_with("# TYPE \"a.b\" gauge\n{\"a.b\",\"c.d\"=\"e\",} 1\n"), "{text}");
    }

    #[test]
    fn errors_name_the_cause() {
        for (metrics, document, expect) in [
            ("[{name: m, path: ok}]", "{}", "invalid JSON path \"ok\""),
            ("[{name: m, path: $, value: depth}]", "{}", "`value` must be a number, or a path"),
            ("[{name: \"a\\nb\", path: $}]", "{}", "metric name `a\\nb`"),
            ("[{name: m, path: $}]", "<html>", "invalid JSON: expected value at line 1 column 1"),
        ] {
            let error = map_json(metrics, document.as_bytes()).unwrap_err();
            assert!(error.starts_with(expect), "{error}");
        }
    }
}
