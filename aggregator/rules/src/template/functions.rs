//! The template functions that Prometheus adds to Go's, and `shellQuote`.

use super::humanize;
use quorate_common::quantity::Period;
use quorate_template::call::{Function, MANY, one, plain, second, text, title, upper};
use quorate_template::{Budget, STEP_COST, Value, check_length, pattern, url_query};
use std::sync::Arc;

/// Price of running a query, without its results.
const QUERY_COST: usize = 16 << 10;
/// How deep the results of `args` may nest.
const ARGS_DEPTH_MAX: usize = 16;

pub(crate) const FUNCTIONS: &[Function] = &[
    plain("humanize", (1, 1), |_, values| number(values, humanize::metric)),
    plain("humanize1024", (1, 1), |_, values| number(values, humanize::binary)),
    plain("humanizeDuration", (1, 1), |_, values| number(values, humanize::duration)),
    plain("humanizePercentage", (1, 1), |_, values| number(values, humanize::percentage)),
    plain("humanizeTimestamp", (1, 1), |_, values| match one(values).number()? {
        seconds if seconds.is_finite() => time(seconds).map(|at| Value::text(at.to_string())),
        other => Ok(Value::text(Value::Float(other).to_string())),
    }),
    plain("toTime", (1, 1), |_, values| time(one(values).number()?)),
    plain("toDuration", (1, 1), |_, values| Ok(Value::Duration((one(values).number()? * 1e9) as i64))),
    plain("now", (0, 0), |(context, budget), _| {
        budget.spend(QUERY_COST)?;
        Ok(context.query("time()")?.first().map_or(Value::Nil, |(_, seconds)| Value::Float(*seconds)))
    }),
    plain("title", (1, 1), |_, values| Ok(Value::text(title(&text(values, 0)?)))),
    plain("toUpper", (1, 1), |_, values| {
        Ok(Value::text(text(values, 0)?.chars().map(upper).collect::<String>()))
    }),
    plain("toLower", (1, 1), |_, values| {
        Ok(Value::text(text(values, 0)?.chars().filter_map(|c| c.to_lowercase().next()).collect::<String>()))
    }),
    plain("safeHtml", (1, 1), |_, values| text(values, 0).map(Value::Text)),
    plain("urlQueryEscape", (1, 1), |_, values| Ok(Value::text(url_query(&text(values, 0)?)))),
    plain("graphLink", (1, 1), |_, values| link(values, 0)),
    plain("tableLink", (1, 1), |_, values| link(values, 1)),
    plain("args", (0, MANY), |(_, budget), values| args(values, budget)),
    plain("stripPort", (1, 1), |_, values| Ok(Value::text(strip_port(&text(values, 0)?)))),
    plain("stripDomain", (1, 1), |_, values| Ok(Value::text(strip_domain(&text(values, 0)?)))),
    plain("shellQuote", (1, 1), |_, values| Ok(Value::text(shell_quote(&text(values, 0)?)))),
    plain("match", (2, 2), |(_, budget), values| {
        pattern::is_match(&text(values, 0)?, &text(values, 1)?, budget).map(Value::Bool)
    }),
    plain("reReplaceAll", (3, 3), |(_, budget), values| {
        let with = text(values, 1)?;
        let within = text(values, 2)?;
        pattern::replace_all(&text(values, 0)?, (&with, &within), budget).map(Value::text)
    }),
    plain("parseDuration", (1, 1), |_, values| {
        let text = text(values, 0)?;
        let (sign, size) = text.strip_prefix('-').map_or((1.0, &*text), |size| (-1.0, size));
        let period: Period =
            if size == "0" { "0s" } else { size }.parse().map_err(|error| format!("{error}"))?;
        Ok(Value::Float(sign * period.as_millis() as f64 / 1000.0))
    }),
    plain("query", (1, 1), |(context, budget), values| {
        let query = text(values, 0)?;
        budget.spend(QUERY_COST + query.len() * STEP_COST)?;
        let found = context.query(&query)?;
        budget.spend(found.iter().map(|(labels, _)| STEP_COST + labels.bytes()).sum())?;
        Ok(Value::List(found.into_iter().map(|(labels, value)| Value::Sample(labels, value)).collect()))
    }),
    plain("first", (1, 1), |_, values| match one(values) {
        Value::List(list) => list.first().cloned().ok_or_else(|| "the query returned no results".to_owned()),
        other => Err(format!("{other} is not a query result")),
    }),
    plain("label", (2, 2), |_, values| Ok(Value::text(sample(&second(values))?.0.get(&text(values, 0)?)))),
    plain("value", (1, 1), |_, values| Ok(Value::Float(sample(&one(values))?.1))),
    plain("strvalue", (1, 1), |_, values| Ok(Value::text(sample(&one(values))?.0.get("__value__")))),
    plain("sortByLabel", (2, 2), |(_, budget), values| sort(&text(values, 0)?, &second(values), budget)),
    plain("externalURL", (0, 0), |(context, _), _| Ok(context.variable("externalURL"))),
    plain("pathPrefix", (0, 0), |(context, _), _| {
        Ok(Value::text(url_path(&context.variable("externalURL").to_string())))
    }),
];

/// One word for a POSIX shell. A backtick or control character would end the command in a message, so it becomes `?`.
fn shell_quote(word: &str) -> String {
    if !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "_-./:@".contains(c)) {
        return word.to_owned();
    }
    format!("'{}'", word.replace(|c: char| c == '`' || c.is_control(), "?").replace('\'', r"'\''"))
}

/// Unix seconds as a time, in whole milliseconds.
fn time(seconds: f64) -> Result<Value, String> {
    let at_ns = Some(seconds * 1e9).filter(|ns| ns.abs() <= i64::MAX as f64);
    let at_ns = at_ns.ok_or_else(|| format!("{} is not a Unix time", Value::Float(seconds)))?;
    Ok(Value::Time(at_ns as i64 / 1_000_000 * 1_000_000))
}

/// The path of a query in Prometheus' web interface.
fn link(values: &[Value], tab: u8) -> Result<Value, String> {
    Ok(Value::text(format!("/graph?g0.expr={}&g0.tab={tab}", url_query(&text(values, 0)?))))
}

fn url_path(url: &str) -> &str {
    let url = url.split(['?', '#']).next().unwrap_or_default();
    url.split_once("://").map_or(url, |(_, rest)| rest.trim_start_matches(|c| c != '/'))
}

/// A map with the keys `arg0`, `arg1` and so on. Maps can hold each other, so their size and depth are limited.
fn args(values: &[Value], budget: &mut Budget) -> Result<Value, String> {
    let mut size = 0;
    for value in values {
        let own = value.size();
        size += own;
        budget.spend(own)?;
        check_length(size, 16 * budget.text_bytes_max())?;
        if depth(value) >= ARGS_DEPTH_MAX {
            return Err(format!("nests deeper than {ARGS_DEPTH_MAX}"));
        }
    }

    Ok(Value::Map(Arc::new(
        values.iter().enumerate().map(|(at, value)| (format!("arg{at}"), value.clone())).collect(),
    )))
}

fn depth(value: &Value) -> usize {
    if let Value::Map(map) = value { 1 + map.values().map(depth).max().unwrap_or(0) } else { 0 }
}

fn number(values: &[Value], write: fn(f64) -> String) -> Result<Value, String> {
    Ok(Value::text(write(one(values).number()?)))
}

fn sample(value: &Value) -> Result<(&quorate_promql::LabelSet, f64), String> {
    match value {
        Value::Sample(labels, value) => Ok((labels, *value)),
        other => Err(format!("{other} is not a query result")),
    }
}

fn sort(label: &str, list: &Value, budget: &mut Budget) -> Result<Value, String> {
    let size = list.size();
    let Value::List(list) = list else { return Err(format!("{list} is not a query result")) };
    budget.spend(size + list.len() * STEP_COST)?;
    let key =
        |value: &Value| sample(value).map(|(labels, _)| labels.get(label).to_owned()).unwrap_or_default();
    let mut sorted = list.to_vec();
    sorted.sort_by_cached_key(key);
    Ok(Value::List(sorted.into()))
}

/// `[::1]:80` becomes `::1`.
fn strip_port(address: &str) -> &str {
    match address.rsplit_once(':') {
        Some((host, _)) if host.starts_with('[') && host.ends_with(']') => &host[1..host.len() - 1],
        Some((host, _)) if !host.contains(':') => host,
        _ => address,
    }
}

/// Keeps the first label of a host name, and the port. IP addresses are unchanged.
fn strip_domain(address: &str) -> String {
    let host = strip_port(address);
    let port = address.strip_prefix(host).unwrap_or_default();
    match host.split_once('.') {
        Some((first, _)) if host.parse::<std::net::IpAddr>().is_err() => format!("{first}{port}"),
        _ => address.to_owned(),
    }
}
