//! Reads the lines of a log query one page at a time, so that memory does not depend on the limit.

use super::Logs;
use crate::http::envelope::{Failure, FailureKind};
use crate::response_memory::Reservation;
use crate::scheduler::Weight;
use quorate_logql::{Line, Lines, LogQuery, Page, Warning, gap_warning_details};
use quorate_logs::Direction;
use quorate_logstore::Snapshot;
use std::ops::Range;
use std::sync::Arc;

/// The target size of a streamed message. gRPC clients accept 4 MiB by default.
pub(crate) const MESSAGE_BYTES: usize = 1 << 20;
/// The target size of a page.
const PAGE_BYTES: usize = 8 << 20;
/// The first page is limited by count, because the size of the lines is not known yet.
const FIRST_PAGE_LINES: usize = 1001;

/// A position in the result of a log query. All pages come from one snapshot.
pub(crate) struct Pager {
    logs: Logs,
    query: Arc<LogQuery>,
    snapshot: Arc<Snapshot>,
    range: Range<i64>,
    direction: Direction,
    after: Option<(i64, u64)>,
    page_lines: usize,
    /// The number of lines that may still be returned.
    remaining: usize,
    is_done: bool,
    /// For the last page, which the client reads before it asks for the next.
    reservation: Reservation,
    /// Whether more lines match than the limit.
    pub is_limit_reached: bool,
    /// Declared gaps and damaged blocks, each once.
    pub warnings: Vec<Warning>,
}

/// The lines that a query asks for.
pub(crate) struct Extent {
    pub range: Range<i64>,
    pub direction: Direction,
    pub limit: usize,
}

impl Pager {
    pub(crate) fn new(
        logs: &Logs,
        query: Arc<LogQuery>,
        snapshot: Snapshot,
        Extent { range, direction, limit }: Extent,
    ) -> Pager {
        Pager {
            logs: logs.clone(),
            query,
            snapshot: Arc::new(snapshot),
            range,
            direction,
            after: None,
            page_lines: FIRST_PAGE_LINES,
            remaining: limit,
            is_done: limit == 0,
            reservation: Reservation::default(),
            is_limit_reached: false,
            warnings: Vec::new(),
        }
    }

    /// Reads the next page, which may be empty. Returns `None` after the last one.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Line>>, Failure> {
        self.reservation = Reservation::default();
        if self.is_done {
            return Ok(None);
        }

        let ((found, gaps), limit) = loop {
            // One line beyond the limit shows whether there are more.
            let limit = self.page_lines.min(self.remaining.saturating_add(1));
            match self.read(limit).await {
                // The lines are much larger than those before them.
                Err(failure) if failure.kind == FailureKind::Execution && limit >= 8 => {
                    self.page_lines = limit / 8
                }
                found => break (found?, limit),
            }
        };

        for warning in found.stats.warnings.into_iter().map(Warning::from).chain(gaps) {
            if !self.warnings.contains(&warning) {
                self.warnings.push(warning);
            }
        }

        let mut lines = found.lines;
        self.is_limit_reached = lines.len() > self.remaining;
        self.is_done = self.is_limit_reached || lines.len() < limit;
        lines.truncate(self.remaining);
        self.remaining -= lines.len();
        self.after = lines.last().map(|line| (line.at_ns, line.order));

        let bytes = lines.iter().map(line_bytes).sum();
        self.reservation = self.logs.reserve(bytes)?;
        let mean_bytes = bytes / lines.len().max(1);
        self.page_lines = (PAGE_BYTES / mean_bytes.max(1)).max(1);
        Ok(Some(lines))
    }

    /// The first page comes with the warnings about gaps.
    async fn read(&self, limit: usize) -> Result<(Lines, Vec<Warning>), Failure> {
        let page = Page { range: self.range.clone(), direction: self.direction, limit, after: self.after };
        let query = self.query.clone();
        let snapshot = self.snapshot.clone();
        let found = self.logs.run(Weight::Light, move |budget| {
            let found = query.select(&*snapshot, &page, budget)?;
            let gaps = match page.after {
                None => gap_warning_details(&[query.selector()], &*snapshot, page.range),
                Some(_) => Vec::new(),
            };
            Ok((found, gaps))
        });
        found.await
    }
}

/// An upper estimate of a line's size in a message.
pub(crate) fn line_bytes(line: &Line) -> usize {
    let fields = line.metadata.iter().chain(&line.parsed).map(|(name, value)| (&**name, &**value));
    let labels = line.labels.iter().chain(fields).map(|(name, value)| name.len() + value.len() + 16);
    64 + line.line.len() + labels.sum::<usize>()
}

/// Groups items, in order, into messages of at most [`MESSAGE_BYTES`]. A larger item gets its own message.
pub(crate) fn split<T>(
    items: impl IntoIterator<Item = T>,
    size: impl Fn(&T) -> usize,
) -> impl Iterator<Item = Vec<T>> {
    let mut items = items.into_iter().peekable();
    std::iter::from_fn(move || {
        let first = items.next()?;
        let mut bytes = size(&first);
        let mut message = vec![first];
        while let Some(item) = items.next_if(|item| {
            bytes += size(item);
            bytes <= MESSAGE_BYTES
        }) {
            message.push(item);
        }
        Some(message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_by_size_and_keeps_oversized_items() {
        let (half, huge) = (MESSAGE_BYTES / 2, MESSAGE_BYTES * 2);
        let messages: Vec<_> = split([half, half, 1, huge, 2, 3], |bytes| *bytes).collect();
        assert_eq!(messages, [vec![half, half], vec![1], vec![huge], vec![2, 3]]);
    }
}
