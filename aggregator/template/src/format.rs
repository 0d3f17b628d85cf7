//! Floats and durations as Go prints them.

/// The decimal exponent from which the shortest form uses scientific notation.
const SHORTEST_DIGITS: usize = 6;

/// The shortest text that parses back to the same number.
pub(crate) fn shortest(value: f64) -> String {
    special(value).unwrap_or_else(|| general(&format!("{value:e}"), None))
}

/// Formats with `digits` significant digits and no trailing zeros, like `%.4g`.
pub fn significant(value: f64, digits: usize) -> String {
    let digits = digits.max(1);
    special(value).unwrap_or_else(|| general(&format!("{value:.*e}", digits - 1), Some(digits)))
}

/// The text of NaN and the infinities.
pub(crate) fn special(value: f64) -> Option<String> {
    let text = match value {
        _ if value.is_nan() => "NaN",
        f64::INFINITY => "+Inf",
        f64::NEG_INFINITY => "-Inf",
        _ => return None,
    };
    Some(text.to_owned())
}

/// Converts `1.23e4` to decimal or scientific notation, as `%g` would choose.
fn general(scientific: &str, digits: Option<usize>) -> String {
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let mantissa =
        if mantissa.contains('.') { mantissa.trim_end_matches('0').trim_end_matches('.') } else { mantissa };
    let large = i32::try_from(digits.unwrap_or(SHORTEST_DIGITS)).unwrap_or(i32::MAX);
    if exponent < -4 || exponent >= large {
        return exponential(mantissa, exponent);
    }

    let (sign, digits) = match mantissa.strip_prefix('-') {
        Some(rest) => ("-", rest.replace('.', "")),
        None => ("", mantissa.replace('.', "")),
    };
    let Ok(whole) = usize::try_from(exponent) else {
        let zeros = usize::try_from(-exponent - 1).unwrap_or(0);
        return format!("{sign}0.{}{digits}", "0".repeat(zeros));
    };

    match digits.split_at_checked(whole + 1) {
        Some((whole, "")) => format!("{sign}{whole}"),
        Some((whole, fraction)) => format!("{sign}{whole}.{fraction}"),
        None => format!("{sign}{digits}{}", "0".repeat(whole + 1 - digits.len())),
    }
}

/// Joins a mantissa and an exponent of at least two digits.
pub(crate) fn exponential(mantissa: &str, exponent: i32) -> String {
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{mantissa}e{sign}{:02}", exponent.abs())
}

/// A duration as `1h2m0.5s` or `1.5ms`.
pub(crate) fn duration(ns: i64) -> String {
    let sign = if ns < 0 { "-" } else { "" };
    let ns = ns.unsigned_abs();

    let decimal = |ns: u64, digits: u32| {
        let text = format!("{}.{:02$}", ns / 10_u64.pow(digits), ns % 10_u64.pow(digits), digits as usize);
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    };
    let minutes = ns / 60_000_000_000;

    let seconds = decimal(ns % 60_000_000_000, 9);
    match (ns, minutes) {
        (1..1_000, _) => format!("{sign}{ns}ns"),
        (1_000..1_000_000, _) => format!("{sign}{}µs", decimal(ns, 3)),
        (1_000_000..1_000_000_000, _) => format!("{sign}{}ms", decimal(ns, 6)),
        (_, 0) => format!("{sign}{seconds}s"),
        (_, 1..60) => format!("{sign}{minutes}m{seconds}s"),
        _ => format!("{sign}{}h{}m{seconds}s", minutes / 60, minutes % 60),
    }
}

/// Seconds as Prometheus' `humanizeDuration` prints them: `1h 2m 5s` or `1.5ms`.
pub fn human_duration(seconds: f64) -> String {
    if !seconds.is_finite() {
        return significant(seconds, 4);
    }

    let sign = if seconds < 0.0 { "-" } else { "" };
    let whole = seconds.abs() as u64;
    match (whole / 86_400, whole / 3600 % 24, whole / 60 % 60, whole % 60) {
        (0, 0, 0, _) => {
            let mut value = seconds;
            let mut prefix = "";
            for smaller in ["m", "u", "n", "p", "f", "a", "z", "y"] {
                if value != 0.0 && value.abs() < 1.0 {
                    value *= 1000.0;
                    prefix = smaller;
                }
            }
            format!("{}{prefix}s", significant(value + 0.0, 4))
        }
        (0, 0, minutes, seconds) => format!("{sign}{minutes}m {seconds}s"),
        (0, hours, minutes, seconds) => format!("{sign}{hours}h {minutes}m {seconds}s"),
        (days, hours, minutes, seconds) => format!("{sign}{days}d {hours}h {minutes}m {seconds}s"),
    }
}
