//! Shares the results of template queries among the alerts of one rule evaluation. When many nodes fail together, each
//! of their alerts asks the same questions about the cluster.

use crate::eval::Rows;
use std::cell::RefCell;
use std::collections::VecDeque;

/// More than the queries of one alert's templates, so that those which all alerts share stay cached.
const ENTRIES_MAX: usize = 16;

/// The most recently used results, newest first.
#[derive(Default)]
pub(crate) struct QueryCache(RefCell<VecDeque<(String, Rows)>>);

impl QueryCache {
    /// Returns the cached result of `query`, or that of `run`. Errors are not cached.
    pub(crate) fn get_or_run(
        &self,
        query: &str,
        run: impl FnOnce() -> Result<Rows, String>,
    ) -> Result<Rows, String> {
        let mut entries = self.0.borrow_mut();
        let position = entries.iter().position(|(cached, _)| cached == query);
        let entry = match position.and_then(|position| entries.remove(position)) {
            Some(entry) => entry,
            None => (query.to_owned(), run()?),
        };
        let rows = entry.1.clone();
        entries.truncate(ENTRIES_MAX - 1);
        entries.push_front(entry);
        Ok(rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_promql::LabelSet;

    #[test]
    fn runs_shared_query_once_among_many_others() {
        let (cache, mut runs) = (QueryCache::default(), 0);
        let rows = |value: f64| Ok(vec![(LabelSet::default(), value)]);
        for node in 0..100 {
            let own = f64::from(node);
            assert_eq!(cache.get_or_run(&format!("node {node}"), || rows(own)), rows(own));
            let shared = cache.get_or_run("cluster", || {
                runs += 1;
                rows(-1.0)
            });
            assert_eq!(shared, rows(-1.0));
        }
        assert_eq!((runs, cache.0.borrow().len()), (1, ENTRIES_MAX));
    }
}
