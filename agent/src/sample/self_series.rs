//! The series that describe sampling itself: collector success, skipped rounds, omitted series and the agent's usage.

use super::budget::ResourceSample;
use super::round::SlotMap;
use super::runner::Runner;
use super::{Sink, Slot};
use quorate_common::catalog;
use quorate_common::model::label::Labels;

/// The series of the last group.
pub(super) struct SelfSeries {
    pub group: u32,
    pub sink: Sink,
    pub map: SlotMap,
    pub skipped: [Slot; 2],
    /// The agent's budget step, CPU time and memory, once measured.
    budget: [Option<Slot>; 3],
    refused: (Slot, u64),
    parse_errors: (Slot, u64),
    omitted: Slot,
}

impl SelfSeries {
    pub(crate) fn new(group: u32) -> SelfSeries {
        let mut sink = Sink::default();
        let skipped = ["queue_full", "late"]
            .map(|reason| sink.slot(&catalog::SAMPLES_SKIPPED, one_label("reason", reason)));
        SelfSeries {
            group,
            map: SlotMap::default(),
            skipped,
            budget: [None; 3],
            refused: (sink.slot(&catalog::SERIES_REFUSED, Labels::default()), 0),
            parse_errors: (sink.slot(&catalog::PARSE_ERRORS, Labels::default()), 0),
            omitted: sink.slot(&catalog::SERIES_OMITTED, Labels::default()),
            sink,
        }
    }

    /// Records what the collectors left out, and the series `omitted` because of the quota.
    pub(crate) fn report<'a>(&mut self, runners: impl Iterator<Item = &'a Runner> + Clone, omitted: usize) {
        let sinks = runners.filter_map(Runner::sink);
        let sums: [u64; 2] = [sinks.clone().map(Sink::refused).sum(), sinks.map(Sink::skipped).sum()];
        for ((slot, total), sum) in [&mut self.refused, &mut self.parse_errors].into_iter().zip(sums) {
            // The sum omits any sink that is in use by a running call.
            *total = sum.max(*total);
            self.sink.set(*slot, total.cast_signed());
        }
        self.sink.set(self.omitted, omitted as i64);
    }

    /// Records the agent's own usage and budget step.
    pub(crate) fn set_budget(&mut self, step: usize, spent: &ResourceSample) {
        let cpu = catalog::AGENT_CPU_SECONDS.form.cell(spent.cpu.as_secs_f64());
        let kib = spent.bytes.map(|bytes| (bytes / 1024).cast_signed());
        let all = [
            (&catalog::BUDGET_STEP, Some(step as i64)),
            (&catalog::AGENT_CPU_SECONDS, Some(cpu)),
            (&catalog::AGENT_RESIDENT_MEMORY, kib),
        ];
        for ((def, cell), place) in all.into_iter().zip(&mut self.budget) {
            if cell.is_some() {
                self.sink.put(place, cell, def, Labels::default);
            }
        }
    }
}

/// These labels are always valid, so the empty fallback is never used.
pub(super) fn one_label(name: &'static str, value: &'static str) -> Labels {
    Labels::new([(name, value)]).unwrap_or_default()
}
