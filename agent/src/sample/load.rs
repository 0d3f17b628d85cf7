//! Load averages: `/proc/loadavg`.

use super::error::SampleError;
use super::reader::File;
use super::text::Line;
use super::{Sampler, Sink, Slot};
use crate::sample::HostPaths;
use quorate_common::catalog::{LOAD1, LOAD5, LOAD15};
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::Now;

/// Reads `/proc/loadavg`.
pub(super) struct Load {
    file: File,
    interval_ms: u32,
    slots: [Option<Slot>; 3],
}

impl Load {
    /// Reads below `root`, every `interval_ms`.
    pub(crate) fn new(root: &HostPaths, interval_ms: u32) -> Load {
        Load { file: File::new(root, "proc/loadavg"), interval_ms, slots: [None; 3] }
    }
}

impl Sampler for Load {
    fn name(&self) -> &'static str {
        "load"
    }

    fn interval_ms(&self) -> u32 {
        self.interval_ms
    }

    fn class(&self) -> SeriesClass {
        SeriesClass::System
    }

    fn sample(&mut self, _now: Now, out: &mut Sink) -> Result<(), SampleError> {
        let (path, bytes) = self.file.read()?;
        let mut line = Line::whole(path, bytes);
        let cells = ["load1", "load5", "load15"].map(|field| line.hundredths(field));
        if let [Err(error), Err(_), Err(_)] = cells {
            return Err(error);
        }
        for ((slot, def), cell) in self.slots.iter_mut().zip([&LOAD1, &LOAD5, &LOAD15]).zip(cells) {
            let cell = out.or_skip(cell);
            out.put(slot, cell, def, Labels::default);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::golden::{Board, Tree, sample};
    use super::*;

    #[test]
    fn parses_loadavg_or_reports_error() {
        let tree = Tree::empty();
        for (text, expect) in [
            ("0.55 1.91 107.75 2/91 28279\n", "node_load1 0.55\nnode_load15 107.75\nnode_load5 1.91\n"),
            ("nan 0.91\n", "node_load5 0.91\n"),
            ("", "failed to parse `/proc/loadavg` line 1: `load1` is missing"),
        ] {
            tree.write("proc/loadavg", text);
            let result = sample(&mut Load::new(tree.root(), 1000), &mut Board::default());
            assert_eq!(result.unwrap_or_else(|error| error.replace(&tree.display(), "")), expect);
        }
    }
}
