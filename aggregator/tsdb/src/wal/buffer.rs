//! The WAL buffer: records accumulate in memory until the writer takes them as one batch.
//!
//! ```text
//!             push                take, see `linger`                   commit
//!   sessions ──────→ buffered ───────────────────────────────→ writer ────────→ files
//!                       ↑ stale: begin a new segment     failed: drop those files │
//!                       └─────────────────────────────────────────────────────────┘
//! ```
//!
//! WAL files are numbered. Once a file is sealed or has failed, pushes to it are rejected and the session restarts with
//! a base record. Records buffered for a failed file are discarded, so that nothing undecodable becomes durable. This
//! module does no I/O and reads no clock.

use super::record::Record;
use crate::feed::Feed;
use crate::window::Span;
use crate::{Boot, CommitId, Lost, Origin};
use quorate_common::model::node::NodeId;
use quorate_common::model::session::Epoch;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

/// The group-commit interval while a writer waits for the result.
pub(crate) const COMMIT_EVERY: Duration = Duration::from_millis(100);
/// The interval otherwise, since each commit rewrites a page of each file. It joins three one-second ticks. With a
/// fourth, agents would find their acknowledgements overdue, and sync their spools.
pub(crate) const COMMIT_WITHIN: Duration = Duration::from_millis(2_250);
/// A buffer of this size is committed immediately.
const COMMIT_BYTES: usize = 1 << 20;
/// Buffer limit while the disk is stalled. Further records are neither logged nor acknowledged.
const GATHERED_BYTES_MAX: usize = 64 << 20;

/// Number of a WAL file; 0 for none.
pub(crate) type FileNumber = u64;

/// A ledger update, applied once its record is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LedgerUpdate {
    /// A frame is stored.
    Frame(NodeId, u64, Origin),
    /// Frames are lost.
    Closed(NodeId, Lost),
    /// The clock offset of a boot.
    Boot(NodeId, Boot),
    /// An epoch has ended.
    Ended(NodeId, Epoch),
    /// A node was removed.
    Forgotten(NodeId),
}

impl LedgerUpdate {
    /// The node it concerns.
    pub(crate) fn node(&self) -> NodeId {
        match *self {
            LedgerUpdate::Frame(node, ..)
            | LedgerUpdate::Closed(node, _)
            | LedgerUpdate::Boot(node, _)
            | LedgerUpdate::Ended(node, _)
            | LedgerUpdate::Forgotten(node) => node,
        }
    }
}

/// The outcome of pushing a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PushOutcome {
    /// Accepted into this batch.
    Taken(CommitId),
    /// The file is closed.
    Stale,
    /// The buffer is full.
    Full,
}

/// A batch's records for one file.
#[derive(Debug)]
pub(crate) struct Part {
    /// The file's window.
    pub span: Span,
    /// Records, see [`each`].
    pub records: Vec<u8>,
}

/// Ledger updates in arrival order, each with its file. Applied file by file instead, the interleaved frames of three
/// window classes would create many holes.
pub(crate) type LedgerUpdates = Vec<(FileNumber, LedgerUpdate)>;

/// The records of one commit.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    /// The batch's ID.
    pub ticket: CommitId,
    /// Dictionary records, made durable before the rest.
    pub names: Vec<u8>,
    /// Records by file number.
    pub parts: BTreeMap<FileNumber, Part>,
    /// The ledger updates.
    pub lesson: Arc<LedgerUpdates>,
}

/// Buffers WAL records between commits.
#[derive(Debug)]
pub(crate) struct Log {
    gathered: Mutex<BufferState>,
    changed: Condvar,
    /// The feed, if the store has one. A write enters it before its records are buffered.
    pub(crate) feed: OnceLock<Arc<Feed>>,
}

#[derive(Debug, Default)]
struct BufferState {
    files: HashMap<Span, FileNumber>,
    newest: Option<Span>,
    next: FileNumber,
    names: Vec<u8>,
    parts: BTreeMap<FileNumber, Part>,
    lesson: LedgerUpdates,
    bytes: usize,
    /// The number of batches taken, and the ledger updates of the one in flight.
    taken: u64,
    flying: Arc<LedgerUpdates>,
    /// A flush was requested.
    is_awaited: bool,
    /// A writer waits for the commit, or the buffer records a loss, an end or a removal.
    is_wanted: bool,
    /// The commit thread is in [`Log::wait`].
    is_idle: bool,
    is_over: bool,
    /// The size of the last batch's largest part, to allocate the next batch's first one at once.
    part_bytes: usize,
}

impl Log {
    /// Creates an empty buffer whose file numbers start at `next`.
    pub(crate) fn new(next: FileNumber) -> Log {
        let gathered = BufferState { next: next.max(1), ..BufferState::default() };
        Log { gathered: Mutex::new(gathered), changed: Condvar::new(), feed: OnceLock::new() }
    }

    /// The number of a window's current file.
    pub(crate) fn number(&self, span: Span) -> FileNumber {
        self.lock().number(span)
    }

    /// Buffers a record of a segment that began in file `number`.
    pub(crate) fn push(
        &self,
        span: Span,
        number: FileNumber,
        record: &Record<'_>,
        learned: Option<LedgerUpdate>,
    ) -> PushOutcome {
        let mut gathered = self.lock();
        if gathered.files.get(&span) != Some(&number) {
            return PushOutcome::Stale;
        }
        if gathered.bytes > GATHERED_BYTES_MAX {
            return PushOutcome::Full;
        }
        let before = gathered.bytes;
        gathered.put(span, number, record, learned);
        self.wake(before, &gathered);
        PushOutcome::Taken(CommitId(gathered.taken + 1))
    }

    /// Buffers a record that belongs to no segment, in the newest file of `span`'s class. Returns false if the buffer
    /// is full.
    pub(crate) fn note(&self, span: Span, record: &Record<'_>, learned: LedgerUpdate) -> bool {
        let mut gathered = self.lock();
        let span = gathered.newest.filter(|newest| newest.window == span.window).unwrap_or(span).max(span);
        let number = gathered.number(span);
        if gathered.bytes > GATHERED_BYTES_MAX {
            return false;
        }
        let before = gathered.bytes;
        gathered.put(span, number, record, Some(learned));
        self.wake(before, &gathered);

        // These two come with every frame.
        if !matches!(learned, LedgerUpdate::Frame(..) | LedgerUpdate::Boot(..)) {
            self.want(&mut gathered);
        }
        true
    }

    /// Buffers a dictionary record. Never rejected, because a series without one could not be found.
    pub(crate) fn name(&self, record: &Record<'_>) {
        let mut gathered = self.lock();
        let before = gathered.bytes;
        let names = gathered.names.len();
        frame(&mut gathered.names, record);
        gathered.bytes += gathered.names.len() - names;
        self.wake(before, &gathered);
    }

    /// Takes all buffered records; `None` if empty. Must be followed by [`Log::land`] or [`Log::fail`].
    pub(crate) fn take(&self) -> Option<Batch> {
        let mut gathered = self.lock();
        if gathered.is_empty() {
            return None;
        }
        gathered.bytes = 0;
        gathered.is_awaited = false;
        gathered.is_wanted = false;
        gathered.taken += 1;
        gathered.flying = Arc::new(std::mem::take(&mut gathered.lesson));
        let names = std::mem::take(&mut gathered.names);
        let parts = std::mem::take(&mut gathered.parts);
        gathered.part_bytes = parts.values().map(|part| part.records.len()).max().unwrap_or(0);
        Some(Batch { ticket: CommitId(gathered.taken), names, parts, lesson: gathered.flying.clone() })
    }

    /// The numbers of the open files, and the next file number.
    pub(crate) fn numbers(&self) -> (Vec<FileNumber>, FileNumber) {
        let gathered = self.lock();
        (gathered.files.values().copied().collect(), gathered.next)
    }

    /// Marks the batch in flight as durable and applied to the ledgers.
    pub(crate) fn land(&self) {
        self.lock().flying = Arc::default();
    }

    /// The batch that covers everything pushed so far. The caller will wait for it, so it gets the short interval.
    pub(crate) fn ticket(&self) -> CommitId {
        let mut gathered = self.lock();
        self.want(&mut gathered);
        CommitId(gathered.taken + u64::from(!gathered.is_empty()))
    }

    /// Requests an immediate commit. Records pushed during that commit are batched as usual.
    pub(crate) fn request_commit(&self) {
        let mut gathered = self.lock();
        gathered.is_awaited = !gathered.is_empty();
        self.changed.notify_all();
    }

    /// A node's uncommitted ledger updates, oldest first.
    pub(crate) fn pending(&self, node: NodeId) -> Vec<LedgerUpdate> {
        let gathered = self.lock();
        let all = gathered.flying.iter().chain(&gathered.lesson);
        all.map(|(_, learned)| *learned).filter(|learned| learned.node() == node).collect()
    }

    /// Closes a window's file; its remaining records are in the next [`Log::take`]. Returns the next file number. All
    /// lower numbers are closed for this window.
    pub(crate) fn close(&self, span: Span) -> FileNumber {
        let mut gathered = self.lock();
        gathered.files.remove(&span);
        gathered.next
    }

    /// Closes failed files and discards their buffered records.
    pub(crate) fn fail(&self, numbers: &[FileNumber]) {
        let mut gathered = self.lock();
        gathered.files.retain(|_, number| !numbers.contains(number));
        gathered.parts.retain(|number, _| !numbers.contains(number));
        gathered.lesson.retain(|(number, _)| !numbers.contains(number));
        gathered.flying = Arc::default();
        let records: usize = gathered.parts.values().map(|part| part.records.len()).sum();
        gathered.bytes = gathered.names.len() + records;
    }

    /// Signals shutdown.
    pub(crate) fn end(&self) {
        self.lock().is_over = true;
        self.changed.notify_all();
    }

    /// Whether the store is stopping.
    pub(crate) fn is_over(&self) -> bool {
        self.lock().is_over
    }

    /// Waits for records. Returns false if the store is stopping and the buffer is empty.
    pub(crate) fn wait(&self) -> bool {
        let waits = |gathered: &mut BufferState| {
            gathered.is_idle = gathered.bytes == 0 && !gathered.is_over;
            gathered.is_idle
        };
        let gathered = self.changed.wait_while(self.lock(), waits).unwrap_or_else(PoisonError::into_inner);
        gathered.bytes > 0
    }

    /// Waits `least` for more records, and then up to `most` in total while nothing waits for them. Returns early once
    /// the buffer is large, on a flush request or on shutdown.
    pub(crate) fn linger(&self, least: Duration, most: Duration) {
        // A timeout and a wake-up are handled alike.
        drop(self.changed.wait_timeout_while(self.lock(), least, |gathered| !gathered.is_due()));

        let rest = most.saturating_sub(least);
        drop(self.changed.wait_timeout_while(self.lock(), rest, |gathered| gathered.can_wait()));
    }

    /// Ends the long part of [`Log::linger`].
    fn want(&self, gathered: &mut BufferState) {
        if !gathered.is_wanted && !gathered.is_empty() {
            gathered.is_wanted = true;
            self.changed.notify_all();
        }
    }

    /// Wakes the commit thread only if it waits for a first record, and when the size threshold is crossed.
    fn wake(&self, before: usize, gathered: &BufferState) {
        let ends_idle_wait = before == 0 && gathered.is_idle;
        let crosses_threshold = before < COMMIT_BYTES && gathered.bytes >= COMMIT_BYTES;
        if ends_idle_wait || crosses_threshold {
            self.changed.notify_all();
        }
    }

    fn lock(&self) -> MutexGuard<'_, BufferState> {
        self.gathered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl BufferState {
    fn number(&mut self, span: Span) -> FileNumber {
        let BufferState { files, next, .. } = self;
        let number = *files.entry(span).or_insert_with(|| {
            *next += 1;
            *next - 1
        });
        self.newest = self.newest.max(Some(span));
        number
    }

    fn put(&mut self, span: Span, number: FileNumber, record: &Record<'_>, learned: Option<LedgerUpdate>) {
        let room = (std::mem::take(&mut self.part_bytes) * 5 / 4).min(COMMIT_BYTES);
        let part =
            self.parts.entry(number).or_insert_with(|| Part { span, records: Vec::with_capacity(room) });
        let before = part.records.len();
        frame(&mut part.records, record);
        self.bytes += part.records.len() - before;
        self.lesson.extend(learned.map(|learned| (number, learned)));
    }

    fn is_due(&self) -> bool {
        self.bytes >= COMMIT_BYTES || self.is_awaited || self.is_over
    }

    fn can_wait(&self) -> bool {
        !self.is_due() && !self.is_wanted
    }

    fn is_empty(&self) -> bool {
        self.names.is_empty() && self.parts.is_empty()
    }
}

/// Appends a record as kind, length and payload.
pub(crate) fn frame(out: &mut Vec<u8>, record: &Record<'_>) {
    let begin = out.len();
    out.extend_from_slice(&[record.kind(), 0, 0, 0, 0]);
    record.write(out);
    let length = (out.len() - begin - 5) as u32;
    if let Some(place) = out.get_mut(begin + 1..begin + 5) {
        place.copy_from_slice(&length.to_le_bytes());
    }
}

/// Kind and payload of each record that [`frame`] wrote.
pub(crate) fn each(mut records: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    std::iter::from_fn(move || {
        let (&[kind, a, b, c, d], rest) = records.split_first_chunk()?;
        let (payload, rest) = rest.split_at_checked(u32::from_le_bytes([a, b, c, d]) as usize)?;
        records = rest;
        Some((kind, payload))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Lane;
    use quorate_common::model::series::Window;
    use quorate_common::model::time::WallTime;

    const HOUR: Duration = Duration::from_secs(3_600);
    const NODE: NodeId = NodeId(1);
    const SPAN: Span = Span::FIRST;

    fn retire(place: u64) -> Record<'static> {
        Record::Retire { node: NODE, lane: Lane::Live, place, indices: vec![3] }
    }

    #[test]
    fn closed_file_rejects_records() {
        let log = Log::new(5);
        assert_eq!(log.number(SPAN), 5);
        let learned = LedgerUpdate::Ended(NODE, Epoch::default());
        assert_eq!(log.push(SPAN, 5, &retire(1), Some(learned)), PushOutcome::Taken(CommitId(1)));
        assert_eq!(log.push(SPAN, 4, &retire(1), None), PushOutcome::Stale);
        log.close(SPAN);
        assert_eq!(log.push(SPAN, 5, &retire(2), None), PushOutcome::Stale);
        assert_eq!(log.number(SPAN), 6);
        log.push(SPAN, 6, &retire(1), Some(learned));
        log.fail(&[6]);
        assert_eq!(log.push(SPAN, 6, &retire(2), None), PushOutcome::Stale);
        let batch = log.take().unwrap();
        assert_eq!(batch.parts.keys().copied().collect::<Vec<_>>(), [5], "what waited for 6 is gone");
        assert_eq!(*batch.lesson, [(5, learned)]);
        assert_eq!((log.take().is_none(), log.pending(NODE)), (true, vec![learned]), "until it is decided");
        log.land();
        assert_eq!((log.pending(NODE), log.ticket()), (Vec::new(), CommitId(1)));
        let records: Vec<_> =
            each(&batch.parts[&5].records).map(|(kind, bytes)| Record::read(kind, bytes).unwrap()).collect();
        assert_eq!(records, [retire(1)]);
    }

    #[test]
    fn full_buffer_rejects_records() {
        let log = Log::new(1);
        let number = log.number(SPAN);
        let long =
            Record::Retire { node: NODE, lane: Lane::Live, place: 1, indices: vec![u32::MAX; 1 << 20] };
        let mut taken = 0;
        while log.push(SPAN, number, &long, None) == PushOutcome::Taken(CommitId(1)) {
            taken += 1;
        }
        assert_eq!(taken, GATHERED_BYTES_MAX / (5 << 20) + 1);
        assert_eq!(log.push(SPAN, number, &long, None), PushOutcome::Full);
        log.take();
        assert_eq!(log.push(SPAN, number, &long, None), PushOutcome::Taken(CommitId(2)));
    }

    #[test]
    fn notes_go_to_the_newest_file() {
        let log = Log::new(1);
        let next = Span::of(Window::Short, SPAN.end());
        assert_eq!((log.number(next), log.number(SPAN)), (1, 2));
        log.note(SPAN, &retire(0), LedgerUpdate::Ended(NODE, Epoch::default()));
        assert_eq!(log.take().unwrap().parts.keys().copied().collect::<Vec<_>>(), [1]);
        let later = Span::of(Window::Short, WallTime(next.end().0));
        log.note(later, &retire(0), LedgerUpdate::Ended(NODE, Epoch::default()));
        assert_eq!(log.take().unwrap().parts.keys().copied().collect::<Vec<_>>(), [3]);
    }

    #[test]
    fn push_wakes_the_writer() {
        let log = std::sync::Arc::new(Log::new(1));
        let other = log.clone();
        let waits =
            std::thread::spawn(move || (other.wait(), other.take().unwrap().parts.len(), other.wait()));
        log.note(SPAN, &retire(0), LedgerUpdate::Ended(NODE, Epoch::default()));
        log.end();
        assert_eq!(waits.join().unwrap(), (true, 1, false));
    }

    #[test]
    fn flush_request_skips_the_commit_interval() {
        let log = Log::new(1);
        log.push(SPAN, log.number(SPAN), &retire(1), None);
        std::thread::scope(|scope| {
            scope.spawn(|| log.linger(HOUR, HOUR));
            log.request_commit();
        });
        assert!(log.take().is_some() && !log.lock().is_awaited, "the next batch gathers again");
    }

    #[test]
    fn only_samples_that_nothing_waits_for_get_the_long_interval() {
        let log = Log::new(1);
        log.ticket();
        log.push(SPAN, log.number(SPAN), &retire(1), None);
        assert!(log.lock().can_wait(), "a ticket for an empty buffer has nothing to wait for");

        std::thread::scope(|scope| {
            scope.spawn(|| log.linger(Duration::ZERO, HOUR));
            log.ticket();
        });
        assert!(!log.lock().is_due(), "the short interval still paces backfill");

        log.take().unwrap();
        log.note(
            SPAN,
            &retire(2),
            LedgerUpdate::Boot(NODE, Boot { id: [0; 16], offset_ns: 0, at: WallTime(0) }),
        );
        assert!(log.lock().can_wait());

        log.note(SPAN, &retire(3), LedgerUpdate::Forgotten(NODE));
        assert!(!log.lock().can_wait());
    }
}
