//! The layouts of dates and times that are recognised without configuration.

use super::scan::{Scan, is_word};
use super::zone::Zone;
use jiff::civil::{Date, Time};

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
const WEEKDAYS: [&str; 7] = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];

/// A timestamp as it is written.
pub(super) struct Written {
    pub day: Day,
    pub time: Time,
    pub zone: Zone,
}

#[derive(Clone, Copy)]
pub(super) enum Day {
    Known(Date),
    NoYear {
        month: i32,
        day: i32,
    },
    /// The possible readings of numbers whose order is not known.
    Ambiguous {
        readings: [Option<Date>; 3],
        has_century: bool,
    },
}

/// Reads a date, a time of day and what follows it.
pub(super) fn read(scan: &mut Scan<'_>) -> Option<Written> {
    let has_weekday = !scan.has_digit() && scan.name(&WEEKDAYS).is_some();
    if has_weekday {
        scan.one_of(b",");
        spaces(scan)?;
    }

    let mut day =
        if scan.has_digit() { number_first(scan) } else { scan.attempt(month_first).or_else(|| glog(scan)) }?;
    let time = clock(scan)?;

    // After the time of syslog, `pm` is the name of a host.
    let time = half_of_day(scan, time, has_weekday || !matches!(day, Day::NoYear { .. }));
    let zone = Zone::read(scan)?;

    if let Day::NoYear { month, day: number } = day {
        let spaced_year = scan.attempt(|scan| {
            scan.one_of(b" ")?;
            let year = year(scan)?;
            scan.is_at_word_end().then_some(year)
        });
        if let Some(year) = spaced_year {
            day = Day::Known(date(year, month, number)?);
        } else if has_weekday && scan.attempt(unknown_zone_and_year).is_some() {
            return None;
        }
    }

    Some(Written { day, time, zone })
}

/// Applies `AM` or `PM`, if one follows. Java and Node.js put a narrow no-break space before it.
/// `is_unambiguous` is false where a host name may follow the time.
pub(super) fn half_of_day(scan: &mut Scan<'_>, time: Time, is_unambiguous: bool) -> Time {
    let is_pm = scan.attempt(|scan| {
        [" ", "\u{202f}", "\u{a0}"].iter().find_map(|space| scan.literal(space.as_bytes()));
        let half = scan.one_of(if is_unambiguous { b"APap" } else { b"AP" })?;
        scan.one_of(b"Mm")
            .map(drop)
            .or_else(|| [&b".m."[..], b".M.", b". m."].iter().find_map(|rest| scan.literal(rest)))?;
        let has_offset = is_unambiguous && matches!(scan.0, [b'-', _, _, b':', ..]);
        (scan.is_at_word_end() || has_offset).then_some(half.eq_ignore_ascii_case(&b'p'))
    });
    match (is_pm, time.hour()) {
        (Some(true), hour @ 1..=11) => time.with().hour(hour + 12).build().unwrap_or(time),
        (Some(false), 12) => time.with().hour(0).build().unwrap_or(time),
        _ => time,
    }
}

fn number_first(scan: &mut Scan<'_>) -> Option<Day> {
    match scan.number()? {
        (year, 4) => {
            let separator = scan.one_of(b"-/. ")?;
            let month = match scan.digits(1..=2) {
                Some(number) if separator != b' ' => number,
                _ => scan.name(&MONTHS)?,
            };
            scan.one_of(&[separator])?;
            date(year, month, scan.digits(1..=2)?).map(Day::Known)
        }
        (all, 8) if all >= 19_700_000 => date(all / 10_000, all / 100 % 100, all % 100).map(Day::Known),
        (all, 6) => {
            let reading = date(2000 + all / 10_000, all / 100 % 100, all % 100);
            Some(Day::Ambiguous { readings: [reading, None, None], has_century: false })
        }
        (first, 1 | 2) => {
            let separator = scan.one_of(b"-/. ")?;
            match scan.name(&MONTHS) {
                Some(month) => optional_year(scan, separator, month, first),
                None if separator == b' ' => None,
                None => all_numbers(scan, separator, first),
            }
        }
        _ => None,
    }
}

/// The rest of `02.01.2026`, `1/2/2026`, `26/01/02` or Android's `01-02`.
fn all_numbers(scan: &mut Scan<'_>, separator: u8, first: i32) -> Option<Day> {
    let second = scan.digits(1..=2)?;
    if scan.one_of(&[separator]).is_none() {
        // Only Android, which always has a fraction, is known to put the month first.
        let is_android = separator == b'-' && scan.0.get(" 03:04:05".len()) == Some(&b'.');
        return is_android.then_some(Day::NoYear { month: first, day: second });
    }

    let (third, has_century) = match scan.number()? {
        (year, 4) if separator == b'.' => return date(year, second, first).map(Day::Known),
        (year, 4) => (year, true),
        (year, 2) => (2000 + year, false),
        _ => return None,
    };
    let year_first = if has_century { None } else { date(2000 + first, second, third - 2000) };
    Some(Day::Ambiguous {
        readings: [date(third, first, second), date(third, second, first), year_first],
        has_century,
    })
}

/// `Jan  2`, `Jan 02 2026` and `January 2, 2026`.
fn month_first(scan: &mut Scan<'_>) -> Option<Day> {
    let month = scan.name(&MONTHS)?;
    spaces(scan)?;
    let day = scan.digits(1..=2)?;
    scan.one_of(b",");
    optional_year(scan, b' ', month, day)
}

fn optional_year(scan: &mut Scan<'_>, separator: u8, month: i32, day: i32) -> Option<Day> {
    match scan.attempt(|scan| scan.one_of(&[separator]).and_then(|_| year(scan))) {
        Some(year) => date(year, month, day).map(Day::Known),
        None => Some(Day::NoYear { month, day }),
    }
}

/// `E0102` and `E20260102`.
fn glog(scan: &mut Scan<'_>) -> Option<Day> {
    scan.one_of(b"IWEF")?;
    match scan.number()? {
        (both, 4) => Some(Day::NoYear { month: both / 100, day: both % 100 }),
        (all, 8) => date(all / 10_000, all / 100 % 100, all % 100).map(Day::Known),
        _ => None,
    }
}

/// The separator after the date, and `3:04:05.678`, or `030405` after a `T`.
fn clock(scan: &mut Scan<'_>) -> Option<Time> {
    let separator = scan.one_of(b"T _:-,")?;
    if matches!(separator, b' ' | b',') {
        scan.literal(b"- ");
        spaces(scan);
    }

    let (hour, minute, second) = match scan.number()? {
        (all, 6) if separator == b'T' => (all / 10_000, all / 100 % 100, all % 100),
        (hour, 1 | 2) => {
            let mut part = || scan.one_of(b":").and_then(|_| scan.digits(2..=2));
            (hour, part()?, part()?)
        }
        _ => return None,
    };

    let milliseconds = scan.attempt(|scan| scan.one_of(b":").and_then(|_| scan.digits(3..=3)));
    let nanosecond = milliseconds.map_or_else(|| scan.fraction(), |count| count * 1_000_000);

    // A leap second stays in its minute.
    let second = if second == 60 { 59 } else { second };
    Time::new(hour as i8, minute as i8, second as i8, nanosecond).ok()
}

fn unknown_zone_and_year(scan: &mut Scan<'_>) -> Option<i32> {
    scan.one_of(b" ")?;
    scan.take_while(|byte| byte.is_ascii_alphabetic());
    scan.one_of(b" ")?;
    year(scan)
}

/// A year that stands alone, unlike the start of another date or of a name.
fn year(scan: &mut Scan<'_>) -> Option<i32> {
    let year = scan.digits(4..=4).filter(|year| (1970..2100).contains(year))?;
    (!scan.0.first().is_some_and(|next| is_word(*next) || b"-/".contains(next))).then_some(year)
}

fn spaces(scan: &mut Scan<'_>) -> Option<()> {
    (!scan.take_while(|byte| byte == b' ').is_empty()).then_some(())
}

pub(super) fn date(year: i32, month: i32, day: i32) -> Option<Date> {
    Date::new(year.try_into().ok()?, month.try_into().ok()?, day.try_into().ok()?).ok()
}
