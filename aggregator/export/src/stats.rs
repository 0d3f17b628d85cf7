//! The counters of one signal's export, and its log lines about failures.

use crate::{SendError, SendErrorKind};
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::time::WallTime;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Values of the label `reason` for dropped data.
pub mod reason {
    /// The remote store rejected it.
    pub const REJECTED: &str = "rejected";
    /// Retention deleted it first.
    pub const RETENTION: &str = "retention";
    /// It could not be read from the local disk.
    pub const UNREADABLE: &str = "unreadable";
    /// It was in a request of which the remote store rejected a part, without saying how much.
    pub const PARTLY_REJECTED: &str = "partly_rejected";
    /// Its labels exceed a limit that the remote store would apply silently.
    pub const LABEL_LIMIT: &str = "label_limit";
    /// It is from before a takeover, and Loki has far newer lines of its stream.
    pub const BEFORE_TAKEOVER: &str = "before_takeover";
    /// Its node was removed first.
    pub const NODE_REMOVED: &str = "node_removed";
}

/// What is exported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// Samples.
    Samples,
    /// Log lines.
    Logs,
}

/// A metric, its labels and its value.
pub type StatsValue = (&'static MetricDef, Vec<(&'static str, &'static str)>, f64);

/// The counters of one signal.
#[derive(Debug)]
pub struct Stats {
    signal: &'static str,
    counts: Mutex<Counts>,
}

#[derive(Debug, Default)]
struct Counts {
    sent: u64,
    failures: u64,
    consecutive_failures: u64,
    last_failure: Option<SendErrorKind>,
    rejections: u64,
    dropped: BTreeMap<&'static str, u64>,
    waiting_since: Option<WallTime>,
}

impl Stats {
    /// Creates the counters. All start at 0, so that `increase` sees the first drop.
    pub fn new(signal: Signal) -> Stats {
        let mut reasons = vec![reason::REJECTED, reason::RETENTION, reason::UNREADABLE];
        if signal == Signal::Samples {
            reasons.extend([reason::PARTLY_REJECTED, reason::LABEL_LIMIT, reason::NODE_REMOVED]);
        }

        let dropped = reasons.into_iter().map(|reason| (reason, 0)).collect();
        let signal = if signal == Signal::Samples { "samples" } else { "logs" };
        Stats { signal, counts: Mutex::new(Counts { dropped, ..Counts::default() }) }
    }

    /// Counts the samples or lines of an accepted request.
    pub fn sent(&self, count: u64) {
        let mut counts = self.counts();
        counts.sent += count;
        if std::mem::take(&mut counts.consecutive_failures) > 0 {
            drop(counts);
            tracing::info!(class = "success", signal = self.signal, "export resumed");
        }
    }

    /// Counts a request that will be retried. Logs the 1st, 2nd, 4th, … failure in a row, then every 64th, and
    /// any that is of another kind than the last, so that fixing one setting shows the next problem.
    pub fn failed(&self, error: &SendError) {
        let mut counts = self.counts();
        counts.failures += 1;
        counts.consecutive_failures += 1;
        let failures = counts.consecutive_failures;
        let is_new = counts.last_failure.replace(error.kind) != Some(error.kind);
        drop(counts);
        if is_new || failures.is_power_of_two() || failures.is_multiple_of(64) {
            tracing::warn!(class = "failure", signal = self.signal, %error, failures, "export failed, retrying");
        }
    }

    /// Counts a request that was rejected for its content. Logs the 1st, 2nd, 4th, … one.
    pub fn rejected(&self, error: &SendError) {
        let mut counts = self.counts();
        counts.failures += 1;
        counts.rejections += 1;
        let rejections = counts.rejections;
        drop(counts);
        if rejections.is_power_of_two() {
            tracing::warn!(class = "failure", signal = self.signal, %error, rejections, "export request rejected");
        }
    }

    /// Counts samples or lines that will never be exported, for a [`reason`].
    pub fn dropped(&self, reason: &'static str, count: u64) {
        *self.counts().dropped.entry(reason).or_default() += count;
    }

    /// Sets when the oldest unsent data was stored; `None` if there is none. The lag then grows by itself, even while
    /// the exporter waits for a response.
    pub fn set_waiting_since(&self, since: Option<WallTime>) {
        self.counts().waiting_since = since;
    }

    /// The current value of every series.
    pub fn values(&self, now: WallTime) -> Vec<StatsValue> {
        let counts = self.counts();
        let signal = ("signal", self.signal);
        let lag_ms = counts.waiting_since.map_or(0, |since| (now.as_millis() - since.as_millis()).max(0));
        let mut values: Vec<StatsValue> = vec![
            (&catalog::EXPORT_LAG, vec![signal], lag_ms as f64 / 1e3),
            (&catalog::EXPORT_SENT, vec![signal], counts.sent as f64),
            (&catalog::EXPORT_FAILURES, vec![signal], counts.failures as f64),
        ];
        for (reason, count) in &counts.dropped {
            values.push((&catalog::EXPORT_DROPPED, vec![signal, ("reason", reason)], *count as f64));
        }
        values
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
