//! Decides which requests are due: only what the view shows, one per slot, and only the new part of a history.

use super::metric::{self, COLUMNS, STEP, WINDOW};
use super::past;
use super::request::{Call, Request, Scope, Slot};
use super::state::{State, View};
use crate::quantity::age;
use quorate_common::model::time::BootTime;
use std::time::Duration;

/// Well below the aggregator's default limit of concurrent calls per caller.
const PENDING_MAX: usize = 16;
/// A tick that is this much early still counts, or jitter would skip every other refresh.
const SLACK: Duration = Duration::from_millis(50);
const SLOW: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_secs(5);
const CAUSE_RETRY: Duration = Duration::from_secs(15);
/// The dashboard queries this many nodes on each side of the current one, more than its tree can show.
const TREE_REACH: usize = 60;
/// The number of alerts fetched as history when live, and to reconstruct a past moment.
const ALERTS_LIVE: u32 = 200;
const ALERTS_PAST: u32 = 2000;

/// The last request of a slot.
#[derive(Debug)]
pub(crate) struct Sent {
    pub scope: Scope,
    pub is_pending: bool,
    pub error: Option<String>,
    /// When it was sent; later for a slow query, see [`Sent::finish`].
    at: BootTime,
}

impl Sent {
    /// Records the response. A slow query over many nodes is followed by a pause, so that top does not keep an
    /// overloaded aggregator busy.
    pub(crate) fn finish(&mut self, slot: Slot, error: Option<String>, now: BootTime) {
        self.is_pending = false;
        self.error = error;
        let took = now.since(self.at);
        if matches!(slot, Slot::Columns(_)) && took >= SLOW {
            self.at = BootTime(now.0.saturating_add(took.as_nanos() as u64));
        }
    }
}

impl State {
    /// Returns the requests to send, and records them as sent.
    pub(crate) fn due_requests(&mut self) -> Vec<Request> {
        let mut requests = Vec::new();
        for slot in self.wanted() {
            let Some(scope) = self.scope(slot).filter(|scope| self.is_due(slot, scope)) else { continue };
            let Some(call) = self.call(slot, &scope.subject) else { continue };
            let error = self.sent.remove(&slot).filter(|old| old.scope == scope).and_then(|old| old.error);
            self.sent.insert(slot, Sent { scope: scope.clone(), is_pending: true, error, at: self.now.boot });
            requests.push(Request { slot, scope, call });
        }
        requests
    }

    /// What a slot is about at the moment; `None` if there is nothing to ask for.
    pub(crate) fn scope(&self, slot: Slot) -> Option<Scope> {
        let subject = match slot {
            Slot::Status | Slot::Services | Slot::Uptime | Slot::Silences => {
                return Some(self.timeless_scope());
            }
            Slot::Metrics(_) | Slot::Processes => self.node.clone()?,
            Slot::Service => self.selected_service()?.name.clone(),
            Slot::Alert => self.selected_alert()?.id.clone(),
            Slot::Cause => self.cause_alert()?.id.clone(),
            Slot::OlderLogs => format!("{} {:?}", self.lines.feed.query, self.wants_lines_before()?),
            Slot::Columns(_) => self.view.name().to_owned(),
            Slot::AlertHistory | Slot::Past | Slot::Events | Slot::Action => String::new(),
        };
        Some(Scope { subject, at: self.at, reload: self.reloads })
    }

    /// The rows of a group that are columns of the node lists.
    pub(crate) fn column_rows(&self, group: usize) -> Vec<usize> {
        self.groups[group].iter().copied().filter(|row| COLUMNS.contains(row)).collect()
    }

    fn timeless_scope(&self) -> Scope {
        Scope { reload: self.reloads, ..Scope::default() }
    }

    fn wanted(&self) -> Vec<Slot> {
        if !self.link.is_open {
            return Vec::new();
        }
        if self.link.clock_offset.is_none() || self.outage().is_some() {
            return vec![Slot::Status];
        }

        // Services are polled in every view, because the log records their transitions.
        let mut slots = vec![Slot::Status, Slot::Services, Slot::AlertHistory, Slot::Cause];
        slots.extend(self.at.map(|_| Slot::Past));

        if self.live.alerts.values().any(|alert| alert.resolved.is_none()) {
            slots.push(Slot::Silences);
        }

        let groups = 0..self.groups.len();
        let columns = groups.clone().map(Slot::Columns);
        match self.view {
            View::Dashboard => slots.extend(groups.map(Slot::Metrics).chain(columns).chain([Slot::Events])),
            View::Cluster => slots.extend(columns),
            View::Processes => slots.push(Slot::Processes),
            View::Services if self.at.is_some() => slots.push(Slot::Service),
            View::Services => slots.extend([Slot::Service, Slot::Uptime]),
            View::Alerts => slots.push(Slot::Alert),
            View::Logs => slots.extend([Slot::Events, Slot::OlderLogs]),
        }
        slots
    }

    fn is_due(&self, slot: Slot, scope: &Scope) -> bool {
        let others = self.sent.iter().filter(|(other, sent)| **other != slot && sent.is_pending).count();
        if others >= PENDING_MAX && slot != Slot::Status {
            return false;
        }

        // A ranking is costly, so moving through a list of alerts must not start one for each row.
        if slot == Slot::Cause && self.sent.get(&slot).is_some_and(|sent| sent.is_pending) {
            return false;
        }

        let Some(sent) = self.sent.get(&slot).filter(|sent| sent.scope == *scope) else { return true };
        let retry = if slot == Slot::Cause { CAUSE_RETRY } else { RETRY };
        let interval =
            if sent.error.is_some() && slot != Slot::Status { Some(retry) } else { self.interval(slot) };
        !sent.is_pending && interval.is_some_and(|interval| self.now.boot.since(sent.at) + SLACK >= interval)
    }

    /// `None` for data that is fetched once.
    fn interval(&self, slot: Slot) -> Option<Duration> {
        let refresh = self.options.refresh;

        // Lists cost in proportion to their length.
        let for_list = |length: usize| refresh.max(Duration::from_secs((length as u64 / 50).min(10)));
        match slot {
            Slot::Status => Some(Duration::from_secs(1)),
            Slot::Services => Some(for_list(self.live.services.as_ref().map_or(0, |all| all.len()))),
            _ if self.at.is_some() => None,
            Slot::Metrics(_) | Slot::Processes => Some(refresh),
            Slot::Columns(_) if self.view == View::Dashboard => {
                Some(for_list(self.live.nodes.len().min(2 * TREE_REACH)))
            }
            Slot::Columns(_) => Some(for_list(self.live.nodes.len())),
            Slot::Service | Slot::Alert => Some(refresh.max(Duration::from_secs(2))),
            Slot::Cause => Some(self.cause_interval()),
            Slot::Silences => Some(refresh.max(Duration::from_secs(3))),
            Slot::Uptime => Some(Duration::from_secs(30)),
            Slot::AlertHistory | Slot::Past | Slot::Events | Slot::OlderLogs | Slot::Action => None,
        }
    }

    fn call(&self, slot: Slot, subject: &str) -> Option<Call> {
        let end = self.time();
        let is_past = self.at.is_some();
        Some(match slot {
            Slot::Status => Call::Status,
            Slot::Metrics(group) => self.history_call(&self.groups[group], subject),
            Slot::Columns(group) => {
                let rows = Some(self.column_rows(group)).filter(|rows| !rows.is_empty())?;
                let nodes = self.column_nodes();
                if self.shown().nodes.is_empty() {
                    return None;
                }

                Call::Instant { expr: metric::query(&self.options.metrics, &rows, &nodes), at: end }
            }
            Slot::Processes if is_past => past::processes_call(subject, end),
            Slot::Processes => Call::Processes(subject.to_owned()),
            Slot::Services | Slot::Uptime => Call::Services { with_uptime: slot == Slot::Uptime },
            Slot::Service if is_past => past::service_call(subject, end),
            Slot::Service => Call::Service(subject.to_owned()),
            Slot::Alert => Call::Alert(subject.to_owned()),
            Slot::Cause => Call::Cause { id: subject.to_owned(), at: self.at },
            Slot::Silences => Call::Silences,
            Slot::AlertHistory => {
                Call::Alerts { before: end, limit: if is_past { ALERTS_PAST } else { ALERTS_LIVE } }
            }
            Slot::Past => past::snapshot_call(end),
            Slot::Events => past::events_call(self.at.or(self.link.watched_since)?),
            Slot::OlderLogs => Call::Logs(self.lines.older_query(end)?),
            Slot::Action => return None,
        })
    }

    /// The steps after the last known one, aligned so that the last step is the time shown.
    fn history_call(&self, rows: &[usize], node: &str) -> Call {
        let end = self.time();
        let known = rows.first().map(|row| &self.histories[*row]).filter(|history| history.is_complete);
        let missing =
            known.and_then(|history| history.until).map_or(WINDOW, |until| age(end, until).min(WINDOW));
        let steps = missing.as_millis().saturating_sub(1) / STEP.as_millis();
        let start = end.before(STEP * u32::try_from(steps).unwrap_or(0));
        Call::Range { expr: metric::query(&self.options.metrics, rows, &[node]), start, end, step: STEP }
    }

    /// The nodes whose columns are needed; empty for all. The table needs all of them to sort.
    fn column_nodes(&self) -> Vec<&str> {
        if self.view != View::Dashboard || self.at.is_some() || self.live.nodes.len() <= 2 * TREE_REACH {
            return Vec::new();
        }
        let nodes = self.tree_nodes();
        let current = nodes.iter().position(|node| Some(&node.name) == self.node.as_ref()).unwrap_or(0);
        let near = nodes.into_iter().skip(current.saturating_sub(TREE_REACH)).take(2 * TREE_REACH);
        near.map(|node| node.name.as_str()).collect()
    }
}
