//! The dashboard queries, and their expected results computed from the generator.

use super::data::{Dataset, collectors};
use anyhow::{Context, bail, ensure};
use quorate_common::model::series::SeriesSpec;
use quorate_tests::http::escape;
use serde::Deserialize;
use std::collections::BTreeMap;

const STEPS: i64 = 720;
/// The range of `rate` and `resets`, and the lookback of a plain selector.
const WINDOW_MS: i64 = 300_000;
/// The last digits of a sum depend on the order of addition.
const ROUNDING: f64 = 1e-9;
/// VictoriaMetrics' `rate` starts at the sample before the range and does not extrapolate. The absolute differences
/// may add up to this share of the sum of all values.
const PEER_RATE_TOLERANCE: f64 = 0.01;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Function {
    Last,
    Rate,
    Resets,
}

/// A range query of 720 steps that ends with the data.
pub struct Panel {
    pub name: &'static str,
    text: &'static str,
    hours: i64,
    /// Whether the query selects a series of a node.
    selects: fn(usize, &SeriesSpec) -> bool,
    function: Function,
    /// The label that identifies a result series. Series with the same value are summed.
    by: &'static str,
}

const CPU_OF_ONE: &str = r#"sum by (mode) (rate(node_cpu_seconds_total{instance="n0"}[5m]))"#;

/// The measured queries.
pub const PANELS: [Panel; 7] = [
    Panel {
        name: "cpu_one_1h",
        text: CPU_OF_ONE,
        hours: 1,
        selects: |node, spec| node == 0 && mode(spec).is_some(),
        function: Function::Rate,
        by: "mode",
    },
    Panel {
        name: "cpu_one_23h",
        text: CPU_OF_ONE,
        hours: 23,
        selects: |node, spec| node == 0 && mode(spec).is_some(),
        function: Function::Rate,
        by: "mode",
    },
    Panel {
        name: "load_all_23h",
        text: "node_load1",
        hours: 23,
        selects: |_, spec| &*spec.metric.name == "node_load1",
        function: Function::Last,
        by: "instance",
    },
    Panel {
        name: "network_all_6h",
        text: "rate(node_network_receive_bytes_total[5m])",
        hours: 6,
        selects: |_, spec| &*spec.metric.name == "node_network_receive_bytes_total",
        function: Function::Rate,
        by: "instance",
    },
    Panel {
        name: "cpu_all_1h",
        text: r#"sum by (instance) (rate(node_cpu_seconds_total{mode!="idle"}[5m]))"#,
        hours: 1,
        selects: |_, spec| mode(spec).is_some_and(|mode| mode != "idle"),
        function: Function::Rate,
        by: "instance",
    },
    Panel {
        name: "idle_all_23h",
        text: r#"sum by (instance) (rate(node_cpu_seconds_total{mode="idle"}[5m]))"#,
        hours: 23,
        selects: |_, spec| mode(spec) == Some("idle"),
        function: Function::Rate,
        by: "instance",
    },
    Panel {
        name: "resets_all_23h",
        text: r#"sum by (instance) (resets(node_cpu_seconds_total{mode="idle"}[5m]))"#,
        hours: 23,
        selects: |_, spec| mode(spec) == Some("idle"),
        function: Function::Resets,
        by: "instance",
    },
];

fn mode(spec: &SeriesSpec) -> Option<&str> {
    spec.labels.get("mode")
}

/// The value at each step, by the value of the panel's identifying label.
pub type Matrix = BTreeMap<String, Vec<f64>>;

#[derive(Deserialize)]
struct Response {
    data: Data,
    #[serde(default)]
    warnings: Vec<String>,
    #[serde(default)]
    infos: Vec<String>,
}

#[derive(Deserialize)]
struct Data {
    result: Vec<Series>,
}

#[derive(Deserialize)]
struct Series {
    metric: BTreeMap<String, String>,
    values: Vec<(f64, String)>,
}

impl Panel {
    fn step_s(&self, dataset: &Dataset) -> i64 {
        (self.hours * 3_600).min(dataset.seconds) / STEPS
    }

    fn steps_ms(&self, dataset: &Dataset) -> impl Iterator<Item = i64> + use<> {
        let (end_s, step_s) = (dataset.end_s, self.step_s(dataset));
        (0..STEPS).rev().map(move |back| (end_s - back * step_s) * 1_000)
    }

    /// The request path. `nocache` turns off VictoriaMetrics' result cache, which outlasts a restart.
    pub fn path(&self, dataset: &Dataset) -> String {
        let (query, end, step) = (escape(self.text), dataset.end_s, self.step_s(dataset));
        let start = end - (STEPS - 1) * step;
        format!("/api/v1/query_range?nocache=1&query={query}&start={start}&end={end}&step={step}")
    }

    /// Checks a response against the expected result. Warnings and results from rollups are errors.
    pub fn check(
        &self,
        dataset: &Dataset,
        body: &[u8],
        expected: &Matrix,
        is_own: bool,
    ) -> anyhow::Result<()> {
        let Response { data, warnings, infos } = serde_json::from_slice(body)?;
        if let Some(note) = warnings.iter().chain(infos.iter().find(|info| info.contains("rollup"))).next() {
            bail!("{note}");
        }
        ensure!(data.result.len() == expected.len(), "{} series, not {}", data.result.len(), expected.len());
        let is_exact = is_own || self.function != Function::Rate;
        let (mut remaining, mut difference, mut total) = (expected.clone(), 0.0, 0.0);
        for Series { metric, values } in data.result {
            let wanted = metric.get(self.by).and_then(|key| remaining.remove(key));
            let wanted = wanted.with_context(|| format!("unexpected series {metric:?}"))?;
            let times = values.iter().map(|(at_s, _)| (at_s * 1e3).round() as i64);
            ensure!(times.eq(self.steps_ms(dataset)), "{metric:?} has other steps, {} in all", values.len());
            for ((at_s, value), wanted) in values.iter().zip(wanted) {
                let apart = (value.parse::<f64>()? - wanted).abs();
                ensure!(
                    !is_exact || apart <= ROUNDING * wanted,
                    "{metric:?} is {value} at {at_s}, not {wanted}"
                );
                // Extrapolation matters most where the range starts before the data.
                if *at_s as i64 > dataset.start_s() + WINDOW_MS / 1_000 {
                    (difference, total) = (difference + apart, total + wanted);
                }
            }
        }
        ensure!(difference <= PEER_RATE_TOLERANCE * total, "off by {:.1} %", 100.0 * difference / total);
        Ok(())
    }
}

/// Computes the result of each panel from the generated samples.
pub fn expected(dataset: &Dataset, panels: &[&Panel]) -> anyhow::Result<Vec<Matrix>> {
    let specs = collectors()?.concat();
    let mut results = vec![Matrix::new(); panels.len()];
    let (mut times, mut columns) = (Vec::new(), vec![Vec::new(); specs.len()]);
    for (node, mut generator) in dataset.generators().into_iter().enumerate() {
        times.clear();
        columns.iter_mut().for_each(Vec::clear);
        for _ in 0..dataset.seconds {
            let (at_ms, cells) = generator.tick();
            times.push(at_ms);
            columns.iter_mut().zip(cells).for_each(|(column, cell)| column.push(*cell));
        }
        for (panel, result) in panels.iter().zip(&mut results) {
            for (spec, cells) in specs.iter().zip(&columns).filter(|(spec, _)| (panel.selects)(node, spec)) {
                let key = spec.labels.get(panel.by).map_or_else(|| format!("n{node}"), str::to_owned);
                let sums = result.entry(key).or_insert_with(|| vec![0.0; STEPS as usize]);
                let values: Vec<f64> = cells.iter().map(|cell| spec.metric.form.value(*cell)).collect();
                for (sum, end_ms) in sums.iter_mut().zip(panel.steps_ms(dataset)) {
                    let after = |limit_ms| times.partition_point(|at_ms| *at_ms <= limit_ms);
                    let range = after(end_ms - WINDOW_MS)..after(end_ms);
                    *sum += evaluate(panel.function, &times[range.clone()], &values[range], end_ms);
                }
            }
        }
    }
    Ok(results)
}

/// Applies a function to the samples of one range, which has at least two.
fn evaluate(function: Function, times: &[i64], values: &[f64], end_ms: i64) -> f64 {
    let last = values.len() - 1;
    let before_resets = values.windows(2).filter(|pair| pair[1] < pair[0]).map(|pair| pair[0]);
    match function {
        Function::Last => values[last],
        Function::Resets => before_resets.count() as f64,
        Function::Rate => {
            let increase = values[last] - values[0] + before_resets.sum::<f64>();
            let sampled = (times[last] - times[0]) as f64;
            let interval = sampled / last as f64;
            // A series that starts within the range is extended by half an interval, and never to below zero.
            let lead = (times[0] - (end_ms - WINDOW_MS)) as f64;
            let lead = if lead < 1.1 * interval { lead } else { interval / 2.0 };
            let lead = if increase > 0.0 { lead.min(sampled * values[0] / increase) } else { lead };
            let covered = lead + sampled + (end_ms - times[last]) as f64;
            increase * covered / sampled / (WINDOW_MS as f64 / 1e3)
        }
    }
}
