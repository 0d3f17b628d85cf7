//! Per-node health and sample delivery metrics.

use super::Metrics;
use super::family::{Family, yes};
use quorate_common::catalog;
use quorate_common::model::cluster::{NodeVerdict, Snapshot};
use quorate_common::model::node::{Health, Liveness, NodeId};
use quorate_ingest::connections::KnownNode;
use quorate_query::performance;
use quorate_query::series::Source;
use std::collections::HashMap;

/// Collects all node metric families except performance scores.
pub(crate) fn families(metrics: &Metrics, snapshot: &Snapshot, known: &[KnownNode]) -> Vec<Family> {
    let known: HashMap<NodeId, &KnownNode> = known.iter().map(|known| (known.node, known)).collect();
    let mut law = SampleAccounting::new();
    let mut state = State::new();
    let mut cloned = Family::of(&catalog::NODE_CLONED);
    let now = metrics.clock.now().boot;
    for node in &snapshot.nodes {
        if let Some(known) = known.get(&node.member.id) {
            law.add(node, known);
            if let Some(hosts) = known.delivery.cloned_hosts(now) {
                let [cluster, name] = labels(node);
                cloned.push(&[cluster, ("hosts", hosts.as_str()), name], 1.0);
            }
        }
        state.add(metrics, node);
    }

    let SampleAccounting { collected, stored, dropped, open } = law;
    let State { up, health, series, frames, skew } = state;
    vec![collected, stored, dropped, open, up, health, series, frames, skew, cloned]
}

/// Collects performance scores. Reads recent history for each node.
pub(crate) fn performance(metrics: &Metrics, snapshot: &Snapshot) -> Family {
    let mut family = Family::of(&catalog::PERFORMANCE);
    for node in &snapshot.nodes {
        perform(metrics, node, &mut family);
    }
    family
}

fn labels(node: &NodeVerdict) -> [(&'static str, &str); 2] {
    [("cluster", &node.member.cluster), ("node", node.member.name.as_str())]
}

/// Sample accounting: every collected sample is stored, dropped or open.
struct SampleAccounting {
    collected: Family,
    stored: Family,
    dropped: Family,
    open: Family,
}

impl SampleAccounting {
    fn new() -> SampleAccounting {
        SampleAccounting {
            collected: Family::of(&catalog::SAMPLES_COLLECTED),
            stored: Family::of(&catalog::SAMPLES_STORED),
            dropped: Family::of(&catalog::SAMPLES_DROPPED),
            open: Family::of(&catalog::SAMPLES_OPEN),
        }
    }

    fn add(&mut self, node: &NodeVerdict, known: &KnownNode) {
        let [cluster, name] = labels(node);
        let counts = known.delivery.durable_counts();
        self.collected.push(&[cluster, name], counts.collected as f64);
        self.stored.push(&[cluster, name], counts.stored as f64);
        // Samples that could not be written to disk also count as open.
        self.open.push(&[cluster, name], known.delivery.counts().open() as f64);
        for (cause, count) in &counts.dropped {
            self.dropped.push(&[cluster, name, ("cause", cause.as_str())], *count as f64);
        }
    }
}

/// Liveness, health and ingest metrics.
struct State {
    up: Family,
    health: Family,
    series: Family,
    frames: Family,
    skew: Family,
}

impl State {
    fn new() -> State {
        State {
            up: Family::of(&catalog::NODE_UP),
            health: Family::of(&catalog::NODE_HEALTH),
            series: Family::of(&catalog::NODE_SERIES),
            frames: Family::of(&catalog::NODE_FRAMES),
            skew: Family::of(&catalog::NODE_SKEW),
        }
    }

    fn add(&mut self, metrics: &Metrics, node: &NodeVerdict) {
        let [cluster, name] = labels(node);
        self.up.push(&[cluster, name], yes(node.liveness == Liveness::Up));

        for word in Health::ALL {
            let labels = [cluster, name, ("health", word.as_str())];
            self.health.push(&labels, yes(node.health == *word));
        }

        let Some(row) = metrics.live.get(node.member.id) else { return };
        let activity = row.facts();
        self.series.push(&[cluster, name], row.series_count() as f64);
        self.frames.push(&[cluster, name], activity.frames as f64);

        if activity.last_frame.is_some() {
            self.skew.push(&[cluster, name], activity.skew_ms as f64 / 1000.0);
        }
    }
}

/// Skips nodes that are not reporting, whose scores would be stale.
fn perform(metrics: &Metrics, node: &NodeVerdict, family: &mut Family) {
    if !matches!(node.liveness, Liveness::Up | Liveness::Suspect) {
        return;
    }

    let members = std::slice::from_ref(&node.member);
    let now = metrics.clock.now().wall;
    let source = Source { members, live: &metrics.live, store: &*metrics.store, now };
    let [cluster, name] = labels(node);
    for score in performance::scores(source, &node.member) {
        family.push(&[cluster, ("component", score.component.as_str()), name], score.score);
    }

    for component in crate::dto::component::reported(metrics.agents.records(), node) {
        let score = component.details.get("performance_score").and_then(|text| text.parse::<f64>().ok());
        let is_host = component.component.parse::<performance::Component>().is_ok();
        if let Some(score) = score.filter(|score| !is_host && (0.0..=100.0).contains(score)) {
            family.push(&[cluster, ("component", &component.component), name], score);
        }
    }
}
