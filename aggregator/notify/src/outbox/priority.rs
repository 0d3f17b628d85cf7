//! Chooses the next notification for each receiver, so that a storm in one cluster does not delay a critical alert in
//! another.
//!
//! New critical alerts go first, and clusters take turns among them. When the rate limit is used up they may draw on a
//! reserve of the same size, of which a cluster that has already had its share gets nothing.

use super::{DISK_WAIT, MINUTE, Outbox, Queue, QueuedPage};
use crate::hold::HoldCause;
use crate::page::Kind;
use crate::routing::ReceiverPolicy;
use crate::timers::later;
use quorate_common::model::alert::Severity;
use quorate_common::model::time::WallTime;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A cluster may use the reserve until its critical alerts have had one part in this many of the rate limit.
const SHARES: usize = 4;

/// The oldest waiting page of an incident. It inherits the priority of the pages behind it, which cannot pass it.
struct Head<'a> {
    number: u64,
    queued: &'a QueuedPage,
    severity: Severity,
    clusters: BTreeSet<&'a str>,
}

impl QueuedPage {
    /// The cluster of each critical alert that this page announces or escalates.
    pub(super) fn urgent_clusters(&self) -> impl Iterator<Item = &str> {
        let is_new = matches!(self.page.kind, Kind::Firing | Kind::Escalation);
        let urgent =
            self.page.alerts.iter().filter(move |alert| is_new && alert.severity == Severity::Critical);
        urgent.map(|alert| alert.labels.get("cluster"))
    }
}

impl Queue {
    /// Attempts that are left this minute, including the reserve.
    pub(super) fn room_with_reserve(&self, most: usize, now: WallTime) -> usize {
        self.room(most.saturating_mul(2), now)
    }

    /// Attempts in the last minute that announced critical alerts of this cluster.
    fn used_by(&self, cluster: &str, now: WallTime) -> usize {
        let recent = self.tried.iter().filter(|(at, _)| later(*at, MINUTE) > now);
        recent.filter(|(_, clusters)| clusters.contains(cluster)).count()
    }

    /// Whether an attempt may start. `used` is `None` unless it is for a critical alert.
    fn admits(&self, most: usize, used: Option<usize>, now: WallTime) -> bool {
        self.in_flight.is_none() && self.not_before <= now && self.is_within_limit(most, used, now)
    }

    fn is_within_limit(&self, most: usize, used: Option<usize>, now: WallTime) -> bool {
        let has_share = used.is_some_and(|used| used < most.div_ceil(SHARES));
        let room = if has_share { self.room_with_reserve(most, now) } else { self.room(most, now) };
        room > 0
    }
}

impl Outbox {
    /// The next page for each receiver that may get one now. Pages for which `is_held` is true are skipped.
    pub fn next(
        &self,
        receivers: &BTreeMap<Arc<str>, ReceiverPolicy>,
        (is_failing, is_held): (bool, &dyn Fn(&QueuedPage) -> bool),
        now: WallTime,
    ) -> Vec<u64> {
        let idle = Queue::default();
        let mut best = BTreeMap::new();
        for Head { number, queued, severity, clusters } in self.heads(is_held) {
            let receiver = &queued.page.receiver;
            let queue = self.queues.get(receiver).unwrap_or(&idle);
            let used = clusters.iter().map(|cluster| queue.used_by(cluster, now)).min();
            let is_ready = queued.is_kept || is_failing || later(queued.not_before, DISK_WAIT) <= now;
            let may_go =
                receivers.get(receiver).is_none_or(|one| queue.admits(one.pages_per_minute_max, used, now));
            if is_ready && may_go && queued.not_before <= now {
                let rank = (used.map(Reverse), severity, Reverse(number));
                let chosen = best.entry(receiver).or_insert(rank);
                *chosen = rank.max(*chosen);
            }
        }

        best.into_values().map(|(_, _, Reverse(number))| number).collect()
    }

    /// Why a page cannot be sent now, and the earliest time at which it can.
    pub(crate) fn hold(
        &self,
        queued: &QueuedPage,
        policy: &ReceiverPolicy,
        now: WallTime,
    ) -> Option<(HoldCause, WallTime)> {
        let queue = self.queues.get(&queued.page.receiver);
        let retry = queue.map_or(queued.not_before, |queue| queue.not_before.max(queued.not_before));
        if retry > now {
            return Some((HoldCause::Retry, retry));
        }
        let queue = queue.filter(|queue| queue.in_flight.is_none())?;
        let most = policy.pages_per_minute_max;
        let (oldest, _) = queue.tried.iter().rev().nth(most.saturating_sub(1))?;
        let used = queued.urgent_clusters().map(|cluster| queue.used_by(cluster, now)).min();
        (!queue.is_within_limit(most, used, now)).then(|| (HoldCause::RateLimit, later(*oldest, MINUTE)))
    }

    fn heads(&self, is_held: &dyn Fn(&QueuedPage) -> bool) -> Vec<Head<'_>> {
        let mut heads = BTreeMap::new();
        for (&number, queued) in self.waiting().filter(|(_, queued)| !is_held(queued)) {
            let first = Head { number, queued, severity: Severity::Info, clusters: BTreeSet::new() };
            let head = heads.entry((&queued.page.receiver, &queued.page.incident)).or_insert(first);
            head.severity = head.severity.max(queued.severity());
            head.clusters.extend(queued.urgent_clusters());
        }
        heads.into_values().collect()
    }
}
