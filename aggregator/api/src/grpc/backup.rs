//! Streams a backup as it is read: first the files that are small or could be deleted meanwhile, then history and logs.
//!
//! ```text
//!   state files + snapshot of the store ─→ begin ─→ file, data, data, … ─→ file, … ─→ end
//!                                             └─ the client stalls for 30 s: aborted, without an end
//! ```
//!
//! At most one megabyte is buffered. A stalled client holds some open files for half a minute, but no lock or thread of
//! the store.
//!
//! Unreadable history or logs do not fail the backup: they are omitted or zero-filled, and listed at the end. This is
//! safe because the stores verify every record, and zeros are not a valid one.

use bytes::Bytes;
use quorate_common::error::{Kind, chain};
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_db::Postgres;
use quorate_identity::backup::{BackupError, Content, Keys, StateFile, files_with};
use quorate_identity::init::StatePaths;
use quorate_limits::{Current, Slot, Slots, millis};
use quorate_logstore::{BackupFile, DIRECTORY as LOGS, LogStore};
use quorate_proto::convert::timestamp;
use quorate_proto::v1::backup_response::Part;
use quorate_proto::{status, v1};
use quorate_tsdb::db::{Db, Snapshot, SnapshotFile};
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tonic::Status;

/// Maximum number of concurrent backups.
const AT_ONCE_MAX: u32 = 2;
/// Size of one data message.
const PART_BYTES: usize = 256 << 10;
/// Capacity of the send queue, in messages.
const PARTS_MAX: usize = 4;
/// The history directory, relative to the state directory.
const HISTORY: &str = "history";

/// Creates backups.
#[derive(Clone)]
pub struct Backups {
    /// Paths in the state directory.
    pub paths: StatePaths,
    /// The name of this aggregator.
    pub name: Arc<str>,
    /// The sample store.
    pub store: Arc<Db>,
    /// Provides the stall timeout.
    pub limits: Current,
    /// Limits concurrent backups.
    pub slots: Slots,
    /// The shutdown signal.
    pub shutdown: Shutdown,
}

/// What a backup includes besides the state directory's files and history.
pub(crate) struct Sources {
    pub(crate) keys: Keys,
    pub(crate) logs: Option<Arc<LogStore>>,
    pub(crate) postgres: Option<Postgres>,
}

/// The stream of a backup's messages.
pub type Outbox = mpsc::Receiver<Result<v1::BackupResponse, Status>>;

impl Backups {
    /// Acquires a permit for a backup, or fails if too many are running.
    pub fn enter(&self) -> Result<Slot, Status> {
        let text = || {
            Status::resource_exhausted(format!("{AT_ONCE_MAX} backups are already running, try again later"))
        };
        self.slots.take(AT_ONCE_MAX).ok_or_else(text)
    }

    /// Starts a backup without logs.
    pub fn start(&self, keys: Keys, slot: Slot, now: WallTime) -> Outbox {
        self.start_with_logs(keys, None, slot, now)
    }

    /// Starts a backup of a state in SQLite.
    pub fn start_with_logs(
        &self,
        keys: Keys,
        logs: Option<Arc<LogStore>>,
        slot: Slot,
        now: WallTime,
    ) -> Outbox {
        self.start_from(Sources { keys, logs, postgres: None }, slot, now)
    }

    /// Starts a backup.
    pub(crate) fn start_from(&self, sources: Sources, slot: Slot, now: WallTime) -> Outbox {
        let (queue, outbox) = mpsc::channel(PARTS_MAX);
        let stall = millis(self.limits.borrow().call.watch_stall_ms);
        let sending = BackupSender { queue, stall, files: 0, bytes: 0, unread: Vec::new() };
        let backups = self.clone();
        let shutdown = self.shutdown.clone();
        self.shutdown.spawn("backup", async move {
            let _slot = slot;
            tokio::select! { () = backups.run(sources, now, sending) => {}, () = shutdown.asked() => {} }
        });
        outbox
    }

    async fn run(&self, sources: Sources, now: WallTime, mut sending: BackupSender) {
        match self.send(sources, now, &mut sending).await {
            Ok(()) => {
                tracing::info!(
                    class = "success",
                    files = sending.files,
                    bytes = sending.bytes,
                    "backup sent"
                );
            }
            Err(BackupAbort::Reader(why)) => tracing::warn!(files = sending.files, why, "backup aborted"),
            Err(BackupAbort::Own(status)) => {
                tracing::error!(class = "failure", error = status.message(), "backup failed");
                // The client may have disconnected as well.
                sending.put(Err(status)).await.ok();
            }
        }
    }

    async fn send(
        &self,
        Sources { keys, logs, postgres }: Sources,
        now: WallTime,
        sending: &mut BackupSender,
    ) -> Result<(), BackupAbort> {
        let state = files_with(&self.paths, postgres.as_ref(), keys).await?;
        let store = self.store.clone();
        let mut items = items(state, blocking(move || store.snapshot()).await?);
        match blocking(move || logs.map_or(Ok(Vec::new()), |logs| logs.backup())).await? {
            Ok(files) => {
                items.extend(files.into_iter().map(|file| Item::Logs(format!("{LOGS}/{}", file.name), file)))
            }
            Err(error) => sending.note_unread(LOGS, &error),
        }

        sending
            .part(Part::Begin(v1::BackupBegin {
                aggregator: self.name.to_string(),
                version: env!("CARGO_PKG_VERSION").to_owned(),
                created: Some(timestamp(now)),
                has_keys: keys == Keys::With,
                files: items.len() as u64,
                bytes: items.iter().map(Item::bytes).sum(),
            }))
            .await?;

        for item in items {
            sending.file(item).await?;
        }

        let files = sending.files;
        let bytes = sending.bytes;
        let unread = std::mem::take(&mut sending.unread);
        sending.part(Part::End(v1::BackupEnd { files, bytes, unread })).await
    }
}

/// Why a backup did not complete.
enum BackupAbort {
    /// The aggregator failed.
    Own(Status),
    /// The client disconnected or stalled.
    Reader(&'static str),
}

impl BackupAbort {
    fn own(error: &dyn std::error::Error) -> BackupAbort {
        BackupAbort::Own(status::of(Kind::Internal, error))
    }

    fn file(name: &str, error: &io::Error) -> BackupAbort {
        BackupAbort::Own(Status::data_loss(format!("failed to read `{name}`: {}", chain(error))))
    }
}

impl From<BackupError> for BackupAbort {
    fn from(error: BackupError) -> BackupAbort {
        let kind = if matches!(error, BackupError::Changing) { Kind::Unavailable } else { Kind::Internal };
        BackupAbort::Own(status::of(kind, &error))
    }
}

/// A file to send.
enum Item {
    State(StateFile),
    History(String, SnapshotFile),
    Logs(String, BackupFile),
}

fn items(state: Vec<StateFile>, snapshot: Snapshot) -> Vec<Item> {
    let history =
        snapshot.files.into_iter().map(|file| Item::History(format!("{HISTORY}/{}", file.name), file));
    state.into_iter().map(Item::State).chain(history).collect()
}

impl Item {
    fn name(&self) -> &str {
        match self {
            Item::State(file) => &file.name,
            Item::History(name, _) | Item::Logs(name, _) => name,
        }
    }

    fn bytes(&self) -> u64 {
        match self {
            Item::State(StateFile { content: Content::Whole(content), .. }) => content.len() as u64,
            Item::State(StateFile { content: Content::Copy(_, bytes), .. }) => *bytes,
            Item::History(_, file) => file.bytes,
            Item::Logs(_, file) => file.bytes,
        }
    }

    /// Prepares the file for reading. Returns false if it no longer exists.
    fn begin(&mut self) -> io::Result<bool> {
        match self {
            Item::State(_) | Item::Logs(..) => Ok(true),
            Item::History(_, file) => file.begin(),
        }
    }

    /// The length of the part at offset `at`.
    fn part_bytes(&self, at: u64) -> usize {
        let left = self.bytes().saturating_sub(at);
        PART_BYTES.min(usize::try_from(left).unwrap_or(PART_BYTES))
    }

    /// The placeholder for an unreadable part at offset `at`.
    fn zeros(&self, at: u64) -> Bytes {
        vec![0_u8; self.part_bytes(at)].into()
    }

    /// The part at `at`. Blocks.
    fn read(&self, at: u64) -> io::Result<Bytes> {
        let bytes = self.part_bytes(at);
        match self {
            Item::State(StateFile { content: Content::Whole(content), .. }) => {
                let part = usize::try_from(at).ok().and_then(|at| content.get(at..)?.get(..bytes));
                Ok(Bytes::copy_from_slice(part.unwrap_or_default()))
            }
            Item::State(StateFile { content: Content::Copy(file, _), .. }) => {
                let mut part = vec![0; bytes];
                file.read_exact_at(&mut part, at)?;
                Ok(part.into())
            }
            Item::History(_, file) => Ok(file.read(at, bytes)?.into()),
            Item::Logs(_, file) => Ok(file.read(at, bytes)?.into()),
        }
    }
}

/// The sending side of a backup stream.
struct BackupSender {
    queue: mpsc::Sender<Result<v1::BackupResponse, Status>>,
    /// How long a send may block.
    stall: Duration,
    files: u64,
    bytes: u64,
    /// Files that were partly or wholly unreadable.
    unread: Vec<String>,
}

impl BackupSender {
    async fn file(&mut self, mut item: Item) -> Result<(), BackupAbort> {
        let (begun, mut item) = blocking(move || (item.begin(), item)).await?;
        if !begun.or_else(|error| self.miss(&item, &error).map(|()| false))? {
            return Ok(());
        }

        let name = item.name().to_owned();
        let bytes = item.bytes();
        self.part(Part::File(v1::BackupFile { name, bytes })).await?;

        let mut at = 0;
        while at < bytes {
            let part;
            (part, item) = blocking(move || (item.read(at), item)).await?;
            let part = part.or_else(|error| self.miss(&item, &error).map(|()| item.zeros(at)))?;
            at += part.len() as u64;
            self.part(Part::Data(part)).await?;
        }

        self.files += 1;
        self.bytes += bytes;
        Ok(())
    }

    /// Handles a read error, which aborts the backup unless the file is part of history or logs.
    fn miss(&mut self, item: &Item, error: &io::Error) -> Result<(), BackupAbort> {
        if matches!(item, Item::State(_)) {
            return Err(BackupAbort::file(item.name(), error));
        }
        self.note_unread(item.name(), error);
        Ok(())
    }

    fn note_unread(&mut self, file: &str, error: &io::Error) {
        if self.unread.last().is_none_or(|last| last != file) {
            tracing::error!(class = "failure", file, %error, "failed to read a file for the backup");
            self.unread.push(file.to_owned());
        }
    }

    async fn part(&self, part: Part) -> Result<(), BackupAbort> {
        self.put(Ok(v1::BackupResponse { part: Some(part) })).await
    }

    async fn put(&self, message: Result<v1::BackupResponse, Status>) -> Result<(), BackupAbort> {
        match tokio::time::timeout(self.stall, self.queue.send(message)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(BackupAbort::Reader("the client disconnected")),
            Err(_) => Err(BackupAbort::Reader("the client stopped reading")),
        }
    }
}

/// Runs disk I/O off the async runtime.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, BackupAbort> {
    spawn_blocking(work).await.map_err(|error| BackupAbort::own(&error))
}

#[cfg(test)]
mod tests;
