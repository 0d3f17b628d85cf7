//! The problems of services that are due for an alert. Pure.
//!
//! ```text
//!   (none) ── holds ─► pending ── for its delay, and the host wait ─► open ── clear, or its check is gone ─► (none)
//! ```
//!
//! Failures that keep ending while they are pending open a `degraded` problem, which must stay clear for a while to close.
//!
//! Only evidence closes a problem. Open problems are stored, so a restart, a reload or a lost agent resolves nothing.

use crate::after;
use crate::finding::{Finding, Host, Instance, InstanceKey, Kind};
use crate::host_wait::{Neighbours, Stage, WAIT_MAX, is_in_doubt};
use crate::hosts::Hosts;
use crate::intermittent::Failures;
use crate::removal::Removals;
use crate::series::INFO_LABELS;
use crate::service::Origin;
use quorate_common::model::cluster::{NodeVerdict, Snapshot};
use quorate_common::model::node::Liveness;
use quorate_common::model::time::WallTime;
use quorate_probe::State;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

/// Each new reason is a new series, so it changes at most this often.
const REASON_EVERY: Duration = Duration::from_secs(60);
/// Beyond the check's timeout, how long a restarted agent may take to report again.
const RETURN_SLACK_S: u64 = 10;
/// Time for a recovery to pass through evaluation and the rule.
const RECHECK_SLACK_S: u64 = 5;
/// Failing agents remembered per problem.
const REPORTERS_MAX: usize = 16;

type Key = (InstanceKey, Kind);
type Instances<'a> = BTreeMap<InstanceKey, Instance<'a>>;

/// An open problem, as it is stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Problem {
    pub severity: String,
    pub labels: BTreeMap<String, String>,
    /// The labels of its node when it opened. Following an edit would resolve the alert and raise another.
    pub node_labels: BTreeMap<String, String>,
    pub reason: String,
    /// The `reason` of the latest reports, if the service is down.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason_code: String,
    pub node: String,
    pub cluster: String,
    /// `unreachable` or `mass_loss` if an outage of the node would explain it; otherwise empty.
    pub cause: String,
    /// How long the check can take to confirm that the service is still down.
    pub recheck_seconds: u64,
    /// Counts the edits of the check's labels that its series lacks, so that they too replace the alert.
    pub edits: u32,
    /// If the service fails intermittently, how long it must pass to have recovered; otherwise 0.
    pub quiet_seconds: u64,
    /// The restarts that agents have attempted, as text.
    pub restarts: String,
    reason_since: WallTime,
    /// The agents whose own checks found it, and how long they may stay without a report.
    reporters: Vec<String>,
    return_seconds: u64,
    /// Its resolution waits for the other services on its host.
    is_grouped: bool,
}

/// All pending and open problems.
#[derive(Debug, Default)]
pub(crate) struct Problems {
    pub open: BTreeMap<Key, Problem>,
    /// The ones that ended with their check.
    pub removals: Removals,
    /// Since when each holds.
    pending: BTreeMap<Key, WallTime>,
    /// Since when an open one has seemed to be over.
    ending: BTreeMap<Key, WallTime>,
    /// The recent failures that opened no problem.
    failures: BTreeMap<InstanceKey, Failures>,
}

/// What one update reads.
pub(crate) struct ProblemContext<'a, 'b> {
    pub instances: &'b Instances<'a>,
    pub hosts: &'b Hosts<'a>,
    pub snapshot: &'a Snapshot,
    pub now: WallTime,
}

impl Problems {
    /// Continues with the open problems of the previous run.
    pub(crate) fn restore(open: BTreeMap<Key, Problem>) -> Problems {
        Problems { open, ..Problems::default() }
    }

    /// Leaves a pause of the aggregator out of every wait, because nothing was observed during it.
    pub(crate) fn postpone(&mut self, pause: Duration) {
        for since in self.pending.values_mut().chain(self.ending.values_mut()) {
            *since = after(*since, pause);
        }
    }

    pub(crate) fn update<'a>(&mut self, context: &ProblemContext<'a, '_>) {
        let was_pending = std::mem::take(&mut self.pending);
        let mut due = Vec::new();
        self.failures.retain(|name, it| it.is_current(context.now) && context.instances.contains_key(name));
        self.follow_edits(context);

        for (name, instance) in context.instances {
            for kind in Kind::ALL {
                let Finding::Holds(reason) = instance.finding(*kind, context.now) else { continue };
                let key = (name.clone(), *kind);
                if let Some(problem) = self.open.get_mut(&key) {
                    problem.refresh(instance, *kind, reason, context);
                    continue;
                }

                let since = was_pending.get(&key).copied().unwrap_or(context.now);
                self.pending.insert(key.clone(), since);

                if after(since, instance.wait(*kind)) <= context.now {
                    due.push((key, instance, since, reason));
                } else if matches!(kind, Kind::Down | Kind::Degraded) {
                    if !was_pending.contains_key(&key) {
                        self.count_failure(name, instance, *kind, &reason, context);
                    } else if let Some(failures) = self.failures.get_mut(name) {
                        failures.extend(*kind, context.now);
                    }
                }
            }
        }

        let over = self.over(context);
        if due.is_empty() && over.is_empty() {
            return;
        }

        let neighbours = Neighbours::new(context.instances, |name| self.stage(name));
        let held = |(key, instance, since, _): &(Key, &Instance<'a>, WallTime, String)| {
            let deadline = after(after(*since, instance.delay(key.1)), WAIT_MAX);
            let is_node_in_doubt =
                || instance.node(context.hosts).is_some_and(|node| is_in_doubt(node, *since));
            context.now < deadline
                && (neighbours.delays_alert(instance, *since, deadline, context.now) || is_node_in_doubt())
        };

        let is_grouped = |key: &Key, instance: &Instance<'_>| key.1 == Kind::Down && instance.is_silent();
        let due = release(due, |(key, instance, ..)| (is_grouped(key, instance), host(instance)), held);
        let instance = |key: &Key| context.instances.get(&key.0);
        let group = |(key, _): &(Key, WallTime)| {
            (self.open.get(key).is_some_and(|problem| problem.is_grouped), instance(key).and_then(host))
        };
        let over = release(over, group, |(key, since)| {
            let is_delayed = |instance| neighbours.delays_resolution(instance, *since);
            context.now < after(*since, WAIT_MAX) && instance(key).is_some_and(is_delayed)
        });
        self.removals.expire(context.now);

        for (key, _) in over {
            self.open.remove(&key);
            self.ending.remove(&key);
            self.removals.forget(&key);
            if !context.instances.contains_key(&key.0) {
                let first = InstanceKey { instance: String::new(), location: String::new(), ..key.0.clone() };
                let others = context.instances.range(first..).map(|(other, _)| other);
                let mut others = others.take_while(|other| other.service == key.0.service);
                let is_replaced = others.any(|other| other.location == key.0.location);
                self.removals.record(key, is_replaced, context.now);
            }
        }

        for (key, instance, _, reason) in due {
            self.pending.remove(&key);
            self.removals.forget(&key);
            if matches!(key.1, Kind::Down | Kind::Degraded) {
                self.failures.remove(&key.0);
            }
            self.open.insert(key.clone(), Problem::new((instance, key.1), reason, context));
        }
    }

    /// The reason of a service's open problem with intermittent failures.
    pub(crate) fn intermittent(&self, service: &str) -> Option<&str> {
        let first =
            InstanceKey { service: service.to_owned(), instance: String::new(), location: String::new() };
        let later = self.open.range((first, Kind::ALL[0])..);
        let mut own = later.take_while(|((key, _), _)| key.service == service).map(|(_, problem)| problem);
        own.find(|problem| problem.quiet_seconds > 0).map(|problem| &*problem.reason)
    }

    /// Applies edits of checks to their open problems, whether or not those hold at the moment.
    fn follow_edits(&mut self, context: &ProblemContext<'_, '_>) {
        for (key, problem) in &mut self.open {
            if context.instances.get(&key.0).is_some_and(|it| problem.follow_edit((it, key.1), context)) {
                self.removals.record(key.clone(), true, context.now);
            }
        }
    }

    /// Counts a failure that has just begun, and opens a problem if such failures have lasted.
    fn count_failure<'a>(
        &mut self,
        name: &InstanceKey,
        instance: &Instance<'a>,
        kind: Kind,
        reason: &str,
        context: &ProblemContext<'a, '_>,
    ) {
        let key = (name.clone(), Kind::Degraded);
        let before = self.failures.remove(name);

        if self.open.contains_key(&key) {
            return;
        }

        let failures = Failures::record(before, kind, instance.settings.interval.duration(), context.now);
        if !failures.has_lasted(instance.delay(Kind::Degraded)) {
            self.failures.insert(name.clone(), failures);
            return;
        }

        let reason = format!("it has failed intermittently since {}: {reason}", failures.first);
        let problem = Problem::new((instance, Kind::Degraded), reason, context);
        self.removals.forget(&key);
        self.open.insert(key, Problem { quiet_seconds: failures.quiet().as_secs(), ..problem });
    }

    /// The open problems that are over, and since when.
    fn over(&mut self, context: &ProblemContext<'_, '_>) -> Vec<(Key, WallTime)> {
        let was_ending = std::mem::take(&mut self.ending);
        let mut over = Vec::new();
        for (key, problem) in &self.open {
            let instance = context.instances.get(&key.0);
            if instance.is_some_and(|instance| instance.finding(key.1, context.now) != Finding::Clear) {
                continue;
            }

            // After a restart of either side, an agent's own check is unknown until its next report.
            let reports =
                |name: &str| instance.is_some_and(|it| it.locations.iter().any(|at| at.name() == name));

            let missing = problem.reporters.iter().filter(|name| !reports(name));
            let missing: Vec<&NodeVerdict> = missing
                .filter_map(|name| context.snapshot.node(name))
                .filter(|node| !node.is_departed())
                .collect();

            let is_away = |node: &&NodeVerdict| {
                node.is_awaited() || (instance.is_none() && node.liveness != Liveness::Up)
            };
            if missing.iter().any(is_away) {
                continue;
            }

            let since = was_ending.get(key).copied().unwrap_or(context.now);
            self.ending.insert(key.clone(), since);

            let quiet_seconds = if instance.is_some() { problem.quiet_seconds } else { 0 };
            let return_seconds = if missing.is_empty() { 0 } else { problem.return_seconds };
            if after(since, Duration::from_secs(quiet_seconds.max(return_seconds))) <= context.now {
                over.push((key.clone(), since));
            }
        }
        over
    }

    fn stage(&self, name: &InstanceKey) -> Stage {
        let key = (name.clone(), Kind::Down);
        let pending = self.pending.get(&key).map_or(Stage::Absent, |since| Stage::Pending(*since));
        if self.open.contains_key(&key) { Stage::Open } else { pending }
    }
}

fn host<'a>(instance: &Instance<'a>) -> Option<Host<'a>> {
    instance.target().map(|(host, _)| host)
}

/// The items that need not wait. `group` says whether an item may wait, and on which host; once one item of a host
/// stops waiting, all do.
fn release<'a, T>(
    items: Vec<T>,
    group: impl Fn(&T) -> (bool, Option<Host<'a>>),
    is_held: impl Fn(&T) -> bool,
) -> Vec<T> {
    let mut released = HashSet::new();
    let mut items_with_host = Vec::new();
    for item in items {
        let (may_wait, host) = group(&item);
        let is_held = may_wait && !host.is_some_and(|host| released.contains(&host)) && is_held(&item);
        if may_wait && !is_held {
            released.extend(host);
        }
        items_with_host.push((item, host, is_held));
    }

    let is_free =
        |host: Option<Host<'a>>, is_held: bool| !is_held || host.is_some_and(|it| released.contains(&it));
    items_with_host
        .into_iter()
        .filter(|(_, host, is_held)| is_free(*host, *is_held))
        .map(|(item, ..)| item)
        .collect()
}

impl Problem {
    fn new<'a>(
        (instance, kind): (&Instance<'a>, Kind),
        reason: String,
        context: &ProblemContext<'a, '_>,
    ) -> Problem {
        let member = instance.node(context.hosts).map(|node| &node.member);
        let labels = member.into_iter().flat_map(|member| {
            member.labels().iter().chain(member.zone.as_deref().map(|zone| ("zone", zone)))
        });
        let mut problem = Problem {
            node_labels: labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            severity: instance.severity(kind).as_str().to_owned(),
            labels: instance.settings.labels.clone(),
            reason: reason.clone(),
            reason_since: context.now,
            is_grouped: kind == Kind::Down && instance.is_silent(),
            ..Problem::default()
        };
        problem.refresh(instance, kind, reason, context);
        problem
    }

    /// Starts anew if the check names another node or cluster. Returns whether an edit of its labels or severity
    /// replaces the alert.
    fn follow_edit<'a>(&mut self, found: (&Instance<'a>, Kind), context: &ProblemContext<'a, '_>) -> bool {
        let (instance, kind) = found;
        let labels = &instance.settings.labels;
        let is_edited = *labels != self.labels || instance.severity(kind).as_str() != self.severity;
        if INFO_LABELS.iter().any(|name| labels.get(*name) != self.labels.get(*name)) {
            let edits = self.edits.saturating_add(1);
            let quiet_seconds = self.quiet_seconds;
            let reason = match instance.finding(kind, context.now) {
                Finding::Holds(reason) if quiet_seconds == 0 => reason,
                _ => std::mem::take(&mut self.reason),
            };
            let reporters = std::mem::take(&mut self.reporters);
            *self = Problem { edits, quiet_seconds, reporters, ..Problem::new(found, reason, context) };
        } else if is_edited {
            self.labels.clone_from(labels);
            self.severity = instance.severity(kind).as_str().to_owned();
        }
        is_edited
    }

    /// Updates a problem that still holds.
    fn refresh<'a>(
        &mut self,
        instance: &Instance<'a>,
        kind: Kind,
        reason: String,
        context: &ProblemContext<'a, '_>,
    ) {
        let words = |text: &str| text.chars().filter(|c| !c.is_ascii_digit()).collect::<String>();
        let is_due = self.quiet_seconds == 0 && after(self.reason_since, REASON_EVERY) <= context.now;
        if is_due && words(&reason) != words(&self.reason) {
            self.reason = reason;
            self.reason_since = context.now;
        }

        if kind == Kind::Down {
            instance.reason_code().clone_into(&mut self.reason_code);
        }

        // A restarted agent has forgotten its attempts, which still belong to the failure.
        if let Some(restarts) = Some(instance.restarts()).filter(|text| !text.is_empty()) {
            self.restarts = restarts;
        }

        let settings = instance.settings;

        // Only an address can show that the service has left its node. That of a node that is down is not known after a
        // restart.
        let may_be_host = |node: &&NodeVerdict| node.liveness != Liveness::Up || instance.lacks_address();
        let known = || context.snapshot.node(&self.node).filter(may_be_host);
        let node = instance.node(context.hosts).or_else(known);
        let label = |name: &str| settings.labels.get(name).map(String::as_str);
        self.node =
            node.map(|node| node.member.name.as_str()).or(label("node")).unwrap_or_default().to_owned();

        let cluster = settings.cluster.as_deref().or(label("cluster"));
        self.cluster = cluster.or(node.map(|node| &*node.member.cluster)).unwrap_or_default().to_owned();
        let is_remote = kind == Kind::Down && instance.is_silent() && instance.own_node().is_none();

        // A notification about a dead agent says that the host is alive.
        let explaining = node.filter(|node| is_remote && node.liveness_detail() != Liveness::AgentDead);
        let cause = explaining.map(|node| if node.is_folded { "mass_loss" } else { "unreachable" });
        self.cause = cause.unwrap_or_default().to_owned();

        // Its notification may be waiting for the recheck, which a late resolution would miss.
        self.is_grouped &=
            explaining.is_none_or(|it| it.liveness == Liveness::Up && it.member.maintenance.is_none());
        let recheck = instance.period().saturating_add(instance.delay(kind));
        self.recheck_seconds = recheck.as_secs().saturating_add(RECHECK_SLACK_S);

        let is_reporter =
            |state| instance.origin == Origin::Agent && (kind != Kind::Down || state == Some(State::Down));
        let reporters = instance.locations.iter().filter(|location| is_reporter(location.state()));
        self.reporters = reporters.take(REPORTERS_MAX).map(|location| location.name().to_owned()).collect();
        self.return_seconds = settings.timeout.duration().as_secs().saturating_add(RETURN_SLACK_S);
    }
}
