//! Reads lines in the order in which they were stored, from a persistent cursor. A late line is therefore read like any
//! other. Nothing is buffered for the reader: a backlog is read from the blocks, one at a time.

use super::Snapshot;
use super::selection::Selection;
use crate::block::{Block, ChunkReader};
use crate::cursor::Cursor;
use crate::needles::Needles;
use crate::shared::Shared;
use quorate_common::model::label::Labels;
use quorate_logs::{Batch, Entry};
use std::io::{self, ErrorKind};
use std::sync::Arc;

/// A page ends at this size.
const PAGE_BYTES: usize = 512 << 10;

/// The store's one sequential reader. Its methods block.
#[derive(Clone)]
pub struct Follower(pub(crate) Arc<Shared>);

/// Consecutive lines.
#[derive(Debug, Default)]
pub struct Page {
    /// The lines. There may be none.
    pub batch: Batch,
    /// The position after them.
    pub end: Cursor,
    /// Lines up to that position that are corrupt on disk.
    pub unreadable: u64,
    first_order: u64,
    label_bytes: usize,
}

impl Follower {
    /// Returns the stored cursor. If there is none, it starts with the block that has lines from `since_ns` on, or at the
    /// end of the store.
    pub fn resume(&self, since_ns: Option<i64>) -> io::Result<Cursor> {
        let snapshot = self.snapshot()?;
        let cursor = match (Cursor::load(&self.0)?, since_ns) {
            (Some(cursor), _) if snapshot.has(cursor)? => cursor,
            // The head was replayed differently, or its block is gone.
            (Some(cursor), _) => snapshot.after_blocks(cursor.block()),
            (None, Some(since_ns)) => {
                let newer = snapshot.blocks.iter().filter(|block| block.name.max_ns >= since_ns);
                snapshot.after_blocks(
                    newer.map(|block| block.name.number.saturating_sub(1)).min().unwrap_or(u64::MAX),
                )
            }
            (None, None) => {
                let start = snapshot.after_blocks(u64::MAX);
                snapshot.head_pages(start.order).last().map_or(start, |page| page.end)
            }
        };

        self.commit(cursor).map(|()| cursor)
    }

    /// The next lines: the rest of one block, or of the head. Empty if there are none.
    pub fn read(&self, cursor: Cursor) -> io::Result<Vec<Page>> {
        self.snapshot()?.pages(cursor.order)
    }

    /// Records that the lines before a cursor are done.
    pub fn commit(&self, cursor: Cursor) -> io::Result<()> {
        self.0.state().cursor = Some(cursor);
        cursor.store(&self.0)
    }

    /// Records that every line that was stored before a time is exported, which lets agents delete it.
    pub fn set_exported(&self, at_ns: i64) {
        self.0.pair.get().inspect(|pair| pair.set_exported(at_ns));
    }

    /// The time before which another leader may have exported an agent's lines already.
    pub fn takeover_ns(&self) -> Option<i64> {
        self.0.pair.get()?.takeover_ns()
    }

    /// Visits the lines before a cursor in its block or head.
    pub fn preceding(&self, cursor: Cursor, mut visit: impl FnMut(&Labels, Entry<'_>)) -> io::Result<()> {
        if cursor.place() > 0 {
            for page in self.read(Cursor::after_block(cursor.block()))? {
                let before = with_labels(&page.batch).zip(page.first_order..cursor.order);
                for ((labels, entry), _) in before {
                    visit(labels, entry);
                }
            }
        }
        Ok(())
    }

    /// The lines after the cursor that retention has deleted since the last call.
    pub fn take_deleted(&self) -> u64 {
        std::mem::take(&mut self.0.state().deleted_unread)
    }

    fn snapshot(&self) -> io::Result<Snapshot> {
        let (snapshot, ()) = Snapshot::take(&self.0, |_| ());
        snapshot.retained(&(0..0)).map(|_| snapshot)
    }
}

impl Snapshot {
    /// The position after the existing blocks up to a number.
    fn after_blocks(&self, number_max: u64) -> Cursor {
        let numbers = self.blocks.iter().map(|block| block.name.number);
        Cursor::after_block(numbers.filter(|number| *number <= number_max).max().unwrap_or(0))
    }

    /// Whether the entry before a cursor is still the same one.
    fn has(&self, cursor: Cursor) -> io::Result<bool> {
        if cursor.place() == 0 {
            return Ok(false);
        }
        let pages = self.pages(cursor.order - 1)?;
        let first = pages.first().and_then(|page| {
            let (stream, entry) = page.batch.entries().next()?;
            Some(Cursor::after_entry(page.first_order, page.batch.streams().get(stream)?, entry))
        });
        Ok(first == Some(cursor))
    }

    fn pages(&self, order: u64) -> io::Result<Vec<Page>> {
        let later = self.blocks.iter().filter(|block| block.name.number > order >> 32);
        let Some(block) = later.min_by_key(|block| block.name.number) else {
            return Ok(self.head_pages(order));
        };
        let (mut pages, unreadable) = match self.block_pages(block, order) {
            // The number of lines is in the index.
            Err(error) if is_lost(&error) => (Vec::new(), lost(block, &error, 1)),
            read => read?,
        };
        pages.push(Page { end: Cursor::after_block(block.name.number), unreadable, ..Page::default() });
        Ok(pages)
    }

    fn head_pages(&self, order: u64) -> Vec<Page> {
        let unread =
            self.segments.iter().filter(|segment| segment.first_order + segment.batch.len() as u64 > order);
        let entries = unread.flat_map(|segment| with_labels(&segment.batch).zip(segment.first_order..));
        paginate(entries.filter(|(_, own)| *own >= order))
    }

    /// A block's entries from an order on, and the number of its corrupt lines. A block is sorted by stream, so all of it
    /// is decoded.
    fn block_pages(&self, block: &Block, order: u64) -> io::Result<(Vec<Page>, u64)> {
        let file = self.open(block)?;
        let index = file.index()?;
        let mut batch = Batch::default();
        let mut orders = Vec::new();
        let mut unreadable = 0;
        let streams = Selection::new(&|_| true).of(&index);

        let numbers: Vec<_> =
            streams.iter().map(|labels| labels.as_ref().map(|labels| batch.stream(labels))).collect();
        let mut reader = ChunkReader::new()?;
        let mut needles = Needles::new(&[]);
        for chunk in &index.chunks {
            let read = reader.read(&file, &index, chunk, &mut needles, |run, own, entry| {
                if own >= order
                    && let Some(stream) = numbers[chunk.runs[run].stream]
                {
                    batch.push(stream, entry);
                    orders.push(own);
                }
            });
            match read {
                Err(error) if is_lost(&error) => {
                    unreadable += lost(block, &error, chunk.lines());
                }
                read => read?,
            }
        }

        let mut entries: Vec<_> = with_labels(&batch).zip(orders).collect();
        entries.sort_unstable_by_key(|(_, order)| *order);
        Ok((paginate(entries.into_iter()), unreadable))
    }
}

/// Whether reading again would not help.
fn is_lost(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::NotFound | ErrorKind::UnexpectedEof)
}

fn lost(block: &Block, error: &io::Error, lines: u64) -> u64 {
    super::report_damage(block, (block.name.min_ns, block.name.max_ns), error);
    lines
}

fn with_labels(batch: &Batch) -> impl Iterator<Item = (&Labels, Entry<'_>)> {
    batch.entries().map(|(stream, entry)| (&batch.streams()[stream], entry))
}

fn paginate<'a>(entries: impl Iterator<Item = ((&'a Labels, Entry<'a>), u64)>) -> Vec<Page> {
    let mut pages = Vec::new();
    let mut page = Page::default();
    let mut entries = entries.peekable();
    while let Some(((labels, entry), order)) = entries.next() {
        if page.batch.is_empty() {
            page.first_order = order;
        }
        let known = page.batch.streams().len();
        let stream = page.batch.stream(labels);
        if stream == known {
            page.label_bytes += labels.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
        }
        page.batch.push(stream, entry);
        if page.batch.bytes() + page.label_bytes >= PAGE_BYTES || entries.peek().is_none() {
            pages.push(Page { end: Cursor::after_entry(order, labels, entry), ..std::mem::take(&mut page) });
        }
    }
    pages
}
