//! A collector's output buffer: a slot is allocated once per series and then only set.
//!
//! Each collector has its own sink, so one that runs on another thread or fails halfway cannot affect the others. The
//! series table maps a sink's slots to agent-wide ones.

use super::error::SampleError;
use super::quota::Priority;
use quorate_common::catalog::MetricDef;
use quorate_common::error::chain;
use quorate_common::model::label::Labels;

/// Maximum live series per collector.
pub(crate) const SERIES_MAX: usize = 50_000;
/// Series of a low priority leave this much of the limit to the others.
const RESERVED: usize = 5_000;

/// A series' position in its sink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slot(u32);

impl Slot {
    /// The slot of a series rejected at the limit. Setting it does nothing.
    const REFUSED: Slot = Slot(u32::MAX);
}

/// One collector's values, keyed by stable slots.
#[derive(Debug, Default)]
pub struct Sink {
    cells: Vec<i64>,
    fresh: Vec<Fresh>,
    gone: Vec<u32>,
    free: Vec<u32>,
    refused: u64,
    skipped: u64,
    priority: Priority,
}

/// A series added since the series table last read the sink.
#[derive(Debug)]
pub(super) struct Fresh {
    pub slot: u32,
    pub def: &'static MetricDef,
    pub labels: Labels,
    pub priority: Priority,
}

impl Sink {
    /// Registers a series. Call it once per series, not once per round.
    pub fn slot(&mut self, def: &'static MetricDef, labels: Labels) -> Slot {
        let reserved = if self.priority > Priority::Normal { RESERVED } else { 0 };
        if self.cells.len() - self.free.len() + reserved >= SERIES_MAX {
            self.refused += 1;
            return Slot::REFUSED;
        }
        let slot = self.free.pop().unwrap_or_else(|| {
            self.cells.push(0);
            (self.cells.len() - 1) as u32
        });
        self.cells[slot as usize] = 0;
        self.fresh.push(Fresh { slot, def, labels, priority: self.priority });
        Slot(slot)
    }

    /// Sets the newest value of a series.
    pub fn set(&mut self, slot: Slot, cell: i64) {
        if let Some(place) = self.cells.get_mut(slot.0 as usize) {
            *place = cell;
        }
    }

    /// Retires a series. Its slot must not be used again.
    pub fn retire(&mut self, slot: Slot) {
        if slot == Slot::REFUSED {
            return;
        }
        // A series that the table never saw needs no retirement.
        match self.fresh.iter().position(|fresh| fresh.slot == slot.0) {
            Some(at) => {
                self.fresh.remove(at);
                self.free.push(slot.0);
            }
            None => self.gone.push(slot.0),
        }
    }

    /// Sets a series that exists only while it has a value. `place` holds its slot.
    pub(super) fn put(
        &mut self,
        place: &mut Option<Slot>,
        cell: Option<i64>,
        def: &'static MetricDef,
        labels: impl FnOnce() -> Labels,
    ) {
        if let Some(cell) = cell {
            let slot = *place.get_or_insert_with(|| self.slot(def, labels()));
            self.set(slot, cell);
        } else if let Some(slot) = place.take() {
            self.retire(slot);
        }
    }

    /// Sets the priority of the series that are registered from now on.
    pub(super) fn prioritize(&mut self, priority: Priority) {
        self.priority = priority;
    }

    /// Counts a value or line that is left out while the rest of the round goes on. Only the first is logged.
    pub(super) fn skip(&mut self, error: &SampleError) {
        if self.skipped == 0 {
            tracing::warn!(error = chain(error), "skipping a value that cannot be read");
        }
        self.skipped += 1;
    }

    /// The value, or `None` after [`Sink::skip`].
    pub(super) fn or_skip<T>(&mut self, result: Result<T, SampleError>) -> Option<T> {
        result.inspect_err(|error| self.skip(error)).ok()
    }

    /// Total values and lines skipped.
    pub(super) fn skipped(&self) -> u64 {
        self.skipped
    }

    /// Total series rejected at the limit.
    pub(super) fn refused(&self) -> u64 {
        self.refused
    }

    /// Counts series that a collector rejected itself.
    #[cfg(target_os = "linux")]
    pub(super) fn refuse(&mut self, series: u64) {
        self.refused += series;
    }

    pub(super) fn cells(&self) -> &[i64] {
        &self.cells
    }

    pub(super) fn take_fresh(&mut self) -> std::vec::Drain<'_, Fresh> {
        self.fresh.drain(..)
    }

    /// Takes the retired series, whose slots can then be reused.
    pub(super) fn take_gone(&mut self) -> Vec<u32> {
        self.free.extend_from_slice(&self.gone);
        std::mem::take(&mut self.gone)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::catalog::LOAD1;

    #[test]
    fn unreported_series_needs_no_retirement() {
        let mut sink = Sink::default();
        let slot = sink.slot(&LOAD1, Labels::default());
        sink.retire(slot);
        assert_eq!(sink.take_fresh().len(), 0);
        assert_eq!(sink.take_gone().len(), 0);
        assert_eq!(sink.slot(&LOAD1, Labels::default()), slot);
    }

    #[test]
    fn too_many_series_are_refused_and_counted() {
        let mut sink = Sink::default();
        let slots: Vec<Slot> = (0..SERIES_MAX + 3).map(|_| sink.slot(&LOAD1, Labels::default())).collect();
        sink.set(slots[SERIES_MAX], 7);
        sink.retire(slots[SERIES_MAX]);
        assert_eq!((sink.refused(), sink.cells().len()), (3, SERIES_MAX));
    }

    #[test]
    fn low_priority_series_leave_room() {
        let mut sink = Sink::default();
        sink.prioritize(Priority::Guest);
        let last = (0..SERIES_MAX).map(|_| sink.slot(&LOAD1, Labels::default())).max_by_key(|slot| slot.0);
        sink.prioritize(Priority::Primary);
        assert_eq!(last, Some(Slot::REFUSED));
        assert_ne!(sink.slot(&LOAD1, Labels::default()), Slot::REFUSED);
    }
}
