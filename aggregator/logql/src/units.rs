//! Numbers, durations and sizes, in queries and in label values.

const SECOND_NS: i64 = 1_000_000_000;
const DAY_NS: i64 = 86_400 * SECOND_NS;

/// How a label's value is read as a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Number,
    /// A Go duration, in seconds.
    Duration,
    Bytes,
}

impl Unit {
    /// The error becomes `__error_details__`.
    pub(crate) fn parse(self, text: &str) -> Result<f64, String> {
        let expected = match self {
            Unit::Number => "a number",
            Unit::Duration => "a duration such as 250ms",
            Unit::Bytes => "a size such as 10KB",
        };
        self.value(text).ok_or_else(|| format!("{:?} is not {expected}", excerpt(text)))
    }

    pub(crate) fn value(self, text: &str) -> Option<f64> {
        match self {
            Unit::Number => number(text),
            Unit::Duration => duration_ns(text, go_unit_ns).map(seconds),
            Unit::Bytes => bytes(text),
        }
    }
}

/// Parses a number as Go does, which also accepts hexadecimal ones such as `0x1.8p3`.
pub(crate) fn number(text: &str) -> Option<f64> {
    text.parse().ok().or_else(|| {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let digits = unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X"))?;
        let (mantissa, exponent) = digits.split_once(['p', 'P'])?;
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let mut digits = whole.chars().chain(fraction.chars()).map(|digit| digit.to_digit(16).map(f64::from));
        let first = digits.next()??;
        let value = digits.try_fold(first, |value, digit| Some(value * 16.0 + digit?))?;
        let value = value * (f64::from(exponent.parse::<i32>().ok()?) - 4.0 * fraction.len() as f64).exp2();
        value.is_finite().then_some(if text.starts_with('-') { -value } else { value })
    })
}

/// The start of a text, for a message.
pub(crate) fn excerpt(text: &str) -> &str {
    &text[..text.floor_char_boundary(100)]
}

pub(crate) fn seconds(ns: i64) -> f64 {
    ns as f64 / SECOND_NS as f64
}

/// Parses a duration in Go's or Prometheus' syntax, such as `1.5h`, `-20ms` or `1w2d`.
pub fn parse_duration_ns(text: &str) -> Option<i64> {
    duration_ns(text, |unit| match unit {
        "d" => Some(DAY_NS),
        "w" => Some(7 * DAY_NS),
        "y" => Some(365 * DAY_NS),
        _ => go_unit_ns(unit),
    })
}

fn go_unit_ns(unit: &str) -> Option<i64> {
    Some(match unit {
        "ns" => 1,
        "us" | "µs" | "μs" => 1_000,
        "ms" => 1_000_000,
        "s" => SECOND_NS,
        "m" => 60 * SECOND_NS,
        "h" => 3_600 * SECOND_NS,
        _ => return None,
    })
}

fn duration_ns(text: &str, unit_ns: fn(&str) -> Option<i64>) -> Option<i64> {
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let mut rest = text.strip_prefix(['-', '+']).unwrap_or(text);
    if rest == "0" {
        return Some(0);
    }

    let mut total = 0_i64;
    loop {
        let (number, after) = rest.split_at(rest.find(|c| !is_numeric(c))?);
        let (unit, after) = after.split_at(after.find(is_numeric).unwrap_or(after.len()));
        let (whole, fraction) = number.split_at(number.find('.').unwrap_or(number.len()));
        let unit_ns = unit_ns(unit)?;

        let fraction: f64 = match (whole, fraction) {
            ("", "" | ".") => return None,
            (_, "" | ".") => 0.0,
            _ => fraction.parse().ok()?,
        };

        let whole: i64 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
        let part = whole.checked_mul(unit_ns)?.checked_add((fraction * unit_ns as f64).round() as i64)?;
        total = total.checked_add(part)?;

        if after.is_empty() {
            return Some(if text.starts_with('-') { -total } else { total });
        }
        rest = after;
    }
}

/// Parses a size such as `42`, `1.5 MB` or `2KiB`.
pub(crate) fn bytes(text: &str) -> Option<f64> {
    let end = text.find(|c: char| !(c.is_ascii_digit() || c == '.' || c == ',')).unwrap_or(text.len());
    let (number, unit) = text.split_at(end);
    let number: f64 = number.parse().or_else(|_| number.replace(',', "").parse()).ok()?;
    let unit = unit.trim();
    let (base, prefix): (f64, _) = match unit.strip_suffix(['b', 'B']).unwrap_or(unit).as_bytes() {
        [] => return Some(number.trunc()),
        [prefix] => (1000.0, prefix),
        [prefix, b'i' | b'I'] => (1024.0, prefix),
        _ => return None,
    };
    let (power, _) = (1..).zip(b"kmgtpe").find(|(_, known)| known.eq_ignore_ascii_case(prefix))?;
    Some((number * base.powi(power)).trunc())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_durations() {
        for (text, ns) in [
            ("0", 0),
            ("1h30m", 5_400 * SECOND_NS),
            ("-1.5s", -1_500_000_000),
            (".5ms", 500_000),
            ("3µs", 3_000),
            ("1w2d", 9 * DAY_NS),
        ] {
            assert_eq!(parse_duration_ns(text), Some(ns), "{text}");
        }
        for text in ["", "5", "s", ".s", "1s5", "1 s", "1.2.3s", "300y", "--1s", "1S"] {
            assert_eq!(parse_duration_ns(text), None, "{text}");
        }
        assert!(Unit::Duration.parse("1d").is_err(), "label values are Go durations");
    }

    #[test]
    fn parses_hexadecimal_numbers() {
        for (text, value) in [("0x1p3", 8.0), ("-0X1.8P-1", -0.75), ("0x.fp+4", 15.0)] {
            assert_eq!(number(text), Some(value), "{text}");
        }
        for text in ["0x10", "0xp1", "0x1p", "0xgp1", "0x1p9999"] {
            assert_eq!(number(text), None, "{text}");
        }
    }

    #[test]
    fn parses_sizes() {
        for (text, size) in
            [("42", 42), ("7B", 7), ("1.5 kB", 1_500), ("2KiB", 2_048), ("1,000m", 1_000_000_000)]
        {
            assert_eq!(bytes(text), Some(f64::from(size)), "{text}");
        }
        for text in ["", "KB", "-1", "1XB", "1iB", "1 KBB"] {
            assert_eq!(bytes(text), None, "{text}");
        }
    }
}
