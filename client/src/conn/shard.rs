//! Collects the shards that a command's results lack, so that no incomplete result goes without a warning.

use super::Connection;
use quorate_proto::v1::UnreachableShard;
use std::sync::PoisonError;
use tonic::metadata::MetadataMap;

/// The note of `shard_omission`. Unlike the field, it also comes with errors and from earlier aggregators.
const NOTE_KEY: &str = "quorate-shard-note";

/// What an unreachable shard means for a call. A command that makes several calls reports the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effect {
    Silences,
    Status,
    Gaps,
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

    /// Records the note of a response that covers only the aggregator's own shard.
    pub(super) fn note_omission(&self, metadata: &MetadataMap) {
        let note = metadata.get(NOTE_KEY).and_then(|note| note.to_str().ok());
        self.omissions.lock().unwrap_or_else(PoisonError::into_inner).extend(note.map(str::to_owned));
    }

    /// The same connection with a list of warnings of its own, for a call that is no part of the result.
    pub(crate) fn without_warnings(&self) -> Connection {
        Connection::over(self.channel.clone(), self.limit)
    }

    /// What the responses so far lacked of other shards.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let warning = |(name, (effect, reason)): (&String, &(Effect, String))| {
            let effect = match effect {
                Effect::Silences => "its silences may differ",
                Effect::Status => "the state of its clusters is unknown",
                Effect::Gaps => "its gaps are missing",
                Effect::Targets => "its targets are missing",
                Effect::Alerts => "its alerts are missing",
                Effect::SilenceChange => "the change takes effect there once it is reachable again",
            };
            format!("shard {name} is unreachable, so {effect}: {reason}")
        };

        let omissions = self.omissions.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let unreachable = self.unreachable.lock().unwrap_or_else(PoisonError::into_inner);
        unreachable.iter().map(warning).chain(omissions).collect()
    }
}
