//! Detects a new failure of an alert that stayed open after its condition recovered, so that it is notified again.
//!
//! ```text
//!   the alert             stayed open through        the new failure is notified
//!   is acknowledged       `recover_for`              after `for`, and the acknowledgement ends
//!   is not                flap damping               a minute after `for`; later ones once the flapping ends
//!   is not                `recover_for`              by the reminders, which have not stopped
//! ```

use super::{FLAP_MS, Lifecycle, Moment, RuleTimings};
use crate::Change;
use quorate_common::model::alert::AlertState;
use quorate_common::model::time::WallTime;

/// How long a failure of a flapping alert must outlast `for` to get a notification of its own.
const LASTING_MS: u64 = 60_000;

/// What flap damping currently withholds from an alert's receivers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Damping {
    /// Its condition has recovered.
    Recovered,
    /// It is failing again, which is notified at this time if it lasts.
    Recurring(WallTime),
}

/// How far the condition has recovered since the failure that was last notified or acknowledged.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "snake_case")]
enum Recovery {
    #[default]
    None,
    /// For less than `recover_for`.
    Brief,
    /// Without flap damping, the alert would have resolved.
    Complete,
}

/// The state of recurrence detection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) struct Recurrence {
    recovery: Recovery,
    /// A recurrence was notified since the alert began to flap.
    was_notified: bool,
}

impl Recurrence {
    pub(super) fn is_default(&self) -> bool {
        *self == Recurrence::default()
    }
}

impl Lifecycle {
    /// Follows recoveries once a step has produced `change`, and fires the alert again for a new failure.
    pub(crate) fn track_recurrence(
        &mut self,
        change: Option<Change>,
        terms: &RuleTimings,
        now: Moment,
    ) -> Option<Change> {
        if !self.is_open() || change == Some(Change::Fired) {
            self.recurrence = Recurrence::default();
            return change;
        }

        self.recurrence.was_notified &= self.is_flapping;
        if self.is_stale() && change.is_none() {
            return None;
        }

        if self.is_lapsed
            && let Some(clear_from) = self.clear_from
        {
            let is_complete =
                self.is_flapping && now.own_ms.saturating_sub(clear_from) >= terms.recover_for_ms;
            let recovery = if is_complete { Recovery::Complete } else { Recovery::Brief };
            self.recurrence.recovery = self.recurrence.recovery.max(recovery);
        }

        let holds = self.quiet_from.is_none();
        if holds && change == Some(Change::Acknowledged) {
            self.recurrence.recovery = Recovery::None;
        }
        if !holds || self.is_lapsed || change.is_some() {
            return change;
        }

        let is_acknowledged = self.state == Some(AlertState::Acknowledged);
        let is_new_failure = match self.recurrence.recovery {
            Recovery::None => false,
            _ if is_acknowledged => true,
            Recovery::Brief => false,
            Recovery::Complete if self.is_flapping && now.own_ms < self.recurrence_due_ms(terms) => {
                return None;
            }
            Recovery::Complete => true,
        };

        self.recurrence.recovery = Recovery::None;
        is_new_failure.then(|| {
            self.state = Some(AlertState::Firing);
            self.ack_until = None;
            self.recurrence.was_notified = self.is_flapping;
            Change::Fired
        })
    }

    /// Whether a withheld failure has lasted long enough, so that it is notified when it is next seen to hold.
    pub(crate) fn is_recurrence_due(&self, terms: &RuleTimings, now: Moment) -> bool {
        let holds = self.is_open() && self.quiet_from.is_none() && !self.is_stale();
        holds && self.recurrence.recovery == Recovery::Complete && now.own_ms >= self.recurrence_due_ms(terms)
    }

    /// What flap damping withholds, if anything.
    pub(crate) fn damping(&self, terms: &RuleTimings, now: Moment) -> Option<Damping> {
        if !self.is_open() || !self.is_flapping || self.recurrence.recovery != Recovery::Complete {
            return None;
        }
        if self.quiet_from.is_some() {
            return Some(Damping::Recovered);
        }
        let left_ms = self.recurrence_due_ms(terms).saturating_sub(now.own_ms);
        let left_ns = i64::try_from(left_ms).unwrap_or(i64::MAX).saturating_mul(1_000_000);
        Some(Damping::Recurring(WallTime(now.at.0.saturating_add(left_ns))))
    }

    /// The engine time at which the current failure of a flapping alert is notified.
    fn recurrence_due_ms(&self, terms: &RuleTimings) -> u64 {
        let ripe_ms = self.holds_from.saturating_add(terms.for_ms);
        let calm_ms = self.turns.last().map_or(0, |last| last.saturating_add(FLAP_MS)).max(ripe_ms);
        if self.recurrence.was_notified { calm_ms } else { ripe_ms.saturating_add(LASTING_MS).min(calm_ms) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{Event, Finding, step};

    /// Plays runs such as `h3 c1 a1` at ten seconds a step: holds, between, clear, unknown, acknowledged, resolved
    /// manually. The state is stored and read back after each step. Returns the transitions with their step numbers.
    fn play(terms: RuleTimings, script: &str) -> (String, Option<Damping>) {
        let letters =
            script.split(' ').flat_map(|run| run[..1].repeat(run[1..].parse().unwrap()).into_bytes());
        let (mut life, mut changes, mut now) = (Lifecycle::default(), Vec::new(), Moment::default());
        for (letter, round) in letters.zip(0_u64..) {
            now = Moment { own_ms: round * 10_000, at: WallTime(round.cast_signed() * 10_000_000_000) };
            let event = match letter {
                b'h' => Event::Seen(Finding::Holds),
                b'b' => Event::Seen(Finding::Between),
                b'c' => Event::Seen(Finding::Clear),
                b'u' => Event::Seen(Finding::Unknown),
                b'a' => Event::Acknowledged(None),
                _ => Event::Dismissed,
            };
            let (mut next, change) = step(&life, event, &terms, now);
            changes.extend(next.track_recurrence(change, &terms, now).map(|it| format!("{it} {round}")));
            life = serde_json::from_str(&serde_json::to_string(&next).unwrap()).unwrap();
        }
        (changes.join(", "), life.damping(&terms, now))
    }

    #[test]
    fn recovery_resolves_an_acknowledged_alert_despite_flapping() {
        let (changes, _) = play(RuleTimings::default(), "h1 a1 c1 h1 a1 c1 h1");
        assert_eq!(
            changes,
            "fired 0, acknowledged 1, resolved 2, fired 3, acknowledged 4, resolved 5, fired 6"
        );
    }

    #[test]
    fn lasting_failure_of_a_flapping_alert_fires_again() {
        for (script, expect) in [
            ("h60", ", fired 10"),
            ("h6 c1 h6 c1", ""),
            ("h3 u20 h9", ", fired 30"),
            // Only the first long failure has a page of its own, until the flapping ends.
            ("h8 c1 h20 c1 h40", ", fired 10, fired 64"),
            ("h2 a1 h60", ", acknowledged 6"),
            // The acknowledgement was given before this failure began.
            ("a1 h9", ", acknowledged 4, fired 5"),
            ("d1 h1", ", resolved 4, fired 5"),
        ] {
            let (changes, _) = play(RuleTimings::default(), &format!("h1 c1 h1 c1 {script}"));
            assert_eq!(changes, format!("fired 0, resolved 1, fired 2{expect}"), "{script}");
        }
    }

    #[test]
    fn failure_after_a_brief_recovery_ends_only_an_acknowledgement() {
        let terms = RuleTimings { for_ms: 20_000, recover_for_ms: 60_000, ..RuleTimings::default() };
        assert_eq!(play(terms, "h3 a1 c2 h60").0, "fired 2, acknowledged 3, fired 8");
        assert_eq!(play(terms, "h3 a1 b2 h60").0, "fired 2, acknowledged 3");
        assert_eq!(play(terms, "h3 c2 h60").0, "fired 2");
        let terms = RuleTimings { keep_firing_for_ms: 60_000, ..RuleTimings::default() };
        assert_eq!(play(terms, "h1 a1 c2 h60").0, "fired 0, acknowledged 1");
    }

    #[test]
    fn reports_what_damping_withholds() {
        let damping = |script| play(RuleTimings::default(), script).1;
        assert_eq!(damping("h1 c1 h1"), None);
        assert_eq!(damping("h1 c1 h1 c1"), Some(Damping::Recovered));
        assert_eq!(damping("h1 c1 h1 c1 h2"), Some(Damping::Recurring(WallTime(100_000_000_000))));
        assert_eq!(damping("h1 c1 h1 c1 h7"), None);
    }
}
