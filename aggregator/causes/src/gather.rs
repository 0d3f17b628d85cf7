//! Reads what a ranking needs from the stores. Blocks.

mod logs;
mod series;

pub(crate) use logs::{BUCKET_S, Bucket, Lines, Pattern};
pub(crate) use series::Series;

use crate::events::Change;
use crate::map::{Edge, Map, Origin};
use crate::scope::Scope;
use crate::shift::Shift;
use crate::subject::Subject;
use crate::window::Window;
use quorate_alerting::Alert;
use quorate_checks::Service;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::evidence::Program;
use quorate_common::records::FleetRecords;
use quorate_identity::registry::Event;
use quorate_logs::LogSource;
use quorate_tsdb::Select;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

/// The most nodes whose series and logs are examined for an alert that names none, and for its dependencies.
const HOSTS_MAX: usize = 3;
/// The most edges whose numbers of connections are read.
const LOADS_MAX: usize = 12;
/// Fewer connections overload nothing.
pub(crate) const LOAD_MIN: u32 = 10;

/// What a rule's alerts mean. Most rules of users have no kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RuleKind {
    Outage,
    MassLoss,
    Partition,
    /// A built-in rule on a host's series.
    Host,
    BuiltIn,
}

/// Everything that a ranking is made from.
#[derive(Default)]
pub(crate) struct Facts {
    pub subject: Subject,
    pub window: Window,
    /// The nodes that the alert is about, or that its service runs on.
    pub hosts: Vec<String>,
    /// The series whose meaning is known, and those of the alert's rule.
    pub series: Vec<Series>,
    /// Of the other series, those that shifted most. They have no points.
    pub shifted: Vec<(Series, Shift)>,
    /// Whether each service was up.
    pub service_states: Vec<Series>,
    /// The durations of the dependencies' checks.
    pub latencies: Vec<Series>,
    /// The busiest edges into the scope, and their numbers of connections.
    pub loads: Vec<(Edge, Series)>,
    pub map: Arc<Map>,
    pub scope: Scope,
    pub changes: Vec<Change>,
    /// By the ID of the rule.
    pub rule_kinds: HashMap<Arc<str>, RuleKind>,
    pub patterns: Vec<Pattern>,
    pub has_own_logs: bool,
    pub events: Vec<Event>,
    pub alerts: Vec<Arc<Alert>>,
    pub services: Arc<[Service]>,
    /// The processes in the alert's evidence, which also has those that are too young for series.
    pub programs: Vec<Program>,
    pub nodes: Option<Arc<Snapshot>>,
    pub response_body: String,
    pub warnings: Vec<String>,
    pub lacks_data: bool,
}

impl Facts {
    /// Warns that a store was unreadable or had nothing for that time.
    pub(crate) fn lack(&mut self, warning: String) {
        self.warnings.push(warning);
        self.lacks_data = true;
    }

    /// Adds the window, the series and the log patterns.
    pub(crate) fn read(
        &mut self,
        store: &dyn Select,
        logs: &dyn LogSource,
        nodes: &Snapshot,
        agents: &FleetRecords,
    ) {
        let reader = series::Reader { store, nodes, subject: &self.subject };
        let logging = logs::nodes_with_own_streams(logs, &self.subject);
        self.has_own_logs = !logging.is_empty();
        self.hosts = match self.subject.host(nodes, &|node| agents.get(node)?.address) {
            "" => reader.scrapers().into_iter().chain(logging).filter(|node| !node.is_empty()).collect(),
            node => vec![node.to_owned()],
        };
        self.hosts.sort_unstable();
        self.hosts.dedup();

        if self.hosts.len() > HOSTS_MAX {
            let count = self.hosts.len();
            self.warnings
                .push(format!("the service runs on {count} nodes, of which {HOSTS_MAX} were examined"));
            self.hosts.truncate(HOSTS_MAX);
        }

        let (owners, symptoms) = reader.symptoms();
        self.window = crate::rank::window(&self.subject, &symptoms);
        let found = reader.others(&self.hosts, Some(owners.as_slice()), &self.window);
        let of_check = if self.subject.is_check { &symptoms[..] } else { &[] };
        let checked = of_check.iter().filter_map(|it| it.points.first());
        let starts = found.observed.into_iter().chain(checked.map(|point| point.at).reduce(f64::min));
        self.window.observed = starts.fold(0.0, f64::max);
        self.service_states = reader.service_states(&self.window);

        if found.observed.is_none() && !self.hosts.is_empty() {
            self.lack(format!("no samples of {} are stored for that time", self.hosts.join(", ")));
        }

        self.warnings.extend(found.warning);
        self.series = symptoms.into_iter().chain(found.known).collect();
        self.shifted = found.shifted;
        self.set_scope();
        self.window.recovered = self.last_recovery();
        logs::read_patterns(logs, self);

        // An error can name a server that has no edge.
        let related = crate::rank::related_places(self);
        if self.widen_scope(related) {
            logs::read_patterns(logs, self);
        }

        self.read_dependencies(store, nodes);
        self.read_loads(store, nodes);
        self.window.lead = crate::rank::lead(self);
    }

    /// When the previous failure in the scope ended. Its cause and its repair precede that.
    fn last_recovery(&self) -> f64 {
        let is_in_scope =
            |it: &&Series| self.scope.places.contains(&self.place_of_check(it.labels.get("service")));
        let steps = self.service_states.iter().filter(is_in_scope).flat_map(|it| it.points.windows(2));
        let ends = steps.filter(|pair| pair[0].value < pair[1].value).map(|pair| pair[1].at);
        ends.filter(|at| *at < self.window.earliest).fold(self.window.recovered, f64::max)
    }

    pub(crate) fn read_loads(&mut self, store: &dyn Select, nodes: &Snapshot) {
        let reader = series::Reader { store, nodes, subject: &self.subject };
        let mut edges: Vec<&Edge> = self.scope.places.iter().flat_map(|it| self.map.dependents(it)).collect();
        edges.retain(|it| it.origin == Origin::Socket);
        edges.sort_by_key(|it| std::cmp::Reverse(it.connections));
        if edges.get(LOADS_MAX).is_some_and(|it| it.connections >= LOAD_MIN) {
            self.warnings.push(format!("the load of {LOADS_MAX} of {} clients was examined", edges.len()));
        }
        edges.truncate(LOADS_MAX);
        let clients: BTreeSet<&str> = edges.iter().map(|it| it.client.node.as_str()).collect();
        self.loads = clients.into_iter().flat_map(|node| reader.loads(node, &edges, &self.window)).collect();
    }

    fn read_dependencies(&mut self, store: &dyn Select, nodes: &Snapshot) {
        let reader = series::Reader { store, nodes, subject: &self.subject };
        let dependencies = self.scope.places.iter().filter(|it| !self.scope.own.contains(it));
        let edges =
            dependencies.flat_map(|it| self.map.dependents(it)).filter(|it| it.origin == Origin::Check);
        let checks: BTreeSet<&str> = edges.map(|edge| edge.client.service.as_str()).collect();
        self.latencies = reader.latencies(&checks, &self.window);

        let changes = reader.changes(&self.scope_nodes(), &self.window);
        self.changes = changes;

        let mut hosts: Vec<String> = Vec::new();
        for place in crate::rank::related_places(self) {
            if self.map.vertex(&place).is_some() {
                self.warnings.extend(self.map.warnings(&place.node));
            }
            if !(place.node.is_empty() || self.hosts.contains(&place.node) || hosts.contains(&place.node)) {
                hosts.push(place.node);
            }
        }

        if hosts.len() > HOSTS_MAX {
            let count = hosts.len();
            self.warnings
                .push(format!("the series of {HOSTS_MAX} of the dependencies' {count} nodes were examined"));
            hosts.truncate(HOSTS_MAX);
        }

        let found = reader.others(&hosts, None, &self.window);
        self.warnings.extend(found.warning);
        self.series.extend(found.known);
    }
}
