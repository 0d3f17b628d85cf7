//! Reads the time ranges in which other aggregators led from the remote store, one page at a time.
//!
//! The local store may have some lines of such a range too. Each of them cancels one equal line of the page.

use super::Snapshot;
use quorate_common::model::label::Labels;
use quorate_common::model::time::WallTime;
use quorate_logs::{Batch, Direction, Entry, Flow, LabelMatcher, LogSource, Scan, ScanStats, Visitor};
use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::ops::Range;

/// Between the orders of stored and of unstored lines.
const FIRST_ORDER: u64 = 1 << 61;
const WARNINGS_MAX: usize = 10;
const DISABLED: &str = "reading them back is disabled: check `[export.logs]` and `[remote_read_logs]`";

/// The store to which lines are exported. Calls block, and an error is a message for the user.
pub trait RemoteLogs: Send + Sync {
    /// The first lines of the scan's range in its direction. It may include lines that the scan does not want.
    fn page(
        &self,
        matchers: &[LabelMatcher],
        scan: &Scan<'_>,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<RemotePage, String>;

    /// The streams in a range. It may include some that do not satisfy `matchers`.
    fn streams(&self, matchers: &[LabelMatcher], range: Range<i64>) -> Result<Vec<Labels>, String>;
}

/// All lines of a part of a range.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct RemotePage {
    /// The lines by time. Those of one time are in the same order in every read.
    pub batch: Batch,
    /// The remaining part, which is smaller than the range.
    pub rest: Range<i64>,
    /// Why lines may be missing.
    pub warnings: Vec<String>,
}

/// A range that could not be read.
#[derive(Clone)]
pub(super) struct Failure {
    range: Range<i64>,
    reason: String,
}

impl Failure {
    pub(super) fn warning(&self) -> String {
        let from = WallTime(self.range.start);
        let to = WallTime(self.range.end);
        format!(
            "log lines from {from} to {to} may be missing (takeover): another leader exported them to Loki, and {}",
            self.reason
        )
    }
}

impl Snapshot {
    /// Visits the wanted lines that only the remote store has.
    pub(super) fn scan_remote(
        &self,
        matchers: &[LabelMatcher],
        scan: &Scan<'_>,
        visitor: &mut dyn Visitor,
        stats: &mut ScanStats,
    ) -> io::Result<()> {
        let mut ranges = self.remote_ranges(&scan.range);
        let visitor = RefCell::new(visitor);

        if scan.direction == Direction::Backward {
            ranges.reverse();
        }

        for mut range in ranges {
            let flow = |range: &Range<i64>| visitor.borrow_mut().before(range.start, range.end - 1);
            while !range.is_empty() && flow(&range) == Flow::Read {
                let scan = Scan { range: range.clone(), ..scan.clone() };
                let is_cancelled = || flow(&range) == Flow::Stop;
                let page = self.ask_remote(&range, |remote| remote.page(matchers, &scan, &is_cancelled));
                let RemotePage { batch, rest, warnings } = page.unwrap_or_else(|failure| RemotePage {
                    warnings: vec![failure.warning()],
                    ..RemotePage::default()
                });
                stats
                    .warnings
                    .extend(warnings.into_iter().take(WARNINGS_MAX.saturating_sub(stats.warnings.len())));
                stats.lines += batch.len() as u64;
                stats.bytes += batch.entries().map(|(_, entry)| entry.line.len() as u64).sum::<u64>();
                self.visit_page(&batch, &scan, &mut **visitor.borrow_mut())?;
                range = rest;
            }
        }
        Ok(())
    }

    pub(super) fn list_remote(&self, matchers: &[LabelMatcher], range: &Range<i64>) -> Vec<Labels> {
        let list = |range: Range<i64>| {
            self.ask_remote(&range, |remote| remote.streams(matchers, range.clone())).ok()
        };
        let is_selected = |labels: &Labels| super::is_selected(matchers, labels);
        self.remote_ranges(range).into_iter().filter_map(list).flatten().filter(is_selected).collect()
    }

    fn remote_ranges(&self, range: &Range<i64>) -> Vec<Range<i64>> {
        let retained = range.start.max(self.cutoff_ns)..range.end;
        self.shared.pair.get().map(|pair| pair.remote_ranges(&retained)).unwrap_or_default()
    }

    fn ask_remote<T>(
        &self,
        range: &Range<i64>,
        ask: impl FnOnce(&dyn RemoteLogs) -> Result<T, String>,
    ) -> Result<T, Failure> {
        let remote = self.shared.pair.get().and_then(|pair| pair.term.remote.as_deref());
        let answer = match (self.remote_failure.get(), remote) {
            (Some(earlier), _) => Err(earlier.reason.clone()),
            (None, Some(remote)) => ask(remote).map_err(|error| format!("reading them back failed: {error}")),
            (None, None) => Err(DISABLED.to_owned()),
        };
        answer.map_err(|reason| {
            let failure = Failure { range: range.clone(), reason };
            self.remote_failure.get_or_init(|| failure.clone());
            failure
        })
    }

    fn visit_page(&self, page: &Batch, scan: &Scan<'_>, visitor: &mut dyn Visitor) -> io::Result<()> {
        let Some((min_ns, max_ns)) = page.times() else { return Ok(()) };
        let is_selected: Vec<bool> = page.streams().iter().map(scan.streams).collect();
        let lines = page.entries().map(|(stream, entry)| (&page.streams()[stream], entry));
        let mut copies = LocalCopies {
            lines: lines.collect(),
            by_time: BTreeMap::new(),
            is_local: vec![false; page.len()],
        };
        for (at, (_, entry)) in copies.lines.iter().enumerate() {
            copies.by_time.entry(entry.at_ns).or_default().entry(entry.line).or_default().push(at);
        }

        // Not by level, because the remote store may have detected another one.
        let local =
            Scan { needles: scan.needles, ..Scan::new(scan.streams, min_ns..max_ns.saturating_add(1)) };
        self.scan(&local, &mut copies)?;

        let mut previous = (i64::MIN, FIRST_ORDER);
        for ((stream, entry), is_local) in page.entries().zip(copies.is_local) {
            // The order must not depend on where the page begins, because clients page by it.
            previous = (entry.at_ns, if previous.0 == entry.at_ns { previous.1 + 1 } else { FIRST_ORDER });
            if !is_local
                && is_selected[stream]
                && scan.range.contains(&entry.at_ns)
                && scan.levels.contains(entry.level)
            {
                visitor.entry(&page.streams()[stream], previous.1, entry);
            }
        }
        Ok(())
    }
}

/// Finds the lines of a page that the local store has too.
struct LocalCopies<'a> {
    lines: Vec<(&'a Labels, Entry<'a>)>,
    /// The places in `lines` that have no local copy so far, by time and text.
    by_time: BTreeMap<i64, HashMap<&'a str, Vec<usize>>>,
    is_local: Vec<bool>,
}

impl Visitor for LocalCopies<'_> {
    fn before(&mut self, min_ns: i64, max_ns: i64) -> Flow {
        let next = self.by_time.range(min_ns..).next();
        if next.is_some_and(|(at_ns, _)| *at_ns <= max_ns) { Flow::Read } else { Flow::Skip }
    }

    fn entry(&mut self, labels: &Labels, _: u64, entry: Entry<'_>) {
        let Some(places) = self.by_time.get_mut(&entry.at_ns).and_then(|texts| texts.get_mut(entry.line))
        else {
            return;
        };
        let in_stream = || places.iter().enumerate().filter(|(_, at)| self.lines[**at].0 == labels);
        // The remote store may have rewritten or dropped the metadata.
        let same = in_stream().find(|(_, at)| self.lines[**at].1.metadata == entry.metadata);
        if let Some((found, _)) = same.or_else(|| in_stream().next()) {
            self.is_local[places.remove(found)] = true;
        }
    }
}
