//! Packets processed and dropped per CPU, from `/proc/net/softnet_stat`.

use super::error::SampleError;
use super::keyed::Keyed;
use super::reader::File;
use super::text::{Lines, cell};
use super::{Sampler, Sink, Slot};
use crate::sample::HostPaths;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::Now;

/// The columns that are collected: the first three, and the tenth and eleventh, which old kernels omit.
const COLUMNS: [&MetricDef; 5] = [
    &catalog::SOFTNET_PROCESSED,
    &catalog::SOFTNET_DROPPED,
    &catalog::SOFTNET_TIMES_SQUEEZED,
    &catalog::SOFTNET_RECEIVED_RPS,
    &catalog::SOFTNET_FLOW_LIMIT,
];

/// Reads `/proc/net/softnet_stat`.
pub(super) struct Softnet {
    file: File,
    interval_ms: u32,
    parsed: Vec<(Slot, i64)>,
    cores: Keyed<[Slot; COLUMNS.len()]>,
}

impl Softnet {
    /// Reads below `root`, every `interval_ms`.
    pub(crate) fn new(root: &HostPaths, interval_ms: u32) -> Softnet {
        let file = File::new(root, "proc/net/softnet_stat");
        Softnet { file, interval_ms, parsed: Vec::new(), cores: Keyed::default() }
    }

    fn parse(&mut self, out: &mut Sink) -> Result<(), SampleError> {
        self.parsed.clear();
        let Some((path, bytes)) = self.file.read_if_any()? else { return Ok(()) };
        for (row, mut line) in (0..).zip(Lines::new(path, bytes)) {
            let mut cells = [0; COLUMNS.len()];
            for (place, def) in cells.iter_mut().zip(COLUMNS).take(3) {
                *place = cell(line.hexadecimal(def.name)?);
            }

            line.skip(6);
            for (place, def) in cells.iter_mut().zip(COLUMNS).skip(3) {
                *place = line.hexadecimal_if_any(def.name)?.map_or(0, cell);
            }

            // The backlog length precedes the CPU number.
            line.skip(1);

            // Offline CPUs have no line, so the row number may not be the CPU number.
            let number = line.hexadecimal_if_any("cpu")?.unwrap_or(row);
            let slots = self.cores.entry(&number.to_be_bytes(), || register(number, out))?;
            self.parsed.extend(slots.iter().copied().zip(cells));
        }
        Ok(())
    }
}

fn register(number: u64, out: &mut Sink) -> Result<[Slot; COLUMNS.len()], SampleError> {
    let labels = Labels::new([("cpu", number.to_string())])?;
    Ok(COLUMNS.map(|def| out.slot(def, labels.clone())))
}

impl Sampler for Softnet {
    fn name(&self) -> &'static str {
        "softnet"
    }

    fn interval_ms(&self) -> u32 {
        self.interval_ms
    }

    fn class(&self) -> SeriesClass {
        SeriesClass::System
    }

    fn sample(&mut self, _now: Now, out: &mut Sink) -> Result<(), SampleError> {
        self.parse(out)?;
        for (slot, cell) in &self.parsed {
            out.set(*slot, *cell);
        }
        self.cores.finish(|slots| {
            for slot in slots {
                out.retire(slot);
            }
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::golden::{Board, Tree, sample};
    use super::*;

    #[test]
    fn processors_are_numbered_by_the_kernel_or_by_their_row() {
        let tree = Tree::empty();
        let check = |text: &str, expect: &str| {
            tree.write("proc/net/softnet_stat", text);
            let result = sample(&mut Softnet::new(tree.root(), 1000), &mut Board::default());
            let text = result.unwrap_or_else(|error| error.replace(&tree.display(), ""));
            assert!(text.contains(expect), "{text}");
        };
        check("0000000f 00000001 00000000\n", "node_softnet_dropped_total{cpu=\"0\"} 1\n");
        check("0 0 0\n0 0 2\n", "node_softnet_times_squeezed_total{cpu=\"1\"} 2\n");
        let modern = "ff 0 0 0 0 0 0 0 0 0 0 0 0000001f 0 0\n";
        check(modern, "node_softnet_processed_total{cpu=\"31\"} 255\n");
        let steered = "0 0 0 0 0 0 0 0 0 1a 3\n";
        check(steered, "node_softnet_received_rps_total{cpu=\"0\"} 26\n");
        check(steered, "node_softnet_flow_limit_count_total{cpu=\"0\"} 3\n");
        let error = "failed to parse `/proc/net/softnet_stat` line 1: `node_softnet_dropped_total` is ";
        check("1\n", &format!("{error}missing"));
        check("1 g\n", &format!("{error}`g`, expected a hexadecimal number"));
        check("1 10000000000000000\n", &format!("{error}`10000000000000000`, expected"));
    }
}
