//! How service checks, scrapes and other application sources store their samples, on an agent or on the aggregator.
//!
//! ```text
//!   source ─ all its series, on every run ─► appender ─► agent: the next round · aggregator: the store
//! ```

use crate::model::label::Labels;
use crate::model::series::{CellForm, Metric, MetricKind, SeriesSpec};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The default limit on the application series of one node.
pub const SERIES_MAX: u32 = 100_000;
/// A list of this size may exceed the quota by a tenth, so that a full quota still admits `up` and check results.
const SMALL_LIST: usize = 32;
/// The value that marks a series as stale: the NaN that Prometheus uses.
pub const STALE_BITS: u64 = 0x7ff0_0000_0000_0002;

/// The series of one source, without duplicates. Passing the same allocation again skips all comparisons.
pub type SeriesList = Arc<[SeriesSpec]>;

/// A destination for application samples.
pub trait Appendable: Send + Sync {
    /// An appender for one source, which runs every `interval`.
    fn appender(&self, interval: Duration) -> Box<dyn Appender>;
}

/// Stores the samples of one source. Dropping it marks all its series as stale.
pub trait Appender: Send {
    /// Stores one value per series at the current time. Series of the previous call that are missing become stale.
    ///
    /// # Errors
    /// The list does not fit. Nothing is stored, and the previous series stay.
    fn append(&mut self, series: &SeriesList, values: &[f64]) -> Result<(), AppendError>;
}

/// Why samples were not stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// The series quota is used up.
    #[error("{series} series do not fit beside {others} others: raise {setting} ({limit}), or drop series")]
    Quota {
        /// The series of this source.
        series: usize,
        /// The series of all other sources.
        others: usize,
        /// The quota.
        limit: usize,
        /// The aggregator's setting.
        setting: &'static str,
    },
    /// The agent has too many sources.
    #[error("more than {0} checks and targets on one agent: spread them over several agents")]
    Sources(usize),
}

/// Builds an application series. Its kind is inferred from the name: metadata is optional, so relying on it could
/// split one label set into two series.
pub fn series(name: Arc<str>, labels: Labels) -> SeriesSpec {
    let is_counter = ["_total", "_count", "_sum", "_bucket"].iter().any(|end| name.ends_with(end));
    let kind = if is_counter { MetricKind::Counter } else { MetricKind::Gauge };
    SeriesSpec { metric: Metric { name, kind, form: CellForm::Float }, labels }
}

/// A limit on the series of all sources together.
#[derive(Debug)]
pub struct SeriesQuota {
    setting: &'static str,
    limit: AtomicUsize,
    used: Mutex<usize>,
}

impl SeriesQuota {
    /// A quota. Errors name `setting` as the way to raise it.
    pub fn new(limit: usize, setting: &'static str) -> SeriesQuota {
        SeriesQuota { setting, limit: limit.into(), used: Mutex::new(0) }
    }

    /// Changes the limit. Sources that no longer fit fail on their next run.
    pub fn set_limit(&self, limit: usize) {
        self.limit.store(limit, Ordering::Relaxed);
    }

    /// The limit.
    pub fn limit(&self) -> usize {
        self.limit.load(Ordering::Relaxed)
    }

    /// Changes one source's share from `held` to `series`.
    ///
    /// # Errors
    /// They do not fit. The source keeps its share.
    pub fn resize(&self, held: usize, series: usize) -> Result<(), AppendError> {
        let mut used = lock(&self.used);
        let limit = self.limit();
        let others = used.saturating_sub(held);
        let fits = match series <= SMALL_LIST {
            true => series <= held || others + series <= limit + limit / 10,
            false => others + series <= limit,
        };
        if !fits {
            return Err(AppendError::Quota { series, others, limit, setting: self.setting });
        }
        *used = others + series;
        Ok(())
    }
}

/// Holds the latest samples of each source in memory, for one-off runs and tests.
#[derive(Clone, Debug, Default)]
pub struct LatestSamples(Arc<Mutex<Vec<Samples>>>);

type Samples = Vec<(SeriesSpec, f64)>;

impl LatestSamples {
    /// The samples of all open appenders, as `name{labels}` and value.
    pub fn all(&self) -> std::collections::BTreeMap<String, f64> {
        let text = |spec: &SeriesSpec| format!("{}{}", spec.metric.name, spec.labels);
        lock(&self.0).iter().flatten().map(|(spec, value)| (text(spec), *value)).collect()
    }
}

impl Appendable for LatestSamples {
    fn appender(&self, _interval: Duration) -> Box<dyn Appender> {
        let mut sources = lock(&self.0);
        sources.push(Vec::new());
        Box::new(LatestAppender { all: self.clone(), index: sources.len() - 1 })
    }
}

struct LatestAppender {
    all: LatestSamples,
    index: usize,
}

impl Appender for LatestAppender {
    fn append(&mut self, series: &SeriesList, values: &[f64]) -> Result<(), AppendError> {
        lock(&self.all.0)[self.index] = series.iter().cloned().zip(values.iter().copied()).collect();
        Ok(())
    }
}

impl Drop for LatestAppender {
    fn drop(&mut self) {
        lock(&self.all.0)[self.index].clear();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_quota_refuses_large_lists_and_admits_small_ones() {
        let quota = SeriesQuota::new(1000, "limit");
        quota.resize(0, 1000).unwrap();
        let refused = quota.resize(0, 33).unwrap_err().to_string();
        assert_eq!(refused, "33 series do not fit beside 1000 others: raise limit (1000), or drop series");
        quota.resize(0, 5).unwrap();
        quota.set_limit(100);
        assert!(quota.resize(1000, 1000).is_err(), "a lower limit applies to existing sources");
        quota.resize(5, 5).unwrap();
        quota.resize(1000, 5).unwrap();
        quota.resize(0, 90).unwrap();
    }
}
