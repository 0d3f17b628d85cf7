//! Caches the results of PromQL and LogQL range queries, so that a refresh computes only new and changed steps.
//!
//! ```text
//!   cached     ├────────────────────────────────┤
//!   changed                 ├─┤               ├─────┤
//!   requested      ├────────────────────────────────┤
//!   computed                ├───┤             ├─────┤
//! ```

mod promql;
mod steps;

pub use promql::PromqlRequest;
pub(crate) use promql::SubqueryCache;

use hashlink::LinkedHashMap;
use quorate_common::memory;
use quorate_promql::{Answer, Budget, Data, Error, Grid};
use std::any::Any;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use steps::Steps;

const BYTES_MAX: usize = 128 << 20;
/// The size of an entry without its query and its result.
const ENTRY_BYTES: usize = 512;
/// Ranges share an entry only if their lengths are within this factor, because limits apply to what is computed.
const LENGTH_FACTOR: f64 = 1.1;

static HITS: AtomicU64 = AtomicU64::new(0);
static MISSES: AtomicU64 = AtomicU64::new(0);

/// The result cache of one metric store and one log store.
pub struct ResultCache {
    entries: Mutex<Entries>,
    bytes_max: usize,
    promql: promql::State,
}

/// A range query, and how to validate its cached result.
pub struct Lookup<'a, V> {
    key: Key,
    grid: Grid,
    version: V,
    stale_since: &'a dyn Fn(&V) -> Vec<RangeInclusive<i64>>,
}

#[derive(PartialEq, Eq, Hash)]
struct Key {
    query: String,
    step_ms: i64,
    phase_ms: i64,
    length_class: u32,
}

#[derive(Default)]
struct Entries {
    /// Least recently used first.
    results: LinkedHashMap<Key, Arc<Entry>>,
    bytes: usize,
}

struct Entry {
    version: Box<dyn Any + Send + Sync>,
    steps: Steps,
    bytes: usize,
}

/// The steps that were reused and computed since the process started, by the label `result`.
pub fn step_counts() -> impl Iterator<Item = (&'static str, u64)> {
    [("hit", &HITS), ("miss", &MISSES)].into_iter().map(|(name, count)| (name, count.load(Ordering::Relaxed)))
}

impl<'a, V> Lookup<'a, V> {
    /// `query` must include everything but the grid and the data that affects the result. `version` must be taken
    /// before any data is read. `stale_since` returns the times of the steps that may differ from an earlier version's.
    pub fn new(
        query: String,
        grid: Grid,
        version: V,
        stale_since: &'a dyn Fn(&V) -> Vec<RangeInclusive<i64>>,
    ) -> Lookup<'a, V> {
        Lookup { key: Key::new(query, grid), grid, version, stale_since }
    }
}

impl Key {
    fn new(query: String, grid: Grid) -> Key {
        let phase_ms = grid.start_ms.rem_euclid(grid.step_ms.max(1));
        Key { query, step_ms: grid.step_ms, phase_ms, length_class: length_class(grid) }
    }
}

fn length_class(grid: Grid) -> u32 {
    (grid.count as f64).log(LENGTH_FACTOR) as u32
}

impl Default for ResultCache {
    fn default() -> ResultCache {
        let (entries, promql) = Default::default();
        ResultCache { entries, bytes_max: memory::share(96, BYTES_MAX), promql }
    }
}

impl ResultCache {
    /// Answers a range query. `compute` evaluates some steps, and says whether their result may be cached. If it may
    /// not, the last call is for the whole grid, and its result is returned.
    ///
    /// # Errors
    /// `compute` fails, or the result exceeds the budget.
    pub fn evaluate<V: Any + Send + Sync>(
        &self,
        Lookup { key, grid, version, stale_since }: Lookup<'_, V>,
        budget: &mut Budget<'_>,
        mut compute: impl FnMut(Grid, &mut Budget<'_>) -> Result<(Answer, bool), Error>,
    ) -> Result<Answer, Error> {
        let entry = self.lock().results.to_back(&key).cloned();
        if let Some(entry) = entry
            && let Some(then) = entry.version.downcast_ref::<V>()
        {
            let mut trial = budget.clone();
            match entry.steps.refresh(grid, &stale_since(then), &mut trial, &mut compute) {
                Ok(Some((steps, computed))) => {
                    *budget = trial;
                    HITS.fetch_add(grid.count.saturating_sub(computed) as u64, Ordering::Relaxed);
                    MISSES.fetch_add(computed as u64, Ordering::Relaxed);
                    if computed > 0 {
                        self.insert(key, Box::new(version), steps.bytes(), || steps.clone());
                    }
                    return Ok(steps.into_answer());
                }
                Err(error) if budget.is_in_memory() => return Err(error),
                // The whole range decides on rollups, warnings and errors.
                _ => budget.check()?,
            }

            self.lock().remove(&key);
        }

        let (answer, is_cacheable) = compute(grid, budget)?;
        MISSES.fetch_add(grid.count as u64, Ordering::Relaxed);

        match answer.data {
            Data::Vector(series) if is_cacheable && answer.histograms.is_empty() => {
                let steps = Steps::new(grid, series, answer.notes);
                self.insert(key, Box::new(version), steps.bytes(), || steps.clone());
                Ok(steps.into_answer())
            }
            data => Ok(Answer { data, ..answer }),
        }
    }

    fn insert(
        &self,
        key: Key,
        version: Box<dyn Any + Send + Sync>,
        bytes: usize,
        steps: impl FnOnce() -> Steps,
    ) {
        let bytes = ENTRY_BYTES + key.query.capacity() + bytes;
        if bytes > self.bytes_max / 2 {
            return;
        }

        let entry = Arc::new(Entry { version, steps: steps(), bytes });
        let mut entries = self.lock();
        entries.remove(&key);
        entries.results.insert(key, entry);
        entries.bytes += bytes;

        while entries.bytes > self.bytes_max
            && let Some((_, oldest)) = entries.results.pop_front()
        {
            entries.bytes -= oldest.bytes;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entries {
    fn remove(&mut self, key: &Key) {
        self.bytes -= self.results.remove(key).map_or(0, |entry| entry.bytes);
    }
}

#[cfg(test)]
mod tests;
