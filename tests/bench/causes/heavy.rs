//! A heavy and a light node cross thresholds in turn, one tick apart.
//!
//! The heavy node has 10,000 series that all change with every tick, ten minutes of them, and a million log lines. The
//! light one has 100 such series and no log. Neither sends evidence, so each page includes the full wait for it.

use super::lines::{self, Levels, PLANTED, SERVICES};
use super::node::{HISTORY_TICKS, Node};
use anyhow::{Context, ensure};
use quorate_proto::v1::Role;
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::connection::Connection;
use quorate_tests::sink::{Received, Sink};
use quorate_tests::swarm::Profile;
use quorate_tests::swarm::mix::{Layout, Mix};
use quorate_tests::{Programs, http};
use std::fmt::Write as _;
use std::sync::Arc;
use tempfile::TempDir;

/// Alerts of each node.
pub const TRIALS: u64 = 10;
/// Each node's name, service and number of series.
const NODES: [(&str, &str, usize); 2] = [("heavy", SERVICES[0], 10_000), ("light", "cart", 100)];
const METRIC: &str = "swarm_events_total";
/// The tick of the first crossing, which leaves time to receive the history.
const FIRST: u64 = HISTORY_TICKS + 20;
const RANKINGS: usize = 5;
/// Fewer lines than the most frequent error of the alert's service has, at either mix of levels.
const USUAL_ERRORS_MIN: u64 = 40;

/// An aggregator whose alerts have all been paged.
pub struct Heavy {
    /// The times from the sample to the page, for the heavy node and the light one.
    pub pages_ms: [Vec<f64>; 2],
    token: String,
    _nodes: Vec<Node>,
    cluster: Cluster,
    _sink: Sink,
    _rules: TempDir,
}

impl Heavy {
    /// Loads the history, plants the cause, and waits for the pages of `trials` alerts of each node.
    pub async fn run(programs: &Programs, levels: Levels, trials: u64) -> anyhow::Result<Heavy> {
        let (profiles, rules) = (NODES.map(|(.., series)| profile(series)), tempfile::tempdir()?);
        std::fs::write(rules.path().join("crossings.yml"), crossing_rules(&profiles, trials)?)?;
        let (cluster, sink) = super::start(programs, rules.path()).await;
        let identities = cluster.enrol_observers(NODES.map(|(name, ..)| name.to_owned())).await;
        let token = cluster.http_token("bench", Role::Operator).await.token;
        let mut connection = Connection::open(cluster.ports.http.parse()?, &token)?;
        lines::push_history(&mut connection, NODES[0].0, levels)?;
        let mut nodes = Vec::new();
        for (identity, profile) in identities.iter().zip(&profiles) {
            nodes.push(Node::start(&cluster.ports.grpc, identity, profile).await?);
        }
        nodes[0].until_received(HISTORY_TICKS).await?;
        // Acknowledgements are several ticks apart, so they cannot time the cause.
        tokio::time::sleep(nodes[0].due(FIRST - 3).since(now())).await;
        lines::push_cause(&mut connection, NODES[0].0)?;
        ensure!(now() < nodes[0].due(FIRST), "the history was not received before the first alert");

        let mut pages_ms = [Vec::new(), Vec::new()];
        for (place, trial) in (0..trials).flat_map(|trial| [(0, trial), (1, trial)]) {
            let name = format!("\"{}\"", alert_name(place, trial));
            let is_it = |page: &Received| page.body.contains(&name);
            let received = sink.until(|received| received.iter().any(is_it)).await;
            let paged = received.into_iter().find(is_it).context("no page")?.at.boot;
            pages_ms[place].push(paged.since(nodes[place].due(crossed(place, trial))).as_secs_f64() * 1e3);
        }
        Ok(Heavy { pages_ms, token, _nodes: nodes, cluster, _sink: sink, _rules: rules })
    }

    /// Times rankings of the heavy node's first alert, in milliseconds. Each must be complete and name the new error.
    pub async fn rank(self) -> anyhow::Result<Vec<f64>> {
        let (path, mut spans_ms) = (format!("/api/v1/causes?alert={}", alert_name(0, 0)), Vec::new());
        for _ in 0..RANKINGS {
            let begin = now();
            let answer = http::get(&self.cluster.ports.http, &path, &self.token).await;
            spans_ms.push(now().since(begin).as_secs_f64() * 1e3);
            let json = answer.json();
            let (ranking, warnings) = (&json["data"], json["warnings"].as_array());
            let excerpt = ranking["candidates"][0]["excerpt"].as_str().unwrap_or_default();
            ensure!(
                ranking["found"] == true && excerpt.ends_with(PLANTED),
                "the cause was not found: {json}"
            );
            ensure!(warnings.is_none_or(Vec::is_empty), "something was left out: {warnings:?}");
            let usual = ranking["errors"][1]["count"].as_u64();
            ensure!(usual >= Some(USUAL_ERRORS_MIN), "the usual errors were not counted: {json}");
        }
        Ok(spans_ms)
    }
}

fn profile(series: usize) -> Profile {
    Profile { layout: Arc::new(Layout::without_constants(series)), ..Profile::new(1, Mix::Hard, series) }
}

fn alert_name(place: usize, trial: u64) -> String {
    format!("{}_{trial}", NODES[place].0)
}

/// The first tick at which the rule of a trial holds.
fn crossed(place: usize, trial: u64) -> u64 {
    FIRST + 2 * trial + place as u64
}

fn crossing_rules(profiles: &[Profile; 2], trials: u64) -> anyhow::Result<String> {
    let mut text = "groups:\n- name: crossings\n  rules:\n".to_owned();
    for (place, ((node, service, _), profile)) in NODES.into_iter().zip(profiles).enumerate() {
        let specs = profile.layout.specs()?;
        let slot = specs.iter().position(|spec| &*spec.metric.name == METRIC).context("no counter")?;
        for trial in 0..trials {
            let before = profile.source(place as u64).value(slot, crossed(place, trial) - 1);
            writeln!(text, "  - alert: {}", alert_name(place, trial))?;
            writeln!(text, "    expr: {METRIC}{{node=\"{node}\",slot=\"{slot}\"}} > {before}")?;
            writeln!(text, "    labels: {{severity: critical, service: {service}}}")?;
        }
    }
    Ok(text)
}
