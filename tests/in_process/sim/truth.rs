//! Ground truth: which samples were collected, which must be stored, and which may be lost.

use quorate_agent::encode::Tick;
use quorate_common::model::backfill::Known;
use quorate_common::model::session::Epoch;
use std::collections::{BTreeMap, HashMap};

/// The ground truth: everything that was collected.
#[derive(Default)]
pub struct Truth {
    /// By number of the series and true second.
    samples: HashMap<(u32, u64), Sampled>,
    epochs: BTreeMap<Epoch, EpochTruth>,
}

/// A sample as it was collected.
#[derive(Clone, Copy, Debug)]
pub struct Sampled {
    /// Its value.
    pub cell: i64,
    /// The epoch of its frame.
    pub epoch: Epoch,
    pub seq: u64,
}

/// One epoch of the agent.
#[derive(Debug)]
pub struct EpochTruth {
    /// Cumulative sample counts, per frame.
    pub totals: Vec<u64>,
    /// When the last frame was.
    pub last_second: u64,
    /// The last frame written to the journal.
    pushed: u64,
    synced: u64,
    /// From this frame on, the node may have lost frames that only it had.
    pub excused_from: u64,
    /// What was acknowledged to the agent, by watermark and ranges.
    pub acknowledged: Known,
}

impl Truth {
    fn epoch_mut(&mut self, epoch: Epoch) -> &mut EpochTruth {
        self.epochs.entry(epoch).or_insert_with(|| EpochTruth {
            totals: Vec::new(),
            last_second: 0,
            pushed: 0,
            synced: 0,
            excused_from: u64::MAX,
            acknowledged: Known { epoch, ..Known::default() },
        })
    }

    /// Records a tick. `slots` are the round's series, with their groups.
    pub fn collect(&mut self, epoch: Epoch, second: u64, tick: &Tick, slots: &[Option<(u32, u32)>]) {
        let truth = self.epoch_mut(epoch);
        truth.totals.push(tick.collected_total);
        truth.last_second = second;
        let sampled = slots.iter().zip(&*tick.cells).filter_map(|(slot, cell)| Some(((*slot)?, *cell)));
        for ((group, series), cell) in sampled {
            if tick.sampled.contains(&group) {
                self.samples.insert((series, second), Sampled { cell, epoch, seq: tick.seq });
            }
        }
    }

    /// Records that a tick was written to the journal.
    pub fn pushed(&mut self, epoch: Epoch, seq: u64) {
        self.epoch_mut(epoch).pushed = seq;
    }

    /// The journal synced everything.
    pub fn synced(&mut self) {
        self.epochs.values_mut().for_each(|truth| truth.synced = truth.pushed);
    }

    /// A sample, by its series and stamp.
    pub fn sampled(&self, series: u32, second: u64) -> Option<Sampled> {
        self.samples.get(&(series, second)).copied()
    }

    /// Frames whose samples are not all `stored`, with the stored count, total count and second.
    pub fn missing(&self, epoch: Epoch, stored: &BTreeMap<u64, u64>) -> BTreeMap<u64, (u64, u64, u64)> {
        let mut missing: BTreeMap<u64, (u64, u64, u64)> = BTreeMap::new();
        for ((_, second), sampled) in self.samples.iter().filter(|(_, sampled)| sampled.epoch == epoch) {
            let stored = stored.get(&sampled.seq).copied().unwrap_or(0);
            missing.entry(sampled.seq).or_insert((stored, 0, *second)).1 += 1;
        }
        missing.retain(|_, (stored, all, _)| stored < all);
        missing
    }

    /// All epochs.
    pub fn epochs(&self) -> impl Iterator<Item = (&Epoch, &EpochTruth)> {
        self.epochs.iter()
    }

    /// Records a durability acknowledgement.
    pub fn acknowledge(
        &mut self,
        epoch: Epoch,
        durable: u64,
        above: &[quorate_common::model::session::SeqRange],
    ) {
        let known = &mut self.epoch_mut(epoch).acknowledged;
        known.durable = known.durable.max(durable);
        known.above.extend(above.iter().filter(|range| range.last > durable));
        known.above.retain(|range| range.last > known.durable);
        known.above.sort_by_key(|range| range.first);
        known.above.dedup();
    }

    /// A process ended: only what it wrote to its journal survives.
    pub fn end_process(&mut self, epoch: Epoch) {
        let truth = self.epoch_mut(epoch);
        truth.excused_from = truth.excused_from.min(truth.pushed + 1);
    }

    /// The agent's host lost its power.
    pub fn cut_power(&mut self) {
        for truth in self.epochs.values_mut() {
            truth.excused_from = truth.excused_from.min(truth.synced + 1);
            truth.pushed = truth.synced;
        }
    }

    /// The agent's disk was replaced or is unreliable.
    pub fn lose_node(&mut self) {
        self.epochs.values_mut().for_each(|truth| truth.excused_from = 1);
    }

    /// The aggregator's disk was restored: it has each epoch up to `last`, and later acknowledgements are void.
    pub fn set_back(&mut self, last: impl Fn(Epoch) -> u64) {
        for (epoch, truth) in &mut self.epochs {
            truth.acknowledged = Known { epoch: *epoch, ..Known::default() };
            truth.excused_from = truth.excused_from.min(last(*epoch).saturating_add(1));
        }
    }
}

impl EpochTruth {
    /// The first frame after which more than `samples` had been collected.
    pub fn beyond(&self, samples: u64) -> Option<u64> {
        let at = self.totals.iter().position(|total| *total > samples)?;
        Some(at as u64 + 1)
    }

    /// Whether `samples` is the cumulative count after some frame.
    pub fn is_total(&self, samples: u64) -> bool {
        samples == 0 || self.totals.contains(&samples)
    }
}

/// The name of a series.
pub fn name(series: u32) -> String {
    format!("m_{series}")
}

/// The number of a series, from its name.
pub fn number(name: &str) -> Option<u32> {
    name.strip_prefix("m_")?.parse().ok()
}
