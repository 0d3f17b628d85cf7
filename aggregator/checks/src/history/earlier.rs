//! The hours before this aggregator took over, from the remote store's samples and its own.
//!
//! A month of samples is too much to read for each request, so one task reads them, newest first, and keeps the sums.
//! It reads the last hours again at growing intervals, because the former leader may export them late.

use super::slice::{DAY_MS, HOUR_MS, Slice, Span, hour, merged};
use super::uptime::{DAYS, join};
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_promql::{Budget, Error};
use quorate_query::remote::{Coverage, takeover_warning};
use quorate_tsdb::Select;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;
use tokio::sync::Mutex;

/// How long the request that starts the task waits for it. It is then answered from the hours that have been read.
const WAIT: Duration = Duration::from_secs(2);
/// The least time between two reads.
const AGAIN_MS_MIN: i64 = 5_000;
/// The time until a failed read is repeated.
const RETRY_MS: i64 = 30_000;
/// Hours times services in one read: about two million samples.
const SERVICE_HOURS: usize = 8_000;

/// The shared sums. Clones share them.
#[derive(Clone, Default)]
pub struct EarlierHistory {
    hours: Arc<RwLock<Hours>>,
    /// When the next read is due, in Unix milliseconds. Held during a read.
    due_ms: Arc<Mutex<i64>>,
}

/// The sums that have been read.
#[derive(Default)]
pub struct Hours {
    /// By service, and by the start of the hour.
    pub(super) services: HashMap<String, BTreeMap<i64, Slice>>,
    /// The end of the sums; 0 without any.
    pub(super) until_ms: i64,
    /// Their start.
    from_ms: Option<i64>,
    /// Why the last read failed.
    error: Option<String>,
}

impl EarlierHistory {
    /// Starts a read if one is due, and waits briefly for it.
    pub async fn refresh(&self, store: &Arc<dyn Select>, services: usize, now: WallTime) {
        let now_ms = now.as_millis();
        let Some(takeover_ms) = takeover_ms(&**store, now_ms) else {
            if self.hours().until_ms != 0 {
                *self.write() = Hours::default();
            }
            return;
        };

        let history = self.clone();
        let store = store.clone();
        self.run_if_due(now_ms, move |budget| {
            let read = history.read(&*store, (takeover_ms, now_ms), services, budget);
            let age_ms = (now_ms - takeover_ms).clamp(AGAIN_MS_MIN, HOUR_MS);
            let due_ms = now_ms + if read.is_ok() { age_ms } else { age_ms.min(RETRY_MS) };
            history.write().error = read.err().map(|error| chain(&error));
            due_ms
        })
        .await;
    }

    /// `read` returns when the next one is due. Other callers do not wait for it, because the remote store may hang.
    async fn run_if_due(&self, now_ms: i64, read: impl FnOnce(&Budget<'_>) -> i64 + Send + 'static) {
        let due_ms = self.due_ms.clone().try_lock_owned().ok().filter(|due_ms| **due_ms <= now_ms);
        let Some(mut due_ms) = due_ms else { return };
        let task = tokio::spawn(super::blocking(move |budget| *due_ms = read(budget)));
        drop(tokio::time::timeout(WAIT, task).await);
    }

    /// The sums. May block.
    pub fn hours(&self) -> RwLockReadGuard<'_, Hours> {
        self.hours.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Hours> {
        self.hours.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn read(
        &self,
        store: &dyn Select,
        (takeover_ms, now_ms): Span,
        services: usize,
        budget: &Budget<'_>,
    ) -> Result<(), Error> {
        let step_ms = (SERVICE_HOURS / services.max(1)).clamp(1, 7 * 24) as i64 * HOUR_MS;
        let mut span = (hour(takeover_ms) - HOUR_MS, now_ms.min(hour(takeover_ms) + HOUR_MS));
        while span.0 < span.1 {
            let services = merged(store, None, span, budget)?;
            let from_ms = self.write().insert(services, span);
            span = ((from_ms - step_ms).max(oldest_ms(now_ms)), from_ms);
        }
        Ok(())
    }
}

impl Hours {
    /// Why the uptime may lack a part of the history.
    pub fn warning(&self, store: &dyn Select, now: WallTime) -> Option<String> {
        let from_ms = oldest_ms(now.as_millis());
        if takeover_ms(store, now.as_millis()).is_none() {
            return takeover_warning(store, from_ms);
        }
        let cause = self.error.as_deref().unwrap_or("the remote store is still being read");
        let is_incomplete = self.from_ms.is_none_or(|read_ms| read_ms > from_ms);
        is_incomplete.then(|| format!("uptime lacks history from before the takeover: {cause}"))
    }

    /// Replaces the hours of a span, and returns the start of all sums.
    fn insert(&mut self, services: BTreeMap<String, Vec<Slice>>, (from_ms, to_ms): Span) -> i64 {
        for (name, slices) in services {
            let hours = slices.chunk_by(|one, next| hour(one.from_ms) == hour(next.from_ms));
            let sums = hours.filter_map(|slices| slices.iter().copied().reduce(join));
            self.services.entry(name).or_default().extend(sums.map(|sum| (hour(sum.from_ms), sum)));
        }
        self.until_ms = self.until_ms.max(to_ms);
        *self.from_ms.insert(self.from_ms.map_or(from_ms, |known_ms| known_ms.min(from_ms)))
    }
}

/// The time of the takeover, if an uptime reaches before it and there is a remote store.
fn takeover_ms(store: &dyn Select, now_ms: i64) -> Option<i64> {
    let coverage = Coverage::of(store).filter(|coverage| coverage.remote.is_some())?;
    Some(coverage.since?.as_millis()).filter(|since_ms| *since_ms > oldest_ms(now_ms))
}

fn oldest_ms(now_ms: i64) -> i64 {
    hour(now_ms - DAYS[2] * DAY_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_request_does_not_wait_for_the_read_of_another() {
        let history = EarlierHistory::default();
        let _running = history.due_ms.lock().await;
        let request = history.run_if_due(1, |_| panic!("a second read"));
        assert!(tokio::time::timeout(WAIT / 2, request).await.is_ok());
    }
}
