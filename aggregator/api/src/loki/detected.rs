//! `detected_fields` and `detected_field/{name}/values`: the fields in a sample of the newest lines. Grafana's query
//! editor suggests them.

use super::error::LokiError;
use super::params::Params;
use super::response::JsonBody;
use crate::logs::{self, HOUR_NS, LIMIT_DEFAULT, Logs};
use crate::scheduler::Weight;
use axum::extract::{Path, State};
use quorate_logql::{LogQuery, Page, Query, json_paths, parse_duration_ns};
use quorate_logs::Direction;
use quorate_promql::Error;
use serde_json::{Value, json};
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

const FIELDS_DEFAULT: usize = 1000;

/// What the sampled lines have under one name.
#[derive(Default)]
struct Field {
    values: BTreeSet<String>,
    /// Empty for structured metadata.
    parsers: BTreeSet<&'static str>,
    /// Logs Drilldown needs it to filter in its JSON view.
    json_path: Option<Vec<String>>,
}

pub(super) async fn fields(State(logs): State<Logs>, params: Params) -> Result<JsonBody, LokiError> {
    let limit = params.limit("limit", params.limit("field_limit", FIELDS_DEFAULT)?)?;
    respond(&logs, &params, move |fields| {
        let describe = |(name, Field { values, parsers, json_path })| {
            let parsers = Some(parsers).filter(|parsers| !parsers.is_empty());
            let mut field = json!({"label": name, "type": type_of(&values), "cardinality": values.len(), "parsers": parsers});
            if let Some(path) = json_path {
                field["jsonPath"] = path.into();
            }
            field
        };
        json!({"fields": fields.into_iter().take(limit).map(describe).collect::<Value>(), "limit": limit})
    })
    .await
}

pub(super) async fn values(
    State(logs): State<Logs>,
    Path(name): Path<String>,
    params: Params,
) -> Result<JsonBody, LokiError> {
    let limit = params.limit("limit", FIELDS_DEFAULT)?;
    respond(&logs, &params, move |mut fields| {
        let values = fields.remove(&name).unwrap_or_default().values;
        json!({"values": values.into_iter().take(limit).collect::<Value>(), "limit": limit})
    })
    .await
}

/// Reads the sample once with each parser. A line that is not JSON counts as logfmt.
async fn respond(
    logs: &Logs,
    params: &Params,
    encode: impl FnOnce(BTreeMap<String, Field>) -> Value + Send + 'static,
) -> Result<JsonBody, LokiError> {
    let text = params.query();
    let range = params.range(HOUR_NS)?;
    let limit = params.limit("line_limit", LIMIT_DEFAULT)?;
    let page = Page { range, direction: Direction::Backward, limit, after: None };
    let body = logs.read(Weight::Light, move |source, budget| {
        let query = logs::parse(&text)?;
        let as_json = with_parser(&query, "json")?;
        let as_logfmt = with_parser(&query, "logfmt")?;
        let mut fields: BTreeMap<String, Field> = BTreeMap::new();
        let json_lines = as_json.select(source, &page, budget)?.lines;
        for (json, logfmt) in json_lines.into_iter().zip(as_logfmt.select(source, &page, budget)?.lines) {
            let is_json = json.parsed.iter().all(|(name, _)| name != "__error__");
            let (parser, line) = if is_json { ("json", json) } else { ("logfmt", logfmt) };
            let paths = LazyCell::new(|| json_paths(&line.line));
            let metadata = line.metadata.into_iter().map(|pair| (pair, None));
            let parsed = line.parsed.into_iter().map(|pair| (pair, Some(parser)));
            for ((name, value), parser) in metadata.chain(parsed) {
                if !name.starts_with("__") && !value.is_empty() {
                    let field = fields.entry(name.clone()).or_default();
                    if parser == Some("json") && !field.parsers.contains("json") {
                        field.json_path =
                            paths.get(&name).or_else(|| paths.get(name.strip_suffix("_extracted")?)).cloned();
                    }
                    field.values.insert(value);
                    field.parsers.extend(parser);
                }
            }
        }

        JsonBody::of(&encode(fields), budget)
    });
    Ok(body.await?)
}

fn with_parser(query: &Query, parser: &str) -> Result<LogQuery, Error> {
    if let Query::Logs(_) = query
        && let Query::Logs(query) = logs::parse(&format!("{query} | {parser}"))?
    {
        return Ok(query);
    }
    Error::data("only a log query has fields, not a metric query")
}

/// The narrowest type that all values have.
fn type_of(values: &BTreeSet<String>) -> &'static str {
    let is_number = |text: &str| text.parse::<f64>().is_ok_and(f64::is_finite);
    let is_size = |text: &str| {
        let number = text.strip_suffix(['B', 'b']).map(|text| text.trim_end_matches('i'));
        number.is_some_and(|text| is_number(text.trim_end_matches(['k', 'K', 'M', 'G', 'T', 'P']).trim_end()))
    };

    let all = |fits: &dyn Fn(&str) -> bool| values.iter().all(|value| fits(value));
    match () {
        () if all(&|text| text.parse::<i64>().is_ok()) => "int",
        () if all(&is_number) => "float",
        () if all(&|text| text.parse::<bool>().is_ok()) => "boolean",
        () if all(&|text| parse_duration_ns(text).is_some()) => "duration",
        () if all(&is_size) => "bytes",
        () => "string",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn infers_the_type_of_all_values() {
        for (values, expect) in [
            (["1", "-2"], "int"),
            (["1", "2.5"], "float"),
            (["true", "false"], "boolean"),
            (["250ms", "1m30s"], "duration"),
            (["12B", "1.5 MiB"], "bytes"),
            (["1", "NaN"], "string"),
        ] {
            assert_eq!(type_of(&values.map(str::to_owned).into()), expect, "{values:?}");
        }
    }
}
