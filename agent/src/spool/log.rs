//! The on-disk log of ticks. It reads no clock.
//!
//! ```text
//!               full, or due                       acknowledged
//!   open segment ─────────────→ closed segments ──────────────────────→ (deleted)
//!                                     └── no space: oldest first ─────→ loss
//! ```
//!
//! Every tick is written immediately. Ticks that the live session delivers in time are never read again. The rest are
//! backfilled oldest first and deleted once acknowledged. A segment that must be deleted earlier is first recorded
//! durably as a loss. With a standby, acknowledged segments and losses stay until they are replicated, see
//! [`super::hold_back`]. The log never fails as a whole: a failed write is a loss too.

mod due;

use super::age::Age;
use super::hold_back::{Checkpoint, HoldBack};
use super::loss::Losses;
use super::manifest::Manifest;
use super::segment::{self, Entry, Open, PieceError, Run};
use crate::encode::{Catalogue, PackedCatalogue, Tick};
use quorate_common::disk::Disk;
use quorate_common::error::chain;
use quorate_common::model::backfill::{Known, Loss, LossCause};
use quorate_common::model::session::{Epoch, Held};
use quorate_common::model::time::BootTime;
use quorate_common::rng::Rng;
use std::collections::{HashSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Pause in writing after a disk error.
const REST: Duration = Duration::from_secs(5);
/// Maximum ranges listed in a Hello. The aggregator accepts 256, and the session adds its own.
const HELD_MAX: usize = 250;

/// The agent's disk spool.
pub struct Log {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    rng: Box<dyn Rng + Sync>,
    bytes_max: u64,
    run: Run,
    /// The series registered before the next tick.
    base: PackedCatalogue,
    /// Oldest first.
    closed: VecDeque<Entry>,
    open: Option<Open>,
    losses: Losses,
    /// Frames of this process that are not on disk.
    unwritten: VecDeque<Loss>,
    /// Acknowledged frames of the current epoch.
    known: Known,
    hold_back: HoldBack,
    /// Tracks overdue ticks.
    age: Age,
    next_seq: u64,
    /// End of the pause after a disk error.
    rest_until: BootTime,
    /// The segment last returned for backfill.
    handed: Option<Entry>,
    /// Ranges of earlier epochs whose deleted files may reappear after a power cut.
    gone: Vec<Held>,
    manifest: Option<Manifest>,
    /// The segments whose sync has failed. It is unknown which of their frames are durable.
    sync_failures: HashSet<PathBuf>,
}

impl Log {
    /// Opens the log and loads the segments of earlier runs.
    ///
    /// # Errors
    /// The directory cannot be listed, or the loss file cannot be read.
    pub fn open(
        disk: Arc<dyn Disk>,
        directory: &Path,
        bytes_max: u64,
        me: (Epoch, [u8; 16]),
        rng: Box<dyn Rng + Sync>,
    ) -> io::Result<Log> {
        let losses = Losses::open(disk.clone(), directory)?;
        let mut log = Log {
            disk,
            directory: directory.to_owned(),
            rng,
            bytes_max,
            run: Run { epoch: me.0, boot_id: me.1 },
            base: PackedCatalogue::default(),
            closed: VecDeque::new(),
            open: None,
            losses,
            unwritten: VecDeque::new(),
            known: Known { epoch: me.0, ..Known::default() },
            hold_back: HoldBack::default(),
            age: Age::default(),
            next_seq: 1,
            rest_until: BootTime(0),
            handed: None,
            gone: Vec::new(),
            manifest: None,
            sync_failures: HashSet::new(),
        };

        log.look()?;
        Ok(log)
    }

    /// Starts keeping a manifest. Returns `false` if durable frames have vanished, which it records as lost.
    pub(crate) fn verify(&mut self) -> bool {
        let mut manifest = Manifest::open(self.disk.clone(), &self.directory, self.run.epoch.order);
        let readable = self.closed.iter().filter(|entry| entry.collected_total > 0);
        let held = readable.map(|&Entry { epoch, first, last, .. }| Held { epoch, first, last });
        let missing = manifest.missing(held.collect());
        for loss in &missing {
            tracing::error!(class = "failure", loss.first, loss.last, "spooled frames are missing");
            check_io("record a loss", &self.directory, self.losses.add(*loss));
        }
        manifest.renew(missing.is_empty());
        self.manifest = Some(manifest);
        missing.is_empty()
    }

    fn look(&mut self) -> io::Result<()> {
        // Names sort by epoch, then by first frame.
        for name in self.disk.list(&self.directory)? {
            let Some((epoch, first)) = segment::named(&name) else { continue };
            let path = self.directory.join(&name);
            match segment::read(&*self.disk, &path) {
                Ok((read, bytes)) => {
                    let last = read.seen.max(first);
                    let collected_total = read.collected_total;
                    // The writing process may have been killed before it synced.
                    let is_synced = false;
                    let entry = Entry { path, epoch, first, last, collected_total, bytes, is_synced };
                    self.closed.push_back(entry);
                }
                Err(error) => {
                    tracing::warn!(class = "failure", path = %path.display(), %error, "failed to read a spool segment");
                }
            }
        }
        Ok(())
    }

    /// Starts a new segment from the series in `base`, after ticks were skipped.
    pub fn rebase(&mut self, base: Catalogue) {
        self.rebase_packed(base.into());
    }

    pub(super) fn rebase_packed(&mut self, base: PackedCatalogue) {
        self.close();
        self.base = base;
    }

    /// Appends a tick. On return it has been written to the kernel or recorded as lost.
    pub fn push(&mut self, tick: &Tick) {
        if tick.seq > self.next_seq {
            self.miss(self.next_seq, tick.seq - 1, 0);
        }

        self.next_seq = tick.seq + 1;
        self.age.pass(tick.seq, tick.at.boot);

        if tick.at.boot < self.rest_until {
            self.miss(tick.seq, tick.seq, tick.collected_total);
        } else if let Err(error) = self.write(tick) {
            tracing::warn!(class = "failure", error = chain(&error), "failed to write a tick to the spool");
            self.rest_until = BootTime(tick.at.boot.0.saturating_add(REST.as_nanos() as u64));
            self.close();
            self.miss(tick.seq, tick.seq, tick.collected_total);
        }

        self.base.apply(&tick.changes);
        self.bound();
    }

    fn write(&mut self, tick: &Tick) -> Result<(), PieceError> {
        if self.open.as_ref().is_some_and(Open::is_full) {
            self.close();
        }
        let place = segment::Location { disk: self.disk.clone(), directory: &self.directory };
        let open = match &mut self.open {
            Some(open) => open,
            None => self.open.insert(Open::begin(place, self.run, &self.base, tick.seq, &mut *self.rng)?),
        };
        open.tick(tick)
    }

    fn miss(&mut self, first: u64, last: u64, collected_total: u64) {
        match self.unwritten.back_mut() {
            Some(before) if before.last + 1 == first => {
                before.last = last;
                before.collected_total = collected_total;
            }
            _ => {
                let epoch = self.run.epoch;
                let cause = LossCause::Unwritten;
                self.unwritten.push_back(Loss { epoch, first, last, collected_total, cause });
            }
        }
    }

    fn close(&mut self) {
        let Some(open) = self.open.take() else { return };
        match open.entry() {
            Some(entry) => self.closed.push_back(entry),
            // Its first tick was only partly written.
            None => drop(self.disk.remove(open.path())),
        }
    }

    /// Whether acknowledgements are overdue, in which case the log must be synced.
    pub fn is_late(&self) -> bool {
        !self.known.covers(self.age.late, self.age.late)
    }

    /// Whether unacknowledged frames are missing from the disk.
    pub(super) fn has_unwritten(&self) -> bool {
        !self.unwritten.is_empty()
    }

    /// Makes every pushed tick durable.
    pub fn sync(&mut self) {
        for entry in &mut self.closed {
            if std::mem::replace(&mut entry.is_synced, true) {
                continue;
            }
            if !check_io("sync", &entry.path, self.disk.sync(&entry.path)) {
                self.sync_failures.insert(entry.path.clone());
            }
        }

        match self.open.as_mut().map(Open::sync) {
            Some(Err(error)) => {
                tracing::warn!(class = "failure", error = chain(&error), "failed to sync the spool");
                self.sync_failures.extend(self.open.as_ref().and_then(Open::entry).map(|entry| entry.path));
                self.close();
            }
            // Syncing the file also synced the directory.
            Some(Ok(())) => self.gone.clear(),
            None => {}
        }

        if let Some(manifest) = &mut self.manifest {
            let segments = self.closed.iter().cloned().chain(self.open.as_ref().and_then(Open::entry));
            manifest.record(segments.filter(|entry| {
                let is_known = entry.epoch == self.known.epoch && self.known.covers(entry.first, entry.last);
                entry.collected_total > 0 && !is_known && !self.sync_failures.contains(&entry.path)
            }));
        }
    }

    fn bound(&mut self) {
        let open = self.open.as_ref().and_then(Open::entry).map_or(0, |open| open.bytes);
        let mut bytes = open + self.closed.iter().map(|entry| entry.bytes).sum::<u64>();
        while bytes > self.bytes_max
            && let Some(freed) = self.drop_one()
        {
            bytes -= freed;
        }
    }

    /// Records a segment as lost, then deletes it: the oldest that is only held back, or else the oldest. Returns its
    /// size, or `None` if that failed.
    fn drop_one(&mut self) -> Option<u64> {
        let is_held_back = |entry: &Entry| self.hold_back.covers(entry.epoch, entry.first, entry.last);
        let at = self.closed.iter().position(is_held_back).unwrap_or(0);
        let Entry { epoch, first, last, collected_total, .. } = *self.closed.get(at)?;
        let loss = Loss { epoch, first, last, collected_total, cause: LossCause::Overflow };
        if !check_io("record a loss", &self.directory, self.losses.add(loss)) {
            return None;
        }
        self.closed.remove(at).filter(|entry| self.remove(entry)).map(|entry| entry.bytes)
    }

    fn remove(&mut self, entry: &Entry) -> bool {
        self.sync_failures.remove(&entry.path);
        if let Some(manifest) = &mut self.manifest {
            manifest.release(entry);
        }
        check_io("remove", &entry.path, self.disk.remove(&entry.path))
    }

    /// Applies an acknowledgement from an aggregator without a lease.
    pub fn known(&mut self, known: Known) {
        self.acknowledged(known, Checkpoint::default());
    }

    /// Applies an acknowledgement from the session.
    pub fn acknowledged(&mut self, known: Known, checkpoint: Checkpoint) {
        self.hold_back.follow(checkpoint);
        self.backfilled(known, checkpoint);
    }

    /// Applies the response to a backfill message, unless it comes from another leader than the session's.
    pub fn backfilled(&mut self, known: Known, checkpoint: Checkpoint) {
        if checkpoint.term != self.hold_back.term() {
            return;
        }

        self.hold_back.record(&known);
        let released = checkpoint.released(&known);

        if let Some(entry) =
            self.handed.take_if(|entry| entry.epoch == known.epoch && known.refused.is_some())
        {
            self.give_up(&entry, known.refused.as_deref().unwrap_or_default());
        }

        let (gone, kept): (Vec<_>, Vec<_>) = std::mem::take(&mut self.closed)
            .into_iter()
            .partition(|entry| entry.epoch == known.epoch && released.covers(entry.first, entry.last));
        self.closed = kept.into();

        for entry in gone {
            self.remove(&entry);
            let Entry { epoch, first, last, .. } = entry;
            if epoch != self.run.epoch {
                self.gone.push(Held { epoch, first, last });
            }
        }

        self.gone = Held::joined(std::mem::take(&mut self.gone));

        // A Hello that listed them would make the next leader wait for frames that no checkpoint has.
        if checkpoint.term > 0 && checkpoint.replicated.is_none() && !self.gone.is_empty() {
            self.sync();
        }

        self.unwritten.retain(|loss| loss.epoch != known.epoch || !known.covers(loss.first, loss.last));
        check_io("clear reported losses", &self.directory, self.losses.settle(&released));

        if known.epoch == self.run.epoch {
            self.known = known;
        }
    }

    /// Discards a segment that the aggregator cannot read.
    fn give_up(&mut self, entry: &Entry, reason: &str) {
        tracing::warn!(class = "failure", path = %entry.path.display(), reason, "aggregator rejected a spool segment");
        self.damaged(entry, entry.first);
    }

    /// Records a segment as damaged from `first` on, and deletes it.
    fn damaged(&mut self, entry: &Entry, first: u64) {
        let Entry { epoch, last, collected_total, .. } = *entry;
        let loss = Loss { epoch, first, last, collected_total, cause: LossCause::Damaged };
        check_io("record a loss", &self.directory, self.losses.add(loss));
    }

    /// The ranges for a Hello: frames that are held, may reappear after a power cut, or are unreported losses.
    ///
    /// The aggregator closes any known epoch that is not listed, without counting its samples. So if there are too
    /// many, the middle ones are omitted: it may know the oldest, which are sent first, and the newest, which had
    /// sessions of their own. Backfill introduces the others later.
    pub fn held(&self) -> Vec<Held> {
        let held = Held::joined(self.kept().chain(self.gone.iter().copied()).collect());
        if held.len() <= HELD_MAX {
            return held;
        }

        let mut held = Held::joined(self.kept().collect());

        // One range per epoch, ignoring holes.
        held.dedup_by(|next, before| {
            let same = next.epoch == before.epoch;
            before.last = if same { next.last } else { before.last };
            same
        });

        if let Some(excess) = held.len().checked_sub(HELD_MAX) {
            held.drain(HELD_MAX / 2..HELD_MAX / 2 + excess);
        }
        held
    }

    /// Ranges that remain to be sent or reported as lost.
    fn kept(&self) -> impl Iterator<Item = Held> {
        let pieces = self.closed.iter().cloned().chain(self.open.as_ref().and_then(Open::entry));
        let pieces = pieces.map(|entry| (entry.epoch, entry.first, entry.last));
        let losses =
            self.losses.all().iter().chain(&self.unwritten).map(|loss| (loss.epoch, loss.first, loss.last));
        pieces.chain(losses).map(|(epoch, first, last)| Held { epoch, first, last })
    }

    /// The number of segments on disk and their total size.
    pub fn size(&self) -> (usize, u64) {
        let open = self.open.as_ref().and_then(Open::entry);
        let all = self.closed.iter().chain(open.as_ref());
        all.fold((0, 0), |(count, bytes), entry| (count + 1, bytes + entry.bytes))
    }
}

/// Logs a failed disk operation. Returns whether it succeeded.
fn check_io(what: &'static str, path: &Path, done: io::Result<()>) -> bool {
    let Err(error) = &done else { return true };
    tracing::warn!(class = "failure", path = %path.display(), %error, "spool disk error: failed to {what}");
    false
}

#[cfg(test)]
mod tests;
