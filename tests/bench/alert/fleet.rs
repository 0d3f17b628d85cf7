//! Generates the samples of a workload, as agents' messages.

use super::workload::{Source, Workload};
use crate::store::words::{SECOND, Word};
use quorate_common::cell::Encoder;
use quorate_common::model::series::{SeriesClass, Window};
use quorate_common::model::session::{AgentMessage, Frame, Register, RegisterGroup};
use quorate_common::model::time::WallTime;

/// Nodes that have every series of a workload.
pub struct Fleet {
    load: Workload,
    from: WallTime,
    /// Each node's encoder and current values.
    nodes: Vec<(Encoder, Vec<i64>)>,
}

impl Fleet {
    /// The nodes, and their registrations. The first tick is at `from`.
    pub fn new(load: Workload, from: WallTime) -> anyhow::Result<(Fleet, Vec<Word>)> {
        let (mut fleet, mut words) = (Fleet { load, from, nodes: Vec::new() }, Vec::new());
        for node in 0..load.nodes {
            let (series, mut encoder) = (load.series(node)?, Encoder::new());
            let forms: Vec<_> = series.iter().map(|spec| spec.metric.form.into()).collect();
            encoder.register(0, fleet.window(), &forms)?;
            fleet.nodes.push((encoder, vec![0; series.len()]));
            let (collector, interval_ms, class) = ("bench".into(), fleet.every_ms(), SeriesClass::System);
            let groups =
                vec![RegisterGroup { group: 0, collector, interval_ms, class, first_index: 0, series }];
            words.push((node, AgentMessage::Register(Register { groups, retire: Vec::new() })));
        }
        Ok((fleet, words))
    }

    /// The time of a tick.
    pub fn at(&self, tick: u64) -> WallTime {
        WallTime(self.from.0 + (tick * self.load.every_s).cast_signed() * SECOND)
    }

    fn every_ms(&self) -> u32 {
        self.load.every_s as u32 * 1_000
    }

    fn window(&self) -> Window {
        Window::of_interval_ms(self.every_ms())
    }

    /// Each node's values at the last tick.
    pub fn values(&self) -> impl Iterator<Item = &[i64]> {
        self.nodes.iter().map(|(_, values)| &**values)
    }

    /// All nodes' messages for the next tick.
    pub fn tick(&mut self, tick: u64) -> anyhow::Result<Vec<Word>> {
        let (load, at, window, every_ms) = (self.load, self.at(tick), self.window(), self.every_ms());
        let cell = |value: &i64| match load.source {
            Source::Host => *value,
            Source::Scraped | Source::Remote => (*value as f64).to_bits().cast_signed(),
        };
        let frame = |(node, (encoder, values)): (usize, &mut (Encoder, Vec<i64>))| {
            values.iter_mut().enumerate().for_each(|(series, value)| load.advance(value, node, series, tick));
            let row: Vec<i64> = values.iter().map(cell).collect();
            let encoded = encoder.encode(tick + 1, window, &[0], &row, false)?;
            let frame = AgentMessage::Frame(Frame {
                seq: tick + 1,
                predecessor: encoded.predecessor,
                window: Some(window),
                boot_ns: tick * load.every_s * SECOND.unsigned_abs(),
                wall_ns: at.0,
                next_due_ms: every_ms,
                collected_total: (tick + 1) * row.len() as u64,
                echo: 0,
                groups: encoded.groups,
                cells: encoded.cells,
            });
            Ok((node, frame))
        };
        self.nodes.iter_mut().enumerate().map(frame).collect()
    }
}
