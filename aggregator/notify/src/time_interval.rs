//! Time intervals, as in Alertmanager: named sets of times in which a route is muted or active.

use crate::config;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use quorate_common::model::time::WallTime;
use std::sync::Arc;

const WEEKDAYS: &[&str] = &["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
const MONTHS: &[&str] = &[
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];
const DAY_MINUTES: i16 = 24 * 60;

/// The first and last value, inclusive.
type Range = (i16, i16);

/// One `[[notify.time_interval]]`. An instant must be in one range of each list that is not empty.
#[derive(Clone, Debug)]
pub struct TimeInterval {
    /// Its name, which several intervals can share.
    pub name: Arc<str>,
    minutes: Vec<Range>,
    weekdays: Vec<Range>,
    /// Negative days count from the end of the month.
    days: Vec<Range>,
    months: Vec<Range>,
    years: Vec<Range>,
    zone: TimeZone,
}

impl TimeInterval {
    /// Parses an interval.
    ///
    /// # Errors
    /// Describes the first invalid field.
    pub fn new(written: &config::TimeInterval) -> Result<TimeInterval, String> {
        let config::TimeInterval { name, times, weekdays, days_of_month, months, years, location } = written;
        let weekday = |text: &str| range(text, |day| position(WEEKDAYS, day));
        let month = |text: &str| {
            range(text, |one| position(MONTHS, one).or(one.parse().ok().filter(|n| (1..=12).contains(n))))
        };

        let year = |text: &str| range(text, |one| one.parse().ok()).filter(|(first, last)| first <= last);
        Ok(TimeInterval {
            name: name.as_str().into(),
            minutes: list("times", "a range within one day, such as 09:00-17:00", times, minutes)?,
            weekdays: list("weekdays", "a day or a range, such as monday:friday", weekdays, weekday)?,
            days: list("days_of_month", "a day or a range, such as 1:5 or -3:-1", days_of_month, days)?,
            months: list("months", "a month or a range, such as may:august or 1:3", months, month)?,
            years: list("years", "a year or a range, such as 2030:2032", years, year)?,
            zone: zone(location).ok_or_else(|| {
                format!(
                    "`location` is {location:?}, expected a time zone such as Europe/Berlin, UTC or Local"
                )
            })?,
        })
    }

    /// Whether the interval contains an instant.
    pub fn contains(&self, now: WallTime) -> bool {
        let Ok(now) = Timestamp::from_nanosecond(now.0.into()) else { return false };
        let local = self.zone.to_datetime(now);

        // A range such as `saturday:monday` wraps around.
        let has = |ranges: &[Range], value: i16| {
            let is_inside = |&(first, last): &Range| match first <= last {
                true => first <= value && value <= last,
                false => first <= value || value <= last,
            };
            ranges.is_empty() || ranges.iter().any(is_inside)
        };

        let absolute = |day: i16| if day < 0 { i16::from(local.days_in_month()) + day + 1 } else { day };
        let has_day =
            |&(first, last): &Range| (absolute(first)..=absolute(last)).contains(&local.day().into());
        has(&self.minutes, i16::from(local.hour()) * 60 + i16::from(local.minute()))
            && has(&self.weekdays, local.weekday().to_monday_one_offset().into())
            && (self.days.is_empty() || self.days.iter().any(has_day))
            && has(&self.months, local.month().into())
            && has(&self.years, local.year())
    }
}

fn list(
    key: &str,
    expected: &str,
    texts: &[String],
    parse: impl Fn(&str) -> Option<Range>,
) -> Result<Vec<Range>, String> {
    let one = |text: &String| parse(text).ok_or_else(|| format!("`{key}` has {text:?}, expected {expected}"));
    texts.iter().map(one).collect()
}

/// `FIRST:LAST`, or one value.
fn range(text: &str, parse: impl Fn(&str) -> Option<i16>) -> Option<Range> {
    let (first, last) = text.split_once(':').unwrap_or((text, text));
    Some((parse(first.trim())?, parse(last.trim())?))
}

/// The position, from 1, of a name or its first three letters.
fn position(names: &[&str], text: &str) -> Option<i16> {
    let text = text.to_ascii_lowercase();
    (1..)
        .zip(names)
        .find(|(_, name)| **name == text || name.get(..3) == Some(text.as_str()))
        .map(|(at, _)| at)
}

/// `HH:MM-HH:MM`. The end is exclusive, and can be `24:00`.
fn minutes(text: &str) -> Option<Range> {
    let minute = |text: &str| {
        let (hour, minute) = text.trim().split_once(':').filter(|(_, minute)| minute.len() == 2)?;
        let hour = hour.parse::<u8>().ok()?;
        let minute = minute.parse::<u8>().ok().filter(|it| *it < 60)?;
        Some(i16::from(hour) * 60 + i16::from(minute)).filter(|it| *it <= DAY_MINUTES)
    };
    let (start, end) = text.split_once('-')?;
    let start = minute(start)?;
    let end = minute(end)?;
    (start < end).then_some((start, end - 1))
}

fn days(text: &str) -> Option<Range> {
    let day = |text: &str| text.parse().ok().filter(|day: &i16| *day != 0 && (-31..=31).contains(day));
    range(text, day).filter(
        |&(first, last)| if first < 0 { first <= last && last < 0 } else { first <= last || last < 0 },
    )
}

fn zone(location: &str) -> Option<TimeZone> {
    if location != "Local" {
        return TimeZone::get(location).ok();
    }
    // A host without this file is on UTC.
    std::fs::read("/etc/localtime").map_or(Some(TimeZone::UTC), |data| TimeZone::tzif(location, &data).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<TimeInterval, String> {
        TimeInterval::new(&toml::from_str(text).unwrap())
    }

    #[test]
    fn contains_the_instants_that_satisfy_every_field() {
        let office = "times = ['09:00-17:00']\nweekdays = ['Monday:friday']\nlocation = 'Europe/Berlin'";
        for (text, at, expect) in [
            ("", "2030-01-01T00:00:00Z", true),
            (office, "2030-01-04T08:00:00Z", true),
            (office, "2030-01-04T07:59:59Z", false),
            (office, "2030-01-04T15:59:59Z", true),
            (office, "2030-01-04T16:00:00Z", false),
            (office, "2030-07-05T07:00:00Z", true),
            (office, "2030-01-05T12:00:00Z", false),
            ("times = ['00:00-06:00', '22:00-24:00']", "2030-01-05T23:59:59Z", true),
            ("weekdays = ['sunday:tuesday']", "2030-01-06T12:00:00Z", true),
            ("weekdays = ['sunday:tuesday']", "2030-01-08T12:00:00Z", true),
            ("weekdays = ['sunday:tuesday']", "2030-01-09T12:00:00Z", false),
            ("days_of_month = ['-1']", "2032-02-28T12:00:00Z", false),
            ("days_of_month = ['-1']", "2032-02-29T12:00:00Z", true),
            ("days_of_month = ['30:31']", "2030-02-28T12:00:00Z", false),
            ("days_of_month = ['25:-2']", "2030-01-30T12:00:00Z", true),
            ("days_of_month = ['-31:-28']", "2030-02-01T12:00:00Z", true),
            ("months = ['1:3', 'may:august']", "2030-04-01T00:00:00Z", false),
            ("months = ['1:3', 'may:august']\nyears = ['2029:2030']", "2030-08-31T23:00:00Z", true),
            ("years = ['2030']\nlocation = 'Asia/Tokyo'", "2030-12-31T15:00:00Z", false),
        ] {
            let now = WallTime(at.parse::<Timestamp>().unwrap().as_nanosecond().try_into().unwrap());
            assert_eq!(parse(text).unwrap().contains(now), expect, "{text} at {at}");
        }
    }

    #[test]
    fn errors_name_the_field() {
        for (key, value) in [
            ("times", "['22:00-06:00']"),
            ("times", "['09:00-24:01']"),
            ("weekdays", "['mo']"),
            ("days_of_month", "['0']"),
            ("days_of_month", "['-1:5']"),
            ("months", "['13']"),
            ("years", "['2031:2030']"),
            ("location", "'Europe/Nowhere'"),
        ] {
            let error = parse(&format!("{key} = {value}")).unwrap_err();
            assert!(error.starts_with(&format!("`{key}` ")), "{error}");
        }
    }
}
