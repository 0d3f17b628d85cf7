//! Scratch files hold the packed segments that exceed the head's memory budget, until their window is sealed.
//!
//! They only copy what the WAL has, so they are never synced, and a new process deletes them. Each page is a journal
//! record, which gives it a checksum.

use crate::head::segment::{Buffer, Packed, Pages};
use crate::window::Span;
use quorate_common::disk::{Disk, Opened};
use quorate_common::error::chain;
use quorate_common::journal::{Journal, parse_name, record_at};
use quorate_common::rng::Rng;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::{fmt, io};

/// The prefix of the file names.
const PREFIX: &str = "scratch";
/// Packed segments stay in memory up to this total, so a small cluster writes no scratch files.
const MEMORY_BYTES_MAX: usize = 8 << 20;
/// The record kind of a page.
const PAGE: u8 = 1;

/// Whether a read may wait for the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// It may.
    Allowed,
    /// It fails with `WouldBlock` unless the data is in the page cache.
    Never,
}

/// Decides where packed segments are held, and owns the scratch files.
pub(crate) struct Scratch {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    /// The memory budget of packed segments.
    pub(crate) memory_bytes_max: usize,
    windows: BTreeMap<Span, WindowState>,
    failed_reads: Arc<AtomicU64>,
}

#[derive(Default)]
struct WindowState {
    memory_bytes: usize,
    /// The file being appended to, and its reader.
    open: Option<(Journal, Option<Arc<Reader>>)>,
    path: Option<PathBuf>,
    file_bytes: u64,
    /// A write failed, so the rest of the window stays in memory.
    has_failed: bool,
}

/// Reads one scratch file, even after it is deleted.
struct Reader {
    salt: u64,
    opened: Mutex<Arc<dyn Opened>>,
    failed_reads: Arc<AtomicU64>,
}

/// A segment's pages in a scratch file.
#[derive(Clone)]
pub(crate) struct Extent {
    reader: Arc<Reader>,
    at: u64,
    /// The offset from `at` of each page's record, and of the end.
    bounds: Box<[u32]>,
}

impl Scratch {
    /// Deletes the files of earlier processes. Failed reads are counted in `failed_reads`.
    pub(crate) fn new(disk: Arc<dyn Disk>, directory: &Path, failed_reads: Arc<AtomicU64>) -> Scratch {
        for name in disk.list(directory).unwrap_or_default() {
            if parse_name(&name).is_some_and(|(stem, _)| Span::parse(stem, PREFIX).is_some()) {
                // On failure, the next startup tries again.
                disk.remove(&directory.join(name)).ok();
            }
        }
        let directory = directory.to_owned();
        let windows = BTreeMap::new();
        Scratch { disk, directory, memory_bytes_max: MEMORY_BYTES_MAX, windows, failed_reads }
    }

    /// Moves the pages to the window's file if they exceed the memory budget and `has_room` on the disk.
    pub(crate) fn place(&mut self, span: Span, packed: &mut Packed, has_room: bool, rng: &mut dyn Rng) {
        let Pages::Memory(buffer) = &packed.pages else { return };
        let held: usize = self.windows.values().map(|window| window.memory_bytes).sum();
        let mut window = self.windows.remove(&span).unwrap_or_default();
        let is_over = held + buffer.bytes.len() > self.memory_bytes_max;
        let written = (is_over && has_room && !window.has_failed)
            .then(|| self.write(span, &mut window, buffer, rng))
            .transpose();
        if let Err(error) = &written {
            tracing::warn!(error = chain(error), "failed to write a scratch file; keeping samples in memory");
            window.open = None;
            window.has_failed = true;
        }

        match written {
            Ok(Some(extent)) => packed.pages = Pages::File(extent),
            _ => window.memory_bytes += buffer.bytes.len(),
        }

        self.windows.insert(span, window);
    }

    fn write(
        &self,
        span: Span,
        window: &mut WindowState,
        buffer: &Buffer,
        rng: &mut dyn Rng,
    ) -> io::Result<Extent> {
        let (journal, reader) = window.open.get_or_insert_with(|| {
            let journal = Journal::begin(self.disk.clone(), &self.directory, &span.stem(PREFIX), rng);
            window.path = Some(journal.path().to_owned());
            (journal, None)
        });
        let at = journal.bytes();
        let mut bounds = vec![0];
        for page in buffer.iter() {
            journal.push(PAGE, page).map_err(io::Error::other)?;
            bounds.push(u32::try_from(journal.bytes() - at).map_err(io::Error::other)?);
        }

        journal.write().map_err(io::Error::other)?;
        window.file_bytes += journal.bytes() - at;

        // `Disk` does not promise that an open file shows later appends.
        let opened: Arc<dyn Opened> = self.disk.open(journal.path())?.into();
        let reader = reader.get_or_insert_with(|| {
            let salt = journal.path().file_name().and_then(parse_name).map_or(0, |(_, salt)| salt);
            Arc::new(Reader { salt, opened: opened.clone().into(), failed_reads: self.failed_reads.clone() })
        });
        *reader.opened.lock().unwrap_or_else(PoisonError::into_inner) = opened;
        Ok(Extent { reader: reader.clone(), at, bounds: bounds.into() })
    }

    /// Stops writing a window's file, because it cannot be read back.
    pub(crate) fn abandon(&mut self, span: Span) {
        let window = self.windows.entry(span).or_default();
        window.open = None;
        window.has_failed = true;
    }

    /// Deletes the file of a sealed window.
    pub(crate) fn release(&mut self, span: Span) {
        let path = self.windows.remove(&span).and_then(|window| window.path);
        // On failure, the next startup deletes it.
        if let Some(path) = &path {
            drop(self.disk.remove(path));
        }
    }

    /// Disk usage.
    pub(crate) fn bytes(&self) -> u64 {
        self.windows.values().map(|window| window.file_bytes).sum()
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        while let Some(&span) = self.windows.keys().next() {
            self.release(span);
        }
    }
}

impl Extent {
    /// The number of pages.
    pub(crate) fn pages(&self) -> usize {
        self.bounds.len().saturating_sub(1)
    }

    /// Reads and verifies some pages. A failure other than `WouldBlock` is counted.
    pub(crate) fn read(&self, pages: Range<usize>, wait: Wait) -> io::Result<Buffer> {
        self.try_read(pages, wait).inspect_err(|error| {
            if error.kind() != io::ErrorKind::WouldBlock {
                let count = self.reader.failed_reads.fetch_add(1, Ordering::Relaxed) + 1;
                if count.is_power_of_two() {
                    tracing::warn!(%error, count, "failed to read a scratch file");
                }
            }
        })
    }

    fn try_read(&self, pages: Range<usize>, wait: Wait) -> io::Result<Buffer> {
        let bounds = self.bounds.get(pages.start..=pages.end).unwrap_or_default();
        let (&first, &last) = bounds.first().zip(bounds.last()).ok_or(io::ErrorKind::InvalidInput)?;
        let opened = self.reader.opened.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let at = self.at + u64::from(first);
        let length = (last - first) as usize;
        let bytes = match wait {
            Wait::Allowed => opened.read_part(at, length)?,
            Wait::Never => opened.read_cached(at, length).ok_or(io::ErrorKind::WouldBlock)?,
        };
        let page = |bound: &u32| {
            let offset = bound - first;
            let (_, page) =
                record_at(bytes.get(offset as usize..)?, self.reader.salt, at + u64::from(offset))?;
            let start = page.as_ptr().addr() - bytes.as_ptr().addr();
            Some(start..start + page.len())
        };
        let pages: Option<Vec<_>> = bounds.iter().take(pages.len()).map(page).collect();
        Ok(Buffer { pages: pages.ok_or(io::ErrorKind::InvalidData)?, bytes })
    }
}

impl fmt::Debug for Extent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Extent").field("at", &self.at).finish_non_exhaustive()
    }
}
