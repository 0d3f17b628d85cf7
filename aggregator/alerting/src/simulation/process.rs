//! The engine without its tasks: engine time, the active alerts and one batch in flight.

use super::disk::Disk;
use super::mutant::Mutant;
use crate::active_alerts::ActiveAlerts;
use crate::database::Batch;
use crate::engine::EvalClock;
use crate::state::Moment;
use crate::transition_reader::TransitionUpdate;
use quorate_common::model::time::Now;
use std::sync::Arc;

/// The result of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SimWriteResult {
    /// It succeeds.
    Written,
    /// It fails.
    Refused,
    /// It succeeds, but reports a failure.
    Unclear,
}

/// One run of the process.
pub(crate) struct Process {
    pub active: ActiveAlerts,
    own: EvalClock,
    flight: Option<(Arc<Batch>, SimWriteResult, u64)>,
}

impl Process {
    /// Starts from the durable state.
    pub(crate) fn start(disk: &Disk, down_ms: u64, now: Now) -> Process {
        let (mark, kept) = disk.load(down_ms);
        Process {
            active: ActiveAlerts::restore(mark, kept),
            own: EvalClock::new(mark.own_ms, now),
            flight: None,
        }
    }

    /// The current time.
    pub(crate) fn now(&mut self, now: Now) -> Moment {
        self.own.advance(now)
    }

    /// Completes a due write and starts the next, with result and duration from `fate`. Returns what is published.
    pub(crate) fn publish(
        &mut self,
        disk: &mut Disk,
        now: Now,
        run_ms: u64,
        fate: &mut dyn FnMut() -> (SimWriteResult, u64),
    ) -> TransitionUpdate {
        if let Some((batch, fate, _)) = self.flight.take_if(|(_, _, due_ms)| *due_ms <= run_ms) {
            if fate != SimWriteResult::Refused {
                disk.write(&batch);
            }
            self.active
                .journal
                .settle(fate == SimWriteResult::Written || disk.mutant == Some(Mutant::FailedIsWritten));
        }
        let now = self.now(now);
        if self.flight.is_none()
            && let Some(batch) = self.active.journal.take(now)
        {
            let (fate, takes_ms) = fate();
            self.flight = Some((batch, fate, run_ms + takes_ms));
        }
        let mut news = self.active.journal.news(now);
        match (disk.mutant, &self.flight) {
            (Some(Mutant::NeverNotifiedFromMemory), _) => news.unkept = Arc::default(),
            (Some(Mutant::PublishedBeforeWritten), Some((batch, ..))) => news.seq = batch.mark.seq,
            _ => {}
        }
        news
    }

    /// Kills the process; the batch in flight may have been written. Returns whether changes may be lost.
    pub(crate) fn kill(self, disk: &mut Disk, has_arrived: bool) -> bool {
        if let Some((batch, ..)) = self.flight.filter(|_| has_arrived) {
            disk.write(&batch);
        }
        !self.active.journal.has(self.active.journal.change_count())
    }
}
