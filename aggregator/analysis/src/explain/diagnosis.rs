//! Derives an explanation from the facts gathered for one point in time. Pure.
//!
//! ```text
//!   no rule ─► absent        undetermined ─► unknown        fired ─► the outcome of its pages
//!                            met, within `for` ─► pending   not met ─► quiet
//! ```

use super::condition::Measured;
use super::delivery::{self, Silences};
use super::failure::Failure;
use super::{Explanation, Mark, Outcome, Reason, Stage};
use quorate_alerting::state_history::RuleVersion;
use quorate_alerting::{Alert, Change, Transition};
use quorate_common::model::alert::{AlertState, Ending};
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::node::Liveness;
use quorate_common::model::time::WallTime;
use quorate_common::quantity::Period;
use quorate_notify::delivery_log::DeliveryLogEntry;
use quorate_notify::hold::Hold;
use quorate_promql::LabelSet;
use std::sync::Arc;

/// The rule's definition at the time in question.
#[derive(Clone, Debug, PartialEq)]
pub enum RuleAtTime {
    /// This version was active, since the given time.
    Then(WallTime, RuleVersion),
    /// The version at that time is unknown; this is the current one.
    Now(RuleVersion),
    /// It was not active. Has its activation time if it is active now.
    Absent(Option<WallTime>),
}

/// The result of evaluating the rule.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConditionResult {
    /// The parts of the condition, with their values.
    pub parts: Vec<Measured>,
    /// Whether the condition held; `None` if undetermined.
    pub holds: Option<bool>,
    /// Why it was undetermined.
    pub doubt: String,
    /// The evaluation error, if any.
    pub error: String,
    /// Since when the alert was pending, if it was.
    pub pending: Option<WallTime>,
}

/// The facts for an explanation.
#[derive(Clone, Debug, PartialEq)]
pub struct Account<'a> {
    /// The time in question.
    pub at: WallTime,
    /// The id of the rule.
    pub rule: Arc<str>,
    /// The rule's definition.
    pub told: RuleAtTime,
    /// The labels in question.
    pub labels: LabelSet,
    /// The health state of the node in question.
    pub node: Option<NodeVerdict>,
    /// The evaluation result.
    pub seen: ConditionResult,
    /// The alert that was active then, or the last one before.
    pub alert: Option<Arc<Alert>>,
    /// The alert's transitions.
    pub history: Vec<Transition>,
    /// Its routing and delivery events.
    pub steps: Vec<DeliveryLogEntry>,
    /// Silences, for their author and comment.
    pub silences: Silences<'a>,
}

/// Explains why a page was or was not sent.
pub fn explain(account: &Account<'_>) -> Explanation {
    explain_with_holds(account, &[])
}

/// Like [`explain`], with the holds of the alert and its pages, oldest first.
pub(super) fn explain_with_holds(account: &Account<'_>, holds: &[Hold]) -> Explanation {
    let failure = account.fired().and_then(|_| Failure::of(account, holds));
    let (outcome, summary) = match failure.as_ref().map(Failure::summary) {
        Some((outcome, text)) => (outcome, format!("{} {text}", account.about())),
        None => (account.outcome(), account.summary(account.outcome())),
    };

    let mut reasons = account.rule();
    reasons.extend(account.node());
    reasons.extend(account.condition());
    reasons.extend(account.duration());

    let mut events = account.events();
    events.extend(delivery::reasons(&account.steps, account.silences));
    events.extend(failure.iter().flat_map(Failure::reasons));
    events.sort_by_key(|reason| reason.at);
    reasons.extend(events);

    Explanation {
        rule: account.rule.clone(),
        labels: account.labels.clone(),
        alert: account.alert.as_ref().map(|alert| alert.id.clone()).unwrap_or_default(),
        at: account.at,
        outcome,
        summary,
        reasons,
    }
}

impl Account<'_> {
    /// Drops the events after `at`.
    #[must_use]
    pub fn until(mut self, at: WallTime) -> Self {
        let is_known = |moment: WallTime| moment.as_millis() <= at.as_millis();
        self.history.retain(|one| is_known(one.at));
        self.steps.retain(|step| is_known(step.at));
        self
    }

    /// The alert, if it was firing at the time in question.
    pub(super) fn fired(&self) -> Option<&Alert> {
        let alert = self.alert.as_deref()?;
        let has_fired = alert.fired.is_some_and(|fired| fired.as_millis() <= self.at.as_millis());
        let is_over = alert.resolved.is_some_and(|(over, _)| over < self.at);
        (has_fired && !is_over).then_some(alert)
    }

    /// The outcome for an alert that was not firing.
    fn outcome(&self) -> Outcome {
        match self.seen.holds {
            _ if matches!(self.told, RuleAtTime::Absent(_)) => Outcome::Absent,
            _ if self.seen.pending.is_some() => Outcome::Pending,
            None => Outcome::Unknown,
            Some(_) => Outcome::Quiet,
        }
    }

    fn rule(&self) -> Vec<Reason> {
        let pass = |text: String| Reason::new(Stage::Rule, Mark::Pass, text);
        vec![match &self.told {
            RuleAtTime::Then(since, words) => {
                let text = format!("active since {since}, from {}: {}", words.place, words.expr);
                pass(text).change(self.place())
            }
            RuleAtTime::Now(words) => Reason::new(
                Stage::Rule,
                Mark::Unknown,
                format!(
                    "the rule's definition at that time is unknown; current one, from {}: {}",
                    words.place, words.expr
                ),
            ),
            RuleAtTime::Absent(_) if self.rule.is_empty() => {
                pass("created through the API, not by a rule".to_owned())
            }
            RuleAtTime::Absent(since) => {
                let since = since.map_or_else(String::new, |since| format!("; active since {since}"));
                Reason::new(Stage::Rule, Mark::Stop, format!("the rule was not active then{since}"))
            }
        }]
    }

    /// How the rule can be changed.
    fn place(&self) -> String {
        let (RuleAtTime::Then(_, words) | RuleAtTime::Now(words)) = &self.told else { return String::new() };
        match &*words.place {
            "shipped" => format!("to override, define `{}` in rules.d", words.name),
            "call" => format!("quorate rules show \"{}\"", words.name),
            place => place.to_owned(),
        }
    }

    fn node(&self) -> Option<Reason> {
        let node = self.node.as_ref()?;
        let reasons =
            if node.reasons.is_empty() { String::new() } else { format!(": {}", node.reasons.join("; ")) };
        let mark = if node.liveness == Liveness::Up { Mark::Pass } else { Mark::Note };
        let text =
            format!("{} was in state `{}` since {}{reasons}", node.member.name, node.liveness, node.since);
        Some(Reason::new(Stage::Node, mark, text))
    }

    fn condition(&self) -> Vec<Reason> {
        let reason = |mark, text: String| Reason::new(Stage::Condition, mark, text);
        if !self.seen.error.is_empty() {
            return vec![reason(Mark::Unknown, self.seen.error.clone())];
        }
        let parts = self.seen.parts.iter().map(|part| {
            let (mark, change) =
                if part.holds() { (Mark::Pass, String::new()) } else { (Mark::Stop, self.place()) };
            reason(mark, part.text()).change(change)
        });
        let mark = if self.seen.holds.is_some() { Mark::Stop } else { Mark::Unknown };
        let doubt = (!self.seen.doubt.is_empty()).then(|| reason(mark, self.seen.doubt.clone()));
        parts.chain(doubt).collect()
    }

    /// The reason about the `for` duration, if the rule has one.
    fn duration(&self) -> Option<Reason> {
        let (RuleAtTime::Then(_, words) | RuleAtTime::Now(words)) = &self.told else { return None };
        let for_ms = words.alert.as_ref().map(|alert| alert.for_ms).filter(|ms| *ms > 0)?;
        let all = Period::from_millis(for_ms);
        let Some(since) = self.seen.pending else {
            let is_over = self.fired().is_some();
            let text = format!("the condition must hold for {all}");
            let mark = if is_over { Mark::Pass } else { Mark::Note };
            return Some(Reason::new(Stage::For, mark, text));
        };

        let held = (self.at.as_millis() - since.as_millis()).max(0).unsigned_abs();
        let left = Period::from_millis(for_ms.saturating_sub(held));
        let text = format!("the condition must hold for {all}; pending since {since}, {left} remaining");
        Some(Reason::new(Stage::For, Mark::Wait, text).change(self.place()))
    }

    /// The alert's transitions, as reasons.
    fn events(&self) -> Vec<Reason> {
        let before = [None].into_iter().chain(self.history.iter().map(|one| Some(one.change)));
        self.history.iter().zip(before).map(|(one, before)| event(one, before).at(one.at)).collect()
    }

    /// The summary for an alert that was not firing.
    fn summary(&self, outcome: Outcome) -> String {
        let about = self.about();
        match outcome {
            Outcome::Pending => format!("{about} was pending: its `for` duration had not elapsed"),
            Outcome::Quiet if self.seen.holds == Some(true) => {
                format!("{about} met its condition, but {}", self.held_back())
            }
            Outcome::Quiet if !self.seen.doubt.is_empty() => {
                format!("{about} did not fire: {}", self.seen.doubt)
            }
            Outcome::Quiet => format!("{about} did not fire: its condition was not met"),
            Outcome::Unknown if self.seen.doubt.is_empty() => format!("{about}: {}", self.seen.error),
            Outcome::Unknown => format!("{about} did not fire: {}", self.seen.doubt),
            _ => format!("{about} did not fire: the rule was not active"),
        }
    }

    /// Why no alert fired although the condition held.
    fn held_back(&self) -> String {
        let over = self.alert.as_ref().and_then(|alert| alert.resolved).filter(|(over, _)| *over <= self.at);
        match over {
            Some((at, Ending::ByHand)) => {
                format!("was resolved manually at {at}: it does not fire again for an hour")
            }
            _ => "the rule had not been evaluated since".to_owned(),
        }
    }

    fn about(&self) -> String {
        let name = match &self.told {
            RuleAtTime::Then(_, words) | RuleAtTime::Now(words) => &*words.name,
            RuleAtTime::Absent(_) if self.rule.is_empty() => self.labels.get("alertname"),
            RuleAtTime::Absent(_) => &self.rule,
        };
        let rest =
            self.labels.iter().filter(|(name, _)| !["alertname", "severity", "__name__"].contains(name));
        let rest = rest.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ");
        if rest.is_empty() { name.to_owned() } else { format!("{name} ({rest})") }
    }
}

fn event(transition: &Transition, before: Option<Change>) -> Reason {
    let alert = &transition.alert;
    let reason = |mark, text: String| Reason::new(Stage::Alert, mark, text);
    match transition.change {
        Change::Fired => {
            let how = match before {
                None => "",
                Some(Change::Resolved) => " again within its cooldown",
                Some(Change::Acknowledged) => " again, which ends its acknowledgement",
                Some(Change::Fired | Change::Lapsed) => " again",
            };
            reason(Mark::Pass, format!("alert {} fired{how}, {}", alert.id, alert.severity))
        }
        Change::Lapsed => reason(Mark::Note, "acknowledgement expired".to_owned()),
        Change::Acknowledged => {
            let ack = if alert.state == AlertState::Acknowledged { alert.ack.as_ref() } else { None };
            let (by, text) =
                ack.and_then(|ack| Some((alert.acknowledger()?, &*ack.message))).unwrap_or_default();
            let text = if text.is_empty() { String::new() } else { format!(": {text}") };
            reason(Mark::Note, format!("acknowledged by {by}{text}; reminders are paused"))
        }
        Change::Resolved => {
            let ending = alert.resolved.map(|(_, ending)| ending.to_string().replace('_', " "));
            reason(Mark::Note, format!("resolved: {}", ending.unwrap_or_default()))
        }
    }
}
