//! Keeps each node's last live frames, from which an agent can tell that its host was restored from a snapshot.
//!
//! They are stored as boot records, because an older standby rejects a checkpoint with any new kind of record.

use crate::Boot;
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use std::collections::BTreeMap;

/// Bytes 8 and 9 of the ID, between the nonce and the frame number. A kernel's boot ID has the UUID variant there.
const TAG: u16 = 0x7166;
const SEQ_MASK: u64 = (1 << 48) - 1;

/// A live frame, and when it was sampled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReceivedFrame {
    /// The nonce of its epoch.
    pub epoch_nonce: u64,
    /// Its number.
    pub seq: u64,
    /// Microseconds since the host's boot.
    pub boot_us: u64,
}

impl ReceivedFrame {
    /// Frames kept of an epoch. One repeated frame may be sampled in the same microsecond by chance.
    pub const KEPT: usize = 4;

    /// A frame that was sampled `boot_us` after its host's boot.
    pub fn new(epoch_nonce: u64, seq: u64, boot_us: u64) -> ReceivedFrame {
        ReceivedFrame { epoch_nonce, seq, boot_us }
    }

    /// `None` if the number does not fit.
    pub(crate) fn encode(self, at: WallTime) -> Option<Boot> {
        let id = (u128::from(self.epoch_nonce) << 64) | (u128::from(TAG) << 48) | u128::from(self.seq);
        // An older standby evicts the oldest boots. The sign bit puts these before every real one, in order.
        let at = WallTime(at.0 | i64::MIN);
        let boot = Boot { id: id.to_be_bytes(), offset_ns: self.boot_us.cast_signed(), at };
        (self.seq <= SEQ_MASK).then_some(boot)
    }

    /// `None` for a real boot.
    fn decode(boot: Boot) -> Option<ReceivedFrame> {
        let id = u128::from_be_bytes(boot.id);
        let frame =
            ReceivedFrame::new((id >> 64) as u64, id as u64 & SEQ_MASK, boot.offset_ns.cast_unsigned());
        (boot.at.0 < 0 && (id >> 48) as u16 == TAG).then_some(frame)
    }
}

/// The frames of each node with their encoded arrival times, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LastFrames(BTreeMap<NodeId, Vec<(WallTime, ReceivedFrame)>>);

impl LastFrames {
    /// Takes records in any order. Returns a real boot unused.
    pub(crate) fn absorb(&mut self, node: NodeId, boot: Boot) -> Option<Boot> {
        let Some(new) = ReceivedFrame::decode(boot) else { return Some(boot) };
        let frames = self.0.entry(node).or_default();
        let is_own = |frame: &ReceivedFrame| frame.epoch_nonce == new.epoch_nonce;
        match frames.iter_mut().find(|(_, frame)| is_own(frame) && frame.seq == new.seq) {
            Some(known) if known.0 <= boot.at => *known = (boot.at, new),
            Some(_) => {}
            None => frames.push((boot.at, new)),
        }

        frames.sort_by_key(|(at, frame)| (*at, frame.seq));

        // The clock can step back, so it decides only among other epochs.
        let own = frames.iter().enumerate().filter(|(_, (_, frame))| is_own(frame));
        let evicted = if own.clone().count() > ReceivedFrame::KEPT {
            own.min_by_key(|(_, (_, frame))| frame.seq).map(|(index, _)| index)
        } else if frames.len() > 2 * ReceivedFrame::KEPT {
            frames.iter().position(|(_, frame)| !is_own(frame))
        } else {
            None
        };
        if let Some(index) = evicted {
            frames.remove(index);
        }
        None
    }

    /// A node's frames, newest first.
    pub(crate) fn of(&self, node: NodeId) -> Vec<ReceivedFrame> {
        self.0.get(&node).into_iter().flatten().rev().map(|(_, frame)| *frame).collect()
    }

    pub(crate) fn forget(&mut self, node: NodeId) {
        self.0.remove(&node);
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = (NodeId, Boot)> {
        self.0.iter().flat_map(|(&node, frames)| {
            frames.iter().filter_map(move |(at, frame)| Some((node, frame.encode(*at)?)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_older_than_any_boot_and_hides_none() {
        let record = ReceivedFrame::new(1, 2, 3).encode(WallTime(i64::MAX)).unwrap();
        let real = Boot { at: WallTime(0), ..record };
        assert!(record.at < real.at);
        let mut frames = LastFrames::default();
        assert_eq!([record, real].map(|boot| frames.absorb(NodeId(1), boot)), [None, Some(real)]);
        assert_eq!(frames.records().collect::<Vec<_>>(), [(NodeId(1), record)]);
    }

    #[test]
    fn keeps_the_last_frames_while_the_clock_goes_back() {
        let (mut frames, node) = (LastFrames::default(), NodeId(1));
        let frame = |seq: u64| ReceivedFrame::new(u64::MAX - seq / 10, seq, seq * 7);
        for seq in (0..30).chain([29, 20]) {
            assert_eq!(
                frames.absorb(node, frame(seq).encode(WallTime(100 - seq.cast_signed())).unwrap()),
                None
            );
        }
        assert_eq!(frames.of(node), [6, 7, 8, 9, 26, 27, 28, 29].map(frame));
    }
}
