//! Ledgers: which frames are durable, for every epoch of every node.

use crate::checkpoint::Checkpoint;
use crate::wal::buffer::LedgerUpdate;
use crate::wal::last_frames::LastFrames;
use crate::wal::record::Record;
use crate::{Boot, ENDED_MAX, Lost, Origin};
use quorate_common::ledger::{Admission, Ledger, Piece, Totals};
use quorate_common::model::node::NodeId;
use quorate_common::model::session::{Epoch, SeqRange};
use quorate_common::sample_counts::{Cause, Tally};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Boots remembered per host.
const BOOTS_MAX: usize = 16;

/// Unreadable ranges remembered per epoch.
const UNREADABLE_MAX: usize = 64;

/// Ledgers by node and epoch, and the clock offsets of each node's boots.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Ledgers {
    ledgers: BTreeMap<(NodeId, Epoch), Ledger>,
    boots: BTreeMap<NodeId, Vec<Boot>>,
    pub(crate) last_frames: LastFrames,
    /// Durable frames that became unreadable. If the agent cannot resend them, the loss is the aggregator's.
    unreadable: BTreeMap<(NodeId, Epoch), Vec<SeqRange>>,
}

/// The replayed records of one epoch.
#[derive(Debug, Default)]
pub(crate) struct ReplayedEpoch {
    /// Pieces from the ledgers at the start of each file.
    arrived: Vec<Piece>,
    /// Individual frames. These are the bulk of the data, so entries are compact.
    frames: Vec<StoredFrame>,
    lost: Vec<(SeqRange, Cause, u64)>,
}

/// A stored frame.
#[derive(Clone, Copy, Debug)]
struct StoredFrame {
    seq: u64,
    totals: Totals,
    admitted: u64,
}

enum Step {
    Arrived(Piece),
    Lost(SeqRange, Cause, u64),
}

impl ReplayedEpoch {
    /// Adds a piece of a ledger.
    pub(crate) fn piece(&mut self, piece: Piece) {
        match (piece.totals, piece.below.or(piece.above)) {
            (None, cause) => self.lost.push((piece.range, cause.unwrap_or(Cause::Node), 0)),
            (Some(_), _) => self.arrived.push(piece),
        }
    }

    /// Adds a frame.
    pub(crate) fn frame(&mut self, seq: u64, origin: &Origin) {
        let Origin { totals, admitted, .. } = *origin;
        self.frames.push(StoredFrame { seq, totals, admitted });
    }

    /// Adds a range declared lost. Frames in it that did arrive are unaffected.
    pub(crate) fn lost(&mut self, lost: &Lost) {
        self.lost.push((lost.range, lost.cause, lost.collected_total));
    }

    /// Merges records from other files.
    pub(crate) fn join(&mut self, other: ReplayedEpoch) {
        self.arrived.extend(other.arrived);
        self.frames.extend(other.frames);
        self.lost.extend(other.lost);
    }

    /// Sorts the received ranges and removes overlaps. A range within a wider piece is redundant.
    fn settle(&mut self) {
        self.arrived.sort_by_key(|piece| (piece.range.first, Reverse(piece.range.last)));
        let mut top = 0;
        self.arrived.retain(|piece| {
            let is_new = piece.range.first > top;
            top = top.max(piece.range.last);
            is_new
        });

        self.frames.sort_by_key(|frame| frame.seq);
        let mut wide = self.arrived.iter().map(|piece| piece.range).peekable();
        let mut own: Vec<Piece> = Vec::new();
        for frame in self.frames.drain(..) {
            while wide.next_if(|range| range.last < frame.seq).is_some() {}
            if wide.peek().is_none_or(|range| range.first > frame.seq) {
                frame.follow(&mut own);
            }
        }

        self.arrived.extend(own);
        self.arrived.sort_by_key(|piece| piece.range.first);
    }

    /// All ledger updates, in ascending sequence order.
    fn steps(mut self) -> Vec<Step> {
        self.settle();
        let mut steps = Vec::new();
        for (range, cause, total) in self.lost {
            let mut next = range.first;
            let from = self.arrived.partition_point(|piece| piece.range.last < next);
            for piece in self.arrived.iter().skip(from).take_while(|piece| piece.range.first <= range.last) {
                let gap = SeqRange { first: next, last: piece.range.first - 1 };
                steps.push((next, Step::Lost(gap, cause, 0)));
                next = piece.range.last.saturating_add(1);
            }
            steps.push((next, Step::Lost(SeqRange { first: next, last: range.last }, cause, total)));
        }

        steps.extend(self.arrived.into_iter().map(|piece| (piece.range.first, Step::Arrived(piece))));
        steps.sort_by_key(|(first, step)| (*first, matches!(step, Step::Arrived(_))));
        steps.into_iter().map(|(_, step)| step).collect()
    }
}

impl StoredFrame {
    /// Extends the last piece if this frame is contiguous with it, or starts a new one.
    fn follow(self, pieces: &mut Vec<Piece>) {
        let StoredFrame { seq, totals, admitted } = self;
        let tally = Tally::of_frame(totals.after.wrapping_sub(totals.before), admitted);
        match pieces.last_mut() {
            Some(Piece { range, .. }) if range.last == seq => {}
            Some(Piece { range, totals: Some(all), tally: sum, .. })
                if range.last.checked_add(1) == Some(seq) && all.after == totals.before =>
            {
                range.last = seq;
                all.after = totals.after;
                sum.add(&tally);
            }
            _ => pieces.push(Piece::arrived(SeqRange { first: seq, last: seq }, totals, tally)),
        }
    }
}

impl Ledgers {
    /// One ledger.
    pub(crate) fn get(&self, node: NodeId, epoch: Epoch) -> Option<&Ledger> {
        self.ledgers.get(&(node, epoch))
    }

    /// A copy of all ledgers and boots.
    pub(crate) fn export(&self) -> Checkpoint {
        let mut all = Checkpoint::new();
        for ((node, epoch), ledger) in &self.ledgers {
            all.entry(*node).or_default().ledgers.insert(*epoch, ledger.clone());
        }
        for (node, boots) in &self.boots {
            all.entry(*node).or_default().boots.clone_from(boots);
        }
        for (node, boot) in self.last_frames.records() {
            all.entry(node).or_default().boots.push(boot);
        }
        all
    }

    /// A copy of one node's ledgers.
    pub(crate) fn only(&self, node: NodeId) -> Ledgers {
        let ledgers = self.of(node).map(|(epoch, ledger)| ((node, epoch), ledger.clone())).collect();
        Ledgers { ledgers, ..Ledgers::default() }
    }

    /// A node's unreadable frames that have been neither resent nor declared lost.
    pub(crate) fn unreadable(&self, node: NodeId) -> Vec<(Epoch, SeqRange)> {
        let all = self
            .unreadable
            .range(epochs(node))
            .flat_map(|((_, epoch), list)| list.iter().map(|one| (*epoch, *one)));
        let is_open = |(epoch, range): &(Epoch, SeqRange)| {
            let ledger = self.get(node, *epoch);
            ledger.is_none_or(|ledger| ledger.admit(range.first, range.last) != Admission::Known)
        };
        all.filter(is_open).collect()
    }

    /// Records that durable frames are unreadable.
    pub(crate) fn mark_unreadable(&mut self, node: NodeId, epoch: Epoch, range: SeqRange) {
        let list = self.unreadable.entry((node, epoch)).or_default();
        list.push(range);
        list.sort_by_key(|range| range.first);
        list.dedup_by(|next, before| {
            let touches = next.first <= before.last.saturating_add(1);
            before.last = if touches { before.last.max(next.last) } else { before.last };
            touches
        });
        list.truncate(UNREADABLE_MAX);
    }

    /// The boots of a node's host.
    pub(crate) fn boots(&self, node: NodeId) -> &[Boot] {
        self.boots.get(&node).map_or(&[], Vec::as_slice)
    }

    /// Records a boot. The newest measurement wins, and the oldest boots are evicted.
    fn boot(&mut self, node: NodeId, boot: Boot) {
        let Some(boot) = self.last_frames.absorb(node, boot) else { return };
        let boots = self.boots.entry(node).or_default();
        match boots.iter_mut().find(|known| known.id == boot.id) {
            Some(known) if known.at <= boot.at => *known = boot,
            Some(_) => {}
            None => boots.push(boot),
        }
        boots.sort_by_key(|boot| boot.at);
        let over = boots.len().saturating_sub(BOOTS_MAX);
        boots.drain(..over);
    }

    /// All epochs of a node.
    pub(crate) fn of(&self, node: NodeId) -> impl Iterator<Item = (Epoch, &Ledger)> {
        self.ledgers.range(epochs(node)).map(|((_, epoch), ledger)| (*epoch, ledger))
    }

    /// Applies a durable update. One that contradicts the ledger is ignored, and so is never acknowledged.
    pub(crate) fn learn(&mut self, learned: LedgerUpdate) {
        match learned {
            LedgerUpdate::Frame(node, seq, origin) => {
                let ledger = self.ledgers.entry((node, origin.epoch)).or_default();
                ledger.insert(seq, seq, origin.totals, origin.tally()).ok();
            }
            LedgerUpdate::Closed(node, lost) => {
                let ledger = self.ledgers.entry((node, lost.epoch)).or_default();
                ledger.lose(lost.range, lost.cause, lost.collected_total).ok();
            }
            LedgerUpdate::Boot(node, boot) => self.boot(node, boot),
            LedgerUpdate::Ended(node, epoch) => self.end(node, epoch),
            LedgerUpdate::Forgotten(node) => {
                self.ledgers.retain(|(of, _), _| *of != node);
                self.unreadable.retain(|(of, _), _| *of != node);
                self.boots.remove(&node);
                self.last_frames.forget(node);
            }
        }
    }

    /// Sets one ledger.
    pub(crate) fn replace(&mut self, node: NodeId, epoch: Epoch, ledger: Ledger) {
        let is_closed = ledger.is_closed();
        self.ledgers.insert((node, epoch), ledger);
        if is_closed {
            self.end(node, epoch);
        }
    }

    /// Removes one ledger.
    pub(crate) fn remove(&mut self, node: NodeId, epoch: Epoch) {
        self.ledgers.remove(&(node, epoch));
    }

    /// Closes the ledger instead of removing it: older files may mention the epoch for hours, and would revive it.
    fn end(&mut self, node: NodeId, epoch: Epoch) {
        self.unreadable.remove(&(node, epoch));
        self.ledgers.entry((node, epoch)).or_default().close(Cause::Node);
        let closed = self.of(node).filter(|(_, ledger)| ledger.is_closed()).map(|(epoch, _)| epoch);
        let mut closed: Vec<Epoch> = closed.collect();
        closed.truncate(closed.len().saturating_sub(ENDED_MAX));
        for epoch in closed {
            drop(self.ledgers.remove(&(node, epoch)));
        }
    }

    /// Rebuilds a ledger from replayed records, in any order and with duplicates.
    pub(crate) fn restore(&mut self, node: NodeId, epoch: Epoch, found: ReplayedEpoch) {
        let ledger = self.ledgers.entry((node, epoch)).or_default();
        // In ascending order, the number of holes never exceeds the final number.
        for step in found.steps() {
            match step {
                Step::Arrived(piece) => ledger.restore(piece).ok(),
                Step::Lost(range, cause, total) => ledger.lose(range, cause, total).ok(),
            };
        }
    }

    /// Calls `take` with each record of a checkpoint.
    pub(crate) fn records<E>(&self, mut take: impl FnMut(&Record<'_>) -> Result<(), E>) -> Result<(), E> {
        self.ledgers.iter().try_for_each(|(&(node, epoch), ledger)| {
            take(&Record::Ledger { node, epoch, pieces: ledger.pieces().to_vec() })
        })?;
        for (&(node, epoch), list) in &self.unreadable {
            list.iter().try_for_each(|range| take(&Record::Unreadable { node, epoch, range: *range }))?;
        }
        let boots = self.boots.iter().flat_map(|(node, boots)| boots.iter().map(|boot| (*node, *boot)));
        boots
            .chain(self.last_frames.records())
            .try_for_each(|(node, boot)| take(&Record::Boot { node, boot }))
    }
}

/// The key range of a node's epochs.
fn epochs(node: NodeId) -> RangeInclusive<(NodeId, Epoch)> {
    (node, Epoch::default())..=(node, Epoch { order: u64::MAX, nonce: u64::MAX })
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(1);
    const EPOCH: Epoch = Epoch { order: 1, nonce: 2 };

    fn origin(seq: u64) -> Origin {
        let totals = Totals { before: (seq - 1) * 10, after: seq * 10 };
        Origin { epoch: EPOCH, totals, admitted: 9 }
    }

    #[test]
    fn restores_epoch_from_files_of_all_classes() {
        let mut expect = Ledgers::default();
        for seq in 1..=400 {
            expect.learn(LedgerUpdate::Frame(NODE, seq, origin(seq)));
        }
        // Every third frame is in another file, which alone would need far more than 64 ranges.
        let (third, others): (Vec<u64>, Vec<u64>) = (1..=400).partition(|seq| seq % 3 == 0);
        let head = SeqRange { first: 1, last: 50 };
        let head = Piece::arrived(head, Totals { before: 0, after: 500 }, Tally::of_frame(500, 450));
        // The lost range includes some frames that arrived.
        let lost = Lost {
            epoch: EPOCH,
            range: SeqRange { first: 390, last: 450 },
            cause: Cause::Damaged,
            collected_total: 4600,
        };
        expect.learn(LedgerUpdate::Closed(NODE, lost));
        let mut found = ReplayedEpoch::default();
        found.lost(&lost);
        third.into_iter().chain(others).for_each(|seq| found.frame(seq, &origin(seq)));
        [head, head].into_iter().for_each(|piece| found.piece(piece));
        let mut restored = Ledgers::default();
        restored.restore(NODE, EPOCH, found);
        assert_eq!(restored, expect);
        let ledger = restored.get(NODE, EPOCH).unwrap();
        assert_eq!((ledger.watermark(), ledger.tally().stored, ledger.tally().all()), (450, 3600, 4600));
    }

    #[test]
    fn remembers_unreadable_ranges_until_resolved() {
        let range = |first, last| SeqRange { first, last };
        let mut ledgers = Ledgers::default();
        for (first, last) in [(8, 9), (3, 4), (5, 6), (20, 30)] {
            ledgers.mark_unreadable(NODE, EPOCH, range(first, last));
        }
        assert_eq!(
            ledgers.unreadable(NODE),
            [(3, 6), (8, 9), (20, 30)].map(|(first, last)| (EPOCH, range(first, last)))
        );
        let lost = Lost { epoch: EPOCH, range: range(1, 10), cause: Cause::Damaged, collected_total: 0 };
        ledgers.learn(LedgerUpdate::Closed(NODE, lost));
        assert_eq!(ledgers.unreadable(NODE), [(EPOCH, range(20, 30))]);
        assert_eq!(ledgers.unreadable(NodeId(2)), []);
        ledgers.learn(LedgerUpdate::Ended(NODE, EPOCH));
        assert_eq!(ledgers.unreadable(NODE), []);
    }

    #[test]
    fn drops_removed_nodes_and_old_epochs() {
        let mut ledgers = Ledgers::default();
        let next = Epoch { order: 2, nonce: 0 };
        for (node, epoch) in [(NODE, EPOCH), (NODE, next), (NodeId(2), EPOCH)] {
            ledgers.learn(LedgerUpdate::Frame(node, 1, Origin { epoch, ..origin(1) }));
        }
        assert_eq!(ledgers.of(NODE).map(|(epoch, _)| epoch).collect::<Vec<_>>(), [EPOCH, next]);
        ledgers.learn(LedgerUpdate::Ended(NODE, EPOCH));
        assert!(
            ledgers.get(NODE, EPOCH).unwrap().is_closed() && !ledgers.get(NODE, next).unwrap().is_closed()
        );
        for order in 3..100 {
            ledgers.learn(LedgerUpdate::Ended(NODE, Epoch { order, nonce: 0 }));
        }
        assert_eq!((ledgers.of(NODE).count(), ledgers.get(NODE, EPOCH)), (ENDED_MAX + 1, None));
        ledgers.learn(LedgerUpdate::Forgotten(NODE));
        assert_eq!((ledgers.of(NODE).count(), ledgers.of(NodeId(2)).count()), (0, 1));
    }
}
