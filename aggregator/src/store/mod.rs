//! Store: the floor. It keeps what was received and gives it back, and imports nothing of ours but the words.
//!
//! Writers and readers meet at two small traits, [`Append`] and [`Select`], so that another engine can take
//! the place of the embedded one. The newest value of every series is held apart, in [`live`].

mod alike;
pub mod bucket;
pub mod embedded;
mod listen;
pub mod live;

pub use bucket::{Bucket, Resolution};
pub use listen::{Arrival, Listen, Shape, Standing};

use quorate_common::cell::{Decoder, FrameHead, GroupId, Index};
use quorate_common::ledger::{Ledger, Totals};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{CellForm, SeriesClass, SeriesSpec, Window};
use quorate_common::model::session::{Epoch, SeqRange};
use quorate_common::model::time::WallTime;
use quorate_common::tally::{Cause, Tally};
use std::collections::HashSet;
use std::sync::Arc;
use tokio::sync::watch;

/// A series of one node. Numbers are dense for each node and not used again while the series is kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SeriesId(pub u32);

/// What stands at one session index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Column {
    /// The series; `None` for one that was rejected, whose cells are decoded and dropped.
    pub id: Option<SeriesId>,
    /// How its cells become values.
    pub form: CellForm,
    /// The group that it is sampled with.
    pub group: GroupId,
}

/// Columns of one group that begin in a session, without a hole from `first`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewColumns {
    /// The group.
    pub group: GroupId,
    /// The delta chain of the group.
    pub window: Window,
    /// How long its history is kept.
    pub class: SeriesClass,
    /// Session index of the first.
    pub first: Index,
    /// The columns.
    pub columns: Vec<Column>,
}

/// One frame as it is kept.
#[derive(Clone, Copy, Debug)]
pub struct FrameRecord<'a> {
    /// When it was sampled, on the aggregator's time line.
    pub at: WallTime,
    /// Its place in its chain.
    pub head: FrameHead,
    /// Bitmap of the sampled groups, as received.
    pub groups: &'a [u8],
    /// Changed cells, as received.
    pub cells: &'a [u8],
    /// It was kept before, in an earlier session: it is only there for the frames that follow it.
    pub again: bool,
}

/// Where a frame stands among all that its agent collected: what its ledger learns of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The start of the agent that its number counts in.
    pub epoch: Epoch,
    /// Samples collected in the epoch before it, and with it.
    pub totals: Totals,
    /// Of those in it, how many belong to series that are kept.
    pub admitted: u64,
}

impl Origin {
    /// What becomes of its samples when it is kept.
    pub fn tally(&self) -> Tally {
        Tally::of_frame(self.totals.after.wrapping_sub(self.totals.before), self.admitted)
    }
}

/// Frames that will not come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lost {
    /// Whose numbers these are.
    pub epoch: Epoch,
    /// All that are unknown of these.
    pub range: SeqRange,
    /// Why.
    pub cause: Cause,
    /// What had been collected after the last; 0 if nobody knows.
    pub collected_total: u64,
}

/// A boot of a node's host, and where it lies on our time line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Boot {
    /// As the kernel names it.
    pub id: [u8; 16],
    /// Our time less the host's time since boot, in nanoseconds.
    pub offset_ns: i64,
    /// When that was learned.
    pub at: WallTime,
}

/// How batches went since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Commits {
    /// Batches that are durable.
    pub done: u64,
    /// Batches that failed: what was in them and not durable before must be sent again.
    pub failed: u64,
    /// The last one failed.
    pub is_failing: bool,
}

impl Commits {
    /// Whether a batch was decided.
    pub fn has(&self, ticket: Ticket) -> bool {
        self.done + self.failed >= ticket.0
    }
}

/// Of the batch that something is in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(pub u64);

/// Which samples of a node there are, for whoever holds some of them and wants to know whether they still are right.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Edition {
    /// Frames that were kept.
    pub frames: u64,
    /// How often something changed that lies before the newest frame: what came late, or was let go.
    pub revisions: u64,
    /// The newest frame.
    pub newest: WallTime,
}

impl Edition {
    /// Samples came that were taken from `first` to `last`.
    pub fn grow(&mut self, first: WallTime, last: WallTime) {
        self.frames += 1;
        self.revisions += u64::from(first < self.newest);
        self.newest = self.newest.max(last);
    }
}

/// One value of one series.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Sample {
    /// When it was sampled.
    pub at: WallTime,
    /// Its value.
    pub value: f64,
}

/// A sample that came in no frame: of a writer that is no node, with a time of its own.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Loose {
    /// The series.
    pub id: SeriesId,
    /// When, to the millisecond, and what.
    pub sample: Sample,
}

/// What became of a loose sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It is kept, and durable with the batch that [`Append::ticket`] names.
    Kept,
    /// It was there already.
    Known,
    /// The series had another value at that time, which stays.
    Conflict,
    /// There is no room: the disk does not come back.
    Full,
}

/// Which of a node's two streams of frames. Each has sessions, indices and chains of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Lane {
    /// As it is sampled.
    Live,
    /// Of earlier.
    Late,
}

/// Ended epochs of a node that are remembered.
pub const ENDED_MAX: usize = 64;

/// Takes what sessions receive. Calls for one lane of a node come from one session at a time.
pub trait Append: Send + Sync + 'static {
    /// The number of a series of a node; given anew if the series is not known.
    fn intern(&self, node: NodeId, spec: &SeriesSpec) -> SeriesId;
    /// A new session: indices and groups count from zero again.
    fn begin(&self, node: NodeId, lane: Lane);
    /// Columns begin.
    fn register(&self, node: NodeId, lane: Lane, columns: &NewColumns);
    /// Columns end.
    fn retire(&self, node: NodeId, lane: Lane, indices: &[Index]);
    /// A frame was decoded; `decoder` is the state after it. Its ledger learns it once it is durable, which it will
    /// never be if this is false. Without `origin` nobody counts it.
    fn keep(
        &self,
        place: (NodeId, Lane),
        origin: Option<Origin>,
        record: FrameRecord<'_>,
        decoder: &Decoder,
    ) -> bool;
    /// Takes samples that come in no frame, in any order. An engine that has no place for them takes none.
    fn put(&self, _writer: NodeId, _class: SeriesClass, samples: &[Loose]) -> Vec<Fate> {
        vec![Fate::Full; samples.len()]
    }
    /// A frame without samples, which its ledger learns once it is durable; as with [`Append::keep`].
    fn beat(&self, node: NodeId, seq: u64, origin: Origin) -> bool;
    /// Frames will not come: their ledger closes them once that is durable; as with [`Append::keep`].
    fn close(&self, node: NodeId, lost: Lost) -> bool;
    /// Where a boot of the node's host lies; the newest word on it counts.
    fn boot(&self, node: NodeId, boot: Boot);
    /// The boots that are remembered.
    fn boots(&self, node: NodeId) -> Vec<Boot>;
    /// The agent holds nothing of an epoch any more: its ledger is closed, so that what comes all the same, from a
    /// copy of the agent's disk, is known. The last [`ENDED_MAX`] are remembered.
    fn end(&self, node: NodeId, epoch: Epoch);
    /// What is durable of an epoch.
    fn durable(&self, node: NodeId, epoch: Epoch) -> Ledger;
    /// Frames that were durable and cannot be read any more, if nobody has them: by epoch, and ascending.
    fn spoilt(&self, _node: NodeId) -> Vec<(Epoch, SeqRange)> {
        Vec::new()
    }
    /// All epochs of a node, and what will be durable of them if nothing fails.
    fn known(&self, node: NodeId) -> Vec<(Epoch, Ledger)>;
    /// The batch that has everything that was appended so far.
    fn ticket(&self) -> Ticket;
    /// Somebody can do nothing until that batch is decided: it does not wait for more.
    fn hurry(&self);
    /// Tells of every batch.
    fn commits(&self) -> watch::Receiver<Commits>;
    /// Lets go of what is older than `before`.
    fn expire(&self, before: WallTime);
    /// Lets go of everything of a node.
    fn forget(&self, node: NodeId);
}

/// Series that match, and their numbers.
pub type Matching = [(SeriesId, SeriesSpec)];

/// A label, and the values of which it has to have one.
pub type Exact<'a> = (&'a str, Vec<&'a str>);

/// Gives back what was appended.
pub trait Select: Send + Sync + 'static {
    /// All series of a node that match.
    fn find(&self, node: NodeId, matches: &dyn Fn(&SeriesSpec) -> bool) -> Vec<(SeriesId, SeriesSpec)>;
    /// Who has series and is no node; their numbers are below zero, where the registry has none.
    fn writers(&self) -> Vec<NodeId> {
        Vec::new()
    }
    /// No sample of a node is older than this. Some store may not know better than that.
    fn oldest(&self, _node: NodeId) -> WallTime {
        WallTime(0)
    }
    /// Samples of before this moment may have been let go, where only buckets are left; and buckets of a resolution,
    /// where only those of the next are. Without retention nothing was.
    fn thinned(&self, _resolution: Option<Resolution>) -> WallTime {
        WallTime(i64::MIN)
    }
    /// The series of a node that may have a sample from `from` to `to`, as far as that is known without reading them;
    /// an engine that does not know says nothing.
    fn present(&self, _node: NodeId, _from: WallTime, _to: WallTime) -> Option<HashSet<SeriesId>> {
        None
    }
    /// How often a reader went without something that is damaged, or that the disk did not give. He gets the rest, so
    /// that rules go on when a disk fails; if this grew while he read, what he has may not be all.
    fn unread(&self) -> u64 {
        0
    }
    /// Which samples of a node there are now; an engine that does not know says nothing.
    fn edition(&self, _node: NodeId) -> Option<Edition> {
        None
    }
    /// From now on somebody hears the frames of a node, as long as he is there; says what stands where in them. An engine
    /// that tells nobody says nothing.
    fn listen(&self, _node: NodeId, _listener: &Arc<dyn Listen>) -> Option<Standing> {
        None
    }
    /// All series of a node that have this name and match; an engine that keeps a list of names looks at no others.
    fn named(
        &self,
        node: NodeId,
        name: &str,
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        self.find(node, &|spec| *spec.metric.name == *name && matches(spec))
    }
    /// The same, where it is known of some labels what they say: an engine may have a list of those. Whatever matches
    /// has to have them all.
    fn exact(
        &self,
        node: NodeId,
        (name, _): (&str, &[Exact<'_>]),
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        self.named(node, name, matches)
    }
    /// Whether that list is up to date. If not, the next to look into it makes it so, or waits for whoever does.
    fn is_indexed(&self, _node: NodeId) -> bool {
        true
    }
    /// Whether there is any of those: an engine with such a list looks no further than the first.
    fn any(
        &self,
        node: NodeId,
        (name, exact): (&str, &[Exact<'_>]),
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> bool {
        !self.exact(node, (name, exact), matches).is_empty()
    }
    /// The series of a name that match, of one node after the other: `show` is called with the place of each node that
    /// has any. An engine that knows which nodes are alike looks once for all of these.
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
    /// The same if no disk has to be waited for.
    fn cached(
        &self,
        _node: NodeId,
        _series: &[SeriesId],
        _from: WallTime,
        _to: WallTime,
    ) -> Option<Vec<Vec<Sample>>> {
        None
    }
    /// The buckets of some series of a node that begin from `from` to `to`, both included, oldest first; one list
    /// for each. They reach back further than samples do.
    fn rolled(
        &self,
        node: NodeId,
        series: &[SeriesId],
        resolution: Resolution,
        from: WallTime,
        to: WallTime,
    ) -> Vec<Vec<Bucket>>;
}
