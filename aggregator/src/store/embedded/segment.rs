//! A stretch of frames of one node in one window: it can be read without any other.
//!
//! ```text
//!   base (layout, row, first frame) · frame · register · frame · retire · frame …
//! ```
//!
//! The same records stand in the log, in the same order. It ends after 60 frames, with its session, its window or
//! its log file. Frames that were read from a log file stay where they were read.

use super::layout::Layout;
use super::log::FileNumber;
use super::record::write::put_bytes;
use super::record::{Base, Frame, Reader, RecordError};
use super::wanted::Wanted;
use super::window::Span;
use crate::store::{Column, NewColumns, Sample, Ticket};
use quorate_common::cell::{CellError, Decoder, FrameHead, Index, varint};
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::WallTime;
use std::collections::HashMap;
use std::sync::Arc;

/// Frames in one.
pub const FRAMES_MAX: usize = 60;

/// See the module.
#[derive(Clone, Debug)]
pub struct Segment {
    /// The window of all its frames.
    pub span: Span,
    /// The log file that has it too; 0 if none has.
    pub number: FileNumber,
    /// Its oldest frame.
    pub first: WallTime,
    /// Its newest frame.
    pub last: WallTime,
    base_at: WallTime,
    base_batch: Ticket,
    base_seq: u64,
    /// The groups that the first frame sampled; none if it was kept before.
    base_groups: Vec<u8>,
    /// The row after the first frame, as a key frame.
    base_cells: Vec<u8>,
    layout: Arc<Layout>,
    entries: Vec<Entry>,
    content: Content,
    /// How many frames it has.
    pub frames: usize,
    /// The newest frame of the chain.
    pub newest: u64,
}

/// What frames say: of each its groups and its cells, both behind their length, as a record has them.
#[derive(Clone, Debug)]
enum Content {
    /// They are gathered.
    Own(Vec<u8>),
    /// A whole log file, for all segments in it.
    Log(Arc<Vec<u8>>),
}

#[derive(Clone, Debug)]
enum Entry {
    Register(Box<NewColumns>),
    Retire(Vec<Index>),
    /// Frame `seq`, whose content begins at `from`. What it is a difference to is the frame before it, if any.
    Frame {
        at: WallTime,
        seq: u64,
        from: usize,
        batch: Ticket,
        is_key: bool,
        again: bool,
    },
}

/// Why a segment cannot be read to its end.
#[derive(Debug, thiserror::Error)]
pub enum SegmentError {
    /// A record does not fit those before it.
    #[error("a frame does not follow the one before it")]
    Cell(#[from] CellError),
    /// The content of a frame is cut short.
    #[error("a frame has no content")]
    Record(#[from] RecordError),
}

impl Segment {
    /// One that begins, in a log file and with a batch.
    pub fn begin(span: Span, (number, batch): (FileNumber, Ticket), base: &Base<'_>) -> Segment {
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
            base_cells: frame.cells.to_vec(),
            layout: layout.clone(),
            entries: Vec::new(),
            content: Content::Own(Vec::new()),
            frames: 1,
            newest: frame.head.seq,
        }
    }

    /// One that begins in a log file of which all is in memory.
    pub fn begin_read(span: Span, number: FileNumber, base: &Base<'_>, log: &Arc<Vec<u8>>) -> Segment {
        let content = Content::Log(log.clone());
        Segment { content, ..Segment::begin(span, (number, Ticket::default()), base) }
    }

    /// The place of the next record.
    pub fn place(&self) -> u64 {
        self.entries.len() as u64 + 1
    }

    /// Columns begin.
    pub fn register(&mut self, new: &NewColumns) {
        self.entries.push(Entry::Register(Box::new(new.clone())));
    }

    /// Columns end.
    pub fn retire(&mut self, indices: &[Index]) {
        self.entries.push(Entry::Retire(indices.to_vec()));
    }

    /// Whether a frame is the next of the chain.
    pub fn is_next(&self, head: FrameHead) -> bool {
        head.predecessor == 0 || head.predecessor == self.newest
    }

    /// A frame follows, with a batch. False if it cannot: one that is to be read from a log lies elsewhere.
    pub fn push(&mut self, frame: &Frame<'_>, batch: Ticket) -> bool {
        let from = match &mut self.content {
            Content::Own(bytes) => Some(gather(bytes, frame)),
            Content::Log(log) => place_of(log, frame.groups),
        };
        let Some(from) = from else { return false };
        let Frame { at, head, again, .. } = *frame;
        let (seq, is_key) = (head.seq, head.predecessor == 0);
        self.entries.push(Entry::Frame { at, seq, from, batch, is_key, again });
        self.first = self.first.min(at);
        self.last = self.last.max(at);
        self.frames += 1;
        self.newest = seq;
        true
    }

    /// The same without the samples that came with a batch or after it. `None` if there are none of those.
    pub fn before(&self, batch: Ticket) -> Option<Segment> {
        let (mut before, mut is_less) = (self.clone(), false);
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

    /// Nothing follows.
    pub fn end(&mut self) {
        self.entries.shrink_to_fit();
        if let Content::Own(bytes) = &mut self.content {
            bytes.shrink_to_fit();
        }
    }

    /// What stands at each index, from the first on.
    pub fn columns(&self) -> impl Iterator<Item = Column> {
        let later = self.entries.iter().flat_map(|entry| match entry {
            Entry::Register(new) => new.columns.as_slice(),
            _ => &[],
        });
        self.layout.columns.iter().chain(later).copied()
    }

    /// How long the history of each group is kept, by number.
    pub fn classes(&self) -> Vec<SeriesClass> {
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

    /// Before which visit of [`Segment::replay`] each index ends that does.
    pub fn ends(&self) -> HashMap<Index, usize> {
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

    /// Calls `visit` with the time, the bitmap of sampled groups and the decoder after every frame.
    ///
    /// # Errors
    /// A record that does not fit those before it; all before it were visited.
    pub fn replay(&self, mut visit: impl FnMut(WallTime, &[u8], &Decoder)) -> Result<(), SegmentError> {
        let mut decoder = self.layout.decoder(self.span.window, self.base_seq, &self.base_cells)?;
        visit(self.base_at, &self.base_groups, &decoder);
        let content = match &self.content {
            Content::Own(bytes) => bytes,
            Content::Log(log) => &**log,
        };
        let (window, mut before) = (self.span.window, self.base_seq);
        for entry in &self.entries {
            match entry {
                Entry::Register(new) => {
                    let forms: Vec<_> = new.columns.iter().map(|column| column.form.into()).collect();
                    decoder.register(new.group, new.window, new.first, &forms)?;
                }
                Entry::Retire(indices) => indices.iter().try_for_each(|index| decoder.retire(*index))?,
                &Entry::Frame { at, seq, from, is_key, again, .. } => {
                    let mut reader = Reader(content.get(from..).unwrap_or_default());
                    let (bitmap, cells) = (reader.bytes()?, reader.bytes()?);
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

    /// Adds the samples of some series to their lists, from `from` to `to`.
    pub fn read(&self, wanted: &Wanted, (from, to): (WallTime, WallTime), samples: &mut [Vec<Sample>]) {
        let found: Vec<(usize, usize, Column)> = self
            .columns()
            .enumerate()
            .filter_map(|(index, column)| Some((index, wanted.list(column.id?)?, column)))
            .collect();
        let done = self.replay(|at, sampled, decoder| {
            if at < from || at > to {
                return;
            }
            for (index, list, column) in &found {
                if let (Some(cell), Some(list)) =
                    (cell(decoder, sampled, *index, column), samples.get_mut(*list))
                {
                    list.push(Sample { at, value: column.form.value(cell) });
                }
            }
        });
        // What was decoded when it came is decoded again; what came from a damaged file ends where it ends.
        done.ok();
    }
}

/// Adds the content of a frame; says where it begins.
fn gather(bytes: &mut Vec<u8>, frame: &Frame<'_>) -> usize {
    // Lengths take a few bytes each. By a quarter: half of what is in memory is such bytes.
    let more = frame.groups.len() + frame.cells.len() + 20;
    if more > bytes.capacity() - bytes.len() {
        bytes.reserve_exact(more.max(bytes.len() / 4));
    }
    let from = bytes.len();
    put_bytes(bytes, frame.groups);
    put_bytes(bytes, frame.cells);
    from
}

/// Where the content of a frame whose groups are a part of a log begins: before their length.
fn place_of(log: &[u8], groups: &[u8]) -> Option<usize> {
    let at = groups.as_ptr().addr().checked_sub(log.as_ptr().addr())?;
    let from = at.checked_sub(varint::length(groups.len() as u64))?;
    // What was unpacked from a record is no part.
    let found = Reader(log.get(from..)?).bytes().ok()?;
    std::ptr::eq(found, groups).then_some(from)
}

/// The cell of a live series whose group was sampled.
pub fn cell(decoder: &Decoder, sampled: &[u8], index: usize, column: &Column) -> Option<i64> {
    let byte = sampled.get(column.group as usize / 8)?;
    let live = byte >> (column.group % 8) & 1 == 1 && decoder.group_of(index as Index).is_some();
    decoder.row().get(index).copied().filter(|_| live)
}
