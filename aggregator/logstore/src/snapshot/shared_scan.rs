//! Shares a scan with a second thread. Both go through the chunks in the same order, and the first to reach one reads it.
//!
//! In the middle of a long scan they take whole blocks, so that only one decodes each index. If the helper leaves within
//! such a block, the query's own thread reads the rest at the end.

use super::{Snapshot, is_selected, scan};
use quorate_common::model::label::Labels;
use quorate_logs::{Helper, LabelMatcher, Scan, ScanStats, Visitor};
use std::cell::Cell;
use std::io;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::thread;

/// As for metric queries: a helper uses only the time that sessions and rules leave.
const HELPER_NICE: i32 = 15;
/// With fewer than `CHUNKS_MIN * chunk_bytes` stored bytes, a thread costs more than it saves.
const CHUNKS_MIN: usize = 8;
/// The helper leaves once it has read this many chunks in a row, as when the query waits in the slow lane.
const LEAD_MAX: u32 = 256;

#[derive(Default)]
pub(super) struct Progress {
    /// The place after the latest chunk that a thread has taken.
    next: AtomicU64,
    /// The chunks that the helper has read since the query's own thread reached one.
    lead: AtomicU32,
    /// The first unread place in a block that the helper has taken whole; 0 if there is none.
    unread: AtomicU64,
}

/// One thread's access to the chunks. Blocks, segments and chunks are numbered in the scan's order.
pub(super) struct Claims<'a> {
    progress: &'a Progress,
    is_helper: bool,
    /// Final, because taking a later chunk would hide the earlier ones from the other thread.
    has_left: Cell<bool>,
    /// Whether this thread has taken all of the current block.
    has_block: Cell<bool>,
    /// Set if the scan reads only the rest of this block.
    pub resumed: Option<usize>,
}

impl Claims<'_> {
    pub(super) fn new(progress: &Progress) -> Claims<'_> {
        Claims {
            progress,
            is_helper: false,
            has_left: Cell::new(false),
            has_block: Cell::new(false),
            resumed: None,
        }
    }

    /// Whether this thread is the first to reach a chunk of a block or segment.
    pub(super) fn take(&self, source: usize, chunk: usize) -> bool {
        let Progress { next, lead, unread } = self.progress;
        let place = (source as u64) << 32 | chunk as u64;

        if !self.is_helper {
            lead.store(0, Ordering::Relaxed);
        }
        if self.is_helper && next.load(Ordering::Relaxed) == u64::MAX {
            self.has_left.set(true);
        }
        if self.has_left.get() {
            return false;
        }
        if self.is_helper && self.has_block.get() {
            unread.store(place + 1, Ordering::Relaxed);
        }

        self.has_block.get() || next.fetch_max(place + 1, Ordering::Relaxed) <= place
    }

    /// Counts a chunk that the filters did not rule out.
    pub(super) fn count_read(&self) {
        if self.is_helper && self.progress.lead.fetch_add(1, Ordering::Relaxed) >= LEAD_MAX {
            self.has_left.set(true);
        }
    }

    /// Whether a block has chunks for this thread. Both threads must agree on `is_whole`, which is false for source 0.
    pub(super) fn enter_block(&self, source: usize, is_whole: bool) -> bool {
        let Progress { next, unread, .. } = self.progress;
        let start = (source as u64) << 32;
        let end = start + (1 << 32);
        if self.has_left.get() || !is_whole {
            return !self.has_left.get() && next.load(Ordering::Relaxed) < end;
        }
        self.has_block.set(next.fetch_max(end, Ordering::Relaxed) <= start);
        if self.is_helper && self.has_block.get() {
            unread.store(start, Ordering::Relaxed);
        }
        self.has_block.get()
    }

    /// Called after a block in which the visitor did not stop.
    pub(super) fn end_block(&self) {
        if self.has_block.replace(false) && self.is_helper && !self.has_left.get() {
            self.progress.unread.store(0, Ordering::Relaxed);
        }
    }
}

pub(super) fn run(
    snapshot: &Snapshot,
    matchers: &[LabelMatcher],
    scan: &Scan<'_>,
    visitor: &mut dyn Visitor,
    helper: Helper<'_>,
) -> io::Result<ScanStats> {
    let progress = &Progress::default();
    let shared = &snapshot.shared;
    let claims = Claims::new(progress);
    let in_blocks = snapshot.blocks_in(&scan.range).map(|block| block.bytes as usize);
    let bytes: usize =
        in_blocks.chain(snapshot.segments_in(&scan.range).map(|segment| segment.bytes())).sum();

    let permit =
        if bytes >= CHUNKS_MIN * shared.sizes.chunk_bytes { shared.helpers.try_acquire().ok() } else { None };
    let Some(permit) = permit else { return scan::run(snapshot, scan, visitor, &claims) };
    let Scan { range, direction, needles, levels, .. } = scan.clone();
    let help = || {
        // If this fails, the thread already has a lower priority.
        rustix::process::setpriority_process(None, HELPER_NICE).ok();
        let streams = |labels: &Labels| is_selected(matchers, labels);
        let scan = Scan { streams: &streams, range, direction, needles, levels };
        let mut stats = ScanStats::default();
        let claims = Claims { is_helper: true, ..Claims::new(progress) };
        // A scan that fails has taken no chunk.
        helper(&mut |visitor| stats = scan::run(snapshot, &scan, visitor, &claims).unwrap_or_default());
        drop(permit);
        stats
    };

    thread::scope(|scope| {
        // Without the helper, this thread reads every chunk.
        let thread = thread::Builder::new().name("log-helper".to_owned()).spawn_scoped(scope, help).ok();
        let own = scan::run(snapshot, scan, visitor, &claims);
        progress.next.store(u64::MAX, Ordering::Relaxed);

        let helped =
            thread.map(|thread| thread.join().map_err(|_| io::Error::other("a helper thread panicked")));
        let mut stats = own?;
        stats.add(helped.transpose()?.unwrap_or_default());

        let unread = progress.unread.load(Ordering::Relaxed);
        if unread > 0 {
            progress.next.store(unread, Ordering::Relaxed);
            let claims = Claims { resumed: Some((unread >> 32) as usize), ..Claims::new(progress) };
            stats.add(scan::run(snapshot, scan, visitor, &claims)?);
        }
        Ok(stats)
    })
}
