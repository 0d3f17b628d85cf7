//! The record types of the WAL and the dictionary, and their encoding.
//!
//! ```text
//!   segment of one node and lane in one window:   base │ frame │ register │ frame │ retire │ frame …
//!                                        place 0   1       2         3       4        5
//! ```
//!
//! A record's position (`place`) in its segment reveals a missing predecessor, in which case replay skips to the next
//! base. Fields are varints and length-prefixed strings, and each value has one encoding. Disk contents are untrusted:
//! any input yields either a record or an error.

use crate::head::layout::Layout;
use crate::head::unframed::EncodedRuns;
use crate::{Boot, Column, Lane, Lost, NewColumns, Origin, SeriesId};
use quorate_common::cell::{FrameHead, Index, VarintError};
use quorate_common::ledger::{Piece, Totals};
use quorate_common::model::label::LabelError;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{SeriesClass, SeriesSpec};
use quorate_common::model::session::{Epoch, SeqRange};
use quorate_common::model::time::WallTime;
use std::sync::Arc;

mod read;
pub(crate) mod write;

pub(crate) use read::{RawBaseRecord, RawSeriesRecord, Reader, node_of};
pub(crate) use write::{BASE, SERIES};

/// A WAL or dictionary record.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Record<'a> {
    /// Starts a segment.
    Base(Base<'a>),
    /// Registers columns.
    Register {
        /// The node.
        node: NodeId,
        /// The lane.
        lane: Lane,
        /// Its position in the segment.
        place: u64,
        /// The columns.
        new: NewColumns,
    },
    /// Retires columns.
    Retire {
        /// The node.
        node: NodeId,
        /// The lane.
        lane: Lane,
        /// Its position in the segment.
        place: u64,
        /// Their indices.
        indices: Vec<Index>,
    },
    /// A frame as it was received.
    Frame {
        /// Its position in the segment.
        place: u64,
        /// The frame.
        frame: Frame<'a>,
    },
    /// A frame without samples, recorded only in the ledger.
    Beat {
        /// The node.
        node: NodeId,
        /// Its sequence number.
        seq: u64,
        /// Its position in the agent's output.
        origin: Origin,
    },
    /// Frames that will never arrive.
    Closed {
        /// The node.
        node: NodeId,
        /// The range and cause.
        lost: Lost,
    },
    /// An epoch's complete ledger.
    Ledger {
        /// The node.
        node: NodeId,
        /// The agent run.
        epoch: Epoch,
        /// The ledger's pieces.
        pieces: Vec<Piece>,
    },
    /// Durable frames that became unreadable.
    Unreadable {
        /// The node.
        node: NodeId,
        /// The agent run.
        epoch: Epoch,
        /// Their sequence numbers. The range may include frames of other delta chains.
        range: SeqRange,
    },
    /// An epoch has ended, which closes its ledger.
    Ended {
        /// The node.
        node: NodeId,
        /// The agent run.
        epoch: Epoch,
    },
    /// The clock offset of a host boot.
    Boot {
        /// The node.
        node: NodeId,
        /// The boot ID and offset.
        boot: Boot,
    },
    /// Assigns an ID to a series.
    Series {
        /// The node.
        node: NodeId,
        /// The series ID.
        id: SeriesId,
        /// Upper bound on its newest sample time.
        seen: WallTime,
        /// The series.
        spec: SeriesSpec,
    },
    /// Unframed samples.
    Loose {
        /// The node.
        node: NodeId,
        /// The retention class.
        class: SeriesClass,
        /// The samples.
        samples: EncodedRuns,
    },
    /// A node was removed. Its series IDs are not reused.
    Forgotten {
        /// The node.
        node: NodeId,
        /// The next series ID.
        next: SeriesId,
    },
}

/// A frame.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Frame<'a> {
    /// The node.
    pub node: NodeId,
    /// The lane.
    pub lane: Lane,
    /// Sample time on the aggregator's clock.
    pub at: WallTime,
    /// Its position in its delta chain.
    pub head: FrameHead,
    /// Its position in the agent's output; `None` if no ledger records it.
    pub origin: Option<Origin>,
    /// Already stored in an earlier session.
    pub again: bool,
    /// Bitmap of the sampled groups.
    pub groups: &'a [u8],
    /// Changed cells, as received. In a base record, a key frame of all the window's groups.
    pub cells: &'a [u8],
}

/// The start of a segment: everything needed to decode the frames that follow.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Base<'a> {
    /// The first frame, whose cells hold the whole row.
    pub frame: Frame<'a>,
    /// The column layout.
    pub layout: Arc<Layout>,
}

/// Why a record could not be parsed.
#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    /// Unknown record kind.
    #[error("unknown record kind {0}")]
    Kind(u8),
    /// The record is truncated.
    #[error("record is truncated")]
    Short,
    /// The record has trailing bytes.
    #[error("record has trailing bytes")]
    Long,
    /// A field is out of range.
    #[error("{0} is out of range")]
    Range(&'static str),
    /// A varint is invalid.
    #[error("record has an invalid varint")]
    Varint(#[from] VarintError),
    /// A string is not UTF-8.
    #[error("record has invalid UTF-8")]
    Text(#[from] std::str::Utf8Error),
    /// A metric name or label is invalid.
    #[error("record has an invalid series")]
    Series(#[from] LabelError),
}

#[cfg(test)]
mod tests;
