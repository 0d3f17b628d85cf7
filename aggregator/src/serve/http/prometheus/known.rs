//! Queries that were asked lately. Whoever looks at a dashboard asks the same again and again: each is parsed once, its
//! patterns know what they have met, and how it went says how it begins the next time.

use super::desk::Weight;
use super::query::parse;
use crate::query::promql::Query;
use crate::query::selector::Selector;
use crate::serve::http::envelope::Failure;
use hashlink::LruCache;
use quorate_common::clock::worked;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Of more, that goes which nobody asked for the longest.
const QUERIES_MAX: usize = 128;
/// Longer texts are parsed anew, and those with more patterns: each of these may take half a MiB.
const TEXT_BYTES_MAX: usize = 1_024;
const PATTERNS_MAX: usize = 4;
/// Whoever worked longer begins behind the others the next time.
const SHORT_MAX: Duration = Duration::from_millis(50);
/// What could not be answered at once so often is tried once in 64 times.
const MISSES_MAX: u32 = 6;
/// What is asked for the first time is read, and the second time held: not before the third is it in memory.
const FIRST_SKIPPED: u32 = 2;

/// A query, and how it went.
pub struct Known {
    /// The query.
    pub query: Query,
    is_long: AtomicBool,
    /// How often it could not be answered at once, one time after another, and how often that is not tried now.
    misses: AtomicU32,
    skipped: AtomicU32,
}

impl Known {
    /// How it is to be treated that reads so much time of every series.
    pub fn weight(&self, span_ms: i64) -> Weight {
        let is_broad = || self.query.selections().iter().any(|(selection, _)| selection.metric().is_none());
        match Weight::of(span_ms) {
            Weight::Light if self.is_long.load(Ordering::Relaxed) || is_broad() => Weight::Doubtful,
            weight => weight,
        }
    }

    /// Does its work, and notes how long that takes.
    pub fn timed<T>(&self, work: impl FnOnce() -> T) -> T {
        let begun = worked();
        let done = work();
        self.is_long.store(worked().saturating_sub(begun) > SHORT_MAX, Ordering::Relaxed);
        done
    }

    /// Whether to try to answer it at once.
    pub fn is_tried(&self) -> bool {
        let skip = |left: u32| left.checked_sub(1);
        self.skipped.fetch_update(Ordering::Relaxed, Ordering::Relaxed, skip).is_err()
    }

    /// What came of it.
    pub fn was_tried(&self, is_answered: bool) {
        let before = self.misses.load(Ordering::Relaxed);
        let misses = if is_answered { 0 } else { (before + 1).min(MISSES_MAX) };
        self.misses.store(misses, Ordering::Relaxed);
        self.skipped.store((1 << misses) - 1, Ordering::Relaxed);
    }
}

/// See the module. A clone is the same.
#[derive(Clone)]
pub struct Queries(Arc<Mutex<LruCache<String, Arc<Known>>>>);

impl Default for Queries {
    fn default() -> Queries {
        Queries(Arc::new(Mutex::new(LruCache::new(QUERIES_MAX))))
    }
}

impl Queries {
    /// A query that a parameter has.
    pub fn parse(&self, text: &str) -> Result<Arc<Known>, Failure> {
        let lately = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = lately().get(text) {
            return Ok(known.clone());
        }
        let (query, is_long, misses) = (parse(text)?, AtomicBool::default(), AtomicU32::default());
        // One series or a few of one node are as soon unpacked as a thread is woken.
        let is_narrow =
            matches!(&*query.selections(), [(one, _)] if Selector::from(one.clone()).node().is_some());
        let skipped = AtomicU32::new(if is_narrow { 0 } else { FIRST_SKIPPED });
        let known = Arc::new(Known { query, is_long, misses, skipped });
        if text.len() <= TEXT_BYTES_MAX && known.query.patterns() <= PATTERNS_MAX {
            lately().insert(text.to_owned(), known.clone());
        }
        Ok(known)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_asked_for_again_stays() {
        let queries = Queries::default();
        let first = queries.parse("a").unwrap();
        for at in 0..10 * QUERIES_MAX {
            queries.parse(&format!("b{at}")).unwrap();
            assert!(Arc::ptr_eq(&first, &queries.parse("a").unwrap()), "{at}");
        }
        assert_eq!(queries.0.lock().unwrap().len(), QUERIES_MAX);
        let patterns = r#"a{b=~"c.",d=~"e.",f!~"g.",h=~"i.",j=~"k."}"#;
        assert!(!Arc::ptr_eq(&queries.parse(patterns).unwrap(), &queries.parse(patterns).unwrap()));
        assert!(queries.parse("(").is_err());
    }

    #[test]
    fn what_cannot_be_answered_at_once_is_seldom_tried() {
        let known = Queries::default().parse("a").unwrap();
        let tried = |times: usize| (0..times).filter(|_| known.is_tried()).count();
        let missed = |times: usize| {
            (0..times).filter(|_| known.is_tried()).inspect(|_| known.was_tried(false)).count()
        };
        assert_eq!(tried(10), 8);
        assert_eq!(missed(1 + 2 + 4 + 8), 4);
        assert!(missed(6_400) < 110);
        known.was_tried(true);
        assert_eq!(tried(10), 10);
        assert!(Queries::default().parse("a{node='n1'}").unwrap().is_tried());
    }

    #[test]
    fn whoever_looks_at_all_series_begins_behind() {
        let weight = |text: &str| Queries::default().parse(text).unwrap().weight(0);
        assert_eq!(weight("rate(a[1m]) / b"), Weight::Light);
        assert_eq!(weight(r#"{__name__="a"}"#), Weight::Light);
        assert_eq!(weight(r#"a + sum({__name__=~"b.+"})"#), Weight::Doubtful);
    }
}
