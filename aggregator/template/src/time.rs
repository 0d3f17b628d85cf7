//! Times in templates: Go's layouts, such as `2006-01-02T15:04:05Z07:00`.

use jiff::fmt::strtime::{self, BrokenDownTime};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};

/// Each element of a layout and its `strftime` form. An element precedes those that are its prefixes.
const ELEMENTS: &[(&str, &str)] = &[
    ("January", "%B"),
    ("Jan", "%b"),
    ("Monday", "%A"),
    ("Mon", "%a"),
    ("MST", "UTC"),
    ("2006", "%Y"),
    ("002", "%j"),
    ("01", "%m"),
    ("02", "%d"),
    ("03", "%I"),
    ("04", "%M"),
    ("05", "%S"),
    ("06", "%y"),
    ("15", "%H"),
    ("_2006", "_%Y"),
    ("__2", "%_j"),
    ("_2", "%e"),
    ("1", "%-m"),
    ("2", "%-d"),
    ("3", "%-I"),
    ("4", "%-M"),
    ("5", "%-S"),
    ("PM", "%p"),
    ("pm", "%P"),
    ("-07:00:00", "+00:00:00"),
    ("-070000", "+000000"),
    ("Z07:00:00", "Z"),
    ("Z070000", "Z"),
    ("-07:00", "%:z"),
    ("-0700", "%z"),
    ("-07", "+00"),
    ("Z07:00", "Z"),
    ("Z0700", "Z"),
    ("Z07", "Z"),
    ("%", "%%"),
];

/// Prints a time in a layout, in UTC.
pub fn format(layout: &str, at_ns: i64) -> Result<String, String> {
    let at = Timestamp::from_nanosecond(at_ns.into()).map_err(|error| error.to_string())?;
    format_zoned(layout, &ZonedDateTime::new(at, TimeZone::UTC))
}

/// Prints a time in a layout, in its own zone.
pub(crate) fn format_zoned(layout: &str, at: &ZonedDateTime) -> Result<String, String> {
    let form = translate(layout, None, at.subsec_nanosecond().into(), at.offset().seconds());
    strtime::format(form, at).map_err(|error| error.to_string())
}

/// The zone of this name. `Local` is UTC.
pub(crate) fn zone(name: &str) -> Result<TimeZone, String> {
    match name {
        "" | "UTC" | "Local" => Ok(TimeZone::UTC),
        name => TimeZone::get(name)
            .map_err(|_| format!("unknown time zone {name:?}; use a name such as Europe/Berlin")),
    }
}

/// Reads a time in a layout, as nanoseconds since the Unix epoch.
pub fn parse(layout: &str, text: &str) -> Result<i64, String> {
    parse_in_zone(layout, "UTC", text)
}

/// Like [`parse`], with the name of the zone of a time that has no offset. `Local` is UTC.
pub fn parse_in_zone(layout: &str, zone: &str, text: &str) -> Result<i64, String> {
    let zone = self::zone(zone)?;
    let parsed = BrokenDownTime::parse(translate(layout, Some(text), 0, 0), text).ok();
    let at = parsed.and_then(|time| {
        time.offset().map_or(zone, TimeZone::fixed).to_timestamp(time.to_datetime().ok()?).ok()
    });
    let at_ns = at.and_then(|at| i64::try_from(at.as_nanosecond()).ok());
    at_ns.ok_or_else(|| format!("{text:?} does not have the layout {layout:?}"))
}

/// Reads a Unix time whose number of digits gives its unit: days, seconds, or milli-, micro- or nanoseconds.
pub fn from_unix(text: &str) -> Result<i64, String> {
    let unit_ns = match text.len() {
        5 => Some(86_400_000_000_000),
        10 => Some(1_000_000_000),
        13 => Some(1_000_000),
        16 => Some(1_000),
        19 => Some(1),
        _ => None,
    };
    let at_ns = text.parse::<i64>().ok().zip(unit_ns).and_then(|(count, unit_ns)| count.checked_mul(unit_ns));
    at_ns.ok_or_else(|| format!("{text:?} is not a Unix time"))
}

/// Translates a layout for printing a time with these `nanoseconds` and this offset from UTC, or for parsing `input`.
fn translate(layout: &str, input: Option<&str>, nanoseconds: i64, offset_s: i32) -> String {
    let mut out = String::new();
    let mut rest = layout;
    while let Some(next) = rest.chars().next() {
        let mut length = next.len_utf8();
        if let Some((digit, digits)) = fraction(rest) {
            length += digits;
            match (input, digit) {
                // Go accepts a fraction after any seconds.
                (Some(_), _) if next == '.' => {}
                (Some(_), _) => out.push_str(",%f"),
                (None, _) => {
                    let text =
                        format!("{next}{:.digits$}", format!("{nanoseconds:09}"), digits = digits.min(9));
                    let trimmed = text.trim_end_matches('0').trim_end_matches(next);
                    out.push_str(if digit == '0' { &text } else { trimmed });
                }
            }
        } else if let Some((element, form)) = ELEMENTS.iter().find(|(element, _)| starts_with(rest, element))
        {
            length = element.len();
            let offset = offset(element, offset_s);
            out.push_str(match (*element, input) {
                ("MST", None) => "%Z",
                ("05", Some(_)) => "%S%.f",
                ("Z07:00", Some(text)) if !text.ends_with('Z') => "%:z",
                ("Z0700", Some(text)) if !text.ends_with('Z') => "%z",
                _ => offset.as_deref().unwrap_or(form),
            });
        } else {
            out.push(next);
        }
        rest = &rest[length..];
    }
    out
}

/// An offset other than zero, in the form of an element such as `Z07:00`.
fn offset(element: &str, offset_s: i32) -> Option<String> {
    let rest = element.strip_prefix(['-', 'Z'])?.strip_prefix("07")?;
    if offset_s == 0 {
        return None;
    }

    let sign = if offset_s < 0 { '-' } else { '+' };
    let size = offset_s.unsigned_abs();
    let rest = rest.replacen("00", "mm", 1).replace("00", &format!("{:02}", size % 60));
    Some(format!("{sign}{:02}{}", size / 3600, rest.replace("mm", &format!("{:02}", size / 60 % 60))))
}

/// Whether a layout starts with an element. `Mon` is none in `Month`.
fn starts_with(layout: &str, element: &str) -> bool {
    let is_word =
        |rest: &str| matches!(element, "Jan" | "Mon") && rest.starts_with(|c: char| c.is_ascii_lowercase());
    layout.strip_prefix(element).is_some_and(|rest| !is_word(rest))
}

/// The digit and the number of digits, if the layout starts with a fraction such as `.000` or `,999`.
fn fraction(layout: &str) -> Option<(char, usize)> {
    let digits = layout.strip_prefix(['.', ','])?;
    let digit = digits.chars().next().filter(|digit| matches!(digit, '0' | '9'))?;
    let after = digits.trim_start_matches(digit);
    (!after.starts_with(|c: char| c.is_ascii_digit())).then_some((digit, digits.len() - after.len()))
}
