//! The template functions that Loki adds to Go's.

use crate::units::Unit;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use quorate_common::clock::{Clock, SystemClock};
use quorate_template::call::{Function, MANY, one, plain, second, text, title};
use quorate_template::{Budget, STEP_COST, Value, check_length, pattern, time};
use std::sync::Arc;

type Outcome<T = Value> = Result<T, String>;

const URL_ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

pub(crate) const FUNCTIONS: &[Function] = &[
    plain("__line__", (0, 0), |(context, _), _| Ok(context.variable("line"))),
    plain("__timestamp__", (0, 0), |(context, _), _| Ok(context.variable("timestamp"))),
    plain("default", (1, 2), |_, values| {
        Ok(Some(second(values)).filter(Value::is_true).unwrap_or_else(|| one(values)))
    }),
    // Strings.
    plain("lower", (1, 1), |_, values| map(values, str::to_lowercase)),
    plain("upper", (1, 1), |_, values| map(values, str::to_uppercase)),
    plain("title", (1, 1), |_, values| map(values, title)),
    plain("trim", (1, 1), |_, values| map(values, |text| text.trim().to_owned())),
    plain("trimAll", (2, 2), |_, values| cut(values, 1, trim_chars)),
    plain("trimPrefix", (2, 2), |_, values| cut(values, 1, trim_prefix)),
    plain("trimSuffix", (2, 2), |_, values| cut(values, 1, trim_suffix)),
    plain("contains", (2, 2), |_, values| Ok(Value::Bool(text(values, 1)?.contains(&*text(values, 0)?)))),
    plain("hasPrefix", (2, 2), |_, values| Ok(Value::Bool(text(values, 1)?.starts_with(&*text(values, 0)?)))),
    plain("hasSuffix", (2, 2), |_, values| Ok(Value::Bool(text(values, 1)?.ends_with(&*text(values, 0)?)))),
    plain("replace", (3, 3), |(_, budget), values| {
        replace(&text(values, 2)?, &text(values, 0)?, &text(values, 1)?, usize::MAX, budget)
    }),
    plain("trunc", (2, 2), |_, values| {
        let count = integer(values, 0)?;
        let text = text(values, 1)?;
        let length = text.chars().count() as i64;
        Ok(if count < 0 { substring(&text, length + count, -1) } else { substring(&text, 0, count) })
    }),
    plain("substr", (3, 3), |_, values| {
        Ok(substring(&text(values, 2)?, integer(values, 0)?, integer(values, 1)?))
    }),
    plain("repeat", (2, 2), |(_, budget), values| {
        repeat(&text(values, 1)?, integer(values, 0)?, budget).map(Value::text)
    }),
    plain("indent", (2, 2), |(_, budget), values| indent(values, "", budget)),
    plain("nindent", (2, 2), |(_, budget), values| indent(values, "\n", budget)),
    plain("alignLeft", (2, 2), |(_, budget), values| align(values, true, budget)),
    plain("alignRight", (2, 2), |(_, budget), values| align(values, false, budget)),
    // Deprecated forms, which take the string first.
    plain("ToLower", (1, 1), |_, values| map(values, str::to_lowercase)),
    plain("ToUpper", (1, 1), |_, values| map(values, str::to_uppercase)),
    plain("TrimSpace", (1, 1), |_, values| map(values, |text| text.trim().to_owned())),
    plain("Trim", (2, 2), |_, values| cut(values, 0, trim_chars)),
    plain("TrimLeft", (2, 2), |_, values| cut(values, 0, |text, set| text.trim_start_matches(in_set(set)))),
    plain("TrimRight", (2, 2), |_, values| cut(values, 0, |text, set| text.trim_end_matches(in_set(set)))),
    plain("TrimPrefix", (2, 2), |_, values| cut(values, 0, trim_prefix)),
    plain("TrimSuffix", (2, 2), |_, values| cut(values, 0, trim_suffix)),
    plain("Replace", (4, 4), |(_, budget), values| {
        let times = usize::try_from(integer(values, 3)?).unwrap_or(usize::MAX);
        replace(&text(values, 0)?, &text(values, 1)?, &text(values, 2)?, times, budget)
    }),
    // Regular expressions.
    plain("count", (2, 2), |(_, budget), values| {
        pattern::count(&text(values, 0)?, &text(values, 1)?, budget).map(|count| Value::Int(count as i64))
    }),
    plain("regexReplaceAll", (3, 3), |(_, budget), values| {
        pattern::replace_all(&text(values, 0)?, (&text(values, 2)?, &text(values, 1)?), budget)
            .map(Value::text)
    }),
    plain("regexReplaceAllLiteral", (3, 3), |(_, budget), values| {
        let literal = text(values, 2)?.replace('$', "$$");
        pattern::replace_all(&text(values, 0)?, (&literal, &text(values, 1)?), budget).map(Value::text)
    }),
    // Encodings.
    plain("b64enc", (1, 1), |_, values| map(values, |text| STANDARD.encode(text))),
    plain("b64dec", (1, 1), |_, values| {
        let bytes = STANDARD_NO_PAD
            .decode(text(values, 0)?.trim_end_matches('='))
            .map_err(|error| error.to_string())?;
        Ok(Value::text(String::from_utf8_lossy(&bytes)))
    }),
    plain("urlencode", (1, 1), |_, values| {
        map(values, |text| utf8_percent_encode(text, URL_ESCAPED).to_string().replace("%20", "+"))
    }),
    plain("urldecode", (1, 1), |_, values| {
        map(values, |text| percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned())
    }),
    plain("fromJson", (1, 1), |(_, budget), values| {
        let json = text(values, 0)?;
        budget.spend(json.len() * STEP_COST / 4)?;
        Ok(serde_json::from_str(&json).map_or(Value::Nil, from_json))
    }),
    // Numbers. As in Loki, what is not a number counts as zero.
    plain("int", (1, 1), |_, values| Ok(Value::Int(to_int(&one(values))))),
    plain("float64", (1, 1), |_, values| Ok(Value::Float(to_float(&one(values))))),
    plain("add", (1, MANY), |_, values| integers(values, |left, right| Some(left.wrapping_add(right)))),
    plain("sub", (2, 2), |_, values| integers(values, |left, right| Some(left.wrapping_sub(right)))),
    plain("mul", (1, MANY), |_, values| integers(values, |left, right| Some(left.wrapping_mul(right)))),
    plain("div", (2, 2), |_, values| integers(values, i64::checked_div)),
    plain("mod", (2, 2), |_, values| integers(values, i64::checked_rem)),
    plain("max", (1, MANY), |_, values| integers(values, |left, right| Some(left.max(right)))),
    plain("min", (1, MANY), |_, values| integers(values, |left, right| Some(left.min(right)))),
    plain("addf", (1, MANY), |_, values| decimals(values, |left, right| left + right)),
    plain("subf", (1, MANY), |_, values| decimals(values, |left, right| left - right)),
    plain("mulf", (1, MANY), |_, values| decimals(values, |left, right| left * right)),
    plain("divf", (1, MANY), |_, values| decimals(values, |left, right| left / right)),
    plain("maxf", (1, MANY), |_, values| Ok(Value::Float(floats(values, f64::max)))),
    plain("minf", (1, MANY), |_, values| Ok(Value::Float(floats(values, f64::min)))),
    plain("ceil", (1, 1), |_, values| Ok(Value::Float(to_float(&one(values)).ceil()))),
    plain("floor", (1, 1), |_, values| Ok(Value::Float(to_float(&one(values)).floor()))),
    plain("round", (2, 3), |_, values| {
        let scale = 10_f64.powf(integer(values, 1)? as f64);
        let scaled = to_float(&one(values)) * scale;
        let threshold = values.get(2).map_or(0.5, to_float);
        Ok(Value::Float(if scaled.fract() >= threshold { scaled.ceil() } else { scaled.floor() } / scale))
    }),
    plain("bytes", (1, 1), |_, values| Unit::Bytes.parse(&text(values, 0)?).map(Value::Float)),
    plain("duration", (1, 1), |_, values| Unit::Duration.parse(&text(values, 0)?).map(Value::Float)),
    plain("duration_seconds", (1, 1), |_, values| Unit::Duration.parse(&text(values, 0)?).map(Value::Float)),
    // Times.
    plain("date", (2, 2), |_, values| {
        let at_ns = match second(values) {
            Value::Int(seconds) => seconds.saturating_mul(1_000_000_000),
            other => nanoseconds(&other)?,
        };
        time::format(&text(values, 0)?, at_ns).map(Value::text)
    }),
    plain("toDate", (2, 2), |_, values| time::parse(&text(values, 0)?, &text(values, 1)?).map(Value::Time)),
    plain("toDateInZone", (3, 3), |_, values| {
        time::parse_in_zone(&text(values, 0)?, &text(values, 1)?, &text(values, 2)?).map(Value::Time)
    }),
    plain("now", (0, 0), |_, _| Ok(Value::Time(SystemClock.now().wall.0))),
    plain("unixToTime", (1, 1), |_, values| time::from_unix(&text(values, 0)?).map(Value::Time)),
    plain("unixEpoch", (1, 1), |_, values| epoch(values, 1_000_000_000)),
    plain("unixEpochMillis", (1, 1), |_, values| epoch(values, 1_000_000)),
    plain("unixEpochNanos", (1, 1), |_, values| epoch(values, 1)),
];

fn map(values: &[Value], change: fn(&str) -> String) -> Outcome {
    Ok(Value::text(change(&text(values, 0)?)))
}

/// Trims the argument at `subject` with the other one.
fn cut(values: &[Value], subject: usize, trim: for<'a> fn(&'a str, &str) -> &'a str) -> Outcome {
    Ok(Value::text(trim(&text(values, subject)?, &text(values, 1 - subject)?)))
}

fn in_set(set: &str) -> impl Fn(char) -> bool + use<> {
    let mut chars: Vec<char> = set.chars().collect();
    chars.sort_unstable();
    move |c| chars.binary_search(&c).is_ok()
}

fn trim_chars<'a>(text: &'a str, set: &str) -> &'a str {
    text.trim_matches(in_set(set))
}

fn trim_prefix<'a>(text: &'a str, prefix: &str) -> &'a str {
    text.strip_prefix(prefix).unwrap_or(text)
}

fn trim_suffix<'a>(text: &'a str, suffix: &str) -> &'a str {
    text.strip_suffix(suffix).unwrap_or(text)
}

fn replace(text: &str, old: &str, new: &str, times: usize, budget: &Budget) -> Outcome {
    check_length(text.matches(old).take(times).count().saturating_mul(new.len()), budget.text_bytes_max())?;
    Ok(Value::text(text.replacen(old, new, times)))
}

fn repeat(text: &str, times: i64, budget: &Budget) -> Outcome<String> {
    let times = usize::try_from(times).map_err(|_| "the count is negative")?;
    check_length(times.saturating_mul(text.len()), budget.text_bytes_max())?;
    Ok(text.repeat(times))
}

fn indent(values: &[Value], start: &str, budget: &Budget) -> Outcome {
    let margin = repeat(" ", integer(values, 0)?, budget)?;
    let lines = replace(&text(values, 1)?, "\n", &format!("\n{margin}"), usize::MAX, budget)?;
    Ok(Value::text(format!("{start}{margin}{lines}")))
}

/// Pads or cuts a string to a width.
fn align(values: &[Value], is_left: bool, budget: &Budget) -> Outcome {
    let width = integer(values, 0)?;
    let text = text(values, 1)?;
    let length = text.chars().count() as i64;
    Ok(match (width > length, is_left) {
        _ if width < 0 => Value::Text(text),
        (true, true) => Value::text(format!("{text}{}", repeat(" ", width - length, budget)?)),
        (true, false) => Value::text(format!("{}{text}", repeat(" ", width - length, budget)?)),
        (false, true) => substring(&text, 0, width),
        (false, false) => substring(&text, length - width, -1),
    })
}

/// The characters from `start` to `end`. A negative bound is open.
fn substring(text: &str, start: i64, end: i64) -> Value {
    let start = usize::try_from(start).unwrap_or(0);
    let end = usize::try_from(end).unwrap_or(usize::MAX);
    Value::text(text.chars().take(end).skip(start).collect::<String>())
}

/// serde_json limits the depth of this recursion.
fn from_json(json: serde_json::Value) -> Value {
    use serde_json::Value as Json;
    match json {
        Json::Null => Value::Nil,
        Json::Bool(value) => Value::Bool(value),
        Json::Number(number) => number.as_f64().map_or(Value::Nil, Value::Float),
        Json::String(text) => Value::text(text),
        Json::Array(list) => Value::List(list.into_iter().map(from_json).collect()),
        Json::Object(map) => {
            Value::Map(Arc::new(map.into_iter().map(|(key, value)| (key, from_json(value))).collect()))
        }
    }
}

fn integer(values: &[Value], at: usize) -> Outcome<i64> {
    match values.get(at) {
        Some(Value::Int(value)) => Ok(*value),
        _ => Err(format!("argument {} must be an integer", at + 1)),
    }
}

fn to_int(value: &Value) -> i64 {
    match value {
        Value::Int(value) => *value,
        Value::Text(text) => {
            let whole =
                text.split_once('.').filter(|(_, fraction)| fraction.bytes().all(|digit| digit == b'0'));
            whole.map_or(&**text, |(whole, _)| whole).parse().unwrap_or(0)
        }
        other => to_float(other) as i64,
    }
}

fn to_float(value: &Value) -> f64 {
    match value {
        Value::Bool(is_true) => f64::from(*is_true),
        Value::Int(_) | Value::Float(_) | Value::Text(_) => value.number().unwrap_or(0.0),
        _ => 0.0,
    }
}

fn integers(values: &[Value], combine: fn(i64, i64) -> Option<i64>) -> Outcome {
    let result = values.iter().skip(1).map(to_int).try_fold(to_int(&one(values)), combine);
    result.map(Value::Int).ok_or_else(|| "division by zero".to_owned())
}

fn floats(values: &[Value], combine: fn(f64, f64) -> f64) -> f64 {
    values.iter().map(to_float).reduce(combine).unwrap_or(0.0)
}

/// Loki computes in decimal, so that `addf 0.1 0.2` is 0.3. Rounding to 15 digits has the same effect.
fn decimals(values: &[Value], combine: fn(f64, f64) -> f64) -> Outcome {
    let result = Some(floats(values, combine))
        .filter(|result| result.is_finite())
        .ok_or("the result is not finite")?;
    Ok(Value::Float(format!("{result:.14e}").parse().unwrap_or(result)))
}

fn nanoseconds(value: &Value) -> Outcome<i64> {
    match value {
        Value::Time(at_ns) => Ok(*at_ns),
        _ => Err("expected a time; convert a string with toDate or unixToTime".to_owned()),
    }
}

fn epoch(values: &[Value], unit_ns: i64) -> Outcome {
    Ok(Value::text(nanoseconds(&one(values))?.div_euclid(unit_ns).to_string()))
}
