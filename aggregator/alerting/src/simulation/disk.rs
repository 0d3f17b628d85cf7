//! A simulated alerts database with atomic batch writes.

use super::mutant::Mutant;
use crate::database::{AlertRuntimeState, Batch, Checkpoint, StoredAlert};
use crate::{Alert, Transition};
use quorate_common::model::alert::AlertState;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The durable state.
#[derive(Debug, Default)]
pub(crate) struct Disk {
    pub alerts: BTreeMap<Arc<str>, StoredAlert>,
    pub transitions: Vec<Transition>,
    pub mark: Checkpoint,
    pub mutant: Option<Mutant>,
}

impl Disk {
    /// Writes idempotently by sequence number, as the database does.
    pub(crate) fn write(&mut self, batch: &Batch) {
        let is = |mutant| self.mutant == Some(mutant);
        let (keeps_alerts, keeps_gone) = (!is(Mutant::AlertsNotWritten), is(Mutant::GoneStays));
        let (keeps_transitions, keeps_acks) =
            (!is(Mutant::TransitionsNotWritten), !is(Mutant::AcksNotWritten));
        let is_numbered_again = is(Mutant::NumberedAgain);
        for kept in batch.alerts.iter().filter(|_| keeps_alerts) {
            let kept = if keeps_acks { kept.clone() } else { without_ack(kept) };
            self.alerts.insert(kept.alert.id.clone(), kept);
        }
        for id in batch.gone.iter().filter(|_| !keeps_gone) {
            self.alerts.remove(id);
        }
        for one in batch.transitions.iter().filter(|_| keeps_transitions) {
            let last = self.transitions.last().map_or(0, |last| last.seq);
            if is_numbered_again {
                self.transitions.push(Transition { seq: last + 1, ..one.clone() });
            } else if one.seq > last {
                self.transitions.push(one.clone());
            }
        }
        self.mark = batch.mark;
    }

    /// The state that a new process loads.
    pub(crate) fn load(&self, down_ms: u64) -> (Checkpoint, Vec<StoredAlert>) {
        let mut mark = self.mark;
        match self.mutant {
            Some(Mutant::OwnTimeForgotten) => mark.own_ms = 0,
            Some(Mutant::DowntimeCounts) => mark.own_ms += down_ms,
            Some(Mutant::LivesForgotten) => return (mark, Vec::new()),
            _ => {}
        }
        (mark, self.alerts.values().filter(|kept| kept.memory.is_some()).cloned().collect())
    }

    /// Checks that sequence numbers are gapless and match the checkpoint.
    pub(crate) fn check(&self) -> Result<(), String> {
        let is_whole = self.transitions.iter().zip(1..).all(|(one, seq)| one.seq == seq);
        let last = self.transitions.len() as u64;
        if is_whole && last == self.mark.seq {
            Ok(())
        } else {
            Err(format!("{last} transitions, {:?}", self.mark))
        }
    }
}

fn without_ack(kept: &StoredAlert) -> StoredAlert {
    if kept.alert.state != AlertState::Acknowledged {
        return kept.clone();
    }
    let alert = Alert { state: AlertState::Firing, ack: None, ..(*kept.alert).clone() };
    let memory = kept.memory.clone().map(|mut memory: AlertRuntimeState| {
        memory.life.state = Some(AlertState::Firing);
        memory
    });
    StoredAlert { alert: Arc::new(alert), memory }
}
