//! Holds the archive pages that exceed the memory budget, one per file.
//!
//! The files only copy what the dictionary's journals have, so a new process deletes them. About three bytes per
//! series stay in memory, so that a new series or a search of recent data reads no file.

use super::archive::{Content, REMOVED};
use super::page::{Page, hash};
use crate::SeriesId;
use crate::wal::record::Reader;
use hashlink::LinkedHashMap;
use quorate_common::cell::varint::put;
use quorate_common::disk::Disk;
use quorate_common::error::chain;
use quorate_common::journal::{Journal, PAYLOAD_BYTES_MAX, Piece, parse_name, pieces};
use quorate_common::memory;
use quorate_common::rng::SeededRng;
use std::collections::{BTreeMap, HashSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fmt, io};

const STEM: &str = "ended";
/// The record kind of a part of a page.
const PAGE: u8 = 1;
const RESIDENT_BYTES_MAX: usize = 32 << 20;
const CACHE_BYTES_MAX: usize = 128 << 20;
/// Together they give one false positive in 100,000 lookups.
const FILTER_BYTES_PER_KEY: usize = 3;
const FILTER_PROBES: usize = 16;

/// The files of all owners.
pub(crate) struct Spill {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    /// The budget of the pages that have no file.
    pub(crate) resident_bytes_max: usize,
    /// The free space that files must leave.
    free_bytes_min: u64,
    restored_bytes: AtomicU64,
    file_bytes: AtomicU64,
    failed_reads: AtomicU64,
    next: AtomicU64,
    /// Least recently used first.
    cache: Mutex<LinkedHashMap<PathBuf, Content>>,
    /// Files that await deletion. Pages are dropped under a head's lock.
    unused: Mutex<Vec<PathBuf>>,
}

/// What stays in memory of a page in a file.
#[derive(Debug)]
pub(super) struct SpilledPage {
    spill: Arc<Spill>,
    path: PathBuf,
    bytes: u64,
    /// A Bloom filter of its series and metric names.
    filter: Box<[u8]>,
    /// The non-empty words of a bitmap of its IDs, with their positions.
    pub ids: Box<[(u32, u64)]>,
    /// Its least and greatest ID.
    pub id_bounds: (SeriesId, SeriesId),
    /// Its least and greatest last-seen time.
    pub seen_bounds: (u32, u32),
    /// The last-seen time that some series reached while the file was unreadable. It applies to all.
    pub seen_min: AtomicU32,
}

impl Spill {
    /// Deletes the files of earlier processes among `names`.
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        directory: &Path,
        names: &[OsString],
        reserve_bytes: u64,
    ) -> Spill {
        for name in names.iter().filter(|name| parse_name(name).is_some_and(|(stem, _)| stem == STEM)) {
            // On failure, the next startup tries again.
            disk.remove(&directory.join(name)).ok();
        }

        let (restored_bytes, file_bytes, failed_reads, next, cache, unused) = Default::default();
        let directory = directory.to_owned();
        let resident_bytes_max = memory::share(32, RESIDENT_BYTES_MAX);
        Spill {
            disk,
            directory,
            resident_bytes_max,
            // The reserve is taken only while twice its size is free.
            free_bytes_min: reserve_bytes.saturating_mul(2),
            restored_bytes,
            file_bytes,
            failed_reads,
            next,
            cache,
            unused,
        }
    }

    /// Disk usage.
    pub(crate) fn bytes(&self) -> u64 {
        self.file_bytes.load(Relaxed)
    }

    /// Failed reads since the start.
    pub(crate) fn failed_reads(&self) -> u64 {
        self.failed_reads.load(Relaxed)
    }

    /// Deletes the files of dropped pages.
    pub(crate) fn delete_unused(&self) {
        let unused = std::mem::take(&mut *lock(&self.unused));
        for path in unused {
            self.disk.remove(&path).ok();
        }
    }

    /// Counts a page that startup has built. Returns whether it fits in the budget.
    pub(super) fn fits_restored(&self, content: &Content) -> bool {
        let bytes = content.bytes() as u64;
        self.restored_bytes.fetch_add(bytes, Relaxed) + bytes <= self.resident_bytes_max as u64
    }

    /// Writes a page if the disk has room, and checks that it can be read back. A failure is logged.
    pub(super) fn write(self: &Arc<Spill>, content: &Content) -> Option<SpilledPage> {
        let mut rng = SeededRng::new(self.next.fetch_add(1, Relaxed));
        let mut journal = Journal::begin(self.disk.clone(), &self.directory, STEM, &mut rng);
        let mut bytes = Vec::new();
        content.page.write(&mut bytes);
        put_numbers(&mut bytes, content.seen.iter().copied());

        let pushed = bytes.chunks(PAYLOAD_BYTES_MAX).try_for_each(|part| journal.push(PAGE, part));
        let needed = self.free_bytes_min.saturating_add(journal.bytes());
        if self.disk.free(&self.directory).is_ok_and(|free| free < needed) {
            return None;
        }

        let written = pushed.and_then(|()| journal.write()).map_err(io::Error::other);
        if let Err(error) = written.and_then(|()| self.read(journal.path(), journal.bytes())) {
            tracing::warn!(error = chain(&error), "failed to write ended series; keeping them in memory");
            self.disk.remove(journal.path()).ok();
            return None;
        }

        self.file_bytes.fetch_add(journal.bytes(), Relaxed);
        Some(SpilledPage::new(self.clone(), &journal, content))
    }

    fn read(&self, path: &Path, length: u64) -> io::Result<Content> {
        let salt = path.file_name().and_then(parse_name).map_or(0, |(_, salt)| salt);
        let file = self.disk.read(path, length)?;
        let mut bytes = Vec::new();
        for piece in pieces(&file, salt) {
            let Piece::Record { payload, .. } = piece else { return Err(io::ErrorKind::InvalidData.into()) };
            bytes.extend_from_slice(payload);
        }
        let mut reader = Reader(&bytes);
        let page = Page::read(&mut reader).ok_or(io::ErrorKind::InvalidData)?;
        let seen = take_numbers::<u32>(&mut reader).ok_or(io::ErrorKind::InvalidData)?;
        Ok(Content { page: Arc::new(page), seen: Arc::new(seen.into_vec()) })
    }
}

impl SpilledPage {
    fn new(spill: Arc<Spill>, journal: &Journal, Content { page, seen }: &Content) -> SpilledPage {
        let mut keys = HashSet::new();
        let mut ids = BTreeMap::<u32, u64>::new();
        let mut decoder = page.decoder();
        let mut id_bounds = (SeriesId(u32::MAX), SeriesId(0));
        let mut seen_bounds = (u32::MAX, 0_u32);
        for (row, &id) in page.ids().iter().enumerate().filter(|(row, _)| seen[*row] != REMOVED) {
            if let Some(spec) = decoder.spec(row) {
                keys.insert(hash(&spec));
                keys.insert(hash(&*spec.metric.name));
            }
            *ids.entry(id.0 / 64).or_default() |= 1 << (id.0 % 64);
            id_bounds = (id_bounds.0.min(id), id_bounds.1.max(id));
            seen_bounds = (seen_bounds.0.min(seen[row]), seen_bounds.1.max(seen[row]));
        }

        let mut filter = vec![0_u8; keys.len() * FILTER_BYTES_PER_KEY + 1].into_boxed_slice();
        for key in keys {
            for (byte, bit) in probes(key, filter.len()) {
                filter[byte] |= bit;
            }
        }

        let path = journal.path().to_owned();
        let bytes = journal.bytes();
        let ids = ids.into_iter().collect();
        let seen_min = AtomicU32::default();
        SpilledPage { spill, path, bytes, filter, ids, id_bounds, seen_bounds, seen_min }
    }

    /// Whether it may have the series or metric name with this [`hash`].
    pub(super) fn may_have(&self, hash: u64) -> bool {
        probes(hash, self.filter.len()).all(|(byte, bit)| self.filter[byte] & bit != 0)
    }

    pub(super) fn resident_bytes(&self) -> usize {
        self.filter.len() + size_of_val(&*self.ids)
    }

    pub(super) fn has_id(&self, id: SeriesId) -> bool {
        let word = || self.ids.binary_search_by_key(&(id.0 / 64), |(at, _)| *at);
        (self.id_bounds.0..=self.id_bounds.1).contains(&id)
            && word().is_ok_and(|at| self.ids[at].1 >> (id.0 % 64) & 1 == 1)
    }

    /// Reads the page, and caches it if it `is_reused`. A failure is counted.
    pub(super) fn load(&self, is_reused: bool) -> Option<Content> {
        let mut content = self.load_written(is_reused)?;
        let least = self.seen_min.load(Relaxed);
        if least > 0 {
            for seen in Arc::make_mut(&mut content.seen).iter_mut().filter(|seen| **seen != REMOVED) {
                *seen = least.max(*seen);
            }
        }
        Some(content)
    }

    fn load_written(&self, is_reused: bool) -> Option<Content> {
        let cached = lock(&self.spill.cache).to_back(&self.path).cloned();
        if cached.is_some() {
            return cached;
        }

        let content = self.spill.read(&self.path, self.bytes).inspect_err(|error| self.report(error)).ok()?;
        if is_reused {
            let mut cache = lock(&self.spill.cache);
            while cache.values().map(Content::bytes).sum::<usize>() > memory::share(32, CACHE_BYTES_MAX) {
                cache.pop_front();
            }
            cache.insert(self.path.clone(), content.clone());
        }
        Some(content)
    }

    fn report(&self, error: &io::Error) {
        let count = self.spill.failed_reads.fetch_add(1, Relaxed) + 1;
        let file = self.path.display();
        if count.is_power_of_two() {
            tracing::error!(class = "failure", %file, %error, "failed to read ended series; restart to rebuild them");
        }
    }
}

impl Drop for SpilledPage {
    fn drop(&mut self) {
        self.spill.file_bytes.fetch_sub(self.bytes, Relaxed);
        lock(&self.spill.cache).remove(&self.path);
        lock(&self.spill.unused).push(std::mem::take(&mut self.path));
    }
}

impl fmt::Debug for Spill {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Spill").field("directory", &self.directory).finish_non_exhaustive()
    }
}

/// The bytes and bits of a key in a filter.
fn probes(mut key: u64, bytes: usize) -> impl Iterator<Item = (usize, u8)> {
    (0..FILTER_PROBES).map(move |_| {
        key = (key ^ (key >> 29)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let bit = (((key >> 32) * (bytes as u64 * 8)) >> 32) as usize;
        (bit / 8, 1_u8 << (bit % 8))
    })
}

pub(super) fn put_numbers<T: Into<u64>>(out: &mut Vec<u8>, numbers: impl ExactSizeIterator<Item = T>) {
    put(out, numbers.len() as u64);
    for number in numbers {
        put(out, number.into());
    }
}

pub(super) fn take_numbers<T: TryFrom<u64>>(reader: &mut Reader<'_>) -> Option<Box<[T]>> {
    (0..reader.number().ok()?).map(|_| T::try_from(reader.number().ok()?).ok()).collect()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
