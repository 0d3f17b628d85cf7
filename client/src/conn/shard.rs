//! Collects the shards that were unreachable during a command, so that no incomplete result goes without a warning.

use super::Connection;
use quorate_proto::v1::UnreachableShard;
use std::sync::PoisonError;

/// What an unreachable shard means for a call. A command that makes several calls reports the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effect {
    Silences,
    Status,
    Targets,
    Alerts,
    SilenceChange,
}

impl Connection {
    /// Records the shards that a response lacks.
    pub(super) fn note_unreachable(&self, shards: &[UnreachableShard], effect: Effect) {
        let mut unreachable = self.unreachable.lock().unwrap_or_else(PoisonError::into_inner);
        for UnreachableShard { name, reason, .. } in shards {
            let (greatest, _) = unreachable.entry(name.clone()).or_insert_with(|| (effect, reason.clone()));
            *greatest = effect.max(*greatest);
        }
    }

    /// One warning for each shard that a response lacked.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let warning = |(name, (effect, reason)): (&String, &(Effect, String))| {
            let effect = match effect {
                Effect::Silences => "its silences may differ",
                Effect::Status => "the state of its clusters is unknown",
                Effect::Targets => "its targets are missing",
                Effect::Alerts => "its alerts are missing",
                Effect::SilenceChange => "the change takes effect there once it is reachable again",
            };
            format!("warning: shard {name} is unreachable, so {effect}: {reason}")
        };
        self.unreachable.lock().unwrap_or_else(PoisonError::into_inner).iter().map(warning).collect()
    }
}
