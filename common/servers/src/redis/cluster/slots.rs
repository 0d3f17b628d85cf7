//! Sets of hash slots, and those that a member has owned lately.
//!
//! Members are read at different times, so a slot that has moved can be missing from the views of both its owners. The
//! former owner therefore claims it until the new one must have been read again.

use super::SLOTS;
use quorate_common::model::time::BootTime;
use serde::{Deserialize, Serialize};
use std::time::Duration;

const WORDS: usize = SLOTS as usize / 64;

/// A bitmap as runs of equal words. Its JSON stays below 7 KB however fragmented the slots are.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Slots(Vec<(u64, usize)>);

impl Slots {
    /// The ranges are inclusive.
    pub(super) fn new(ranges: &[(u32, u32)]) -> Slots {
        let mut words = [0_u64; WORDS];
        for slot in ranges.iter().flat_map(|&(first, last)| first..=last.min(SLOTS - 1)) {
            words[slot as usize / 64] |= 1 << (slot % 64);
        }
        Slots::pack(&words)
    }

    pub(super) fn union<'a>(sets: impl Iterator<Item = &'a Slots>) -> Slots {
        let mut words = [0_u64; WORDS];
        for set in sets {
            let unpacked = set.0.iter().flat_map(|&(word, count)| std::iter::repeat_n(word, count));
            for (all, word) in words.iter_mut().zip(unpacked) {
                *all |= word;
            }
        }
        Slots::pack(&words)
    }

    pub(super) fn is_complete(&self) -> bool {
        self.0 == [(u64::MAX, WORDS)]
    }

    fn pack(words: &[u64]) -> Slots {
        Slots(words.chunk_by(|a, b| a == b).map(|run| (run[0], run.len())).collect())
    }
}

/// The slots that a member has owned lately. One that it only imports is not among them, because it redirects clients.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Claim {
    pub slots: Slots,
    /// The check is too new to know what the member has just given away.
    pub is_partial: bool,
}

#[derive(Default)]
pub(super) struct SlotHistory {
    first_read_at: Option<BootTime>,
    owned: Slots,
    /// Earlier sets, each with the time of the read that replaced it.
    replaced: Vec<(BootTime, Slots)>,
}

impl SlotHistory {
    /// Adds a read. `view_age_max` is how old another member's view can be.
    pub(super) fn claim(&mut self, owned: Slots, read_at: BootTime, view_age_max: Duration) -> Claim {
        self.replaced.retain(|(at, _)| read_at.since(*at) < view_age_max);
        if owned != self.owned {
            self.replaced.push((read_at, std::mem::replace(&mut self.owned, owned)));
        }
        Claim {
            slots: Slots::union(self.replaced.iter().map(|(_, slots)| slots).chain([&self.owned])),
            is_partial: read_at.since(*self.first_read_at.get_or_insert(read_at)) < view_age_max,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resharding_neither_opens_nor_hides_a_gap() {
        for (interval_s, first_slot) in [(1_u32, 0), (1, 1), (60, 0), (60, 1)] {
            let (mut source, mut target) = (SlotHistory::default(), SlotHistory::default());
            let interval = Duration::from_secs(interval_s.into());
            let age_max = interval + Duration::from_secs(5);
            for round in 0..20_u32 {
                let (at, border) = (BootTime(0) + interval * round, 8000 - 100 * round);
                let early = target.claim(Slots::new(&[(border, SLOTS - 1)]), at, age_max);
                // Slot 0 is dropped in the middle of the resharding.
                let owned = Slots::new(&[(if round < 8 { 0 } else { first_slot }, border - 90)]);
                let late = source.claim(owned, at + interval / 2, age_max);
                let is_complete = Slots::union([&early.slots, &late.slots].into_iter()).is_complete();
                if first_slot == 0 {
                    assert!(is_complete || round == 0 && late.is_partial, "{interval_s} s, round {round}");
                } else if round >= 14 {
                    assert!(!is_complete && !late.is_partial, "{interval_s} s, round {round}");
                }
            }
        }
    }

    #[test]
    fn fragmented_slots_stay_small() {
        let ranges: Vec<_> = (0..SLOTS).step_by(3).map(|slot| (slot, slot)).collect();
        assert!(serde_json::to_string(&Slots::new(&ranges)).unwrap().len() < 7000);
    }
}
