//! Parses time arguments: `2026-11-20T19:06:00Z`, `2026-11-20 19:06`, `19:06`, Unix seconds, `-1h`, `now+1h`, `1h ago`.
//!
//! Relative times refer to the aggregator's clock, which assigns all timestamps. A time without a zone is local.

use crate::quantity::parse_duration;
use crate::view::Stamp;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::WallTime;
use std::time::Duration;

const SECOND: i64 = 1_000_000_000;
const EXAMPLES: &str =
    "is not a time such as 2026-11-20T19:06:00Z, \"2026-11-20 19:06\", 19:06, 1795201565, -1h or now";

/// An absolute or relative time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    /// This long before now.
    Ago(Duration),
    /// This long after now.
    In(Duration),
    /// At this time.
    At(Stamp),
}

/// The day that a time of day refers to.
#[derive(Clone, Copy)]
enum Day {
    Latest,
    Today,
}

impl Moment {
    /// The absolute time, given the current one.
    pub(crate) fn stamp(self, now: Stamp) -> Stamp {
        match self {
            Moment::Ago(span) => now.before(span),
            Moment::In(span) => now.after(span),
            Moment::At(stamp) => stamp,
        }
    }
}

/// Parses a time argument. A time of day means its latest occurrence.
pub(crate) fn parse_moment(text: &str) -> Result<Moment, String> {
    parse(text, &local_now(), Day::Latest)
}

/// As [`parse_moment`], and an age without a sign as in logcli and kubectl.
pub(crate) fn parse_since(text: &str) -> Result<Moment, String> {
    parse_duration(text).map(Moment::Ago).or_else(|_| parse_moment(text))
}

/// Parses the start of something scheduled. A time of day must be later today.
pub(crate) fn parse_start(text: &str) -> Result<Moment, String> {
    parse(text, &local_now(), Day::Today)
}

/// As [`parse_start`], in a named time zone.
pub(crate) fn parse_start_in(text: &str, zone: &str) -> Result<Moment, String> {
    let zone =
        TimeZone::get(zone).map_err(|_| format!("`{zone}` is not a time zone such as Europe/Berlin"))?;
    parse(text, &local_now().timestamp().to_zoned_datetime(zone), Day::Today)
}

fn local_now() -> ZonedDateTime {
    let now = Timestamp::from_nanosecond(SystemClock.now().wall.0.into()).unwrap_or_default();
    now.to_zoned_datetime(TimeZone::system())
}

fn parse(text: &str, now: &ZonedDateTime, day: Day) -> Result<Moment, String> {
    let text = text.trim();
    let lower = text.to_ascii_lowercase();
    if lower == "now" {
        return Ok(Moment::Ago(Duration::ZERO));
    }

    // The span keeps its letter case, because `1M` is ambiguous.
    let offset = if lower.starts_with("now") { text[3..].trim_start() } else { text };
    if let Some(span) = offset.strip_prefix('-').or_else(|| text.strip_suffix(" ago")) {
        return parse_duration(span).map(Moment::Ago);
    }
    if let Some(span) = offset.strip_prefix('+').or_else(|| text.strip_prefix("in ")) {
        return parse_duration(span).map(Moment::In);
    }

    absolute(text, now, day).map(|at| Moment::At(Stamp(at))).map_err(|problem| format!("`{text}` {problem}"))
}

fn absolute(text: &str, now: &ZonedDateTime, day: Day) -> Result<WallTime, String> {
    let is_number = text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');

    // As Unix seconds, a date such as 20261120 would be in August 1970.
    let is_compact_date = text.len() == 8 && text.starts_with("20") && !text.contains('.');
    if is_number && !is_compact_date {
        return unix(text).ok_or_else(|| match digits(text) {
            Some(ms) if text.len() == 13 => {
                format!("looks like milliseconds; in Unix seconds it is {}", ms / 1000)
            }
            _ => EXAMPLES.to_owned(),
        });
    }

    let zoned = text.strip_suffix(" UTC").map_or_else(|| text.to_owned(), |civil| format!("{civil}Z"));
    let at = match zoned.parse::<Timestamp>() {
        Ok(at) => at,
        Err(_) => {
            let ambiguous = now.time_zone().to_ambiguous_timestamp(civil(text, now, day)?);
            if ambiguous.is_ambiguous() {
                return Err(
                    "is skipped or repeated by a daylight saving change; add an offset such as +01:00".into(),
                );
            }
            ambiguous.compatible().map_err(|_| EXAMPLES)?
        }
    };

    at.as_nanosecond().try_into().map(WallTime).map_err(|_| "is after the year 2262 or before 1678".into())
}

/// Parses a local date, time of day, or both.
fn civil(text: &str, now: &ZonedDateTime, day: Day) -> Result<DateTime, String> {
    // jiff would ignore an offset or a zone name here.
    let time_part = text.split_once([' ', 'T', 't']).map_or(text, |(_, time)| time);
    if text.contains(['+', '[']) || time_part.contains(':') && time_part.contains('-') {
        return Err(EXAMPLES.into());
    }
    if let Ok(civil) = text.parse::<DateTime>() {
        return Ok(civil);
    }

    if !text.contains(':') {
        return Err(EXAMPLES.into());
    }

    let padded = if text.find(':') == Some(1) { format!("0{text}") } else { text.to_owned() };
    let time: Time = padded.parse().map_err(|_| EXAMPLES)?;
    let today = now.date();
    let date: Date = match day {
        Day::Latest if time > now.time() => today.yesterday().map_err(|_| EXAMPLES)?,
        Day::Today if time < now.time() => {
            let tomorrow = today.tomorrow().map_err(|_| EXAMPLES)?;
            return Err(format!("has passed today; add a date, as in \"{tomorrow} {padded}\""));
        }
        _ => today,
    };
    Ok(date.to_datetime(time))
}

/// Seconds since the epoch, with up to nine decimals.
fn unix(text: &str) -> Option<WallTime> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let whole = digits(seconds)?.checked_mul(SECOND)?;
    whole.checked_add(nanos(fraction)?).map(WallTime)
}

fn digits(text: &str) -> Option<i64> {
    let plain = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    plain.then(|| text.parse().ok()).flatten()
}

fn nanos(fraction: &str) -> Option<i64> {
    if fraction.len() > 9 {
        return None;
    }
    digits(&format!("{fraction:0<9}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses at 11:00 in central Europe, and prints the result in UTC.
    fn read(text: &str, day: Day) -> Result<String, String> {
        let now = "2026-11-20T10:00:00Z".parse::<Timestamp>().unwrap();
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let moment = parse(text, &now.to_zoned_datetime(zone), day)?;
        Ok(moment.stamp(Stamp::from_secs(now.as_second())).to_string())
    }

    #[test]
    fn parses_times_as_people_type_them() {
        for (text, expect) in [
            ("2000-02-29T12:34:56.789Z", "2000-02-29T12:34:56.789Z"),
            ("1969-12-31T23:59:59Z", "1969-12-31T23:59:59.000Z"),
            ("1969-12-31T23:30:00-00:30", "1970-01-01T00:00:00.000Z"),
            ("2026-11-01 08:00:05+02:00", "2026-11-01T06:00:05.000Z"),
            ("2026-11-01t08:00z", "2026-11-01T08:00:00.000Z"),
            ("2026-11-01 08:00 UTC", "2026-11-01T08:00:00.000Z"),
            ("2026-11-01 08:00", "2026-11-01T07:00:00.000Z"),
            ("2026-07-01T08:00:05", "2026-07-01T06:00:05.000Z"),
            ("2026-11-01", "2026-10-31T23:00:00.000Z"),
            ("20261101", "2026-10-31T23:00:00.000Z"),
            ("9:22", "2026-11-20T08:22:00.000Z"),
            ("12:30:05", "2026-11-19T11:30:05.000Z"),
            ("1795201565", "2026-11-20T19:06:05.000Z"),
            ("5.25", "1970-01-01T00:00:05.250Z"),
            (" NOW ", "2026-11-20T10:00:00.000Z"),
            ("-1h", "2026-11-20T09:00:00.000Z"),
            ("now - 1h", "2026-11-20T09:00:00.000Z"),
            ("5 minutes ago", "2026-11-20T09:55:00.000Z"),
            ("+1h", "2026-11-20T11:00:00.000Z"),
            ("now+1.5h", "2026-11-20T11:30:00.000Z"),
            ("in 2 days", "2026-11-22T10:00:00.000Z"),
        ] {
            assert_eq!(read(text, Day::Latest).as_deref(), Ok(expect), "{text}");
        }
        assert_eq!(read("22:00", Day::Today).as_deref(), Ok("2026-11-20T21:00:00.000Z"));
        assert_eq!(parse_since("2h"), Ok(Moment::Ago(Duration::from_secs(7200))));
    }

    #[test]
    fn ambiguous_times_get_a_message() {
        let check = |text: &str, day, expect: &str| {
            let error = read(text, day).unwrap_err();
            assert!(error.contains(expect), "{text}: {error}");
        };
        check("2026-10-25 02:30", Day::Latest, "daylight saving");
        check("2026-03-29 02:30", Day::Latest, "daylight saving");
        check("1795201565000", Day::Latest, "in Unix seconds it is 1795201565");
        check("9:00", Day::Today, "add a date, as in \"2026-11-21 09:00\"");
        check("now-1M", Day::Latest, "minutes or months");
        check("-5", Day::Latest, "add a unit");
        check("3000-01-01T00:00:00Z", Day::Latest, "after the year 2262");
        let wrong = [
            "",
            "1h",
            "1e3",
            "T",
            "noon",
            "25:00",
            "20261340",
            "01/02/2026",
            "01.02.2026",
            "10:22+02:00",
            "10:22-02:00",
            "99999999999999",
            "1.0000000000",
            "2026-02-29T00:00:00Z",
            "2026-11-20T19:06:05+1:00",
            "2026-11-20 19:06[Asia/Tokyo]",
            "2026-11-20T19:06:05ä",
        ];
        for text in wrong {
            check(text, Day::Latest, "is not a time such as");
        }
    }
}
