//! Carries pushed samples into the rounds. Any subset of the pushed series may arrive between two rounds.
//!
//! A round samples a group as a whole, so series that arrive together share a group. When only a part of a group
//! arrives, that part moves to a new group, and the rest gets no sample. Senders that keep their batches cause no moves.

use super::{GROUP_SERIES_MAX, Inbox};
use crate::sample::round::SeriesTable;
use quorate_common::appender::{AppendError, STALE_BITS};
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesSpec;
use quorate_receiver::{SampleSink, Samples};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

/// With this many groups, all series of a round move into one group, which empties others.
const GROUPS_CROWDED: usize = 128;
/// New series per round. Registering is costly on both sides, and the heartbeat waits behind it.
const NEW_SERIES_MAX: usize = 2_000;

impl SampleSink for Inbox {
    fn reserve(&self, held: usize, series: usize) -> Result<(), AppendError> {
        self.0.quota.resize(held, series)
    }

    fn push(&self, samples: Samples) {
        self.queues().pushed.push(samples);
    }

    fn push_baselines(&self, samples: Samples) {
        self.queues().pushed.push_baselines(samples);
    }

    fn set_cpu(&self, cpu: Duration) {
        self.queues().receiver_cpu = cpu;
    }
}

/// The slots and groups of the pushed series.
#[derive(Debug, Default)]
pub(super) struct PushedSeries {
    /// The slot and group of each series.
    places: HashMap<SeriesSpec, (u32, u32)>,
    /// The number of series in each group.
    sizes: BTreeMap<u32, usize>,
    /// New series for later rounds. The aggregator keeps series sorted, and registers them faster in that order.
    waiting: BTreeMap<(Arc<str>, Labels), Arrival>,
}

impl PushedSeries {
    pub(crate) fn len(&self) -> usize {
        self.places.len() + self.waiting.len()
    }

    /// Whether a sample of this series waits for its registration.
    pub(crate) fn is_waiting(&self, spec: &SeriesSpec) -> bool {
        self.waiting.contains_key(&(spec.metric.name.clone(), spec.labels.clone()))
    }

    /// Puts samples into the round that is about to close, and returns the groups that are empty after it.
    pub(crate) fn apply(
        &mut self,
        samples: Samples,
        table: &mut SeriesTable,
        stale: &mut Vec<u32>,
        new_group: &mut dyn FnMut() -> u32,
    ) -> Vec<u32> {
        let arrived = self.sort_by_group(samples);
        let is_crowded = self.sizes.len() >= GROUPS_CROWDED;
        let mut parts: Vec<Vec<Arrival>> = arrived.into_values().collect();

        // The largest part comes first, so that the fewest series move.
        parts.sort_by_key(|part| std::cmp::Reverse(part.len()));
        let mut ended = Vec::new();
        let mut target = None;
        for part in parts {
            let current = part[0].place.map(|(_, group)| group);
            let complete = current.filter(|group| self.sizes.get(group) == Some(&part.len()));
            if !is_crowded || target.is_none() {
                target = complete;
            }

            let stays = complete.is_some() && complete == target;
            for Arrival { spec, place, value } in part {
                let (slot, group) = match place {
                    Some(place) if stays => place,
                    _ => {
                        let open = target.filter(|group| self.sizes[group] < GROUP_SERIES_MAX);
                        let group = *target.insert(open.unwrap_or_else(&mut *new_group));
                        self.place(&spec, group, table)
                    }
                };
                table.set(slot, value.to_bits().cast_signed());
                table.mark_sampled(group);

                if value.to_bits() == STALE_BITS {
                    ended.push(spec);
                }
            }
        }

        for (slot, group) in ended.iter().filter_map(|spec| self.places.remove(spec)) {
            self.sizes.entry(group).and_modify(|size| *size -= 1);
            stale.push(slot);
        }

        self.sizes.extract_if(.., |_, size| *size == 0).map(|(group, _)| group).collect()
    }

    /// The samples for this round, by their current group; `None` for new series.
    fn sort_by_group(&mut self, samples: Samples) -> BTreeMap<Option<u32>, Vec<Arrival>> {
        let mut arrived: BTreeMap<Option<u32>, Vec<Arrival>> = BTreeMap::new();
        for (spec, value) in samples {
            if let Some(&(slot, group)) = self.places.get(&spec) {
                arrived.entry(Some(group)).or_default().push(Arrival {
                    spec,
                    place: Some((slot, group)),
                    value,
                });
                continue;
            }

            let key = (spec.metric.name.clone(), spec.labels.clone());
            match value.to_bits() {
                STALE_BITS => self.waiting.remove(&key),
                _ => self.waiting.insert(key, Arrival { spec, place: None, value }),
            };
        }

        for (_, arrival) in std::iter::from_fn(|| self.waiting.pop_first()).take(NEW_SERIES_MAX) {
            arrived.entry(None).or_default().push(arrival);
        }
        arrived
    }

    /// Registers a series in a group, and retires it from its previous one without a stale marker.
    fn place(&mut self, spec: &SeriesSpec, group: u32, table: &mut SeriesTable) -> (u32, u32) {
        let place = (table.begin_unrecorded(group, spec.clone()), group);
        *self.sizes.entry(group).or_default() += 1;
        if let Some((slot, previous)) = self.places.insert(spec.clone(), place) {
            table.end_unrecorded(slot);
            self.sizes.entry(previous).and_modify(|size| *size -= 1);
        }
        place
    }
}

#[derive(Debug)]
struct Arrival {
    spec: SeriesSpec,
    place: Option<(u32, u32)>,
    value: f64,
}

#[cfg(test)]
mod tests {
    use super::super::Sources;
    use super::*;
    use crate::sample::round::GroupInfo;
    use quorate_common::appender::series;

    /// Reads rounds as the aggregator does: every series of a sampled group gets a sample.
    #[derive(Default)]
    struct Rig {
        sources: Sources,
        table: SeriesTable,
        groups: Arc<[GroupInfo]>,
        live: HashMap<u32, (u32, u64)>,
        registrations: usize,
    }

    impl Rig {
        /// Pushes values by series number, and checks that the round has exactly those samples.
        fn check(&mut self, pushed: Vec<(u64, f64)>) {
            self.push(&pushed);
            self.expect(pushed);
        }

        fn push(&self, pushed: &[(u64, f64)]) {
            self.sources.inbox.push(samples(pushed));
        }

        fn expect(&mut self, mut pushed: Vec<(u64, f64)>) {
            self.sources.drain(&mut self.table, &mut self.groups);
            let round = self.table.close(crate::testing::at(0), 1000, self.groups.clone(), &[]);
            round.retired.iter().for_each(|slot| assert!(self.live.remove(slot).is_some()));
            self.registrations += round.registered.len();
            for new in &round.registered {
                self.live.insert(new.slot, (new.group, new.spec.metric.name[1..].parse().unwrap()));
            }
            let sampled = self.live.iter().filter(|(_, (group, _))| round.sampled.contains(group));
            let mut found: Vec<_> =
                sampled.map(|(slot, (_, number))| (*number, round.cells[*slot as usize])).collect();
            found.sort_unstable();
            pushed.sort_by_key(|(number, _)| *number);
            assert_eq!(
                found,
                pushed.iter().map(|(n, value)| (*n, value.to_bits().cast_signed())).collect::<Vec<_>>()
            );
        }
    }

    fn samples(pushed: &[(u64, f64)]) -> Samples {
        let spec = |number: u64| series(format!("m{number}").into(), Labels::default());
        pushed.iter().map(|(number, value)| (spec(*number), *value)).collect()
    }

    fn all(numbers: std::ops::Range<u64>, value: f64) -> Vec<(u64, f64)> {
        numbers.map(|number| (number, value)).collect()
    }

    #[test]
    fn only_pushed_series_get_a_sample_and_regular_batches_stop_moving() {
        let mut rig = Rig::default();
        rig.check(all(0..10, 1.0));
        for round in 0..5 {
            rig.check(all(0..4, round.into()));
            rig.check(all(4..10, round.into()));
            rig.check(all(0..10, 7.0));
            rig.check(Vec::new());
        }
        assert_eq!(rig.registrations, 14);
        rig.check(all(0..10, f64::from_bits(STALE_BITS)));
        rig.check(all(0..1, 2.0));
        assert_eq!((rig.live.len(), rig.groups.len()), (1, 2));
    }

    #[test]
    fn new_series_are_registered_over_several_rounds() {
        let mut rig = Rig::default();
        rig.push(&all(10_000..15_000, 1.0));
        rig.expect(all(10_000..12_000, 1.0));
        rig.push(&[(10_000, 2.0), (14_998, 2.0), (14_999, f64::from_bits(STALE_BITS))]);
        rig.expect([all(12_000..14_000, 1.0), vec![(10_000, 2.0)]].concat());
        rig.expect([all(14_000..14_998, 1.0), vec![(14_998, 2.0)]].concat());
        rig.check(all(10_000..14_999, 3.0));
    }

    #[test]
    fn a_baseline_gets_its_own_round_even_if_rounds_are_rare_or_full() {
        let (mut rig, stale) = (Rig::default(), f64::from_bits(STALE_BITS));
        for values in [[4.0, 5.0, stale], [1.0, 2.0, stale]] {
            rig.sources.inbox.push_baselines(samples(&[(1, 0.0)]));
            values.iter().for_each(|value| rig.push(&[(1, *value)]));
        }
        [0.0, 5.0, 0.0, 2.0, stale].into_iter().for_each(|value| rig.expect(vec![(1, value)]));

        rig.sources.inbox.push_baselines(samples(&all(10_000..13_000, 0.0)));
        rig.push(&all(10_000..13_000, 7.0));
        rig.expect(all(10_000..12_000, 0.0));
        rig.expect([all(10_000..12_000, 7.0), all(12_000..13_000, 0.0)].concat());
        rig.expect(all(12_000..13_000, 7.0));
    }

    #[test]
    fn arbitrary_subsets_are_exact_and_need_few_groups() {
        let (mut rig, mut seed) = (Rig::default(), 1_u64);
        for round in 0..300 {
            let mut pushed = Vec::new();
            for number in 0..1_000 {
                seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                let is_known = || {
                    rig.sources
                        .pushed
                        .places
                        .contains_key(&series(format!("m{number}").into(), Labels::default()))
                };
                match seed >> 58 {
                    0 if is_known() => pushed.push((number, f64::from_bits(STALE_BITS))),
                    1..=15 => pushed.push((number, round.into())),
                    _ => {}
                }
            }
            rig.check(pushed);
        }
        assert!(rig.groups.len() <= 2 * GROUPS_CROWDED + 1, "{}", rig.groups.len());
    }
}
