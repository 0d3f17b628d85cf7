//! Log queries: the first lines of a time range in one direction.

mod accepted;
mod row_filter;

use crate::pipeline::{HELPER_BYTES, Pipeline, Scratch, helper_budget};
use crate::selector::Selector;
use accepted::AcceptedTimes;
use quorate_common::memory;
use quorate_common::model::label::Labels;
use quorate_logs::{
    Batch, Direction, Entry, Flow, Hints, Level, LogSource, Metadata, Rows, ScanStats, Visitor,
};
use quorate_promql::{Budget, Error};
use row_filter::RowFilter;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

/// Maximum size of a result: 5,000 lines of 25 KiB.
const RESULT_BYTES_MAX: usize = 128 << 20;

/// A selector and a pipeline.
#[derive(Clone, Debug)]
pub struct LogQuery {
    pub(crate) text: String,
    pub(crate) pipeline: Pipeline,
}

/// An entry that passed the pipeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// Nanoseconds since the Unix epoch.
    pub at_ns: i64,
    /// Orders entries with the same time.
    pub order: u64,
    /// The stream's labels, without those that the pipeline removed or replaced.
    pub labels: Labels,
    /// The detected level.
    pub level: Level,
    /// Structured metadata, including `detected_level`, sorted by name.
    pub metadata: Vec<(String, String)>,
    /// The labels that the pipeline added, sorted by name.
    pub parsed: Vec<(String, String)>,
    /// The text, after formatting.
    pub line: String,
}

/// Which lines a query returns.
#[derive(Clone, Debug)]
pub struct Page {
    /// The time range in nanoseconds.
    pub range: Range<i64>,
    /// The end of the range to start at.
    pub direction: Direction,
    /// The maximum number of lines.
    pub limit: usize,
    /// `at_ns` and `order` of the previous page's last line.
    pub after: Option<(i64, u64)>,
}

/// The result of a log query.
#[derive(Clone, Debug, Default)]
pub struct Lines {
    /// Sorted by `at_ns` and `order`, in the page's direction.
    pub lines: Vec<Line>,
    /// The work that the scan did.
    pub stats: ScanStats,
}

impl LogQuery {
    /// Its stream selector.
    pub fn selector(&self) -> &Selector {
        &self.pipeline.selector
    }

    /// Reads one page. Memory is bounded by the page's limit.
    pub fn select(
        &self,
        source: &dyn LogSource,
        page: &Page,
        budget: &mut Budget<'_>,
    ) -> Result<Lines, Error> {
        let range = match (page.after, page.direction) {
            (None, _) => page.range.clone(),
            (Some((at_ns, _)), Direction::Forward) => page.range.start.max(at_ns)..page.range.end,
            (Some((at_ns, _)), Direction::Backward) => {
                page.range.start..page.range.end.min(at_ns.saturating_add(1))
            }
        };

        if page.limit == 0 {
            return Ok(Lines::default());
        }

        let accepted = &AcceptedTimes::new(page.limit);
        let mut helped = Ok(BTreeMap::new());
        let mut top = Top::new(&self.pipeline, page, accepted, budget);
        let mut helper = |scan: &mut dyn FnMut(&mut dyn Visitor)| {
            let budget = &mut helper_budget();
            let mut top =
                Top { stop_bytes: HELPER_BYTES, ..Top::new(&self.pipeline, page, accepted, budget) };
            scan(&mut top);
            helped = top.failure.map_or(Ok(top.best), Err);
        };
        let stats = self.pipeline.scan(source, range, page.direction, &mut top, Some(&mut helper))?;

        for (own, candidate) in helped? {
            let (at_ns, order) = rank(page.direction, own);
            top.entry(&candidate.labels, order, candidate.entry(at_ns));
        }

        Ok(Lines { lines: top.finish()?, stats })
    }

    /// The entries of a batch that pass, in the batch's order. `order` is the position in the batch.
    pub fn filter(&self, batch: &Batch) -> Vec<Line> {
        let is_selected: Vec<bool> =
            batch.streams().iter().map(|labels| self.selector().matches(labels)).collect();

        let mut scratch = Scratch::new(&self.pipeline);
        let mut lines = Vec::new();
        let mut bytes = 0;
        for (order, (stream, entry)) in (0..).zip(batch.entries()) {
            let Some(labels) = batch.streams().get(stream) else { continue };
            if !is_selected[stream] {
                continue;
            }

            if bytes > result_bytes_max() {
                // Formatting can make a batch arbitrarily large, so the remaining lines are returned as stored.
                if self.pipeline.run(labels, entry, &mut scratch).is_some() {
                    lines.push(scratch.start(labels, entry).into_line(order));
                }
            } else if let Some(record) = self.pipeline.run(labels, entry, &mut scratch) {
                let line = record.into_line(order);
                bytes += line.bytes();
                lines.push(line);
            }
        }
        lines
    }
}

impl fmt::Display for LogQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Line {
    fn bytes(&self) -> usize {
        let pairs = self.metadata.iter().chain(&self.parsed);
        let labels = pairs.map(|(name, value)| size_of::<(String, String)>() + name.len() + value.len());
        size_of::<Line>() + self.line.len() + labels.sum::<usize>()
    }
}

/// An entry's time and order, inverted for a backward query so that smaller is always better.
type Rank = (i64, u64);

/// Converts a time and order to a rank, and back.
fn rank(direction: Direction, (at_ns, order): (i64, u64)) -> Rank {
    match direction {
        Direction::Forward => (at_ns, order),
        Direction::Backward => (!at_ns, !order),
    }
}

/// An entry as it is stored. Most candidates are displaced by better ones, so their labels are built only at the end.
struct Candidate {
    labels: Labels,
    level: Level,
    /// The line, followed by the metadata.
    text: String,
    line_bytes: usize,
}

impl Candidate {
    fn entry(&self, at_ns: i64) -> Entry<'_> {
        let (line, metadata) = self.text.split_at(self.line_bytes);
        Entry { at_ns, level: self.level, line, metadata: Metadata(metadata) }
    }
}

/// Keeps the best entries of a scan.
struct Top<'a, 'b> {
    pipeline: &'a Pipeline,
    page: &'a Page,
    accepted: &'a AcceptedTimes,
    budget: &'a mut Budget<'b>,
    scratch: Scratch,
    row_filter: Option<RowFilter>,
    best: BTreeMap<Rank, Candidate>,
    bytes: usize,
    charged_bytes: usize,
    /// It takes no further chunk once it holds this much.
    stop_bytes: usize,
    failure: Option<Error>,
}

impl<'a, 'b> Top<'a, 'b> {
    fn new(
        pipeline: &'a Pipeline,
        page: &'a Page,
        accepted: &'a AcceptedTimes,
        budget: &'a mut Budget<'b>,
    ) -> Self {
        let scratch = Scratch::new(pipeline).extracting(pipeline.used_names(Some(Vec::new())));
        let (best, bytes, charged_bytes, failure) = Default::default();
        Top {
            pipeline,
            page,
            accepted,
            budget,
            scratch,
            row_filter: RowFilter::new(pipeline),
            best,
            bytes,
            charged_bytes,
            stop_bytes: usize::MAX,
            failure,
        }
    }

    fn can_improve(&self, rank: Rank) -> bool {
        self.best.len() < self.page.limit
            || self.best.last_key_value().is_some_and(|(worst, _)| rank < *worst)
    }

    fn offer(&mut self, labels: &Labels, order: u64, entry: Entry<'_>) -> Result<(), Error> {
        let direction = self.page.direction;
        let own = rank(direction, (entry.at_ns, order));
        if !self.can_improve(own) || self.page.after.is_some_and(|after| own <= rank(direction, after)) {
            return Ok(());
        }

        self.scratch.prepare(self.budget)?;
        if self.pipeline.run(labels, entry, &mut self.scratch).is_none() {
            return Ok(());
        }

        let mut text = String::new();
        if self.best.len() >= self.page.limit
            && let Some((_, worst)) = self.best.pop_last()
        {
            self.bytes -= size_of::<Candidate>() + worst.text.len();
            text = worst.text;
            text.clear();
        }

        text.extend([entry.line, entry.metadata.0]);
        text.shrink_to(2 * text.len() + 256);
        self.hold(size_of::<Candidate>() + text.len())?;

        let candidate =
            Candidate { labels: labels.clone(), level: entry.level, text, line_bytes: entry.line.len() };
        self.best.insert(own, candidate);
        self.accepted.add(own.0);
        Ok(())
    }

    /// Charges the budget for the most memory held so far.
    fn hold(&mut self, bytes: usize) -> Result<(), Error> {
        self.bytes += bytes;
        if self.bytes > result_bytes_max() {
            return Error::data(format!(
                "the result is larger than {} MiB; lower the limit",
                result_bytes_max() >> 20
            ));
        }
        if self.bytes > self.charged_bytes {
            self.budget.take(self.bytes - self.charged_bytes)?;
            self.charged_bytes = self.bytes;
        }
        Ok(())
    }

    fn finish(mut self) -> Result<Vec<Line>, Error> {
        self.failure.take().map_or(Ok(()), Err)?;
        let mut lines = Vec::with_capacity(self.best.len());
        self.scratch = self.scratch.extracting(None);

        for (own, candidate) in std::mem::take(&mut self.best) {
            self.scratch.prepare(self.budget)?;
            let (at_ns, order) = rank(self.page.direction, own);
            let record = self.pipeline.run(&candidate.labels, candidate.entry(at_ns), &mut self.scratch);
            let Some(record) = record else { continue };
            let line = record.into_line(order);
            self.bytes -= size_of::<Candidate>() + candidate.text.len();
            self.hold(line.bytes())?;
            lines.push(line);
        }
        Ok(lines)
    }
}

impl Visitor for Top<'_, '_> {
    fn before(&mut self, min_ns: i64, max_ns: i64) -> Flow {
        self.failure = self.failure.take().or_else(|| self.budget.check().err().map(Error::from));
        let best_ns = if self.page.direction == Direction::Forward { min_ns } else { !max_ns };
        match self.failure {
            Some(_) => Flow::Stop,
            None if self.bytes > self.stop_bytes => Flow::Stop,
            None if self.accepted.can_improve(best_ns) => Flow::Read,
            // The order of chunks is only a hint, so a later one may still be better.
            None => Flow::Skip,
        }
    }

    fn entry(&mut self, labels: &Labels, order: u64, entry: Entry<'_>) {
        if self.failure.is_none() {
            self.failure = self.offer(labels, order, entry).err();
        }
    }

    fn hints(&self) -> Hints {
        let mut hints = self.pipeline.hints();
        hints.rows = self.row_filter.as_ref().map(RowFilter::projection);
        hints
    }

    fn rows(&mut self, rows: &Rows<'_>) -> Vec<usize> {
        let Some(filter) = &mut self.row_filter else { return Vec::new() };
        let mut passed = filter.apply(rows, self.budget).unwrap_or_else(|overrun| {
            self.failure = Some(overrun.into());
            Vec::new()
        });
        passed.retain(|row| self.can_improve(rank(self.page.direction, rows.positions[*row])));
        passed
    }
}

fn result_bytes_max() -> usize {
    memory::share(8, RESULT_BYTES_MAX)
}
