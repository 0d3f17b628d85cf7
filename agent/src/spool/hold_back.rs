//! Tracks frames that the aggregator has stored but not replicated. The spool keeps them for the next leader, and does
//! not send them again to this one.
//!
//! ```text
//!   1 ─────── replicated ─────────── durable ─────────── newest
//!     deleted             held back          due once old
//! ```
//!
//! The session reports on the current epoch. For an earlier one the spool asks by backfill: before it sends any of it,
//! and again whenever the leader has written a checkpoint.

use quorate_common::model::backfill::Known;
use quorate_common::model::session::Epoch;
use std::collections::{BTreeMap, BTreeSet};

/// What a leader has checkpointed of one epoch. The default stands for an aggregator without a lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// The leader's term.
    pub term: u64,
    /// Frames up to this one survive the loss of the leader's disk. `None` if nothing is to be held back.
    pub replicated: Option<u64>,
}

impl Checkpoint {
    /// The frames among `known` that the spool may delete.
    pub(super) fn released(self, known: &Known) -> Known {
        match self.replicated {
            Some(mark) => Known { epoch: known.epoch, durable: mark.min(known.durable), ..Known::default() },
            None => known.clone(),
        }
    }
}

/// What the session's leader has stored.
#[derive(Debug, Default)]
pub(super) struct HoldBack {
    session: Checkpoint,
    durable: BTreeMap<Epoch, Known>,
    /// Epochs on which the leader has reported since its last checkpoint.
    fresh: BTreeSet<Epoch>,
}

impl HoldBack {
    /// The term of the session's leader.
    pub(super) fn term(&self) -> u64 {
        self.session.term
    }

    /// Records the session's checkpoint.
    pub(super) fn follow(&mut self, checkpoint: Checkpoint) {
        if checkpoint.term != self.session.term || checkpoint.replicated.is_none() {
            self.durable.clear();
        }
        if std::mem::replace(&mut self.session, checkpoint) != checkpoint {
            self.fresh.clear();
        }
    }

    /// Records the durable frames of an epoch.
    pub(super) fn record(&mut self, known: &Known) {
        if self.session.replicated.is_some() {
            self.durable.insert(known.epoch, known.clone());
            self.fresh.insert(known.epoch);
        }
    }

    /// Whether the leader has all these frames.
    pub(super) fn covers(&self, epoch: Epoch, first: u64, last: u64) -> bool {
        self.durable.get(&epoch).is_some_and(|known| known.covers(first, last))
    }

    /// Whether the leader may have frames of this epoch, and has not reported on it.
    pub(super) fn is_unknown(&self, epoch: Epoch) -> bool {
        self.session.replicated.is_some() && !self.durable.contains_key(&epoch)
    }

    /// Whether the leader may have replicated more of this epoch than it last reported.
    pub(super) fn is_stale(&self, epoch: Epoch) -> bool {
        self.session.replicated.is_some() && !self.fresh.contains(&epoch)
    }
}
