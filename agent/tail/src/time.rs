//! Parses the timestamps of log lines into nanoseconds since the Unix epoch.

use crate::zone::Zone;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::{Offset, TimeZone};
use std::sync::OnceLock;

const MONTHS: [&[u8; 3]; 12] =
    [b"Jan", b"Feb", b"Mar", b"Apr", b"May", b"Jun", b"Jul", b"Aug", b"Sep", b"Oct", b"Nov", b"Dec"];
const DAY_NS: i64 = 86_400_000_000_000;
/// The time of an access log follows the client's address and user name.
const ACCESS_PREFIX_BYTES: usize = 128;

enum Format {
    Auto,
    Ignored,
    Strftime(String),
}

/// A time format and the zone of times without an offset.
pub(crate) struct TimeParser {
    format: Format,
    zone: TimeZone,
    /// The first abbreviation that could not be resolved.
    pub ambiguous_zone: OnceLock<&'static str>,
}

/// What completes a time without a year or an offset.
#[derive(Clone, Copy)]
pub(crate) struct TimeContext {
    pub now_ns: i64,
    /// The time of the line before it.
    #[allow(dead_code)]
    pub previous_ns: Option<i64>,
}

/// A time as written.
type Written = (DateTime, Zone);

impl TimeParser {
    pub(crate) fn new(format: &str, zone: &str) -> Result<TimeParser, String> {
        let zone = match zone {
            "" => TimeZone::try_system().unwrap_or(TimeZone::UTC),
            "UTC" => TimeZone::UTC,
            name => TimeZone::get(name).map_err(|_| {
                format!(
                    "`time_zone`: {name:?} is unknown: use a name such as Europe/Berlin, and install tzdata"
                )
            })?,
        };
        let format = match format {
            "auto" => Format::Auto,
            "none" => Format::Ignored,
            text => {
                let example = Timestamp::UNIX_EPOCH.to_zoned_datetime(TimeZone::UTC);
                let example = jiff::fmt::strtime::format(text, &example).ok();
                if example.and_then(|example| strftime(text, &example, || 1970)).is_none() {
                    return Err(format!(
                        "`time_format`: {text:?} is not `auto`, `none` or a strftime format with a date and a time, \
                         such as `%Y-%m-%d %H:%M:%S`"
                    ));
                }
                Format::Strftime(text.to_owned())
            }
        };
        Ok(TimeParser { format, zone, ambiguous_zone: OnceLock::new() })
    }

    pub(crate) fn has_custom_format(&self) -> bool {
        matches!(self.format, Format::Strftime(_))
    }

    /// The time in a field's value.
    pub(crate) fn of_field(&self, value: &str, now_ns: i64) -> Option<i64> {
        let number = || matches!(self.format, Format::Auto).then(|| unix(value.as_bytes()))?;
        self.at_start(value, now_ns).or_else(number)
    }

    /// The time at the start of plain text, or where an access log, Redis or a coloured line has it.
    pub(crate) fn in_text(&self, line: &str, now_ns: i64) -> Option<i64> {
        self.at_start(line, now_ns).or_else(|| {
            let prefix = &line.as_bytes()[..line.len().min(ACCESS_PREFIX_BYTES)];
            let bracket = memchr::memchr2(b'[', 0x1b, prefix).and_then(|at| match prefix[at] {
                b'[' => self.at_start(line.get(at + 1..)?, now_ns),
                _ => memchr::memchr_iter(0x1b, prefix).find_map(|at| {
                    let code = line.get(at + 1..)?.strip_prefix('[')?;
                    let text = code
                        .trim_start_matches(|c: char| c.is_ascii_digit() || c == ';')
                        .strip_prefix('m')?;
                    self.at_start(text.trim_start_matches([' ', '[']), now_ns)
                }),
            });
            bracket.or_else(|| {
                let after_pid = line.trim_start_matches(|c: char| c.is_ascii_digit()).strip_prefix(':')?;
                self.at_start(after_pid.get(2..)?, now_ns)
            })
        })
    }

    fn at_start(&self, text: &str, now_ns: i64) -> Option<i64> {
        let bytes = text.as_bytes();
        match &self.format {
            Format::Ignored => None,
            Format::Auto => match iso(bytes).or_else(|| day_first(bytes)).or_else(|| ctime(bytes)) {
                Some(written) => self.resolve(written, now_ns),
                None => self.with_year(now_ns, |year| syslog(bytes, year).or_else(|| klog(bytes, year))),
            },
            Format::Strftime(format) => self.with_year(now_ns, |year| strftime(format, text, year)),
        }
    }

    /// A time without a year is in the latest year that does not put it in the future.
    fn with_year(&self, now_ns: i64, parse: impl Fn(&dyn Fn() -> i16) -> Option<Written>) -> Option<i64> {
        let tomorrow = now_ns.saturating_add(DAY_NS);
        let year = || {
            Timestamp::from_nanosecond(tomorrow.into()).map_or(1970, |at| Offset::UTC.to_datetime(at).year())
        };
        let at_ns = self.resolve(parse(&year)?, now_ns)?;
        if at_ns <= tomorrow { Some(at_ns) } else { self.resolve(parse(&|| year() - 1)?, now_ns) }
    }

    fn resolve(&self, written: Written, now_ns: i64) -> Option<i64> {
        let at_ns = resolve(written, &self.zone, now_ns);
        if let (None, Zone::Named(name, None)) = (at_ns, written.1) {
            self.ambiguous_zone.get_or_init(|| name);
        }
        at_ns
    }
}

/// Parses RFC 3339. A time without an offset is UTC.
pub(crate) fn rfc3339(text: &str) -> Option<i64> {
    resolve(iso(text.as_bytes())?, &TimeZone::UTC, 0)
}

fn resolve((civil, stated): Written, zone: &TimeZone, now_ns: i64) -> Option<i64> {
    let nanoseconds = |at: Result<Timestamp, jiff::Error>| i64::try_from(at.ok()?.as_nanosecond()).ok();
    if let Zone::Offset(offset) = stated {
        return nanoseconds(offset.to_timestamp(civil));
    }
    let ambiguous = zone.to_ambiguous_timestamp(civil);
    if let Zone::Named(name, offset) = stated {
        let mut local = [ambiguous.earlier(), ambiguous.later()].into_iter().flatten();
        let local = local.find(|at| zone.to_offset_info(*at).abbreviation() == name);
        return nanoseconds(local.map(Ok).or_else(|| Some(offset?.to_timestamp(civil)))?);
    }
    // An hour repeats when daylight saving time ends. Its second pass cannot be in the future.
    nanoseconds(ambiguous.later())
        .filter(|later| *later <= now_ns)
        .or_else(|| nanoseconds(ambiguous.earlier()))
}

fn strftime(format: &str, text: &str, year: impl Fn() -> i16) -> Option<Written> {
    let (mut parsed, _) = BrokenDownTime::parse_prefix(format, text).ok()?;
    if let Ok(at) = parsed.to_timestamp() {
        return Some((Offset::UTC.to_datetime(at), Zone::Offset(Offset::UTC)));
    }
    if parsed.year().is_none() {
        parsed.set_year(Some(year())).ok()?;
    }
    parsed.hour()?;
    Some((parsed.to_datetime().ok()?, parsed.offset().map_or(Zone::Unstated, Zone::Offset)))
}

/// `2026-01-02T03:04:05.678+01:00`, also with slashes, a space or a decimal comma.
fn iso(mut text: &[u8]) -> Option<Written> {
    let rest = &mut text;
    let year = digits(rest, 4)?;
    let month = skip(rest, b"-/").and_then(|()| digits(rest, 2))?;
    let day = skip(rest, b"-/").and_then(|()| digits(rest, 2))?;
    skip(rest, b"T ")?;
    time_of_day(rest, year, month, day)
}

/// `02/Jan/2026:03:04:05 +0100` and `02 Jan 2026 03:04:05.678`.
fn day_first(mut text: &[u8]) -> Option<Written> {
    let rest = &mut text;
    let day = digits(rest, 2)?;
    let month = skip(rest, b"/ -").and_then(|()| month(rest))?;
    let year = skip(rest, b"/ -").and_then(|()| digits(rest, 4))?;
    skip(rest, b": ")?;
    time_of_day(rest, year, month, day)
}

/// `Jan  2 03:04:05`.
fn syslog(mut text: &[u8], year: &dyn Fn() -> i16) -> Option<Written> {
    let rest = &mut text;
    let month = month(rest)?;
    *rest = rest.trim_ascii_start();
    let day = digits(rest, 2).or_else(|| digits(rest, 1))?;
    skip(rest, b" ")?;
    time_of_day(rest, year(), month, day)
}

/// `Fri Jan 02 03:04:05.678901 2026`, as in Apache's error log.
fn ctime(text: &[u8]) -> Option<Written> {
    let [b'M' | b'T' | b'W' | b'F' | b'S', _, _, b' ', text @ ..] = text else { return None };
    let after_time = text.get("Jan 02 03:04:05".len()..)?;
    let mut rest = &after_time[after_time.iter().take(11).position(|byte| *byte == b' ')? + 1..];
    let year = digits(&mut rest, 4)?;
    syslog(text, &|| year)
}

/// `E0102 03:04:05.678901`.
fn klog(mut text: &[u8], year: &dyn Fn() -> i16) -> Option<Written> {
    let rest = &mut text;
    let month = skip(rest, b"IWEF").and_then(|()| digits(rest, 2))?;
    let day = digits(rest, 2)?;
    skip(rest, b" ")?;
    time_of_day(rest, year(), month, day)
}

fn time_of_day(rest: &mut &[u8], year: i16, month: i16, day: i16) -> Option<Written> {
    let hour = digits(rest, 2)?;
    let minute = skip(rest, b":").and_then(|()| digits(rest, 2))?;
    let second = skip(rest, b":").and_then(|()| digits(rest, 2))?.min(59);
    let nanosecond = skip(rest, b".,").map_or(0, |()| fraction(rest));
    let [month, day, hour, minute, second] = [month, day, hour, minute, second].map(|part| part as i8);
    let named = || rest.strip_prefix(b" ").map_or(Zone::Unstated, Zone::named);
    let zone = offset(rest).map_or_else(named, Zone::Offset);
    Some((DateTime::new(year, month, day, hour, minute, second, nanosecond).ok()?, zone))
}

fn offset(mut rest: &[u8]) -> Option<Offset> {
    if rest.starts_with(b"Z") {
        return Some(Offset::UTC);
    }
    skip(&mut rest, b" ");
    let named = rest.strip_prefix(b"UTC").or_else(|| rest.strip_prefix(b"GMT"));
    let (sign, mut rest) = match named.unwrap_or(rest) {
        [b'+', rest @ ..] => (1, rest),
        [b'-', rest @ ..] => (-1, rest),
        _ => return named.map(|_| Offset::UTC),
    };
    let hours = digits(&mut rest, 2).filter(|hours| *hours <= 14)?;
    skip(&mut rest, b":");
    let minutes = digits(&mut rest, 2).unwrap_or(0);
    Offset::from_seconds(sign * (i32::from(hours) * 3600 + i32::from(minutes) * 60)).ok()
}

/// Seconds, milliseconds, microseconds or nanoseconds, told apart by their length. A shorter number is a duration.
fn unix(text: &[u8]) -> Option<i64> {
    let (whole, mut rest) = text.split_at(text.iter().take_while(|byte| byte.is_ascii_digit()).count());
    let unit_ns: i64 = match whole.len() {
        10 => 1_000_000_000,
        13 => 1_000_000,
        16 => 1_000,
        19 => 1,
        _ => return None,
    };
    let part = skip(&mut rest, b".").map_or(0, |()| i64::from(fraction(&mut rest)) * unit_ns / 1_000_000_000);
    let whole: i64 = str::from_utf8(whole).ok()?.parse().ok().filter(|_| rest.is_empty())?;
    whole.checked_mul(unit_ns)?.checked_add(part)
}

/// The digits after a decimal point, in billionths.
fn fraction(rest: &mut &[u8]) -> i32 {
    let (digits, after) = rest.split_at(rest.iter().take_while(|byte| byte.is_ascii_digit()).count());
    *rest = after;
    (0..9).fold(0, |value, at| value * 10 + digits.get(at).map_or(0, |digit| i32::from(digit - b'0')))
}

fn digits(rest: &mut &[u8], count: usize) -> Option<i16> {
    let (digits, after) = rest.split_at_checked(count)?;
    let add = |value: i16, digit: &u8| digit.is_ascii_digit().then(|| value * 10 + i16::from(digit - b'0'));
    digits.iter().try_fold(0, add).inspect(|_| *rest = after)
}

fn month(rest: &mut &[u8]) -> Option<i16> {
    let (name, after) = rest.split_first_chunk::<3>()?;
    *rest = after;
    (1..).zip(MONTHS).find(|(_, known)| *known == name).map(|(number, _)| number)
}

fn skip(rest: &mut &[u8], one_of: &[u8]) -> Option<()> {
    *rest = rest.split_first().filter(|(first, _)| one_of.contains(first))?.1;
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> i64 {
        text.parse::<Timestamp>().unwrap().as_nanosecond().try_into().unwrap()
    }

    #[test]
    fn parses_common_formats_in_the_configured_zone() {
        let parser = TimeParser::new("auto", "Europe/Berlin").unwrap();
        let now = at("2026-01-03T00:00:00Z");
        for (line, expected) in [
            ("2026-01-02T03:04:05.123456789123Z x", "2026-01-02T03:04:05.123456789Z"),
            ("2026-01-02 03:04:05,678 - app", "2026-01-02T02:04:05.678Z"),
            ("2026-01-02 03:04:05.678 UTC [7] LOG:", "2026-01-02T03:04:05.678Z"),
            ("[2026-01-02T03:04:05-05:30] x", "2026-01-02T08:34:05Z"),
            ("2026/01/02 03:04:05 [error]", "2026-01-02T02:04:05Z"),
            ("::1 - ann [02/Jan/2026:03:04:05 +0200] \"GET /\"", "2026-01-02T01:04:05Z"),
            ("7:M 02 Jan 2026 03:04:05.678 * Ready", "2026-01-02T02:04:05.678Z"),
            ("Jan  2 03:04:05 host sshd[1]: x", "2026-01-02T02:04:05Z"),
            ("[Fri Jan 02 03:04:05.123456 2026] [core:error] x", "2026-01-02T02:04:05.123456Z"),
            ("[Thu Jan  2 03:04:05 2020] [error] x", "2020-01-02T02:04:05Z"),
            ("E1226 09:52:38.123456       1 main.go:1] x", "2025-12-26T08:52:38.123456Z"),
            ("\x1b[2m2026-01-02T03:04:05.5Z\x1b[0m \x1b[32m INFO", "2026-01-02T03:04:05.5Z"),
            ("\x1b[1;36mINFO\x1b[0m[2026-01-02T03:04:05Z] x", "2026-01-02T03:04:05Z"),
            ("Dec 31 23:59:59 host sshd[1]: x", "2025-12-31T22:59:59Z"),
        ] {
            assert_eq!(parser.in_text(line, now), Some(at(expected)), "{line}");
        }
        for value in ["1767323045.5", "1767323045500", "1767323045500000", "1767323045500000000"] {
            assert_eq!(parser.of_field(value, now), Some(at("2026-01-02T03:04:05.5Z")), "{value}");
        }
        for value in ["", "0.25", "12ms", "2026-13-02T03:04:05Z", "9999999999999999999", "1:é"] {
            assert_eq!(parser.of_field(value, now).or(parser.in_text(value, now)), None, "{value}");
        }
        for now in ["2025-10-26T00:30:01Z", "2025-10-26T01:30:01Z"].map(at) {
            assert_eq!(parser.of_field("2025-10-26 02:30:00", now), Some(now - 1_000_000_000));
        }
    }

    #[test]
    fn resolves_zone_abbreviations_or_reports_them() {
        for (zone, line, expected) in [
            ("UTC", "2026-12-26 04:52:38.600 EST [80] LOG:", Some("2026-12-26T09:52:38.6Z")),
            ("UTC", "2026-12-26 10:52:38 CET", Some("2026-12-26T09:52:38Z")),
            ("UTC", "2026-12-26 09:52:38 POST /", Some("2026-12-26T09:52:38Z")),
            ("UTC", "2026-12-26 09:52:38 ESTABLISHED", Some("2026-12-26T09:52:38Z")),
            ("UTC", "2026-12-26 03:52:38 CST [80] LOG:", None),
            ("Asia/Shanghai", "2026-12-26 17:52:38 CST [80]", Some("2026-12-26T09:52:38Z")),
            ("America/Chicago", "2025-11-02 01:30:00 CDT [80]", Some("2025-11-02T06:30:00Z")),
            ("America/Chicago", "2025-11-02 01:30:00 CST [80]", Some("2025-11-02T07:30:00Z")),
        ] {
            let parser = TimeParser::new("auto", zone).unwrap();
            assert_eq!(parser.in_text(line, at("2026-12-27T00:00:00Z")), expected.map(at), "{line}");
            assert_eq!(parser.ambiguous_zone.get().is_some(), expected.is_none(), "{line}");
        }
    }

    #[test]
    fn parses_strftime_formats() {
        let expected = Some(at("2026-01-02T03:04:05Z"));
        for (format, text) in [
            ("%d.%m.%Y %H:%M:%S", "02.01.2026 03:04:05 x"),
            ("%m%d %H:%M:%S %z", "0102 04:04:05 +0100"),
            ("%s", "1767323045"),
        ] {
            let parser = TimeParser::new(format, "UTC").unwrap();
            assert_eq!(parser.in_text(text, at("2026-06-01T00:00:00Z")), expected, "{format}");
        }
    }
}
