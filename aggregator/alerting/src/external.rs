//! Computes the lifetime of alerts from external evaluators, whose clocks may be wrong.
//!
//! ```text
//!   end time    none               future        past
//!               default lifetime   until then    resolved, unless it advanced since the last message: then the
//!                                                sender's clock is behind, and the alert is still firing
//! ```
//!
//! A start time in the future shows that the sender's clock is ahead. End times are corrected by that amount.

use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};

/// The annotation with the external evaluator's URL.
pub const SOURCE: &str = "generator_url";
/// The lifetime of an alert without an end time, unless repeated. Alertmanager's default.
pub const LASTS_MS: u64 = 5 * 60_000;
/// An end time at most this old counts as current, allowing for network delay.
const FRESH_NS: i64 = 15 * 1_000_000_000;
/// Maximum tracked alerts. On overflow all are dropped, since senders soon repeat them.
const KNOWN_MAX: usize = 50_000;

/// The last message for each external alert.
#[derive(Debug, Default)]
pub struct Senders {
    /// By labels and start time, which distinguishes two senders of the same alert.
    known: HashMap<u64, Known>,
}

#[derive(Clone, Copy, Debug)]
struct Known {
    end: WallTime,
    ahead_ns: i64,
}

impl Senders {
    /// The remaining lifetime in milliseconds of an alert with these labels, start and end; 0 if it is resolved.
    pub fn lasts_ms(
        &mut self,
        labels: &LabelSet,
        (start, end): (Option<WallTime>, Option<WallTime>),
        now: WallTime,
    ) -> u64 {
        let Some(end) = end else { return LASTS_MS };
        let mut hasher = DefaultHasher::new();
        (labels, start).hash(&mut hasher);

        let key = hasher.finish();
        let before = self.known.get(&key).copied();
        let ahead_ns = start.map_or(0, |start| start.0.saturating_sub(now.0).max(0));
        let ahead_ns = before.map_or(ahead_ns, |before| before.ahead_ns.max(ahead_ns));

        if self.known.len() >= KNOWN_MAX {
            self.known.clear();
        }

        self.known.insert(key, Known { end, ahead_ns });
        let left_ns = end.0.saturating_sub(ahead_ns).saturating_sub(now.0);
        let is_prolonged = left_ns < -FRESH_NS && before.is_some_and(|before| end > before.end);
        match u64::try_from(left_ns) {
            Ok(left_ns) => left_ns.div_ceil(1_000_000),
            Err(_) if is_prolonged => LASTS_MS,
            Err(_) => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Messages for one alert: arrival, the sender's start and end, and the expected lifetime, all in seconds.
    fn check(messages: &[(i64, Option<i64>, Option<i64>, u64)]) {
        let at = |second: i64| WallTime((1_000_000 + second) * 1_000_000_000);
        let (mut senders, labels) = (Senders::default(), LabelSet::new([("alertname", "Hot")]));
        for (now, start, end, expect) in messages {
            let lasts = senders.lasts_ms(&labels, (start.map(at), end.map(at)), at(*now));
            assert_eq!(lasts, expect * 1000, "{now}: {start:?} to {end:?}");
        }
    }

    #[test]
    fn expires_at_end_time() {
        check(&[(0, None, None, 300)]);
        check(&[(0, Some(0), Some(240), 240), (60, Some(0), Some(300), 240), (70, Some(0), Some(70), 0)]);
        check(&[(0, Some(-60), Some(0), 0), (60, Some(-60), Some(0), 0)]);
        // A second sender resolves it slightly later.
        check(&[(0, Some(-60), Some(0), 0), (5, Some(-60), Some(4), 0)]);
    }

    #[test]
    fn tolerates_slow_sender_clock() {
        let behind = 600;
        check(&[
            (0, Some(-behind), Some(240 - behind), 0),
            (60, Some(-behind), Some(300 - behind), 300),
            (120, Some(-behind), Some(360 - behind), 300),
            (130, Some(-behind), Some(130 - behind), 0),
            (190, Some(-behind), Some(130 - behind), 0),
        ]);
    }

    #[test]
    fn tolerates_fast_sender_clock() {
        let ahead = 7200;
        check(&[
            (0, Some(ahead), Some(ahead + 240), 240),
            (60, Some(ahead), Some(ahead + 300), 240),
            (70, Some(ahead), Some(ahead + 70), 0),
        ]);
    }

    #[test]
    fn tracked_alerts_are_bounded() {
        let (mut senders, labels) = (Senders::default(), LabelSet::default());
        for second in 0..=KNOWN_MAX as i64 {
            senders.lasts_ms(&labels, (Some(WallTime(second)), Some(WallTime(1))), WallTime(5));
        }
        assert_eq!(senders.known.len(), 1);
    }
}
