//! Writes the samples of failed commits again, for a writer that has no sender to resend them.

use super::UnframedBuffers;
use crate::wal::buffer::Log;
use crate::{AppendOutcome, Sample, UnframedSample};
use quorate_common::model::node::NodeId;

impl UnframedBuffers {
    /// Moves one window of samples that are not in the WAL into it. They stay where they are if its buffer is full.
    pub(crate) fn rewrite(&mut self, writer: NodeId, log: &Log) {
        let Some(pile) = self.piles.iter().find(|pile| !pile.is_logged()).cloned() else { return };
        let mut samples = Vec::with_capacity(pile.count);
        for (id, track) in pile.series().filter_map(|id| Some((id, pile.series.get(id)?))) {
            let points = track.points().map(|(time, value)| Sample { at: pile.at(time), value });
            samples.extend(points.map(|sample| UnframedSample { id, sample }));
        }
        if !self.put((writer, pile.class), &samples, Some(log)).contains(&AppendOutcome::Full) {
            self.piles.retain(|other| other.is_logged() || other.span != pile.span);
        }
    }
}
