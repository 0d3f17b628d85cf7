//! Scans long ranges one hour at a time across all nodes. History has hundreds of files per day, each with all nodes,
//! so reading node by node would load each file's index once per node.
//!
//! ```text
//!              n1   n2   n3
//!   10:00 ──►  ·····························
//!   11:00 ──►  ·····························     samples that no window needs are dropped or never read
//! ```

use crate::selector::{Owner, Selector, seen};
use crate::tsdb_source::{Found, TsdbSource, begin_of, end_of, merged, plain, scope_of};
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_promql::{Budget, Error, LabelSet, Need, Sample, SourceSeries};
use quorate_tsdb::SeriesId;

/// The time span read at once.
const SLICE_MS: i64 = 3_600_000;
/// Windows closer than this are read as one range: locating a file costs more than skipping samples.
pub const APART_MS: i64 = 600_000;
/// For shorter ranges, reading node by node is as fast.
pub const LONG_MS: i64 = 2 * 3_600_000;

/// A batch of one owner's series, and the samples read so far.
pub struct Group<'a> {
    /// The owner.
    pub owner: Owner<'a>,
    /// The series IDs.
    pub ids: Vec<SeriesId>,
    /// The metric and labels of each series.
    pub specs: Vec<SeriesSpec>,
    /// The samples of each series.
    pub lists: Vec<Vec<Sample>>,
}

impl<'a> Group<'a> {
    fn new(owner: Owner<'a>, found: &[Found]) -> Group<'a> {
        let (ids, specs): (Vec<SeriesId>, Vec<SeriesSpec>) = found.iter().cloned().unzip();
        Group { owner, lists: vec![Vec::new(); ids.len()], ids, specs }
    }

    /// Appends samples and charges them to the budget.
    pub fn fill(
        &mut self,
        budget: &mut Budget<'_>,
        add: impl FnOnce(&mut [Vec<Sample>]),
    ) -> Result<(), Error> {
        let count = |lists: &[Vec<Sample>]| lists.iter().map(Vec::len).sum::<usize>();
        let before = count(&self.lists);
        add(&mut self.lists);
        Ok(budget.take((count(&self.lists) - before).saturating_mul(size_of::<Sample>()))?)
    }

    /// Keeps only the series that pass a filter, and discards the samples.
    pub fn only(self, is_wanted: impl Fn(&LabelSet) -> bool) -> Group<'a> {
        let Group { owner, ids, specs, .. } = self;
        let all = ids.into_iter().zip(specs);
        let wanted: Vec<Found> =
            all.filter(|(_, spec)| is_wanted(&LabelSet::new(seen(owner, spec)))).collect();
        Group::new(owner, &wanted)
    }

    /// The series that have any samples.
    fn series(self) -> impl Iterator<Item = SourceSeries> {
        let Group { owner, specs, lists, .. } = self;
        let read = specs.into_iter().zip(lists).filter(|(_, list)| !list.is_empty());
        read.map(move |(spec, list)| (LabelSet::new(seen(owner, &spec)), list))
    }
}

/// The series of all groups, sorted by labels.
pub fn series_of(groups: Vec<Group<'_>>, budget: &mut Budget<'_>) -> Result<Vec<SourceSeries>, Error> {
    let all = merged(groups.into_iter().flat_map(Group::series).collect());
    budget.make(all.len(), 0)?;
    Ok(all)
}

impl TsdbSource<'_> {
    /// Reads the samples that the windows need, for all matching series.
    pub fn sweep(
        &self,
        selector: &Selector,
        need: &Need<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        let scope = scope_of((need.from_ms(), need.to_ms()));
        let mut groups = self.groups(&selector.clone().within(scope), budget)?;
        let oldest_ms = self.oldest_ms(&groups);
        for (from_ms, to_ms) in need.stretches(APART_MS) {
            // Avoid `i64::MAX`, at which the loop could not advance.
            let mut next_ms = from_ms.max(oldest_ms);
            let to_ms = to_ms.min(i64::MAX - 1);
            while next_ms <= to_ms {
                let end_ms = (next_ms - next_ms.rem_euclid(SLICE_MS)).saturating_add(SLICE_MS - 1).min(to_ms);
                for group in &mut groups {
                    let from = begin_of(next_ms);
                    let to = end_of(end_ms);
                    let read = self.store.samples(group.owner.id(), &group.ids, from, to);
                    budget.read(read.iter().map(Vec::len).sum())?;
                    let add = |(list, read): (&mut Vec<Sample>, &Vec<quorate_tsdb::Sample>)| {
                        append(list, read, need)
                    };
                    group.fill(budget, |lists| lists.iter_mut().zip(&read).for_each(add))?;
                }
                next_ms = end_ms.saturating_add(1);
            }
        }

        series_of(groups, budget)
    }

    /// All matching series in batches, without samples.
    pub fn groups(&self, selector: &Selector, budget: &mut Budget<'_>) -> Result<Vec<Group<'_>>, Error> {
        budget.fetch()?;
        let mut groups = Vec::new();
        selector.each(self.store, self.members_for(selector), |member, found| {
            groups.extend(batches(found).map(|some| Group::new(Owner::Node(member), some)));
        });
        for (writer, found) in self.of_writers(selector, budget)? {
            groups.extend(batches(&found).map(|some| Group::new(writer, some)));
        }
        let series: usize = groups.iter().map(|group| group.ids.len()).sum();
        budget.take(series.saturating_mul(size_of::<Found>() + size_of::<Vec<Sample>>()))?;
        Ok(groups)
    }

    /// A lower bound on the sample times of these groups' owners.
    pub fn oldest_ms(&self, groups: &[Group<'_>]) -> i64 {
        let owners = groups.chunk_by(|one, next| one.owner.id() == next.owner.id());
        let oldest = owners.filter_map(|own| Some(self.store.oldest(own.first()?.owner.id())));
        oldest.min().map_or(i64::MAX, WallTime::as_millis)
    }
}

/// Divides one owner's series into the batches that are read at once: as many as a chunk holds, or more for a very wide
/// selection, because every read decodes the owner's recent frames again.
pub(crate) fn batches(found: &[Found]) -> std::slice::Chunks<'_, Found> {
    found.chunks((found.len() / 8).next_multiple_of(64).clamp(64, 1024))
}

/// Appends the needed samples. The last sample within a millisecond wins.
fn append(list: &mut Vec<Sample>, read: &[quorate_tsdb::Sample], need: &Need<'_>) {
    let next = read.iter().skip(1).map(|next| Some(next.at.as_millis())).chain([None]);
    for (sample, next_ms) in read.iter().zip(next) {
        let own = Sample { at_ms: sample.at.as_millis(), value: plain(sample.value) };
        if need.has(own.at_ms, next_ms) && next_ms != Some(own.at_ms) {
            list.push(own);
        }
    }
}
