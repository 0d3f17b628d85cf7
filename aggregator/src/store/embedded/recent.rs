//! The chunk files that were read last, kept open: a reader who must not wait for a disk cannot open one.

use super::volume::{Key, Volume};
use hashlink::LinkedHashMap;
use quorate_common::disk::Opened;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Two hours of the shortest windows, of two classes, and what came late.
const FILES_MAX: usize = 64;

type Files = LinkedHashMap<Key, Arc<dyn Opened>>;

/// See the module. Files are closed outside of its lock: to close one that was deleted is work for the disk.
#[derive(Default)]
pub struct Recent(Mutex<Files>);

impl Recent {
    /// The file of a volume, if it is open.
    pub fn get(&self, volume: &Volume) -> Option<Arc<dyn Opened>> {
        self.files().to_back(&volume.key()).cloned()
    }

    /// Keeps a file open in place of the one that nobody read for the longest.
    pub fn put(&self, volume: &Volume, file: Box<dyn Opened>) {
        let mut files = self.files();
        let twin = files.insert(volume.key(), file.into());
        let oldest = if files.len() > FILES_MAX { files.pop_front() } else { None };
        drop((files, twin, oldest));
    }

    /// A volume is no more, and its room is free only when it is closed.
    pub fn forget(&self, volume: &Volume) {
        let mut files = self.files();
        let gone = files.remove(&volume.key());
        drop((files, gone));
    }

    fn files(&self) -> MutexGuard<'_, Files> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
