//! Maintenance windows: recurring weekly or monthly periods, in local time, during which matching alerts are muted.
//!
//! ```text
//!   each matching day:   from ├──────────────┤ to        to ≤ from: it ends on the next day
//!                        DST skips a bound:   the transition becomes the bound
//!                        DST repeats a bound: the reading that makes the window longer is used
//! ```

use jiff::civil::{Date, DateTime, Time, Weekday};
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{Span, Timestamp};
use quorate_common::model::time::WallTime;
use quorate_common::words;
use std::fmt;
use std::sync::Arc;

/// How far ahead to search for occurrences. Rarer ones, such as a Monday on 29 February, may be missed.
const DAYS_AHEAD: i64 = 3 * 366;

words! {
    /// A day of the week.
    Day {
        /// Monday.
        Monday = "mon",
        /// Tuesday.
        Tuesday = "tue",
        /// Wednesday.
        Wednesday = "wed",
        /// Thursday.
        Thursday = "thu",
        /// Friday.
        Friday = "fri",
        /// Saturday.
        Saturday = "sat",
        /// Sunday.
        Sunday = "sun",
    }
}

/// When a recurring window is open.
#[derive(Clone, Debug)]
pub struct Schedule {
    /// Days of the week; empty for all.
    days: Vec<Day>,
    /// Days of the month; empty for all. If `days` is also set, both must match.
    dates: Vec<u8>,
    from: Time,
    to: Time,
    zone: TimeZone,
}

/// A schedule as written in the config.
#[derive(Clone, Copy, Debug)]
pub struct ScheduleSpec<'a> {
    /// Days of the week.
    pub days: &'a [Day],
    /// Days of the month.
    pub dates: &'a [u8],
    /// `22:00`
    pub from: &'a str,
    /// `02:00`
    pub to: &'a str,
    /// `Europe/Berlin`
    pub zone: &'a str,
}

/// One occurrence of a window.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WindowOccurrence {
    /// Start time.
    pub from: WallTime,
    /// End time.
    pub until: WallTime,
    /// Start and end in local time.
    local: (DateTime, DateTime),
}

/// An invalid field of a schedule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field} `{value}`, expected {expected}")]
pub struct ScheduleError {
    /// The field's name.
    pub field: &'static str,
    /// The invalid value.
    pub value: String,
    /// What was expected.
    pub expected: &'static str,
}

impl Schedule {
    /// Parses a schedule.
    ///
    /// # Errors
    /// The first invalid field.
    pub fn new(written: &ScheduleSpec<'_>) -> Result<Schedule, ScheduleError> {
        let time = |field, text: &str| {
            clock(text).ok_or_else(|| ScheduleError { field, value: text.into(), expected: "00:00 to 23:59" })
        };
        let from = time("from", written.from)?;
        let to = time("to", written.to)?;
        let wrong = |field, value: String, expected| ScheduleError { field, value, expected };
        if let Some(date) = written.dates.iter().find(|date| !(1..=31).contains(*date)) {
            return Err(wrong("dates", date.to_string(), "days of a month, 1 to 31"));
        }
        let zone = TimeZone::get(written.zone)
            .map_err(|_| wrong("zone", written.zone.into(), "a time zone such as Europe/Berlin or UTC"))?;
        Ok(Schedule { days: written.days.to_vec(), dates: written.dates.to_vec(), from, to, zone })
    }

    /// Whether it is open.
    pub fn is_open(&self, now: WallTime) -> bool {
        self.openings(now, 2).next().is_some_and(|opening| opening.from <= now)
    }

    /// The next occurrences, starting with the current one.
    pub fn next(&self, now: WallTime, count: usize) -> Vec<WindowOccurrence> {
        self.openings(now, DAYS_AHEAD).take(count).collect()
    }

    /// The occurrences that have not ended, among those starting from yesterday to `days` days later.
    fn openings(&self, now: WallTime, days: i64) -> impl Iterator<Item = WindowOccurrence> {
        let today = Timestamp::from_nanosecond(now.0.into()).map(|now| self.zone.to_datetime(now).date());
        let yesterday = today.ok().and_then(|today| today.yesterday().ok());
        let dates = yesterday.into_iter().flat_map(move |first| {
            (0..=days).map_while(move |after| first.checked_add(Span::new().days(after)).ok())
        });
        dates
            .filter(|date| self.has(*date))
            .filter_map(|date| self.on(date))
            .filter(move |opening| opening.until > now)
    }

    fn has(&self, date: Date) -> bool {
        let day = match date.weekday() {
            Weekday::Monday => Day::Monday,
            Weekday::Tuesday => Day::Tuesday,
            Weekday::Wednesday => Day::Wednesday,
            Weekday::Thursday => Day::Thursday,
            Weekday::Friday => Day::Friday,
            Weekday::Saturday => Day::Saturday,
            Weekday::Sunday => Day::Sunday,
        };
        let has_date = self.dates.iter().any(|one| i8::try_from(*one) == Ok(date.day()));
        let allows_day = self.days.is_empty() || self.days.contains(&day);
        let allows_date = self.dates.is_empty() || has_date;
        allows_day && allows_date
    }

    /// The occurrence that starts on this date; `None` if a DST transition skips all of it.
    fn on(&self, date: Date) -> Option<WindowOccurrence> {
        let last = if self.to <= self.from { date.tomorrow().ok()? } else { date };
        let local = (date.to_datetime(self.from), last.to_datetime(self.to));
        let from = self.moment(local.0, false)?;
        let until = self.moment(local.1, true)?;
        (from < until).then_some(WindowOccurrence { from, until, local })
    }

    /// Converts a local time. If it is ambiguous, a start takes the earlier instant and an end the later.
    fn moment(&self, at: DateTime, is_end: bool) -> Option<WallTime> {
        let moment = self.zone.to_ambiguous_timestamp(at);
        let moment = match moment.offset() {
            AmbiguousOffset::Gap { .. } => {
                let before = moment.earlier().ok()?;
                self.zone.following(before).next()?.timestamp()
            }
            _ if is_end => moment.later().ok()?,
            _ => moment.earlier().ok()?,
        };
        i64::try_from(moment.as_nanosecond()).ok().map(WallTime)
    }
}

impl fmt::Display for WindowOccurrence {
    /// `Sat 2026-12-19 22:00 to Sun 2026-12-20 02:00 (2026-12-19T21:00Z to 2026-12-20T01:00Z)`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let local = |at: DateTime| at.strftime("%a %Y-%m-%d %H:%M").to_string();
        let utc = |at: WallTime| at.to_string().chars().take(16).collect::<String>();
        let from = local(self.local.0);
        let until = local(self.local.1);
        write!(f, "{from} to {until} ({}Z to {}Z)", utc(self.from), utc(self.until))
    }
}

/// `HH:MM`
fn clock(text: &str) -> Option<Time> {
    let (hour, minute) = text.split_once(':')?;
    let part = |text: &str| (text.len() == 2).then(|| text.parse::<u8>().ok()).flatten();
    Time::new(i8::try_from(part(hour)?).ok()?, i8::try_from(part(minute)?).ok()?, 0, 0).ok()
}

/// A named schedule and the alerts that it mutes.
#[derive(Clone, Debug)]
pub struct Window {
    /// Its name.
    pub name: Arc<str>,
    /// An alert must satisfy all of these.
    pub matchers: Vec<crate::matcher::Matcher>,
    /// When it is open.
    pub schedule: Schedule,
}

#[cfg(test)]
mod tests;
