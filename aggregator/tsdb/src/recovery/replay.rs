//! Replays the WAL into segments, dictionaries and ledgers. Accepts any bytes and does no I/O.
//!
//! A corrupt record ends its segment: the node's frames up to its next base record are lost and counted. A truncated
//! file is normal.
//!
//! Nodes are independent, so each core replays one shard of the nodes from every file.

mod report;
pub(crate) mod shard;

pub use report::Report;

use crate::head::layout::Layout;
use crate::head::segment::Segment;
use crate::head::unframed::UnframedBuffers;
use crate::series::dictionary::compress::{PACKED, unpacked};
use crate::series::dictionary::interner::Pool;
use crate::series::dictionary::{DecodedSeries, RestoredSeries};
use crate::wal::buffer::{FileNumber, LedgerUpdate, each};
use crate::wal::last_frames::LastFrames;
use crate::wal::ledgers;
use crate::wal::ledgers::Ledgers;
use crate::wal::record::{
    BASE, Base, Frame, RawBaseRecord, RawSeriesRecord, Record, RecordError, SERIES, node_of,
};
use crate::window::Span;
use crate::{Boot, CommitId, Lane, Origin, SeriesId};
use quorate_common::journal::{self, pieces};
use quorate_common::model::node::NodeId;
use quorate_common::model::session::{Epoch, SeqRange};
use shard::Share;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;

/// The state accumulated during replay.
#[derive(Debug)]
pub(crate) struct Replay {
    /// What could not be read.
    pub report: Report,
    /// Files of which nothing could be read.
    pub unread: HashSet<PathBuf>,
    share: Share,
    pool: Arc<Pool>,
    segments: HashMap<NodeId, Vec<Segment>>,
    piles: HashMap<NodeId, UnframedBuffers>,
    names: HashMap<NodeId, RestoredSeries>,
    /// Series by their encoding, so that those shared by many nodes are parsed once.
    specs: DecodedSeries,
    /// Layouts by their bytes, likewise.
    layouts: HashMap<Vec<u8>, Arc<Layout>>,
    floors: HashMap<NodeId, SeriesId>,
    entries: HashMap<(NodeId, Epoch), ledgers::ReplayedEpoch>,
    ended: HashSet<(NodeId, Epoch)>,
    pub(crate) boots: Vec<(NodeId, Boot)>,
    last_frames: LastFrames,
    /// Frames that were durable and cannot be read.
    unreadable: Vec<(NodeId, Epoch, SeqRange)>,
}

/// The replayed data of one node.
#[derive(Debug, Default)]
pub(crate) struct ReplayedNode {
    /// Its segments.
    pub segments: Vec<Segment>,
    /// Its unframed samples.
    pub piles: UnframedBuffers,
    /// Its series.
    pub names: RestoredSeries,
    /// Series with lower IDs are dropped.
    pub floor: SeriesId,
}

/// The state of the file being replayed.
struct File {
    /// Window and number; `None` if its frames are not wanted.
    place: Option<(Span, FileNumber)>,
    content: Arc<Vec<u8>>,
    open: HashMap<(NodeId, Lane), Segment>,
    /// The last readable frame of each segment that ended early.
    broken: HashMap<(NodeId, Lane), u64>,
    /// The file has corruption other than a torn tail.
    is_damaged: bool,
}

impl Replay {
    /// Creates the replay state for one shard. Shared data is interned in `pool`.
    pub(crate) fn new(share: Share, pool: Arc<Pool>) -> Replay {
        let (report, unread, segments, piles, names, specs, layouts) = Default::default();
        let (floors, entries, ended, boots, unreadable) = Default::default();
        Replay {
            report,
            unread,
            share,
            pool,
            segments,
            piles,
            names,
            specs,
            layouts,
            floors,
            entries,
            ended,
            boots,
            last_frames: LastFrames::default(),
            unreadable,
        }
    }

    /// Replays a file. Without a `place` its frames are skipped, because they are sealed or it has none.
    pub(crate) fn read(
        &mut self,
        name: &str,
        content: &Arc<Vec<u8>>,
        salt: u64,
        place: Option<(Span, FileNumber)>,
    ) {
        let (open, broken, is_damaged) = Default::default();
        let mut file = File { place, content: content.clone(), open, broken, is_damaged };
        let mut damaged = 0;
        let mut torn = 0;
        for piece in pieces(content, salt) {
            match piece {
                journal::Piece::Damage { at, bytes } if at + bytes == content.len() => torn += bytes as u64,
                journal::Piece::Damage { bytes, .. } => {
                    file.is_damaged = true;
                    damaged += self.nobodys(bytes);
                }
                journal::Piece::Record { kind: PACKED, payload, .. } => match unpacked(payload) {
                    Ok(records) => {
                        for (kind, payload) in each(&records) {
                            damaged += self.record(&mut file, kind, payload);
                        }
                    }
                    Err(_) => damaged += self.nobodys(payload.len()),
                },
                journal::Piece::Record { kind, payload, .. } => {
                    damaged += self.record(&mut file, kind, payload);
                }
            }
        }

        if damaged > 0 {
            self.report.damaged.push((name.to_owned(), damaged));
        }

        if self.share.is_first() {
            self.report.files += 1;
            self.report.torn_bytes += torn;
        }

        for ((node, _), segment) in file.open {
            self.keep(node, segment);
        }
    }

    /// Counts corrupt bytes that belong to no known node. Only the first shard reports them.
    fn nobodys(&self, bytes: usize) -> u64 {
        if self.share.is_first() { bytes as u64 } else { 0 }
    }

    /// Applies a record if its node is in this shard. Returns the number of corrupt bytes.
    fn record(&mut self, file: &mut File, kind: u8, payload: &[u8]) -> u64 {
        let Ok(node) = node_of(kind, payload) else { return self.nobodys(payload.len()) };
        if !self.share.has(node) {
            return 0;
        }
        let done = match kind {
            SERIES => RawSeriesRecord::read(payload).and_then(|named| self.named(named)),
            BASE => RawBaseRecord::read(payload).and_then(|based| self.based(file, based)),
            _ => Record::read(kind, payload).map(|record| self.take(file, record)),
        };
        done.map_or(payload.len() as u64, |()| 0)
    }

    fn based(&mut self, file: &mut File, based: RawBaseRecord<'_>) -> Result<(), RecordError> {
        let layout = match self.layouts.get(based.bytes) {
            Some(layout) => layout.clone(),
            None => {
                let layout = self.pool.layouts.share(Arc::new(based.layout()?));
                self.layouts.insert(based.bytes.to_vec(), layout.clone());
                layout
            }
        };
        self.base(file, &Base { frame: based.frame, layout });
        Ok(())
    }

    fn named(&mut self, named: RawSeriesRecord<'_>) -> Result<(), RecordError> {
        self.names.entry(named.node).or_default().add(named, &mut self.specs, &self.pool)
    }

    fn take(&mut self, file: &mut File, record: Record<'_>) {
        match record {
            Record::Base(base) => self.base(file, &base),
            Record::Frame { place, frame } => self.frame(file, place, &frame),
            Record::Register { node, lane, place, new } => {
                self.follow(file, (node, lane), place, |open| {
                    open.register(&new);
                    true
                });
            }
            Record::Retire { node, lane, place, indices } => {
                self.follow(file, (node, lane), place, |open| {
                    open.retire(&indices);
                    true
                });
            }
            Record::Beat { node, seq, origin } => {
                self.entries.entry((node, origin.epoch)).or_default().frame(seq, &origin);
            }
            Record::Closed { node, lost } => {
                self.entries.entry((node, lost.epoch)).or_default().lost(&lost);
            }
            Record::Ledger { node, epoch, pieces } => {
                let found = self.entries.entry((node, epoch)).or_default();
                for piece in pieces {
                    found.piece(piece);
                }
            }
            Record::Ended { node, epoch } => drop(self.ended.insert((node, epoch))),
            Record::Unreadable { node, epoch, range } => self.unreadable.push((node, epoch, range)),
            Record::Boot { node, boot } => {
                self.boots.extend(self.last_frames.absorb(node, boot).map(|boot| (node, boot)))
            }
            // `record` handles these without decoding them.
            Record::Series { .. } => {}
            Record::Forgotten { node, next } => self.floor(node, next),
            Record::Loose { node, class, samples } => {
                let piles = file.place.map(|place| (place, self.piles.entry(node).or_default()));
                if let Some((place, piles)) = piles {
                    piles.restore(place, class, &samples);
                }
            }
        }
    }

    fn base(&mut self, file: &mut File, base: &Base<'_>) {
        let Frame { node, lane, .. } = base.frame;
        self.learn(&base.frame);
        let Some((span, number)) = file.place else { return };
        self.report.frames += 1;

        let last = file.open.get(&(node, lane)).map(|open| open.newest);
        let last = last.or(file.broken.remove(&(node, lane)));
        if file.is_damaged
            && let Some(last) = last
        {
            // The previous segment's last records are missing.
            self.mark_unreadable(&base.frame, last, base.frame.head.predecessor);
        }

        let begun = Segment::begin_read(span, number, base, &file.content);
        let before = file.open.insert((node, lane), begun);
        if let Some(before) = before {
            self.keep(node, before);
        }
    }

    fn frame(&mut self, file: &mut File, place: u64, frame: &Frame<'_>) {
        // Only the ledger is needed from a sealed file; its frames are in blocks.
        if file.place.is_none() {
            self.learn(frame);
        } else if self.follow(file, (frame.node, frame.lane), place, |open| {
            open.is_next(frame.head) && open.push(frame, &[], CommitId::default())
        }) {
            self.learn(frame);
            self.report.frames += 1;
        } else {
            // Left out of the ledger, so the agent resends it if it still can.
            *self.report.lost.entry(frame.node).or_default() += 1;
            let stream = (frame.node, frame.lane);
            let seq = frame.head.seq;
            let last = file.broken.insert(stream, seq).unwrap_or_else(|| seq.saturating_sub(1));
            self.mark_unreadable(frame, last, seq);
        }
    }

    /// Records that an epoch's frames in `(after, last]` were durable but are unreadable.
    fn mark_unreadable(&mut self, frame: &Frame<'_>, after: u64, last: u64) {
        let Some(Origin { epoch, .. }) = frame.origin else { return };
        if after >= last {
            return;
        }

        let range = SeqRange { first: after + 1, last };
        match self.unreadable.last_mut() {
            Some((node, of, before)) if (*node, *of, before.last) == (frame.node, epoch, after) => {
                before.last = last
            }
            _ => self.unreadable.push((frame.node, epoch, range)),
        }
    }

    /// Appends to the open segment, or ends it if this is not its next record.
    fn follow(
        &mut self,
        file: &mut File,
        stream: (NodeId, Lane),
        place: u64,
        push: impl FnOnce(&mut Segment) -> bool,
    ) -> bool {
        let open = file.open.get_mut(&stream);
        let is_taken = open.is_some_and(|open| open.place() == place && push(open));
        if !is_taken && let Some(open) = file.open.remove(&stream) {
            file.broken.insert(stream, open.newest);
            self.keep(stream.0, open);
        }
        is_taken
    }

    fn keep(&mut self, node: NodeId, segment: Segment) {
        self.segments.entry(node).or_default().push(segment);
    }

    fn learn(&mut self, frame: &Frame<'_>) {
        if frame.lane == Lane::Live {
            self.report.newest = self.report.newest.max(frame.at);
        }
        if !frame.again
            && let Some(origin) = frame.origin
        {
            self.entries.entry((frame.node, origin.epoch)).or_default().frame(frame.head.seq, &origin);
        }
    }

    /// Merges another replay into this one.
    pub(crate) fn join(&mut self, other: Replay) {
        let Replay { report, segments, piles, names, floors, entries, ended, boots, .. } = other;
        self.unreadable.extend(other.unreadable);
        self.unread.extend(other.unread);
        self.report.join(report);

        for (node, more) in segments {
            self.segments.entry(node).or_default().extend(more);
        }

        for (node, more) in piles {
            self.piles.entry(node).or_default().join(more);
        }

        for (epoch, more) in entries {
            self.entries.entry(epoch).or_default().join(more);
        }

        self.boots.extend(boots);
        for (node, boot) in other.last_frames.records() {
            self.last_frames.absorb(node, boot);
        }

        self.ended.extend(ended);
        for (node, floor) in floors {
            self.floor(node, floor);
        }

        if self.names.is_empty() {
            self.names = names;
            return;
        }

        for (node, names) in names {
            self.names.entry(node).or_default().extend(names);
        }
    }

    fn floor(&mut self, node: NodeId, floor: SeriesId) {
        let known = self.floors.entry(node).or_insert(floor);
        *known = (*known).max(floor);
    }

    /// Returns the report, the ledgers and each node's data.
    pub(crate) fn finish(mut self) -> (Report, Ledgers, HashMap<NodeId, ReplayedNode>) {
        let mut ledgers = Ledgers::default();
        for ((node, epoch), entries) in self.entries {
            ledgers.restore(node, epoch, entries);
        }

        for (node, epoch, range) in &self.unreadable {
            ledgers.mark_unreadable(*node, *epoch, *range);
        }

        ledgers.last_frames = self.last_frames;
        for (node, boot) in &self.boots {
            ledgers.learn(LedgerUpdate::Boot(*node, *boot));
        }

        for (node, epoch) in self.ended {
            // A removed node's epochs were ended by its removal.
            if self.floors.contains_key(&node) {
                ledgers.remove(node, epoch);
            } else {
                ledgers.learn(LedgerUpdate::Ended(node, epoch));
            }
        }

        let mut found: HashMap<NodeId, ReplayedNode> = HashMap::new();
        for (node, mut segments) in self.segments {
            segments.sort_by_key(|segment| segment.first);
            found.entry(node).or_default().segments = segments;
        }

        for (node, piles) in self.piles {
            found.entry(node).or_default().piles = piles;
        }

        for (node, names) in self.names {
            found.entry(node).or_default().names = names;
        }

        for (node, floor) in self.floors {
            found.entry(node).or_default().floor = floor;
        }

        // Several shards may have reported the same file.
        let mut damaged: BTreeMap<String, u64> = BTreeMap::new();
        for (name, bytes) in self.report.damaged.drain(..) {
            *damaged.entry(name).or_default() += bytes;
        }

        self.report.damaged.extend(damaged);
        (self.report, ledgers, found)
    }
}
