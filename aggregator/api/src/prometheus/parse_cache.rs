//! Cache of parsed queries. Dashboards repeat the same queries, so each is parsed once, keeps its regex match caches,
//! and is scheduled according to its previous runs.

use super::query::parse;
use crate::http::envelope::Failure;
use crate::scheduler::Weight;
use hashlink::LinkedHashMap;
use quorate_common::clock::worked;
use quorate_promql::Query;
use quorate_query::selector::Selector;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Capacity of the LRU cache, in short, plain queries. One dashboard can have hundreds.
const WEIGHT_MAX: usize = 2_048;
/// The size of a syntax tree grows with the text.
const TEXT_BYTES_PER_WEIGHT: usize = 64;
/// A regex and its match cache take as much memory as this many plain queries.
const PATTERN_WEIGHT: usize = 4;
/// A query with a long or complex regex weighs as much as one with the most regexes.
const HEAVY_WEIGHT: usize = PATTERNS_MAX * PATTERN_WEIGHT;
/// Queries that are longer or have more or larger regexes are not cached.
const TEXT_BYTES_MAX: usize = 1_024;
const PATTERNS_MAX: usize = 4;
const PATTERN_BYTES_MAX: usize = 2 << 20;
/// A query that used more CPU time than this starts at low priority next time.
const SHORT_MAX: Duration = Duration::from_millis(50);
/// After this many failed inline attempts, only every 64th run is tried inline.
const MISSES_MAX: u32 = 6;
/// Data is cached on the second run at the earliest, so the first two cannot run inline.
const FIRST_SKIPPED: u32 = 2;

/// A parsed query and its scheduling history.
pub(crate) struct CachedQuery {
    /// The query.
    pub query: Query,
    is_long: AtomicBool,
    /// Consecutive failed inline attempts, and the number of runs left to skip.
    misses: AtomicU32,
    skipped: AtomicU32,
}

impl CachedQuery {
    /// Classifies the query, given the time span it reads from each series.
    pub(crate) fn weight(&self, span_ms: i64) -> Weight {
        let is_broad = || self.query.selections().iter().any(|(selection, _)| selection.metric().is_none());
        match Weight::of(span_ms) {
            Weight::Light if self.is_long.load(Ordering::Relaxed) || is_broad() => Weight::Doubtful,
            weight => weight,
        }
    }

    /// Runs `work` and records whether it was slow.
    pub(crate) fn timed<T>(&self, work: impl FnOnce() -> T) -> T {
        let begun = worked();
        let done = work();
        self.is_long.store(worked().saturating_sub(begun) > SHORT_MAX, Ordering::Relaxed);
        done
    }

    /// Whether to try this run inline.
    pub(crate) fn is_tried(&self) -> bool {
        let skip = |left: u32| left.checked_sub(1);
        self.skipped.fetch_update(Ordering::Relaxed, Ordering::Relaxed, skip).is_err()
    }

    /// Records the result of an inline attempt, with exponential backoff on failure.
    pub(crate) fn was_tried(&self, is_answered: bool) {
        let before = self.misses.load(Ordering::Relaxed);
        let misses = if is_answered { 0 } else { (before + 1).min(MISSES_MAX) };
        self.misses.store(misses, Ordering::Relaxed);
        self.skipped.store((1 << misses) - 1, Ordering::Relaxed);
    }
}

/// The parse cache. Clones share state.
#[derive(Clone, Default)]
pub(crate) struct ParseCache(Arc<Mutex<Entries>>);

#[derive(Default)]
struct Entries {
    /// Least recently used first.
    queries: LinkedHashMap<String, Arc<CachedQuery>>,
    weight: usize,
}

impl Entries {
    fn insert(&mut self, text: &str, known: Arc<CachedQuery>) {
        self.weight += cache_weight(text, &known.query);
        if let Some(twin) = self.queries.insert(text.to_owned(), known) {
            self.weight -= cache_weight(text, &twin.query);
        }

        while self.weight > WEIGHT_MAX
            && let Some((text, oldest)) = self.queries.pop_front()
        {
            self.weight -= cache_weight(&text, &oldest.query);
        }
    }
}

fn cache_weight(text: &str, query: &Query) -> usize {
    let patterns = if query.pattern_bytes() > 0 { HEAVY_WEIGHT } else { query.patterns() * PATTERN_WEIGHT };
    let text = text.len().div_ceil(TEXT_BYTES_PER_WEIGHT);
    patterns.max(text)
}

impl ParseCache {
    /// Returns the cached query, or parses it.
    pub(crate) fn parse(&self, text: &str) -> Result<Arc<CachedQuery>, Failure> {
        let entries = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = entries().queries.to_back(text) {
            return Ok(known.clone());
        }

        let query = parse(text)?;
        let is_long = AtomicBool::default();
        let misses = AtomicU32::default();

        // Decoding a few series of one node takes no longer than waking a thread.
        let is_narrow =
            matches!(&*query.selections(), [(one, _)] if Selector::from(one.clone()).node().is_some());
        let skipped = AtomicU32::new(if is_narrow { 0 } else { FIRST_SKIPPED });
        let known = Arc::new(CachedQuery { query, is_long, misses, skipped });
        if text.len() <= TEXT_BYTES_MAX
            && known.query.patterns() <= PATTERNS_MAX
            && known.query.pattern_bytes() <= PATTERN_BYTES_MAX
        {
            entries().insert(text, known.clone());
        }
        Ok(known)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retains_recently_used_queries() {
        let queries = ParseCache::default();
        let first = queries.parse("a").unwrap();
        for at in 0..2 * WEIGHT_MAX {
            queries.parse(&format!("b{at}")).unwrap();
            assert!(Arc::ptr_eq(&first, &queries.parse("a").unwrap()), "{at}");
        }
        assert_eq!(queries.0.lock().unwrap().queries.len(), WEIGHT_MAX);
        queries.parse(r#"a{b=~"c.",d=~"e."}"#).unwrap();
        assert_eq!(queries.0.lock().unwrap().queries.len(), WEIGHT_MAX + 1 - 2 * PATTERN_WEIGHT);
        let patterns = r#"a{b=~"c.",d=~"e.",f!~"g.",h=~"i.",j=~"k."}"#;
        assert!(!Arc::ptr_eq(&queries.parse(patterns).unwrap(), &queries.parse(patterns).unwrap()));
        assert!(queries.parse("(").is_err());
    }

    #[test]
    fn backs_off_after_failed_inline_attempts() {
        let known = ParseCache::default().parse("a").unwrap();
        let tried = |times: usize| (0..times).filter(|_| known.is_tried()).count();
        let missed = |times: usize| {
            (0..times).filter(|_| known.is_tried()).inspect(|_| known.was_tried(false)).count()
        };
        assert_eq!(tried(10), 8);
        assert_eq!(missed(1 + 2 + 4 + 8), 4);
        assert!(missed(6_400) < 110);
        known.was_tried(true);
        assert_eq!(tried(10), 10);
        assert!(ParseCache::default().parse("a{node='n1'}").unwrap().is_tried());
    }

    #[test]
    fn deprioritizes_queries_over_all_series() {
        let weight = |text: &str| ParseCache::default().parse(text).unwrap().weight(0);
        assert_eq!(weight("rate(a[1m]) / b"), Weight::Light);
        assert_eq!(weight(r#"{__name__="a"}"#), Weight::Light);
        assert_eq!(weight(r#"a + sum({__name__=~"b.+"})"#), Weight::Doubtful);
    }
}
