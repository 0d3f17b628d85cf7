//! Aggregates a stream's series on the threads that read them. Only the groups are kept.

use super::{SHARED_SERIES_MIN, STREAMED_PER_SAMPLE, Stream, Task, slices};
use crate::parallel;
use crate::selector::seen;
use hashlink::DefaultHashBuilder;
use quorate_promql::{Budget, Error, Folding, Groups, LabelSet, Need};
use quorate_tsdb::ReadBuffers;
use std::collections::BTreeMap;
use std::hash::BuildHasher;

/// An estimate of what the search and the plan hold for a series.
const SERIES_BYTES: usize = 256;

impl Stream<'_> {
    /// Returns the groups and the number of samples read.
    pub(crate) fn fold(
        &self,
        need: &Need<'_>,
        folding: &Folding<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<(Groups, usize), Error> {
        budget.take(self.found.len() * SERIES_BYTES)?;
        let windows = folding.windows();
        let duplicates = self.duplicates(budget)?;
        let mut is_duplicate = vec![false; self.found.len()];
        for number in duplicates.values().flatten() {
            is_duplicate[*number] = true;
        }

        let work = |task: Task<'_>, buffers: &mut ReadBuffers, budget: &Budget<'_>| {
            let mut folder = folding.folder(task.steps.clone());
            let mut computed = 0;
            let count = task.read(&windows, buffers, budget, |number, times, values| {
                let (owner, (_, spec)) = &self.found[number];
                if !is_duplicate[number] {
                    computed +=
                        folder.add(&spec.metric.name, || seen(*owner, spec), times, values, budget)?;
                }
                Ok(())
            })?;
            Ok((folder.finish(), count, computed))
        };

        let mut all = Groups::default();
        let mut samples = 0;
        let bytes_of = |(part, ..): &(Groups, usize, usize)| part.bytes();
        self.run(&slices(&windows), budget, work, bytes_of, |(part, count, computed), budget| {
            samples += count;
            // With steps shorter than the sampling interval, the values are the larger cost.
            budget.read(count.max(computed).div_ceil(STREAMED_PER_SAMPLE))?;
            folding.merge(&mut all, part, budget)
        })?;

        for (labels, numbers) in duplicates {
            let (times, values) = self.read_merged(numbers.into_iter(), need, budget)?;
            let mut folder = folding.folder(0..windows.ends.count);
            folder.add(labels.name(), || labels.iter(), &times, &values, budget)?;
            folding.merge(&mut all, folder.finish(), budget)?;
        }
        Ok((all, samples))
    }

    /// The numbers of the series that share their labels. Builds label sets only for series with equal hashes.
    fn duplicates(&self, budget: &mut Budget<'_>) -> Result<BTreeMap<LabelSet, Vec<usize>>, Error> {
        let hasher = DefaultHashBuilder::default();
        let mut hashes = Vec::with_capacity(self.found.len());

        let hash = |number: usize| {
            let (owner, (_, spec)) = &self.found[number];
            let labels = seen(*owner, spec).filter(|(_, value)| !value.is_empty());
            (labels.fold(0_u64, |sum, pair| sum.wrapping_add(hasher.hash_one(pair))), number)
        };
        let work =
            |batch, (): &mut (), _: &Budget<'_>| Ok(self.plan.numbers(batch).map(hash).collect::<Vec<_>>());
        parallel::run(
            parallel::Tasks { count: self.plan.batches(), is_shared: self.found.len() >= SHARED_SERIES_MIN },
            budget,
            work,
            |part: &Vec<(u64, usize)>| size_of_val(part.as_slice()),
            |_, part, budget| {
                hashes.extend(part);
                Ok(budget.check()?)
            },
        )?;

        hashes.sort_unstable();
        let mut duplicates = BTreeMap::<LabelSet, Vec<usize>>::new();
        for (_, number) in hashes.chunk_by(|one, next| one.0 == next.0).filter(|run| run.len() > 1).flatten()
        {
            duplicates.entry(self.labels(*number)).or_default().push(*number);
        }

        duplicates.retain(|_, numbers| numbers.len() > 1);
        Ok(duplicates)
    }
}
