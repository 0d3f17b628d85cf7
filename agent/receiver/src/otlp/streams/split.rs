//! The labels that colliding streams get. They are saved, so that an agent restart does not take them off.

use crate::otlp::origin::{Origin, UNSET};
use crate::store::Span;
use quorate_common::appender::series;
use quorate_common::model::label::{LabelError, Labels};
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::BootTime;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

/// The most labels that one split adds.
const SPLIT_LABELS_MAX: usize = 8;
/// How long a split lasts without a point, so that rare senders keep their labels.
const SPLIT_AGE: Duration = Duration::from_secs(3_600);
const IDLE_SPLITS_MAX: usize = 20_000;

/// The split of each series that had a collision.
#[derive(Default)]
pub(crate) struct Splits {
    by_series: HashMap<SeriesSpec, Split>,
    is_unsaved: bool,
}

/// A split in the state file.
#[derive(Serialize, Deserialize)]
pub(crate) struct SavedSplit {
    name: Arc<str>,
    labels: BTreeMap<String, String>,
    sources: Vec<Source>,
}

/// The labels that tell the streams of one series apart.
pub(super) struct Split {
    labels: Vec<(Arc<str>, Source)>,
    used: BootTime,
}

/// Where the value of a label comes from.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Source {
    /// A position in the [`Origin`], and a name in it.
    Attribute(usize, String),
    StartTime,
}

impl Splits {
    /// Whether they have changed since the last call.
    pub(crate) fn take_unsaved(&mut self) -> bool {
        std::mem::take(&mut self.is_unsaved)
    }

    pub(crate) fn saved(&self) -> Vec<SavedSplit> {
        let save = |(spec, split): (&SeriesSpec, &Split)| SavedSplit {
            name: spec.metric.name.clone(),
            labels: spec.labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            sources: split.labels.iter().map(|(_, source)| source.clone()).collect(),
        };
        self.by_series.iter().map(save).collect()
    }

    /// Adds the saved splits that are valid. One without a source would lead back to its own series.
    pub(crate) fn restore(&mut self, saved: Vec<SavedSplit>, now: BootTime) {
        for SavedSplit { name, labels, sources } in saved.into_iter().filter(|it| !it.sources.is_empty()) {
            let Ok(labels) = Labels::new(labels) else { continue };
            let split = Split::new(&labels, sources, now);
            self.by_series.insert(series(name, labels), split);
        }
    }

    /// The split of a series, which is then in use.
    pub(super) fn find(&mut self, spec: &SeriesSpec, now: BootTime) -> Option<&Split> {
        let split = self.by_series.get_mut(spec)?;
        split.used = now;
        Some(split)
    }

    pub(super) fn insert(&mut self, spec: SeriesSpec, split: Split) {
        self.by_series.insert(spec, split);
        self.is_unsaved = true;
    }

    /// Drops unused splits. None ends before its series, which last for `stale_after`.
    pub(super) fn expire(&mut self, stale_after: Duration, now: BootTime) {
        let count = self.by_series.len();
        let age = if count > IDLE_SPLITS_MAX { stale_after } else { stale_after.max(SPLIT_AGE) };
        self.by_series.retain(|_, split| now.since(split.used) < age);
        self.is_unsaved |= self.by_series.len() < count;
    }
}

impl Split {
    pub(super) fn new(taken: &Labels, sources: Vec<Source>, used: BootTime) -> Split {
        let mut labels: Vec<(Arc<str>, Source)> = Vec::new();
        for source in sources.into_iter().take(SPLIT_LABELS_MAX) {
            let mut name = match &source {
                Source::Attribute(_, name) => name.clone(),
                Source::StartTime => "otel_start_time".to_owned(),
            };
            while ["", "le", "quantile"].contains(&name.as_str())
                || taken.get(&name).is_some()
                || labels.iter().any(|(known, _)| **known == *name)
            {
                name.insert_str(0, "otel_");
            }
            labels.push((name.into(), source));
        }
        Split { labels, used }
    }

    /// The series with a stream's values of the labels.
    pub(super) fn extend(
        &self,
        spec: &SeriesSpec,
        origin: &Origin,
        span: Span,
    ) -> Result<SeriesSpec, LabelError> {
        let added = self.labels.iter().map(|(label, source)| match source {
            Source::Attribute(at, name) => {
                (label.clone(), Arc::<str>::from(origin.get(*at).map_or(UNSET, |set| set.value(name))))
            }
            Source::StartTime => (label.clone(), span.start_ns.to_string().into()),
        });
        let own = spec.labels.iter().map(|(name, value)| (Arc::from(name), Arc::from(value)));
        Ok(SeriesSpec { metric: spec.metric.clone(), labels: Labels::new(added.chain(own))? })
    }
}
