//! Durations and sizes in configuration files: `1h30m`, `40MiB`.
//!
//! Spaces, fractions, spelled-out units and any letter case are accepted. A value with two readings, such as `90`, `1M`
//! or `10G`, is refused with a message that proposes both.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// A length of time, in whole milliseconds: `250ms`, `15s`, `5m`, `1h30m`, `7d`, `2w`, `1y` (365 days).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Period(Duration);

/// A number of bytes: `512B`, `40MiB`, `1GiB` in powers of 1024; `1kB`, `1GB` in powers of 1000.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Size(u64);

/// Why a duration or size could not be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuantityError {
    /// Not a valid duration.
    #[error("`{}` {}", .0, period_problem(.0))]
    Period(String),
    /// Not a valid size.
    #[error("`{}` {}", .0, size_problem(.0))]
    Size(String),
    /// The value overflows.
    #[error("`{0}` is too large")]
    Large(String),
}

/// Each unit's spellings, the printed one first, and its value. The largest unit comes first.
type Units = &'static [(&'static [&'static str], u64)];

const PERIOD_UNITS: Units = &[
    (&["y", "yr", "yrs", "year", "years"], 31_536_000_000),
    (&["w", "wk", "wks", "week", "weeks"], 604_800_000),
    (&["d", "day", "days"], 86_400_000),
    (&["h", "hr", "hrs", "hour", "hours"], 3_600_000),
    (&["m", "min", "mins", "minute", "minutes"], 60_000),
    (&["s", "sec", "secs", "second", "seconds"], 1000),
    (&["ms", "msec", "millisecond", "milliseconds"], 1),
];

const SIZE_UNITS: Units = &[
    (&["TiB", "Ti"], 1 << 40),
    (&["GiB", "Gi"], 1 << 30),
    (&["MiB", "Mi"], 1 << 20),
    (&["KiB", "Ki"], 1 << 10),
    (&["TB"], 1_000_000_000_000),
    (&["GB"], 1_000_000_000),
    (&["MB"], 1_000_000),
    (&["kB"], 1000),
    (&["B", "byte", "bytes"], 1),
];

impl Period {
    /// Creates a period from milliseconds.
    pub const fn from_millis(ms: u64) -> Period {
        Period(Duration::from_millis(ms))
    }

    /// Creates a period from seconds.
    pub const fn from_secs(seconds: u64) -> Period {
        Period(Duration::from_secs(seconds))
    }

    /// As the standard library's type.
    pub const fn duration(self) -> Duration {
        self.0
    }

    /// In whole milliseconds, at most `u64::MAX`.
    pub fn as_millis(self) -> u64 {
        u64::try_from(self.0.as_millis()).unwrap_or(u64::MAX)
    }
}

impl Size {
    /// Creates a size from bytes.
    pub const fn from_bytes(bytes: u64) -> Size {
        Size(bytes)
    }

    /// In bytes.
    pub const fn bytes(self) -> u64 {
        self.0
    }
}

impl FromStr for Period {
    type Err = QuantityError;

    /// Numbers with units, the largest unit first, no unit twice.
    fn from_str(text: &str) -> Result<Period, QuantityError> {
        let wrong = || QuantityError::Period(shorten(text));
        let mut rest = text.trim();
        let mut units = PERIOD_UNITS;
        let mut total = 0u64;

        if rest == "0" {
            return Ok(Period::default());
        }

        loop {
            let (number, unit, after) = part(rest).filter(|(_, unit, _)| *unit != "M").ok_or_else(wrong)?;
            let at = position(units, unit).ok_or_else(wrong)?;
            let large = || QuantityError::Large(shorten(text));
            let (ms, is_exact) = multiply(number, units[at].1).ok_or_else(large)?;
            if !is_exact {
                return Err(wrong());
            }

            total = total.checked_add(ms).ok_or_else(large)?;
            rest = after;
            units = &units[at + 1..];

            if rest.is_empty() {
                return Ok(Period::from_millis(total));
            }
        }
    }
}

impl FromStr for Size {
    type Err = QuantityError;

    /// A fraction of a byte is dropped.
    fn from_str(text: &str) -> Result<Size, QuantityError> {
        let wrong = || QuantityError::Size(shorten(text));
        if text.trim() == "0" {
            return Ok(Size(0));
        }
        let (number, unit, _) = part(text.trim()).filter(|(.., rest)| rest.is_empty()).ok_or_else(wrong)?;
        let at = position(SIZE_UNITS, unit).ok_or_else(wrong)?;
        let (bytes, _) =
            multiply(number, SIZE_UNITS[at].1).ok_or_else(|| QuantityError::Large(shorten(text)))?;
        Ok(Size(bytes))
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rest = self.as_millis();
        if rest == 0 {
            return f.pad("0s");
        }
        let mut text = String::new();
        for (names, ms) in &PERIOD_UNITS[2..] {
            if rest >= *ms {
                text += &format!("{}{}", rest / ms, names[0]);
                rest %= ms;
            }
        }
        f.pad(&text)
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = SIZE_UNITS[..4].iter().find(|(_, bytes)| self.0 > 0 && self.0.is_multiple_of(*bytes));
        let (name, bytes) = whole.map_or(("B", 1), |(names, bytes)| (names[0], *bytes));
        f.pad(&format!("{}{name}", self.0 / bytes))
    }
}

/// Splits off the leading number and its unit, which may be empty.
fn part(text: &str) -> Option<(&str, &str, &str)> {
    let (number, rest) =
        text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
    let rest = rest.trim_start();
    let (unit, rest) = rest.split_at(rest.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(rest.len()));
    let is_number = number.ends_with(|c: char| c.is_ascii_digit()) && number.matches('.').count() <= 1;
    is_number.then(|| (number, unit, rest.trim_start()))
}

fn position(units: Units, unit: &str) -> Option<usize> {
    units.iter().position(|(names, _)| names.iter().any(|name| name.eq_ignore_ascii_case(unit)))
}

/// Multiplies a decimal number, and reports whether the product is whole. `None` on overflow.
fn multiply(number: &str, factor: u64) -> Option<(u64, bool)> {
    let decimals = number.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let divisor = 10u128.checked_pow(decimals.try_into().ok()?)?;
    let product = number.replace('.', "").parse::<u128>().ok()?.checked_mul(factor.into())?;
    Some(((product / divisor).try_into().ok()?, product.is_multiple_of(divisor)))
}

fn period_problem(text: &str) -> String {
    match part(text.trim()) {
        Some((number, "", "")) => format!("is not a duration: add a unit, as in {number}s or {number}m"),
        Some((number, "M", "")) => {
            format!("is not a duration: M could be minutes or months; write {number}m, or days such as 30d")
        }
        Some((_, unit, "")) if unit.to_ascii_lowercase().starts_with("mo") => {
            "is not a duration: months differ in length; write days, such as 30d".into()
        }
        _ => "is not a duration such as 250ms, 15s, 5m, 1h30m or 7d".into(),
    }
}

fn size_problem(text: &str) -> String {
    match part(text.trim()).map(|(number, unit, rest)| (number, unit.to_ascii_uppercase(), rest)) {
        Some((number, unit, "")) if unit.is_empty() => {
            format!("is not a size: add a unit, as in {number}B or {number}MiB")
        }
        Some((number, unit, "")) if matches!(&*unit, "K" | "M" | "G" | "T") => {
            format!(
                "is not a size: write {number}{unit}iB for powers of 1024, or {number}{unit}B for powers of 1000"
            )
        }
        _ => "is not a size such as 512B, 40MiB or 1GiB".into(),
    }
}

fn shorten(text: &str) -> String {
    text.chars().take(40).collect()
}

macro_rules! as_text {
    ($name:ident) => {
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
            }
        }
    };
}
as_text!(Period);
as_text!(Size);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn parses_periods() {
        for (text, ms, prints) in [
            ("0s", 0, "0s"),
            ("250ms", 250, "250ms"),
            ("15s", 15_000, "15s"),
            ("5m", 300_000, "5m"),
            ("90m", 5_400_000, "1h30m"),
            ("1h30m", 5_400_000, "1h30m"),
            ("7d", 604_800_000, "7d"),
            ("2w1ms", 1_209_600_001, "14d1ms"),
            ("2y", 63_072_000_000, "730d"),
            ("1.5h", 5_400_000, "1h30m"),
            (".25s", 250, "250ms"),
            ("5 min", 300_000, "5m"),
            (" 1 Hour 30 minutes ", 5_400_000, "1h30m"),
            ("1S", 1000, "1s"),
            ("0", 0, "0s"),
        ] {
            let period: Period = text.parse().unwrap();
            assert_eq!((period.as_millis(), period.to_string().as_str()), (ms, prints), "{text}");
        }
        for bad in [
            "", "15", "s", "1,5s", "1.s", "1.2.3s", "0.5ms", "-1s", "1m1h", "1s1s", "1M", "1h30", "١s", "5µs",
        ] {
            assert_eq!(bad.parse::<Period>(), Err(QuantityError::Period(bad.into())));
        }
        for large in ["99999999999999999999s", "18446744073709551615d"] {
            assert_eq!(large.parse::<Period>(), Err(QuantityError::Large(large.into())));
        }
    }

    #[test]
    fn parses_sizes() {
        for (text, bytes, prints) in [
            ("0B", 0, "0B"),
            ("1023B", 1023, "1023B"),
            ("40MiB", 41_943_040, "40MiB"),
            ("1024MiB", 1 << 30, "1GiB"),
            ("1GB", 1_000_000_000, "1000000000B"),
            ("10 gb", 10_000_000_000, "9765625KiB"),
            ("1.5GiB", 3 << 29, "1536MiB"),
            ("2KB", 2000, "2000B"),
            ("512Mi", 1 << 29, "512MiB"),
        ] {
            let size: Size = text.parse().unwrap();
            assert_eq!((size.bytes(), size.to_string().as_str()), (bytes, prints), "{text}");
        }
        for bad in ["", "1", "1G", "1,5GiB", "1,000MB", "1GiB1MiB", "-1B"] {
            assert_eq!(bad.parse::<Size>(), Err(QuantityError::Size(bad.into())));
        }
        assert!(matches!("99999999TiB".parse::<Size>(), Err(QuantityError::Large(_))));
    }

    #[test]
    fn ambiguous_values_get_both_readings() {
        let period = |text: &str| text.parse::<Period>().unwrap_err().to_string();
        assert_eq!(period("90"), "`90` is not a duration: add a unit, as in 90s or 90m");
        assert!(period("6M").ends_with("minutes or months; write 6m, or days such as 30d"));
        assert!(period("3 months").ends_with("write days, such as 30d"));
        let size = "10g".parse::<Size>().unwrap_err().to_string();
        assert!(size.ends_with("write 10GiB for powers of 1024, or 10GB for powers of 1000"), "{size}");
    }

    proptest! {
        #[test]
        fn display_round_trips(ms in 0..u64::MAX / 1000, bytes: u64) {
            let (period, size) = (Period::from_millis(ms), Size::from_bytes(bytes));
            prop_assert_eq!(period.to_string().parse::<Period>().unwrap(), period);
            prop_assert_eq!(size.to_string().parse::<Size>().unwrap(), size);
        }
    }
}
