//! Fits posted alerts into Quorate's size limits. Alertmanager has none, and a truncated alert still notifies.

use quorate_alerting::request::{ANNOTATION_BYTES_MAX, TEXT_BYTES_MAX};
use quorate_notify::incidents::digest;

/// The limit for labels, and for annotations.
const PAIRS_MAX: usize = 64;
/// The label or annotation that marks a truncation.
const MARKER: &str = "quorate_truncated";
/// Kept first: routing, silences and notification texts depend on them.
const LABELS_FIRST: &[&str] = &["alertname", "severity", "cluster", "node", "instance", "job", "namespace"];
const ANNOTATIONS_FIRST: &[&str] = &["summary", "description", "message", "runbook_url"];

type Pair = (String, String);

/// The labels within the limits. If any were cut, a hash of the original set keeps distinct alerts distinct.
pub(super) fn labels(mut labels: Vec<Pair>) -> Vec<Pair> {
    let is_short = |(name, value): &Pair| name.len().max(value.len()) <= TEXT_BYTES_MAX;
    if labels.len() <= PAIRS_MAX && labels.iter().all(is_short) {
        return labels;
    }

    labels.sort();

    // Values may contain any separator, so lengths delimit them.
    let lengths: String =
        labels.iter().map(|(name, value)| format!("{},{};", name.len(), value.len())).collect();
    let texts = labels.iter().flat_map(|(name, value)| [name.as_str(), value.as_str()]);
    let hash = digest(texts.chain([lengths.as_str()]));
    labels.retain(|(name, _)| name != MARKER);
    keep_most_useful(&mut labels, LABELS_FIRST);
    labels.push((MARKER.to_owned(), hash.to_string()));
    shorten(labels, TEXT_BYTES_MAX)
}

/// The annotations within the limits, followed by `source`, which does not count towards them.
pub(super) fn annotations(mut annotations: Vec<Pair>, source: Option<Pair>) -> Vec<Pair> {
    let count = annotations.len();
    if count > PAIRS_MAX {
        keep_most_useful(&mut annotations, ANNOTATIONS_FIRST);
        annotations.push((MARKER.to_owned(), format!("{} annotations dropped", count - annotations.len())));
    }
    annotations.extend(source);
    shorten(annotations, ANNOTATION_BYTES_MAX)
}

/// Leaves room for the marker. Short names go before long ones, which tend to be generated (`label_app_…`).
fn keep_most_useful(pairs: &mut Vec<Pair>, first: &[&str]) {
    let rank = |name: &str| (!first.contains(&name), name.len());
    pairs.sort_by(|one, other| (rank(&one.0), &one.0).cmp(&(rank(&other.0), &other.0)));
    pairs.truncate(PAIRS_MAX - 1);
}

fn shorten(mut pairs: Vec<Pair>, value_bytes_max: usize) -> Vec<Pair> {
    for (name, value) in &mut pairs {
        name.truncate(name.floor_char_boundary(TEXT_BYTES_MAX));
        value.truncate(value.floor_char_boundary(value_bytes_max));
    }
    pairs
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(name: &str, value: &str) -> Pair {
        (name.to_owned(), value.to_owned())
    }

    fn many(count: usize) -> Vec<Pair> {
        (0..count).map(|at| pair(&format!("generated_{at:03}"), "x")).collect()
    }

    #[test]
    fn alerts_at_the_limits_are_unchanged() {
        let full = [many(63), vec![pair("long", &"x".repeat(TEXT_BYTES_MAX))]].concat();
        assert_eq!(labels(full.clone()), full);
        assert_eq!(annotations(full.clone(), None), full);
    }

    #[test]
    fn truncated_labels_fit_and_do_not_depend_on_their_order() {
        let extra = vec![pair("team", "db"), pair("severity", "critical"), pair("query", &"€".repeat(400))];
        let wide = [many(200), extra].concat();
        let kept = labels(wide.clone());
        assert_eq!(kept, labels(wide.into_iter().rev().collect()));
        assert_eq!(kept.len(), PAIRS_MAX);
        assert_eq!(
            kept[..3],
            [pair("severity", "critical"), pair("team", "db"), pair("query", &"€".repeat(341))]
        );
        assert_eq!(labels(kept.clone()), kept, "a forwarded alert keeps its identity");
    }

    #[test]
    fn surplus_annotations_are_counted() {
        let kept =
            annotations([many(70), vec![pair("runbook_url", "r")]].concat(), Some(pair("source", "s")));
        assert_eq!(kept[0], pair("runbook_url", "r"));
        assert_eq!(kept[63..], [pair(MARKER, "8 annotations dropped"), pair("source", "s")]);
    }
}
