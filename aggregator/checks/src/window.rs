//! Maintenance windows: periods, once or repeating, in which failures of some nodes or services are planned.
//!
//! A window only says what is planned now. Planned downtime is stored in series as it happens, so a change to a window
//! cannot alter the past. Health and the safety of a stop never read windows.

mod coverage;
mod repetition;
mod storage;

pub(crate) use coverage::Coverage;
pub(crate) use storage::load;

use crate::{Service, after};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use quorate_common::model::time::WallTime;
use quorate_identity::registry::RegistryError;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

const DAYS_MAX: u32 = 366;
const NAMES_MAX: usize = 1_000;
const NAME_CHARS_MAX: usize = 256;
const TITLE_CHARS_MAX: usize = 200;
const TEXT_CHARS_MAX: usize = 4_000;

/// A maintenance window. The serde form is stored in the registry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct MaintenanceWindow {
    /// Empty until it is stored.
    pub id: String,
    /// The nodes that it names.
    pub nodes: BTreeSet<String>,
    /// The services that it names.
    pub services: BTreeSet<String>,
    /// The first start. A stored window has one.
    pub start: Option<WallTime>,
    /// Elapsed time, so a daylight saving change does not alter it.
    pub duration_seconds: u32,
    /// Whether it repeats at the weekday and local time of `start`.
    pub is_weekly: bool,
    /// The days on which it repeats at the local time of `start`, `mon` to `sun`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub weekdays: Vec<String>,
    /// The day of each month on which it does so. A shorter month uses its last day.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub month_day: Option<u32>,
    /// An IANA name. May be empty unless it repeats.
    pub time_zone: String,
    /// Public.
    pub title: String,
    /// Public.
    pub text: String,
    /// Not public.
    pub comment: String,
    /// The time of the last change.
    pub changed: WallTime,
    /// Who made it.
    pub changed_by: String,
    /// The start of the occurrence that was ended early.
    pub(crate) ended: Option<WallTime>,
}

impl MaintenanceWindow {
    /// The running or next occurrence.
    pub fn next(&self, now: WallTime) -> Option<Range<WallTime>> {
        let first = self.start?;
        let length = Duration::from_secs(self.duration_seconds.into());
        let is_due = |start: &WallTime| self.ended != Some(*start) && after(*start, length) > now;

        let start = if self.repeats() {
            let running_since =
                WallTime(now.0.saturating_sub(i64::from(self.duration_seconds) * 1_000_000_000));
            self.starts(first, running_since)?.find(is_due)
        } else {
            Some(first).filter(is_due)
        };
        start.map(|start| start..after(start, length))
    }

    /// Whether it is running.
    pub fn is_open(&self, now: WallTime) -> bool {
        self.next(now).is_some_and(|occurrence| occurrence.start <= now)
    }

    /// Whether it names a service, or a node that the service runs on.
    pub fn affects(&self, service: &Service) -> bool {
        self.services.contains(&service.name) || !self.nodes.is_disjoint(&service.hosts)
    }

    /// Reads a start such as `2026-11-21T22:00` in a time zone.
    ///
    /// # Errors
    /// Either is invalid, or the zone skips or repeats that time.
    pub fn parse_local_start(text: &str, time_zone: &str) -> Result<WallTime, RegistryError> {
        let wrong = |problem: &str| invalid("start", format!("is `{text:.40}`, {problem}"));
        let malformed = || wrong("expected a time such as 2026-11-21T22:00 or 2026-11-21T21:00:00Z");
        // jiff would ignore an offset or a zone name.
        let is_local = text.bytes().skip(11).all(|byte| byte.is_ascii_digit() || byte == b':');
        let local = match text.parse::<DateTime>() {
            Ok(local) if is_local => local,
            _ => return Err(malformed()),
        };
        let at = zone(time_zone)?.to_ambiguous_timestamp(local);
        if at.is_ambiguous() {
            return Err(wrong("which a daylight saving change skips or repeats"));
        }
        at.compatible().ok().and_then(wall_time).ok_or_else(malformed)
    }

    fn validate(&self, now: WallTime) -> Result<(), RegistryError> {
        let count = self.nodes.len() + self.services.len();
        if !(1..=NAMES_MAX).contains(&count) {
            return Err(invalid(
                "window",
                format!("names {count} nodes and services, expected 1 to {NAMES_MAX}"),
            ));
        }

        self.validate_repetition()?;
        if !(1..=DAYS_MAX * 86_400).contains(&self.duration_seconds) {
            return Err(invalid(
                "duration",
                format!("is {} s, expected 1 s to {DAYS_MAX} days", self.duration_seconds),
            ));
        }

        if self.repeats() || !self.time_zone.is_empty() {
            zone(&self.time_zone)?;
        }

        let texts = [
            ("title", &self.title, TITLE_CHARS_MAX),
            ("text", &self.text, TEXT_CHARS_MAX),
            ("comment", &self.comment, TEXT_CHARS_MAX),
        ];
        for (field, text, max) in
            self.services.iter().map(|name| ("service", name, NAME_CHARS_MAX)).chain(texts)
        {
            if text.chars().count() > max {
                return Err(invalid(field, format!("has more than {max} characters")));
            }
        }

        let is_over = || invalid("window", format!("would be over by now, {now}: choose a later start"));
        self.next(now).map(drop).ok_or_else(is_over)
    }
}

fn zone(name: &str) -> Result<TimeZone, RegistryError> {
    TimeZone::get(name).map_err(|_| {
        invalid("time_zone", format!("is `{name:.40}`, expected a name such as Europe/Berlin or UTC"))
    })
}

fn wall_time(at: Timestamp) -> Option<WallTime> {
    i64::try_from(at.as_nanosecond()).ok().map(WallTime)
}

fn invalid(field: &'static str, problem: String) -> RegistryError {
    RegistryError::Invalid { field, problem }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utc(text: &str) -> WallTime {
        MaintenanceWindow::parse_local_start(text, "UTC").unwrap()
    }

    /// Sundays at 02:30 in Berlin, for an hour.
    fn weekly() -> MaintenanceWindow {
        MaintenanceWindow {
            services: ["shop".to_owned()].into(),
            start: Some(utc("2026-03-22T01:30")),
            duration_seconds: 3_600,
            is_weekly: true,
            time_zone: "Europe/Berlin".into(),
            ..MaintenanceWindow::default()
        }
    }

    #[test]
    fn weekly_window_keeps_its_local_start_and_its_length() {
        for (now, start, end) in [
            ("2026-01-01T00:00", "2026-03-22T01:30", "2026-03-22T02:30"),
            // 02:30 is skipped.
            ("2026-03-22T02:30", "2026-03-29T01:30", "2026-03-29T02:30"),
            ("2026-04-05T00:45", "2026-04-05T00:30", "2026-04-05T01:30"),
            // 02:30 is repeated.
            ("2026-10-24T00:00", "2026-10-25T00:30", "2026-10-25T01:30"),
            ("2026-10-25T01:45", "2026-11-01T01:30", "2026-11-01T02:30"),
        ] {
            assert_eq!(weekly().next(utc(now)), Some(utc(start)..utc(end)), "{now}");
        }
        let ended = MaintenanceWindow { ended: Some(utc("2026-04-05T00:30")), ..weekly() };
        assert_eq!(ended.next(utc("2026-04-05T00:45")).unwrap().start, utc("2026-04-12T00:30"));
    }

    fn on(weekdays: &[&str], month_day: Option<u32>) -> MaintenanceWindow {
        let weekdays = weekdays.iter().map(|day| (*day).to_owned()).collect();
        MaintenanceWindow { is_weekly: false, weekdays, month_day, ..weekly() }
    }

    #[test]
    fn repeats_on_chosen_days_from_its_start_on() {
        for (window, now, start) in [
            // The start is on a Sunday.
            (on(&["mon", "thu"], None), "2026-01-01T00:00", "2026-03-23T01:30"),
            (on(&["mon", "thu"], None), "2026-03-23T02:29", "2026-03-23T01:30"),
            (on(&["mon", "thu"], None), "2026-03-23T02:30", "2026-03-26T01:30"),
            (on(&["mon", "thu"], None), "2026-03-27T00:00", "2026-03-30T00:30"),
            (on(&[], Some(21)), "2026-01-01T00:00", "2026-04-21T00:30"),
            (on(&[], Some(31)), "2026-04-01T00:00", "2026-04-30T00:30"),
            (on(&[], Some(31)), "2027-02-01T00:00", "2027-02-28T01:30"),
        ] {
            assert_eq!(window.next(utc(now)).unwrap().start, utc(start), "{now}");
        }

        let ended = MaintenanceWindow { ended: Some(utc("2026-03-31T00:30")), ..on(&[], Some(31)) };
        assert_eq!(ended.next(utc("2026-03-31T00:45")).unwrap().start, utc("2026-04-30T00:30"));
    }

    #[test]
    fn refuses_invalid_windows_and_unclear_starts() {
        for (window, expect) in [
            (MaintenanceWindow { is_weekly: false, ..weekly() }, "window would be over"),
            (MaintenanceWindow { services: BTreeSet::new(), ..weekly() }, "window names 0"),
            (MaintenanceWindow { duration_seconds: 7 * 86_400, ..weekly() }, "duration is 604800 s"),
            (
                MaintenanceWindow { duration_seconds: 23 * 3_600, ..on(&["sun", "mon"], None) },
                "duration is 82800 s, expected at most 22 hours",
            ),
            (on(&["monday"], None), "weekdays has `monday`"),
            (on(&["mon"], Some(1)), "window can repeat in only one way"),
            (on(&[], Some(32)), "month_day is 32"),
            (MaintenanceWindow { time_zone: String::new(), ..weekly() }, "time_zone is ``"),
        ] {
            let error = window.validate(utc("2026-06-01T00:00")).unwrap_err().to_string();
            assert!(error.starts_with(expect), "{error}");
        }
        for text in ["2026-03-29T02:30", "2026-10-25T02:30", "2026-06-01T00:00-05:00", "soon"] {
            assert!(MaintenanceWindow::parse_local_start(text, "Europe/Berlin").is_err(), "{text}");
        }
    }
}
