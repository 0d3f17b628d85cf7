//! Times that [`Value::Time`] cannot hold: those in a time zone, and Go's zero time. As in Go, they are structs.

use crate::value::Value;
use crate::{method, time};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};

/// The start of the year 1.
const ZERO_S: i64 = -62_135_596_800;
const STRING_LAYOUT: &str = "2006-01-02 15:04:05.999999999 -0700 MST";

/// Go's zero time.
pub fn zero() -> Value {
    pack(Timestamp::from_second(ZERO_S).unwrap_or_default(), "UTC")
}

/// The same instant in a named zone. `Local` is UTC.
pub fn in_zone(time: &Value, zone: &str) -> Result<Value, String> {
    time::zone(zone)?;
    Ok(pack(instant(time)?.timestamp(), zone))
}

/// Prints any time in a layout.
pub fn format(layout: &str, time: &Value) -> Result<String, String> {
    time::format_zoned(layout, &instant(time)?)
}

/// Any time as a [`Value::Time`]; the zero time becomes the earliest one.
pub fn to_utc(time: &Value) -> Option<Value> {
    let ns = instant(time).ok()?.timestamp().as_nanosecond();
    Some(Value::Time(ns.try_into().unwrap_or(i64::MIN)))
}

/// The text of a time with a zone; `None` for other values.
pub(crate) fn to_string(value: &Value) -> Option<String> {
    time::format_zoned(STRING_LAYOUT, &unpack(value)?.0).ok()
}

/// Calls a method of a time with a zone; `None` for other values.
pub(crate) fn call(receiver: &Value, name: &str, arguments: &[Value]) -> Option<Result<Value, String>> {
    let (at, zone) = unpack(receiver)?;
    let utc = to_utc(receiver)?;
    let is_zero = at.timestamp().as_second() == ZERO_S;
    Some(match (name, arguments) {
        ("Format", [Value::Text(layout)]) => time::format_zoned(layout, &at).map(Value::text),
        ("String", []) => Ok(Value::text(receiver.to_string())),
        ("IsZero", []) => Ok(Value::Bool(is_zero)),
        ("Location", []) => Ok(Value::text(zone)),
        ("UTC" | "Local", []) => Ok(pack(at.timestamp(), "UTC")),
        ("Unix", []) => Ok(Value::Int(at.timestamp().as_second())),
        ("UnixMilli", []) => Ok(Value::Int(at.timestamp().as_millisecond())),
        ("UnixMicro", []) => Ok(Value::Int(at.timestamp().as_microsecond())),
        ("IsDST", []) => Ok(Value::Bool(at.time_zone().to_offset_info(at.timestamp()).dst().is_dst())),
        ("Add", [by]) => {
            let ns = method::nanoseconds(by).map(|ns| at.timestamp().as_nanosecond() + i128::from(ns));
            let later = ns.and_then(|ns| Timestamp::from_nanosecond(ns).ok());
            later.map(|at| pack(at, zone)).ok_or_else(|| format!("cannot add {by} to a time"))
        }
        (_, []) if name != "UnixNano" => {
            method::civil_part(at.datetime(), name).ok_or_else(|| format!("a time has no `.{name}`"))
        }
        _ => method::call(&utc, name, arguments).map(|result| in_zone(&result, zone).unwrap_or(result)),
    })
}

fn pack(at: Timestamp, zone: &str) -> Value {
    let seconds = Value::Int(at.as_second());
    let nanoseconds = Value::Int(at.subsec_nanosecond().into());
    Value::Struct([("sec", seconds), ("nsec", nanoseconds), ("loc", Value::text(zone))].into())
}

fn unpack(value: &Value) -> Option<(ZonedDateTime, &str)> {
    let Value::Struct(fields) = value else { return None };
    let [("sec", Value::Int(seconds)), ("nsec", Value::Int(ns)), ("loc", Value::Text(zone))] = &**fields
    else {
        return None;
    };
    let at = Timestamp::new(*seconds, (*ns).try_into().ok()?).ok()?;
    Some((ZonedDateTime::new(at, time::zone(zone).ok()?), zone))
}

fn instant(value: &Value) -> Result<ZonedDateTime, String> {
    let at = match value {
        Value::Time(ns) => {
            Timestamp::from_nanosecond((*ns).into()).ok().map(|at| ZonedDateTime::new(at, TimeZone::UTC))
        }
        other => unpack(other).map(|(at, _)| at),
    };
    at.ok_or_else(|| format!("expected a time, got {value}"))
}
