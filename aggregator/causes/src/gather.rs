//! Reads what a ranking needs from the stores. Blocks.

mod logs;
mod series;

pub(crate) use logs::{BUCKET_S, Lines, Pattern};
pub(crate) use series::Series;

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
use std::sync::Arc;

/// The most nodes whose series and logs are examined for an alert that names none.
const HOSTS_MAX: usize = 3;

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
        let found = reader.others(&self.hosts, &owners, &self.window);
        let checked = symptoms.iter().filter(|_| self.subject.is_check).filter_map(|it| it.points.first());
        let starts = found.observed.into_iter().chain(checked.map(|point| point.at).reduce(f64::min));
        self.window.observed = starts.fold(0.0, f64::max);
        self.service_states = reader.service_states(&self.window);
        if found.observed.is_none() && !self.hosts.is_empty() {
            self.lack(format!("no samples of {} are stored for that time", self.hosts.join(", ")));
        }
        self.warnings.extend(found.warning);
        (self.series, self.shifted) = (symptoms.into_iter().chain(found.known).collect(), found.shifted);
        logs::read_patterns(logs, self);
    }
}
