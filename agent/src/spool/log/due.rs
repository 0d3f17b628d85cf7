//! Selects what to backfill next.

use super::{Log, check_io};
use crate::spool::segment::{self, Entry, Open};
use quorate_common::compress::pack;
use quorate_common::model::backfill::{self, Backfill, Loss, LossCause};
use quorate_common::model::session::Epoch;

impl Log {
    /// The next backfill message: for the oldest epoch, its losses and then its oldest segment. The same message is
    /// returned until it is acknowledged.
    pub fn due(&mut self) -> Option<Backfill> {
        self.declare_unwritten();
        if let Some(loss) = self.missing() {
            check_io("record a loss", &self.directory, self.losses.add(loss));
        }
        if !self.closed.iter().any(|entry| self.is_due(entry)) && self.is_due_open() {
            self.close();
        }

        loop {
            let entry = self.closed.iter().find(|entry| self.is_due(entry)).cloned();
            let is_first = |loss: &Loss| entry.as_ref().is_none_or(|entry| loss.epoch <= entry.epoch);
            if let Some(loss) = self.due_loss().filter(is_first) {
                return Some(Backfill::Loss(loss));
            }

            let Some(entry) = entry else { return self.query(self.stale_epoch()?) };
            if self.hold_back.is_unknown(entry.epoch) {
                return self.query(entry.epoch);
            }

            if let Some(piece) = self.read(&entry) {
                self.handed = Some(entry);
                return Some(Backfill::Piece(piece));
            }

            self.closed.retain(|other| *other != entry);
            self.remove(&entry);
        }
    }

    /// Whether any data needs backfill.
    pub fn has_due(&self) -> bool {
        self.due_loss().is_some()
            || self.has_lost()
            || self.closed.iter().any(|entry| self.is_due(entry))
            || self.is_due_open()
            || self.missing().is_some()
            || self.stale_epoch().is_some()
    }

    /// The first loss of the oldest epoch that the aggregator does not know.
    fn due_loss(&self) -> Option<Loss> {
        let due =
            self.losses.all().iter().filter(|loss| !self.hold_back.covers(loss.epoch, loss.first, loss.last));
        due.min_by_key(|loss| (loss.epoch, loss.first)).copied()
    }

    /// An earlier epoch whose held-back data the leader may have replicated by now.
    fn stale_epoch(&self) -> Option<Epoch> {
        self.kept()
            .map(|held| held.epoch)
            .find(|epoch| *epoch != self.run.epoch && self.hold_back.is_stale(*epoch))
    }

    /// A piece without frames, whose response reports on an epoch.
    fn query(&mut self, epoch: Epoch) -> Option<Backfill> {
        self.handed = None;
        Some(Backfill::Piece(backfill::Piece {
            epoch,
            boot_id: self.run.boot_id,
            packed: pack(&[]).ok()?.into(),
        }))
    }

    /// Frames that the leader waits for and the spool has deleted, because a former leader acknowledged them after the
    /// Hello had listed them. The hole would stop the leader's checkpoints.
    fn missing(&self) -> Option<Loss> {
        let epoch = self.run.epoch;
        let first = self.known.durable.saturating_add(1);
        if self.hold_back.term() == 0 || first > self.age.old {
            return None;
        }
        let kept = self.kept().filter(|held| held.epoch == epoch && held.last >= first);
        let last = kept.map(|held| held.first.saturating_sub(1)).fold(self.age.old, u64::min);
        (first <= last).then_some(Loss { epoch, first, last, collected_total: 0, cause: LossCause::Overflow })
    }

    /// Whether any ticks were neither written to disk nor delivered by a session.
    fn has_lost(&self) -> bool {
        let old = self.age.old;
        let is_lost = |loss: &Loss| loss.first <= old && !self.known.covers(loss.first, loss.last.min(old));
        self.unwritten.front().is_some_and(is_lost)
    }

    fn declare_unwritten(&mut self) {
        let old = self.age.old;
        while self.has_lost() {
            let Some(mut loss) = self.unwritten.pop_front() else { return };
            if loss.last > old {
                // A session may still deliver the newer ones.
                self.unwritten.push_front(Loss { first: old + 1, ..loss });
                loss.last = old;
                loss.collected_total = 0;
            }
            check_io("record a loss", &self.directory, self.losses.add(loss));
        }
    }

    fn is_due_open(&self) -> bool {
        self.open.as_ref().and_then(Open::entry).is_some_and(|entry| self.is_due(&entry))
    }

    /// Whether a segment has unacknowledged frames that no session will deliver.
    fn is_due(&self, entry: &Entry) -> bool {
        let last = entry.last.min(self.age.old);
        match entry.epoch == self.run.epoch {
            true => entry.first <= last && !self.known.covers(entry.first, last),
            false => !self.hold_back.covers(entry.epoch, entry.first, entry.last),
        }
    }

    /// Reads a segment for sending; `None` if none of it is readable. Unreadable frames are recorded as lost.
    fn read(&mut self, entry: &Entry) -> Option<backfill::Piece> {
        let read = match segment::read(&*self.disk, &entry.path) {
            Ok((read, _)) => read,
            Err(error) => {
                tracing::warn!(class = "failure", path = %entry.path.display(), %error, "failed to read a spool segment");
                segment::Read::default()
            }
        };
        let good = read.last.unwrap_or(entry.first - 1);
        if good < entry.last {
            tracing::warn!(class = "failure", path = %entry.path.display(), "spool segment is corrupt");
            self.damaged(entry, good + 1);
        }

        read.last?;
        read.pack(entry.epoch)
            .inspect_err(
                |error| tracing::warn!(class = "failure", %error, "failed to compress a spool segment"),
            )
            .ok()
    }
}
