//! Finds the likely cause of an empty result.

use crate::logs::{Kind, LogSearch, required_labels};
use crate::view::LogStreamList;
use quorate_logs::{GAP_JOB, LEVEL_LABEL};
use std::collections::BTreeSet;

const LISTED_MAX: usize = 10;
/// The length of a span ID. Trace IDs and UUIDs are longer.
const ID_CHARS_MIN: usize = 16;

/// Why the selectors match none of the stored streams, if one label explains it.
pub(super) fn selector_problem(search: &LogSearch, stored: &LogStreamList) -> Option<String> {
    if stored.omitted > 0 {
        return None;
    }

    let streams = || stored.streams.iter().map(|stream| &stream.labels);
    let typed = if search.kind() == Kind::Text { Vec::new() } else { required_labels(&search.input) };

    // Each label with its allowed values; none for a regex.
    let mut wanted: Vec<(&str, Vec<String>)> =
        typed.into_iter().map(|(name, value)| (name, Vec::from_iter(value))).collect();
    wanted.extend(search.labels.iter().filter(|(_, values)| !values.is_empty()).cloned());

    let allows = |values: &[String], value: &String| values.is_empty() || values.contains(value);
    let has_match = streams().any(|labels| {
        wanted.iter().all(|(name, values)| labels.get(*name).is_some_and(|value| allows(values, value)))
    });
    if !has_match && wanted.iter().any(|(name, _)| ["level", LEVEL_LABEL].contains(name)) {
        return Some(format!(
            "the level is not a stream label: use --level, or | {LEVEL_LABEL}=\"error\" after the selector"
        ));
    }

    wanted.iter().filter(|(_, values)| *values != [GAP_JOB]).find_map(|(name, values)| {
        let known: BTreeSet<&String> = streams().filter_map(|labels| labels.get(*name)).collect();
        if known.is_empty() {
            let names = streams().flat_map(|labels| labels.keys()).collect();
            return Some(format!("no stream has the label {name}; the labels are {}", list(&names)));
        }
        if known.iter().any(|value| allows(values, value)) {
            return None;
        }

        let value = values.first()?;
        Some(format!("no stream has {name}={value:?}; the values are {}", list(&known)))
    })
}

/// A text search does not read structured metadata, which is where OpenTelemetry puts trace IDs.
pub(super) fn metadata_advice(search: &LogSearch) -> Option<String> {
    let id = &search.input;
    let is_id = id.len() >= ID_CHARS_MIN && id.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
    is_id.then(|| {
        format!("if the ID is structured metadata, try: quorate logs '| trace_id=\"{id}\"' --since 7d")
    })
}

fn list(items: &BTreeSet<&String>) -> String {
    let shown: Vec<&str> = items.iter().take(LISTED_MAX).map(|item| item.as_str()).collect();
    match items.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more (see --streams)", shown.join(", ")),
    }
}
