//! The alerts that a rule fired in earlier runs. A final alert has lost its result labels, but its ID is their hash.

use super::ANNOTATION;
use crate::Alert;
use crate::active_alerts::alert_id;
use quorate_common::model::time::{WallTime, parse_rfc3339};
use quorate_promql::LabelSet;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

#[derive(Default)]
pub(super) struct PastAlerts {
    rule: Arc<str>,
    /// By start in nanoseconds, so that alerts that began together need one hash.
    alerts: HashMap<i64, Vec<PastAlert>>,
}

struct PastAlert {
    id: Arc<str>,
    /// From firing to resolving.
    open: Option<Range<i64>>,
    /// The times that it reported as detected late.
    late: Option<Range<i64>>,
}

impl PastAlerts {
    pub(super) fn add(&mut self, alert: &Alert) {
        let Some(fired) = alert.fired else { return };
        let open = alert.resolved.map(|(at, _)| fired.as_millis()..at.as_millis());
        let note = alert.annotations.iter().find(|(name, _)| &**name == ANNOTATION);
        let late = note.and_then(|(_, note)| parse_note(note));
        self.rule.clone_from(&alert.rule);
        self.alerts.entry(alert.since.0).or_default().push(PastAlert { id: alert.id.clone(), open, late });
    }

    /// Whether an alert for `key` has reported an episode, whose evaluation was due `offset_ms` later.
    pub(super) fn covers(&self, key: &LabelSet, episode: &Range<i64>, offset_ms: i64) -> bool {
        let overlaps = |times: Option<&Range<i64>>, delay_ms: i64| {
            times.is_some_and(|times| {
                times.start - delay_ms < episode.end && times.end - delay_ms > episode.start
            })
        };
        self.alerts.iter().any(|(since_ns, alerts)| {
            let mut id = None;
            alerts.iter().any(|alert| {
                (overlaps(alert.open.as_ref(), offset_ms) || overlaps(alert.late.as_ref(), 0))
                    && alert.id == *id.get_or_insert_with(|| alert_id(&self.rule, key, WallTime(*since_ns)))
            })
        })
    }
}

/// The annotation for the first and last time at which a rule would have fired. Later runs parse it.
pub(super) fn note(fired: &Range<i64>) -> Arc<str> {
    let [first, last] = [fired.start, fired.end].map(|ms| WallTime(ms * 1_000_000));
    let more = if fired.is_empty() { String::new() } else { format!(" and last at {last}") };
    format!("the condition held at {first}{more}").into()
}

fn parse_note(note: &str) -> Option<Range<i64>> {
    let mut times = note.split(' ').filter_map(|word| i64::try_from(parse_rfc3339(word)? / 1_000_000).ok());
    let first_ms = times.next()?;
    Some(first_ms..times.next().unwrap_or(first_ms))
}
