//! The simulation's events and invariants.

use super::condition::Condition;
use super::disk::Disk;
use super::event_counts::EventCounts;
use super::mutant::Mutant;
use super::process::{Process, SimWriteResult};
use super::reader::Reader;
use crate::active_alerts::AlertContent;
use crate::state::{Event, Finding, Moment, RuleTimings};
use crate::{Ack, Alert, Change, Transition};
use quorate_common::model::alert::{AlertState, Ending, Severity};
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_common::rng::{Rng, SeededRng};
use quorate_promql::LabelSet;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

const RULES: usize = 3;
const LABELS: usize = 2;
/// Steps in the fault phase, and between two evaluations of a rule.
const STEPS: u64 = 150;
const EVERY: u64 = 5;
/// Maximum notification delay.
const NOTIFIED_WITHIN_MS: i64 = 3_000;

struct Rule {
    terms: RuleTimings,
    edits: u64,
    is_on: bool,
    conditions: [Condition; LABELS],
}

/// The whole simulation.
pub(crate) struct World {
    rng: SeededRng,
    mutant: Option<Mutant>,
    now_ms: u64,
    /// Time in which the process ran.
    run_ms: u64,
    started_ms: u64,
    process: Option<Process>,
    disk: Disk,
    reader: Reader,
    rules: [Rule; RULES],
    is_calm: bool,
    pub met: EventCounts,
}

impl World {
    pub(crate) fn new(seed: u64, mutant: Option<Mutant>) -> World {
        let mut rng = SeededRng::new(seed);
        let condition = Condition {
            finding: Finding::Clear,
            until_ms: 0,
            holds_from: None,
            doubt_from: None,
            lost_ms: 0,
            is_free: false,
        };
        let rules = std::array::from_fn(|_| {
            let mut seconds = |of: &[u64]| of[rng.below(of.len() as u64) as usize] * 1000;
            let terms = RuleTimings {
                for_ms: seconds(&[0, 0, 10, 30]),
                keep_firing_for_ms: seconds(&[0, 0, 10]),
                recover_for_ms: seconds(&[0, 0, 10]),
                cooldown_ms: seconds(&[0, 60]),
                ..RuleTimings::default()
            };
            Rule { terms, edits: 0, is_on: true, conditions: [condition; LABELS] }
        });
        let disk = Disk { mutant, ..Disk::default() };
        let (now_ms, reader, met) = (1_000_000, Reader::default(), EventCounts::default());
        World {
            rng,
            mutant,
            now_ms,
            run_ms: 0,
            started_ms: 0,
            process: None,
            disk,
            reader,
            rules,
            is_calm: false,
            met,
        }
    }

    /// Runs the fault phase, then clears all conditions, then makes all of them hold.
    pub(crate) fn run(&mut self) -> Result<(), String> {
        self.start(0)?;
        for step in 0..STEPS {
            self.turn_conditions();
            self.inject_fault()?;
            self.step(step, 1_000)?;
        }
        self.is_calm = true;
        self.set_all(Finding::Clear);
        // Long enough for the five-minute flap window and every rule's timers.
        (0..180).try_for_each(|step| self.step(step, 2_000))?;
        if let Some(id) = self.reader.open().first() {
            return Err(format!("{id} ended without a resolved transition"));
        }
        self.set_all(Finding::Holds);
        (0..30).try_for_each(|step| self.step(step, 2_000))?;
        let (open, all) =
            (self.reader.open().len(), self.rules.iter().filter(|rule| rule.is_on).count() * LABELS);
        if open == all { Ok(()) } else { Err(format!("{all} hold, and {open} were notified")) }
    }

    fn set_all(&mut self, finding: Finding) {
        for rule in &mut self.rules {
            rule.conditions.iter_mut().for_each(|one| one.finding = finding);
        }
    }

    fn now(&self) -> Now {
        let ns = self.now_ms * 1_000_000;
        Now { boot: BootTime(ns), wall: WallTime(ns.cast_signed()) }
    }

    fn turn_conditions(&mut self) {
        const FOUND: [Finding; 8] = [
            Finding::Holds,
            Finding::Holds,
            Finding::Holds,
            Finding::Clear,
            Finding::Clear,
            Finding::Clear,
            Finding::Between,
            Finding::Unknown,
        ];
        for one in self.rules.iter_mut().flat_map(|rule| &mut rule.conditions) {
            if one.until_ms <= self.now_ms {
                one.finding = FOUND[self.rng.below(8) as usize];
                one.until_ms = self.now_ms + 3_000 + self.rng.below(50_000);
            }
        }
    }

    /// Randomly kills the process, edits a rule or makes a user request.
    fn inject_fault(&mut self) -> Result<(), String> {
        match self.rng.below(60) {
            0 => self.kill()?,
            1 | 2 => self.edit(),
            3..8 => self.call(),
            _ => {}
        }
        Ok(())
    }

    fn kill(&mut self) -> Result<(), String> {
        let Some(mut process) = self.process.take() else { return Ok(()) };
        let own_ms = process.now(self.now()).own_ms;
        let has_arrived = self.rng.below(2) == 0;
        let is_lost = process.kill(&mut self.disk, has_arrived);
        self.met.kills += 1;
        self.met.losses += u64::from(is_lost);
        let lost_ms = own_ms.saturating_sub(self.disk.mark.own_ms);
        for one in self.rules.iter_mut().flat_map(|rule| &mut rule.conditions) {
            one.lost_ms += lost_ms;
            one.is_free |= is_lost;
        }
        self.reader.forget();
        let down_ms = 1_000 * (1 + self.rng.below(100));
        self.now_ms += down_ms;
        self.start(down_ms)
    }

    fn start(&mut self, down_ms: u64) -> Result<(), String> {
        self.disk.check()?;
        let process = Process::start(&self.disk, down_ms, self.now());
        self.started_ms = self.now_ms;
        let last: HashMap<&Arc<str>, Change> =
            self.disk.transitions.iter().map(|one| (&one.alert.id, one.change)).collect();
        let acked = last.iter().filter(|(_, change)| **change == Change::Acknowledged);
        for (id, _) in acked {
            let alert = process.active.get(id).ok_or_else(|| format!("{id} was acknowledged and is lost"))?;
            if alert.state != AlertState::Acknowledged || alert.ack.is_none() {
                return Err(format!("{alert:?} lost its acknowledgement"));
            }
        }
        self.process = Some(process);
        self.load();
        Ok(())
    }

    /// Edits, removes or restores a rule.
    fn edit(&mut self) {
        self.met.edits += 1;
        let which = self.rng.below(RULES as u64) as usize;
        let is_removed = which == 0 && self.rng.below(2) == 0;
        let rule = &mut self.rules[which];
        rule.edits += 1;
        rule.terms.for_ms = 10_000 * self.rng.below(3);
        if is_removed {
            rule.is_on = !rule.is_on;
            rule.conditions.iter_mut().for_each(|one| (one.holds_from, one.doubt_from) = (None, None));
        }
        self.load();
    }

    /// Reloads the rules.
    fn load(&mut self) {
        let ids: HashSet<String> =
            (0..RULES).filter(|at| self.rules[*at].is_on).map(|at| self.id(at)).collect();
        let now = self.now();
        if let Some(process) = &mut self.process {
            let now = process.now(now);
            process.active.retain(&|id| ids.contains(id), now);
        }
    }

    fn id(&self, rule: usize) -> String {
        match self.mutant {
            Some(Mutant::EditedIsAnother) => format!("{rule} {}", self.rules[rule].edits),
            _ => rule.to_string(),
        }
    }

    /// Acknowledges or resolves an alert.
    fn call(&mut self) {
        let (now, which, wants_end) = (self.now(), self.rng.below(9) as usize, self.rng.below(4) == 0);
        let until = (self.rng.below(2) == 0).then_some(WallTime(now.wall.0 + 20_000_000_000));
        let Some(process) = &mut self.process else { return };
        let is_open =
            |alert: &&Arc<Alert>| matches!(alert.state, AlertState::Firing | AlertState::Acknowledged);
        let mut open: Vec<Arc<Alert>> = process.active.alerts().filter(is_open).cloned().collect();
        open.sort_by(|a, b| a.id.cmp(&b.id));
        let Some(alert) = open.get(which % open.len().max(1)) else { return };
        let ack = Ack { by: "ada".into(), message: "".into(), is_auto: false, at: now.wall, until };
        let event = if wants_end { Event::Dismissed } else { Event::Acknowledged(until) };
        let now = process.now(now);
        process.active.change(&alert.id, event, Some(ack), now);
        if wants_end {
            self.met.dismissals += 1;
            let (rule, label) = place(alert);
            self.rules[rule].conditions[label].is_free = true;
        } else {
            self.met.acks += 1;
        }
    }

    fn step(&mut self, step: u64, ms: u64) -> Result<(), String> {
        self.now_ms += ms;
        self.run_ms += ms;
        for rule in 0..RULES {
            if step % EVERY == rule as u64 && self.rules[rule].is_on {
                self.evaluate(rule)?;
            }
        }
        self.publish()
    }

    /// Evaluates a rule and checks the result.
    fn evaluate(&mut self, at: usize) -> Result<(), String> {
        let (id, now, run_ms) = (Arc::<str>::from(self.id(at)), self.now(), self.run_ms);
        let rule = &mut self.rules[at];
        rule.conditions.iter_mut().for_each(|one| one.see(run_ms));
        let conditions = rule.conditions;
        let drafts = (0..LABELS)
            .filter(|label| matches!(conditions[*label].finding, Finding::Holds | Finding::Unknown));
        let drafts = drafts.map(|label| (labels(at, label), draft(at, label))).collect();
        let mutant = self.mutant;
        let verdict = |labels: &LabelSet, _, _: &_| {
            let finding = conditions[labels.get("label").parse::<usize>().unwrap()].finding;
            Event::Seen(match (finding, mutant) {
                (Finding::Unknown, Some(Mutant::UnknownIsClear)) => Finding::Clear,
                (Finding::Unknown, Some(Mutant::UnknownHolds)) => Finding::Holds,
                _ => finding,
            })
        };
        let terms = rule.terms;
        let Some(process) = &mut self.process else { return Ok(()) };
        let now = process.now(now);
        process.active.apply_evaluation((&id, terms), drafts, &verdict, now);
        self.check_held(at, now)
    }

    /// Checks that conditions fire after their `for` duration.
    fn check_held(&self, at: usize, now: Moment) -> Result<(), String> {
        let Some(process) = &self.process else { return Ok(()) };
        let rule = &self.rules[at];
        for (label, one) in rule.conditions.iter().enumerate() {
            let held_ms = one.held_ms(self.run_ms).saturating_sub(one.lost_ms);
            let is_due = one.finding == Finding::Holds && !one.is_free && held_ms >= rule.terms.for_ms;
            let is_reported = |alert: &Arc<Alert>| {
                place(alert) == (at, label)
                    && matches!(alert.state, AlertState::Firing | AlertState::Acknowledged)
            };
            if is_due && !process.active.alerts().any(is_reported) {
                return Err(format!(
                    "rule {at}, label {label} has held for {held_ms} ms at {now:?}: {:?}",
                    rule.terms
                ));
            }
        }
        Ok(())
    }

    /// Advances writes and notifications.
    fn publish(&mut self) -> Result<(), String> {
        let (now, run_ms) = (self.now(), self.run_ms);
        let Some(mut process) = self.process.take() else { return Ok(()) };
        let moment = process.now(now);
        process.active.pass(moment);
        for one in process.active.journal.take_transitions() {
            self.check_reason(&one)?;
        }
        self.met.flapping += process.active.alerts().filter(|alert| alert.is_flapping).count() as u64;
        let (rng, met, is_calm) = (&mut self.rng, &mut self.met, self.is_calm);
        let mut fate = || if is_calm { (SimWriteResult::Written, 0) } else { met.fate(rng) };
        let news = process.publish(&mut self.disk, now, run_ms, &mut fate);
        self.process = Some(process);
        for (one, is_from_memory) in self.reader.read(&self.disk, &news)? {
            self.met.notified += 1;
            self.met.from_memory += u64::from(is_from_memory);
            let late_ms = now.wall.as_millis() - one.at.as_millis();
            let is_of_this_run = one.at.as_millis() >= self.started_ms.cast_signed();
            if is_of_this_run && late_ms > NOTIFIED_WITHIN_MS {
                return Err(format!("told {late_ms} ms late: {one:?}"));
            }
        }
        Ok(())
    }

    /// Checks that a transition was justified.
    fn check_reason(&self, one: &Transition) -> Result<(), String> {
        let (at, label) = place(&one.alert);
        let (rule, condition) = (&self.rules[at], &self.rules[at].conditions[label]);
        let is_right = match (one.change, one.alert.resolved) {
            (Change::Fired, _) => {
                let held_ms = condition.held_ms(self.run_ms);
                condition.finding == Finding::Holds && (condition.is_free || held_ms >= rule.terms.for_ms)
            }
            (Change::Resolved, Some((_, Ending::Recovered))) => condition.finding == Finding::Clear,
            (Change::Resolved, Some((_, Ending::RuleGone))) => at == 0 && rule.edits > 0,
            _ => true,
        };
        if is_right {
            Ok(())
        } else {
            Err(format!("without a reason: {one:?}, {condition:?}, {:?}", rule.terms))
        }
    }
}

fn labels(rule: usize, label: usize) -> LabelSet {
    LabelSet::new([("rule", rule.to_string()), ("label", label.to_string())])
}

fn draft(rule: usize, label: usize) -> AlertContent {
    AlertContent {
        labels: labels(rule, label),
        annotations: Vec::new(),
        severity: Severity::High,
        value: 1.0,
    }
}

fn place(alert: &Alert) -> (usize, usize) {
    let number = |name| alert.labels.get(name).parse().unwrap();
    (number("rule"), number("label"))
}
