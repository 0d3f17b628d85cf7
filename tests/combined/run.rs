//! Injects a scenario's events through a driver, and records what happened and what a user could see.

use crate::scenario::{Event, Kind, Name, Scenario, Setup};
use quorate_tests::sink::{Received, Sink};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

/// An action that is still refused after this many attempts, one a second, ends the run.
const ATTEMPTS_MAX: u32 = 30;

/// A running deployment, with all nodes up and all checks defined.
pub trait Driver {
    /// The seconds since the start.
    fn now(&self) -> u32;
    /// Lets the next second begin.
    async fn advance(&mut self);
    /// Begins or ends an event. After an error it is called again in the next second.
    async fn apply(&mut self, kind: Kind, is_on: bool) -> Result<(), String>;
    async fn acknowledge(&mut self, alert_id: &str) -> Result<(), String>;
    async fn answers(&mut self) -> Answers;
}

/// What the API answers at the end.
#[derive(Clone, Debug, Default)]
pub struct Answers {
    /// In percent, by service.
    pub uptime: BTreeMap<String, f64>,
    /// By name.
    pub nodes: BTreeMap<String, Membership>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    pub cluster: String,
    pub is_voter: bool,
    pub team: String,
}

/// One alert in a webhook body.
#[derive(Clone, Debug)]
pub struct Notification {
    pub at: u32,
    pub id: String,
    pub labels: BTreeMap<String, String>,
    pub is_firing: bool,
    pub is_acknowledged: bool,
    pub cause: String,
    /// The number of its body, which also lists the other open alerts of the group.
    pub body: usize,
    /// The `kind` of that body.
    pub kind: String,
}

/// The oracle's only input.
#[derive(Clone)]
pub struct Record {
    pub seed: u64,
    pub setup: Setup,
    pub length_s: u32,
    /// The events, with the times at which they were really injected.
    pub events: Vec<Event>,
    pub notifications: Vec<Notification>,
    pub answers: Answers,
}

struct Injection {
    planned: Event,
    began: Option<u32>,
    is_over: bool,
    attempts: u32,
}

pub async fn run(scenario: Scenario, driver: &mut impl Driver, receiver: &Sink) -> Record {
    let Scenario { seed, setup, length_s, events } = scenario;
    let injection = |planned| Injection { planned, began: None, is_over: false, attempts: 0 };
    let mut injections: Vec<Injection> = events.into_iter().map(injection).collect();
    let (events, notifications, answers) = Default::default();
    let mut record = Record { seed, setup, length_s, events, notifications, answers };
    let mut bodies = 0;
    while driver.now() < length_s {
        for at in 0..injections.len() {
            if injections[at].is_due(driver.now()) && !is_blocked(&injections[at], &injections, driver.now())
            {
                injections[at].step(driver, &mut record).await;
            }
        }
        driver.advance().await;
        for body in &receiver.received()[bodies..] {
            record.notifications.extend(parse(body, bodies, driver.now().min(length_s - 1)));
            bodies += 1;
        }
    }
    record.events.sort_by_key(|event| event.during.start);
    record.answers = driver.answers().await;
    record
}

/// Whether a user or job would have to wait: the API needs a running aggregator, and changes need its database.
fn is_blocked(injection: &Injection, all: &[Injection], now: u32) -> bool {
    let active = || all.iter().filter(|it| it.began.is_some() && !it.is_over).map(|it| it.planned.kind);
    let is_down = active().any(|kind| kind.is_downtime() || kind.needs_postgres());
    match injection.planned.kind {
        Kind::NodeDead(node) => all.iter().any(|it| it.planned.kind == Kind::Replace(node) && it.is_due(now)),
        // An aggregator does not start with an invalid file.
        kind if kind.is_downtime() => {
            injection.began.is_none() && (is_down || active().any(|kind| kind == Kind::BadReload))
        }
        Kind::DatabaseDown { .. } => injection.began.is_none() && is_down,
        Kind::JobFails(_) | Kind::BadReload | Kind::Acknowledge(_) => is_down,
        Kind::Silence(..)
        | Kind::Maintenance(_)
        | Kind::EditCheck(_)
        | Kind::EditNode(_)
        | Kind::SetThreshold(_)
        | Kind::DeadReceiver
        | Kind::Replace(_) => is_down || active().any(|kind| kind == Kind::AggregatorDiskFull),
        _ => false,
    }
}

impl Injection {
    fn is_due(&self, now: u32) -> bool {
        let Event { kind, during } = &self.planned;
        let at = match self.began {
            None => during.start,
            // These wait for each other, and need their whole length to have an effect.
            Some(began) if kind.needs_postgres() => began + during.len() as u32,
            Some(_) => during.end,
        };
        !self.is_over && now >= at
    }

    async fn step(&mut self, driver: &mut impl Driver, record: &mut Record) {
        let (kind, before) = (self.planned.kind, driver.now());
        let outcome = match kind {
            Kind::Acknowledge(_) if before >= self.planned.during.end => return self.is_over = true,
            Kind::Acknowledge(subject) => match record.unacknowledged(subject) {
                Some(id) => driver.acknowledge(id).await,
                None => return,
            },
            _ => driver.apply(kind, self.began.is_none()).await,
        };
        if let Err(error) = outcome {
            self.attempts += 1;
            return assert!(self.attempts < ATTEMPTS_MAX, "{kind:?} fails at {before} s: {error}\n{record}");
        }
        self.is_over = self.began.is_some() || kind.is_instant();
        let began = *self.began.get_or_insert(before);
        if self.is_over {
            record.events.push(Event { kind, during: began..driver.now().max(began + 1) });
        }
    }
}

impl Record {
    /// The ID of the alert about `subject` that the receiver learnt of last, if it still needs attention.
    fn unacknowledged(&self, subject: Name) -> Option<&str> {
        // `StateDamaged` stays from an earlier failure.
        let last = self
            .notifications
            .iter()
            .rfind(|it| it.subject() == subject && it.label("alertname") != "StateDamaged")?;
        (last.is_firing && !last.is_acknowledged).then_some(&last.id)
    }
}

impl Notification {
    pub fn label(&self, name: &str) -> &str {
        self.labels.get(name).map_or("", String::as_str)
    }

    /// Whether its body calls for attention.
    pub fn is_page(&self) -> bool {
        self.is_firing && ["firing", "reminder"].contains(&&*self.kind)
    }

    /// The service, node or cluster that the alert is about; empty for the aggregator.
    pub fn subject(&self) -> &str {
        let values = ["service", "node", "cluster"].map(|name| self.label(name));
        values.into_iter().find(|value| !value.is_empty()).unwrap_or_default()
    }
}

fn parse(body: &Received, number: usize, at: u32) -> Vec<Notification> {
    let body = body.json();
    let notification = |alert: &Value| Notification {
        at,
        id: alert["fingerprint"].as_str().unwrap().to_owned(),
        labels: serde_json::from_value(alert["labels"].clone()).unwrap(),
        is_firing: alert["status"] == "firing",
        is_acknowledged: alert.get("acknowledgedBy").is_some(),
        cause: alert["annotations"]["probable_cause"].as_str().unwrap_or_default().to_owned(),
        body: number,
        kind: body["kind"].as_str().unwrap().to_owned(),
    };
    body["alerts"].as_array().unwrap().iter().map(notification).collect()
}

/// The events, and the notifications that changed something or paged, in order of time.
impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let event = |it: &Event| (it.during.start, format!("{:?} until {}", it.kind, it.during.end));
        let mut lines: Vec<(u32, String)> = self.events.iter().map(event).collect();
        let mut states = BTreeMap::new();
        for it in &self.notifications {
            let state = match (it.is_firing, it.is_acknowledged) {
                (false, _) => "resolved",
                (true, true) => "acknowledged",
                (true, false) => "firing",
            };
            let is_change = states.insert(&it.id, state) != Some(state);
            if is_change || it.is_page() {
                let what = if is_change { state.to_owned() } else { format!("again ({})", it.kind) };
                lines.push((it.at, format!("    -> {what} {} {}", it.label("alertname"), it.subject())));
            }
        }
        lines.sort_by_key(|(at, _)| *at);
        writeln!(f, "seed {}: {:?}", self.seed, self.setup)?;
        lines.iter().try_for_each(|(at, line)| writeln!(f, "{at:6} {line}"))
    }
}
