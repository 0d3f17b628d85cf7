//! The rows of each view after searching and sorting. Keys and drawing both use them, so they always agree.

use super::metric::{CHANNELS, CONNECTIONS, CPU, DISK, MEMORY};
use super::state::{ListState, State, View};
use crate::command::services::draw::WORST_FIRST;
use crate::firing::Firing;
use crate::mark::Verdict;
use crate::text::Style;
use crate::view::{Alert, ClusterHealth, Node, Process, Service};
use quorate_common::model::alert::AlertState;
use quorate_common::model::node::Liveness;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The words of a search. A row matches if each word occurs in one of its fields, ignoring case.
pub(crate) struct Search(Vec<String>);

impl Search {
    pub(crate) fn new(filter: &str) -> Search {
        Search(filter.split_whitespace().map(str::to_lowercase).collect())
    }

    pub(crate) fn words(&self) -> &[String] {
        &self.0
    }

    fn matches(&self, fields: &[&str], labels: &BTreeMap<String, String>) -> bool {
        if self.0.is_empty() {
            return true;
        }
        let labels: String = labels.iter().map(|(name, value)| format!(" {name}={value}")).collect();
        let text = (fields.join(" ") + &labels).to_lowercase();
        self.0.iter().all(|word| text.contains(word))
    }
}

/// The orders that `s` cycles through.
pub(crate) fn sort_orders(view: View) -> &'static [&'static str] {
    match view {
        View::Cluster => &["status", "name", "CPU", "memory", "disk", "connections", "channels"],
        View::Processes => &["CPU", "memory", "threads", "PID", "name"],
        View::Services => &["status", "name", "response time"],
        View::Dashboard | View::Alerts | View::Logs => &[],
    }
}

/// Sorts the worst status first.
pub(crate) fn rank(style: Style) -> u8 {
    match style {
        Style::Bad => 0,
        Style::Unsure => 1,
        Style::Warn => 2,
        _ => 3,
    }
}

/// A node's state in one word: its liveness or, while it is up, its condition.
pub(crate) fn node_status(node: &Node, firing: &Firing) -> (Style, &'static str) {
    match node.liveness {
        Liveness::Up => (firing.node(node).style(), firing.node(node).word()),
        _ => (node.liveness_detail.style(), node.liveness_detail.word()),
    }
}

/// Identifies a process, or a process group, across refreshes.
pub(crate) fn process_key(process: &Process) -> String {
    format!("{} {}", process.pid, process.name)
}

impl ListState {
    /// The index of the selected row, or of the first if that row is gone.
    pub(crate) fn index<T>(&self, rows: &[T], key: impl Fn(&T) -> String) -> usize {
        self.selected
            .as_ref()
            .and_then(|selected| rows.iter().position(|row| key(row) == *selected))
            .unwrap_or(0)
    }

    fn directed<T>(&self, mut rows: Vec<T>) -> Vec<T> {
        if self.is_reversed {
            rows.reverse();
        }
        rows
    }
}

impl State {
    /// The alerts that the view has, by node and cluster.
    pub(crate) fn firing(&self) -> Firing {
        Firing::of(self.shown().alerts.values())
    }

    /// Worst first.
    pub(crate) fn clusters(&self) -> Vec<&ClusterHealth> {
        let mut clusters: Vec<_> = self.shown().clusters.values().collect();
        clusters.sort_by_key(|cluster| (rank(cluster.status.style()), rank(cluster.quorum_status.style())));
        clusters
    }

    /// The dashboard's nodes, grouped by cluster and zone, with the worst of each first.
    pub(crate) fn tree_nodes(&self) -> Vec<&Node> {
        let mut nodes = self.matching_nodes(View::Dashboard);
        let clusters: BTreeMap<&str, usize> =
            self.clusters().iter().map(|it| it.cluster.as_str()).zip(0..).collect();

        let mut zones = BTreeMap::new();
        let firing = self.firing();
        for node in &nodes {
            let worst = zones.entry((&node.cluster, &node.zone)).or_insert(u8::MAX);
            *worst = rank(node_status(node, &firing).0).min(*worst);
        }

        nodes.sort_by_cached_key(|&node| {
            let zone = (zones.get(&(&node.cluster, &node.zone)).copied(), &node.zone);
            (
                clusters.get(node.cluster.as_str()).copied(),
                &node.cluster,
                zone,
                rank(node_status(node, &firing).0),
            )
        });
        nodes
    }

    pub(crate) fn table_nodes(&self) -> Vec<&Node> {
        let list = &self.ui.lists[View::Cluster as usize];
        let mut nodes = self.matching_nodes(View::Cluster);
        match list.sort {
            0 => {
                let firing = self.firing();
                nodes.sort_by_cached_key(|node| rank(node_status(node, &firing).0));
            }
            1 => {}
            order => {
                let row = [CPU, MEMORY, DISK, CONNECTIONS, CHANNELS][order - 2];
                nodes.sort_by_cached_key(|node| Reverse(self.column(row, node).map(|it| (it * 1e3) as i64)));
            }
        }
        list.directed(nodes)
    }

    pub(crate) fn process_rows(&self) -> Vec<&Process> {
        let (list, search) = self.list_of(View::Processes);
        let matches = |it: &&Process| {
            search.matches(&[&it.name, &it.user, &it.group, &it.pid.to_string()], &BTreeMap::new())
        };
        let mut rows: Vec<_> = self.processes.iter().flatten().filter(matches).collect();
        match list.sort {
            0 => rows.sort_by(|a, b| {
                b.cpu_percent.total_cmp(&a.cpu_percent).then(b.memory_bytes.cmp(&a.memory_bytes))
            }),
            1 => rows.sort_by_key(|process| Reverse(process.memory_bytes)),
            2 => rows.sort_by_key(|process| Reverse(process.threads)),
            3 => rows.sort_by_key(|process| process.pid),
            _ => rows.sort_by_cached_key(|process| (process.name.to_lowercase(), process.pid)),
        }
        list.directed(rows)
    }

    pub(crate) fn service_rows(&self) -> Vec<&Service> {
        let (list, search) = self.list_of(View::Services);
        let all = self.shown().services.iter().flat_map(BTreeMap::values);
        let mut rows: Vec<_> =
            all.filter(|it| search.matches(&[&it.name, it.status, &it.reason], &it.labels)).collect();
        match list.sort {
            0 => rows.sort_by_key(|service| WORST_FIRST.iter().position(|(word, _)| *word == service.status)),
            1 => {}
            _ => rows.sort_by_key(|service| Reverse(service.response_seconds.map(|it| (it * 1e6) as i64))),
        }
        list.directed(rows)
    }

    /// Firing, acknowledged and pending alerts by severity, then resolved ones, newest first.
    pub(crate) fn alert_rows(&self, search: &Search) -> Vec<&Alert> {
        let matches = |alert: &&Alert| {
            let state = alert.state.map_or("", AlertState::as_str);
            let severity = alert.severity.map_or("", |it| it.as_str());
            let is_cleared = self.at.is_none() && self.ui.cleared.contains(&alert.id);
            let silenced = if self.is_silenced(alert) { "silenced" } else { "" };
            let fields = [&alert.name, state, silenced, severity, alert.summary(), &alert.id];
            !is_cleared && search.matches(&fields, &alert.labels)
        };
        let mut rows: Vec<_> = self.shown().alerts.values().filter(matches).collect();
        rows.sort_by_key(|alert| alert.triage_key());
        rows
    }

    /// Only current silences are known.
    pub(crate) fn is_silenced(&self, alert: &Alert) -> bool {
        self.at.is_none() && self.silences.contains(alert)
    }

    pub(crate) fn selected_service(&self) -> Option<&Service> {
        let rows = self.service_rows();
        rows.get(self.ui.lists[View::Services as usize].index(&rows, |service| service.name.clone())).copied()
    }

    pub(crate) fn selected_alert(&self) -> Option<&Alert> {
        let (list, search) = self.list_of(View::Alerts);
        let rows = self.alert_rows(&search);
        rows.get(list.index(&rows, |alert| alert.id.clone())).copied()
    }

    /// The keys of the current view's selectable rows.
    pub(crate) fn row_keys(&self) -> Vec<String> {
        let names = |nodes: Vec<&Node>| nodes.iter().map(|node| node.name.clone()).collect();
        match self.view {
            View::Dashboard => names(self.tree_nodes()),
            View::Cluster => names(self.table_nodes()),
            View::Processes => self.process_rows().into_iter().map(process_key).collect(),
            View::Services => self.service_rows().iter().map(|service| service.name.clone()).collect(),
            View::Alerts => {
                self.alert_rows(&self.list_of(View::Alerts).1).iter().map(|it| it.id.clone()).collect()
            }
            View::Logs => Vec::new(),
        }
    }

    fn list_of(&self, view: View) -> (&ListState, Search) {
        let list = &self.ui.lists[view as usize];
        (list, Search::new(&list.filter))
    }

    /// By name.
    fn matching_nodes(&self, view: View) -> Vec<&Node> {
        let (_, search) = self.list_of(view);
        let firing = self.firing();
        let matches = |node: &&Node| {
            let zone = node.zone.as_deref().unwrap_or_default();
            let role = node.role.map_or("", |role| role.as_str());
            // `down` also finds the more specific `agent_dead` and `isolated`.
            let status = node_status(node, &firing).1;
            let liveness = node.liveness.as_str();
            let place = format!("node={} cluster={} zone={zone} status={status}", node.name, node.cluster);
            search.matches(&[&place, role, liveness], &node.labels)
        };
        self.shown().nodes.values().filter(matches).collect()
    }
}
