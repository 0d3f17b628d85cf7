//! Remote-writes a dataset. Each request is built once and sent to every server in turn.

use super::data::{Dataset, Generator, SERIES, Source, collectors};
use crate::query::asked::Asked;
use crate::query::host::Host;
use quorate_common::model::series::{CellForm, SeriesSpec};
use quorate_tests::remote_write::{compress, encode_labels, put_series};

/// Seconds that are sent over one connection, and in one bulk request.
const SLICE_S: i64 = 360;
/// Prometheus' default `max_samples_per_send`.
const LIVE_SAMPLES: usize = 2_000;

/// How samples are grouped into requests.
#[derive(Clone, Copy, Debug)]
pub enum Shape {
    /// Six minutes of one node per request: about 30,000 samples, with each series' labels once.
    Bulk,
    /// 2,000 samples per request, each with its labels, as Prometheus sends them.
    Live,
}

/// A node's generator, with the encoded labels and the cell form of each series.
struct Target {
    generator: Generator,
    series: Vec<(Vec<u8>, CellForm)>,
}

/// Writes the dataset to every host, in time order.
pub fn write(dataset: &Dataset, shape: Shape, hosts: &[&Host]) -> anyhow::Result<()> {
    let specs = collectors()?.concat();
    let target = |(node, generator)| {
        let series = specs.iter().map(|spec| (labels(dataset.source, node, spec), spec.metric.form));
        Target { generator, series: series.collect() }
    };
    let mut targets: Vec<Target> = dataset.generators().into_iter().enumerate().map(target).collect();
    for from in (0..dataset.seconds).step_by(SLICE_S as usize) {
        // VictoriaMetrics ends a connection after two minutes.
        let mut clients =
            hosts.iter().map(|host| Asked::connect(host)).collect::<anyhow::Result<Vec<_>>>()?;
        let mut send = |body: &mut Vec<u8>| {
            let packed = compress(body);
            body.clear();
            clients.iter_mut().try_for_each(|client| client.write(&packed))
        };
        let ticks = SLICE_S.min(dataset.seconds - from);
        match shape {
            Shape::Bulk => bulk(&mut targets, ticks, &mut send)?,
            Shape::Live => live(&mut targets, ticks, &mut send)?,
        }
    }
    Ok(())
}

fn bulk(
    targets: &mut [Target],
    ticks: i64,
    send: &mut impl FnMut(&mut Vec<u8>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let (mut body, mut rows) = (Vec::new(), Vec::<(i64, [i64; SERIES])>::new());
    for Target { generator, series } in targets {
        rows.clear();
        for _ in 0..ticks {
            let (at_ms, cells) = generator.tick();
            rows.push((at_ms, *cells));
        }
        for (index, (labels, form)) in series.iter().enumerate() {
            let samples = rows.iter().map(|(at_ms, cells)| (*at_ms, form.value(cells[index])));
            put_series(&mut body, labels, samples);
        }
        send(&mut body)?;
    }
    Ok(())
}

fn live(
    targets: &mut [Target],
    ticks: i64,
    send: &mut impl FnMut(&mut Vec<u8>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let (mut body, mut samples) = (Vec::new(), 0);
    for _ in 0..ticks {
        for Target { generator, series } in &mut *targets {
            let (at_ms, cells) = generator.tick();
            for ((labels, form), cell) in series.iter().zip(cells) {
                put_series(&mut body, labels, std::iter::once((at_ms, form.value(*cell))));
                samples += 1;
                if samples % LIVE_SAMPLES == 0 {
                    send(&mut body)?;
                }
            }
        }
    }
    if body.is_empty() { Ok(()) } else { send(&mut body) }
}

/// The peer's copy of agent data gets the labels that the aggregator adds to a node's series.
fn labels(source: Source, node: usize, spec: &SeriesSpec) -> Vec<u8> {
    let node = format!("n{node}");
    let target: &[(&str, &str)] = match source {
        Source::Remote => &[("instance", &node), ("job", "node")],
        Source::Agents => &[("instance", &node), ("job", "quorate"), ("node", &node), ("cluster", "default")],
    };
    encode_labels(spec.labels.iter().chain(target.iter().copied()).chain([("__name__", &*spec.metric.name)]))
}
