//! A received frame, as delivery accounting sees it.

use super::Cause;
use quorate_common::cell::{Decoder, FrameHead};
use quorate_common::ledger::Totals;
use quorate_common::model::session::Epoch;
use quorate_common::model::time::WallTime;
use quorate_tsdb::{Lane, Origin};

/// The sample counts of one frame.
#[derive(Clone, Copy, Debug)]
pub struct FrameCounts {
    /// Its sequence number.
    pub seq: u64,
    /// Samples collected in its epoch, including this frame.
    pub collected_total: u64,
    /// Samples in this frame.
    pub sampled: u64,
    /// How many of those belong to admitted series.
    pub admitted: u64,
    /// Why the frame cannot be stored at all, if so.
    pub outside: Option<Cause>,
}

impl FrameCounts {
    pub(super) fn origin(&self, epoch: Epoch) -> Origin {
        let before = self.collected_total.saturating_sub(self.sampled);
        Origin { epoch, totals: Totals { before, after: self.collected_total }, admitted: self.admitted }
    }
}

/// A frame's content, and the decoder state after it.
#[derive(Clone, Copy, Debug)]
pub struct Content<'a> {
    /// The stream that it arrived on: live or backfill.
    pub lane: Lane,
    /// When it was sampled, in aggregator time.
    pub at: WallTime,
    /// Its position in its chain.
    pub head: FrameHead,
    /// Bitmap of the sampled groups, as received.
    pub groups: &'a [u8],
    /// Changed cells, as received.
    pub cells: &'a [u8],
    /// The decoder state after this frame.
    pub decoder: &'a Decoder,
}

/// How a received frame was classified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrival {
    /// Not seen before.
    New,
    /// A duplicate: it is decoded to continue its chain, but not stored again.
    Known,
    #[doc(hidden)]
    Unkept,
}

impl Arrival {
    /// Not stored, because there are too many holes below it or the store rejected it. It updates only the latest
    /// values, and the agent keeps it.
    pub const NOT_STORED: Arrival = Arrival::Unkept;
}
