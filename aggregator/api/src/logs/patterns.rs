//! Finds the patterns of a log query within a limit on its work.

use super::{Logs, MILLI_NS, parse};
use crate::http::envelope::Failure;
use crate::scheduler::Weight;
use quorate_logql::{PatternScan, Patterns, Query, gap_warnings};
use quorate_promql::{Budget, Error};
use std::ops::Range;
use std::time::Duration;

/// After this many lines or this time, a scan leaves out the older lines.
const LINES_MAX: u64 = 2_000_000;
const DURATION_MAX: Duration = Duration::from_secs(5);

/// How the lines of a pattern are counted.
#[derive(Clone, Copy)]
pub(crate) enum Counting {
    /// In steps of this many nanoseconds.
    ByStep(u64),
    /// In equal parts of the range, and compared with the time before.
    WithTrends,
}

impl Logs {
    /// Finds patterns. `encode` runs on the query's thread, and gets the numbers of the steps in the range.
    pub(crate) async fn patterns<T: Send + 'static>(
        &self,
        text: String,
        range: Range<i64>,
        counting: Counting,
        encode: impl FnOnce(Patterns, Range<i64>, &mut Budget<'_>) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Failure> {
        let clock = self.clock.clone();
        let weight = Weight::of(range.end.saturating_sub(range.start) / MILLI_NS);
        self.read(weight, move |source, budget| {
            let Query::Logs(query) = parse(&text)? else {
                return Error::data("only a log query has patterns, not a metric query");
            };

            let begun = clock.now();
            let is_enough =
                |lines: u64| lines >= LINES_MAX || clock.now().boot.since(begun.boot) >= DURATION_MAX;
            let scan = match counting {
                Counting::ByStep(step_ns) => PatternScan::by_step(range, step_ns),
                Counting::WithTrends => PatternScan::with_trends(range, begun.wall.0),
            };
            let scan = scan.until(&is_enough);
            let mut found = query.patterns(source, &scan, budget)?;
            found.warnings.extend(gap_warnings(&[query.selector()], source, scan.span()));
            encode(found, scan.steps(), budget)
        })
        .await
    }
}
