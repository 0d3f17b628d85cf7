//! The patterns of a log query's lines, with their counts over time.
//!
//! Lines are mined by service and level, so that a noisy service uses up only its own limit. Equal patterns of one level
//! are then added up.

mod collector;
mod trend;

pub use trend::Trend;

use crate::log_query::LogQuery;
use collector::Collector;
use quorate_common::model::time::WallTime;
use quorate_logs::{Direction, Level, LogSource};
use quorate_promql::{Budget, Error};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use trend::{History, Starts};

/// The number of equal parts of the range in a comparison.
const PARTS: u64 = 60;

/// What [`LogQuery::patterns`] reads and counts.
#[derive(Clone)]
pub struct PatternScan<'a> {
    range: Range<i64>,
    /// The start of the earlier time that trends compare with; that of `range` without trends.
    baseline_start_ns: i64,
    steps: Steps,
    /// Set if trends are wanted.
    now_ns: Option<i64>,
    is_enough: &'a dyn Fn(u64) -> bool,
}

/// The patterns of a query.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Patterns {
    /// New and surging patterns by level and count, then the others by count; the highest first.
    pub patterns: Vec<LogPattern>,
    /// What was left out.
    pub warnings: Vec<String>,
}

/// The lines of one level that have the same pattern.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LogPattern {
    /// The argument of a `|>` filter that they match.
    pub pattern: String,
    /// Their level.
    pub level: Level,
    /// The start of one of them.
    pub example: String,
    /// Their number in the range; at least 1.
    pub count: u64,
    /// Their number in the equally long time before it.
    pub previous_count: u64,
    /// `None` if there is too little to compare with.
    pub trend: Option<Trend>,
    /// The time of the first one in the range.
    pub first_ns: i64,
    /// The time of the last one.
    pub last_ns: i64,
    /// Their number in each step that has any, by the step's number.
    pub counts: BTreeMap<i64, u64>,
}

/// Divides time into equal steps. Step 0 begins at the origin.
#[derive(Clone, Copy)]
struct Steps {
    origin_ns: i64,
    width_ns: u64,
}

impl<'a> PatternScan<'a> {
    /// Counts lines in steps from the Unix epoch, without trends.
    pub fn by_step(range: Range<i64>, step_ns: u64) -> PatternScan<'a> {
        let steps = Steps { origin_ns: 0, width_ns: step_ns.max(1) };
        PatternScan { baseline_start_ns: range.start, range, steps, now_ns: None, is_enough: &|_| false }
    }

    /// Counts lines in up to 60 steps from the start of the range, and also reads the equally long time before it.
    pub fn with_trends(range: Range<i64>, now_ns: i64) -> PatternScan<'a> {
        let length_ns = range.end.abs_diff(range.start);
        PatternScan {
            baseline_start_ns: range.start.saturating_sub_unsigned(length_ns),
            steps: Steps { origin_ns: range.start, width_ns: length_ns.div_ceil(PARTS).max(1) },
            range,
            now_ns: Some(now_ns),
            is_enough: &|_| false,
        }
    }

    /// Leaves out older lines, with a warning, once `is_enough` accepts the number of lines read.
    #[must_use]
    pub fn until(self, is_enough: &'a dyn Fn(u64) -> bool) -> PatternScan<'a> {
        PatternScan { is_enough, ..self }
    }

    /// The time range that is read.
    pub fn span(&self) -> Range<i64> {
        self.baseline_start_ns..self.range.end
    }

    /// The numbers of the steps in the range.
    pub fn steps(&self) -> Range<i64> {
        self.steps.number(self.range.start)
            ..self.steps.number(self.range.end.saturating_sub(1)).saturating_add(1)
    }
}

impl LogQuery {
    /// Groups the lines that pass the pipeline, as it formats them. The newest are read first.
    pub fn patterns(
        &self,
        source: &dyn LogSource,
        scan: &PatternScan<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<Patterns, Error> {
        let mut collector = Collector::new(&self.pipeline, scan, budget);
        let stats = self.pipeline.scan(source, scan.span(), Direction::Backward, &mut collector, None)?;
        let found = collector.finish()?;
        let mut warnings = stats.warnings;
        warnings.extend(found.complete_from_ns.map(|from_ns| incomplete(scan, from_ns)));

        if found.overflow > 0 {
            let lines = found.overflow;
            warnings
                .push(format!("{lines} lines are left out because of too many patterns: narrow the query"));
        }

        let mut starts = Starts::new(self.selector(), source, scan, &found);
        let mut patterns = Vec::new();
        for ((level, pattern), (tally, services)) in found.patterns.iter().filter(|(_, (it, _))| it.count > 0)
        {
            let mut trend = None;
            if let Some(now_ns) = scan.now_ns {
                let observed = starts.of(*level, services, budget)?..now_ns.min(scan.range.end);
                trend = History { level: *level, tally, observed, scan }.trend();
            }

            patterns.push(LogPattern {
                pattern: pattern.clone(),
                level: *level,
                example: tally.example.clone(),
                count: tally.count,
                previous_count: tally.previous_count,
                trend,
                first_ns: tally.first_ns,
                last_ns: tally.last_ns,
                counts: tally
                    .counts
                    .range(scan.steps().start..)
                    .map(|(step, count)| (*step, *count))
                    .collect(),
            });
        }

        patterns.sort_by_key(|one| {
            let has_changed = matches!(one.trend, Some(Trend::New | Trend::Surging));
            Reverse((has_changed.then_some(one.level), one.count))
        });
        Ok(Patterns { patterns, warnings })
    }
}

impl Steps {
    fn number(self, at_ns: i64) -> i64 {
        let distance = at_ns.abs_diff(self.origin_ns);
        if at_ns >= self.origin_ns {
            0i64.saturating_add_unsigned(distance / self.width_ns)
        } else {
            0i64.saturating_sub_unsigned(distance.div_ceil(self.width_ns))
        }
    }
}

fn incomplete(scan: &PatternScan<'_>, complete_from_ns: i64) -> String {
    let effect =
        if complete_from_ns > scan.range.start { "counts and trends" } else { "earlier counts and trends" };
    let from = WallTime(complete_from_ns);
    format!(
        "too many lines to read: {effect} leave out lines before {from}; narrow the query or its time range"
    )
}
