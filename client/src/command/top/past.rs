//! Reconstructs a past moment from stored series: the queries, and what their results mean.

use super::log::Log;
use super::metric::{RATE_RANGE, escaped};
use super::request::Call;
use super::state::Snapshot;
use crate::command::services::draw::WORST_FIRST;
use crate::view::{
    ClusterHealth, Node, Process, PromqlResult, PromqlSeries, Quorum, ResponseTime, Service, ServiceDetail,
    Side, Stamp,
};
use quorate_common::catalog;
use quorate_common::model::cluster::QuorumStatus;
use quorate_common::model::node::{Health, Liveness};
use quorate_common::model::time::WallTime;
use std::collections::BTreeMap;
use std::time::Duration;

/// How far back the log and a service's chart reach.
pub(crate) const RECENT: Duration = Duration::from_secs(15 * 60);
/// The interval at which the aggregator stores health series.
const STORED_EVERY: Duration = Duration::from_secs(15);

/// Declares the names of metrics as constants, which can be patterns, and `STATES` as the list of them.
macro_rules! states {
    ($($metric:ident)*) => {
        $(const $metric: &str = catalog::$metric.name;)*
        const STATES: &[&str] = &[$($metric),*];
    };
}

states! {
    NODE_UP NODE_LEFT NODE_DOWN_INFO NODE_HEALTH
    CLUSTER_HEALTH HEALTHY_NODES TOTAL_NODES
    QUORUM_STATUS QUORUM_DECLARED QUORUM_NEEDED QUORUM_ALIVE QUORUM_MARGIN QUORUM_SIDE_VOTES
    SERVICE_STATUS SERVICE_RESPONSE SERVICE_PROBLEM_INFO
}

/// Asks for the state of all nodes, clusters and services, and when it was stored.
pub(crate) fn snapshot_call(at: Stamp) -> Call {
    let stored_at = r#"label_replace(max(timestamp(quorate_total_nodes)), "__name__", "stored_at", "", "")"#;
    Call::Instant { expr: format!(r#"{{__name__=~"{}"}} or {stored_at}"#, STATES.join("|")), at }
}

/// Fills a snapshot from the result of [`snapshot_call`].
pub(crate) fn fill(snapshot: &mut Snapshot, result: &PromqlResult) {
    let mut nodes = BTreeMap::new();
    let mut clusters = BTreeMap::new();
    let mut services = BTreeMap::new();
    for series in &result.series {
        let Some(value) = series.sample.map(|sample| sample.value.0) else { continue };
        let name = label(series, "__name__");
        let key = |name| label(series, name).to_owned();
        if name == "stored_at" {
            snapshot.stored_at = Some(Stamp(WallTime((value * 1e9) as i64)));
        } else if name.starts_with("quorate_node_") {
            set_node(nodes.entry(key("node")).or_insert_with(|| new_node(series)), series, value);
        } else if name.starts_with("quorate_service_") {
            let new = || Service { name: key("service"), status: "UNKNOWN", ..Service::default() };
            set_service(services.entry(key("service")).or_insert_with(new), series, value);
        } else {
            set_cluster(clusters.entry(key("cluster")).or_insert_with(|| new_cluster(series)), series, value);
        }
    }

    snapshot.nodes = nodes;
    snapshot.clusters = clusters;
    snapshot.services = Some(services);
    snapshot.is_loaded = true;
}

/// Asks for the recent steps at which a node, cluster, quorum or service entered a state.
pub(crate) fn events_call(end: Stamp) -> Call {
    let metrics = [NODE_HEALTH, CLUSTER_HEALTH, QUORUM_STATUS, SERVICE_STATUS];
    let entered = |name| format!("({name} == 1 and {name} offset {}s == 0)", STORED_EVERY.as_secs());
    // Aligned steps give an event the same time in every query.
    let end = Stamp(WallTime(end.0.0 - end.0.0 % STORED_EVERY.as_nanos() as i64));
    Call::Range {
        expr: metrics.map(entered).join(" or "),
        start: end.before(RECENT),
        end,
        step: STORED_EVERY,
    }
}

/// Logs the result of [`events_call`].
pub(crate) fn log_events(log: &mut Log, result: &PromqlResult) {
    for series in &result.series {
        let (kind, subject, state) = match label(series, "__name__") {
            NODE_HEALTH => ("node", "node", "health"),
            CLUSTER_HEALTH => ("cluster", "cluster", "health"),
            QUORUM_STATUS => ("quorum", "cluster", "status"),
            _ => ("service", "service", "status"),
        };
        for at in series.samples.iter().filter_map(|sample| sample.timestamp) {
            log.change(at, &format!("{kind} {}", label(series, subject)), "", label(series, state), "");
        }
    }
}

/// Asks for a node's process groups; single processes are not stored.
pub(crate) fn processes_call(node: &str, at: Stamp) -> Call {
    let node = format!(r#"node="{}""#, escaped(node));
    let memory = format!(r#"namedprocess_namegroup_memory_bytes{{{node},memtype="resident"}}"#);
    let cpu = format!("namedprocess_namegroup_cpu_seconds_total{{{node}}}");
    let fields = [
        ("cpu", format!("100 * irate({cpu}[{RATE_RANGE}]) and {cpu}")),
        ("share", format!("100 * {memory} / scalar(node_memory_MemTotal_bytes{{{node}}})")),
        ("memory", memory),
        ("threads", format!("namedprocess_namegroup_num_threads{{{node}}}")),
    ];
    let labelled =
        |(field, expr)| format!(r#"label_replace(sum by (groupname) ({expr}), "field", "{field}", "", "")"#);
    Call::Instant { expr: fields.map(labelled).join(" or "), at }
}

/// The result of [`processes_call`], as one row per group, without a PID.
pub(crate) fn processes(result: &PromqlResult) -> Vec<Process> {
    let mut groups: BTreeMap<&str, Process> = BTreeMap::new();
    for series in &result.series {
        let name = label(series, "groupname");
        let value = series.sample.map_or(0.0, |sample| sample.value.0);
        let group =
            groups.entry(name).or_insert_with(|| Process { name: name.to_owned(), ..Process::default() });
        match label(series, "field") {
            "cpu" => group.cpu_percent = value,
            "share" => group.memory_percent = value,
            "memory" => group.memory_bytes = value as u64,
            _ => group.threads = value as u32,
        }
    }

    groups.into_values().collect()
}

/// Asks for a service's recent response times.
pub(crate) fn service_call(name: &str, end: Stamp) -> Call {
    let expr = format!(r#"avg(quorate_service_response_seconds{{service="{}"}})"#, escaped(name));
    Call::Range { expr, start: end.before(RECENT), end, step: STORED_EVERY }
}

/// The result of [`service_call`].
pub(crate) fn service(name: String, result: &PromqlResult) -> ServiceDetail {
    let samples = result.series.iter().flat_map(|series| &series.samples);
    let history =
        samples.filter_map(|it| Some(ResponseTime { timestamp: it.timestamp?, seconds: it.value.0 }));
    let service = Service { name, ..Service::default() };
    ServiceDetail { service, history: history.collect(), step: STORED_EVERY, ..ServiceDetail::default() }
}

fn label<'a>(series: &'a PromqlSeries, name: &str) -> &'a str {
    series.labels.get(name).map_or("", String::as_str)
}

fn new_node(series: &PromqlSeries) -> Node {
    const NOT_OWN: [&str; 8] = ["__name__", "node", "cluster", "zone", "health", "state", "job", "instance"];
    let mut labels = series.labels.clone();
    labels.retain(|name, _| !NOT_OWN.contains(&name.as_str()));

    Node {
        name: label(series, "node").to_owned(),
        cluster: label(series, "cluster").to_owned(),
        zone: series.labels.get("zone").cloned(),
        labels,
        liveness: Liveness::Unknown,
        liveness_detail: Liveness::Unknown,
        health: Health::Unknown,
        role: None,
        weight: 0,
        maintenance: false,
        maintenance_until: None,
        maintenance_reason: None,
        reasons: Vec::new(),
        flapping: false,
        since: None,
        last_heard: None,
        is_unreported: false,
        due: None,
        facts: None,
        ephemeral: false,
        expire_after_seconds: None,
    }
}

fn set_node(node: &mut Node, series: &PromqlSeries, value: f64) {
    match (label(series, "__name__"), value > 0.0) {
        (NODE_HEALTH, true) => node.health = label(series, "health").parse().unwrap_or(node.health),
        (NODE_LEFT, true) => {
            node.liveness = Liveness::Left;
            node.liveness_detail = Liveness::Left;
        }
        (NODE_DOWN_INFO, true) => {
            node.liveness = Liveness::Down;
            node.liveness_detail = label(series, "state").parse().unwrap_or(Liveness::Down);
        }
        // The other series are more specific, in whichever order they arrive.
        (NODE_UP, is_up) if node.liveness == Liveness::Unknown => {
            node.liveness = if is_up { Liveness::Up } else { Liveness::Down };
            node.liveness_detail = node.liveness;
        }
        _ => {}
    }
}

fn new_cluster(series: &PromqlSeries) -> ClusterHealth {
    ClusterHealth {
        cluster: label(series, "cluster").to_owned(),
        status: Health::Unknown,
        quorum_status: QuorumStatus::Unknown,
        quorum: Some(Quorum { total: 0, need: 0, alive: 0, unknown: 0, margin: None, zones: Vec::new() }),
        reasons: Vec::new(),
        healthy_nodes: 0,
        total_nodes: 0,
        degraded_nodes: Vec::new(),
        unhealthy_nodes: Vec::new(),
        unknown_nodes: Vec::new(),
        votes: Vec::new(),
        links: Vec::new(),
        sides: Vec::new(),
        basis: None,
        quorums: Vec::new(),
        mass_loss: None,
        since: None,
        timestamp: None,
    }
}

fn set_cluster(cluster: &mut ClusterHealth, series: &PromqlSeries, value: f64) {
    let count = value as u32;
    let status = label(series, "status").parse().unwrap_or(QuorumStatus::Unknown);
    let Some(quorum) = &mut cluster.quorum else { return };
    match label(series, "__name__") {
        CLUSTER_HEALTH if count > 0 => {
            cluster.status = label(series, "health").parse().unwrap_or(cluster.status)
        }
        QUORUM_STATUS if count > 0 => cluster.quorum_status = status,
        HEALTHY_NODES => cluster.healthy_nodes = count,
        TOTAL_NODES => cluster.total_nodes = count,
        QUORUM_DECLARED => quorum.total = count,
        QUORUM_NEEDED => quorum.need = count,
        QUORUM_ALIVE => quorum.alive = count,
        QUORUM_MARGIN => quorum.margin = Some(count),
        QUORUM_SIDE_VOTES => {
            let members = label(series, "members").split(',').map(|name| name.trim().to_owned()).collect();
            cluster.sides.push(Side { members, votes: count, quorum_status: status, reachable: true });
        }
        _ => {}
    }
}

fn set_service(service: &mut Service, series: &PromqlSeries, value: f64) {
    match label(series, "__name__") {
        SERVICE_STATUS if value > 0.0 => {
            let mut words = WORST_FIRST.iter().map(|(word, _)| *word);
            service.status = words.find(|word| *word == label(series, "status")).unwrap_or(service.status);
        }
        SERVICE_RESPONSE => service.response_seconds = Some(value),
        SERVICE_PROBLEM_INFO => service.reason = label(series, "reason").to_owned(),
        _ => {}
    }
}
