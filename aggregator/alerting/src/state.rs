//! The alert lifecycle, as one pure function of the previous state, an event and the time.
//!
//! ```text
//!                holds                  for `for`                acknowledged
//!   (nothing) ──────────→ pending ──────────────→ firing ←──────────────────────→ acknowledged
//!       ↑                    │                    ↑    │        ack expires             │
//!       ├── does not ────────┘   holds again for  │    │ recovered long enough,         │
//!       │                        `for`, within    │    │ manually, node or rule removed │
//!       │                        the cooldown     │    ↓                                │
//!       └──── cooldown and flap window elapse ── resolved ←─────────────────────────────┘
//! ```
//!
//! There are two clocks. How long a condition was *observed* is measured in engine time, which stands still while the
//! aggregator is not running; the alert's timers also pause while its condition is unknown. *Expiry* times (cooldown,
//! acknowledgement) use the wall clock.
//!
//! An alert that fires or resolves four times in five minutes is flapping: unless it is acknowledged, it stays open until
//! it has been stable for five minutes. An open alert fires again only through `recurrence` and `severity`.

mod recurrence;
mod severity;

pub use recurrence::Damping;

use crate::Change;
use quorate_common::model::alert::{AlertState, Ending};
use quorate_common::model::time::WallTime;
use quorate_rules::NoData;

/// This many state changes…
const TURNS: usize = 4;
/// …within this time count as flapping.
const FLAP_MS: u64 = 5 * 60_000;
/// How long a manually resolved alert stays suppressed while its condition holds.
const DISMISSED_MS: u64 = 3_600_000;

/// The current time on both clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moment {
    /// Engine time: total time spent evaluating, over all runs.
    pub own_ms: u64,
    /// Wall time.
    pub at: WallTime,
}

/// The state of one alert's condition in an evaluation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// Its condition holds.
    Holds,
    /// It does not, but has not recovered either.
    Between,
    /// It has recovered.
    Clear,
    /// It cannot be determined.
    Unknown,
    /// There is no data; the rule's `on_no_data` applies.
    Missing,
}

/// An input to the alert lifecycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// Its rule was evaluated.
    Seen(Finding),
    /// An API request raises it, optionally until the given time.
    Said(Option<WallTime>),
    /// An external evaluator raises it for this many milliseconds; 0 resolves it.
    Repeated(u64),
    /// It is acknowledged, optionally until the given time.
    Acknowledged(Option<WallTime>),
    /// It is resolved manually.
    Dismissed,
    /// Its node, rule or creator was removed.
    Gone(Ending),
    /// Time passed.
    Passed,
}

/// A rule's timings and no-data policy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RuleTimings {
    /// How long the condition must hold before the alert fires.
    pub for_ms: u64,
    /// How long it keeps firing after the condition last held.
    pub keep_firing_for_ms: u64,
    /// How long recovery must last.
    pub recover_for_ms: u64,
    /// How long after resolving it reopens as the same alert.
    pub cooldown_ms: u64,
    /// How to treat missing data.
    pub no_data: NoData,
}

impl RuleTimings {
    /// A result's value for deciding the condition, where NaN stands for missing data.
    pub fn deciding_value(&self, value: f64) -> f64 {
        if value.is_nan() && self.no_data == NoData::NanFires { 1.0 } else { value }
    }
}

/// An alert's state and timers. The default is an alert that has never been active.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Lifecycle {
    /// Its state; `None` if there is nothing to show.
    pub state: Option<AlertState>,
    /// When it began. A different time means a different alert.
    pub began: WallTime,
    /// Why it resolved.
    pub ending: Option<Ending>,
    /// Whether it is flapping.
    pub is_flapping: bool,
    /// When it last resolved. Stays set while it is pending again.
    over: Option<WallTime>,
    /// It was resolved manually while its condition held.
    is_dismissed: bool,
    /// When its acknowledgement expires.
    ack_until: Option<WallTime>,
    /// When it resolves automatically.
    ends: Option<WallTime>,
    /// When it resolves unless repeated. In engine time, because senders cannot repeat it during downtime.
    #[serde(default)]
    silent_from: Option<u64>,
    /// Engine time since which the condition holds, does not hold, has recovered, and is unknown.
    holds_from: u64,
    quiet_from: Option<u64>,
    clear_from: Option<u64>,
    doubt_from: Option<u64>,
    /// Engine time of its last state changes, oldest first.
    turns: Vec<u64>,
    /// It is open, but an alert that began now would not be firing.
    #[serde(default)]
    is_lapsed: bool,
    /// The highest recent severity, while the alert is below it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    peak: Option<severity::Peak>,
    #[serde(default, skip_serializing_if = "recurrence::Recurrence::is_default")]
    recurrence: recurrence::Recurrence,
}

/// Applies an event. Returns the new state and the transition, if any.
pub fn step(life: &Lifecycle, event: Event, terms: &RuleTimings, now: Moment) -> (Lifecycle, Option<Change>) {
    let mut life = life.clone();
    let change = match event {
        Event::Seen(finding) => life.see(finding, terms, now),
        Event::Said(until) => life.raise(until, terms, now),
        Event::Repeated(lasts_ms) => life.repeat(lasts_ms, terms, now),
        Event::Acknowledged(until) => life.acknowledge(until),
        Event::Dismissed => life.end(Ending::ByHand, now),
        Event::Gone(ending) => life.end(ending, now),
        Event::Passed => life.pass(terms, now),
    };
    (life, change)
}

impl Lifecycle {
    /// Whether it is firing or acknowledged.
    pub fn is_open(&self) -> bool {
        matches!(self.state, Some(AlertState::Firing | AlertState::Acknowledged))
    }

    /// Whether it is open or pending.
    pub fn is_active(&self) -> bool {
        self.is_open() || self.state == Some(AlertState::Pending)
    }

    /// Whether its condition is currently unknown.
    pub fn is_stale(&self) -> bool {
        self.doubt_from.is_some()
    }

    /// Whether it is open, but its condition is known to have recovered.
    pub fn has_recovered(&self) -> bool {
        self.is_open() && self.clear_from.is_some() && self.doubt_from.is_none()
    }

    /// Whether it has ended, or is kept open only by flap damping or its recovery condition.
    pub(crate) fn is_lapsed(&self) -> bool {
        self.is_lapsed || !self.is_open()
    }

    /// Whether its condition held when it was last known.
    pub(crate) fn was_holding(&self) -> bool {
        if self.is_open() { self.quiet_from.is_none() } else { self.is_active() || self.is_dismissed }
    }

    /// When and why it last resolved. Stays set while it is pending again.
    pub fn end_of_last(&self) -> Option<(WallTime, Ending)> {
        self.over.zip(self.ending)
    }

    /// Whether a timer has expired.
    pub fn is_due(&self, now: Moment) -> bool {
        let is_past = |moment: Option<WallTime>| moment.is_some_and(|moment| moment <= now.at);
        self.is_active() && (is_past(self.ends) || is_past(self.ack_until) || self.is_silent(now))
    }

    /// Whether dropping it would not affect the next alert with the same labels.
    pub fn is_forgettable(&self, terms: &RuleTimings, now: Moment) -> bool {
        let is_cool = self.over.is_none_or(|over| !is_within(over, terms.cooldown_ms, now));
        !self.is_active() && is_cool && self.is_calm(now) && !self.is_held_back(now)
    }

    fn see(&mut self, finding: Finding, terms: &RuleTimings, now: Moment) -> Option<Change> {
        let finding = if finding == Finding::Missing { self.without_data(terms) } else { finding };
        if finding == Finding::Unknown {
            if self.is_active() {
                self.doubt_from.get_or_insert(now.own_ms);
            }
            return None;
        }

        self.trust(now);
        match (self.is_active(), self.is_open(), finding) {
            (false, _, Finding::Holds) => self.begin(terms, now),
            (false, ..) => self.is_dismissed = false,
            (true, true, _) => return self.watch(finding, terms, now),
            (true, false, Finding::Holds) => {}
            (true, false, _) => self.give_up(),
        }

        let is_ripe = now.own_ms.saturating_sub(self.holds_from) >= terms.for_ms;
        (self.state == Some(AlertState::Pending) && is_ripe).then(|| self.fire(now))
    }

    /// Applies `on_no_data`. Under `unknown`, an alert that has not fired is cleared instead of retained.
    fn without_data(&self, terms: &RuleTimings) -> Finding {
        match terms.no_data {
            NoData::Unknown | NoData::NanFires if self.is_open() => Finding::Unknown,
            NoData::Unknown | NoData::NanFires | NoData::Ok => Finding::Clear,
            NoData::Alert => Finding::Holds,
        }
    }

    fn raise(&mut self, until: Option<WallTime>, terms: &RuleTimings, now: Moment) -> Option<Change> {
        self.is_dismissed = false;
        self.ends = until;
        if until.is_some_and(|until| until <= now.at) {
            self.pass(terms, now)
        } else {
            self.see(Finding::Holds, terms, now)
        }
    }

    /// A manual resolution persists, because the sender does not know about it.
    fn repeat(&mut self, lasts_ms: u64, terms: &RuleTimings, now: Moment) -> Option<Change> {
        let change = self.see(if lasts_ms > 0 { Finding::Holds } else { Finding::Clear }, terms, now);
        self.silent_from = self.is_active().then(|| now.own_ms.saturating_add(lasts_ms));
        change
    }

    fn is_silent(&self, now: Moment) -> bool {
        self.silent_from.is_some_and(|from| from <= now.own_ms)
    }

    /// Shifts the timers so that time with an unknown condition does not count.
    fn trust(&mut self, now: Moment) {
        let Some(doubt_from) = self.doubt_from.take() else { return };
        let by = now.own_ms.saturating_sub(doubt_from);
        self.holds_from += by;
        self.quiet_from = self.quiet_from.map(|from| from + by);
        self.clear_from = self.clear_from.map(|from| from + by);
    }

    fn begin(&mut self, terms: &RuleTimings, now: Moment) {
        if self.is_held_back(now) {
            return;
        }

        if self.over.is_none_or(|over| !is_within(over, terms.cooldown_ms, now)) {
            // The start time must differ, or the new alert would get the same id.
            self.began = now.at.max(WallTime(self.began.0 + 1));
            self.over = None;
            self.ending = None;
        }

        self.state = Some(AlertState::Pending);
        self.silent_from = None;
        self.holds_from = now.own_ms;
        self.is_dismissed = false;
    }

    /// The condition ended before the `for` duration elapsed.
    fn give_up(&mut self) {
        self.state = self.over.map(|_| AlertState::Resolved);
    }

    fn fire(&mut self, now: Moment) -> Change {
        self.turn(now);
        self.state = Some(AlertState::Firing);
        self.is_lapsed = false;
        self.over = None;
        self.ending = None;
        self.quiet_from = None;
        self.clear_from = None;
        Change::Fired
    }

    /// Applies a finding to an open alert.
    fn watch(&mut self, finding: Finding, terms: &RuleTimings, now: Moment) -> Option<Change> {
        let holds = finding == Finding::Holds;
        if self.is_flapping && holds == self.quiet_from.is_some() {
            self.turn(now);
        }
        if holds && self.is_lapsed && self.quiet_from.is_some() {
            self.holds_from = now.own_ms;
        }

        self.quiet_from = (!holds).then(|| self.quiet_from.unwrap_or(now.own_ms));
        self.clear_from = (finding == Finding::Clear).then(|| self.clear_from.unwrap_or(now.own_ms));

        if self.is_flapping {
            self.is_flapping = !self.is_calm(now);
        }

        let lasts = |from: Option<u64>, ms| from.is_some_and(|from| now.own_ms.saturating_sub(from) >= ms);
        self.is_lapsed = lasts(self.quiet_from, terms.keep_firing_for_ms)
            || (self.is_lapsed && !(holds && lasts(Some(self.holds_from), terms.for_ms)));

        let is_over =
            lasts(self.quiet_from, terms.keep_firing_for_ms) && lasts(self.clear_from, terms.recover_for_ms);
        if !is_over || self.is_damped() {
            return None;
        }

        self.turn(now);
        if self.is_damped() { None } else { self.end(Ending::Recovered, now) }
    }

    /// An acknowledged alert is not kept open, or its acknowledgement would cover the next failure too.
    fn is_damped(&self) -> bool {
        self.is_flapping && self.state != Some(AlertState::Acknowledged)
    }

    fn end(&mut self, ending: Ending, now: Moment) -> Option<Change> {
        let was_open = self.is_open();
        if was_open {
            self.state = Some(AlertState::Resolved);
            self.over = Some(now.at);
            self.ending = Some(ending);
            self.ack_until = None;
            self.ends = None;
            self.silent_from = None;
            self.is_dismissed = ending == Ending::ByHand && self.clear_from.is_none();
            self.is_flapping = false;
        } else if self.is_active() {
            self.give_up();
        }

        self.doubt_from = None;
        was_open.then_some(Change::Resolved)
    }

    fn acknowledge(&mut self, until: Option<WallTime>) -> Option<Change> {
        if !self.is_open() {
            return None;
        }
        self.state = Some(AlertState::Acknowledged);
        self.ack_until = until;
        Some(Change::Acknowledged)
    }

    fn pass(&mut self, terms: &RuleTimings, now: Moment) -> Option<Change> {
        if !self.is_due(now) {
            return None;
        }
        if self.ends.is_some_and(|ends| ends <= now.at) {
            return self.end(Ending::Recovered, now);
        }

        if self.is_silent(now) {
            // Go through `see`, so that a flapping alert stays open until it is stable.
            return self.see(Finding::Clear, terms, now);
        }

        self.state = Some(AlertState::Firing);
        self.ack_until = None;
        Some(Change::Lapsed)
    }

    /// Records a state change for flap detection.
    fn turn(&mut self, now: Moment) {
        self.turns.push(now.own_ms);
        let extra = self.turns.len().saturating_sub(TURNS);
        self.turns.drain(..extra);
        let is_often = self.turns.len() == TURNS
            && self.turns.first().is_some_and(|first| now.own_ms.saturating_sub(*first) <= FLAP_MS);
        self.is_flapping |= is_often;
    }

    fn is_calm(&self, now: Moment) -> bool {
        self.turns.last().is_none_or(|last| now.own_ms.saturating_sub(*last) >= FLAP_MS)
    }

    /// Whether a manual resolution still suppresses it.
    fn is_held_back(&self, now: Moment) -> bool {
        self.is_dismissed && self.over.is_some_and(|over| is_within(over, DISMISSED_MS, now))
    }
}

/// Whether less than `ms` has passed since `since`.
fn is_within(since: WallTime, ms: u64, now: Moment) -> bool {
    now.at.as_millis().saturating_sub(since.as_millis()) < i64::try_from(ms).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests;
