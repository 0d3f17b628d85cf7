//! Buffers the samples that rules need from one node until the next evaluation.

use super::plan::{Part, Plan};
use quorate_common::cell::{GroupId, Index};
use quorate_common::model::series::CellForm;
use quorate_promql::cell::ABSENT;
use quorate_query::tsdb_source::plain;
use quorate_tsdb::{AppendOutcome, Arrival, Lane, LayoutVersion, Observer, UnframedSample};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The buffer may grow to this, plus `BUFFER_FACTOR` times the memory of the node's windows. On overflow, the samples
/// are re-read from the store.
const BUFFER_BYTES_MIN: usize = 64 << 10;
/// See [`BUFFER_BYTES_MIN`].
pub(crate) const BUFFER_FACTOR: usize = 4;

/// The values of several series at some timestamps.
#[derive(Debug, Default)]
pub(crate) struct Rows {
    /// The timestamps.
    pub times: Vec<i64>,
    /// Row by row, one per series; [`ABSENT`] if it has no sample.
    pub values: Vec<f64>,
}

/// Collects samples from one node's incoming frames.
#[derive(Debug, Default)]
pub(crate) struct FrameCollector(Mutex<State>);

/// The samples collected since the last evaluation.
#[derive(Debug, Default)]
pub(crate) struct CollectedRows {
    /// New rows for each part of the plan.
    pub rows: Vec<Rows>,
    /// Their size in memory.
    pub bytes: usize,
    /// Samples were missed, so the store must be re-read.
    pub is_lost: bool,
    /// Columns were added or retired.
    pub is_changed: bool,
}

#[derive(Debug, Default)]
struct State {
    collected: CollectedRows,
    plan: Arc<Plan>,
    shape: LayoutVersion,
    held_bytes: usize,
}

impl FrameCollector {
    /// Starts collecting the series in `plan` from frames with this layout.
    pub(crate) fn begin(&self, plan: Arc<Plan>, shape: LayoutVersion) {
        let rows = plan.parts.iter().map(|_| Rows::default()).collect();
        let collected = CollectedRows { rows, ..CollectedRows::default() };
        *self.state() = State { collected, plan, shape, held_bytes: 0 };
    }

    /// Accepts a new frame layout in which no needed column has moved.
    pub(crate) fn accept(&self, shape: LayoutVersion) {
        self.state().shape = shape;
    }

    /// Sets the buffer's limit for windows of this size.
    pub(crate) fn set_limit(&self, held_bytes: usize) {
        self.state().held_bytes = held_bytes;
    }

    /// Takes the samples collected since the last call.
    pub(crate) fn take(&self) -> CollectedRows {
        let collected = &mut self.state().collected;
        CollectedRows {
            rows: collected.rows.iter_mut().map(std::mem::take).collect(),
            bytes: std::mem::take(&mut collected.bytes),
            is_lost: collected.is_lost,
            is_changed: std::mem::take(&mut collected.is_changed),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Observer for FrameCollector {
    fn hear(&self, arrival: &Arrival<'_>) {
        let State { collected, plan, shape, held_bytes } = &mut *self.state();
        let is_full = collected.bytes > BUFFER_BYTES_MIN + BUFFER_FACTOR * *held_bytes;
        if collected.is_lost
            || is_full
            || arrival.lane == Lane::Late
            || arrival.shape.session != shape.session
        {
            *collected = CollectedRows { is_lost: true, ..CollectedRows::default() };
            return;
        }

        collected.is_changed |= arrival.shape != *shape;
        for (part, rows) in plan.parts.iter().zip(&mut collected.rows) {
            if part.group.is_some_and(|group| has(arrival.sampled, group)) {
                collected.bytes += (part.columns.len() + 1) * size_of::<f64>();
                rows.times.push(arrival.at.as_millis());
                rows.values.extend(values(part, arrival));
            }
        }
    }

    fn appended(&self, _: &[UnframedSample], _: &[AppendOutcome]) {
        self.invalidate();
    }

    fn invalidate(&self) {
        self.state().collected.is_lost = true;
    }
}

fn values(part: &Part, arrival: &Arrival<'_>) -> impl Iterator<Item = f64> {
    let row = arrival.decoder.row();
    let decoder = arrival.decoder;
    let value = move |(index, form): (Index, CellForm)| {
        let cell = row.get(index as usize)?;
        decoder.group_of(index).is_some().then(|| plain(form.value(*cell)))
    };
    part.columns.iter().map(move |column| column.cell.and_then(value).unwrap_or(ABSENT))
}

fn has(sampled: &[u8], group: GroupId) -> bool {
    sampled.get(group as usize / 8).is_some_and(|byte| byte >> (group % 8) & 1 == 1)
}
