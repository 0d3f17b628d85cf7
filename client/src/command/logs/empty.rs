//! Finds the likely cause of an empty result.

use crate::logs::{Kind, LogSearch, required_labels};
use crate::view::LogStreamList;
use quorate_logs::{GAP_JOB, LEVEL_LABEL};
use std::collections::BTreeSet;

const LISTED_MAX: usize = 10;
/// The length of a span ID. Trace IDs and UUIDs are longer.
const ID_CHARS_MIN: usize = 16;

/// The values that a selector allows for one label.
enum Allowed {
    /// The selector is a regex, so only the presence of the label is checked.
    Any,
    OneOf(Vec<String>),
}

impl Allowed {
    fn contains(&self, value: &str) -> bool {
        match self {
            Allowed::Any => true,
            Allowed::OneOf(values) => values.iter().any(|allowed| allowed == value),
        }
    }

    fn is_only(&self, value: &str) -> bool {
        matches!(self, Allowed::OneOf(values) if *values == [value])
    }
}

/// Why the selectors match none of the stored streams, if one label explains it.
pub(super) fn selector_problem(search: &LogSearch, stored: &LogStreamList) -> Option<String> {
    if stored.omitted > 0 {
        return None;
    }

    let streams = || stored.streams.iter().map(|stream| &stream.labels);
    let wanted = wanted_labels(search);

    let has_match = streams().any(|labels| {
        wanted.iter().all(|(name, allowed)| labels.get(*name).is_some_and(|value| allowed.contains(value)))
    });
    if !has_match && wanted.iter().any(|(name, _)| ["level", LEVEL_LABEL].contains(name)) {
        return Some(format!(
            "the level is not a stream label: use --level, or | {LEVEL_LABEL}=\"error\" after the selector"
        ));
    }

    wanted.iter().filter(|(_, allowed)| !allowed.is_only(GAP_JOB)).find_map(|(name, allowed)| {
        let known: BTreeSet<&String> = streams().filter_map(|labels| labels.get(*name)).collect();
        if known.is_empty() {
            let names = streams().flat_map(|labels| labels.keys()).collect();
            return Some(format!("no stream has the label {name}; the labels are {}", list(&names)));
        }
        if known.iter().any(|value| allowed.contains(value)) {
            return None;
        }

        let Allowed::OneOf(values) = allowed else { return None };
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

/// The labels that the query and the flags require.
fn wanted_labels(search: &LogSearch) -> Vec<(&str, Allowed)> {
    let mut wanted = Vec::new();
    if search.kind() != Kind::Text {
        for (name, value) in required_labels(&search.input) {
            match value {
                Some(value) => wanted.push((name, Allowed::OneOf(vec![value]))),
                None => wanted.push((name, Allowed::Any)),
            }
        }
    }

    for (name, values) in &search.labels {
        if !values.is_empty() {
            wanted.push((*name, Allowed::OneOf(values.clone())));
        }
    }
    wanted
}

fn list(items: &BTreeSet<&String>) -> String {
    let shown: Vec<&str> = items.iter().take(LISTED_MAX).map(|item| item.as_str()).collect();
    match items.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more (see --streams)", shown.join(", ")),
    }
}
