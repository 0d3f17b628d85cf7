//! Observers receive each frame and unframed sample as it is stored, so that rule evaluation need not query again.
//!
//! Consumers detect late or changed data through [`crate::DataVersion`].

use crate::{AppendOutcome, Column, Lane, UnframedSample};
use quorate_common::cell::Decoder;
use quorate_common::model::time::WallTime;

/// Identifies a live session's column layout. Changes with the session or its columns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LayoutVersion {
    /// Number of sessions since startup.
    pub session: u64,
    /// Columns registered in this session.
    pub begun: usize,
    /// Columns retired in this session.
    pub ended: usize,
}

/// A snapshot of the columns of a node's live session.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SessionLayout {
    /// The layout's version.
    pub shape: LayoutVersion,
    /// All registered columns; retired ones have no series ID.
    pub columns: Vec<Column>,
}

/// A frame that has just been stored.
#[derive(Clone, Copy, Debug)]
pub struct Arrival<'a> {
    /// The lane it arrived on.
    pub lane: Lane,
    /// Its stored timestamp.
    pub at: WallTime,
    /// Its layout version, if it arrived on the live lane.
    pub shape: LayoutVersion,
    /// Bitmap of the groups that it sampled.
    pub sampled: &'a [u8],
    /// Holds the latest cell of every column.
    pub decoder: &'a Decoder,
}

/// Observes the data of one node or writer. Blocks its writes while it runs.
pub trait Observer: Send + Sync {
    /// Called after a frame is stored.
    fn hear(&self, arrival: &Arrival<'_>);

    /// Called after unframed samples are appended, with the outcome of each. Not called for the staleness markers of
    /// retired columns.
    fn appended(&self, _samples: &[UnframedSample], _outcomes: &[AppendOutcome]) {}

    /// Called when samples that were observed may have been removed.
    fn invalidate(&self) {}
}
