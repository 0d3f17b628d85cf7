//! A segment: a self-contained run of one node's frames in one window.
//!
//! ```text
//!   base (layout, row, first frame) · frame · register · frame · retire · frame …
//! ```
//!
//! The WAL holds the same records in the same order. A segment ends after 30 to 60 frames, or with its session, window or WAL
//! file. Replayed frames are not copied out of the file's buffer. Once it is durable, its frames are replaced by
//! columns: see [`crate::head::packing`].

mod column;
mod packed;
mod read;
mod sparse;
#[cfg(test)]
mod tests;

pub(crate) use column::{ROWS_MAX, first_rows, rows_of};
pub(crate) use packed::{Buffer, Packed, Pages};

use crate::head::layout::Layout;
use crate::head::scratch::Wait;
use crate::wal::buffer::FileNumber;
use crate::wal::record::write::put_bytes;
use crate::wal::record::{Base, Frame, Reader, RecordError};
use crate::window::Span;
use crate::{Column, CommitId, Commits, NewColumns};
use quorate_common::cell::{CellError, Decoder, FrameHead, Index, varint};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::WallTime;
use std::borrow::Cow;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;

/// Maximum frames per segment.
const FRAMES_MAX: usize = 60;
/// A segment of large frames ends sooner, since open segments are the largest use of memory in a fleet.
const LARGE_FRAMES_MAX: usize = 30;
const LARGE_BYTES: usize = 32 << 10;
/// A segment up to this size is not worth ending early.
const STAGGER_BYTES_MIN: usize = 8 << 10;
/// A segment that starts this soon after its window is the window's first.
const FIRST_NS: i64 = 2_000_000_000;

/// A run of frames that can be decoded on its own.
#[derive(Clone, Debug)]
pub(crate) struct Segment {
    /// The window of all its frames.
    pub span: Span,
    /// The WAL file that holds it; 0 if none.
    pub number: FileNumber,
    /// Its oldest frame.
    pub first: WallTime,
    /// Its newest frame.
    pub last: WallTime,
    base_at: WallTime,
    base_batch: CommitId,
    base_seq: u64,
    /// The groups that the first frame sampled; empty if it was already stored.
    base_groups: Vec<u8>,
    /// The row after the first frame, as a key frame.
    base_cells: Arc<[u8]>,
    layout: Arc<Layout>,
    entries: Vec<Entry>,
    content: Content,
    /// How many frames it has.
    pub frames: usize,
    /// Sequence number of the last frame.
    pub newest: u64,
    /// The refused columns that [`Segment::trim`] has dropped. The WAL still has them.
    pub refused: usize,
}

/// The samples. A frame is its groups and cells, length-prefixed as in a record.
#[derive(Clone, Debug)]
enum Content {
    /// Received frames, each followed by its checkpoints. Separate allocations waste no capacity, and a reader's copy
    /// of an open segment shares them.
    Own(Vec<Arc<[u8]>>),
    /// A whole WAL file, shared by all its segments.
    Log(Arc<Vec<u8>>),
    /// Columns. The entries no longer include the frames.
    Packed(Packed),
}

#[derive(Clone, Debug)]
enum Entry {
    Register(Box<NewColumns>),
    Retire(Vec<Index>),
    /// Frame `seq`, at position `from` of the content. Unless it is a key frame, it is a delta to the previous one.
    Frame {
        at: WallTime,
        seq: u64,
        from: usize,
        batch: CommitId,
        is_key: bool,
        again: bool,
    },
}

/// Why a segment cannot be fully decoded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SegmentError {
    /// A record is inconsistent with earlier ones.
    #[error("a frame does not follow the one before it")]
    Cell(#[from] CellError),
    /// A frame's content is truncated.
    #[error("a frame has no content")]
    Record(#[from] RecordError),
}

impl Segment {
    /// Starts a segment in the given WAL file and batch.
    pub(crate) fn begin(span: Span, number: FileNumber, batch: CommitId, base: &Base<'_>) -> Segment {
        let Base { frame, layout } = base;
        Segment {
            span,
            number,
            first: frame.at,
            last: frame.at,
            base_at: frame.at,
            base_batch: batch,
            base_seq: frame.head.seq,
            base_groups: if frame.again { Vec::new() } else { frame.groups.to_vec() },
            base_cells: frame.cells.into(),
            layout: layout.clone(),
            entries: Vec::new(),
            content: Content::Own(Vec::new()),
            frames: 1,
            refused: 0,
            newest: frame.head.seq,
        }
    }

    /// Starts a segment that references a WAL file loaded in memory.
    pub(crate) fn begin_read(span: Span, number: FileNumber, base: &Base<'_>, log: &Arc<Vec<u8>>) -> Segment {
        let content = Content::Log(log.clone());
        Segment { content, ..Segment::begin(span, number, CommitId::default(), base) }
    }

    /// The position of the next record.
    pub(crate) fn place(&self) -> u64 {
        self.entries.len() as u64 + 1
    }

    /// Registers columns.
    pub(crate) fn register(&mut self, new: &NewColumns) {
        self.entries.push(Entry::Register(Box::new(new.clone())));
    }

    /// Retires columns.
    pub(crate) fn retire(&mut self, indices: &[Index]) {
        self.entries.push(Entry::Retire(indices.to_vec()));
    }

    /// Whether a frame is the next of the chain.
    pub(crate) fn is_next(&self, head: FrameHead) -> bool {
        head.predecessor == 0 || head.predecessor == self.newest
    }

    /// Appends a frame, for which the decoder reported `changed`. Returns false if the segment is full, or references a
    /// WAL file that does not contain the frame.
    pub(crate) fn push(&mut self, frame: &Frame<'_>, changed: &[(Index, i64)], batch: CommitId) -> bool {
        let from = match &mut self.content {
            _ if self.frames >= ROWS_MAX => None,
            Content::Own(frames) => {
                frames.push(own(frame, changed));
                Some(frames.len() - 1)
            }
            Content::Log(log) => place_of(log, frame.groups),
            Content::Packed(_) => None,
        };
        let Some(from) = from else { return false };
        let Frame { at, head, again, .. } = *frame;
        let seq = head.seq;
        let is_key = head.predecessor == 0;
        self.entries.push(Entry::Frame { at, seq, from, batch, is_key, again });
        self.first = self.first.min(at);
        self.last = self.last.max(at);
        self.frames += 1;
        self.newest = seq;
        true
    }

    /// A copy that hides the samples from `batch` onwards; `None` if there are none.
    pub(crate) fn before(&self, batch: CommitId) -> Option<Segment> {
        let mut before = self.clone();
        let mut is_less = false;
        if !before.base_groups.is_empty() && before.base_batch >= batch {
            before.base_groups.clear();
            is_less = true;
        }

        for entry in &mut before.entries {
            if let Entry::Frame { again, batch: own, .. } = entry
                && !*again
                && *own >= batch
            {
                *again = true;
                is_less = true;
            }
        }

        is_less.then_some(before)
    }

    /// Whether the next frame must start a new segment. All nodes start one with each window, so each node ends that
    /// one at a different length. Otherwise the open segments of a fleet would all reach their full size together.
    pub(crate) fn is_full(&self, node: NodeId) -> bool {
        let Content::Own(frames) = &self.content else { return true };
        let is_first = self.base_at.0.saturating_sub(self.span.start().0) < FIRST_NS;
        let exceeds = |bytes| frames.iter().map(|frame| frame.len()).sum::<usize>() > bytes;
        let own_length = 1 + node.0.rem_euclid(LARGE_FRAMES_MAX as i64) as usize;
        self.frames >= FRAMES_MAX
            || (self.frames >= LARGE_FRAMES_MAX && exceeds(LARGE_BYTES))
            || (is_first && self.frames >= own_length && exceeds(STAGGER_BYTES_MIN))
    }

    /// Whether both start with the same base record.
    pub(crate) fn has_base_of(&self, other: &Segment) -> bool {
        let base = |it: &Segment| (it.base_at, it.base_seq, it.base_groups.is_empty());
        base(self) == base(other)
    }

    /// Whether it has all the columns of `other`, as far as that shows without comparing them.
    pub(crate) fn has_columns_of(&self, other: &Segment) -> bool {
        let registers = |it: &Segment| it.entries.iter().any(|entry| matches!(entry, Entry::Register(_)));
        Arc::ptr_eq(&self.layout, &other.layout) && !registers(other)
    }

    /// Whether it still has frames, and no commit that may yet fail includes any of them.
    pub(crate) fn is_packable(&self, commits: &Commits) -> bool {
        let batch = |entry: &Entry| if let Entry::Frame { batch, .. } = entry { Some(*batch) } else { None };
        !matches!(self.content, Content::Packed(_))
            && self.number > 0
            && commits.has(self.entries.iter().rev().find_map(batch).unwrap_or(self.base_batch))
    }

    /// Its samples by column.
    pub(crate) fn pack(&self) -> Cow<'_, Packed> {
        match &self.content {
            Content::Packed(packed) => Cow::Borrowed(packed),
            _ => Cow::Owned(Packed::of(self)),
        }
    }

    /// A copy with `packed` in place of its content.
    pub(crate) fn with_packed(&self, packed: Packed) -> Segment {
        let entries = self.entries.iter().filter(|entry| matches!(entry, Entry::Register(_)));
        Segment {
            base_groups: self.base_groups.clone(),
            base_cells: Arc::default(),
            layout: self.layout.clone(),
            entries: entries.cloned().collect(),
            content: Content::Packed(packed),
            ..*self
        }
    }

    /// The segment with all its content in memory.
    ///
    /// # Errors
    /// Its scratch file is unreadable or corrupt.
    pub(crate) fn load(self: &Arc<Segment>) -> io::Result<Arc<Segment>> {
        let Content::Packed(Packed { times, pages: Pages::File(extent) }) = &self.content else {
            return Ok(self.clone());
        };
        let pages = Pages::Memory(extent.read(0..extent.pages(), Wait::Allowed)?);
        Ok(Arc::new(self.with_packed(Packed { times: times.clone(), pages })))
    }

    /// All columns, in index order.
    pub(crate) fn columns(&self) -> impl Iterator<Item = Column> {
        let later = self.entries.iter().flat_map(|entry| match entry {
            Entry::Register(new) => new.columns.as_slice(),
            _ => &[],
        });
        self.layout.columns.iter().chain(later).copied()
    }

    /// The retention class of each group, by group ID.
    pub(crate) fn classes(&self) -> Vec<SeriesClass> {
        let mut classes: Vec<SeriesClass> = self.layout.groups.iter().map(|group| group.class).collect();
        for entry in &self.entries {
            if let Entry::Register(new) = entry
                && new.group as usize == classes.len()
            {
                classes.push(new.class);
            }
        }
        classes
    }

    /// For each retired index, the first visit of [`Segment::replay`] that excludes it.
    fn ends(&self) -> HashMap<Index, usize> {
        let mut ends: HashMap<Index, usize> = self.layout.retired.iter().map(|index| (*index, 0)).collect();
        let mut visits = 1;
        for entry in &self.entries {
            match entry {
                Entry::Retire(indices) => ends.extend(indices.iter().map(|index| (*index, visits))),
                Entry::Frame { again: false, .. } => visits += 1,
                Entry::Frame { .. } | Entry::Register(_) => {}
            }
        }
        ends
    }

    /// Calls `visit` after every frame with its time, its bitmap of sampled groups and the decoder.
    ///
    /// # Errors
    /// A record is inconsistent with earlier ones. All earlier frames were visited.
    fn replay(&self, mut visit: impl FnMut(WallTime, &[u8], &Decoder)) -> Result<(), SegmentError> {
        let mut decoder = self.layout.decoder(self.span.window, self.base_seq, &self.base_cells)?;
        visit(self.base_at, &self.base_groups, &decoder);

        let window = self.span.window;
        let mut before = self.base_seq;
        for entry in &self.entries {
            match entry {
                Entry::Register(new) => {
                    let forms: Vec<_> = new.columns.iter().map(|column| column.form.into()).collect();
                    decoder.register(new.group, new.window, new.first, &forms)?;
                }
                Entry::Retire(indices) => indices.iter().try_for_each(|index| decoder.retire(*index))?,
                &Entry::Frame { at, seq, from, is_key, again, .. } => {
                    let [bitmap, cells, _] = self.frame(from)?;
                    let head = FrameHead { seq, predecessor: if is_key { 0 } else { before }, window };
                    decoder.decode(head, bitmap, cells)?;
                    before = seq;
                    if !again {
                        visit(at, bitmap, &decoder);
                    }
                }
            }
        }
        Ok(())
    }

    /// The groups, cells and checkpoints of the frame at `from`.
    fn frame(&self, from: usize) -> Result<[&[u8]; 3], RecordError> {
        let (bytes, has_checkpoints) = match &self.content {
            Content::Own(frames) => (frames.get(from).map(|frame| &**frame), true),
            Content::Log(log) => (log.get(from..), false),
            Content::Packed(_) => (None, false),
        };
        let mut reader = Reader(bytes.unwrap_or_default());
        Ok([reader.bytes()?, reader.bytes()?, if has_checkpoints { reader.0 } else { &[] }])
    }
}

/// Copies a frame's content and adds its checkpoints.
fn own(frame: &Frame<'_>, changed: &[(Index, i64)]) -> Arc<[u8]> {
    let mut bytes = Vec::with_capacity(frame.groups.len() + frame.cells.len() * 9 / 8 + 32);
    put_bytes(&mut bytes, frame.groups);
    put_bytes(&mut bytes, frame.cells);
    sparse::put_checkpoints(&mut bytes, frame.cells, changed);
    bytes.into()
}

/// The offset of a frame's content in `log`, including the length prefix, given its `groups` slice.
fn place_of(log: &[u8], groups: &[u8]) -> Option<usize> {
    let at = groups.as_ptr().addr().checked_sub(log.as_ptr().addr())?;
    let from = at.checked_sub(varint::length(groups.len() as u64))?;
    // A slice from a decompressed record is not part of `log`.
    let found = Reader(log.get(from..)?).bytes().ok()?;
    std::ptr::eq(found, groups).then_some(from)
}

/// Whether a frame's bitmap has a group.
pub(crate) fn has_group(bitmap: &[u8], group: usize) -> bool {
    bitmap.get(group / 8).is_some_and(|byte| byte >> (group % 8) & 1 == 1)
}
