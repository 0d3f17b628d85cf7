//! Reads a selector from the remote store and the local samples, if the local store lacks a part of its range.

use super::synthesize::RollupStatistic;
use super::{RequestedResolution, ResolutionSource, shared};
use crate::remote::{Extent, RemotePart, failure_warning, merge, rollups_for, takeover_warning};
use quorate_promql::{Budget, Error, Need, Overrun, Selection, SharedSeries};

impl ResolutionSource<'_> {
    /// The warnings so far: the result may lack samples.
    pub fn warnings(&self) -> Vec<String> {
        self.state.borrow().warnings.iter().cloned().collect()
    }

    /// The part of the range to read remotely. Warns if a part is missing and cannot be read.
    pub(super) fn remote_part(&self, selection: &Selection, need: &Need<'_>) -> Option<RemotePart<'_>> {
        let stored = self.stored();
        let has_rollups = RollupStatistic::of(need.function).is_some();
        let span_ms = (need.from_ms(), need.to_ms());
        let read = |rollups| stored.remote_part(Some(selection), span_ms, (Extent::Configured, rollups));
        let part = match self.asked {
            RequestedResolution::Buckets(_) if has_rollups => None,
            RequestedResolution::Auto if has_rollups => read(rollups_for(need.span_ms())),
            _ => read(None),
        };
        if part.is_none() {
            // The latest sample of a series that still exists is after the takeover.
            let from_ms = if need.function.is_none() { need.ends.start_ms } else { need.from_ms() };
            self.state.borrow_mut().warnings.extend(takeover_warning(stored.store, from_ms));
        }
        part
    }

    fn prefers_rollups(&self, need: &Need<'_>) -> bool {
        self.asked == RequestedResolution::Auto
            && RollupStatistic::of(need.function).is_some()
            && rollups_for(need.span_ms()).is_some()
    }

    /// The merged series; `None` if the local store alone is to answer, which includes a failure of the remote one.
    pub(super) fn with_remote(
        &self,
        selection: &Selection,
        need: &Need<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<SharedSeries>>, Error> {
        let Some(part) = self.remote_part(selection, need) else { return Ok(None) };
        let mut trial = budget.clone();
        let remote = match part.samples(selection, need, &mut trial) {
            Ok(remote) if remote.is_empty() => return Ok(None),
            Ok(remote) => remote,
            // As with too many local samples, a long graph is then drawn from rollups.
            Err(Error::Overrun(Overrun::Samples(_) | Overrun::Bytes(_))) if self.prefers_rollups(need) => {
                let text = "the result has only local data: the remote store has too many samples for this \
                            range; shorten it or select fewer series";
                self.state.borrow_mut().warnings.insert(text.to_owned());
                return Ok(None);
            }
            Err(error) => {
                self.state.borrow_mut().warnings.insert(failure_warning(error)?);
                return Ok(None);
            }
        };

        *budget = trial;
        let local = self.stored().sweep(&selection.clone().into(), need, budget)?;
        let found = shared(merge(local, remote, budget)?);

        // Local rollups may go back further than the export.
        match RollupStatistic::of(need.function) {
            Some(taken) => self
                .with_older(found, super::bucket::Searched { selection, found_in: None }, need, taken, budget)
                .map(Some),
            None => Ok(Some(found)),
        }
    }
}
