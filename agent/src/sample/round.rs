//! A sampling round, and the table that assigns slots to its series.

use super::quota::Priority;
use super::sink::Sink;
use quorate_common::model::series::{SeriesClass, SeriesSpec};
use quorate_common::model::time::Now;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What was sampled at one tick.
#[derive(Clone, Debug)]
pub struct Round {
    /// When it was sampled.
    pub at: Now,
    /// How long until the next tick.
    pub next_due_ms: u32,
    /// New series, in slot order.
    pub registered: Vec<NewSeries>,
    /// Retired slots. A slot is never reused in the round that retires it.
    pub retired: Vec<u32>,
    /// Groups that were sampled; the others have no sample at this tick.
    pub sampled: Vec<u32>,
    /// The newest cell of every slot, indexed by slot; meaningless for a retired one.
    pub cells: Vec<i64>,
    /// All groups so far, indexed by group; none ever changes.
    pub groups: Arc<[GroupInfo]>,
}

/// A newly registered series.
#[derive(Clone, Debug, PartialEq)]
pub struct NewSeries {
    /// Its group.
    pub group: u32,
    /// Its agent-wide slot. Slots are reused after retirement, so the table is only as large as the peak number of live
    /// series.
    pub slot: u32,
    /// Its metric and labels.
    pub spec: SeriesSpec,
}

/// One group: the series of one collector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupInfo {
    /// Its number, from 0.
    pub group: u32,
    /// The name of the collector.
    pub collector: String,
    /// How often it is sampled.
    pub interval_ms: u32,
    /// The retention class of its series.
    pub class: SeriesClass,
}

/// The samples of one tick, for a tap, which also sees ticks that are not sent.
#[derive(Clone, Debug)]
pub struct Moment<'a> {
    /// When it was sampled.
    pub at: Now,
    /// How many groups there are.
    pub groups: u32,
    /// Retired slots.
    pub retired: Vec<u32>,
    /// New series; none uses a slot retired at this tick.
    pub registered: Vec<NewSeries>,
    /// Groups that were sampled.
    pub sampled: Vec<u32>,
    /// The newest cell of every slot.
    pub cells: &'a [i64],
}

/// Observes every tick, on the sampling thread.
pub trait Tap: Send {
    /// The tick interval that it needs.
    fn interval_ms(&self) -> u32;

    /// Receives one tick.
    fn take(&mut self, moment: &Moment<'_>);
}

/// Assigns slots to the series of all sinks and holds their newest cells.
///
/// It has two consumers: the rounds that are sent, and a tap that also sees the ticks between them. A slot is freed
/// once both have seen its retirement.
#[derive(Debug, Default)]
pub(super) struct SeriesTable {
    cells: Vec<i64>,
    /// Not yet in a round.
    unsent: PendingChanges,
    /// Not yet in a moment.
    pending: PendingChanges,
    free: Vec<u32>,
    /// Slots of series that were added and retired between two rounds; freed after the next moment.
    passed: Vec<u32>,
}

/// Changes since a consumer last read.
#[derive(Debug, Default)]
struct PendingChanges {
    registered: Vec<NewSeries>,
    retired: Vec<u32>,
    sampled: Vec<u32>,
}

/// Maps one sink's slots to agent-wide slots and their series; `NONE` if unused.
#[derive(Debug, Default)]
pub(super) struct SlotMap {
    slots: Vec<u32>,
    specs: Vec<Option<SeriesSpec>>,
    /// Whether the tap does not see these series.
    is_unrecorded: bool,
    /// Whether these series count against the host's quota. If so, new ones are held until they are released.
    is_limited: bool,
    priorities: Vec<Priority>,
    /// The newest cells of the series that have no agent-wide slot.
    held: BTreeMap<u32, i64>,
    is_changed: bool,
}

impl SlotMap {
    /// A map for a collector of this class. Only host series are recorded, so that containers and units cannot
    /// displace them from the flight recorder.
    pub(crate) fn of_class(class: SeriesClass) -> SlotMap {
        let is_host = class != SeriesClass::Other;
        SlotMap { is_unrecorded: !is_host, is_limited: is_host, ..SlotMap::default() }
    }

    pub(crate) fn is_limited(&self) -> bool {
        self.is_limited
    }

    /// Whether series were added or removed since the last call.
    pub(crate) fn take_changed(&mut self) -> bool {
        std::mem::take(&mut self.is_changed)
    }

    /// All series, held or not, with their slots in the sink.
    pub(crate) fn series(&self) -> impl Iterator<Item = (u32, &SeriesSpec, Priority)> {
        let all = (0..).zip(&self.specs).zip(&self.priorities);
        all.filter_map(|((local, spec), priority)| Some((local, spec.as_ref()?, *priority)))
    }

    /// The number of series that are sent.
    pub(crate) fn sent_series(&self) -> usize {
        self.slots.iter().filter(|slot| **slot != NONE).count()
    }

    pub(crate) fn is_held(&self, local: u32) -> bool {
        self.slots[local as usize] == NONE
    }

    /// The most series that it has had at once, if they are unrecorded; otherwise 0.
    pub(crate) fn unrecorded_series(&self) -> u64 {
        if self.is_unrecorded { self.slots.len() as u64 } else { 0 }
    }
}

const NONE: u32 = u32::MAX;

impl SeriesTable {
    /// Copies a collector's samples after a successful run.
    pub(crate) fn absorb(&mut self, group: u32, sink: &mut Sink, map: &mut SlotMap) {
        // Retire first, since the sink may reuse those slots from here on.
        for local in sink.take_gone() {
            self.hold(map, local);
            map.held.remove(&local);
            map.specs[local as usize] = None;
            map.is_changed = true;
        }

        map.slots.resize(sink.cells().len(), NONE);
        map.specs.resize(sink.cells().len(), None);
        map.priorities.resize(sink.cells().len(), Priority::default());

        for fresh in sink.take_fresh() {
            map.specs[fresh.slot as usize] =
                Some(SeriesSpec { metric: fresh.def.metric(), labels: fresh.labels });
            map.priorities[fresh.slot as usize] = fresh.priority;
            map.is_changed = true;
            map.held.insert(fresh.slot, 0);
            if !map.is_limited {
                self.release(group, map, fresh.slot);
            }
        }

        for (local, cell) in &mut map.held {
            *cell = sink.cells()[*local as usize];
        }

        for (cell, slot) in sink.cells().iter().zip(&map.slots) {
            if *slot != NONE {
                self.cells[*slot as usize] = *cell;
            }
        }

        if !map.is_unrecorded {
            self.pending.sampled.push(group);
        }

        self.unsent.sampled.push(group);
    }

    /// Registers a series if it is held.
    pub(crate) fn release(&mut self, group: u32, map: &mut SlotMap, local: u32) {
        if let (Some(cell), Some(spec)) = (map.held.remove(&local), &map.specs[local as usize]) {
            map.slots[local as usize] = self.begin(group, spec.clone(), cell, map.is_unrecorded);
        }
    }

    /// Registers all held series of a map.
    pub(crate) fn release_all(&mut self, group: u32, map: &mut SlotMap) {
        while let Some(local) = map.held.keys().next().copied() {
            self.release(group, map, local);
        }
    }

    /// Retires a series that its collector still has, until it is released.
    pub(crate) fn hold(&mut self, map: &mut SlotMap, local: u32) {
        let slot = std::mem::replace(&mut map.slots[local as usize], NONE);
        if slot != NONE {
            map.held.insert(local, self.cells[slot as usize]);
            self.end(slot, map.is_unrecorded);
        }
    }

    /// Holds all series of a map that count against the quota.
    pub(crate) fn hold_all(&mut self, map: &mut SlotMap) {
        if map.is_limited {
            for local in 0..map.slots.len() as u32 {
                self.hold(map, local);
            }
            map.is_changed = true;
        }
    }

    /// The changes since the last moment. Call it before closing the round of the same tick.
    pub(crate) fn moment(&mut self, at: Now, groups: u32) -> Moment<'_> {
        self.free.append(&mut self.passed);
        let PendingChanges { registered, retired, sampled } = std::mem::take(&mut self.pending).sorted();
        Moment { at, groups, retired, registered, sampled, cells: &self.cells }
    }

    /// Moves all series of a map, with their newest cells, to another group. Call it before sampling a tick, never
    /// between its moment and its round.
    pub(crate) fn regroup(&mut self, from: u32, to: u32, map: &mut SlotMap) {
        // Drop samples taken between rounds: the new series are sampled again before the next one.
        self.unsent.sampled.retain(|group| *group != from);
        let live = map.slots.iter_mut().zip(&map.specs).filter(|(slot, _)| **slot != NONE);
        for (slot, spec) in live.filter_map(|(slot, spec)| Some((slot, spec.as_ref()?))) {
            let cell = self.cells[*slot as usize];
            self.end(*slot, map.is_unrecorded);
            *slot = self.begin(to, spec.clone(), cell, map.is_unrecorded);
        }
    }

    fn end(&mut self, slot: u32, is_unrecorded: bool) {
        if !is_unrecorded {
            self.pending.retire(slot);
        }
        if !self.unsent.retire(slot) {
            self.passed.push(slot);
        }
    }

    fn begin(&mut self, group: u32, spec: SeriesSpec, cell: i64, is_unrecorded: bool) -> u32 {
        let slot = self.allocate();
        self.set(slot, cell);
        let new = NewSeries { group, slot, spec };
        if !is_unrecorded {
            self.pending.registered.push(new.clone());
        }
        self.unsent.registered.push(new);
        slot
    }

    fn allocate(&mut self) -> u32 {
        self.free.pop().unwrap_or_else(|| {
            self.cells.push(0);
            (self.cells.len() - 1) as u32
        })
    }

    /// Makes room for this many new series.
    pub(crate) fn reserve(&mut self, series: usize) {
        self.cells.reserve(series.saturating_sub(self.free.len()));
        self.unsent.registered.reserve(series);
    }

    /// Sets the newest cell of a slot.
    pub(crate) fn set(&mut self, slot: u32, cell: i64) {
        self.cells[slot as usize] = cell;
    }

    /// Adds a series that the tap does not see.
    pub(crate) fn begin_unrecorded(&mut self, group: u32, spec: SeriesSpec) -> u32 {
        let slot = self.allocate();
        self.unsent.registered.push(NewSeries { group, slot, spec });
        slot
    }

    /// Retires such a series, which must have been in a round.
    pub(crate) fn end_unrecorded(&mut self, slot: u32) {
        self.unsent.retired.push(slot);
    }

    /// Puts a group of such series into the next round.
    pub(crate) fn mark_sampled(&mut self, group: u32) {
        self.unsent.sampled.push(group);
    }

    /// Builds a round from the changes since the last. Samples of the `held` groups wait for a later round.
    pub(crate) fn close(
        &mut self,
        at: Now,
        next_due_ms: u32,
        groups: Arc<[GroupInfo]>,
        held: &[u32],
    ) -> Round {
        let PendingChanges { registered, retired, sampled } = std::mem::take(&mut self.unsent).sorted();
        let (held, sampled) = sampled.into_iter().partition(|group| held.contains(group));
        self.unsent.sampled = held;
        // Free slots only here, so that within a round each slot means one series, in any read order.
        self.free.extend_from_slice(&retired);
        Round { at, next_due_ms, registered, retired, sampled, cells: self.cells.clone(), groups }
    }
}

impl PendingChanges {
    /// Retires a series. Returns false if it was never in a round, in which case it is simply dropped.
    fn retire(&mut self, slot: u32) -> bool {
        match self.registered.iter().position(|new| new.slot == slot) {
            Some(at) => drop(self.registered.remove(at)),
            None => self.retired.push(slot),
        }
        self.retired.last() == Some(&slot)
    }

    fn sorted(mut self) -> PendingChanges {
        self.sampled.sort_unstable();
        self.sampled.dedup();
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::catalog::{LOAD1, LOAD5};
    use quorate_common::model::label::Labels;

    #[test]
    fn slots_are_dense_and_reused_in_a_later_round() {
        let (mut table, mut maps) = (SeriesTable::default(), [SlotMap::default(), SlotMap::default()]);
        let mut sinks = [Sink::default(), Sink::default()];
        let first = sinks[0].slot(&LOAD1, Labels::default());
        let second = sinks[1].slot(&LOAD5, Labels::default());
        sinks[0].set(first, 10);
        sinks[1].set(second, 20);
        for (group, (sink, map)) in sinks.iter_mut().zip(&mut maps).enumerate() {
            table.absorb(group as u32, sink, map);
        }
        let round = table.close(Now::default(), 1000, Arc::new([]), &[]);
        assert_eq!((round.cells, round.sampled), (vec![10, 20], vec![0, 1]));
        assert_eq!(
            round.registered.iter().map(|new| (new.group, new.slot)).collect::<Vec<_>>(),
            [(0, 0), (1, 1)]
        );

        sinks[0].retire(first);
        table.absorb(0, &mut sinks[0], &mut maps[0]);
        let again = sinks[0].slot(&LOAD1, Labels::default());
        sinks[0].set(again, 30);
        table.absorb(0, &mut sinks[0], &mut maps[0]);
        let round = table.close(Now::default(), 1000, Arc::new([]), &[]);
        assert_eq!((round.retired, round.cells), (vec![0], vec![10, 20, 30]));
        assert_eq!((round.registered[0].slot, round.sampled), (2, vec![0]));
        let late = sinks[1].slot(&LOAD1, Labels::default());
        sinks[1].set(late, 40);
        table.absorb(1, &mut sinks[1], &mut maps[1]);
        let round = table.close(Now::default(), 1000, Arc::new([]), &[]);
        assert_eq!((round.retired, round.cells), (vec![], vec![40, 20, 30]));
        assert_eq!(round.registered.iter().map(|new| (new.group, new.slot)).collect::<Vec<_>>(), [(1, 0)]);
    }

    #[test]
    fn regrouping_changes_slots_and_keeps_values() {
        let (mut table, mut map, mut sink) = (SeriesTable::default(), SlotMap::default(), Sink::default());
        let slot = sink.slot(&LOAD1, Labels::default());
        sink.set(slot, 10);
        let places = |new: &[NewSeries]| new.iter().map(|new| (new.group, new.slot)).collect::<Vec<_>>();
        table.absorb(0, &mut sink, &mut map);
        table.regroup(0, 5, &mut map);
        table.absorb(5, &mut sink, &mut map);
        let moment = table.moment(Now::default(), 6);
        assert_eq!((places(&moment.registered), moment.retired), (vec![(5, 1)], vec![]), "never told");
        let round = table.close(Now::default(), 1000, Arc::new([]), &[]);
        assert_eq!(
            (places(&round.registered), round.retired, round.sampled),
            (vec![(5, 1)], vec![], vec![5])
        );

        table.regroup(5, 0, &mut map);
        assert_eq!(places(&table.moment(Now::default(), 6).registered), [(0, 0)], "the free slot");
        let round = table.close(Now::default(), 1000, Arc::new([]), &[]);
        assert_eq!((round.retired, round.sampled), (vec![1], vec![]), "not sampled since");
        assert_eq!(round.cells[0], 10, "its value comes along");
    }

    #[test]
    fn held_groups_wait_for_a_later_round() {
        let (mut table, mut map, mut sink) = (SeriesTable::default(), SlotMap::default(), Sink::default());
        table.absorb(0, &mut sink, &mut map);
        table.absorb(1, &mut sink, &mut map);
        let mut sampled = |held: &[u32]| table.close(Now::default(), 1000, Arc::new([]), held).sampled;
        assert_eq!((sampled(&[1]), sampled(&[]), sampled(&[])), (vec![0], vec![1], vec![]));
    }

    #[test]
    fn between_two_rounds_a_tap_sees_every_tick() {
        let (mut table, mut map, mut sink) = (SeriesTable::default(), SlotMap::default(), Sink::default());
        let mut tick = |table: &mut SeriesTable, begin: bool, end: Option<super::super::Slot>| {
            end.into_iter().for_each(|slot| sink.retire(slot));
            let begun = begin.then(|| sink.slot(&LOAD1, Labels::default()));
            table.absorb(0, &mut sink, &mut map);
            let moment = table.moment(Now::default(), 1);
            let slots: Vec<u32> = moment.registered.iter().map(|new| new.slot).collect();
            (begun, slots, moment.retired, moment.cells.len())
        };
        let (first, begun, ..) = tick(&mut table, true, None);
        assert_eq!(begun, [0]);
        table.close(Now::default(), 1000, Arc::new([]), &[]);
        // Its end has not been in a round, so its slot is not free.
        let (second, begun, ended, _) = tick(&mut table, true, first);
        assert_eq!((begun, ended), (vec![1], vec![0]));
        // This one no round ever knew: it is free for the next tick.
        let (_, begun, ended, _) = tick(&mut table, false, second);
        assert_eq!((begun, ended), (vec![], vec![1]));
        let (_, begun, _, cells) = tick(&mut table, true, None);
        assert_eq!((begun, cells), (vec![1], 2));
        let round = table.close(Now::default(), 1000, Arc::new([]), &[]);
        let slots: Vec<u32> = round.registered.iter().map(|new| new.slot).collect();
        assert_eq!((slots, round.retired, round.sampled), (vec![1], vec![0], vec![0]));
        assert_eq!(tick(&mut table, true, None).1, [0]);
    }

    #[test]
    fn ten_thousand_groups_that_come_and_go_leave_few_cells() {
        let (mut table, mut map, mut sink) = (SeriesTable::default(), SlotMap::default(), Sink::default());
        let (mut last, mut cells) = (Vec::new(), 0);
        for _ in 0..100 {
            let next: Vec<_> = (0..100 * 15).map(|_| sink.slot(&LOAD1, Labels::default())).collect();
            std::mem::replace(&mut last, next).into_iter().for_each(|slot| sink.retire(slot));
            table.absorb(0, &mut sink, &mut map);
            cells = table.close(Now::default(), 1000, Arc::new([]), &[]).cells.len();
        }
        // Those that live, and those that ended in the same round.
        assert_eq!((cells, map.slots.len()), (2 * 1500, 2 * 1500));
    }
}
