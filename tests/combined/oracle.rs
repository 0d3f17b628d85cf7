//! Compares what the receiver got and what the API answered with what the injected events require.

mod tests;

use crate::conditions::{Condition, SLACK_S, conditions, extended};
use crate::run::{Membership, Notification, Record};
use crate::scenario::{JOB, Kind, NODES, Name, SERVICES, TEAMS, cluster_of, is_voter};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// An alert that changes four times within this time stays open until it has been stable for as long.
const FLAP_WINDOW_S: u32 = 300;
/// Flap damping may take this much longer to report a new failure of an alert that stayed open.
const REPEAT_S: u32 = 120;
/// A page without a probable cause may be followed by one reminder with it, within this time.
const FOLLOW_UP_S: u32 = 180;
/// An alert that outlasts its root by this time pages once more.
const SURVIVAL_S: u32 = 120;
/// A resolution waits at most this long for the other alerts of its outage.
const RESOLUTION_WAIT_S: u32 = 600;
/// A standby reports a missing leader after this time.
const NO_LEADER_S: u32 = 15;
const UPTIME_POINTS_MAX: f64 = 1.0;
/// The longest time for which the last stored status of a service counts.
const LAST_STATUS_S: usize = 20;

#[derive(Default)]
pub struct Verdict {
    /// The expectations that failed, each with the first time at which it did.
    violations: BTreeMap<String, u32>,
    /// The alerts that were due at some time, with their subjects.
    pub due: BTreeSet<(Name, Name)>,
    /// The bodies in which an alert had a reason to page. The others in them only show the rest of the group.
    justified: BTreeSet<usize>,
    /// The alerts in pages that they gave no reason for: the body, its time and the violation.
    unjustified: Vec<(usize, u32, String)>,
}

/// One condition, second by second. The durations leave out the time in which the aggregator cannot see it.
#[derive(Default)]
struct Tracker<'a> {
    failing_s: u32,
    healthy_s: u32,
    /// As `healthy_s`, without the time in which a restart may keep an alert open.
    recovered_s: u32,
    unmuted_s: u32,
    muted_s: u32,
    /// When each period of the condition ended.
    ends: Vec<u32>,
    /// When the receiver last learnt of a recovery.
    resolved: Option<u32>,
    /// The alert fired again soon after that.
    has_recurred: bool,
    /// The current failure was acknowledged, not only an earlier one.
    is_acknowledged: bool,
    /// Since the last page: it was muted, it may have recovered, and the aggregator must have seen it recover.
    was_muted: bool,
    may_have_recovered: bool,
    has_recovered: bool,
    /// The last resolution may have arrived after a later firing, so a reminder may correct it.
    has_late_resolution: bool,
    /// The open alert has paged for a second failure, so the next one may wait until the flapping ends.
    was_repeated: bool,
    /// The time and probable cause of a page, until its follow-up arrives.
    awaits_cause: Option<(u32, String)>,
    /// When it may page once more: for outlasting another alert of its incident, or after an unrecorded delivery.
    repeats: Vec<Range<u32>>,
    /// The last notification of each alert that the receiver takes to be firing.
    open: BTreeMap<&'a str, &'a Notification>,
}

pub fn check(record: &Record) -> Verdict {
    let (conditions, mut verdict) = (conditions(record), Verdict::default());
    conditions.iter().for_each(|condition| verdict.check_pages(record, condition));
    for it in record.notifications.iter().filter(|it| !conditions.iter().any(|one| one.matches(it))) {
        if !is_true_aftermath(record, it) {
            verdict.fail(it.at, format!("false page: {} {}", it.label("alertname"), it.subject()));
        } else if it.is_page() {
            verdict.justified.insert(it.body);
        }
    }
    for (body, at, text) in std::mem::take(&mut verdict.unjustified) {
        if !verdict.justified.contains(&body) {
            verdict.fail(at, text);
        }
    }
    verdict.check_outages(record);
    SERVICES.into_iter().chain([JOB]).for_each(|service| verdict.check_uptime(record, service));
    NODES.into_iter().for_each(|node| verdict.check_membership(record, node));
    verdict
}

/// Whether earlier kills explain an alert that may outlast the scenario.
fn is_true_aftermath(record: &Record, it: &Notification) -> bool {
    let mut earlier = record.events.iter().filter(|event| event.during.start <= it.at);
    match (it.label("alertname"), it.label("file")) {
        ("AggregatorCrashLooping", _) => {
            earlier.filter(|event| event.kind.is_crash() && event.kind != Kind::LeaderCutOff).count() >= 5
        }
        ("StateDamaged", "spool") => earlier.any(|death| {
            let Kind::NodeDead(node) = death.kind else { return false };
            let mut fills = record.events.iter().filter(|event| event.kind == Kind::AgentDiskFull(node));
            node == it.subject() && fills.any(|full| full.during.start <= death.during.start)
        }),
        _ => false,
    }
}

impl Condition {
    fn matches(&self, notification: &Notification) -> bool {
        self.subject == notification.subject() && self.alerts.contains(&notification.label("alertname"))
    }
}

impl Verdict {
    /// One line for each violation, in order of time.
    pub fn violations(&self) -> Vec<String> {
        let by_time: BTreeSet<_> = self.violations.iter().map(|(text, at)| (at, text)).collect();
        by_time.into_iter().map(|(at, text)| format!("{text}, at {at} s")).collect()
    }

    fn fail(&mut self, at: u32, text: String) {
        self.violations.entry(text).or_insert(at);
    }

    fn check_pages(&mut self, record: &Record, condition: &Condition) {
        let (muted, blind) = (condition.muted(record), extended(&record.downtime(), condition.restart_s));
        let stale = extended(&record.downtime(), condition.stale_s(record));
        let acknowledged = record.during(Kind::Acknowledge(condition.subject));
        let mut notifications = record.notifications.iter().filter(|it| condition.matches(it)).peekable();
        let mut tracker = Tracker { healthy_s: u32::MAX / 2, ..Tracker::default() };
        for (at, second) in (0..record.length_s).zip(0..) {
            tracker.advance(condition, at, muted[second], blind[second], stale[second]);
            tracker.is_acknowledged |= acknowledged[second];
            while let Some(notification) = notifications.next_if(|it| it.at <= at) {
                self.check_labels(record, condition, notification);
                self.check_reason(&mut tracker, notification);
                if let Err(what) = tracker.receive(record, condition, notification) {
                    self.fail(
                        at,
                        format!("{what}: {} {}", notification.label("alertname"), condition.subject),
                    );
                }
            }
            if !blind[second] && tracker.is_due(record, condition) {
                self.due.insert((condition.alerts[0], condition.subject));
                if let Err(what) = tracker.check_paged(record, condition) {
                    self.fail(at, format!("{what}: {} {}", condition.alerts.join(" or "), condition.subject));
                }
            }
            let is_over = at + 1 == record.length_s || tracker.recovered_s > tracker.resolve_s(condition);
            for open in tracker.open.values().filter(|open| is_over && !awaits_outage(record, open, at)) {
                self.fail(at, format!("unresolved page: {} {}", open.label("alertname"), condition.subject));
            }
        }
    }

    fn check_outages(&mut self, record: &Record) {
        for outage in record.events.iter().filter(|it| it.kind == Kind::NoLeader) {
            let within = outage.during.start..outage.during.start + NO_LEADER_S + SLACK_S;
            let is_report = |it: &Notification| it.label("alertname") == "MonitoringStopped" && it.is_page();
            if outage.during.end >= within.end
                && !record.notifications.iter().any(|it| is_report(it) && within.contains(&it.at))
            {
                self.fail(within.end, "missed page: MonitoringStopped".to_owned());
            }
        }
    }

    fn check_reason(&mut self, tracker: &mut Tracker<'_>, it: &Notification) {
        if !it.is_page() {
            return;
        }
        if let Err(what) = tracker.page(it) {
            self.unjustified.push((
                it.body,
                it.at,
                format!("{what}: {} {}", it.label("alertname"), it.subject()),
            ));
        } else {
            self.justified.insert(it.body);
        }
    }

    /// Routes, groups and silences need the same labels on every alert about a node.
    fn check_labels(&mut self, record: &Record, condition: &Condition, notification: &Notification) {
        let (node, at) = (condition.subject, notification.at);
        if !NODES.contains(&node) {
            return;
        }
        // An alert may keep the labels that it began with.
        let began = condition.possible.iter().position(|holds| *holds).unwrap_or_default() as u32;
        let teams = [team(record, node, began.saturating_sub(SLACK_S)), team(record, node, at)];
        for (name, allowed) in [("instance", [node; 2]), ("cluster", [cluster_of(node); 2]), ("team", teams)]
        {
            let (alert, value) = (notification.label("alertname"), notification.label(name));
            if !allowed.contains(&value) {
                self.fail(at, format!("wrong label: {alert} {node} has {name}={value:?}"));
            }
        }
    }

    fn check_uptime(&mut self, record: &Record, service: Name) {
        let down = record.when(|kind| match kind {
            Kind::JobFails(_) => service == JOB,
            kind => kind == Kind::ServiceDown(service),
        });
        let flaky = record.during(Kind::ServiceFlaky(service));
        let percent = |at: usize| {
            if down[at] {
                0.0
            } else if flaky[at] {
                50.0
            } else {
                100.0
            }
        };
        let (seconds, unwritten, after_crash) = observed(record);
        // What counts after a crash is the last status, not the truth. That of a flaky service is up or down.
        let last_status = |crash: usize| match flaky[crash - 1] {
            true => vec![0.0, 100.0],
            false => vec![percent(crash - 1)],
        };
        let unclear: Vec<f64> =
            unwritten.into_iter().map(percent).chain(after_crash.into_iter().flat_map(last_status)).collect();
        let mean = |more: &dyn Fn(f64) -> bool| {
            let unclear = unclear.iter().copied().filter(|percent| more(*percent));
            let all: Vec<f64> = seconds.iter().map(|at| percent(*at)).chain(unclear).collect();
            all.iter().sum::<f64>() / all.len() as f64
        };
        let truth = mean(&|_| false);
        let (least, most) = (mean(&|percent| percent < truth), mean(&|percent| percent > truth));
        let shown = record.answers.uptime.get(service);
        if !shown.is_some_and(|shown| (least - UPTIME_POINTS_MAX..=most + UPTIME_POINTS_MAX).contains(shown))
        {
            self.fail(
                record.length_s,
                format!("wrong uptime: {service} shows {shown:.1?} % for {truth:.1} %"),
            );
        }
    }

    fn check_membership(&mut self, record: &Record, node: Name) {
        let (cluster, team) = (cluster_of(node).to_owned(), team(record, node, record.length_s).to_owned());
        let shown = record.answers.nodes.get(node);
        if shown != Some(&Membership { cluster, is_voter: is_voter(node), team }) {
            self.fail(record.length_s, format!("wrong membership: {node} is {shown:?}"));
        }
    }
}

impl<'a> Tracker<'a> {
    fn advance(&mut self, condition: &Condition, at: u32, is_muted: bool, is_blind: bool, is_stale: bool) {
        let count = |seconds: u32, holds: bool| if holds { seconds + u32::from(!is_blind) } else { 0 };
        let second = at as usize;
        let holds = condition.holds.as_ref().unwrap_or(&condition.possible);
        if second > 0 && holds[second - 1] && !holds[second] {
            self.ends.push(at);
        }
        self.failing_s = count(self.failing_s, condition.failing[second]);
        self.healthy_s = count(self.healthy_s, !condition.possible[second]);
        self.recovered_s =
            if condition.possible[second] { 0 } else { self.recovered_s + u32::from(!is_stale) };
        self.unmuted_s = count(self.unmuted_s, !is_muted);
        self.muted_s = if is_muted { self.muted_s + 1 } else { 0 };
        self.is_acknowledged &= self.recovered_s <= condition.clear_s;
        self.was_muted |= is_muted;
        self.may_have_recovered |= !condition.failing[second];
        self.has_recovered |= self.recovered_s > condition.clear_s;
    }

    /// Records a page, and checks that this alert is a reason for it. No failure lasts until its first regular reminder.
    fn page(&mut self, it: &Notification) -> Result<(), Name> {
        let is_repeat = self.open.contains_key(&*it.id);
        let is_awaited = self
            .awaits_cause
            .as_ref()
            .is_some_and(|(paged, cause)| it.cause != *cause && it.at <= paged + FOLLOW_UP_S + SLACK_S);
        if it.kind == "firing" {
            self.awaits_cause = Some((it.at, it.cause.clone()));
        }
        match &*it.kind {
            _ if !is_repeat => {}
            "reminder" if self.has_late_resolution && !it.is_acknowledged => self.has_late_resolution = false,
            _ if self.muted_s > SLACK_S => return Err("repeated page while muted"),
            "reminder" if is_awaited && !it.cause.is_empty() && !it.is_acknowledged => {
                self.awaits_cause = None;
                return Ok(());
            }
            "reminder" if !self.was_muted || it.is_acknowledged => return Err("needless reminder"),
            "firing" if self.repeats.iter().any(|during| during.contains(&it.at)) => self.repeats.clear(),
            "firing" if !self.may_have_recovered => return Err("duplicate page"),
            _ => {}
        }
        // The reminder at the end of a mute does not replace the page for a new failure.
        if it.kind == "firing" {
            (self.may_have_recovered, self.has_recovered, self.was_repeated) = (false, false, is_repeat);
        }
        self.was_muted = false;
        Ok(())
    }

    fn receive(&mut self, record: &Record, condition: &Condition, it: &'a Notification) -> Result<(), Name> {
        if !it.is_firing {
            self.open.remove(&*it.id);
            self.resolved = Some(it.at);
            self.has_late_resolution = !self.open.is_empty() || self.failing_s > 0;
            let is_early = self.open.is_empty() && self.failing_s > condition.detect_s + SLACK_S;
            return if is_early { Err("resolved during the failure") } else { Ok(()) };
        }
        self.repeats.extend(survival(record, it));
        if !self.open.contains_key(&*it.id) {
            self.repeats.extend(redelivery(record, it));
        }
        if self.open.is_empty() {
            self.has_recurred = self.resolved.is_some_and(|at| it.at - at <= FLAP_WINDOW_S);
        }
        match self.open.insert(&it.id, it) {
            Some(_) => Ok(()),
            None if self.healthy_s > condition.clear_s + record.setup.group_wait_s() + SLACK_S => {
                Err("false page")
            }
            None if self.muted_s > SLACK_S => Err("page while muted"),
            None => Ok(()),
        }
    }

    fn is_due(&self, record: &Record, condition: &Condition) -> bool {
        let wait_s = record.setup.group_wait_s() + SLACK_S;
        self.failing_s > condition.detect_s + wait_s && self.unmuted_s > wait_s
    }

    fn check_paged(&self, record: &Record, condition: &Condition) -> Result<(), Name> {
        let is_attended = self.is_acknowledged || self.open.values().any(|it| !it.is_acknowledged);
        let repeat_s = condition.detect_s + record.setup.group_wait_s() + SLACK_S + REPEAT_S;
        let flapping_s = if self.was_repeated { FLAP_WINDOW_S } else { 0 };
        match () {
            () if self.open.is_empty() => Err("missed page"),
            () if !is_attended && self.failing_s > repeat_s => Err("missed page after an acknowledgement"),
            () if self.has_recovered && !self.is_acknowledged && self.failing_s > repeat_s + flapping_s => {
                Err("missed page after a flap")
            }
            () => Ok(()),
        }
    }

    /// The time within which a recovery must be notified.
    fn resolve_s(&self, condition: &Condition) -> u32 {
        let may_flap =
            self.ends.windows(2).any(|ends| ends[1] - ends[0] <= FLAP_WINDOW_S + condition.clear_s);
        condition.clear_s + SLACK_S + if may_flap || self.has_recurred { FLAP_WINDOW_S } else { 0 }
    }
}

/// Whether an alert's resolution is still to come in time, together with that of another rule's alert.
fn awaits_outage(record: &Record, open: &Notification, at: u32) -> bool {
    let ends = || {
        record
            .notifications
            .iter()
            .filter(|it| !it.is_firing && (at..at + RESOLUTION_WAIT_S).contains(&it.at))
    };
    let Some(own) = ends().find(|it| it.id == open.id) else { return false };
    ends().any(|other| other.body == own.body && other.label("alertname") != own.label("alertname"))
}

/// When an open alert may page again, if its body resolves an alert that can be its root.
fn survival(record: &Record, it: &Notification) -> Option<Range<u32>> {
    let mut ended = record.notifications.iter().filter(|other| other.body == it.body && !other.is_firing);
    ended.find(|other| ["alertname", "service"].iter().any(|name| other.label(name) != it.label(name)))?;
    let down = record.downtime();
    let end = (it.at..record.length_s).filter(|at| !down[*at as usize]).nth((SURVIVAL_S + SLACK_S) as usize);
    Some(it.at + SURVIVAL_S - SLACK_S..end.unwrap_or(record.length_s))
}

/// When the next leader may repeat a page, if the one that sent it had lost the database and could not record that.
fn redelivery(record: &Record, it: &Notification) -> Option<Range<u32>> {
    let mut cuts = record.events.iter().filter(|event| event.kind == Kind::LeaderCutOff);
    // The end of an event is rounded down, and the time of a notification up.
    let cut = cuts.find(|event| (event.during.start..=event.during.end + 1).contains(&it.at))?;
    Some(it.at..cut.during.end + record.setup.group_wait_s() + SLACK_S)
}

/// The value of a node's label `team`.
fn team(record: &Record, node: Name, at: u32) -> Name {
    TEAMS
        [usize::from(record.events.iter().any(|it| it.kind == Kind::EditNode(node) && it.during.start <= at))]
}

/// The seconds that the last leader has in its history, and two kinds that it may or may not count. A process that ends on
/// a full disk leaves no record of the seconds since the disk filled. A crash leaves none of its time, which the third list
/// has once for each second that may count after it. Without an export, each host of a pair has only its own terms.
fn observed(record: &Record) -> (Vec<usize>, Vec<usize>, Vec<usize>) {
    let down = record.downtime();
    let failovers = record.events.iter().filter(|it| it.kind.is_downtime());
    let is_own = |at: usize| {
        !record.setup.is_pair || failovers.clone().filter(|it| it.during.start as usize > at).count() % 2 == 0
    };
    let is_observed = |at: usize| !down[at] && is_own(at);
    let crashes = failovers.clone().filter(|it| it.kind.is_crash());
    let crashes = crashes.map(|it| it.during.start as usize).filter(|at| is_observed(at - 1));
    let after_crash = crashes
        .flat_map(|crash| (crash..crash + LAST_STATUS_S).filter(|at| !is_observed(*at)).map(move |_| crash));
    let is_unwritten = |at: &usize| {
        let mut full = record.events.iter().filter(|it| it.kind == Kind::AggregatorDiskFull);
        let full = full.find(|it| it.during.contains(&(*at as u32)));
        full.is_some_and(|it| down[*at..it.during.end as usize].contains(&true))
    };
    let (unwritten, seconds): (Vec<usize>, _) =
        (0..down.len()).filter(|at| is_observed(*at)).partition(is_unwritten);
    (seconds, unwritten, after_crash.collect())
}
