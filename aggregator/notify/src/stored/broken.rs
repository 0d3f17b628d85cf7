//! Stored receivers and routes that are not fully in effect, such as after a change of the configuration file.

use super::{Definitions, MergedSettings, RECEIVER};
use crate::config::NotifyConfig;
use crate::receiver::ReceiverConfig;
use crate::routing::receiver_errors;
use std::fmt;
use std::sync::Arc;

/// A stored receiver or route that is not fully in effect.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BrokenSetting {
    /// `receiver` or `route`.
    pub kind: &'static str,
    /// Its name.
    pub name: String,
    /// The cause.
    pub problem: String,
}

impl BrokenSetting {
    /// What the operator can do about it.
    pub fn advice(&self) -> String {
        let BrokenSetting { kind, name, .. } = self;
        format!(
            "correct the configuration file, or run `quorate {kind}s add {name} … --replace` or `quorate {kind}s remove {name}`"
        )
    }
}

impl fmt::Display for BrokenSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stored {} {} is not fully in effect: {:.500}", self.kind, self.name, self.problem)
    }
}

/// Validates the fallback and rate limit of each stored receiver as the file's are. Invalid ones give way to the defaults.
pub(super) fn check_receiver_policies(
    definitions: &Definitions,
    file: &NotifyConfig,
    merged: &mut MergedSettings,
) {
    for name in definitions.names(RECEIVER).into_iter().filter(|name| !file.receiver.contains_key(*name)) {
        let Some(error) = receiver_errors(&merged.config, name).into_iter().next() else { continue };
        merged.problems.entry((RECEIVER, name.to_owned())).or_insert(error.text);

        if let Some(receiver) = merged.config.receiver.get_mut(name) {
            let defaults = ReceiverConfig::default();
            receiver.fallback = defaults.fallback;
            receiver.pages_per_minute_max = defaults.pages_per_minute_max;
        }
    }
}

/// Hands the problems to the dispatcher.
pub(super) fn publish(merged: &mut MergedSettings) {
    let broken = merged.problems.iter().map(|((kind, name), problem)| BrokenSetting {
        kind,
        name: name.clone(),
        problem: problem.clone(),
    });
    Arc::make_mut(&mut merged.settings.terms).broken = broken.collect();
}
