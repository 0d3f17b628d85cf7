//! Delivery accounting: which frames of a node were received, and what became of every sample that it collected.
//!
//! There is one per node, shared by all its connections. The invariant is collected = stored + dropped, with drops
//! counted by cause. This module tracks received frames; the store tracks durable ones, and only those are
//! acknowledged. A frame is counted and passed to the store under one lock, so the two agree. After a disk failure the
//! state is rolled back to what the store will still make durable, and the agent resends the rest.

mod churn;
mod clones;
mod epoch_state;
mod fence;
mod frame;
mod last_frames;
mod offset;

pub(crate) use churn::ChurnBudget;
pub use churn::ChurnRefusal;
pub use frame::{Arrival, Content, FrameCounts};

use super::gap::GapReporter;
use epoch_state::EpochFrames;
use fence::Fence;
use offset::Offset;
use quorate_common::ledger::{Admission, LedgerError};
use quorate_common::model::backfill::Loss;
use quorate_common::model::node::NodeId;
use quorate_common::model::session::{Epoch, Held, SeqRange};
use quorate_common::model::time::{Now, WallTime};
use quorate_common::sample_counts::Tally;
use quorate_tsdb::{Append, Boot, ENDED_MAX, FrameRecord, Lane, Lost, Origin, ReceivedFrame};
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

pub use quorate_common::sample_counts::Cause;

/// The sample counts of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Samples that the agent is known to have collected, including those that it still holds.
    pub collected: u64,
    /// Samples stored.
    pub stored: u64,
    /// Samples dropped, by cause.
    pub dropped: BTreeMap<Cause, u64>,
}

impl Counts {
    /// Samples collected, but not yet stored or declared lost.
    pub fn open(&self) -> u64 {
        self.collected.saturating_sub(self.stored).saturating_sub(self.dropped.values().sum())
    }
}

/// The ledgers of one node.
pub struct Delivery {
    /// Reports frames to the node's gap timeline.
    pub gaps: GapReporter,
    pub(crate) fence: Fence,
    /// Whether a live frame has arrived since the last Hello.
    pub(crate) has_new_frames: AtomicBool,
    node: NodeId,
    store: Arc<dyn Append>,
    inner: Mutex<Inner>,
    churn: [Mutex<ChurnBudget>; 2],
}

impl fmt::Debug for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Delivery").field("node", &self.node).finish_non_exhaustive()
    }
}

#[derive(Debug, Default)]
struct Inner {
    epochs: BTreeMap<Epoch, EpochFrames>,
    /// The totals of ended epochs that were evicted.
    past: Tally,
    /// The time of the latest backfilled frame, while the agent holds undelivered frames.
    behind: Option<WallTime>,
    /// For each boot seen in a live session: the current offset, and the stored one.
    offsets: BTreeMap<[u8; 16], (Offset, i64)>,
    clones: clones::CloneDetector,
    last_frames: VecDeque<ReceivedFrame>,
}

/// Maximum boots tracked, so that an agent that keeps sending new boot ids cannot exhaust memory.
const BOOTS_MAX: usize = 16;
/// An offset is stored again when it has changed by this much.
const NOTED_NS: i64 = 20_000_000;

impl Inner {
    fn forget_oldest(&mut self) {
        let closed = self.epochs.iter().filter(|(_, frames)| frames.ledger.is_closed());
        let mut closed: Vec<Epoch> = closed.map(|(epoch, _)| *epoch).collect();
        closed.truncate(closed.len().saturating_sub(ENDED_MAX));
        for frames in closed.iter().filter_map(|epoch| self.epochs.remove(epoch)) {
            self.past.add(&frames.settled.unwrap_or_else(|| frames.ledger.tally()));
        }
    }
}

impl Delivery {
    /// Resumes from the store's state.
    pub fn new(node: NodeId, store: Arc<dyn Append>) -> Delivery {
        let known = |boot: Boot| (boot.id, (Offset::known(boot.offset_ns), boot.offset_ns));
        let offsets = store.boots(node).into_iter().map(known).collect();
        let mut inner = Inner { offsets, ..Inner::default() };
        for (epoch, range) in store.spoilt(node) {
            inner.epochs.entry(epoch).or_default().unreadable.push(range);
        }
        let inner = Mutex::new(inner);
        let (gaps, fence, has_new_frames) = Default::default();
        let delivery =
            Delivery { node, churn: Default::default(), gaps, fence, has_new_frames, store, inner };
        delivery.set_back();
        delivery
    }

    /// Takes over from another leader, before the first session. Frames that the agent no longer holds were lost with
    /// that leader's disk, including the `unreplicated` ones after the last that is known.
    pub fn inherit(&self, unreplicated: Vec<Lost>) {
        self.with(|inner| {
            for lost in unreplicated {
                inner.epochs.entry(lost.epoch).or_default().unreplicated = Some(lost);
            }
            for frames in inner.epochs.values_mut() {
                frames.is_inherited = true;
            }
        });
    }

    /// Starts a session. Missing frames that the agent no longer holds are lost, and other epochs of which it holds
    /// nothing end.
    pub fn begin(&self, epoch: Epoch, held: &[Held]) {
        self.with(|inner| {
            inner.epochs.entry(epoch).or_default();
            for one in held {
                inner.epochs.entry(one.epoch).or_default();
            }

            for (known, frames) in inner.epochs.iter_mut().filter(|(_, frames)| !frames.ledger.is_closed()) {
                let ranges = held.iter().filter(|held| held.epoch == *known);
                let lost = frames.hold(ranges.map(|held| (held.first, held.last)).collect());
                for range in lost {
                    self.miss(*known, frames, range);
                }
            }

            let is_held = |known: &Epoch| *known == epoch || held.iter().any(|held| held.epoch == *known);
            let ended = inner.epochs.iter_mut().filter(|(known, _)| !is_held(known));
            for (known, frames) in ended {
                self.end(*known, frames);
            }
            inner.forget_oldest();
        });
    }

    /// Whether this epoch has had a session or stored frames.
    pub(crate) fn knows(&self, epoch: Epoch) -> bool {
        self.with(|inner| inner.epochs.contains_key(&epoch))
    }

    fn end(&self, epoch: Epoch, frames: &mut EpochFrames) {
        if !frames.ledger.is_closed() {
            frames.is_over = true;
            frames.ledger.close(frames.cause);
            self.store.end(self.node, epoch);
        }
    }

    /// The offset from this boot's clock to aggregator time, in nanoseconds, updated with a message that was sent at
    /// the host's `boot_ns` and received `now`.
    pub fn offset(&self, boot_id: [u8; 16], boot_ns: u64, now: Now) -> i64 {
        self.measure(boot_id, boot_ns, now, false)
    }

    /// Like `offset`, for the first message of a session.
    pub fn greet(&self, boot_id: [u8; 16], boot_ns: u64, now: Now) -> i64 {
        self.measure(boot_id, boot_ns, now, true)
    }

    fn measure(&self, boot_id: [u8; 16], boot_ns: u64, now: Now, is_greeting: bool) -> i64 {
        let measured = now.wall.0.saturating_sub_unsigned(boot_ns);
        self.with(|inner| {
            let is_new = !inner.offsets.contains_key(&boot_id);
            if is_new && inner.offsets.len() >= BOOTS_MAX {
                inner.offsets.clear();
            }

            let new = || (Offset::measured(measured, boot_ns, now.boot), measured);
            let (offset, noted) = inner.offsets.entry(boot_id).or_insert_with(new);
            offset.follow_step(now);

            if is_greeting {
                offset.greet(measured, boot_ns, now.boot);
            }

            let own = offset.follow(measured, boot_ns, now.boot);
            let ns = offset.ns();
            if is_new || noted.abs_diff(ns) >= NOTED_NS.unsigned_abs() {
                *noted = ns;
                self.store.boot(self.node, Boot { id: boot_id, offset_ns: ns, at: now.wall });
            }
            own
        })
    }

    /// The offset of a boot that was seen in a live session; `None` for others.
    pub fn known_offset(&self, boot_id: [u8; 16]) -> Option<i64> {
        self.with(|inner| Some(inner.offsets.get(&boot_id)?.0.ns()))
    }

    /// Like `known_offset`, for a frame that was sampled at the host's `boot_ns`.
    pub(crate) fn offset_at(&self, boot_id: [u8; 16], boot_ns: u64) -> Option<i64> {
        self.with(|inner| Some(inner.offsets.get(&boot_id)?.0.at(boot_ns)))
    }

    /// Counts a frame and passes it to the store. A frame without content is a heartbeat. Duplicates are not counted
    /// again.
    ///
    /// # Errors
    /// The agent's running total is inconsistent. Nothing is counted or stored.
    pub fn arrive(
        &self,
        epoch: Epoch,
        frame: FrameCounts,
        content: Option<Content<'_>>,
    ) -> Result<Arrival, LedgerError> {
        self.with(|inner| {
            if let (Some(behind), Some(Content { lane: Lane::Late, at, .. })) = (&mut inner.behind, &content)
            {
                *behind = *at;
            }

            let frames = inner.epochs.entry(epoch).or_default();
            if let Some(cause) = frame.outside {
                if let Some(content) = content {
                    self.keep(content, None);
                }
                let range = SeqRange { first: frame.seq, last: frame.seq };
                self.lose(epoch, cause, frames, range, frame.collected_total);
                return Ok(Arrival::Known);
            }

            let (arrival, lost) = frames.arrive(frame.seq, &frame.origin(epoch))?;
            let origin = (arrival == Arrival::New).then(|| frame.origin(epoch));
            let is_taken = match (content, origin) {
                (Some(content), origin) => self.keep(content, origin),
                (None, Some(origin)) => self.store.beat(self.node, frame.seq, origin),
                (None, None) => true,
            };

            if let Some(range) = lost {
                self.miss(epoch, frames, range);
            }

            if origin.is_some() && !is_taken {
                self.set_back_to_store(inner);
                return Ok(Arrival::NOT_STORED);
            }
            Ok(arrival)
        })
    }

    fn keep(&self, content: Content<'_>, origin: Option<Origin>) -> bool {
        let Content { lane, at, head, groups, cells, decoder } = content;
        let record = FrameRecord { at, head, groups, cells, again: origin.is_none() };
        self.store.keep((self.node, lane), origin, record, decoder)
    }

    /// Records frames that the agent declares lost. Frames already received are unaffected.
    pub fn lost(&self, loss: Loss) {
        let Loss { epoch, first, last, collected_total, cause } = loss;
        self.with(|inner| {
            let frames = inner.epochs.entry(epoch).or_default();
            frames.cause = cause.into();
            self.lose(epoch, frames.cause, frames, SeqRange { first, last }, collected_total);
        });
    }

    /// Records frames that are lost without a declared cause.
    fn miss(&self, epoch: Epoch, frames: &mut EpochFrames, range: SeqRange) {
        for (part, cause) in frames.blamed(range) {
            let known = frames.unreplicated.filter(|lost| lost.range.last == part.last);
            self.lose(epoch, cause, frames, part, known.map_or(0, |lost| lost.collected_total));
        }
    }

    fn lose(
        &self,
        epoch: Epoch,
        cause: Cause,
        frames: &mut EpochFrames,
        range: SeqRange,
        collected_total: u64,
    ) {
        // If the ledger has too many holes, the range is closed with its neighbours when the agent declares it again.
        if range.first <= range.last && frames.ledger.lose(range, cause, collected_total).is_ok() {
            self.store.close(self.node, Lost { epoch, range, cause, collected_total });
        }
    }

    /// The durable frames of an epoch: the watermark and the ranges above it.
    pub fn durable(&self, epoch: Epoch) -> (u64, Vec<SeqRange>) {
        let ledger = self.store.durable(self.node, epoch);
        (ledger.watermark(), ledger.above())
    }

    /// The sample counts, including frames that are not durable yet.
    pub fn counts(&self) -> Counts {
        self.with(|inner| {
            let mut all = inner.past;
            for frames in inner.epochs.values() {
                all.add(&frames.ledger.tally());
            }
            let waiting: u64 = inner.epochs.values().map(|frames| frames.ledger.waiting()).sum();
            Counts { collected: all.all() + waiting, stored: all.stored, dropped: all.dropped().collect() }
        })
    }

    /// The durable sample counts. They never decrease, even after a disk failure, so they are safe for counters.
    pub fn durable_counts(&self) -> Counts {
        self.with(|inner| {
            let mut all = inner.past;
            let mut waiting = 0;
            for (epoch, frames) in &mut inner.epochs {
                let tally = frames.settled.unwrap_or_else(|| {
                    let ledger = self.store.durable(self.node, *epoch);
                    waiting += ledger.waiting();
                    frames.settled = ledger.is_closed().then(|| ledger.tally());
                    ledger.tally()
                });
                all.add(&tally);
            }
            Counts { collected: all.all() + waiting, stored: all.stored, dropped: all.dropped().collect() }
        })
    }

    /// The estimated age of the oldest undelivered frame: measured from when it was first missed, then from the latest
    /// backfilled frame. Zero while the aggregator's disk fails, which is not the node's fault.
    pub fn lag(&self, now: WallTime) -> Duration {
        let is_ours = self.store.commits().borrow().is_failing;
        self.with(|inner| {
            if is_ours || !inner.epochs.values().any(EpochFrames::is_behind) {
                inner.behind = None;
                return Duration::ZERO;
            }
            let behind = *inner.behind.get_or_insert(now);
            Duration::from_nanos(now.0.saturating_sub(behind.0).max(0).cast_unsigned())
        })
    }

    /// Rolls back to the store's state after a disk failure.
    pub fn set_back(&self) {
        self.with(|inner| self.set_back_to_store(inner));
    }

    fn set_back_to_store(&self, inner: &mut Inner) {
        for frames in inner.epochs.values_mut() {
            frames.ledger = Default::default();
        }

        for (epoch, ledger) in self.store.known(self.node) {
            inner.epochs.entry(epoch).or_default().ledger = ledger;
        }

        // Reapply the losses implied by the last Hello, which is not repeated.
        for (epoch, frames) in &mut inner.epochs {
            for range in frames.unheld.clone() {
                if frames.ledger.admit(range.first, range.last) != Admission::Known {
                    self.miss(*epoch, frames, range);
                }
            }
            if frames.is_over {
                self.end(*epoch, frames);
            }
        }
    }

    fn with<T>(&self, call: impl FnOnce(&mut Inner) -> T) -> T {
        call(&mut self.inner.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::clock::SystemClock;
    use quorate_common::disk::{Fault, MemoryDisk, Operation};
    use quorate_common::model::backfill::LossCause;
    use quorate_common::model::time::BootTime;
    use quorate_common::quantity::Size;
    use quorate_common::rng::{Rng, SeededRng};
    use quorate_tsdb::db::{Config, Db, FileNameRngs};
    use std::io;
    use std::path::Path;

    const EPOCH: Epoch = Epoch { order: 1, nonce: 1 };

    fn delivery() -> Delivery {
        Delivery::new(NodeId(1), Arc::new(Db::default()))
    }

    fn store(delivery: &Delivery, seq: u64, collected_total: u64, admitted: u64) {
        delivery
            .arrive(EPOCH, FrameCounts { seq, collected_total, sampled: 10, admitted, outside: None }, None)
            .unwrap();
    }

    #[test]
    fn waits_for_held_frames_and_counts_others_as_lost() {
        let delivery = delivery();
        delivery.begin(EPOCH, &[]);
        store(&delivery, 1, 10, 10);
        store(&delivery, 2, 20, 7);
        store(&delivery, 5, 50, 10);
        let counts = delivery.counts();
        assert_eq!((counts.collected, counts.stored, counts.open()), (50, 27, 20), "3 and 4 may come yet");
        assert_eq!(delivery.durable(EPOCH), (2, vec![SeqRange { first: 5, last: 5 }]));
        let held = |first| [Held { epoch: EPOCH, first, last: 5 }];
        delivery.begin(EPOCH, &held(4));
        assert_eq!((delivery.counts().open(), delivery.durable(EPOCH).0), (20, 3), "3 is lost, uncounted");
        delivery.begin(EPOCH, &held(5));
        let counts = delivery.counts();
        assert_eq!(counts.dropped, BTreeMap::from([(Cause::Node, 20), (Cause::Quota, 3)]));
        assert_eq!((counts.open(), delivery.durable(EPOCH)), (0, (5, Vec::new())));
    }

    #[test]
    fn closes_epoch_that_agent_no_longer_holds() {
        let delivery = delivery();
        let next = Epoch { order: 2, nonce: 2 };
        delivery.begin(EPOCH, &[Held { epoch: EPOCH, first: 1, last: 9 }]);
        store(&delivery, 4, 40, 10);
        delivery.begin(next, &[Held { epoch: EPOCH, first: 1, last: 4 }]);
        assert_eq!(delivery.counts().open(), 30);
        let loss = Loss { epoch: EPOCH, first: 1, last: 2, collected_total: 0, cause: LossCause::Overflow };
        delivery.lost(loss);
        assert_eq!(delivery.durable(EPOCH), (2, vec![SeqRange { first: 4, last: 4 }]));
        delivery.begin(next, &[]);
        let counts = delivery.counts();
        assert_eq!((counts.collected, counts.stored, counts.open()), (40, 10, 0));
        assert_eq!(delivery.durable(EPOCH), (u64::MAX, Vec::new()), "all its frames count as known");
        delivery.begin(next, &[Held { epoch: EPOCH, first: 1, last: 5 }]);
        let again = FrameCounts { seq: 5, collected_total: 50, sampled: 10, admitted: 10, outside: None };
        assert_eq!(
            delivery.arrive(EPOCH, again, None),
            Ok(Arrival::Known),
            "from a copy of the agent's disk"
        );
        assert_eq!(delivery.counts(), counts);
    }

    #[test]
    fn counts_trailing_loss_if_agent_reports_total() {
        let delivery = delivery();
        delivery.begin(EPOCH, &[Held { epoch: EPOCH, first: 1, last: 20 }]);
        store(&delivery, 1, 10, 10);
        let loss = |first, last, collected_total| Loss {
            epoch: EPOCH,
            first,
            last,
            collected_total,
            cause: LossCause::Overflow,
        };
        delivery.lost(loss(1, 5, 50));
        assert_eq!(delivery.durable(EPOCH).0, 5);
        assert_eq!(delivery.counts().dropped[&Cause::Overflow], 40);
        delivery.lost(loss(3, 7, 20));
        assert_eq!(delivery.durable(EPOCH).0, 7, "a decreasing total is ignored");
        let counts = delivery.counts();
        assert_eq!((counts.collected, counts.dropped[&Cause::Overflow], counts.open()), (50, 40, 0));
    }

    #[test]
    fn does_not_store_frames_beyond_hole_limit() {
        let delivery = delivery();
        delivery.begin(EPOCH, &[Held { epoch: EPOCH, first: 1, last: 999 }]);
        let arrive = |seq: u64| {
            let frame =
                FrameCounts { seq, collected_total: seq * 10, sampled: 10, admitted: 10, outside: None };
            delivery.arrive(EPOCH, frame, None).unwrap()
        };
        assert!((1..=64).all(|n| arrive(2 * n) == Arrival::New));
        assert_eq!((arrive(130), arrive(129)), (Arrival::NOT_STORED, Arrival::New), "129 touches 128");
        assert_eq!((arrive(1), arrive(131)), (Arrival::New, Arrival::New), "there is room again");
    }

    #[test]
    fn does_not_blame_agent_for_frames_sent_to_earlier_run() {
        let delivery = delivery();
        delivery.begin(EPOCH, &[]);
        store(&delivery, 8, 80, 10);
        let counts = delivery.counts();
        assert_eq!((counts.collected, counts.stored, counts.open()), (80, 10, 0));
        assert_eq!(counts.dropped, BTreeMap::from([(Cause::Earlier, 70)]));
    }

    #[test]
    fn drops_and_counts_frames_outside_time_range() {
        let delivery = delivery();
        delivery.begin(EPOCH, &[Held { epoch: EPOCH, first: 1, last: 20 }]);
        store(&delivery, 1, 10, 10);
        let outside = Some(Cause::New);
        let frame = FrameCounts { seq: 2, collected_total: 20, sampled: 10, admitted: 10, outside };
        for _ in 0..2 {
            assert_eq!(delivery.arrive(EPOCH, frame, None), Ok(Arrival::Known));
        }
        store(&delivery, 3, 30, 10);
        let counts = delivery.counts();
        assert_eq!((counts.collected, counts.stored, delivery.durable(EPOCH).0), (30, 20, 3));
        assert_eq!(counts.dropped, BTreeMap::from([(Cause::New, 10)]));
    }

    #[test]
    fn rejects_decreasing_total() {
        let delivery = delivery();
        store(&delivery, 1, 100, 10);
        let falling = FrameCounts { seq: 2, collected_total: 50, sampled: 10, admitted: 10, outside: None };
        assert!(delivery.arrive(EPOCH, falling, None).is_err());
        assert_eq!(delivery.counts().stored, 10);
    }

    #[test]
    fn counts_a_frame_once() {
        let delivery = delivery();
        let first = FrameCounts { seq: 1, collected_total: 10, sampled: 10, admitted: 10, outside: None };
        let second = FrameCounts { seq: 2, collected_total: 20, ..first };
        delivery.begin(EPOCH, &[]);
        for (frame, expect) in [(first, Arrival::New), (first, Arrival::Known), (second, Arrival::New)] {
            assert_eq!(delivery.arrive(EPOCH, frame, None), Ok(expect));
        }
        assert_eq!((delivery.counts().collected, delivery.counts().stored), (20, 20));
        let next = Epoch { order: 2, nonce: 9 };
        delivery.begin(next, &[]);
        assert_eq!(delivery.durable(next), (0, Vec::new()));
        assert_eq!(
            delivery.arrive(EPOCH, first, None),
            Ok(Arrival::Known),
            "frames of an ended epoch count as duplicates"
        );
    }

    /// A disk failure rolls back received frames, but no counter may decrease.
    #[test]
    fn durable_counts_never_decrease() {
        let disk = MemoryDisk::default();
        let dice: FileNameRngs = [1, 2].map(|seed| Box::new(SeededRng::new(seed)) as Box<dyn Rng>);
        let config = Config { reserve: Size::from_bytes(4_096), ..Config::default() };
        let opened = Db::open_on(Arc::new(disk.clone()), Path::new("d"), config, Arc::new(SystemClock), dice);
        let embedded = Arc::new(opened.unwrap().0);
        let delivery = Delivery::new(NodeId(1), embedded.clone());
        let stored = |delivery: &Delivery| (delivery.counts().stored, delivery.durable_counts().stored);
        delivery.begin(EPOCH, &[]);
        store(&delivery, 1, 10, 10);
        embedded.commit().unwrap();
        store(&delivery, 2, 20, 10);
        assert_eq!(stored(&delivery), (20, 10));
        disk.fail(Fault { operation: Operation::Sync, after: 0, error: io::ErrorKind::Other });
        embedded.commit().unwrap_err();
        delivery.set_back();
        assert_eq!(stored(&delivery), (10, 10));
        store(&delivery, 2, 20, 7);
        embedded.commit().unwrap();
        let next = Epoch { order: 2, nonce: 2 };
        delivery.begin(next, &[]);
        embedded.commit().unwrap();
        for _ in 0..2 {
            let counts = delivery.durable_counts();
            assert_eq!(
                (counts.collected, counts.stored, &counts.dropped),
                (20, 17, &[(Cause::Quota, 3)].into())
            );
        }
    }

    #[test]
    fn bounds_number_of_tracked_boots() {
        let delivery = delivery();
        let now = Now { boot: BootTime(0), wall: WallTime(1_000) };
        for boot in 0..1_000_u128 {
            delivery.greet(boot.to_le_bytes(), 100, now);
        }
        assert!(delivery.with(|inner| inner.offsets.len()) <= BOOTS_MAX);
        assert_eq!(delivery.known_offset(999_u128.to_le_bytes()), Some(900), "the newest is there");
    }

    #[test]
    fn restores_boot_offset_after_restart() {
        let store = Arc::new(Db::default());
        let at = |boot: u64, wall: i64| Now { boot: BootTime(boot), wall: WallTime(wall) };
        let delivery = Delivery::new(NodeId(1), store.clone());
        assert_eq!(delivery.known_offset([1; 16]), None);
        assert_eq!(delivery.offset([1; 16], 100, at(0, 1_100)), 1_000);
        assert_eq!(delivery.offset([2; 16], 100, at(0, 200)), 100);
        let delivery = Delivery::new(NodeId(1), store);
        let late = at(0, 3_000_000_000);
        assert_eq!((delivery.offset([1; 16], 300, late), delivery.known_offset([2; 16])), (1_000, Some(100)));
    }
}
