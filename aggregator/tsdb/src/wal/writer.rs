//! The WAL writer: makes batches durable, or abandons their files on failure.
//!
//! ```text
//!   commit:  dictionary ─→ sync ─→ records of each file ─→ sync ─→ update the ledgers
//!   release: all ledgers into a checkpoint ─→ sync ─→ delete the sealed WAL files
//! ```
//!
//! Each file starts with all ledgers and is written by only one process. The dictionary is written twice, because one
//! corrupt byte could otherwise lose the names of all stored data. Corrupt files are quarantined before deletion. The
//! writer is used by one thread at a time, blocks on the disk and reads no clock.

use super::buffer::{Batch, FileNumber, Part, each, frame};
use super::record::Record;
use crate::recovery::quarantine::Quarantine;
use crate::series::dictionary::compress::{PIECE_BYTES, packed};
use crate::wal::ledgers::Ledgers;
use crate::window::Span;
use quorate_common::disk::Disk;
use quorate_common::journal::{Journal, JournalError};
use quorate_common::rng::Rng;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

/// File name prefixes.
pub(crate) const LOG: &str = "log";
pub(crate) const CHECKPOINT: &str = "ledgers";
pub(crate) const NAMES: [&str; 2] = ["series-a", "series-b"];

/// The durable ledgers, shared with readers.
pub(crate) type Durable = Arc<Mutex<Ledgers>>;

/// Writes the WAL, dictionary and checkpoint files.
pub(crate) struct Writer {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    rng: Box<dyn Rng>,
    durable: Durable,
    open: HashMap<FileNumber, Journal>,
    /// The durable length of each open file.
    synced: HashMap<FileNumber, u64>,
    /// Failed files and their durable lengths.
    torn: Vec<(PathBuf, u64)>,
    /// All WAL files, open or closed.
    paths: BTreeMap<FileNumber, (Span, PathBuf)>,
    names: Option<[Journal; 2]>,
    /// Dictionary records that are not yet durable.
    unnamed: Vec<u8>,
    /// Dictionary and checkpoint files, to delete once replaced.
    old_names: Vec<PathBuf>,
    checkpoints: Vec<PathBuf>,
    /// Files known to be corrupt.
    pub(crate) damaged: HashSet<PathBuf>,
    /// A file was deleted, so the next commit syncs the directory too.
    has_removed: bool,
    quarantine: Quarantine,
}

/// The files found at startup.
#[derive(Debug, Default)]
pub(crate) struct ExistingFiles {
    /// WAL files, by number.
    pub logs: BTreeMap<FileNumber, (Span, PathBuf)>,
    /// Dictionary files.
    pub names: Vec<PathBuf>,
    /// Ledger checkpoints.
    pub checkpoints: Vec<PathBuf>,
    /// Those of the above that are corrupt.
    pub damaged: HashSet<PathBuf>,
}

impl ExistingFiles {
    /// Excludes some files, so that they are neither marked as sealed nor deleted, and remain for a later process.
    pub(crate) fn without(mut self, files: &HashSet<PathBuf>) -> ExistingFiles {
        self.logs.retain(|_, (_, path)| !files.contains(path));
        self.names.retain(|path| !files.contains(path));
        self.checkpoints.retain(|path| !files.contains(path));
        self
    }
}

/// A failed commit.
#[derive(Debug, thiserror::Error)]
#[error("failed to commit")]
pub struct CommitError {
    /// The abandoned files.
    pub files: Vec<FileNumber>,
    /// The cause.
    #[source]
    pub source: JournalError,
}

impl Writer {
    /// Creates a writer that continues after the files in `left`.
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        directory: &Path,
        rng: Box<dyn Rng>,
        durable: Durable,
        left: ExistingFiles,
    ) -> Writer {
        let ExistingFiles { logs, names, checkpoints, damaged } = left;
        Writer {
            quarantine: Quarantine::new(disk.clone(), directory),
            disk,
            directory: directory.to_owned(),
            rng,
            durable,
            open: HashMap::new(),
            synced: HashMap::new(),
            torn: Vec::new(),
            paths: logs,
            names: None,
            unnamed: Vec::new(),
            old_names: names,
            checkpoints,
            damaged,
            has_removed: false,
        }
    }

    /// Makes a batch durable. On failure, all of the batch's files are abandoned.
    pub(crate) fn commit(&mut self, mut batch: Batch) -> Result<(), CommitError> {
        self.owe(std::mem::take(&mut batch.names));
        let written = self.mend().and_then(|()| self.write_names()).and_then(|()| self.write_parts(&batch));
        match written {
            Ok(()) => {
                let mut durable = self.durable.lock().unwrap_or_else(PoisonError::into_inner);
                for (_, learned) in batch.lesson.iter() {
                    durable.learn(*learned);
                }
                Ok(())
            }
            Err(source) => Err(self.over(&batch, source)),
        }
    }

    /// The numbers of all WAL files.
    pub(crate) fn numbers(&self) -> impl Iterator<Item = FileNumber> {
        self.paths.keys().copied()
    }

    /// Fails a batch because the disk is full, and abandons its files.
    pub(crate) fn refuse(&mut self, mut batch: Batch) -> CommitError {
        self.owe(std::mem::take(&mut batch.names));
        let path = self.directory.clone();
        let source = io::ErrorKind::StorageFull.into();
        self.over(&batch, JournalError::Disk { what: "write in", path, source })
    }

    fn over(&mut self, batch: &Batch, source: JournalError) -> CommitError {
        let files: Vec<FileNumber> = batch.parts.keys().copied().collect();
        for number in &files {
            self.abandon(*number);
        }
        CommitError { files, source }
    }

    /// All dictionary, checkpoint and WAL files, in the order in which to copy them.
    pub(crate) fn files(&self) -> Vec<PathBuf> {
        let logs: BTreeMap<FileNumber, &PathBuf> =
            self.paths.iter().map(|(number, (_, path))| (*number, path)).collect();
        self.old_names.iter().chain(&self.checkpoints).chain(logs.into_values()).cloned().collect()
    }

    /// The size of the WAL files of each window.
    pub(crate) fn spans(&self) -> BTreeMap<Span, u64> {
        let mut spans = BTreeMap::new();
        for (span, path) in self.paths.values() {
            *spans.entry(*span).or_default() += self.disk.length(path).unwrap_or_default();
        }
        spans
    }

    /// Names and sizes of all quarantined files.
    pub(crate) fn quarantined(&self) -> Vec<(String, u64)> {
        self.quarantine.files()
    }

    /// Disk usage of the writer's files.
    pub(crate) fn bytes(&self) -> u64 {
        let logs = self.paths.values().map(|(_, path)| path);
        let paths = logs.chain(&self.old_names).chain(&self.checkpoints);
        paths.map(|path| self.disk.length(path).unwrap_or_default()).sum()
    }

    /// The numbers and names of a window's WAL files below `below`, for a block's cover.
    ///
    /// # Errors
    /// A failed write is still on disk. The block would cover it without containing its data.
    pub(crate) fn covered(
        &mut self,
        span: Span,
        below: FileNumber,
    ) -> Result<Vec<(FileNumber, String)>, JournalError> {
        self.mend()?;
        let files = self.paths.iter().filter(|(number, (of, _))| *of == span && **number < below);
        let name = |path: &Path| Some(path.file_name()?.to_str()?.to_owned());
        Ok(files.filter_map(|(number, (_, path))| Some((*number, name(path)?))).collect())
    }

    /// Checkpoints the ledgers, then deletes sealed WAL files.
    pub(crate) fn release(&mut self, numbers: &[FileNumber]) -> Result<(), JournalError> {
        let mut journal = self.begin(CHECKPOINT);
        journal.sync()?;

        let mut old = std::mem::replace(&mut self.checkpoints, begun(&journal).collect());
        for number in numbers {
            self.open.remove(number);
            self.synced.remove(number);
            old.extend(self.paths.remove(number).map(|(_, path)| path));
        }

        // A file that cannot be deleted is covered, so the next process deletes it.
        for path in &old {
            self.discard(path);
        }
        Ok(())
    }

    /// Rewrites the dictionary from `parts`, encoded by [`frame`]. Parts are compressed as they arrive, since holding
    /// them all would add a third to the series' memory use.
    pub(crate) fn rewrite_names(
        &mut self,
        mut parts: impl Iterator<Item = Vec<u8>>,
        is_complete: impl FnOnce() -> bool,
    ) -> Result<(), JournalError> {
        let mut journals = self.begin_names();
        let mut records = Vec::new();
        let pushed = parts.try_for_each(|mut part| -> Result<(), JournalError> {
            if records.len() + part.len() > PIECE_BYTES {
                push_names(&mut journals, &records)?;
                journals.iter_mut().try_for_each(Journal::write)?;
                records.clear();
            }
            records.append(&mut part);
            Ok(())
        });

        // The old files have the series that could not be read.
        let is_whole = pushed.is_ok() && is_complete();
        let synced = if is_whole { sync_names(&mut journals, &records) } else { pushed };
        if !is_whole || synced.is_err() {
            for journal in &journals {
                drop(self.disk.remove(journal.path()));
            }
            return synced;
        }

        let old = std::mem::take(&mut self.old_names);
        self.use_names(journals);

        for path in &old {
            self.discard(path);
        }
        Ok(())
    }

    /// Deletes an obsolete file, quarantining it first if corrupt.
    fn discard(&mut self, path: &Path) {
        self.has_removed = true;
        if !self.damaged.remove(path) || self.quarantine.take(path) {
            drop(self.disk.remove(path));
        }
    }

    /// Queues dictionary records. A connecting fleet produces many megabytes, so the buffer is moved rather than
    /// copied, and its capacity is not retained.
    fn owe(&mut self, mut names: Vec<u8>) {
        if self.unnamed.is_empty() { self.unnamed = names } else { self.unnamed.append(&mut names) }
    }

    fn write_names(&mut self) -> Result<(), JournalError> {
        if self.unnamed.is_empty() {
            return Ok(());
        }

        let mut journals = match self.names.take() {
            Some(journals) => journals,
            None => self.begin_names(),
        };
        let known = self.old_names.contains(&journals[0].path().to_owned());

        // Failed journals are dropped here, and their records go to the next ones.
        sync_names(&mut journals, &self.unnamed).inspect_err(|_| {
            if !known {
                for journal in &journals {
                    drop(self.disk.remove(journal.path()));
                }
            }
        })?;

        self.unnamed = Vec::new();
        if known {
            self.names = Some(journals)
        } else {
            self.use_names(journals)
        }
        Ok(())
    }

    fn begin_names(&mut self) -> [Journal; 2] {
        NAMES.map(|stem| Journal::begin(self.disk.clone(), &self.directory, stem, &mut *self.rng))
    }

    fn use_names(&mut self, journals: [Journal; 2]) {
        self.old_names.extend(journals.iter().flat_map(begun));
        self.names = Some(journals);
    }

    fn write_parts(&mut self, batch: &Batch) -> Result<(), JournalError> {
        for (number, part) in &batch.parts {
            self.write_part(*number, part)?;
        }

        // Write all files before syncing any.
        for number in batch.parts.keys() {
            let Some(journal) = self.open.get_mut(number) else { continue };
            if self.has_removed {
                journal.sync()?
            } else {
                journal.sync_data()?
            }
            self.has_removed = false;
        }

        // Mark files durable only after all are synced, since a failed batch is resent in full.
        for (number, part) in &batch.parts {
            let Some(journal) = self.open.get(number) else { continue };
            self.synced.insert(*number, journal.bytes());
            self.paths.insert(*number, (part.span, journal.path().to_owned()));
        }
        Ok(())
    }

    fn write_part(&mut self, number: FileNumber, part: &Part) -> Result<(), JournalError> {
        let journal = match self.open.remove(&number) {
            Some(journal) => journal,
            None => self.begin(&part.span.stem(LOG)),
        };
        let journal = self.open.entry(number).or_insert(journal);
        each(&part.records).try_for_each(|(kind, payload)| journal.push(kind, payload))?;
        journal.write()
    }

    /// Starts a file with a copy of all ledgers.
    fn begin(&mut self, stem: &str) -> Journal {
        let mut journal = Journal::begin(self.disk.clone(), &self.directory, stem, &mut *self.rng);
        let mut payload = Vec::new();
        let durable = self.durable.lock().unwrap_or_else(PoisonError::into_inner);
        let ledgers = durable.records(|record| {
            payload.clear();
            record.write(&mut payload);
            journal.push(record.kind(), &payload)
        });
        // Cannot fail: a ledger has about 64 ranges at most, which fits in a record.
        ledgers.ok();
        journal
    }

    /// Abandons a failed file. One with no durable data is deleted, or they would pile up on a full disk.
    fn abandon(&mut self, number: FileNumber) {
        let synced = self.synced.remove(&number).unwrap_or_default();
        self.torn.extend(self.open.remove(&number).map(|journal| (journal.path().to_owned(), synced)));
        // On failure, this is retried before the next commit.
        self.mend().ok();
    }

    /// Truncates failed writes. They will be resent, and replay must not find them as well.
    fn mend(&mut self) -> Result<(), JournalError> {
        while let Some((path, bytes)) = self.torn.last() {
            self.has_removed |= *bytes == 0;
            let done = match *bytes {
                0 => self.disk.remove(path),
                bytes => self.disk.shorten(path, bytes),
            };
            match done {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(JournalError::Disk { what: "shorten", path: path.clone(), source: error });
                }
                _ => drop(self.torn.pop()),
            }
        }
        Ok(())
    }
}

/// A journal's path, if it has a file. An empty journal has none.
fn begun(journal: &Journal) -> impl Iterator<Item = PathBuf> {
    (journal.bytes() > 0).then(|| journal.path().to_owned()).into_iter()
}

fn push_names(journals: &mut [Journal; 2], records: &[u8]) -> Result<(), JournalError> {
    let failed = |path: &Path, source| JournalError::Disk { what: "compress", path: path.to_owned(), source };
    let records = packed(records).map_err(|error| failed(journals[0].path(), error))?;
    for journal in journals {
        records.iter().try_for_each(|(kind, payload)| journal.push(*kind, payload))?;
    }
    Ok(())
}

/// Appends the last records and syncs both copies.
fn sync_names(journals: &mut [Journal; 2], records: &[u8]) -> Result<(), JournalError> {
    push_names(journals, records)?;
    journals.iter_mut().try_for_each(Journal::sync)
}

/// Encodes records for [`Writer::rewrite_names`].
pub(crate) fn framed<'a>(records: impl Iterator<Item = Record<'a>>) -> Vec<u8> {
    let mut out = Vec::new();
    for record in records {
        frame(&mut out, &record);
    }
    out
}

#[cfg(test)]
mod tests;
