//! The data set (one hour of many identical nodes) and the queries over it.

use crate::store::remote::cluster_of;
use crate::store::words::SECOND;
use anyhow::ensure;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_tests::http::escape;
use quorate_tests::remote_write::encode_labels;
use quorate_tests::swarm::mix::Mix;
use quorate_tests::swarm::script::Profile;
use std::path::Path;

const SERIES: usize = 500;
const EVERY_S: i64 = 15;
/// Samples of each series.
pub const TICKS: u64 = 240;
const SEED: u64 = 9;

/// A query and the names of its figures. `$ratio`, `$event`, `$three` and `$eight` stand for series slots, and `$node`
/// for a different node on each call.
pub struct Question {
    pub p50: &'static str,
    pub p99: &'static str,
    text: &'static str,
    /// Whether it is a range query over an hour.
    is_range: bool,
}

const fn question(p50: &'static str, p99: &'static str, text: &'static str, is_range: bool) -> Question {
    Question { p50, p99, text, is_range }
}

impl Question {
    /// Whether it computes a rate.
    pub fn is_rate(&self) -> bool {
        self.text.contains("rate(")
    }
}

/// The queries sent to all servers.
pub const QUESTIONS: [Question; 8] = [
    question("query.latest_p50_ms", "query.latest_p99_ms", "swarm_ratio{slot=\"$ratio\"}", false),
    question("query.topk_p50_ms", "query.topk_p99_ms", "topk(10, swarm_ratio{slot=\"$ratio\"})", false),
    question(
        "query.topk_rate_p50_ms",
        "query.topk_rate_p99_ms",
        "topk(10, sum by (instance) (rate(swarm_events_total{slot=~\"$three\"}[1m])))",
        false,
    ),
    question(
        "query.avg_p50_ms",
        "query.avg_p99_ms",
        "avg by (cluster) (swarm_ratio{slot=\"$ratio\"})",
        false,
    ),
    question(
        "query.avg_rate_p50_ms",
        "query.avg_rate_p99_ms",
        "avg by (cluster) (rate(swarm_cpu_seconds_total{slot=~\"$eight\"}[1m]))",
        false,
    ),
    question(
        "query.hour_of_one_p50_ms",
        "query.hour_of_one_p99_ms",
        "rate(swarm_events_total{slot=\"$event\",instance=\"$node\"}[1m])",
        true,
    ),
    question(
        "query.hour_of_tenth_p50_ms",
        "query.hour_of_tenth_p99_ms",
        "rate(swarm_events_total{slot=\"$event\",instance=~\"n.*7\"}[1m])",
        true,
    ),
    question(
        "query.hour_avg_p50_ms",
        "query.hour_avg_p99_ms",
        "avg by (cluster) (swarm_ratio{slot=\"$ratio\"})",
        true,
    ),
];

/// An hour of all nodes.
pub struct Hour {
    from: WallTime,
    pub nodes: usize,
    profile: Profile,
    pub specs: Vec<SeriesSpec>,
}

impl Hour {
    /// Creates an hour starting at `from`, or reuses the saved one.
    pub fn new(nodes: usize, from: WallTime, kept: Option<&Path>) -> anyhow::Result<Hour> {
        let profile = Profile::new(SEED, Mix::Hard, SERIES);
        let specs = profile.layout.specs()?;
        let Some(kept) = kept else { return Ok(Hour { from, nodes, profile, specs }) };
        std::fs::create_dir_all(kept)?;
        let about = kept.join(format!("hour-of-{nodes}"));
        let known = std::fs::read_to_string(&about).ok().and_then(|text| text.parse().ok());
        std::fs::write(&about, known.unwrap_or(from.0).to_string())?;
        Ok(Hour { from: WallTime(known.unwrap_or(from.0)), nodes, profile, specs })
    }

    /// When a sample was taken, counted from 1.
    pub fn at_ms(&self, tick: u64) -> i64 {
        (self.from.0 / SECOND + tick.cast_signed() * EVERY_S) * 1_000
    }

    /// The samples of a series of a node: time and value.
    pub fn samples(
        &self,
        node: usize,
        series: usize,
        ticks: std::ops::Range<u64>,
    ) -> impl Iterator<Item = (i64, f64)> + Clone {
        let source = self.profile.source(node as u64);
        ticks.map(move |tick| (self.at_ms(tick), source.value(series, tick)))
    }

    /// The encoded labels of a series of a node.
    pub fn labels(&self, node: usize, spec: &SeriesSpec) -> Vec<u8> {
        let (cluster, instance) = (cluster_of(node), format!("n{node}"));
        let given = [("__name__", &*spec.metric.name), ("cluster", &cluster), ("instance", &instance)];
        encode_labels(spec.labels.iter().chain(given))
    }

    /// The first slots of series of a name, as an alternation.
    fn slots(&self, name: &str, count: usize) -> anyhow::Result<String> {
        let named = self.specs.iter().enumerate().filter(|(_, spec)| &*spec.metric.name == name);
        let slots: Vec<String> = named.map(|(slot, _)| slot.to_string()).take(count).collect();
        ensure!(slots.len() == count, "only {} series are called {name}", slots.len());
        Ok(slots.join("|"))
    }

    /// The request path of a query's n-th call.
    pub fn path(&self, question: &Question, turn: usize) -> anyhow::Result<String> {
        let text = question
            .text
            .replace("$ratio", &self.slots("swarm_ratio", 1)?)
            .replace("$event", &self.slots("swarm_events_total", 1)?)
            .replace("$three", &self.slots("swarm_events_total", 3)?)
            .replace("$eight", &self.slots("swarm_cpu_seconds_total", 8)?)
            .replace("$node", &format!("n{}", turn * 7919 % self.nodes));
        // Between samples, and with more than a minute of data before it.
        let end_s = self.at_ms(20 + turn as u64 % (TICKS - 20)) / 1_000 + 7;
        Ok(path(&text, end_s, question.is_range))
    }
}

/// The request path of an instant query, or of a range query over the preceding hour.
pub fn path(text: &str, end_s: i64, is_range: bool) -> String {
    let query = escape(text);
    let start_s = end_s - TICKS.cast_signed() * EVERY_S;
    match is_range {
        true => {
            format!("/api/v1/query_range?nocache=1&query={query}&start={start_s}&end={end_s}&step={EVERY_S}")
        }
        false => format!("/api/v1/query?nocache=1&query={query}&time={end_s}"),
    }
}
