//! Time series storage. Writers use [`Append`] and readers use [`Select`], so another engine can replace the embedded
//! one, [`db`]. There, samples go to the `wal` and the `head`, are sealed into the `block_store`, then rolled up. The
//! newest value of every series is held separately, in [`latest`]. This crate depends only on `quorate_common`.

mod block;
pub mod bucket;
pub mod checkpoint;
mod compat;
mod config;
pub mod db;
mod engine;
pub mod feed;
mod head;
pub mod latest;
mod maintenance;
mod observer;
pub mod owner;
mod read;
mod recovery;
mod rollup;
mod series;
mod snapshot;
mod wal;
mod window;

pub use crate::read::change_log::StoreVersion;
pub use crate::read::data_version::DataVersion;
pub use crate::read::plan::{ReadBuffers, ReadPlan};
pub use crate::read::reader::{Exact, Matching, Select};
pub use crate::series::search::{Distinct, Scope, Search};
pub use crate::wal::last_frames::ReceivedFrame;
pub use bucket::{Bucket, Resolution};
pub use observer::{Arrival, LayoutVersion, Observer, SessionLayout};

use quorate_common::cell::{Decoder, FrameHead, GroupId, Index};
use quorate_common::ledger::{Ledger, Totals};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{CellForm, SeriesClass, SeriesSpec, Window};
use quorate_common::model::session::{Epoch, SeqRange};
use quorate_common::model::time::WallTime;
use quorate_common::sample_counts::{Cause, Tally};
use tokio::sync::watch;

/// Identifies a series within a node. IDs are dense and are not reused while the series is stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SeriesId(pub u32);

/// The column at one session index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Column {
    /// The series; `None` for one that was rejected, whose cells are decoded and dropped.
    pub id: Option<SeriesId>,
    /// How cells are decoded into values.
    pub form: CellForm,
    /// The group that it is sampled with.
    pub group: GroupId,
}

/// Newly registered columns of one group, at consecutive indices from `first`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewColumns {
    /// The group.
    pub group: GroupId,
    /// The delta chain of the group.
    pub window: Window,
    /// The retention class.
    pub class: SeriesClass,
    /// Session index of the first.
    pub first: Index,
    /// The columns.
    pub columns: Vec<Column>,
}

/// A frame to store.
#[derive(Clone, Copy, Debug)]
pub struct FrameRecord<'a> {
    /// Sample time on the aggregator's clock.
    pub at: WallTime,
    /// Its position in its delta chain.
    pub head: FrameHead,
    /// Bitmap of the sampled groups, as received.
    pub groups: &'a [u8],
    /// Changed cells, as received.
    pub cells: &'a [u8],
    /// Already stored in an earlier session; included only so that later frames can be decoded.
    pub again: bool,
}

/// A frame's position in its agent's output, as recorded in the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The agent run that its sequence number belongs to.
    pub epoch: Epoch,
    /// Samples collected in the epoch before and after this frame.
    pub totals: Totals,
    /// Samples in this frame that belong to admitted series.
    pub admitted: u64,
}

impl Origin {
    /// Counts its stored and dropped samples.
    pub fn tally(&self) -> Tally {
        Tally::of_frame(self.totals.after.wrapping_sub(self.totals.before), self.admitted)
    }
}

/// Frames that will never arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lost {
    /// The epoch of the sequence numbers.
    pub epoch: Epoch,
    /// Frames in this range that have not arrived are lost.
    pub range: SeqRange,
    /// The cause of the loss.
    pub cause: Cause,
    /// Total samples collected after the last frame; 0 if unknown.
    pub collected_total: u64,
}

/// A boot of a node's host and its offset from the aggregator's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Boot {
    /// The kernel's boot ID.
    pub id: [u8; 16],
    /// Aggregator time minus the host's time since boot, in nanoseconds.
    pub offset_ns: i64,
    /// When the offset was measured.
    pub at: WallTime,
}

/// Commit results since startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Commits {
    /// Batches that are durable.
    pub done: u64,
    /// Failed batches. Their contents must be resent unless already durable.
    pub failed: u64,
    /// The last one failed.
    pub is_failing: bool,
}

impl Commits {
    /// Whether a batch has been committed or has failed.
    pub fn has(&self, ticket: CommitId) -> bool {
        self.done + self.failed >= ticket.0
    }
}

/// Identifies a commit batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct CommitId(pub u64);

/// One value of one series.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Sample {
    /// When it was sampled.
    pub at: WallTime,
    /// Its value.
    pub value: f64,
}

/// An unframed sample: individually timestamped, from a writer that is not a node, or a node's staleness marker.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct UnframedSample {
    /// The series.
    pub id: SeriesId,
    /// The value and its time, with millisecond precision.
    pub sample: Sample,
}

/// The outcome of appending an unframed sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendOutcome {
    /// Stored, and durable once the batch named by [`Append::ticket`] commits.
    Kept,
    /// A duplicate of a stored sample.
    Known,
    /// The series already has a different value at that time, which is retained.
    Conflict,
    /// Rejected: the write buffer is full because the disk is stalled.
    Full,
}

/// One of a node's two frame streams. Each has its own sessions, indices and delta chains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Lane {
    /// Frames sent as they are sampled.
    Live,
    /// Backfill.
    Late,
}

/// Ended epochs remembered per node.
pub const ENDED_MAX: usize = 64;

/// The write interface. Calls for one lane of a node come from one session at a time.
pub trait Append: Send + Sync + 'static {
    /// Returns a series' ID, assigning one if the series is new.
    fn intern(&self, node: NodeId, spec: &SeriesSpec) -> SeriesId;
    /// Returns a series' ID if it has one.
    fn series_id(&self, _node: NodeId, _spec: &SeriesSpec) -> Option<SeriesId> {
        None
    }
    /// Starts a session: indices and groups restart at zero.
    fn begin(&self, node: NodeId, lane: Lane);
    /// Registers columns.
    fn register(&self, node: NodeId, lane: Lane, columns: &NewColumns);
    /// Retires columns. Their series become stale with the next frame, unless they are registered again before it.
    fn retire(&self, node: NodeId, lane: Lane, indices: &[Index]);
    /// Stores a decoded frame; `decoder` is the state after it. The ledger records the frame once it is durable.
    /// Returns false if it will never be durable. A frame without `origin` is not recorded in a ledger.
    fn keep(
        &self,
        place: (NodeId, Lane),
        origin: Option<Origin>,
        record: FrameRecord<'_>,
        decoder: &Decoder,
    ) -> bool;
    /// Appends unframed samples in any order. An engine without support for them rejects all.
    fn put(&self, _writer: NodeId, _class: SeriesClass, samples: &[UnframedSample]) -> Vec<AppendOutcome> {
        vec![AppendOutcome::Full; samples.len()]
    }
    /// A writer's series whose newest unframed sample from `from` to `to` is not a staleness marker.
    fn unended(&self, _writer: NodeId, _from: WallTime, _to: WallTime) -> Vec<SeriesSpec> {
        Vec::new()
    }
    /// Records a frame without samples in the ledger once durable. Returns as [`Append::keep`] does.
    fn beat(&self, node: NodeId, seq: u64, origin: Origin) -> bool;
    /// Marks frames as lost in the ledger once durable. Returns as [`Append::keep`] does.
    fn close(&self, node: NodeId, lost: Lost) -> bool;
    /// Records the clock offset of a host boot. The newest measurement wins.
    fn boot(&self, node: NodeId, boot: Boot);
    /// The boots that are remembered.
    fn boots(&self, node: NodeId) -> Vec<Boot>;
    /// Records when a live frame of `window` was sampled.
    fn note_frame(&self, _node: NodeId, _window: Window, _frame: ReceivedFrame) {}
    /// The last durable records of [`Append::note_frame`], newest first.
    fn last_frames(&self, _node: NodeId) -> Vec<ReceivedFrame> {
        Vec::new()
    }
    /// Closes an epoch's ledger once the agent holds none of its frames, so that frames resent from a copy of the
    /// agent's disk count as duplicates. The last [`ENDED_MAX`] epochs are remembered.
    fn end(&self, node: NodeId, epoch: Epoch);
    /// The ledger of an epoch's durable frames.
    fn durable(&self, node: NodeId, epoch: Epoch) -> Ledger;
    /// Frames that were durable but are unreadable and have not been resent, by epoch, ascending.
    fn spoilt(&self, _node: NodeId) -> Vec<(Epoch, SeqRange)> {
        Vec::new()
    }
    /// The ledgers of all of a node's epochs, including uncommitted frames.
    fn known(&self, node: NodeId) -> Vec<(Epoch, Ledger)>;
    /// The batch that covers everything appended so far. Without a call, it may be committed seconds later.
    fn ticket(&self) -> CommitId;
    /// Requests a commit now, without waiting for the group-commit interval.
    fn hurry(&self);
    /// Like [`Append::hurry`], but may commit on the calling thread, and so block on the disk.
    fn commit_now(&self) {
        self.hurry();
    }
    /// Subscribes to commit results.
    fn commits(&self) -> watch::Receiver<Commits>;
    /// Drops data older than `before`.
    fn expire(&self, before: WallTime);
    /// Drops all data of a node.
    fn forget(&self, node: NodeId);
}
