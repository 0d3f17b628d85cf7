//! Opens a store and recovers its directory after a clean shutdown or a crash.
//!
//! WAL files covered by a finished block are replayed only for their ledgers. A block without an end record is
//! unfinished: it is deleted if its WAL files remain, and quarantined otherwise. Blocks of a partial seal are deleted
//! if all its WAL files remain. Replayed files are synced first, since the previous process may have died before that.
//!
//! An unreadable file is reported as corrupt and skipped. Startup fails only if the directory cannot be listed, a file
//! can be neither synced nor rewritten, or a file is from a newer version.

mod journals;
mod used_ids;

use crate::block::chunk_index::Cover;
use crate::block::format_marker;
use crate::block::meta::{BlockMeta, Contents, Key, name_of, parse_chunks, parse_index};
use crate::block::scan::scan;
use crate::block::store::BlockStore;
use crate::config::Config;
use crate::db::{Db, Nodes};
use crate::engine::{Engine, Parts};
use crate::head::Head;
use crate::maintenance::disk_reserve::Reserve;
use crate::recovery::quarantine::{QUARANTINE, Quarantine};
use crate::recovery::replay::shard::Share;
use crate::recovery::replay::{Replay, ReplayedNode, Report};
use crate::recovery::salvage::salvage;
use crate::series::dictionary::Dictionary;
use crate::series::dictionary::interner::Pool;
use crate::series::dictionary::spill::Spill;
use crate::wal::buffer::{FileNumber, Log};
use crate::wal::writer::{CHECKPOINT, Durable, ExistingFiles, LOG, NAMES, Writer};
use crate::window::Span;
use journals::{File, keep, read_logs, read_names};
use quorate_common::clock::Clock;
use quorate_common::disk::{Disk, SystemDisk};
use quorate_common::journal::parse_name;
use quorate_common::lock::{LockError, StateLock};
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use quorate_common::rng::Rng;
use std::collections::{HashMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::thread;

/// Why the store could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Another process holds the lock.
    #[error("failed to lock the history directory")]
    Lock(#[from] LockError),
    /// The disk failed.
    #[error("failed to {what} `{}`", path.display())]
    Disk {
        /// The operation.
        what: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A newer version wrote to the directory, and its files may hold the latest data.
    #[error("`{}` has format {format}, written by a newer version: upgrade the aggregator", path.display())]
    Later {
        /// One of its files.
        path: PathBuf,
        /// Its format.
        format: u32,
    },
}

/// Random number generators for file names: one for the WAL writer and one for sealing.
pub type FileNameRngs = [Box<dyn Rng>; 2];

impl Db {
    /// Opens the store in a directory, creating it if needed.
    ///
    /// # Errors
    /// Another process holds the lock, or [`Db::open_on`] fails.
    pub fn open(
        directory: &Path,
        config: Config,
        clock: Arc<dyn Clock>,
        dice: FileNameRngs,
    ) -> Result<(Db, Report), StoreError> {
        Db::open_locked(Arc::new(SystemDisk), directory, config, clock, dice)
    }

    /// As [`Db::open`], through a wrapper of the real filesystem.
    ///
    /// # Errors
    /// As for [`Db::open`].
    pub fn open_locked(
        disk: Arc<dyn Disk>,
        directory: &Path,
        config: Config,
        clock: Arc<dyn Clock>,
        dice: FileNameRngs,
    ) -> Result<(Db, Report), StoreError> {
        let quarantine = directory.join(QUARANTINE);
        std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&quarantine)
            .map_err(|source| StoreError::Disk { what: "create", path: quarantine, source })?;
        let lock = StateLock::take(directory)?;
        let (mut store, report) = Db::open_on(disk, directory, config, clock, dice)?;
        format_marker::write(&SystemDisk, directory);
        store.lock = Some(lock);
        Ok((store, report))
    }

    /// Opens the store on any disk implementation. The caller must ensure exclusive access.
    ///
    /// # Errors
    /// The directory cannot be listed, a file cannot be made durable, or a file is from a newer version.
    pub fn open_on(
        disk: Arc<dyn Disk>,
        directory: &Path,
        config: Config,
        clock: Arc<dyn Clock>,
        dice: FileNameRngs,
    ) -> Result<(Db, Report), StoreError> {
        let mut opening = Opening::new(disk.clone(), directory);
        let names = opening.list()?;
        let spill = Spill::new(disk.clone(), directory, &names, config.reserve.bytes());
        let spill = opening.pool.spill.get_or_init(|| Arc::new(spill)).clone();
        opening.volumes(&names)?;
        opening.journals(&names)?;
        opening.blocks.load_boundaries(clock.now().wall);

        let Opening { blocks, mut replay, left, next, pool, .. } = opening;
        let left = left.without(&std::mem::take(&mut replay.unread));
        replay
            .boots
            .retain(|(_, boot)| !crate::maintenance::future_samples::is_ahead(boot, clock.now().wall));

        let (mut report, ledgers, mut found) = replay.finish();
        let in_blocks = used_ids::in_blocks(&blocks, false);
        for node in in_blocks.keys() {
            found.entry(*node).or_default();
        }

        // The aggregator's clock had reached these times.
        let sealed = blocks.all().into_iter().map(|volume| match volume.contents.span() {
            Some(span) if span.may_seal_early() => span.start(),
            _ => volume.contents.end(),
        });
        report.newest = sealed.fold(report.newest, WallTime::max);

        let damaged = report.damaged.iter().map(|(name, _)| directory.join(name)).collect();
        let left = ExistingFiles { damaged, ..left };
        let [for_writer, mut for_upkeep] = dice;
        let reserve = Reserve::new(disk.clone(), directory, config.reserve.bytes(), &mut *for_upkeep);
        let durable: Durable = Arc::new(Mutex::new(ledgers));
        let writer = Writer::new(disk, directory, for_writer, durable.clone(), left);
        let parts =
            Parts { log: Log::new(next), blocks, durable, writer, clock, rng: for_upkeep, reserve, spill };

        let engine = Engine::new(config, parts).fitted();
        let nodes = histories(found, &pool);
        let mut has_lost_series = used_ids::skip(&nodes, &in_blocks);
        if has_lost_series || !report.damaged.is_empty() {
            has_lost_series |= used_ids::skip(&nodes, &used_ids::in_blocks(&engine.blocks, true));
        }

        let engine = Some(engine);
        let corrupt_at_start = report.damaged.clone();
        Ok((Db { nodes, pool, engine, has_lost_series, corrupt_at_start, ..Db::default() }, report))
    }
}

/// Builds the heads of all nodes.
fn histories(found: HashMap<NodeId, ReplayedNode>, pool: &Arc<Pool>) -> Nodes {
    let history = |(node, ReplayedNode { segments, piles, names, floor })| {
        let mut history = Head::new(node, pool.clone());
        history.dictionary = Dictionary::restore(floor, names, pool);
        for segment in segments {
            history.restore(segment);
        }
        history.piles = piles;
        (node, Arc::new(Mutex::new(history)))
    };
    found.into_iter().map(history).collect::<HashMap<_, _>>().into()
}

/// Recovery state.
struct Opening<'a> {
    disk: Arc<dyn Disk>,
    directory: &'a Path,
    blocks: BlockStore,
    pool: Arc<Pool>,
    replay: Replay,
    left: ExistingFiles,
    next: FileNumber,
    /// WAL files whose frames are sealed.
    covered: HashSet<String>,
}

/// What the name of a block file says.
struct BlockName {
    contents: Contents,
    order: u64,
    salt: u64,
}

impl<'a> Opening<'a> {
    fn new(disk: Arc<dyn Disk>, directory: &'a Path) -> Opening<'a> {
        let blocks = BlockStore::new(disk.clone(), directory);
        let (pool, left, covered): (Arc<Pool>, _, _) = Default::default();
        let replay = Replay::new(Share::ALL, pool.clone());
        Opening { disk, directory, blocks, pool, replay, left, next: 1, covered }
    }

    fn list(&self) -> Result<Vec<OsString>, StoreError> {
        let names = self.disk.list(self.directory).map_err(|error| failed("list", self.directory, error))?;
        if let Some((name, format)) =
            names.iter().find_map(|name| Some((name, format_marker::unknown_format(name)?)))
        {
            return Err(StoreError::Later { path: self.directory.join(name), format });
        }
        Ok(names)
    }

    /// Loads the blocks into the block store.
    fn volumes(&mut self, names: &[OsString]) -> Result<(), StoreError> {
        let logged: HashMap<&OsString, Span> =
            names.iter().filter_map(|name| Some((name, log_span(name)?))).collect();
        let spans: HashSet<Span> = logged.values().copied().collect();
        let indices: HashMap<(Contents, u64), (u64, &OsString)> = names
            .iter()
            .filter_map(|name| parse_index(name).map(|(of, order, bytes)| ((of, order), (bytes, name))))
            .collect();

        // Never reuse the order of a leftover index, or it would be matched to a new block.
        for (_, order) in indices.keys() {
            self.blocks.pass(*order);
        }

        let short = names.iter().filter_map(|name| parse_chunks(name));
        let uncompacted: HashSet<Key> =
            short.filter_map(|(of, order, _)| Some((of.compacted()?, order))).collect();
        let mut found = Vec::new();
        for name in names {
            let Some((contents, order, salt)) = parse_chunks(name) else { continue };
            let block = BlockName { contents, order, salt };
            self.blocks.pass(order);

            // A block can cover WAL files only if its window still has some.
            let is_logged = contents.span().is_some_and(|span| spans.contains(&span));
            let path = self.directory.join(name);
            found.extend(match indices.get(&(contents, order)) {
                Some((bytes, index)) => Some(self.listed(block, path, *bytes, index, is_logged)),
                // An interrupted compaction: its input is deleted only once the index is durable.
                None if uncompacted.contains(&(contents, order)) => {
                    self.delete(&path);
                    None
                }
                None => self.unlisted(block, path, is_logged)?,
            });
        }

        let logs = logged.keys().map(|name| name.to_string_lossy().into_owned()).collect();
        self.shelve(found, &logs);
        Ok(())
    }

    /// Adds blocks, except those of an interrupted seal, which is redone from the WAL.
    fn shelve(&mut self, found: Vec<(BlockMeta, Cover)>, logs: &HashSet<String>) {
        let files = found.iter().filter_map(|(volume, _)| name_of(&volume.path)).collect();
        for (volume, cover) in found {
            if cover.is_half(&files, logs) {
                self.delete(&volume.path);
                if let Some(index) = &volume.index {
                    self.delete(index);
                }
            } else {
                self.covered.extend(cover.logs);
                self.blocks.add(volume);
            }
        }
    }

    /// Deletes a leftover file. On failure, the next startup tries again.
    fn delete(&self, path: &Path) {
        if let Err(error) = self.disk.remove(path) {
            tracing::warn!(file = %path.display(), %error, "failed to delete an incomplete block");
        }
    }

    fn listed(
        &self,
        BlockName { contents, order, salt }: BlockName,
        path: PathBuf,
        bytes: u64,
        index: &OsString,
        is_logged: bool,
    ) -> (BlockMeta, Cover) {
        let index = self.directory.join(index);
        let index_bytes = self.disk.length(&index).unwrap_or_default();
        let volume = BlockMeta { contents, order, bytes, index_bytes, salt, index: Some(index), path };
        if !is_logged {
            return (volume, Cover::default());
        }
        let read = self.blocks.index(&volume).map(|(cover, _)| cover).ok();
        let cover = read.or_else(|| scan(&salvage(&*self.disk, &volume.path).content, salt).cover);
        // If the cover is unreadable, the WAL is sealed again. Duplicates are better than loss.
        (volume, cover.unwrap_or_default())
    }

    /// Handles a block without an index: a crash came between the two writes, or the index was lost.
    fn unlisted(
        &mut self,
        BlockName { contents, order, salt }: BlockName,
        path: PathBuf,
        is_logged: bool,
    ) -> Result<Option<(BlockMeta, Cover)>, StoreError> {
        let read = salvage(&*self.disk, &path);
        if let Some(cover) = scan(&read.content, salt).cover {
            // The block may never have been synced, and the WAL files that it covers are about to be deleted.
            keep(&*self.disk, &path, &read)?;
            let bytes = read.content.len() as u64;
            let volume = BlockMeta { contents, order, bytes, index_bytes: 0, salt, index: None, path };
            return Ok(Some((volume, cover)));
        }

        // A rollup can be rebuilt.
        let is_only = !is_logged && contents.span().is_some();
        if !read.is_whole {
            self.replay.report.damaged.extend(name_of(&path).map(|name| (name, read.missing.max(1))));
        } else if !is_only || self.quarantine(&path, &read.content) {
            self.delete(&path);
        }
        Ok(None)
    }

    /// Copies a file into quarantine. Returns whether that succeeded.
    fn quarantine(&mut self, path: &Path, content: &[u8]) -> bool {
        let put = Quarantine::new(self.disk.clone(), self.directory).put(path, content);
        match &put {
            Ok(()) => self.replay.report.quarantined.extend(name_of(path)),
            Err(error) => {
                let file = path.display();
                tracing::error!(class = "failure", %file, %error, "failed to quarantine an unreadable file");
            }
        }
        put.is_ok()
    }

    /// Replays the WAL and checkpoints on one thread per core, and the dictionary on another.
    fn journals(&mut self, names: &[OsString]) -> Result<(), StoreError> {
        let (dictionary, others) = self.sort(names);
        let disk = &*self.disk;
        let pool = &self.pool;
        let (named, replayed) = thread::scope(|scope| {
            let named = scope.spawn(|| read_names(disk, &dictionary, pool));
            let replayed = read_logs(disk, &others, pool);
            (named.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), replayed)
        });
        self.replay.join(named?);

        for part in replayed? {
            self.replay.join(part);
        }
        Ok(())
    }

    /// Splits the journals into the two dictionary copies and the rest.
    fn sort(&mut self, names: &[OsString]) -> ([Vec<File>; 2], Vec<File>) {
        let (mut dictionary, mut others) = <([Vec<File>; 2], Vec<File>)>::default();
        for name in names {
            let Some((stem, salt)) = parse_name(name) else { continue };
            let path = self.directory.join(name);
            let name = name.to_string_lossy().into_owned();
            let span = log_span(&name);
            let place = if !self.covered.contains(&name) { span.map(|span| (span, self.next)) } else { None };
            let file = File { name, path: path.clone(), salt, place };
            if let Some(span) = span {
                self.left.logs.insert(self.next, (span, path));
                self.next += 1;
                others.push(file);
            } else if let Some(copy) = NAMES.iter().position(|of| *of == stem) {
                self.left.names.push(path);
                dictionary[copy].push(file);
            } else if stem == CHECKPOINT {
                self.left.checkpoints.push(path);
                others.push(file);
            }
        }
        (dictionary, others)
    }
}

/// The time range of a block or WAL file, from its name.
pub fn file_time_range(name: &str) -> Option<(WallTime, WallTime)> {
    let block = parse_chunks(OsStr::new(name)).map(|(contents, ..)| (contents.start(), contents.end()));
    block.or_else(|| log_span(name).map(|span| (span.start(), span.end())))
}

pub(crate) fn log_span(name: impl AsRef<OsStr>) -> Option<Span> {
    let (stem, _) = parse_name(name.as_ref())?;
    Span::parse(stem, LOG).filter(|(_, rest)| rest.is_empty()).map(|(span, _)| span)
}

pub(crate) fn failed(what: &'static str, path: &Path, source: io::Error) -> StoreError {
    StoreError::Disk { what, path: path.to_owned(), source }
}
