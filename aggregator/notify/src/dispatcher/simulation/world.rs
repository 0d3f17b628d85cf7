//! The simulated world of one seed: alerts, users, receivers, a disk, and a process that crashes.

mod escalation_model;
mod invariants;
mod lifecycle;
mod takeover;

use super::Mutant;
use super::faults::{Disk, Flight, ReceiverBehaviour};
use super::oracle::{Firing, Oracle, firing};
use crate::dispatcher::Dispatcher;
use crate::mute::MuteInputs;
use crate::page::Kind;
use crate::routing::RoutingConfig;
use quorate_alerting::test_util::alert;
use quorate_alerting::{Alert, Change, Transition};
use quorate_common::model::alert::{AlertState, Severity};
use quorate_common::model::time::WallTime;
use quorate_common::rng::{Rng, SeededRng};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

const TERMS: &str = "
[[route]]
name = 'critical'
severity_min = 'critical'
receivers = ['a']
group_by = ['node']
reminders = ['18s', '30s']
escalation = 'e'
[[route]]
name = 'rest'
receivers = ['b', 'c']
group_by = ['alertname']
group_wait = '3s'
reminders = ['25s']
[[escalation]]
name = 'e'
[[escalation.step]]
after = '12s'
receivers = ['b']
[[escalation.step]]
after = '15s'
receivers = ['d']
[receiver.a]
fallback = 'b'
[receiver.b]
fallback = 'd'
[receiver.c]
fallback = 'd'
[receiver.d]
";
const ROUND_MS: i64 = 1_000;
const ROUNDS: i64 = 72;
const ALERTS: usize = 3;
/// How late the dispatcher may see a transition, because of a skipped read.
const LATE_MS: i64 = 5_000;

static OURS: LazyLock<Arc<RoutingConfig>> =
    LazyLock::new(|| Arc::new(RoutingConfig::from_config(&toml::from_str(TERMS).unwrap()).unwrap()));

/// Event counts.
#[derive(Debug, Default)]
pub(crate) struct SimulatedEvents(BTreeMap<&'static str, u64>);

impl SimulatedEvents {
    fn one(&mut self, what: &'static str) {
        *self.0.entry(what).or_default() += 1;
    }

    pub(crate) fn add(&mut self, other: &SimulatedEvents) {
        other.0.iter().for_each(|(what, count)| *self.0.entry(what).or_default() += count);
    }

    /// Whether every expected kind of event occurred.
    pub(crate) fn is_rough(&self) -> bool {
        let kinds = Kind::ALL.iter().filter(|kind| **kind != Kind::Test).map(|kind| kind.as_str());
        let mishaps = [
            "killed",
            "disk failed",
            "from memory",
            "instead of another",
            "possible duplicate",
            "rise",
            "taken over",
        ];
        kinds.chain(mishaps).all(|what| self.0.contains_key(what))
    }
}

/// The true state of one alert.
struct Truth {
    alert: Alert,
    /// When it entered this state, and its previous state.
    past: Vec<(i64, AlertState)>,
    /// Since when a notification has been due.
    due_from: Option<i64>,
    /// The expected escalation: steps taken, and since when the next has been pending.
    chain: Option<(usize, i64)>,
}

pub(crate) struct World {
    rng: SeededRng,
    mutant: Option<Mutant>,
    now: i64,
    /// No crashes or disk faults, so everything must be on time.
    is_steady: bool,
    disk: Disk,
    pager: Dispatcher,
    paused: Option<takeover::PausedLeader>,
    alerts: Vec<Truth>,
    log: Vec<Transition>,
    /// Uncommitted transitions.
    uncommitted: Vec<Transition>,
    /// The alert database is stalled until then.
    stuck_until: i64,
    silence: Option<(i64, i64)>,
    behaviours: BTreeMap<Arc<str>, ReceiverBehaviour>,
    flights: Vec<Flight>,
    oracle: Oracle,
    /// The firings whose resolution waited in the last round.
    resolving: BTreeSet<Firing>,
    /// Escalation steps taken: the time, by firing and step.
    steps: BTreeMap<(Firing, u32), i64>,
    /// Expected escalation steps.
    expected: BTreeMap<(Firing, u32), i64>,
    pub met: SimulatedEvents,
}

impl World {
    pub(crate) fn new(seed: u64, mutant: Option<Mutant>) -> World {
        let truth = |number: usize| {
            let id = format!("n{number}");
            let severity = first_severity(number);
            let alert = Alert { state: AlertState::Resolved, fired: None, severity, ..alert(&id) };
            Truth { alert, past: Vec::new(), due_from: None, chain: None }
        };
        let now = 1_000_000_000;
        World {
            rng: SeededRng::new(seed),
            mutant,
            now,
            is_steady: seed.is_multiple_of(4),
            disk: Disk::default(),
            pager: Dispatcher::new(Default::default(), OURS.clone(), at(now)),
            paused: None,
            alerts: (0..ALERTS).map(truth).collect(),
            log: Vec::new(),
            uncommitted: Vec::new(),
            stuck_until: 0,
            silence: None,
            behaviours: OURS.receivers.keys().map(|name| (name.clone(), ReceiverBehaviour::Good)).collect(),
            flights: Vec::new(),
            oracle: Oracle::default(),
            resolving: BTreeSet::new(),
            steps: BTreeMap::new(),
            expected: BTreeMap::new(),
            met: SimulatedEvents::default(),
        }
    }

    fn is(&self, mutant: Mutant) -> bool {
        self.mutant == Some(mutant)
    }

    fn chance(&mut self, one_in: u64) -> bool {
        self.rng.below(one_in) == 0
    }

    pub(crate) fn run(&mut self) -> Result<(), String> {
        for _ in 0..ROUNDS {
            self.live();
            self.trouble()?;
            self.round()?;
            self.wait_for_steps();
        }
        if self.is_steady {
            self.verify_steps()?;
        }
        self.rest()?;
        self.end_all();
        for round in 0..400 {
            self.round()?;
            let (incidents, outbox) = self.pager.parts();
            let is_over = incidents.cases.all().is_empty() && outbox.waiting().next().is_none();
            if round > 5 && is_over && self.disk.is_over(self.pager.seq()) {
                return self.oracle.verify();
            }
            self.now += if round > 20 { 600_000 } else { 0 };
        }
        let (incidents, outbox) = self.pager.parts();
        let pages: Vec<_> = outbox.waiting().collect();
        Err(format!("never settles: {:?} {pages:?}", incidents.cases.all()))
    }

    fn trouble(&mut self) -> Result<(), String> {
        if self.chance(10) {
            let at = usize::try_from(self.rng.below(4)).unwrap();
            let behaviour = ReceiverBehaviour::any(&mut self.rng);
            // The last fallback never fails permanently.
            let is_last = at == 3 && behaviour == ReceiverBehaviour::Refusing;
            self.behaviours
                .values_mut()
                .nth(at)
                .into_iter()
                .for_each(|old| *old = if is_last { ReceiverBehaviour::Good } else { behaviour });
        }
        if !self.is_steady && self.chance(30) {
            if self.chance(3) { self.take_over()? } else { self.kill()? }
        }
        self.resume_paused()
    }

    /// Loses all in-memory state. Pages in flight may still arrive.
    fn kill(&mut self) -> Result<(), String> {
        self.met.one("killed");
        for flight in std::mem::take(&mut self.flights) {
            self.oracle.doubt(&flight.page);
            if flight.arrives {
                self.oracle.see(&flight.page)?;
            }
        }
        if let Some((batch, _, is_written)) = self.disk.flight.take()
            && is_written
        {
            self.disk.write(&batch);
        }
        self.forget_uncommitted();
        self.pager = Dispatcher::new(self.disk.read(self.mutant), OURS.clone(), at(self.now));
        let noted = self.pager.parts().0.cases.all().values();
        self.oracle.doubt_unless(|receiver, reported| {
            noted
                .clone()
                .any(|case| firing(&case.alert) == Some(reported) && case.told.contains_key(receiver))
        });
        self.read();
        Ok(())
    }

    /// One iteration of the dispatcher's task.
    fn round(&mut self) -> Result<(), String> {
        self.now += ROUND_MS;
        self.number();
        self.land()?;
        self.listen();
        let now = if self.is(Mutant::SlowClock) { self.now - self.now % 100_000 * 3 / 10 } else { self.now };
        let quiet = MuteInputs { silences: self.silences(), ..MuteInputs::default() };
        self.pager.advance(&quiet, at(now));
        self.owe();
        self.watch()?;
        self.write();
        for (number, mut page) in self.pager.send(at(now)) {
            if self.is(Mutant::KeyOfAttempt) {
                page.key = format!("{}{}", page.key, self.now).into();
            }
            if self.is(Mutant::WrongReceiver) && page.kind == Kind::Resolved {
                page.receiver = "d".into();
            }
            self.check_stored(&page)?;
            if page.is_possible_duplicate {
                self.oracle.doubt(&page);
            }
            let behaviour = self.behaviours.get(&page.receiver).copied().unwrap_or_default();
            self.flights.push(behaviour.meet(number, page, self.now, &mut self.rng));
        }
        Ok(())
    }

    /// Commits transitions, after a delay.
    fn number(&mut self) {
        if !self.is_steady && self.chance(12) {
            self.stuck_until = self.now + i64::try_from(self.rng.below(12)).unwrap() * ROUND_MS;
        }
        if self.is_steady || self.stuck_until <= self.now {
            let late_ms = i64::from(self.is(Mutant::UncommittedForgotten));
            for transition in std::mem::take(&mut self.uncommitted) {
                let (seq, now) = (self.log.len() as u64 + 1, transition.at.as_millis() + late_ms);
                self.log.push(Transition { seq, at: at(now), ..transition });
            }
        }
    }

    fn listen(&mut self) {
        if !self.is_steady && self.chance(10) {
            return;
        }
        self.read();
        let late = |transition: &&Transition| self.now - transition.at.as_millis() >= 2_000;
        let uncommitted = self.uncommitted.iter().filter(late).filter(|one| self.is_passed_on(one));
        let uncommitted: Vec<Transition> = uncommitted.cloned().collect();
        if self.is(Mutant::MemoryKept) {
            let numbers = self.log.len() as u64 + 1..;
            let numbered = uncommitted.into_iter().zip(numbers).map(|(one, seq)| Transition { seq, ..one });
            return self.pager.process(&numbered.collect::<Vec<_>>());
        }
        self.pager.process_uncommitted(&uncommitted);
    }

    /// Reads committed transitions.
    fn read(&mut self) {
        let from = usize::try_from(self.pager.seq()).unwrap().min(self.log.len());
        let new = self.log[from..].iter().filter(|one| self.is_passed_on(one));
        let new: Vec<Transition> = new.cloned().collect();
        self.pager.process(&new);
    }

    fn is_passed_on(&self, transition: &Transition) -> bool {
        match transition.change {
            Change::Resolved => !self.is(Mutant::EndMissed),
            Change::Acknowledged => !self.is(Mutant::AckMissed),
            Change::Fired if transition.alert.fired != Some(transition.at) => !self.is(Mutant::RiseMissed),
            _ => true,
        }
    }

    fn write(&mut self) {
        if let Some((batch, until, is_written)) = self.disk.flight.take() {
            if until > self.now {
                self.disk.flight = Some((batch, until, is_written));
                return;
            }
            if is_written {
                self.disk.write(&batch);
            } else {
                self.met.one("disk failed");
            }
            // Sometimes a successful write is not confirmed.
            let is_wanted = self.is_steady || !self.chance(20);
            self.pager.settle(is_written && is_wanted || self.is(Mutant::WrittenTooEarly));
        }
        if let Some(batch) = self.pager.take() {
            let is_written = self.is_steady || !self.chance(6);
            let wait = if self.is_steady || !self.chance(8) { 0 } else { self.rng.below(6) };
            self.disk.flight = Some((batch, self.now + i64::try_from(wait).unwrap() * 1_000, is_written));
        }
    }

    /// Delivers pages and returns their responses.
    fn land(&mut self) -> Result<(), String> {
        let (landed, flying) =
            std::mem::take(&mut self.flights).into_iter().partition(|flight| flight.until <= self.now);
        self.flights = flying;
        let landed: Vec<Flight> = landed;
        for Flight { number, page, arrives, answer, .. } in landed {
            if arrives {
                self.met.one(page.kind.as_str());
                let marks = [
                    ("from memory", !page.is_durable),
                    ("instead of another", page.instead_of.is_some()),
                    ("possible duplicate", page.is_possible_duplicate),
                ];
                marks.into_iter().filter(|(_, is_so)| *is_so).for_each(|(what, _)| self.met.one(what));
                self.oracle.see(&page)?;
            }
            let mut answer = answer;
            match &mut answer {
                Err(refused) if refused.may_have_arrived => self.oracle.doubt(&page),
                Err(_) if self.is(Mutant::RefusalTaken) => answer = Ok(Default::default()),
                Ok(_) if self.is(Mutant::TakenRefused) && self.chance(4) => {
                    let failing = ReceiverBehaviour::Failing.meet(number, page, self.now, &mut self.rng);
                    answer = failing.answer;
                }
                _ => {}
            }
            self.pager.answer(number, answer, at(self.now));
        }
        Ok(())
    }
}

/// The severity at which an alert fires. Those that are not critical may become so.
fn first_severity(number: usize) -> Severity {
    if number < 2 { Severity::Critical } else { Severity::High }
}

fn at(ms: i64) -> WallTime {
    WallTime(ms * 1_000_000)
}
