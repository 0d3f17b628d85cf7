//! Reads the history that the local store lacks from a remote store. Only raw samples are read, so PromQL is always
//! evaluated here.
//!
//! ```text
//!   ─────────── remote and local samples, merged ───────────┤──────── local only ────────► time
//!                        the later of the takeover and the start of the local retention
//! ```
//!
//! Remote samples are never cached: the caches see only the local store.

mod api;
mod merge;
mod selector_text;
mod store_labels;

pub use api::{ApiRequest, RemoteError, RemoteStore, Transport};
pub use merge::merge;

use crate::selector::{Selector, is_target, owners};
use crate::tsdb_source::TsdbSource;
use quorate_common::catalog;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::WallTime;
use quorate_promql::{Budget, Error, LabelSet, Need, Selection, Source, SourceSeries};
use quorate_tsdb::{Resolution, Select};
use store_labels::LabelFilter;

/// The external label that tells the shards' series apart. With `read_recent`, all of its values are read.
pub const SHARD_LABEL: &str = "quorate_shard";
/// A longer range is read from local minute rollups, where they exist, rather than from remote samples.
const MINUTES_FROM_MS: i64 = 6 * 3_600_000;
/// The same for hour rollups.
const HOURS_FROM_MS: i64 = 14 * 86_400_000;

/// What a store lacks, and where to find it. It is attached to the store, see [`Select::attachment`].
pub struct Coverage {
    /// When this aggregator took over or began with an empty store. Earlier samples may be missing.
    pub since: Option<WallTime>,
    /// The remote store, if one is configured.
    pub remote: Option<RemoteStore>,
}

/// Which part of a range is read remotely.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// The part that the local store lacks.
    Missing,
    /// The same, or everything with `read_recent`.
    Configured,
}

/// The part of a range that is read from the remote store.
#[derive(Clone, Copy)]
pub struct RemotePart<'a> {
    remote: &'a RemoteStore,
    stored: TsdbSource<'a>,
    span_ms: (i64, i64),
    extent: Extent,
}

impl Coverage {
    /// The coverage of a store; `None` if it is the only history there is.
    pub fn of(store: &dyn Select) -> Option<&Coverage> {
        store.attachment()?.downcast_ref()
    }

    fn since_ms(&self) -> i64 {
        self.since.map_or(i64::MIN, WallTime::as_millis)
    }
}

/// Whether `read_recent` is set.
pub fn reads_recent(store: &dyn Select) -> bool {
    Coverage::of(store).and_then(|coverage| coverage.remote.as_ref()).is_some_and(RemoteStore::reads_recent)
}

/// The time of the takeover, if a range begins before it and retention would have kept samples from before it.
pub fn takeover_after(store: &dyn Select, from_ms: i64) -> Option<WallTime> {
    let since = Coverage::of(store)?.since;
    since.filter(|since| from_ms < since.as_millis() && *since > store.thinned(None))
}

/// A warning for a range that begins before the takeover, and is answered from the local store alone.
pub fn takeover_warning(store: &dyn Select, from_ms: i64) -> Option<String> {
    let coverage = Coverage::of(store)?;
    let since = coverage.since.filter(|since| from_ms < since.as_millis())?;
    let reason = match coverage.remote {
        Some(_) => "rollups are not read from the remote store",
        None => "`[remote_read]` is not configured",
    };
    Some(format!("this aggregator's history is complete only from {since}, and {reason}"))
}

/// The warning for a result without the remote store's samples. Other errors, such as limits, are returned.
///
/// # Errors
/// The error is not a failure of the remote store.
pub fn failure_warning(error: Error) -> Result<String, Error> {
    match error {
        Error::Source(cause) => Ok(format!("the result has only local data: {cause}")),
        other => Err(other),
    }
}

/// The coarsest rollups that are fine enough for a range of this length.
pub fn rollups_for(span_ms: i64) -> Option<Resolution> {
    let fits = [(HOURS_FROM_MS, Resolution::Hour), (MINUTES_FROM_MS, Resolution::Minute)];
    fits.into_iter().find(|(from_ms, _)| span_ms > *from_ms).map(|(_, resolution)| resolution)
}

impl<'a> TsdbSource<'a> {
    /// The part of an inclusive range to read remotely. There is none if the local store has the whole range as samples,
    /// or as `rollups`.
    pub fn remote_part(
        &self,
        selection: Option<&Selection>,
        (from_ms, to_ms): (i64, i64),
        (extent, rollups): (Extent, Option<Resolution>),
    ) -> Option<RemotePart<'a>> {
        let coverage = Coverage::of(self.store)?;
        let remote = coverage.remote.as_ref()?;
        if extent == Extent::Configured && remote.reads_recent() {
            return Some(RemotePart { remote, stored: *self, span_ms: (from_ms, to_ms), extent });
        }

        let is_retained = |resolution| from_ms >= self.store.thinned(resolution).as_millis();
        let is_after_takeover = from_ms >= coverage.since_ms();
        let are_rollups_retained = || rollups.is_some() && is_retained(rollups);
        if is_after_takeover && (is_retained(None) || are_rollups_retained()) {
            return None;
        }

        let class =
            if !is_retained(None) { selection.and_then(|selection| self.class_of(selection)) } else { None };
        let retained = class.map_or_else(|| self.store.thinned(None), |class| self.store.retained(class));
        let local_ms = retained.as_millis().max(coverage.since_ms());
        (from_ms < local_ms).then(|| RemotePart {
            remote,
            stored: *self,
            span_ms: (from_ms, to_ms.min(local_ms - 1)),
            extent,
        })
    }

    /// The retention class of all series of a selection, if it is known. An exporter may use the name of a host metric.
    fn class_of(&self, selection: &Selection) -> Option<SeriesClass> {
        let Some(def) = catalog::find(selection.metric()?) else { return Some(SeriesClass::Other) };
        let selector = Selector::from(selection.clone());
        let is_foreign = owners(&[], self.store).any(|writer| selector.has_any(self.store, writer))
            || self.members_for(&selector).iter().filter(|it| selector.may_match(*it)).any(|member| {
                self.store.any(member.id, (def.name, &[]), &|spec| {
                    is_target(spec) && selector.matches_series(member, spec)
                })
            });
        (!is_foreign || def.class == SeriesClass::Other).then_some(def.class)
    }

    /// Like [`Source::select`], with the remote series that `is_wanted` accepts.
    ///
    /// # Errors
    /// A limit is exceeded, or the remote store fails.
    pub fn select_with_remote(
        &self,
        selection: &Selection,
        (from_ms, to_ms): (i64, i64),
        (extent, is_wanted): (Extent, &dyn Fn(&LabelSet) -> bool),
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        let Some(part) = self.remote_part(Some(selection), (from_ms, to_ms), (extent, None)) else {
            return self.select(selection, from_ms, to_ms, budget);
        };
        let mut remote = part.samples(selection, &Need::all(from_ms, to_ms), budget)?;
        remote.retain(|(labels, _)| is_wanted(labels));
        merge(self.select(selection, from_ms, to_ms, budget)?, remote, budget)
    }
}

impl RemotePart<'_> {
    /// The samples in this part that the windows need, sorted by labels.
    ///
    /// # Errors
    /// A limit is exceeded, or the remote store fails.
    pub fn samples(
        &self,
        selection: &Selection,
        need: &Need<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        let filter = self.filter(&selection.clone().into(), budget)?;
        self.remote.samples(
            &self.remote.selection(Some(selection), self.extent).with(filter),
            need,
            self.span_ms.1,
            budget,
        )
    }

    /// The series that match any selector.
    ///
    /// # Errors
    /// A limit is exceeded, or the remote store fails.
    pub fn series(&self, selectors: &[Selector], budget: &mut Budget<'_>) -> Result<Vec<LabelSet>, Error> {
        let mut all = Vec::new();
        for selector in selectors {
            let selection = self.remote.selection(Some(selector.selection()), self.extent);
            let selection = selection.with(self.filter(selector, budget)?);
            all.extend(self.remote.series(&selection, self.span_ms, budget)?);
        }
        Ok(all)
    }

    /// The values of a label, or all label names, of the series that match any selector.
    ///
    /// # Errors
    /// A limit is exceeded, or the remote store fails.
    pub fn labels(
        &self,
        (selectors, label): (&[Selector], Option<&str>),
        budget: &mut Budget<'_>,
    ) -> Result<Vec<String>, Error> {
        let added = self.remote.store_labels(self.span_ms, budget)?;
        let mut all = self.remote.labels(selectors, label, self.span_ms, self.extent, budget)?;
        all.retain(|text| !label.map_or_else(|| added.has_name(text), |name| added.has(name, text)));
        Ok(all)
    }

    fn filter(&self, selector: &Selector, budget: &mut Budget<'_>) -> Result<LabelFilter, Error> {
        LabelFilter::new(self.remote.store_labels(self.span_ms, budget)?, self.stored, selector, budget)
    }
}

#[cfg(test)]
mod tests;
