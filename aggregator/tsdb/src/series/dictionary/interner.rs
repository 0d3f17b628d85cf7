//! Interns what the nodes' dictionaries share. Identical machines have identical series, so each series, label set,
//! name, label value and series table is stored once.

use super::spill::Spill;
use super::table::Table;
use crate::head::layout::Layout;
use crate::read::change_log::ChangeLog;
use crate::series::interner::Alike;
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesSpec;
use std::collections::HashSet;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// Minimum growth between sweeps of unreferenced series.
const SWEEP_EVERY: usize = 4_096;

/// The interners and other state shared by all nodes.
#[derive(Debug, Default)]
pub(crate) struct Pool {
    series: Mutex<Series>,
    /// Series tables.
    pub(crate) tables: Alike<Table>,
    /// Session layouts.
    pub(crate) layouts: Alike<Layout>,
    /// The files of ended series; unset in an in-memory store.
    pub(crate) spill: OnceLock<Arc<Spill>>,
    /// The changes to all heads.
    pub(crate) changes: ChangeLog,
}

#[derive(Debug, Default)]
struct Series {
    all: HashSet<Arc<SeriesSpec>>,
    labels: HashSet<Labels>,
    /// Metric names, label names and label values.
    strings: HashSet<Arc<str>>,
    sweep_at: usize,
    /// Series that dictionaries have let go of since the last sweep.
    released: usize,
}

impl Pool {
    /// Interns a series.
    pub(crate) fn share(&self, spec: &SeriesSpec) -> Arc<SeriesSpec> {
        let mut series = self.series.lock().unwrap_or_else(PoisonError::into_inner);
        match series.all.get(spec) {
            Some(known) => known.clone(),
            None => series.add(spec.clone()),
        }
    }

    /// Notes that a dictionary no longer holds `count` series. Frees them once that is worth a sweep.
    pub(crate) fn release(&self, count: usize) {
        let mut series = self.series.lock().unwrap_or_else(PoisonError::into_inner);
        series.released += count;
        if series.released >= series.all.len() / 8 {
            series.sweep();
        }
    }
}

impl Series {
    fn add(&mut self, mut spec: SeriesSpec) -> Arc<SeriesSpec> {
        if self.all.len() >= self.sweep_at {
            self.sweep();
        }
        spec.labels = self.labels.get(&spec.labels).cloned().unwrap_or_else(|| self.add_labels(&spec.labels));
        spec.metric.name = self.string(&spec.metric.name);
        let spec = Arc::new(spec);
        self.all.insert(spec.clone());
        spec
    }

    fn add_labels(&mut self, labels: &Labels) -> Labels {
        let pairs = labels.iter().map(|(name, value)| (self.string(name), self.string(value)));
        let shared = Labels::new(pairs).unwrap_or_else(|_| labels.clone());
        self.labels.insert(shared.clone());
        shared
    }

    fn string(&mut self, text: &str) -> Arc<str> {
        self.strings.get(text).cloned().unwrap_or_else(|| {
            let shared: Arc<str> = text.into();
            self.strings.insert(shared.clone());
            shared
        })
    }

    fn sweep(&mut self) {
        self.all.retain(|spec| Arc::strong_count(spec) > 1);
        self.labels.retain(|labels| labels.holders() > 1);
        self.strings.retain(|text| Arc::strong_count(text) > 1);
        self.sweep_at = self.all.len() * 2 + SWEEP_EVERY;
        self.released = 0;
        self.all.shrink_to(self.sweep_at);
        self.labels.shrink_to(self.sweep_at);
        self.strings.shrink_to(self.sweep_at);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::series::{CellForm, Metric, MetricKind};

    fn spec(name: &str, n: usize) -> SeriesSpec {
        let metric = Metric { name: name.into(), kind: MetricKind::Gauge, form: CellForm::COUNT };
        SeriesSpec { metric, labels: Labels::new([("n", n.to_string())]).unwrap() }
    }

    #[test]
    fn shares_equal_series_and_sweeps_unused_ones() {
        let pool = Pool::default();
        let held: Vec<Arc<SeriesSpec>> = (0..10).map(|n| pool.share(&spec("m", n))).collect();
        for (n, one) in held.iter().enumerate() {
            assert_eq!(**one, spec("m", n));
            assert!(Arc::ptr_eq(one, &pool.share(&spec("m", n))));
            let other = pool.share(&spec("other", n));
            assert!(
                one.labels.holders() == 3,
                "both series and the pool hold it: {}",
                other.labels.holders()
            );
            assert!(Arc::ptr_eq(&one.metric.name, &held[0].metric.name));
            let label_name = |spec: &SeriesSpec| spec.labels.iter().next().unwrap().0.as_ptr();
            assert_eq!(label_name(one), label_name(&held[0]));
        }
        (10..20_000).for_each(|n| drop(pool.share(&spec("m", n))));
        let left = pool.series.lock().unwrap().all.len();
        assert!((10..=2 * SWEEP_EVERY).contains(&left), "{left}");
    }
}
