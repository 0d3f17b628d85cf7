//! Exports and imports ledgers, so that another aggregator can continue from them.

use crate::db::Db;
use crate::maintenance::future_samples::is_ahead;
use crate::wal::buffer::{LedgerUpdate, each, frame};
use crate::wal::record::Record;
use crate::{Boot, Lost};
use quorate_common::ledger::{Ledger, Piece};
use quorate_common::model::node::NodeId;
use quorate_common::model::session::Epoch;
use quorate_common::sample_counts::{Cause, Tally};
use std::collections::BTreeMap;

/// The first byte of an encoded checkpoint. WAL records follow.
const VERSION: u8 = 1;

/// The delivery state of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeCheckpoint {
    /// The ledger of each epoch.
    pub ledgers: BTreeMap<Epoch, Ledger>,
    /// The clock offsets of its host's boots, and its last live frames under IDs that no boot has.
    pub boots: Vec<Boot>,
    /// For each epoch that was received beyond its ledger: what is lost if the agent cannot resend it.
    pub unreplicated: BTreeMap<Epoch, Lost>,
}

/// The delivery state of all nodes.
pub type Checkpoint = BTreeMap<NodeId, NodeCheckpoint>;

impl NodeCheckpoint {
    /// Encodes it for storage.
    pub fn encode(&self, node: NodeId) -> Vec<u8> {
        let mut out = vec![VERSION];
        for (&epoch, ledger) in &self.ledgers {
            frame(&mut out, &Record::Ledger { node, epoch, pieces: ledger.pieces().to_vec() });
        }
        for &boot in &self.boots {
            frame(&mut out, &Record::Boot { node, boot });
        }
        for &lost in self.unreplicated.values() {
            frame(&mut out, &Record::Closed { node, lost });
        }
        out
    }

    /// Decodes it; `None` if it is corrupt or from a later release.
    pub fn decode(bytes: &[u8]) -> Option<NodeCheckpoint> {
        let mut decoded = NodeCheckpoint::default();
        for (kind, payload) in each(bytes.strip_prefix(&[VERSION])?) {
            match Record::read(kind, payload).ok()? {
                Record::Ledger { epoch, pieces, .. } => {
                    let ledger = decoded.ledgers.entry(epoch).or_default();
                    pieces.into_iter().try_for_each(|piece| ledger.restore(piece)).ok()?;
                }
                Record::Boot { boot, .. } => decoded.boots.push(boot),
                Record::Closed { lost, .. } => drop(decoded.unreplicated.insert(lost.epoch, lost)),
                _ => return None,
            }
        }
        Some(decoded)
    }
}

impl Db {
    /// The durable ledgers and clock offsets of all nodes.
    pub fn export_ledgers(&self) -> Checkpoint {
        self.ledgers().export()
    }

    /// Adds another aggregator's ledgers and offsets. Call it before the first write: each new WAL file starts with a
    /// copy of the ledgers, which makes them durable.
    pub fn import_ledgers(&self, checkpoint: &Checkpoint) {
        let now = self.engine.as_ref().map(|engine| engine.clock.now().wall);
        let mut own = self.ledgers();
        for (&node, NodeCheckpoint { ledgers, boots, .. }) in checkpoint {
            for (&epoch, ledger) in ledgers {
                let merged =
                    own.get(node, epoch).map_or_else(|| ledger.clone(), |local| union(ledger, local));
                own.replace(node, epoch, merged);
            }
            for boot in boots.iter().filter(|boot| !now.is_some_and(|now| is_ahead(boot, now))) {
                own.learn(LedgerUpdate::Boot(node, *boot));
            }
        }
    }
}

/// The frames that either ledger knows. Where both start at the same frame, the counts of `shared` apply.
fn union(shared: &Ledger, local: &Ledger) -> Ledger {
    let mut all = [shared.pieces(), local.pieces()].concat();
    all.sort_by_key(|piece| piece.range.first);

    all.dedup_by(|next, before| {
        let overlaps = next.range.first <= before.range.last;
        if overlaps && next.range.last > before.range.last {
            extend(before, next);
        }
        overlaps
    });

    let mut ledger = Ledger::new();
    for piece in all {
        // A piece that does not fit is resent, or declared lost.
        ledger.restore(piece).ok();
    }
    ledger
}

/// Extends a piece to the end of one that overlaps it. A piece does not say which of its frames were dropped, so every
/// drop that may lie in the added part counts.
fn extend(piece: &mut Piece, next: &Piece) {
    piece.range.last = next.range.last;
    let (Some(mine), Some(theirs)) = (&mut piece.totals, next.totals) else {
        if piece.totals.is_none() {
            piece.totals = next.totals;
            piece.tally = next.tally;
        }
        piece.above = next.above;
        return;
    };

    let shared = if piece.range.first == next.range.first { piece.tally } else { Tally::default() };
    let counted =
        |cause: Cause| shared.dropped().find(|(of, _)| *of == cause).map_or(0, |(_, samples)| samples);
    let mut added = theirs.after.saturating_sub(mine.after);
    mine.after += added;

    for (cause, samples) in next.tally.dropped() {
        let samples = samples.saturating_sub(counted(cause)).min(added);
        piece.tally.drop(cause, samples);
        added -= samples;
    }

    piece.tally.stored += added;
    piece.above = next.above;
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::ledger::Totals;
    use quorate_common::model::session::SeqRange;
    use quorate_common::model::time::WallTime;
    use quorate_common::rng::{Rng, SeededRng};

    /// One character per frame of ten samples: `s` is stored, `l` is lost, and any other is unknown.
    fn ledger(frames: &str) -> Ledger {
        let mut ledger = Ledger::new();
        for (seq, frame) in (1..).zip(frames.chars()) {
            let totals = Totals { before: seq * 10 - 10, after: seq * 10 };
            match frame {
                's' => ledger.insert(seq, seq, totals, Tally::stored(10)).unwrap(),
                'l' => ledger.lose(SeqRange { first: seq, last: seq }, Cause::Earlier, totals.after).unwrap(),
                _ => {}
            }
        }
        ledger
    }

    #[test]
    fn union_keeps_both_sides() {
        for (shared, local, expect) in [
            ("sss", "sssls", "sssls"),
            ("sssss", "ss", "sssss"),
            ("sssss", "sslll", "sssss"),
            ("sss...sss", "ss..sss", "sss.sssss"),
            ("ssss", "sllsss", "ssssll"),
            ("", "..s", "..s"),
        ] {
            assert_eq!(union(&ledger(shared), &ledger(local)), ledger(expect), "{shared} {local}");
        }
    }

    #[test]
    fn union_knows_exactly_the_frames_of_either_and_conserves_samples() {
        let mut rng = SeededRng::new(1);
        for _ in 0..2_000 {
            let [one, other] = [(); 2].map(|()| {
                let frames: String =
                    (0..rng.below(16)).map(|_| ['s', 's', 'l', '.'][rng.below(4) as usize]).collect();
                ledger(&frames)
            });
            let merged = union(&one, &other);
            assert!((1..20).all(|seq| merged.contains(seq) == (one.contains(seq) || other.contains(seq))));
            for Piece { totals, tally, .. } in merged.pieces() {
                assert_eq!(
                    totals.map(|totals| totals.after - totals.before),
                    Some(tally.all()),
                    "{one:?} {other:?}"
                );
            }
            assert_eq!(union(&merged, &merged), merged);
        }
    }

    #[test]
    fn survives_encoding_and_import() {
        let (node, epoch) = (NodeId(7), Epoch { order: 1, nonce: 2 });
        let mut closed = ledger("ssl");
        closed.close(Cause::Node);
        let ledgers = [(Epoch::default(), closed), (epoch, ledger("sl.s"))].into();
        let boots = vec![Boot { id: [3; 16], offset_ns: -4, at: WallTime(5) }];
        let plain = NodeCheckpoint { ledgers, boots, ..NodeCheckpoint::default() };
        let lost =
            Lost { epoch, range: SeqRange { first: 1, last: 9 }, cause: Cause::Earlier, collected_total: 90 };
        let whole = NodeCheckpoint { unreplicated: [(epoch, lost)].into(), ..plain.clone() };
        let mut bytes = whole.encode(node);
        assert_eq!(NodeCheckpoint::decode(&bytes), Some(whole.clone()));
        bytes[0] += 1;
        assert_eq!(NodeCheckpoint::decode(&bytes), None);
        let store = Db::default();
        store.import_ledgers(&[(node, whole)].into());
        assert_eq!(store.export_ledgers(), [(node, plain)].into());
    }
}
