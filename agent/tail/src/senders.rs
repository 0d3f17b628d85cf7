//! Guards the agent against what senders on the network put in labels, metadata and times.

use crate::settings::stream_labels;
use crate::sink::{Counts, Line, Sink};
use quorate_common::model::label::Labels;
use quorate_common::model::time::BootTime;
use quorate_logs::{Entry, Level, Metadata};
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// A fifth of what the aggregator accepts from a node, so that senders cannot crowd out the other sources.
const STREAMS_MAX: usize = 1000;
/// How long the aggregator counts a stream after its last line.
const ACTIVE: Duration = Duration::from_secs(3600);
/// Longer than `LogSourceFailing` waits, so that one line is enough.
const OVERFLOW_REPORTED: Duration = Duration::from_secs(900);
const PRUNE_INTERVAL: Duration = Duration::from_secs(60);
/// An older time comes from a clock that was never set, and the aggregator would reject its line.
const AGE_NS_MAX: i64 = 7 * 86_400_000_000_000;
const VALUE_BYTES_MAX: usize = 64 << 10;
const METADATA_BYTES_MAX: usize = 128 << 10;

/// The streams of one source.
#[derive(Default)]
pub(crate) struct Senders {
    /// When each stream last had a line.
    active: HashMap<Labels, BootTime>,
    /// The streams whose last line was part of a private key.
    in_private_key: HashSet<Labels>,
    prune_at: BootTime,
    metadata: String,
    /// When a line last lost its labels to the stream limit.
    overflowed: Option<BootTime>,
    pub counts: Counts,
}

/// What a sender says about itself.
pub(crate) struct Sender<'a> {
    pub service: &'a str,
    pub labels: &'a [(&'a str, &'a str)],
}

impl Senders {
    pub(crate) fn is_overflowing(&self, now: BootTime) -> bool {
        self.overflowed.is_some_and(|at| now.since(at) < OVERFLOW_REPORTED)
    }

    /// Redacts an entry and adds it. Its time is 0 if it has none.
    pub(crate) fn push(
        &mut self,
        configured: &Labels,
        sender: &Sender<'_>,
        entry: Entry<'_>,
        sink: &mut Sink,
    ) {
        self.metadata.clear();
        let mut labels = stream_labels(configured, sender.service, sender.labels);
        if !self.admit(&labels, sink.now.boot) {
            labels = stream_labels(configured, "other", &[]);
            for (name, value) in sender.labels.iter().chain(&[("service", sender.service)]) {
                self.append(name, value, sink);
            }
        }

        let at_ns = sink.clock.correct_sender(entry.at_ns);
        let is_stale = entry.at_ns == 0 || at_ns < sink.clock.corrected_now_ns().saturating_sub(AGE_NS_MAX);
        if is_stale
            && let Ok(at) = jiff::Timestamp::from_nanosecond(entry.at_ns.into())
            && entry.at_ns != 0
        {
            self.append("sender_time", &at.to_string(), sink);
        }

        for (name, value) in entry.metadata.iter() {
            self.append(name, value, sink);
        }

        let level =
            if entry.level == Level::Unknown { quorate_logs::detect_level(entry.line) } else { entry.level };
        let line = Line {
            text: entry.line,
            at_ns: (!is_stale).then_some(at_ns),
            level,
            metadata: Metadata(&self.metadata),
        };

        let stream = sink.stream(&labels);
        let mut in_private_key =
            if self.in_private_key.is_empty() { false } else { self.in_private_key.remove(&labels) };
        sink.push_corrected(stream, &line, &mut in_private_key, &mut self.counts);

        if in_private_key {
            self.in_private_key.insert(labels);
        }
    }

    fn admit(&mut self, labels: &Labels, now: BootTime) -> bool {
        if let Some(last) = self.active.get_mut(labels) {
            *last = now;
            return true;
        }

        if self.active.len() >= STREAMS_MAX && now >= self.prune_at {
            self.prune_at = now + PRUNE_INTERVAL;
            self.active.retain(|_, last| now.since(*last) < ACTIVE);
            self.in_private_key.retain(|labels| self.active.contains_key(labels));

            if self.active.len() >= STREAMS_MAX {
                let source = labels.get("job");
                let advice = "send fewer names, or spread the senders over more agents";
                tracing::warn!(
                    class = "action",
                    source,
                    advice,
                    "too many log streams, storing new ones as `other`"
                );
            }
        }

        if self.active.len() >= STREAMS_MAX {
            self.overflowed = Some(now);
            return false;
        }

        self.active.insert(labels.clone(), now).is_none()
    }

    /// Adds a pair under a valid label name. A value that does not fit is cut and ends in an ellipsis.
    fn append(&mut self, name: &str, value: &str, sink: &mut Sink) {
        let valid = |c: char| if c.is_ascii_alphanumeric() { c } else { '_' };
        let mut name: String = name.chars().take(128).map(valid).collect();
        if !name.starts_with(|c: char| c.is_ascii_alphabetic()) {
            name.insert_str(0, if name.starts_with('_') { "key" } else { "key_" });
        }

        if value.is_empty() {
            return;
        }
        let Some(room) = METADATA_BYTES_MAX.checked_sub(self.metadata.len()) else {
            return;
        };

        let value = sink.redactor.redact_field(&name, value);
        match value.split_at(value.floor_char_boundary(room.min(VALUE_BYTES_MAX))) {
            (whole, "") => Metadata::append(&mut self.metadata, &name, whole),
            (start, _) => Metadata::append(&mut self.metadata, &name, &format!("{start}…")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_beyond_the_limit_is_reported_for_a_while() {
        let (mut senders, now) = (Senders::default(), BootTime(0));
        for number in 0..=STREAMS_MAX {
            let labels = Labels::new([("pod", number.to_string().as_str())]).unwrap();
            assert_eq!(senders.admit(&labels, now), number < STREAMS_MAX);
            assert_eq!(senders.is_overflowing(now), number == STREAMS_MAX);
        }
        assert!(!senders.is_overflowing(now + OVERFLOW_REPORTED));
    }
}
