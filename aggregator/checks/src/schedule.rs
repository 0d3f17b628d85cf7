//! When the job of a push check starts: a crontab expression in a time zone, with the meaning that cron gives it. Pure.
//!
//! When the clocks change, a job at a fixed time runs once: at the end of a skipped hour, or in the first of two equal
//! hours. A job with `*` in its minute or hour follows the clock.

use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use quorate_common::model::time::WallTime;
use quorate_probe::CheckConfig;
use std::fmt;
use std::time::Duration;

/// The 29th of February on a given weekday can be 40 years away.
const DAYS_AHEAD_MAX: usize = 41 * 366;
/// Enough for each change of the clocks in those years, and for each minute of a repeated hour.
const STEPS_MAX: usize = 400;
const MINUTE: SignedDuration = SignedDuration::from_secs(60);
const MACROS: [(&str, &str); 7] = [
    ("@hourly", "0 * * * *"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@weekly", "0 0 * * 0"),
    ("@monthly", "0 0 1 * *"),
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
];
const FIELDS: [Field; 5] = [
    Field { name: "minute", min: 0, max: 59, words: "" },
    Field { name: "hour", min: 0, max: 23, words: "" },
    Field { name: "day of the month", min: 1, max: 31, words: "" },
    Field { name: "month", min: 1, max: 12, words: "jan feb mar apr may jun jul aug sep oct nov dec" },
    Field { name: "day of the week", min: 0, max: 7, words: "sun mon tue wed thu fri sat sun" },
];

/// The start times of a job.
#[derive(Clone, Debug)]
pub(crate) struct Schedule {
    text: String,
    zone: TimeZone,
    /// For each of [`FIELDS`], a bit for each value.
    bits: [u64; 5],
    /// Both kinds of day are restricted, so that either is enough.
    is_either_day: bool,
    is_fixed_time: bool,
    /// The shortest time between two starts, at most a day.
    pub spacing: Duration,
}

struct Field {
    name: &'static str,
    min: u8,
    max: u8,
    /// The names of the values from `min` on.
    words: &'static str,
}

impl Schedule {
    /// The schedule of a check, if it has one.
    pub(crate) fn of(check: &CheckConfig) -> Result<Option<Schedule>, String> {
        let time_zone = check.time_zone.as_deref().unwrap_or("UTC");
        check.schedule.as_deref().map(|text| Schedule::parse(text, time_zone)).transpose()
    }

    pub(crate) fn parse(text: &str, zone_name: &str) -> Result<Schedule, String> {
        let zone = TimeZone::get(zone_name).ok().filter(|zone| zone.iana_name().is_some());
        let zone = zone
            .ok_or_else(|| format!("`time_zone`: `{zone_name:.60}` is not a name such as Europe/Berlin"))?;

        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let lower = text.to_lowercase().replace('?', "*");
        let expanded = MACROS.iter().find(|(name, _)| *name == lower).map_or(&*lower, |(_, fields)| *fields);
        let Ok(fields) = <[&str; 5]>::try_from(expanded.split(' ').collect::<Vec<_>>()) else {
            return Err(
                "`schedule` needs five fields (minute, hour, day of the month, month and day of the week), \
                        as in `30 2 * * mon-fri`, without a command or time zone"
                    .to_owned(),
            );
        };

        let mut bits = [0; 5];
        for ((field, list), bits) in FIELDS.iter().zip(fields).zip(&mut bits) {
            for item in list.split(',') {
                *bits |= field.parse(item).ok_or_else(|| field.error(item))?;
            }
        }

        // Sunday is both 0 and 7.
        bits[4] |= bits[4] >> 7;
        let [any_minute, any_hour, any_day, _, any_weekday] = fields.map(|field| field.starts_with('*'));
        let schedule = Schedule {
            text: format!("`{text}` in {zone_name}"),
            zone,
            bits,
            is_either_day: !any_day && !any_weekday,
            is_fixed_time: !any_minute && !any_hour,
            spacing: spacing(bits[0], bits[1]),
        };
        let never = "`schedule` never matches: none of its months has that day";
        schedule
            .next_civil(DateTime::constant(2000, 1, 1, 0, 0, 0, 0))
            .map(|_| schedule)
            .ok_or(never.to_owned())
    }

    /// The first start after `time`.
    pub(crate) fn next_after(&self, time: WallTime) -> Option<WallTime> {
        let mut after = Timestamp::from_second(time.0.div_euclid(1_000_000_000)).ok()?;
        for _ in 0..STEPS_MAX {
            let is_start;
            (after, is_start) = self.step(after)?;
            if is_start {
                return after.as_second().checked_mul(1_000_000_000).map(WallTime);
            }
        }
        None
    }

    /// Advances to the next matching time or change of the clocks, and returns whether the job starts then.
    fn step(&self, after: Timestamp) -> Option<(Timestamp, bool)> {
        let offset = self.zone.to_offset(after);
        let next = self.next_civil(offset.to_datetime(after))?;
        let matched = offset.to_timestamp(next).ok()?;
        let time =
            self.zone.following(after).next().map_or(matched, |change| change.timestamp().min(matched));
        let clock = self.zone.to_datetime(time);
        let is_match = self.next_civil(clock.checked_sub(MINUTE).ok()?) == Some(clock);
        let is_repeated = self.zone.to_ambiguous_timestamp(clock).earlier().ok()? < time;
        let was_skipped = next < clock;
        let is_first_match = is_match && !is_repeated;
        Some((time, if self.is_fixed_time { was_skipped || is_first_match } else { is_match }))
    }

    /// The first matching minute after a time on the clock.
    fn next_civil(&self, after: DateTime) -> Option<DateTime> {
        let dates = std::iter::successors(Some(after.date()), |date| date.tomorrow().ok());
        dates.take(DAYS_AHEAD_MAX).filter(|date| self.has_day(*date)).find_map(|date| {
            let is_later = |time: &(i8, i8)| date > after.date() || *time > (after.hour(), after.minute());
            times(self.bits[0], self.bits[1]).find(is_later).map(|(hour, minute)| date.at(hour, minute, 0, 0))
        })
    }

    fn has_day(&self, date: Date) -> bool {
        let [_, _, days, months, weekdays] = self.bits;
        let day = has(days, date.day());
        let weekday = has(weekdays, date.weekday().to_sunday_zero_offset());
        let matches_day = if self.is_either_day { day || weekday } else { day && weekday };
        has(months, date.month()) && matches_day
    }
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Field {
    /// The bits of one item of a list, such as `*/5`, `9-17` or `mon`.
    fn parse(&self, item: &str) -> Option<u64> {
        let (range, step) = item.split_once('/').map_or((item, None), |(range, step)| (range, Some(step)));
        let end = self.max - u8::from(self.words.starts_with("sun"));
        let (first, last) = match range.split_once('-') {
            _ if range == "*" => (self.min, self.max),
            Some((first, last)) => self.value(first, 0).and_then(|it| Some((it, self.value(last, it)?)))?,
            // `5/15` continues to the end, as in Kubernetes, whose week ends on Saturday.
            None => self.value(range, 0).map(|it| (it, if step.is_some() { end.max(it) } else { it }))?,
        };
        let step = step.map_or(Some(1), |step| step.parse().ok().filter(|step: &usize| *step > 0))?;
        Some((first..=last).step_by(step).fold(0, |bits, value| bits | 1 << value))
    }

    /// A number or a name, of at least `from`.
    fn value(&self, text: &str, from: u8) -> Option<u8> {
        let mut named = (self.min..).zip(self.words.split_whitespace());
        let named = named.find(|(value, word)| *word == text && *value >= from).map(|(value, _)| value);
        named.or_else(|| text.parse().ok()).filter(|value| (from.max(self.min)..=self.max).contains(value))
    }

    fn error(&self, item: &str) -> String {
        let Field { name, min, max, .. } = self;
        format!(
            "`schedule`: `{item:.40}` is not a valid {name}: use {min} to {max}, `*`, ascending ranges and steps"
        )
    }
}

fn has(bits: u64, value: i8) -> bool {
    bits >> value & 1 == 1
}

/// The hours and minutes of a day's starts, in order.
fn times(minutes: u64, hours: u64) -> impl Iterator<Item = (i8, i8)> {
    let of_hour =
        move |hour| (0..60).filter(move |minute| has(minutes, *minute)).map(move |minute| (hour, minute));
    (0..24).filter(move |hour| has(hours, *hour)).flat_map(of_hour)
}

fn spacing(minutes: u64, hours: u64) -> Duration {
    let of_day =
        |(hour, minute): (i8, i8)| u64::from(hour.unsigned_abs()) * 60 + u64::from(minute.unsigned_abs());
    let mut starts: Vec<u64> = times(minutes, hours).map(of_day).collect();
    starts.extend(starts.first().map(|first| first + 24 * 60));
    Duration::from_secs(starts.windows(2).map(|pair| pair[1] - pair[0]).min().unwrap_or(1) * 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The starts after a time, in UTC, as `MM-DD HH:MM`.
    fn check(text: &str, zone: &str, after: &str, expect: &[&str]) {
        let schedule = Schedule::parse(text, zone).unwrap();
        let after = WallTime(format!("{after}Z").parse::<Timestamp>().unwrap().as_second() * 1_000_000_000);
        let starts = std::iter::successors(Some(after), |time| schedule.next_after(*time)).skip(1);
        let found: Vec<_> =
            starts.take(expect.len()).map(|it| it.to_string()[5..16].replace('T', " ")).collect();
        assert_eq!(found, expect, "{text} {zone}");
    }

    #[test]
    fn fields_have_the_meaning_of_cron() {
        // A Friday.
        let now = "2027-01-08T17:30:30";
        check("30 2 * * MON-fri", "UTC", now, &["01-11 02:30", "01-12 02:30"]);
        check("*/20\t9-17  * * *", "UTC", now, &["01-08 17:40", "01-09 09:00"]);
        check("5/30 18 ? * *", "UTC", now, &["01-08 18:05", "01-08 18:35", "01-09 18:05"]);
        check("0 0 * * sat-sun", "UTC", now, &["01-09 00:00", "01-10 00:00", "01-16 00:00"]);
        check("0 0 * * 7", "UTC", now, &["01-10 00:00"]);
        check("0 0 * * 1/2", "UTC", now, &["01-11 00:00", "01-13 00:00"]);
        check("0 0 13 * 1", "UTC", now, &["01-11 00:00", "01-13 00:00", "01-18 00:00"]);
        check("0 0 */2 * 1", "UTC", now, &["01-11 00:00", "01-25 00:00"]);
        check("0 0 31 jan,apr,may *", "UTC", now, &["01-31 00:00", "05-31 00:00"]);
        check("0 12 29 2 *", "Europe/Berlin", now, &["02-29 11:00", "02-29 11:00"]);
        check("@monthly", "Asia/Kathmandu", now, &["01-31 18:15"]);
    }

    #[test]
    fn a_fixed_time_runs_once_when_the_clocks_change_and_a_wildcard_follows_them() {
        let (berlin, spring, autumn) = ("Europe/Berlin", "2027-03-27T23:45", "2027-10-30T23:45");
        check("30 2 * * *", berlin, spring, &["03-28 01:00", "03-29 00:30"]);
        check("0 2,3 * * *", berlin, spring, &["03-28 01:00", "03-29 00:00"]);
        check("*/30 2 * * *", berlin, spring, &["03-29 00:00"]);
        check("30 * * * *", berlin, spring, &["03-28 00:30", "03-28 01:30"]);
        check("0,30 2 * * *", berlin, autumn, &["10-31 00:00", "10-31 00:30", "11-01 01:00"]);
        check("0 3 * * *", berlin, autumn, &["10-31 02:00"]);
        check("@hourly", berlin, autumn, &["10-31 00:00", "10-31 01:00", "10-31 02:00"]);
        check("@daily", "America/Havana", "2027-03-13T12:00", &["03-14 05:00", "03-15 04:00"]);
    }

    #[test]
    fn errors_name_the_field() {
        for (text, zone, expect) in [
            ("0 0 2 * * *", "UTC", "needs five fields"),
            ("@reboot", "UTC", "needs five fields"),
            ("60 * * * *", "UTC", "`60` is not a valid minute"),
            ("0 22-2 * * *", "UTC", "`22-2` is not a valid hour"),
            ("*/0 * * * *", "UTC", "`*/0` is not a valid minute"),
            ("0 0 L * *", "UTC", "is not a valid day of the month"),
            ("0 0 * * 1,", "UTC", "is not a valid day of the week"),
            ("0 0 30 2 *", "UTC", "never matches"),
            ("0 0 * * *", "Berlin", "`time_zone`: `Berlin` is not"),
        ] {
            let error = Schedule::parse(text, zone).unwrap_err();
            assert!(error.contains(expect), "{text}: {error}");
        }
    }
}
