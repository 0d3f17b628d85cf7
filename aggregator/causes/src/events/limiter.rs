//! Keeps a restart loop from flooding the events. Pure.

use super::ChangeKind;
use quorate_common::model::time::WallTime;
use quorate_identity::registry::Event;
use std::collections::HashMap;

const SECOND: i64 = 1_000_000_000;
/// After a burst of events of one kind and subject, one more is admitted in this time.
const REFILL_NS: i64 = 300 * SECOND;
const BURST: i64 = 10;

/// By node, service and kind.
#[derive(Default)]
pub(super) struct Limiter(HashMap<(String, String, String), Bucket>);

struct Bucket {
    /// When the whole burst is available again.
    full_ns: i64,
    skipped: u32,
}

impl Limiter {
    /// The event to record, which also counts those that were skipped before it.
    pub(super) fn admit(&mut self, mut event: Event) -> Option<Event> {
        // The agent limits these by subject. Here, one package would displace another.
        if ChangeKind::of(&event.kind).is_some() {
            return Some(event);
        }

        let key = (event.node.clone(), event.service.clone(), event.kind.clone());
        let at_ns = event.at.0;
        let bucket = self.0.entry(key).or_insert(Bucket { full_ns: 0, skipped: 0 });
        if bucket.full_ns - at_ns > (BURST - 1) * REFILL_NS {
            bucket.skipped += 1;
            return None;
        }

        bucket.full_ns = bucket.full_ns.max(at_ns) + REFILL_NS;
        if let skipped @ 1.. = std::mem::take(&mut bucket.skipped) {
            event.text += &format!(" (and {skipped} more like it since the previous event)");
        }
        Some(event)
    }

    pub(super) fn expire(&mut self, now: WallTime) {
        self.0.retain(|_, bucket| bucket.full_ns > now.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loop_is_thinned_and_counted_without_costing_other_services() {
        let event = |seconds: i64, service: &str| {
            let mut event = Event::new(WallTime((1000 + seconds) * SECOND), "restart", "restarted".into());
            event.service = service.into();
            event
        };
        let mut limiter = Limiter::default();
        let admitted: Vec<Event> = (0..=30).filter_map(|n| limiter.admit(event(10 * n, "shop"))).collect();
        assert_eq!(admitted.len(), 11);
        assert_eq!(admitted[10].text, "restarted (and 20 more like it since the previous event)");
        assert!(limiter.admit(event(300, "db")).is_some());
    }
}
