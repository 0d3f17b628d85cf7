//! Reading much time: an hour of everybody, then the next one. History is in hundreds of files a day, each of which has
//! all nodes; node after node, the list of what is in a file would be read as often as there are nodes.
//!
//! ```text
//!              n1   n2   n3
//!   10:00 ──►  ·····························
//!   11:00 ──►  ·····························     what no window needs is dropped at once, or never read
//! ```

use super::promql::{Budget, Error, LabelSet, Need, Sample, SourceSeries};
use super::selector::{Owner, Selector, seen};
use super::store::{Found, Stored, begin_of, end_of, merged, plain};
use crate::store::{self, SeriesId};
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;

/// Series that are read at once: as many as a chunk holds.
const TOGETHER: usize = 64;
/// How much time is read at once.
const SLICE_MS: i64 = 3_600_000;
/// Windows that lie closer together are read as one: to look for a file takes longer than to skip some of its samples.
pub const APART_MS: i64 = 600_000;
/// Of less time than this it is as quick to read node after node.
pub const LONG_MS: i64 = 2 * 3_600_000;

/// Some series of somebody, and what was read of them.
pub struct Group<'a> {
    /// Whose.
    pub owner: Owner<'a>,
    /// Which, by number.
    pub ids: Vec<SeriesId>,
    /// What they are.
    pub specs: Vec<SeriesSpec>,
    /// A list for each.
    pub lists: Vec<Vec<Sample>>,
}

impl<'a> Group<'a> {
    fn new(owner: Owner<'a>, found: &[Found]) -> Group<'a> {
        let (ids, specs): (Vec<SeriesId>, Vec<SeriesSpec>) = found.iter().cloned().unzip();
        Group { owner, lists: vec![Vec::new(); ids.len()], ids, specs }
    }

    /// Adds samples to the lists, and pays for them.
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

    /// Those series that somebody wants, without what was read.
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

/// All that was read of some groups, by labels.
pub fn series_of(groups: Vec<Group<'_>>, budget: &mut Budget<'_>) -> Result<Vec<SourceSeries>, Error> {
    let all = merged(groups.into_iter().flat_map(Group::series).collect());
    budget.make(all.len(), 0)?;
    Ok(all)
}

impl Stored<'_> {
    /// The samples that some windows need of all series that a selector selects.
    pub fn sweep(
        &self,
        selector: &Selector,
        need: &Need<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        let mut groups = self.groups(selector, budget)?;
        let oldest_ms = self.oldest_ms(&groups);
        for (from_ms, to_ms) in need.stretches(APART_MS) {
            // The last moment of all has none behind it, where this could end.
            let (mut next_ms, to_ms) = (from_ms.max(oldest_ms), to_ms.min(i64::MAX - 1));
            while next_ms <= to_ms {
                let end_ms = (next_ms - next_ms.rem_euclid(SLICE_MS)).saturating_add(SLICE_MS - 1).min(to_ms);
                for group in &mut groups {
                    let (from, to) = (begin_of(next_ms), end_of(end_ms));
                    let read = self.store.samples(group.owner.id(), &group.ids, from, to);
                    budget.read(read.iter().map(Vec::len).sum())?;
                    let add =
                        |(list, read): (&mut Vec<Sample>, &Vec<store::Sample>)| append(list, read, need);
                    group.fill(budget, |lists| lists.iter_mut().zip(&read).for_each(add))?;
                }
                next_ms = end_ms.saturating_add(1);
            }
        }
        series_of(groups, budget)
    }

    /// All series that a selector selects, of which nothing is read yet.
    pub fn groups(&self, selector: &Selector, budget: &mut Budget<'_>) -> Result<Vec<Group<'_>>, Error> {
        budget.fetch()?;
        let mut groups = Vec::new();
        selector.each(self.store, self.members_for(selector), |member, found| {
            groups.extend(found.chunks(TOGETHER).map(|some| Group::new(Owner::Node(member), some)));
        });
        for (writer, found) in self.of_writers(selector, budget)? {
            groups.extend(found.chunks(TOGETHER).map(|some| Group::new(writer, some)));
        }
        let series: usize = groups.iter().map(|group| group.ids.len()).sum();
        budget.take(series.saturating_mul(size_of::<Found>() + size_of::<Vec<Sample>>()))?;
        Ok(groups)
    }

    /// Nobody of these has an older sample.
    pub fn oldest_ms(&self, groups: &[Group<'_>]) -> i64 {
        let owners = groups.chunk_by(|one, next| one.owner.id() == next.owner.id());
        let oldest = owners.filter_map(|own| Some(self.store.oldest(own.first()?.owner.id())));
        oldest.min().map_or(i64::MAX, WallTime::as_millis)
    }
}

/// Adds what is needed of what was read. Of the samples of a millisecond the last one counts.
fn append(list: &mut Vec<Sample>, read: &[store::Sample], need: &Need<'_>) {
    let next = read.iter().skip(1).map(|next| Some(next.at.as_millis())).chain([None]);
    for (sample, next_ms) in read.iter().zip(next) {
        let own = Sample { at_ms: sample.at.as_millis(), value: plain(sample.value) };
        if need.has(own.at_ms, next_ms) && next_ms != Some(own.at_ms) {
            list.push(own);
        }
    }
}
