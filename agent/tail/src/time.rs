//! Parses the timestamps of log lines into nanoseconds since the Unix epoch. A time is read in full or not used.

mod header;
mod layout;
mod scan;
#[cfg(test)]
mod tests;
mod zone;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use layout::{Day, Written};
use quorate_logs::json_fields;
use scan::Scan;
use std::sync::OnceLock;
use zone::Zone;

const SECOND_NS: i64 = 1_000_000_000;
const DAY_NS: i64 = 86_400 * SECOND_NS;
/// Lines of several threads can be out of order by this much.
const DISORDER_NS: i64 = 60 * SECOND_NS;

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
    pub previous_ns: Option<i64>,
}

impl TimeContext {
    /// Whether a time is within a day of the previous line or of the present.
    pub(crate) fn is_near(self, at_ns: i64) -> bool {
        self.previous_ns.into_iter().chain([self.now_ns]).any(|known| known.abs_diff(at_ns) <= DAY_NS as u64)
    }

    /// Whether a time is near, or in the last year. Digits that give any other time may well be no time.
    pub(crate) fn is_plausible(self, at_ns: i64) -> bool {
        self.is_near(at_ns) || (0..=366 * DAY_NS).contains(&self.now_ns.saturating_sub(at_ns))
    }
}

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
                if example.and_then(|example| strftime(text, &example)).is_none() {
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

    /// The time that is a field's value.
    pub(crate) fn of_field(&self, value: &str, context: TimeContext) -> Option<i64> {
        if !matches!(self.format, Format::Auto) {
            return self.at_start(value, context);
        }

        let mut scan = Scan(value.as_bytes());
        match layout::read(&mut scan) {
            // The rest may be a zone or a half of the day in an unknown form.
            Some(Written { zone: Zone::Unstated, .. })
                if !scan.0.iter().all(|byte| b" ,;)]".contains(byte)) =>
            {
                None
            }
            Some(written) => self.resolve(&written, context),
            None if value.starts_with('{') => seconds_and_nanoseconds(value),
            None => unix(value.as_bytes()).and_then(|(at_ns, rest)| rest.is_empty().then_some(at_ns)),
        }
    }

    /// The time in the header of plain text.
    pub(crate) fn in_text(&self, line: &str, context: TimeContext) -> Option<i64> {
        let written = || header::find(line, context, |text| self.at_start(text, context));
        match self.format {
            Format::Ignored => None,
            Format::Auto => written().or_else(|| unix_in_text(line, context)),
            Format::Strftime(_) => written(),
        }
    }

    /// The time at the very start of text, and the text after it.
    pub(crate) fn split<'a>(&self, text: &'a str, context: TimeContext) -> Option<(Option<i64>, &'a str)> {
        let mut scan = Scan(text.as_bytes());
        let written = layout::read(&mut scan)?;
        Some((self.resolve(&written, context), text.get(text.len() - scan.0.len()..)?))
    }

    fn at_start(&self, text: &str, context: TimeContext) -> Option<i64> {
        match &self.format {
            Format::Ignored => None,
            Format::Auto => self.split(text, context)?.0,
            Format::Strftime(format) => self.resolve(&strftime(format, text)?, context),
        }
    }

    fn resolve(&self, Written { day, time, zone }: &Written, context: TimeContext) -> Option<i64> {
        let on = |date: Option<jiff::civil::Date>| self.in_zone(date?.to_datetime(*time), zone, context);
        let tomorrow = context.now_ns.saturating_add(DAY_NS);
        match *day {
            Day::Known(date) => on(Some(date)),
            // The latest year that does not put it in the future.
            Day::NoYear { month, day } => {
                let year = Offset::UTC.to_datetime(Timestamp::from_nanosecond(tomorrow.into()).ok()?).year();
                let mut times =
                    [year, year - 1].into_iter().filter_map(|year| on(layout::date(year.into(), month, day)));
                times.find(|at_ns| *at_ns <= tomorrow)
            }
            Day::Ambiguous { readings, has_century } => {
                let is_possible =
                    |at_ns: &i64| *at_ns <= tomorrow && (has_century || context.is_plausible(*at_ns));
                let times = readings.map(|date| on(date).filter(is_possible));
                let only = |accepts: &dyn Fn(i64) -> bool| {
                    let mut times = times.into_iter().flatten().filter(|at_ns| accepts(*at_ns));
                    times.next().filter(|first| times.all(|other| other == *first))
                };
                only(&|_| true).or_else(|| only(&|at_ns| context.is_near(at_ns)))
            }
        }
    }

    fn in_zone(&self, civil: DateTime, stated: &Zone, context: TimeContext) -> Option<i64> {
        match stated {
            Zone::Offset(offset) => nanoseconds(offset.to_timestamp(civil)),
            Zone::Unstated => local(civil, &self.zone, context),
            Zone::Named(zone) => local(civil, zone, context),
            Zone::Abbreviated(name, offset) => {
                let ambiguous = self.zone.to_ambiguous_timestamp(civil);
                let mut own = [ambiguous.earlier(), ambiguous.later()].into_iter().flatten();
                let own = own.find(|at| self.zone.to_offset_info(*at).abbreviation() == *name);
                let at = own.map(Ok).or_else(|| Some(offset.as_ref()?.to_timestamp(civil)));
                if at.is_none() {
                    self.ambiguous_zone.get_or_init(|| name);
                }
                nanoseconds(at?)
            }
        }
    }
}

/// Parses RFC 3339. A time without an offset is UTC.
pub(crate) fn rfc3339(text: &str) -> Option<i64> {
    let Written { day: Day::Known(date), time, zone } = layout::read(&mut Scan(text.as_bytes()))? else {
        return None;
    };
    let offset = if let Zone::Offset(offset) = zone { offset } else { Offset::UTC };
    nanoseconds(offset.to_timestamp(date.to_datetime(time)))
}

/// An hour repeats when daylight saving time ends. A line is in the second pass if it has just been written, or if
/// the first pass would put it before the previous line.
fn local(civil: DateTime, zone: &TimeZone, TimeContext { now_ns, previous_ns }: TimeContext) -> Option<i64> {
    let ambiguous = zone.to_ambiguous_timestamp(civil);
    if !matches!(ambiguous.offset(), AmbiguousOffset::Fold { .. }) {
        return nanoseconds(ambiguous.compatible());
    }
    let first = nanoseconds(ambiguous.earlier())?;
    let second = nanoseconds(ambiguous.later())?;
    let age_ns = now_ns.saturating_sub(second);
    let steps_back = previous_ns.is_some_and(|previous| first < previous.saturating_sub(DISORDER_NS));
    Some(if age_ns >= -SECOND_NS && (steps_back || age_ns <= DISORDER_NS) { second } else { first })
}

fn nanoseconds(at: Result<Timestamp, jiff::Error>) -> Option<i64> {
    i64::try_from(at.ok()?.as_nanosecond()).ok()
}

/// Also reads the fraction, half of the day and zone that follow the configured format.
fn strftime(format: &str, text: &str) -> Option<Written> {
    let (mut parsed, length) = BrokenDownTime::parse_prefix(format, text).ok()?;
    if let Ok(at) = parsed.to_timestamp() {
        let civil = Offset::UTC.to_datetime(at);
        return Some(Written {
            day: Day::Known(civil.date()),
            time: civil.time(),
            zone: Zone::Offset(Offset::UTC),
        });
    }

    let mut rest = Scan(text.as_bytes().get(length..)?);
    if format.ends_with("%S") || format.ends_with("%T") {
        parsed.set_subsec_nanosecond(Some(rest.fraction())).ok()?;
    }

    parsed.hour()?;
    let day = match parsed.to_date() {
        Ok(date) => Day::Known(date),
        Err(_) if parsed.year().is_none() => {
            Day::NoYear { month: parsed.month()?.into(), day: parsed.day()?.into() }
        }
        Err(_) => return None,
    };

    let time = layout::half_of_day(&mut rest, parsed.to_time().ok()?, true);
    let zone = parsed.offset().map(Zone::Offset).or_else(|| Zone::read(&mut rest))?;
    Some(Written { day, time, zone })
}

/// Seconds, milliseconds, microseconds or nanoseconds, told apart by their length, and the text after them. A shorter
/// number is a duration.
fn unix(text: &[u8]) -> Option<(i64, &[u8])> {
    let mut scan = Scan(text);
    let whole = scan.take_while(|byte| byte.is_ascii_digit());
    let unit_ns: i64 = match whole.len() {
        10 => SECOND_NS,
        13 => 1_000_000,
        16 => 1_000,
        19 => 1,
        _ => return None,
    };
    let part = i64::from(scan.fraction()) * unit_ns / SECOND_NS;
    let whole: i64 = str::from_utf8(whole).ok()?.parse().ok()?;
    Some((whole.checked_mul(unit_ns)?.checked_add(part)?, scan.0))
}

/// The Unix times of auditd, Squid, Nagios and Mosquitto.
fn unix_in_text(line: &str, context: TimeContext) -> Option<i64> {
    if line.starts_with("type=") || line.starts_with("node=") {
        return Some(unix(line.split_once(" msg=audit(")?.1.as_bytes())?.0);
    }
    let text = line.strip_prefix('[').unwrap_or(line);
    let (at_ns, rest) = unix(text.as_bytes())?;
    let has_fraction = text.as_bytes().get(10) == Some(&b'.');
    (context.is_plausible(at_ns) && (has_fraction || matches!(rest, [b']' | b':', ..]))).then_some(at_ns)
}

/// The time objects of Log4j and Google Cloud.
fn seconds_and_nanoseconds(object: &str) -> Option<i64> {
    let part =
        |names: [&str; 2]| json_fields(object).find(|(name, _)| names.contains(name))?.1.parse::<i64>().ok();
    part(["epochSecond", "seconds"])?
        .checked_mul(SECOND_NS)?
        .checked_add(part(["nanoOfSecond", "nanos"]).unwrap_or(0))
}
