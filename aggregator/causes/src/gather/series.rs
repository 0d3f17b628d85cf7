//! Reads the series of an alert's rule, node and service, a batch at a time.

use crate::candidate::wall_time;
use crate::events::Change;
use crate::map::Edge;
use crate::names::{Likeness, has_any, is_host_metric, is_remote};
use crate::rank::{Meaning, meaning};
use crate::records::OWN_EVENTS_S;
use crate::shift::{self, Point, Shift};
use crate::subject::{PROBE_DURATION, Subject};
use crate::window::Window;
use quorate_common::catalog;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{MetricKind, SeriesSpec};
use quorate_promql::LabelSet;
use quorate_query::selector::{Owner, seen};
use quorate_tsdb::{Sample, Scope, Search, Select, SeriesId};
use std::collections::BTreeSet;
use std::ops::Range;

/// The baseline of most series, and of those that can take long to reach a limit.
const BASELINE_S: f64 = 600.0;
const LONG_BASELINE_S: f64 = 3600.0;
/// An agent has found its host's edges after this time.
const EDGES_FOUND_S: f64 = 60.0;
/// Each batch decodes a node's recent frames again, and holds up to 20 MB.
const BATCH: usize = 2000;
const SERIES_MAX: usize = 20_000;
/// Series of a writer that are tested for belonging to the service.
const SEARCHED_MAX: usize = 300_000;
const SYMPTOMS_MAX: usize = 64;
const SYMPTOM_OWNERS_MAX: usize = 4;
const SHIFTED_MAX: usize = 200;
/// A smaller shift is not worth a line.
const SIZE_MIN: f64 = 2.0;
/// Prefixes of series that restate an alert or describe Quorate, and parts of names whose values are not levels.
const IGNORED_PREFIXES: [&str; 7] =
    ["quorate_", "probe_", "scrape_", "ALERTS", "namedprocess_", "node_scrape_", "node_timex_"];
const IGNORED_PARTS: [&str; 8] =
    ["_bucket", "_info", "_created", "timestamp", "uptime", "_time_seconds ", "last_seen", "_age_seconds"];

/// One series, in the examined time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Series {
    /// As queries see them, with the metric's name.
    pub labels: LabelSet,
    pub is_counter: bool,
    /// Whether it belongs to the alert's service.
    pub is_own: bool,
    /// Whether the alert was computed from it.
    pub is_symptom: bool,
    pub points: Vec<Point>,
}

#[derive(Default)]
pub(super) struct Found {
    pub known: Vec<Series>,
    pub shifted: Vec<(Series, Shift)>,
    /// The time of the first sample.
    pub observed: Option<f64>,
    pub warning: Option<String>,
}

pub(super) struct Reader<'a> {
    pub store: &'a dyn Select,
    pub nodes: &'a Snapshot,
    pub subject: &'a Subject,
}

type Listed = Vec<(SeriesId, SeriesSpec)>;

impl Series {
    pub(crate) fn name(&self) -> &str {
        self.labels.name()
    }

    /// Its node, or the host that it was scraped from.
    pub(crate) fn node(&self) -> &str {
        let node = self.labels.get("node");
        let instance = self.labels.get("instance");
        let is_of_host = is_host_metric(self.name()) || self.name().starts_with("namedprocess_");
        if node.is_empty() || is_of_host && is_remote(instance) { instance } else { node }
    }
}

impl<'a> Reader<'a> {
    /// The nodes that scrape the service.
    pub(super) fn scrapers(&self) -> Vec<String> {
        let owners = self.owners();
        let mut found = Vec::new();
        if !self.subject.names.is_empty() {
            let is_own = |spec: &SeriesSpec| self.subject.likeness_of(&spec.labels) == Likeness::Same;
            self.store.named_of_each(&ids(&owners), ("up", &is_own), &mut |place, _| {
                if let Some(Owner::Node(member)) = owners.get(place) {
                    found.push(member.name.to_string());
                }
            });
        }
        found
    }

    /// The series that the alert was computed from, and their owners.
    pub(super) fn symptoms(&self) -> (Vec<Owner<'a>>, Vec<Series>) {
        let Subject { since, until, is_check, .. } = *self.subject;
        let node = if is_check { self.subject.labels.get("location") } else { self.subject.node() };
        let is_other = |owner: &Owner<'_>| matches!(owner, Owner::Node(it) if !node.is_empty() && it.name.as_str() != node);
        let owners: Vec<Owner<'a>> = self.owners().into_iter().filter(|owner| !is_other(owner)).collect();
        let mut listed: Vec<Listed> = vec![Vec::new(); owners.len()];

        let agrees = |spec: &SeriesSpec| self.subject.agrees(&spec.labels);
        for selector in &self.subject.selectors {
            let Some(metric) = selector.selection().metric() else { continue };
            self.store.named_of_each(&ids(&owners), (metric, &agrees), &mut |place, found| {
                let found = found.iter().filter(|(_, spec)| selector.matches_series(owners[place], spec));
                listed[place].extend(found.take(SYMPTOMS_MAX).cloned());
            });
        }

        for listed in &mut listed {
            listed.sort_unstable_by_key(|(id, _)| *id);
            listed.dedup_by_key(|(id, _)| *id);
        }

        let having = owners.into_iter().zip(listed).filter(|(_, listed)| !listed.is_empty());
        let mut owners = Vec::new();
        let mut all = Vec::new();
        for (owner, listed) in having.take(SYMPTOM_OWNERS_MAX) {
            owners.push(owner);
            self.each(owner, &listed, since - LONG_BASELINE_S..until, |spec, samples| {
                all.push(Series { is_symptom: true, ..self.series(owner, spec, samples) });
            });
        }
        (owners, all)
    }

    /// All series of the hosts, and those of the service that `owners` or other writers have.
    /// Without `owners`, only the hosts' series whose meaning is known.
    pub(super) fn others(&self, hosts: &[String], owners: Option<&[Owner<'a>]>, window: &Window) -> Found {
        let mut found = Found::default();
        let focus = window.focus();
        let mut room = SERIES_MAX;
        let is_host = |owner: Owner<'_>| matches!(owner, Owner::Node(it) if hosts.iter().any(|host| host == it.name.as_str()));
        for owner in self.owners() {
            let has_own = owners.is_some_and(|owners| {
                matches!(owner, Owner::Writer(_)) && !self.subject.names.is_empty()
                    || owners.iter().any(|it| it.id() == owner.id())
            });
            if !is_host(owner) && !has_own {
                continue;
            }

            let (mut listed, is_complete) =
                self.list(owner, is_host(owner), focus.start - BASELINE_S..window.until);
            listed.retain(|(_, spec)| owners.is_some() || meaning(spec).is_some());

            if !is_complete || listed.len() > room {
                found.warning = Some("there are too many series to examine all of them".to_owned());
                listed.sort_by_cached_key(|(_, spec)| (meaning(spec).is_none(), !self.is_own(spec)));
                listed.truncate(room);
            }

            room -= listed.len();
            let (long, short): (Listed, Listed) =
                listed.into_iter().partition(|(_, spec)| meaning(spec) == Some(Meaning::Trend));
            for (listed, baseline) in [(long, LONG_BASELINE_S), (short, BASELINE_S)] {
                self.each(owner, &listed, focus.start - baseline..window.until, |spec, samples| {
                    let first = samples.first().map(|sample| sample.at.as_secs_f64());
                    found.observed = found.observed.into_iter().chain(first).reduce(f64::min);
                    if meaning(spec).is_some() {
                        return found.known.push(self.series(owner, spec, samples));
                    }
                    if samples.windows(2).all(|pair| pair[0].value == pair[1].value) {
                        return;
                    }
                    let shift = shift::either(&shift::points(samples, is_counter(spec), focus.end), &focus);
                    let shift = shift.filter(|shift| shift.size() >= SIZE_MIN);
                    found.shifted.extend(shift.map(|shift| (self.series(owner, spec, &[]), shift)));
                });
            }
        }

        found.shifted.sort_by(|a, b| b.0.is_own.cmp(&a.0.is_own).then(b.1.size().total_cmp(&a.1.size())));
        found.shifted.truncate(SHIFTED_MAX);
        found
    }

    /// The services that were down at some time in the baseline.
    pub(super) fn service_states(&self, window: &Window) -> Vec<Series> {
        let mut all = Vec::new();
        for owner in self.store.writers().into_iter().map(Owner::Writer) {
            let listed = self.store.named(owner.id(), catalog::SERVICE_UP.name, &|_| true);
            self.each(owner, &listed, window.focus().start - BASELINE_S..window.until, |spec, samples| {
                let was_down = samples.iter().any(|sample| sample.value == 0.0);
                if was_down {
                    all.push(self.series(owner, spec, samples));
                }
            });
        }
        all
    }

    /// The durations of these checks, from a few locations each.
    pub(super) fn latencies(&self, checks: &BTreeSet<&str>, window: &Window) -> Vec<Series> {
        let owners = if checks.is_empty() { Vec::new() } else { self.owners() };
        let is_wanted = |spec: &SeriesSpec| spec.labels.get("service").is_some_and(|it| checks.contains(it));
        let mut having: Vec<(usize, Listed)> = Vec::new();
        self.store.named_of_each(&ids(&owners), (PROBE_DURATION, &is_wanted), &mut |index, found| {
            having.push((index, found.to_vec()));
        });

        let mut all: Vec<Series> = Vec::new();
        for (index, mut listed) in having {
            listed.retain(|(_, spec)| {
                let known =
                    all.iter().filter(|it| spec.labels.get("service") == Some(it.labels.get("service")));
                known.count() < SYMPTOM_OWNERS_MAX
            });

            listed.sort_unstable_by_key(|(id, _)| *id);
            self.each(
                owners[index],
                &listed,
                window.focus().start - BASELINE_S..window.until,
                |spec, samples| {
                    all.push(self.series(owners[index], spec, samples));
                },
            );
        }
        all
    }

    /// The connections of those edges whose client is on a node. A new edge had none before its first sample.
    pub(super) fn loads(&self, node: &str, edges: &[&Edge], window: &Window) -> Vec<(Edge, Series)> {
        let Some(owner) = self.nodes.node(node).map(|it| Owner::Node(&it.member)) else { return Vec::new() };
        let edge_of = |spec: &SeriesSpec| {
            let [service, address, instance] =
                ["service", "address", "instance"].map(|name| spec.labels.get(name).unwrap_or_default());
            edges.iter().position(|it| {
                instance.is_empty()
                    && it.client.node == node
                    && it.client.service == service
                    && it.address == address
            })
        };
        let mut listed =
            self.store.named(owner.id(), catalog::EDGE_CONNECTIONS.name, &|spec| edge_of(spec).is_some());

        // These show since when the agent has reported its sockets.
        listed.extend(self.store.named(owner.id(), catalog::HOST_ADDRESS.name, &|_| true));
        listed.sort_unstable_by_key(|(id, _)| *id);
        let mut observed = f64::INFINITY;
        let mut all: Vec<(Edge, Series)> = Vec::new();
        self.each(owner, &listed, window.focus().start - BASELINE_S..window.until, |spec, samples| {
            observed = observed.min(samples[0].at.as_secs_f64());
            all.extend(edge_of(spec).map(|index| (edges[index].clone(), self.series(owner, spec, samples))));
        });

        for (_, series) in &mut all {
            if let Some(first) =
                series.points.first().map(|it| it.at).filter(|at| at - observed > EDGES_FOUND_S)
            {
                let zeros = [20.0, 15.0, 10.0, 5.0].map(|ago: f64| Point { at: first - ago, value: 0.0 });
                series.points = [zeros.as_slice(), series.points.as_slice()].concat();
            }
        }
        all
    }

    /// The changes that the agents of these nodes reported.
    pub(super) fn changes(&self, nodes: &BTreeSet<&str>, window: &Window) -> Vec<Change> {
        let mut all = Vec::new();
        for node in nodes.iter().filter_map(|name| self.nodes.node(name)) {
            let owner = Owner::Node(&node.member);
            let is_own = |spec: &SeriesSpec| spec.labels.get("instance").is_none();
            let listed = self.store.named(owner.id(), catalog::CHANGE_TIME.name, &is_own);
            self.each(owner, &listed, window.earliest - OWN_EVENTS_S..window.until, |spec, samples| {
                let mut times: Vec<f64> =
                    samples.iter().map(|it| it.value).filter(|it| it.is_finite()).collect();
                times.dedup();
                all.extend(
                    times
                        .into_iter()
                        .filter_map(|at| Change::of(node.member.name.as_str(), &spec.labels, at)),
                );
            });
        }
        all
    }

    fn owners(&self) -> Vec<Owner<'a>> {
        let nodes = self.nodes.nodes.iter().map(|node| Owner::Node(&node.member));
        nodes.chain(self.store.writers().into_iter().map(Owner::Writer)).collect()
    }

    fn is_own(&self, spec: &SeriesSpec) -> bool {
        self.subject.likeness_of(&spec.labels) == Likeness::Same
    }

    /// The series worth reading, and whether all were tested.
    fn list(&self, owner: Owner<'_>, is_host: bool, range: Range<f64>) -> (Listed, bool) {
        let labels = &self.subject.labels;
        let places = ["node", "instance"].map(|name| (name, labels.get(name)));
        let is_there =
            |spec: &SeriesSpec| places.iter().any(|(name, value)| spec.labels.get(name) == Some(value));

        let mut listed = Vec::new();
        let mut searched = 0;
        let scope = Some(Scope::all(wall_time(range.start), wall_time(range.end)));
        self.store.search(owner.id(), Search { scope, ..Search::default() }, &mut |id, spec| {
            let is_of_host = is_host && !is_of_other_host(spec);
            let is_related = is_of_host || is_there(spec) || self.is_own(spec);
            let is_noise = || is_ignored(&spec.metric.name) || self.subject.is_symptom(owner, spec);
            if is_related && (meaning(spec).is_some() || !is_noise()) {
                listed.push((id, spec.clone()));
            }
            searched += 1;
            searched < SEARCHED_MAX
        });

        listed.sort_unstable_by_key(|(id, _)| *id);
        (listed, searched < SEARCHED_MAX)
    }

    fn each(
        &self,
        owner: Owner<'_>,
        listed: &Listed,
        range: Range<f64>,
        mut visit: impl FnMut(&SeriesSpec, &[Sample]),
    ) {
        for batch in listed.chunks(BATCH) {
            let ids: Vec<SeriesId> = batch.iter().map(|(id, _)| *id).collect();
            let lists = self.store.samples(owner.id(), &ids, wall_time(range.start), wall_time(range.end));
            let present = batch.iter().zip(&lists).filter(|(_, samples)| !samples.is_empty());
            for ((_, spec), samples) in present {
                visit(spec, samples);
            }
        }
    }

    fn series(&self, owner: Owner<'_>, spec: &SeriesSpec, samples: &[Sample]) -> Series {
        let is_counter = is_counter(spec);
        let points = match meaning(spec) {
            Some(Meaning::State) => changes(samples),
            _ => shift::points(samples, is_counter, self.subject.since),
        };

        let is_symptom = self.subject.is_symptom(owner, spec);
        Series {
            labels: LabelSet::new(seen(owner, spec)),
            is_counter,
            is_own: self.is_own(spec),
            is_symptom,
            points,
        }
    }
}

/// The first and the last sample of each run of equal values.
fn changes(samples: &[Sample]) -> Vec<Point> {
    let point = |sample: &Sample| Point { at: sample.at.as_secs_f64(), value: sample.value };
    let runs = samples.chunk_by(|one, next| one.value == next.value).filter(|run| run[0].value.is_finite());
    runs.flat_map(|run| run.first().into_iter().chain(run.iter().skip(1).next_back())).map(point).collect()
}

fn ids(owners: &[Owner<'_>]) -> Vec<NodeId> {
    owners.iter().map(|owner| owner.id()).collect()
}

/// A node's own series have no stored `instance`.
fn is_of_other_host(spec: &SeriesSpec) -> bool {
    (is_host_metric(&spec.metric.name) || spec.metric.name.starts_with("namedprocess_"))
        && spec.labels.get("instance").is_some_and(is_remote)
}

fn is_counter(spec: &SeriesSpec) -> bool {
    spec.metric.kind == MetricKind::Counter
}

fn is_ignored(name: &str) -> bool {
    name == "up"
        || IGNORED_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        || has_any(&format!("{name} "), &IGNORED_PARTS)
}
