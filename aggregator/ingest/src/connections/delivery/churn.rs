//! Limits the rate of a node's new application series, per job and across its sessions. The quota counts only live
//! series, but ended ones cost memory too.
//!
//! Each job has a leaky bucket. Refused series overfill it by up to a minute's worth, so a lasting storm stores nothing
//! more, while a job that has slowed down recovers.

use super::Delivery;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::BootTime;
use quorate_servers::collector::CollectorKind;
use quorate_tsdb::Lane;
use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

const HOURLY_MIN: u32 = 10_000;
/// The size of a bucket. It lets a job fill the quota and be relabelled once.
const BURST_HOURS: f64 = 2.0;
/// Further jobs share a bucket.
const JOBS_MAX: usize = 64;
/// The series that an instance may add to a full bucket, so that it can start while another one churns.
const RESERVE_SERIES: u32 = 2_000;
const RESERVES_MAX: usize = 64;
/// Metrics that report the state of a target, besides that of each collector.
const EXEMPT_METRICS: &[&str] = &[
    "up",
    "scrape_duration_seconds",
    "scrape_samples_scraped",
    "scrape_samples_post_metric_relabeling",
    "scrape_series_added",
    "scrape_interval_seconds",
    quorate_common::catalog::SERIES_CHURN_REFUSED.name,
    quorate_common::catalog::SAMPLES_DROPPED.name,
    quorate_common::catalog::SAMPLES_ALREADY_OLD.name,
];
/// A time that goes back further is a clock step.
const REORDERED_MAX: Duration = Duration::from_secs(60);
const RECONNECT_EVERY: Duration = Duration::from_secs(600);
/// An agent may replace a session that has retired more series than this.
const FRAGMENTED_MIN: usize = 15_000;
/// The period over which replaced sessions are counted.
const FRAGMENTED_FOR: Duration = Duration::from_secs(60);

/// The live series of a job that are not stored because of its churn.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ChurnRefusal {
    /// The job.
    pub job: Arc<str>,
    /// The number of series.
    pub series: u32,
    /// A refused series.
    pub example: SeriesSpec,
}

/// The buckets of one lane, or of a remote writer.
#[derive(Default)]
pub(crate) struct ChurnBudget {
    hourly: f64,
    /// What a remote writer's buckets hold beyond `BURST_HOURS`.
    backlog_hours: f64,
    now: BootTime,
    jobs: BTreeMap<Arc<str>, Bucket>,
    /// The job of each live index of the current stream that was refused.
    refused: BTreeMap<u32, Arc<str>>,
    /// Series that the current stream has retired.
    retired: usize,
    fragmented_at: Option<BootTime>,
    reconnected_at: Option<BootTime>,
}

#[derive(Default)]
struct Bucket {
    spent: f64,
    refusal: Option<ChurnRefusal>,
    /// What is left of each instance's reserve.
    reserves: BTreeMap<String, u32>,
}

impl Bucket {
    fn take_reserve(&mut self, instance: &str) -> bool {
        if self.reserves.len() < RESERVES_MAX && !self.reserves.contains_key(instance) {
            self.reserves.insert(instance.into(), RESERVE_SERIES);
        }
        let Some(left) = self.reserves.get_mut(instance).filter(|left| **left > 0) else { return false };
        *left -= 1;
        true
    }
}

impl Delivery {
    /// The jobs that have refused series in the newest session.
    pub fn churn_refusals(&self) -> Vec<ChurnRefusal> {
        self.churn(Lane::Live).jobs.values().filter_map(|bucket| bucket.refusal.clone()).collect()
    }

    /// Backfill has its own budget, which follows the time of its frames.
    pub(crate) fn churn(&self, lane: Lane) -> MutexGuard<'_, ChurnBudget> {
        self.churn[usize::from(lane == Lane::Late)].lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ChurnBudget {
    /// A budget for a remote writer that sends the series of many hours at once.
    pub(crate) fn for_backlog(backlog_hours: f64) -> ChurnBudget {
        ChurnBudget { backlog_hours, ..ChurnBudget::default() }
    }

    /// Starts a stream, which registers all its series again.
    pub(crate) fn begin(&mut self, quota: u32) {
        self.hourly = f64::from(quota.max(HOURLY_MIN));
        self.retired = 0;
        self.refused.clear();
        for bucket in self.jobs.values_mut() {
            bucket.refusal = None;
        }
    }

    /// Drains the buckets. Time that goes back counts as none.
    pub(crate) fn advance(&mut self, now: BootTime) {
        let hours = now.since(std::mem::replace(&mut self.now, now)).as_secs_f64() / 3_600.0;
        let drained = hours * self.hourly;
        self.jobs.retain(|_, bucket| {
            bucket.spent = (bucket.spent - drained).max(0.0);
            bucket.spent > 0.0 || bucket.refusal.is_some()
        });
    }

    /// The bucket of a series; `None` if it is exempt.
    fn job_of<'a>(&self, spec: &'a SeriesSpec) -> Option<&'a str> {
        let job = spec.labels.get("job").unwrap_or("(none)");
        let name = &*spec.metric.name;
        // Pages depend on these.
        if job == "check" || EXEMPT_METRICS.contains(&name) || CollectorKind::is_up_metric(name) {
            return None;
        }
        Some(if self.jobs.len() < JOBS_MAX || self.jobs.contains_key(job) { job } else { "(others)" })
    }

    /// Charges `count` new series of a remote writer, or says why they do not fit. A refusal costs nothing, since the
    /// writer offers the same series again with each sample.
    pub(crate) fn charge(
        &mut self,
        spec: &SeriesSpec,
        count: usize,
        quota: usize,
        now: BootTime,
    ) -> Result<(), String> {
        self.hourly = quota.max(HOURLY_MIN as usize) as f64;

        // Concurrent requests are slightly out of order, which must not count the same time twice.
        if now > self.now || self.now.since(now) > REORDERED_MAX {
            self.advance(now);
        }

        let Some(job) = self.job_of(spec) else { return Ok(()) };
        let bucket = self.jobs.entry(job.into()).or_default();
        let hourly = self.hourly;
        if bucket.spent + count as f64 <= (BURST_HOURS + self.backlog_hours) * hourly {
            bucket.spent += count as f64;
        } else if !spec.labels.get("instance").is_some_and(|it| (0..count).all(|_| bucket.take_reserve(it))) {
            return Err(format!(
                "job `{job:.100}` replaces its series too fast, over {hourly} new ones an hour"
            ));
        }
        Ok(())
    }

    /// Whether to store a new series.
    pub(crate) fn admit(&mut self, index: u32, spec: &SeriesSpec) -> bool {
        let Some(job) = self.job_of(spec) else { return true };
        let bucket = self.jobs.entry(job.into()).or_default();
        let size = BURST_HOURS * self.hourly;
        bucket.spent = (bucket.spent + 1.0).min(size + self.hourly / 60.0);
        if bucket.spent <= size || spec.labels.get("instance").is_some_and(|it| bucket.take_reserve(it)) {
            return true;
        }
        let first = || ChurnRefusal { job: job.into(), series: 0, example: spec.clone() };
        let refusal = bucket.refusal.get_or_insert_with(first);
        refusal.series += 1;
        self.refused.insert(index, refusal.job.clone());
        false
    }

    /// Notes that series have ended.
    pub(crate) fn retire(&mut self, indices: &[u32]) {
        self.retired += indices.len();
        if self.retired > FRAGMENTED_MIN {
            self.fragmented_at = Some(self.now);
        }

        for index in indices {
            if let Some(job) = self.refused.remove(index)
                && let Some(bucket) = self.jobs.get_mut(&job)
            {
                bucket.refusal.take_if(|refusal| {
                    refusal.series -= 1;
                    refusal.series == 0
                });
            }
        }
    }

    /// Whether the live series at `index` is refused.
    pub(crate) fn is_refused(&self, index: u32) -> bool {
        self.refused.contains_key(&index)
    }

    /// Whether churn explains why the agent replaces its sessions.
    pub(crate) fn is_fragmenting(&self) -> bool {
        self.fragmented_at.is_some_and(|at| self.now.since(at) < FRAGMENTED_FOR)
    }

    /// Whether to ask for a new session now, because a job's refused series would fit. Only that registers them again.
    pub(crate) fn take_reconnect(&mut self) -> bool {
        let size = BURST_HOURS * self.hourly;
        let fits = |bucket: &Bucket| {
            bucket.refusal.as_ref().is_some_and(|refusal| bucket.spent + f64::from(refusal.series) <= size)
        };
        let is_due = self.jobs.values().any(fits)
            && self.reconnected_at.is_none_or(|at| self.now.since(at) >= RECONNECT_EVERY);
        if is_due {
            self.reconnected_at = Some(self.now);
        }
        is_due
    }
}
