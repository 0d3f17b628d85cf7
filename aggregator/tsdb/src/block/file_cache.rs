//! Keeps recently read blocks open, because a non-blocking read cannot open a file.

use crate::block::meta::{BlockMeta, Key};
use hashlink::LinkedHashMap;
use quorate_common::disk::Opened;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Enough for two hours of the shortest windows in two classes, plus late blocks.
const FILES_MAX: usize = 64;

type Files = LinkedHashMap<Key, Arc<dyn Opened>>;

/// An LRU cache of open files. Files are closed outside the lock, since closing a deleted file does disk I/O.
#[derive(Default)]
pub(crate) struct Recent(Mutex<Files>);

impl Recent {
    /// A block's file, if open.
    pub(crate) fn get(&self, volume: &BlockMeta) -> Option<Arc<dyn Opened>> {
        self.files().to_back(&volume.key()).cloned()
    }

    /// Caches an open file, evicting the least recently used.
    pub(crate) fn put(&self, volume: &BlockMeta, file: Box<dyn Opened>) {
        let mut files = self.files();
        let twin = files.insert(volume.key(), file.into());
        let oldest = if files.len() > FILES_MAX { files.pop_front() } else { None };
        drop((files, twin, oldest));
    }

    /// Closes a deleted block, which frees its disk space.
    pub(crate) fn forget(&self, volume: &BlockMeta) {
        let mut files = self.files();
        let gone = files.remove(&volume.key());
        drop((files, gone));
    }

    fn files(&self) -> MutexGuard<'_, Files> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
