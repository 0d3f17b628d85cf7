//! Collects the shards that were unreachable during a command, so that no incomplete result goes without a warning.

use super::Connection;
use quorate_proto::v1::UnreachableShard;
use std::sync::PoisonError;

pub(super) const STATUS: &str = "the state of its clusters is unknown";
pub(super) const ALERTS: &str = "its alerts are missing";
pub(super) const SILENCES: &str = "its silences may differ";
pub(super) const SILENCE_CHANGE: &str = "the change takes effect there once it is reachable again";

impl Connection {
    /// Records the shards that a response lacks. A later `effect` replaces an earlier one.
    pub(super) fn note_unreachable(&self, shards: &[UnreachableShard], effect: &str) {
        let mut warnings = self.warnings.lock().unwrap_or_else(PoisonError::into_inner);
        for UnreachableShard { name, reason, .. } in shards {
            warnings
                .insert(name.clone(), format!("warning: shard {name} is unreachable, so {effect}: {reason}"));
        }
    }

    /// One warning for each shard that a response lacked.
    pub fn warnings(&self) -> Vec<String> {
        self.warnings.lock().unwrap_or_else(PoisonError::into_inner).values().cloned().collect()
    }
}

pub(super) fn names(shards: Vec<UnreachableShard>) -> Vec<String> {
    shards.into_iter().map(|shard| shard.name).collect()
}
