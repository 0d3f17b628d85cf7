//! Reads rollup buckets instead of samples, either for a whole selector or for the time before its oldest samples.

use super::synthesize::{Cut, RollupStatistic, SynthesisState};
use super::{RequestedResolution, ResolutionSource, shared};
use crate::fallback::Fallback;
use crate::scan::{Group, series_of};
use crate::tsdb_source::begin_of;
use quorate_common::model::time::WallTime;
use quorate_promql::{Budget, Error, LabelSet, Need, Run, Selection, SharedSeries, SourceSeries};
use quorate_tsdb::Resolution;
use std::collections::{BTreeMap, HashMap};

const DAY_NS: i64 = 86_400 * 1_000_000_000;
/// The time span read at once at each resolution: a few files, for all nodes.
const MINUTES_NS: i64 = DAY_NS;
const HOURS_NS: i64 = 120 * DAY_NS;

/// A selection, and the rollups in which it was looked for.
pub(crate) struct Searched<'a> {
    pub selection: &'a Selection,
    pub found_in: Option<Resolution>,
}

impl ResolutionSource<'_> {
    /// Reads the needed windows of all matching series from rollups.
    pub(super) fn buckets(
        &self,
        selection: &Selection,
        need: &Need<'_>,
        kind: (RollupStatistic, Resolution),
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        budget.fetch()?;
        let groups = self.stored().groups(&selection.clone().into(), budget)?;
        Ok(shared(self.draw(groups, need, kind, budget)?))
    }

    /// Adds older data from rollups, which are retained longer. `found` was read at resolution `found_in`, or from raw
    /// samples if that is `None`.
    pub(super) fn with_older(
        &self,
        mut found: Vec<SharedSeries>,
        Searched { selection, found_in }: Searched<'_>,
        need: &Need<'_>,
        taken: RollupStatistic,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        if found_in.is_none() && !self.precedes_deletion(need) {
            return Ok(found);
        }

        for (finer, resolution) in [(None, Resolution::Minute), (Some(Resolution::Minute), Resolution::Hour)]
        {
            let kept_ms = self.stored().store.thinned(finer).as_millis();
            if self.asked != RequestedResolution::Auto || finer < found_in || need.from_ms() >= kept_ms {
                continue;
            }

            budget.fetch()?;
            let begins: Begins = found.iter().filter_map(begin_of_run).collect();
            let groups = self.stored().groups(&selection.clone().into(), budget)?;
            let groups = late(groups, &begins, need, resolution);

            // Raw samples exist after that time. A range function must not get a mix of both.
            let wanted = match need.function {
                Some(_) => *need,
                None => need.until(kept_ms.saturating_add(need.back_ms)),
            };
            let mut older = self.draw(groups, &wanted, (taken, resolution), budget)?;
            older.retain(|series| is_older(series, &begins, need, resolution));

            if !older.is_empty() {
                self.annotate(selection, resolution, "older raw samples are past retention");
                self.fall_back(Fallback::RollupsRetention);
                found = joined(found, older, need.function.is_none());
            }
        }
        Ok(found)
    }

    /// Reads series from rollups, one time slice across all series at a time.
    fn draw(
        &self,
        mut groups: Vec<Group<'_>>,
        need: &Need<'_>,
        (taken, resolution): (RollupStatistic, Resolution),
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        let store = self.stored().store;
        let cut = Cut::new(*need, taken, resolution);
        let slice = if resolution == Resolution::Minute { MINUTES_NS } else { HOURS_NS };
        let mut courses: Vec<Vec<SynthesisState>> =
            groups.iter().map(|group| vec![SynthesisState::default(); group.ids.len()]).collect();

        // The preceding bucket provides the start of the interpolation.
        let first = begin_of(need.from_ms()).0.saturating_sub(2 * resolution.length_ns());
        let mut next = first.max(store.thinned(Some(resolution)).0);
        let end = begin_of(need.to_ms()).0.min(i64::MAX - 1);
        while next <= end && !groups.is_empty() {
            let last = (next - next.rem_euclid(slice)).saturating_add(slice - 1).min(end);
            for (group, courses) in groups.iter_mut().zip(&mut courses) {
                let from = WallTime(next);
                let to = WallTime(last);
                let read = store.rolled(group.owner.id(), &group.ids, resolution, from, to);
                budget.read(read.iter().map(Vec::len).sum())?;
                group.fill(budget, |lists| {
                    for ((list, course), buckets) in lists.iter_mut().zip(courses).zip(&read) {
                        for bucket in buckets {
                            course.add(bucket, &cut, list);
                        }
                    }
                })?;
            }

            next = last.saturating_add(1);
        }

        series_of(groups, budget)
    }
}

/// The first timestamp of each series found so far.
type Begins = HashMap<LabelSet, i64>;

fn begin_of_run((labels, run): &SharedSeries) -> Option<(LabelSet, i64)> {
    Some((labels.clone(), run.first()?.at_ms))
}

/// The series that may have older data than was found.
fn late<'a>(
    groups: Vec<Group<'a>>,
    begins: &Begins,
    need: &Need<'_>,
    resolution: Resolution,
) -> Vec<Group<'a>> {
    // If only the latest sample is needed, the first window may well start without one.
    let begin_ms = match need.function {
        Some(_) => need.from_ms().saturating_add(resolution.length_ns() / 1_000_000),
        None => need.ends.start_ms,
    };
    let is_late = |labels: &LabelSet| begins.get(labels).is_none_or(|first_ms| *first_ms > begin_ms);
    let late = groups.into_iter().map(|group| group.only(is_late));
    late.filter(|group| !group.ids.is_empty()).collect()
}

/// Whether a series' rollups start before the data already found. The bucket containing the first sample does not
/// count.
fn is_older(
    (labels, samples): &SourceSeries,
    begins: &Begins,
    need: &Need<'_>,
    resolution: Resolution,
) -> bool {
    let slack_ms = if need.function.is_some() { resolution.length_ns() / 1_000_000 } else { 0 };
    let first_ms = begins.get(labels).map_or(i64::MAX, |first_ms| first_ms.saturating_sub(slack_ms));
    samples.first().is_some_and(|first| first.at_ms < first_ms)
}

/// Prepends the older data to each series if `is_row`, and otherwise replaces the series with it.
fn joined(found: Vec<SharedSeries>, older: Vec<SourceSeries>, is_row: bool) -> Vec<SharedSeries> {
    let mut all: BTreeMap<LabelSet, Run> = found.into_iter().collect();
    for (labels, mut samples) in older {
        if is_row && let Some(known) = all.get(&labels) {
            let first_ms = known.first().map_or(i64::MAX, |first| first.at_ms);
            samples.retain(|sample| sample.at_ms < first_ms);
            samples.extend(known.iter().copied());
        }
        all.insert(labels, samples.into());
    }
    all.into_iter().collect()
}
