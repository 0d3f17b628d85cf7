//! Time series storage. Writers use [`Append`] and readers use [`Select`], so another engine can replace the embedded
//! one, [`db`]. There, samples go to the `wal` and the `head`, are sealed into the `block_store`, then rolled up. The
//! newest value of every series is held separately, in [`latest`]. This crate depends only on `quorate_common`.

mod background;
mod block_meta;
mod block_store;
mod block_writer;
pub mod bucket;
mod chunk;
mod chunk_index;
mod chunk_reader;
mod chunk_writer;
mod compaction;
mod config;
mod data_version;
pub mod db;
mod dictionary;
mod engine;
mod file_cache;
mod format_marker;
mod future_samples;
mod head;
mod index_cache;
mod interner;
pub mod latest;
mod layout;
mod ledgers;
mod maintenance;
mod observer;
mod open;
pub mod owner;
mod packing;
mod period;
mod postings;
mod projection;
mod quarantine;
mod read_plan;
mod replay;
mod reserve;
mod retention;
mod rollup;
mod salvage;
mod sample_buffer;
mod scan;
mod scratch;
mod seal;
mod search;
mod segment;
mod select;
mod snapshot;
mod staleness;
mod transpose;
mod unframed;
mod verify;
mod wal;
mod window;

pub use bucket::{Bucket, Resolution};
pub use data_version::DataVersion;
pub use observer::{Arrival, LayoutVersion, Observer, SessionLayout};
pub use read_plan::{ReadBuffers, ReadPlan};
pub use search::{Distinct, Scope, Search};

use quorate_common::cell::{Decoder, FrameHead, GroupId, Index};
use quorate_common::ledger::{Ledger, Totals};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{CellForm, SeriesClass, SeriesSpec, Window};
use quorate_common::model::session::{Epoch, SeqRange};
use quorate_common::model::time::WallTime;
use quorate_common::sample_counts::{Cause, Tally};
use std::collections::HashSet;
use std::sync::Arc;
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
    /// Records a frame without samples in the ledger once durable. Returns as [`Append::keep`] does.
    fn beat(&self, node: NodeId, seq: u64, origin: Origin) -> bool;
    /// Marks frames as lost in the ledger once durable. Returns as [`Append::keep`] does.
    fn close(&self, node: NodeId, lost: Lost) -> bool;
    /// Records the clock offset of a host boot. The newest measurement wins.
    fn boot(&self, node: NodeId, boot: Boot);
    /// The boots that are remembered.
    fn boots(&self, node: NodeId) -> Vec<Boot>;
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
    /// The batch that covers everything appended so far.
    fn ticket(&self) -> CommitId;
    /// Requests a commit now, without waiting for the group-commit interval.
    fn hurry(&self);
    /// Subscribes to commit results.
    fn commits(&self) -> watch::Receiver<Commits>;
    /// Drops data older than `before`.
    fn expire(&self, before: WallTime);
    /// Drops all data of a node.
    fn forget(&self, node: NodeId);
}

/// Matching series and their IDs.
pub type Matching = [(SeriesId, SeriesSpec)];

/// A label name and its allowed values.
pub type Exact<'a> = (&'a str, Vec<&'a str>);

/// The read interface.
pub trait Select: Send + Sync + 'static {
    /// All series of a node that match.
    fn find(&self, node: NodeId, matches: &dyn Fn(&SeriesSpec) -> bool) -> Vec<(SeriesId, SeriesSpec)>;
    /// Writers that are not nodes. Their IDs are negative, which the registry never assigns.
    fn writers(&self) -> Vec<NodeId> {
        Vec::new()
    }
    /// A lower bound on the time of a node's oldest sample.
    fn oldest(&self, _node: NodeId) -> WallTime {
        WallTime(0)
    }
    /// The time before which retention may have deleted raw samples (`None`) or buckets of a resolution, leaving only
    /// coarser data.
    fn thinned(&self, _resolution: Option<Resolution>) -> WallTime {
        WallTime(i64::MIN)
    }
    /// The series of a node that may have samples from `from` to `to`, determined without reading samples. `None` if
    /// the engine cannot tell.
    fn present(&self, _node: NodeId, _from: WallTime, _to: WallTime) -> Option<HashSet<SeriesId>> {
        None
    }
    /// Counts reads that skipped corrupt or unreadable data. Reads return the rest, so that rules keep running when a
    /// disk fails. If the count grows during a query, the result may be incomplete.
    fn unread(&self) -> u64 {
        0
    }
    /// The current version of a node's data; `None` if the engine does not track it.
    fn edition(&self, _node: NodeId) -> Option<DataVersion> {
        None
    }
    /// Registers an observer of a node's frames until it is dropped, and returns the current layout. `None` if the
    /// engine does not support observers.
    fn listen(&self, _node: NodeId, _listener: &Arc<dyn Observer>) -> Option<SessionLayout> {
        None
    }
    /// A node's matching series with this metric name. An engine with a name index scans no others.
    fn named(
        &self,
        node: NodeId,
        name: &str,
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        self.find(node, &|spec| *spec.metric.name == *name && matches(spec))
    }
    /// Like `named`, with label constraints that an engine may look up in an index. Every series accepted by `matches`
    /// must satisfy all of them.
    fn exact(
        &self,
        node: NodeId,
        (name, _): (&str, &[Exact<'_>]),
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        self.named(node, name, matches)
    }
    /// Visits candidate series in any order, until `visit` returns false. Unlike `exact`, it need not hold them all,
    /// and may skip those outside the search's scope. The caller checks their labels.
    fn search(&self, node: NodeId, search: Search<'_>, visit: &mut dyn FnMut(SeriesId, &SeriesSpec) -> bool) {
        let found = match search.name {
            Some(name) => self.exact(node, (name, search.exact), &|_| true),
            None => self.find(node, &|_| true),
        };
        found.iter().all(|(id, spec)| visit(*id, spec));
    }
    /// Whether a node has so many ended series that a search needs a scope, and may read the disk to apply it.
    fn has_many_ended(&self, _node: NodeId) -> bool {
        false
    }
    /// Whether the label index is current. If not, the next lookup updates it or waits for an update.
    fn is_indexed(&self, _node: NodeId) -> bool {
        true
    }
    /// Whether `exact` would find any series. An engine with an index stops at the first.
    fn any(
        &self,
        node: NodeId,
        (name, exact): (&str, &[Exact<'_>]),
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> bool {
        !self.exact(node, (name, exact), matches).is_empty()
    }
    /// Calls `show` with the position and matching series of each node that has any. An engine may search once for all
    /// nodes with identical series.
    fn named_of_each(
        &self,
        nodes: &[NodeId],
        (name, matches): (&str, &dyn Fn(&SeriesSpec) -> bool),
        show: &mut dyn FnMut(usize, &Matching),
    ) {
        for (place, node) in nodes.iter().enumerate() {
            let found = self.named(*node, name, matches);
            if !found.is_empty() {
                show(place, &found);
            }
        }
    }
    /// The samples of some series of a node from `from` to `to`, both included, oldest first; one list for each.
    fn samples(&self, node: NodeId, series: &[SeriesId], from: WallTime, to: WallTime) -> Vec<Vec<Sample>>;
    /// Plans a read of several nodes' series in sorted, disjoint, inclusive ranges. A plan that exceeds `samples_max`
    /// is cut short and has no batches. `None` if the engine does not plan.
    fn plan(
        &self,
        _wanted: &[(NodeId, Vec<SeriesId>)],
        _ranges: &[(WallTime, WallTime)],
        _samples_max: u64,
    ) -> Option<ReadPlan<'_>> {
        None
    }
    /// Like `samples`, but `None` if the read would block on the disk.
    fn cached(
        &self,
        _node: NodeId,
        _series: &[SeriesId],
        _from: WallTime,
        _to: WallTime,
    ) -> Option<Vec<Vec<Sample>>> {
        None
    }
    /// The buckets of some series of a node that start from `from` to `to` inclusive, oldest first; one list per
    /// series. Buckets are retained longer than samples.
    fn rolled(
        &self,
        node: NodeId,
        series: &[SeriesId],
        resolution: Resolution,
        from: WallTime,
        to: WallTime,
    ) -> Vec<Vec<Bucket>>;
}
