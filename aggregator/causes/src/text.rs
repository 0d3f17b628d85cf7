//! Formats the figures and names in sentences.

use quorate_analysis::evidence::summary::size;
use quorate_common::terminal::text::clean;

/// Text on one line, of at most `chars_max` characters and an ellipsis.
pub(crate) fn cut(text: &str, chars_max: usize) -> String {
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}…", clean(&text[..end])),
        None => clean(text),
    }
}

/// `45 s`, `12 min` or `3 h`.
pub(crate) fn duration(seconds: f64) -> String {
    match seconds {
        ..120.0 => format!("{:.0} s", seconds.max(1.0)),
        ..7200.0 => format!("{:.0} min", seconds / 60.0),
        _ => format!("{:.0} h", seconds / 3600.0),
    }
}

/// A value of a metric, or its rate, to about three digits.
pub(crate) fn amount(metric: &str, value: f64, is_rate: bool) -> String {
    let number = match value.abs() {
        1024.0.. if metric.contains("bytes") => size(value),
        100.0.. => format!("{value:.0}"),
        0.0 => "0".to_owned(),
        small => {
            let decimals = (2.0 - small.log10().floor()).clamp(1.0, 9.0) as usize;
            format!("{value:.decimals$}").trim_end_matches('0').trim_end_matches('.').to_owned()
        }
    };
    if is_rate { format!("{number}/s") } else { number }
}

/// ` on web-1`, or nothing without a node.
pub(crate) fn on(node: &str) -> String {
    if node.is_empty() { String::new() } else { format!(" on {}", cut(node, 80)) }
}

/// `once` or `3 times`.
pub(crate) fn times(count: u64) -> String {
    if count == 1 { "once".to_owned() } else { format!("{count} times") }
}
