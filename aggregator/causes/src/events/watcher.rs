//! Follows the series of one node or writer that reveal changes.
//!
//! A poll compares latest values, which costs no decoding. Stored samples are read only to date a change.

use super::sign::Sign;
use super::{Change, REBOOT, RESTART, VERSION, version};
use crate::names::{host_of, is_remote, names_in};
use crate::text::duration;
use quorate_common::catalog::{CHANGE_TIME, FINDING};
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_identity::registry::Event;
use quorate_tsdb::latest::NodeRow;
use quorate_tsdb::{Sample, Select, SeriesId};
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

const SECOND: i64 = 1_000_000_000;
/// More than twice the longest sampling interval.
const LOOKBACK_NS: i64 = 150 * SECOND;
/// A cgroup that was absent for longer belongs to a job that ran again.
const RESTART_GAP_NS: i64 = 20 * SECOND;
/// Collectors read at different moments of a round, so two series can date one change this far apart.
const READ_SPREAD_NS: i64 = 2 * SECOND;
/// A storm of rankings must not poll a large writer for each of them.
const POLL_GAP_MIN_NS: i64 = SECOND / 2;
/// New series are listed in pages, because a page blocks the node's session.
const PAGE: u32 = 1024;
const PAGES_PER_POLL: usize = 64;
/// Beyond this, the series that ended first are forgotten.
const WATCHED_MAX: usize = 100_000;
/// A boot this close to a takeover may have happened while no aggregator led.
const TAKEOVER_S: f64 = 600.0;
/// How far back an agent's changes are read.
const BACKFILL_NS: i64 = 6 * 3_600 * SECOND;

/// Where the series are.
pub(super) struct Source<'a> {
    pub store: &'a dyn Select,
    pub id: NodeId,
    /// `None` for a writer that is not a node.
    pub node: Option<&'a NodeVerdict>,
    pub row: Option<&'a NodeRow>,
    /// When this aggregator became the leader.
    pub took_over: Option<WallTime>,
}

#[derive(Default)]
pub(super) struct Watcher {
    next: SeriesId,
    watched: Vec<Watched>,
    /// The series of each installation's last known version, and when they were sampled.
    versions: HashMap<u64, (WallTime, Vec<SeriesId>)>,
    /// The end of the previous run, until all of its series are listed.
    stopped: Option<WallTime>,
    polled: WallTime,
    booted: WallTime,
    /// The last recent event of each kind, node, service and replica, which further series may report.
    reported: HashMap<[String; 4], (WallTime, SeriesId)>,
    agent_version: String,
}

struct Watched {
    id: SeriesId,
    role: Role,
    last: Option<Sample>,
    /// The last poll at which it had a value, or else when it was listed.
    seen: WallTime,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Sign(Sign),
    Version(u64),
    /// Marks a service that a socket, timer, path or D-Bus call has just started.
    OnDemand,
    /// Each of its values is the time of a change.
    Change,
}

impl Role {
    fn of(spec: &SeriesSpec) -> Option<Role> {
        if *spec.metric.name == *FINDING.name && spec.labels.get("finding") == Some("unit_on_demand") {
            return Some(Role::OnDemand);
        }
        if *spec.metric.name == *CHANGE_TIME.name && spec.labels.get("job").is_none() {
            return Some(Role::Change);
        }
        Sign::of(spec).map(Role::Sign).or_else(|| version::identity(spec).map(Role::Version))
    }
}

impl Source<'_> {
    fn latest(&self, ids: &[SeriesId], now: WallTime) -> Vec<Option<Sample>> {
        let Some(row) = self.row else {
            return if self.node.is_some() { Vec::new() } else { self.stored(ids, now, false) };
        };
        let newest = row.newest_of(WallTime(now.0 - LOOKBACK_NS), ids.iter().copied()).into_iter();
        newest
            .map(|latest| {
                latest.map(|it| Sample { at: it.at, value: it.value }).filter(|it| !it.value.is_nan())
            })
            .collect()
    }

    /// The last stored sample of each series. That of an ended series is included only on request.
    fn stored(&self, ids: &[SeriesId], at: WallTime, with_ended: bool) -> Vec<Option<Sample>> {
        let lists = self.store.samples(self.id, ids, WallTime(at.0 - LOOKBACK_NS), at).into_iter();
        let last = |list: Vec<Sample>| list.into_iter().rev().find(|it| !with_ended || !it.value.is_nan());
        lists.map(|list| last(list).filter(|it| !it.value.is_nan())).collect()
    }

    /// The first sample after `since` that passes a test, or else `latest`.
    fn first(&self, id: SeriesId, since: WallTime, latest: Sample, test: impl Fn(Sample) -> bool) -> Sample {
        let from = WallTime((since.0 + 1).max(latest.at.0 - 4 * LOOKBACK_NS));
        let samples = self.store.samples(self.id, &[id], from, latest.at).into_iter().flatten();
        samples.filter(|it| !it.value.is_nan()).find(|it| test(*it)).unwrap_or(latest)
    }

    fn spec(&self, id: SeriesId) -> Option<SeriesSpec> {
        self.store.series_from(self.id, id, 1).0.pop().filter(|(found, _)| *found == id).map(|(_, spec)| spec)
    }

    /// Sets the event's node. A scraped host or one that writes remotely goes by its `instance`, and the text of a
    /// service's event says which replica it is.
    fn placed(&self, mut event: Event, spec: &SeriesSpec) -> Event {
        let instance = spec.labels.get("instance");
        let node = self.node.map(|node| node.member.name.as_str()).or(spec.labels.get("node"));
        let remote = instance.filter(|instance| is_remote(instance) && Some(*instance) != node);
        let host = if event.service.is_empty() { remote.map(host_of).or(node).or(instance) } else { node };
        event.node = host.unwrap_or_default().to_owned();
        if let Some(replica) = remote
            && !event.service.is_empty()
        {
            event.text += &format!(" at {replica}");
        }
        event
    }
}

impl Watcher {
    pub(super) fn new(stopped: Option<WallTime>) -> Watcher {
        Watcher { stopped, ..Watcher::default() }
    }

    /// The changes since the last poll. May block.
    pub(super) fn poll(&mut self, source: &Source<'_>, now: WallTime) -> Vec<Event> {
        if (0..POLL_GAP_MIN_NS).contains(&(now.0 - self.polled.0)) {
            return Vec::new();
        }

        self.polled = now;
        self.list_new(source, now);

        let ids: Vec<SeriesId> = self.watched.iter().map(|it| it.id).collect();
        let mut events = Vec::from_iter(self.agent_upgrade(source, now));
        if ids.is_empty() {
            return events;
        }

        let latest = source.latest(&ids, now);
        let on_demand = self.on_demand(source, &latest, now);
        for (watched, sample) in self.watched.iter_mut().zip(&latest) {
            let (Role::Sign(sign), Some(sample)) = (watched.role, *sample) else { continue };
            let before = watched.last.replace(sample);
            let was_absent = now.0 - std::mem::replace(&mut watched.seen, now).0 > RESTART_GAP_NS;
            let is_near = |at: WallTime| (at.as_secs_f64() - sample.value).abs() < TAKEOVER_S;
            let was_missed =
                sign == Sign::BootTime && before.is_none() && source.took_over.is_some_and(is_near);
            let has_changed = sign.is_change(before, sample) || was_missed;
            let is_cpu_time_after_gap = sign == Sign::CpuTime && was_absent;
            if !has_changed || is_cpu_time_after_gap {
                continue;
            }

            let since = before.map_or(sample.at, |before| before.at);
            let first = source.first(watched.id, since, sample, |it| sign.is_change(before, it));
            let Some(spec) = source.spec(watched.id) else { continue };
            let mut event = sign.event(&spec, before, first);
            if matches!(sign, Sign::StartTime | Sign::CpuTime) && on_demand.contains(&event.service) {
                continue;
            }
            if sign == Sign::StartTime && was_absent {
                event.text = format!("{} was started", event.service);
            }
            if event.kind == REBOOT && source.node.is_some() && spec.labels.get("instance").is_none() {
                self.booted = event.at;
            }

            let event = source.placed(noting_gap(event, since, first), &spec);
            let instance = spec.labels.get("instance").filter(|instance| is_remote(instance));
            let key =
                [&*event.kind, &event.node, &event.service, instance.unwrap_or_default()].map(str::to_owned);
            let is_reported = self.reported.get(&key).is_some_and(|(at, by)| {
                before.is_none() || at.0 + if *by == watched.id { 0 } else { READ_SPREAD_NS } > since.0
            });

            // A reboot restarts everything.
            let is_part_of_reboot = event.kind == RESTART && since <= self.booted;
            if !is_reported && !is_part_of_reboot {
                self.reported.insert(key, (event.at, watched.id));
                events.push(event);
            }
        }

        self.reported.retain(|_, (at, _)| now.0 - at.0 < LOOKBACK_NS);
        events.extend(self.new_versions(source, &latest, now));
        events.extend(self.changes(source, &latest, now));
        self.evict(&latest);
        events
    }

    /// The changes that an agent reports. A new series without a value may be one that it is still backfilling.
    fn changes(&mut self, source: &Source<'_>, latest: &[Option<Sample>], now: WallTime) -> Vec<Event> {
        let Some(node) = source.node else { return Vec::new() };
        let mut due: Vec<_> =
            self.watched.iter_mut().zip(latest).filter(|it| it.0.role == Role::Change).collect();
        due.retain(|(watched, sample)| match sample {
            Some(sample) => watched.last.is_none_or(|last| last.value != sample.value),
            None => watched.last.is_none() && now.0 - watched.seen.0 < LOOKBACK_NS,
        });

        if due.is_empty() {
            return Vec::new();
        }

        let ids: Vec<SeriesId> = due.iter().map(|(watched, _)| watched.id).collect();
        let stored = source.store.samples(source.id, &ids, WallTime(now.0 - BACKFILL_NS), now);
        let mut events = Vec::new();
        for ((watched, newest), samples) in due.into_iter().zip(stored) {
            for sample in samples.into_iter().chain(*newest).filter(|it| !it.value.is_nan()) {
                if watched.last.is_none_or(|last| last.at < sample.at && last.value != sample.value) {
                    watched.last = Some(sample);
                    watched.seen = now;
                    let change = source
                        .spec(watched.id)
                        .and_then(|spec| Change::of(node.member.name.as_str(), &spec.labels, sample.value));
                    events.extend(change.as_ref().map(Change::event));
                }
            }
        }
        events
    }

    /// The services that were started on demand. A marker counts a little longer, because cgroups are sampled apart.
    fn on_demand(&mut self, source: &Source<'_>, latest: &[Option<Sample>], now: WallTime) -> Vec<String> {
        let mut services = Vec::new();
        for (watched, sample) in self.watched.iter_mut().zip(latest).filter(|it| it.0.role == Role::OnDemand)
        {
            if sample.is_some() {
                watched.last = *sample;
                watched.seen = now;
            }
            if watched.last.is_some()
                && now.0 - watched.seen.0 <= RESTART_GAP_NS
                && let Some(spec) = source.spec(watched.id)
            {
                services.extend(names_in(|_| spec.labels.get("subject")).next().map(str::to_owned));
            }
        }
        services
    }

    /// Forgets series beyond the limit, those without a value first.
    fn evict(&mut self, latest: &[Option<Sample>]) {
        if self.watched.len() <= WATCHED_MAX {
            return;
        }

        let current = latest.iter().flatten().count();
        if current > WATCHED_MAX {
            tracing::warn!(
                series = current,
                limit = WATCHED_MAX,
                "too many series to detect changes in all of them"
            );
        }

        let has_value = latest.iter().map(Option::is_some).chain(std::iter::repeat(false));
        let mut all: Vec<(bool, Watched)> = has_value.zip(self.watched.drain(..)).collect();
        all.sort_by_key(|(has_value, it)| Reverse((*has_value, it.seen)));
        self.watched.extend(all.into_iter().take(WATCHED_MAX).map(|(_, it)| it));
        self.watched.sort_by_key(|it| it.role);
    }

    fn list_new(&mut self, source: &Source<'_>, now: WallTime) {
        let known = self.watched.len();
        let mut is_complete = false;
        for _ in 0..PAGES_PER_POLL {
            let (found, next) = source.store.series_from(source.id, self.next, PAGE);
            for (id, spec) in found {
                self.watched.extend(Role::of(&spec).map(|role| Watched { id, role, last: None, seen: now }));
            }
            is_complete = std::mem::replace(&mut self.next, next) == next;
            if is_complete {
                break;
            }
        }

        if let Some(stopped) = self.stopped
            && self.watched.len() > known
        {
            let ids: Vec<SeriesId> = self.watched[known..].iter().map(|it| it.id).collect();
            for (watched, sample) in self.watched[known..].iter_mut().zip(source.stored(&ids, stopped, true))
            {
                watched.last = sample;
                // The previous run recorded the changes that had ended. A current one may have been unstored.
                if watched.role == Role::Change {
                    watched.last = Some(Sample { at: stopped, value: 0.0 });
                }
                if let (Role::Version(identity), Some(sample)) = (watched.role, sample) {
                    keep_newest(self.versions.entry(identity).or_default(), watched.id, sample.at);
                }
            }
        }

        if is_complete {
            self.stopped = None;
        }
        if self.versions.len() > WATCHED_MAX {
            self.versions.retain(|_, (at, _)| now.0 - at.0 < LOOKBACK_NS);
        }
        if self.watched.len() != known {
            self.watched.sort_by_key(|it| it.role);
        }
    }

    fn new_versions(&mut self, source: &Source<'_>, latest: &[Option<Sample>], now: WallTime) -> Vec<Event> {
        let mut current: BTreeMap<u64, (WallTime, Vec<SeriesId>)> = BTreeMap::new();
        for (watched, sample) in self.watched.iter_mut().zip(latest) {
            if let (Role::Version(identity), Some(sample)) = (watched.role, sample) {
                watched.seen = now;
                keep_newest(current.entry(identity).or_default(), watched.id, sample.at);
            }
        }

        let changed = |(identity, (at, new)): (u64, (WallTime, Vec<SeriesId>))| {
            let (since, old) = self.versions.insert(identity, (at, new.clone()))?;
            let gone = old.iter().find(|id| !new.contains(id))?;
            let added = new.iter().find(|id| !old.contains(id))?;
            let first = source.first(*added, since, Sample { at, value: 1.0 }, |_| true);
            let spec = source.spec(*added)?;
            let event = version::event(&source.spec(*gone)?, &spec, first.at)?;
            Some(source.placed(noting_gap(event, since, first), &spec))
        };
        current.into_iter().filter_map(changed).collect()
    }

    fn agent_upgrade(&mut self, source: &Source<'_>, now: WallTime) -> Option<Event> {
        let node = source.node?;
        let new = Some(&node.facts.as_ref()?.agent_version).filter(|new| **new != self.agent_version)?;
        let old =
            Some(std::mem::replace(&mut self.agent_version, new.clone())).filter(|old| !old.is_empty())?;
        let mut event =
            Event::new(now, VERSION, format!("the version of the agent changed from {old} to {new}"));
        event.node = node.member.name.to_string();
        event.service = "quorate-agent".to_owned();
        Some(event)
    }
}

/// A series that was not sampled together with the newest one has ended, even if nothing has marked it yet.
fn keep_newest((newest, ids): &mut (WallTime, Vec<SeriesId>), id: SeriesId, at: WallTime) {
    if at > *newest {
        *newest = at;
        *ids = vec![id];
    } else if at == *newest {
        ids.push(id);
    }
}

/// Says so if the event's time is only when samples resumed.
fn noting_gap(mut event: Event, since: WallTime, first: Sample) -> Event {
    if event.at.as_millis() == first.at.as_millis() && first.at.0 - since.0 > LOOKBACK_NS {
        event.text += &format!(" (within a gap of {})", duration((first.at.0 - since.0) as f64 / 1e9));
    }
    event
}

#[cfg(test)]
mod tests;
