//! The days on which a window repeats. Pure.

use super::{MaintenanceWindow, invalid, wall_time, zone};
use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use quorate_common::model::time::WallTime;
use quorate_identity::registry::RegistryError;

const WEEKDAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
/// Enough to pass a monthly occurrence that is running, or was ended early.
const DAYS_SEARCHED: usize = 100;
/// One hour remains on the day on which the clocks go forward.
const GAP_HOURS: u32 = 2;
const WEEKLY_HOURS_MAX: u32 = 6 * 24;
const MONTHLY_HOURS_MAX: u32 = 27 * 24;

impl MaintenanceWindow {
    /// When it repeats, such as `every week`; `None` if it does not.
    pub fn repetition(&self) -> Option<String> {
        if let Some(day) = self.month_day {
            return Some(format!("on day {day} of each month"));
        }

        let days: Vec<&str> = self.chosen_days().map(|(_, name)| name).collect();
        match days.len() {
            0 => self.is_weekly.then(|| "every week".to_owned()),
            7 => Some("every day".to_owned()),
            _ => Some(format!("every {}", days.join(", "))),
        }
    }

    pub(super) fn repeats(&self) -> bool {
        self.is_weekly || !self.weekdays.is_empty() || self.month_day.is_some()
    }

    /// The starts from about `from` on, and none before `first`.
    ///
    /// A skipped local time moves forward by the length of the gap, and a repeated one means the first.
    pub(super) fn starts(&self, first: WallTime, from: WallTime) -> Option<impl Iterator<Item = WallTime>> {
        let zone = zone(&self.time_zone).ok()?;
        let local = |at: WallTime| Some(zone.to_datetime(Timestamp::from_nanosecond(at.0.into()).ok()?));
        let origin: DateTime = local(first)?;
        let earliest = local(from)?.date().yesterday().ok()?.max(origin.date());

        let dates = std::iter::successors(Some(earliest), |date| date.tomorrow().ok()).take(DAYS_SEARCHED);
        let start_on = move |date: Date| {
            if date == origin.date() {
                return Some(first);
            }
            wall_time(zone.to_ambiguous_timestamp(date.to_datetime(origin.time())).compatible().ok()?)
        };
        Some(dates.filter(move |date| self.has_date(*date, origin.date())).filter_map(start_on))
    }

    fn has_date(&self, date: Date, first: Date) -> bool {
        if let Some(day) = self.month_day {
            return i64::from(date.day()) == i64::from(day).min(date.days_in_month().into());
        }
        if self.is_weekly {
            return date.weekday() == first.weekday();
        }
        let offset = i64::from(date.weekday().to_monday_zero_offset());
        self.chosen_days().any(|(chosen, _)| i64::from(chosen) == offset)
    }

    /// Their offsets from Monday and their names, in that order.
    fn chosen_days(&self) -> impl Iterator<Item = (u32, &'static str)> {
        (0..).zip(WEEKDAYS).filter(|(_, name)| self.weekdays.iter().any(|day| day == name))
    }

    pub(super) fn validate_repetition(&self) -> Result<(), RegistryError> {
        let ways = [self.is_weekly, !self.weekdays.is_empty(), self.month_day.is_some()];
        if ways.into_iter().filter(|is_set| *is_set).count() > 1 {
            let problem = "can repeat in only one way: choose `weekly`, `weekdays` or `month_day`";
            return Err(invalid("window", problem.to_owned()));
        }
        if let Some(day) = self.weekdays.iter().find(|day| !WEEKDAYS.contains(&day.as_str())) {
            return Err(invalid("weekdays", format!("has `{day:.20}`, expected {}", WEEKDAYS.join(", "))));
        }
        if self.weekdays.len() > self.chosen_days().count() {
            return Err(invalid("weekdays", "has a day twice".to_owned()));
        }
        if let Some(day) = self.month_day
            && !(1..=31).contains(&day)
        {
            return Err(invalid("month_day", format!("is {day}, expected 1 to 31")));
        }

        let hours_max = self.hours_max();
        if self.repeats() && self.duration_seconds > hours_max * 3_600 {
            let seconds = self.duration_seconds;
            let problem = format!(
                "is {seconds} s, expected at most {hours_max} hours, so that it ends before it repeats"
            );
            return Err(invalid("duration", problem));
        }
        Ok(())
    }

    /// Leaves a gap between occurrences, in which a lasting failure is notified.
    fn hours_max(&self) -> u32 {
        if self.month_day.is_some() {
            return MONTHLY_HOURS_MAX;
        }

        let offsets: Vec<u32> = self.chosen_days().map(|(offset, _)| offset).collect();
        let following = offsets.iter().copied().skip(1).chain(offsets.first().map(|first| first + 7));
        let days_apart = offsets.iter().zip(following).map(|(day, next)| next - day).min().unwrap_or(7);
        (days_apart * 24 - GAP_HOURS).min(WEEKLY_HOURS_MAX)
    }
}
