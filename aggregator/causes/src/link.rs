//! Links to the pages of the web dashboard that show a candidate's evidence.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::ops::Range;

/// Seconds of context on each side.
const MARGIN_S: f64 = 120.0;

/// A page with parameters, around a time range in seconds. Empty parameters are left out.
pub(crate) fn page(path: &str, parameters: &[(&str, &str)], range: Range<f64>) -> String {
    let set = parameters.iter().filter(|(_, value)| !value.is_empty());
    let set: String = set.map(|(name, value)| format!("{name}={}&", encode(value))).collect();
    let from = range.start.min(range.end) - MARGIN_S;
    let to = range.start.max(range.end) + MARGIN_S;
    format!("#/{path}?{set}from={:.0}&to={:.0}", from.max(0.0), to)
}

/// The page of one alert or service.
pub(crate) fn item(path: &str, name: &str) -> String {
    format!("#/{path}/{}", encode(name))
}

/// A selector for PromQL or LogQL. Empty values are left out.
pub(crate) fn selector<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let matcher = |(name, value): (&str, &str)| {
        let is_plain = quorate_common::model::label::is_legacy_name(name);
        format!("{}={}", if is_plain { name.to_owned() } else { quoted(name) }, quoted(value))
    };
    let matchers: Vec<String> =
        labels.into_iter().filter(|(_, value)| !value.is_empty()).map(matcher).collect();
    format!("{{{}}}", matchers.join(", "))
}

/// A string literal for PromQL or LogQL.
pub(crate) fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}

fn encode(text: &str) -> String {
    const ESCAPED: &percent_encoding::AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(text, ESCAPED).to_string()
}
