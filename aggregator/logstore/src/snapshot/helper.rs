//! Shares a scan with a second thread. Both go through the chunks in the same order, and the first to reach one reads it.

use super::{Snapshot, is_selected, scan};
use quorate_common::model::label::Labels;
use quorate_logs::{Helper, LabelMatcher, Scan, ScanStats, Visitor};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

/// As for metric queries: a helper uses only the time that sessions and rules leave.
const HELPER_NICE: i32 = 15;
/// With less data than this many chunks hold, a thread costs more than it saves.
const CHUNKS_MIN: usize = 8;

/// The place after the latest chunk that a thread has taken.
#[derive(Default)]
pub(super) struct Claims(AtomicU64);

impl Claims {
    /// Whether the caller is the first to reach a chunk of a block or segment. Both are numbered in the scan's order.
    pub(super) fn take(&self, source: usize, chunk: usize) -> bool {
        let place = (source as u64) << 32 | chunk as u64;
        self.0.fetch_max(place + 1, Ordering::Relaxed) <= place
    }

    /// Whether a thread has gone on to a later block or segment.
    pub(super) fn is_past(&self, source: usize) -> bool {
        self.0.load(Ordering::Relaxed) >> 32 > source as u64
    }
}

pub(super) fn run(
    snapshot: &Snapshot,
    matchers: &[LabelMatcher],
    scan: &Scan<'_>,
    visitor: &mut dyn Visitor,
    helper: Helper<'_>,
) -> io::Result<ScanStats> {
    let (claims, shared) = (Claims::default(), &snapshot.shared);
    let in_blocks = snapshot.blocks_in(&scan.range).map(|block| block.bytes as usize);
    let bytes: usize =
        in_blocks.chain(snapshot.segments_in(&scan.range).map(|segment| segment.bytes())).sum();
    let permit = shared.helpers.try_acquire().ok().filter(|_| bytes >= CHUNKS_MIN * shared.sizes.chunk_bytes);
    let Some(permit) = permit else { return scan::run(snapshot, scan, visitor, &claims) };
    let Scan { range, direction, needles, levels, .. } = scan.clone();
    let help = || {
        // If this fails, the thread already has a lower priority.
        rustix::process::setpriority_process(None, HELPER_NICE).ok();
        let streams = |labels: &Labels| is_selected(matchers, labels);
        let (scan, mut stats) =
            (Scan { streams: &streams, range, direction, needles, levels }, ScanStats::default());
        // A scan that fails has taken no chunk.
        helper(&mut |visitor| stats = scan::run(snapshot, &scan, visitor, &claims).unwrap_or_default());
        drop(permit);
        stats
    };
    thread::scope(|scope| {
        // Without the helper, this thread reads every chunk.
        let thread = thread::Builder::new().name("log-helper".to_owned()).spawn_scoped(scope, help).ok();
        let own = scan::run(snapshot, scan, visitor, &claims);
        claims.0.store(u64::MAX, Ordering::Relaxed);
        let helped =
            thread.map(|thread| thread.join().map_err(|_| io::Error::other("a helper thread panicked")));
        let mut stats = own?;
        stats.add(helped.transpose()?.unwrap_or_default());
        Ok(stats)
    })
}
