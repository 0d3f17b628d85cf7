//! The methods of Go's times and durations. Times are in UTC.

use crate::value::Value;
use crate::{time, zoned};
use jiff::civil::DateTime;
use jiff::tz::Offset;
use jiff::{Span, Timestamp};

/// The methods that take arguments. The parser reports arguments after any other field.
pub(crate) const WITH_ARGUMENTS: &[&str] = &[
    "Add", "AddDate", "After", "Before", "Compare", "Equal", "Format", "Join", "Remove", "Round", "Sub",
    "Truncate",
];

const SECOND_NS: i64 = 1_000_000_000;
/// From Go's zero time, the year 1, to the Unix epoch. Times are rounded relative to the former.
const ZERO_TO_EPOCH_NS: i128 = 62_135_596_800 * SECOND_NS as i128;
const WEEKDAYS: [&str; 7] = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];
const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];

/// Calls a method.
pub(crate) fn call(receiver: &Value, name: &str, arguments: &[Value]) -> Result<Value, String> {
    if let Some(result) = zoned::call(receiver, name, arguments) {
        return result;
    }

    let arguments: Vec<Value> =
        arguments.iter().map(|it| zoned::to_utc(it).unwrap_or_else(|| it.clone())).collect();
    let arguments = arguments.as_slice();
    let result = match (receiver, name, arguments) {
        (Value::Time(at_ns), "Format", [Value::Text(layout)]) => {
            Some(Value::text(time::format(layout, *at_ns)?))
        }
        (Value::Time(_) | Value::Duration(_) | Value::Named(..), "String", []) => {
            Some(Value::text(receiver.to_string()))
        }
        (Value::Time(at_ns), _, []) => time_part(*at_ns, name),
        (Value::Time(at_ns), ..) => time_arithmetic(*at_ns, name, arguments),
        (Value::Duration(ns), ..) => of_duration(*ns, name, arguments),
        _ => None,
    };

    result.ok_or_else(|| format!("cannot call `.{name}` on `{receiver}` with these arguments"))
}

fn civil(at_ns: i64) -> Option<DateTime> {
    Timestamp::from_nanosecond(at_ns.into()).ok().map(|at| Offset::UTC.to_datetime(at))
}

fn time_part(at_ns: i64, name: &str) -> Option<Value> {
    Some(Value::Int(match name {
        "UTC" | "Local" => return Some(Value::Time(at_ns)),
        "IsZero" | "IsDST" => return Some(Value::Bool(false)),
        "Location" => return Some(Value::text("UTC")),
        "Unix" => at_ns.div_euclid(SECOND_NS),
        "UnixMilli" => at_ns.div_euclid(1_000_000),
        "UnixMicro" => at_ns.div_euclid(1_000),
        "UnixNano" => at_ns,
        _ => return civil_part(civil(at_ns)?, name),
    }))
}

/// A part of a date or of a time of day.
pub(crate) fn civil_part(at: DateTime, name: &str) -> Option<Value> {
    let named = |number: i8, first: i8, names: &[&'static str]| {
        Some(Value::Named(number.into(), names.get(usize::try_from(number - first).ok()?)?))
    };
    Some(Value::Int(match name {
        "Month" => return named(at.month(), 1, &MONTHS),
        "Weekday" => return named(at.weekday().to_sunday_zero_offset(), 0, &WEEKDAYS),
        "Year" => at.year().into(),
        "YearDay" => at.day_of_year().into(),
        "Day" => at.day().into(),
        "Hour" => at.hour().into(),
        "Minute" => at.minute().into(),
        "Second" => at.second().into(),
        "Nanosecond" => at.subsec_nanosecond().into(),
        _ => return None,
    }))
}

fn time_arithmetic(at_ns: i64, name: &str, arguments: &[Value]) -> Option<Value> {
    Some(match (name, arguments) {
        ("Sub", [Value::Time(other)]) => Value::Duration(at_ns.saturating_sub(*other)),
        ("After", [Value::Time(other)]) => Value::Bool(at_ns > *other),
        ("Before", [Value::Time(other)]) => Value::Bool(at_ns < *other),
        ("Equal", [Value::Time(other)]) => Value::Bool(at_ns == *other),
        ("Compare", [Value::Time(other)]) => Value::Int(at_ns.cmp(other) as i64),
        ("Add", [by]) => Value::Time(at_ns.checked_add(nanoseconds(by)?)?),
        ("Round" | "Truncate", [unit]) => {
            let rounded = round(i128::from(at_ns) + ZERO_TO_EPOCH_NS, name, nanoseconds(unit)?);
            Value::Time((rounded - ZERO_TO_EPOCH_NS).try_into().ok()?)
        }
        ("AddDate", [Value::Int(years), Value::Int(months), Value::Int(days)]) => {
            // Days beyond the end of a month carry over into the next.
            let at = civil(at_ns)?;
            let months = Span::new().try_months(years.checked_mul(12)?.checked_add(*months)?).ok()?;
            let days = Span::new().try_days(days.checked_add(i64::from(at.day()) - 1)?).ok()?;
            let at = at.first_of_month().checked_add(months).ok()?.checked_add(days).ok()?;
            Value::Time(Offset::UTC.to_timestamp(at).ok()?.as_nanosecond().try_into().ok()?)
        }
        _ => return None,
    })
}

fn of_duration(ns: i64, name: &str, arguments: &[Value]) -> Option<Value> {
    let of = |unit_ns: i64| Value::Float((ns / unit_ns) as f64 + (ns % unit_ns) as f64 / unit_ns as f64);
    Some(match (name, arguments) {
        ("Hours", []) => of(3_600 * SECOND_NS),
        ("Minutes", []) => of(60 * SECOND_NS),
        ("Seconds", []) => of(SECOND_NS),
        ("Milliseconds", []) => Value::Int(ns / 1_000_000),
        ("Microseconds", []) => Value::Int(ns / 1_000),
        ("Nanoseconds", []) => Value::Int(ns),
        ("Abs", []) => Value::Duration(ns.saturating_abs()),
        ("Round" | "Truncate", [unit]) => {
            let size = round(i128::from(ns).abs(), name, nanoseconds(unit)?);
            Value::Duration((size * i128::from(ns.signum())).try_into().ok()?)
        }
        _ => return None,
    })
}

/// A duration argument. A number literal counts nanoseconds.
pub(crate) fn nanoseconds(value: &Value) -> Option<i64> {
    match value {
        Value::Duration(ns) | Value::Int(ns) => Some(*ns),
        Value::Float(ns) if ns.fract() == 0.0 => Some(*ns as i64),
        _ => None,
    }
}

/// Applies `Round` or `Truncate` to a number that is not negative.
fn round(ns: i128, method: &str, unit_ns: i64) -> i128 {
    let unit_ns = i128::from(unit_ns.max(1));
    (ns + if method == "Round" { unit_ns / 2 } else { 0 }) / unit_ns * unit_ns
}
