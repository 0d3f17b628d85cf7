//! Records the data files of both stores, and raises `StateDamaged` for those that something else deletes or shortens.
//!
//! An entry is the empty file `manifest/NAME.BYTES`, so it changes atomically and also on a full disk. It grows after
//! the data is durable, and shrinks durably before the data does. No crash leaves it ahead of its file.

mod disk;
#[cfg(test)]
mod tests;

use quorate_common::disk::{Disk, SystemDisk};
use quorate_common::model::time::WallTime;
use quorate_common::{atomic_file, damaged};
use std::collections::BTreeMap;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fs, io};

const DIRECTORY: &str = "manifest";
const HISTORY: &str = "history";
const LOGS: &str = quorate_logstore::DIRECTORY;
const CHECK_EVERY: Duration = Duration::from_secs(60);
/// Blocks are many, so most checks compare only their lengths.
const CHECKS_PER_BLOCK_READ: u32 = 60;
/// More files of a store share one alert.
const ALERTS_MAX: usize = 10;
/// Precedes the description in a `.damaged` file.
const AFFECTS: &str = "affects ";
/// Journal records and blocks end in a checksum, so this many zeros are damage.
const TAIL_BYTES: usize = 16;

/// The real filesystem, with a record of what the stores have made durable on it.
pub(crate) struct Manifest {
    state_dir: PathBuf,
    /// The durable length of each file. With 0, it need not exist.
    entries: Mutex<BTreeMap<String, u64>>,
}

impl Manifest {
    /// Reports what is lost. The stores must be closed.
    pub(crate) fn load(state_dir: &Path) -> Manifest {
        if let Err(error) = atomic_file::create_directory(&state_dir.join(DIRECTORY)) {
            tracing::warn!(class = "failure", %error, "failed to create `manifest`: lost files are not detected");
        }

        let (manifest, duplicates) = Manifest::scan(state_dir);
        for entry in duplicates {
            fs::remove_file(entry).ok();
        }

        manifest.check(true);
        let entries = manifest.entries().clone();
        for (name, bytes) in entries {
            if bytes == 0 && manifest.path(&name).is_none_or(|path| !path.is_file()) {
                manifest.forget(&name);
            }
        }

        manifest.flush();
        manifest
    }

    /// Only reports what is lost. It is for a standby, which has no open stores.
    pub(crate) fn inspect(state_dir: &Path, reads_blocks: bool) {
        Manifest::scan(state_dir).0.check(reads_blocks);
    }

    /// Also returns the duplicate entries. While a store is open, one of them may be the result of a rename.
    fn scan(state_dir: &Path) -> (Manifest, Vec<PathBuf>) {
        let mut duplicates = Vec::new();
        let manifest = Manifest { state_dir: state_dir.to_owned(), entries: Mutex::default() };
        for entry in manifest.names_in(DIRECTORY) {
            let Some((name, Ok(bytes))) =
                entry.rsplit_once('.').map(|(name, bytes)| (name, bytes.parse::<u64>()))
            else {
                continue;
            };
            // One state directory may have been copied over another.
            let other = manifest.entries().insert(name.to_owned(), bytes);
            if let Some(other) = other {
                duplicates.push(manifest.entry(name, other.max(bytes)));
                manifest.entries().insert(name.to_owned(), other.min(bytes));
            }
        }
        (manifest, duplicates)
    }

    /// Enters the blocks that have no entry. The stores enter their journals by syncing them.
    ///
    /// History must have been opened: only the first sync of a file reports a failed write, and recovery needs that.
    pub(crate) fn adopt_blocks(&self) {
        let mut names = [HISTORY, LOGS].map(|store| self.names_in(store)).concat();
        names.retain(|name| !is_journal(name) && self.get(name).unwrap_or(0) == 0);
        for path in names.iter().filter_map(|name| self.path(name)).filter(|path| path.is_file()) {
            if let Err(error) = self.sync(&path) {
                tracing::warn!(class = "failure", file = %path.display(), %error, "failed to sync a block");
            }
        }
    }

    /// Checks the files regularly, for as long as a store uses the manifest.
    pub(crate) fn watch(self: &Arc<Self>) {
        let weak = Arc::downgrade(self);
        tokio::spawn(async move {
            for round in (1..=CHECKS_PER_BLOCK_READ).cycle() {
                tokio::time::sleep(CHECK_EVERY).await;
                let Some(manifest) = weak.upgrade() else { return };
                super::blocking(move || manifest.check(round == CHECKS_PER_BLOCK_READ)).await.ok();
            }
        });
    }

    fn check(&self, reads_blocks: bool) {
        let names: Vec<String> = self.entries().keys().cloned().collect();
        for store in [HISTORY, LOGS] {
            let own = names.iter().map(String::as_str).filter(|name| store_of(name) == Some(store));
            let lost: Vec<&str> =
                own.filter(|name| self.is_lost(name, reads_blocks || is_journal(name))).collect();
            if lost.len() > ALERTS_MAX {
                self.report(store, &lost);
            } else {
                for name in lost {
                    self.report(name, &[name]);
                }
            }
        }
    }

    fn is_lost(&self, name: &str, reads_tail: bool) -> bool {
        let (Some(bytes @ 1..), Some(path)) = (self.get(name), self.path(name)) else { return false };
        let is_short = match SystemDisk.length(&path) {
            Ok(length) => length < bytes || reads_tail && ends_in_zeros(&path, bytes),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        };
        // A reset of the clock has moved it.
        if is_short && path.with_file_name("future").join(name).is_file() {
            self.lower(name, 0);
            return false;
        }
        // If the store has deleted the file meanwhile, it has changed the entry first.
        is_short && self.entry(name, bytes).is_file()
    }

    /// Raises one alert for files of one store.
    pub(super) fn report(&self, subject: &str, names: &[&str]) {
        for name in names {
            let affects = describe(&[*name]);
            tracing::error!(class = "failure", file = *name, affects, "a data file is missing or incomplete");
        }

        let subject = self.state_dir.join(subject);
        let marker = damaged::kept_path(&subject);
        let text = format!("{AFFECTS}{}\n", describe(names));
        if SystemDisk.write_atomic(&marker, text.as_bytes()).is_err() {
            damaged::mark(&subject);
        }

        if marker.is_file() {
            for name in names {
                self.lower(name, 0);
            }
        }
    }

    /// Durably limits what an entry claims.
    pub(super) fn lower(&self, name: &str, bytes: u64) {
        if self.get(name).is_some_and(|known| known > bytes) {
            if self.set(name, bytes).is_err() {
                self.forget(name);
            }
            self.flush();
        }
    }

    fn set(&self, name: &str, bytes: u64) -> io::Result<()> {
        let mut entries = self.entries();
        let entry = self.entry(name, bytes);
        match entries.get(name) {
            Some(known) => fs::rename(self.entry(name, *known), entry)?,
            None => {
                drop(fs::File::options().append(true).create(true).mode(atomic_file::PRIVATE).open(entry)?)
            }
        }
        entries.insert(name.to_owned(), bytes);
        Ok(())
    }

    fn forget(&self, name: &str) {
        if let Some(bytes) = self.entries().remove(name) {
            fs::remove_file(self.entry(name, bytes)).ok();
        }
    }

    /// A failure must not keep the stores from writing, or from freeing space.
    fn flush(&self) {
        fs::File::open(self.state_dir.join(DIRECTORY)).and_then(|directory| directory.sync_all()).ok();
    }

    fn get(&self, name: &str) -> Option<u64> {
        self.entries().get(name).copied()
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn entry(&self, name: &str, bytes: u64) -> PathBuf {
        self.state_dir.join(DIRECTORY).join(format!("{name}.{bytes}"))
    }

    fn path(&self, name: &str) -> Option<PathBuf> {
        Some(self.state_dir.join(store_of(name)?).join(name))
    }

    fn names_in(&self, directory: &str) -> Vec<String> {
        let names = SystemDisk.list(&self.state_dir.join(directory)).unwrap_or_default();
        names.into_iter().filter_map(|name| name.into_string().ok()).collect()
    }
}

/// The data that was in a file of [`damaged::list`], if the manifest reported it.
pub(crate) fn affected(state_dir: &Path, file: &str) -> Option<String> {
    let content = SystemDisk.read(&damaged::kept_path(&state_dir.join(file)), 256).ok()?;
    Some(String::from_utf8(content).ok()?.strip_prefix(AFFECTS)?.trim_end().to_owned())
}

/// The directory of a data file; `None` for a file that can be rebuilt.
fn store_of(name: &str) -> Option<&'static str> {
    match (name.split_once('-')?.0, name.rsplit_once('.')?.1) {
        ("log" | "series" | "chunks", "qj1") => Some(HISTORY),
        ("wal", "qj1") | ("block", "qlb1") => Some(LOGS),
        _ => None,
    }
}

/// Whether a data file is a WAL or a dictionary, whose damaged end the store takes for an interrupted write.
fn is_journal(name: &str) -> bool {
    !name.starts_with("chunks-") && !name.starts_with("block-")
}

fn ends_in_zeros(path: &Path, bytes: u64) -> bool {
    let tail = SystemDisk.read_part(path, bytes.saturating_sub(TAIL_BYTES as u64), TAIL_BYTES);
    tail.is_ok_and(|tail| tail == [0; TAIL_BYTES])
}

fn describe(names: &[&str]) -> String {
    let store = names.first().and_then(|name| store_of(name)).unwrap_or_default();
    let ranges = names.iter().filter_map(|name| time_range(name));
    let is_open = names.iter().any(|name| name.starts_with("wal-"));
    match ranges.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))) {
        Some((from, _)) if is_open => format!("{store} since {from}"),
        Some((from, to)) => format!("{store} from {from} to {to}"),
        None if is_open => format!("the newest {store}"),
        None => store.to_owned(),
    }
}

fn time_range(name: &str) -> Option<(WallTime, WallTime)> {
    quorate_tsdb::db::file_time_range(name).or_else(|| quorate_logstore::file_time_range(name))
}
