//! The template functions that Alertmanager adds to Go's.

use super::json;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE;
use percent_encoding::percent_decode_str;
use quorate_template::call::{Function, MANY, one, plain, second, text, upper};
use quorate_template::{
    Budget, Dialect, STEP_COST, Value, check_length, human_duration, pattern, time, zoned,
};
use std::sync::Arc;

pub(super) static ALERTMANAGER: Dialect = Dialect { functions: FUNCTIONS, variables: &[] };

/// The longest string, and the longest output of a template.
pub(crate) const TEXT_BYTES_MAX: usize = 1 << 20;
/// How deep the results of `list` and `dict` may nest.
const DEPTH_MAX: usize = 16;

const FUNCTIONS: &[Function] = &[
    plain("toUpper", (1, 1), |_, values| convert(values, |text| text.chars().map(upper).collect())),
    plain("toLower", (1, 1), |_, values| convert(values, |text| text.chars().map(lower).collect())),
    plain("title", (1, 1), |_, values| convert(values, title)),
    plain("trimSpace", (1, 1), |_, values| convert(values, |text| text.trim().to_owned())),
    plain("safeHtml", (1, 1), |_, values| convert(values, str::to_owned)),
    plain("safeUrl", (1, 1), |_, values| text(values, 0).map(Value::Text)),
    plain("urlUnescape", (1, 1), |_, values| {
        convert(values, |text| percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned())
    }),
    plain("base64encode", (1, 1), |_, values| convert(values, |text| URL_SAFE.encode(text))),
    plain("base64decode", (1, 1), |_, values| {
        let bytes = URL_SAFE.decode(&*text(values, 0)?).map_err(|error| error.to_string())?;
        Ok(Value::text(String::from_utf8_lossy(&bytes)))
    }),
    plain("join", (2, 2), |_, values| join(&text(values, 0)?, &second(values))),
    plain("match", (2, 2), |(_, budget), values| {
        pattern::is_match(&text(values, 0)?, &text(values, 1)?, budget).map(Value::Bool)
    }),
    plain("reReplaceAll", (3, 3), |(_, budget), values| {
        let with = text(values, 1)?;
        let within = text(values, 2)?;
        pattern::replace_all(&text(values, 0)?, (&with, &within), budget).map(Value::text)
    }),
    plain("stringSlice", (0, MANY), |_, values| {
        (0..values.len())
            .map(|at| text(values, at).map(Value::Text))
            .collect::<Result<_, _>>()
            .map(Value::List)
    }),
    plain("list", (0, MANY), |(_, budget), values| bounded(Value::List(values.into()), budget)),
    plain("append", (1, MANY), |(_, budget), values| match values {
        [Value::List(list), more @ ..] => bounded(Value::List([&**list, more].concat().into()), budget),
        _ => Err("the first argument is not a list".to_owned()),
    }),
    plain("dict", (0, MANY), |(_, budget), values| {
        let entry = |pair: &[Value]| match pair {
            [Value::Text(name), value] => Ok((name.to_string(), value.clone())),
            _ => Err("expected pairs of a string and a value"),
        };
        bounded(Value::Map(Arc::new(values.chunks(2).map(entry).collect::<Result<_, _>>()?)), budget)
    }),
    plain("toJson", (1, 1), |(_, budget), values| {
        check_length(one(values).size(), budget.text_bytes_max())?;
        Ok(Value::text(json::encode(&one(values))))
    }),
    plain("date", (2, 2), |_, values| zoned::format(&text(values, 0)?, &second(values)).map(Value::text)),
    plain("tz", (2, 2), |_, values| zoned::in_zone(&second(values), &text(values, 0)?)),
    plain("now", (0, 0), |(context, _), _| Ok(context.variable("now"))),
    plain("since", (1, 1), |(context, _), values| {
        match (context.variable("now"), zoned::to_utc(&one(values))) {
            (Value::Time(now), Some(Value::Time(then))) => Ok(Value::Duration(now.saturating_sub(then))),
            _ => Err(format!("expected a time, got {}", one(values))),
        }
    }),
    plain("toDate", (2, 2), |_, values| {
        Ok(time::parse(&text(values, 0)?, &text(values, 1)?).map_or_else(|_| zoned::zero(), Value::Time))
    }),
    plain("mustToDate", (2, 2), |_, values| {
        time::parse(&text(values, 0)?, &text(values, 1)?).map(Value::Time)
    }),
    plain("humanizeDuration", (1, 1), |_, values| Ok(Value::text(human_duration(one(values).number()?)))),
];

/// Joins a list of strings.
pub(super) fn join(separator: &str, list: &Value) -> Result<Value, String> {
    let Value::List(items) = list else { return Err(format!("expected a list of strings, got {list}")) };
    check_length(list.size() + items.len() * separator.len(), TEXT_BYTES_MAX)?;
    let texts = (0..items.len()).map(|at| text(items, at)).collect::<Result<Vec<_>, _>>()?;
    Ok(Value::text(texts.join(separator)))
}

fn convert(values: &[Value], convert: fn(&str) -> String) -> Result<Value, String> {
    Ok(Value::text(convert(&text(values, 0)?)))
}

fn lower(letter: char) -> char {
    letter.to_lowercase().next().unwrap_or(letter)
}

/// Unlike in Prometheus, the rest of each word becomes lower case, and one `.`, `:` or `'` does not end a word.
fn title(text: &str) -> String {
    let mut is_inside = false;
    let mut was_joiner = false;
    let next = |c: char| {
        let is_joiner = ".:'’".contains(c);
        let is_first_joiner = is_joiner && !was_joiner;
        let continues = c.is_alphanumeric() || c == '_' || is_first_joiner;
        was_joiner = is_joiner;
        is_inside &= continues;
        match c.is_lowercase() || c.is_uppercase() {
            true if std::mem::replace(&mut is_inside, true) => lower(c),
            true => upper(c),
            false => c,
        }
    };
    text.chars().map(next).collect()
}

/// Lists and maps can hold each other, so their depth is limited, and their size is paid for.
fn bounded(value: Value, budget: &mut Budget) -> Result<Value, String> {
    fn pay(value: &Value, depth: usize, budget: &mut Budget) -> Result<(), String> {
        budget.spend(STEP_COST)?;
        match value {
            _ if depth > DEPTH_MAX => Err(format!("nests deeper than {DEPTH_MAX}")),
            Value::List(list) => list.iter().try_for_each(|item| pay(item, depth + 1, budget)),
            Value::Map(map) => map.values().try_for_each(|item| pay(item, depth + 1, budget)),
            _ => Ok(()),
        }
    }
    pay(&value, 0, budget).map(|()| value)
}
