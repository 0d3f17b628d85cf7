//! The `humanize*` functions: four significant digits and a unit.

use quorate_template::significant;

const LARGE: [&str; 8] = ["k", "M", "G", "T", "P", "E", "Z", "Y"];
const LARGE_1024: [&str; 8] = ["ki", "Mi", "Gi", "Ti", "Pi", "Ei", "Zi", "Yi"];
const SMALL: [&str; 8] = ["m", "u", "n", "p", "f", "a", "z", "y"];

/// `1.235M`.
pub(crate) fn metric(value: f64) -> String {
    if value == 0.0 || !value.is_finite() {
        return significant(value, 4);
    }
    if value.abs() >= 1.0 { large(value, 1000.0, LARGE) } else { small(value) }
}

/// `1.235Mi`.
pub(crate) fn binary(value: f64) -> String {
    if value.abs() <= 1.0 || !value.is_finite() {
        significant(value, 4)
    } else {
        large(value, 1024.0, LARGE_1024)
    }
}

fn large(mut value: f64, step: f64, prefixes: [&str; 8]) -> String {
    let mut prefix = "";
    for next in prefixes {
        if value.abs() < step {
            break;
        }
        prefix = next;
        value /= step;
    }
    format!("{}{prefix}", significant(value, 4))
}

fn small(mut value: f64) -> String {
    let mut prefix = "";
    for next in SMALL {
        if value.abs() >= 1.0 {
            break;
        }
        prefix = next;
        value *= 1000.0;
    }
    format!("{}{prefix}", significant(value, 4))
}

pub(crate) use quorate_template::human_duration as duration;

/// Formats a ratio as `12.35%`.
pub(crate) fn percentage(value: f64) -> String {
    format!("{}%", significant(value * 100.0, 4))
}
