//! What a write stored and rejected.

use super::{NEVER, Refusal, rejection_message};
use quorate_common::model::time::WallTime;
use quorate_tsdb::{AppendOutcome, UnframedSample};
use std::collections::BTreeMap;

/// The result of a write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// Samples stored, including exact duplicates.
    pub kept: u64,
    /// Samples rejected, by reason.
    pub refused: BTreeMap<Refusal, u64>,
    /// A description of the first rejection.
    pub first: Option<String>,
}

impl Outcome {
    /// Counts rejected samples of one series. `why` is called only for the first rejection.
    pub fn refuse(&mut self, reason: Refusal, samples: u64, why: impl FnOnce() -> String) {
        if samples > 0 {
            *self.refused.entry(reason).or_default() += samples;
            self.first.get_or_insert_with(why);
        }
    }

    /// Counts the store's results for the samples of one series, and returns the time of the newest stored one.
    pub(super) fn note(
        &mut self,
        samples: &[UnframedSample],
        results: &[AppendOutcome],
        series: impl Fn() -> String,
    ) -> WallTime {
        let mut newest = NEVER;
        let mut kept = 0;
        for (UnframedSample { sample, .. }, result) in samples.iter().zip(results) {
            let reason = match result {
                AppendOutcome::Kept | AppendOutcome::Known => {
                    newest = newest.max(sample.at);
                    kept += 1;
                    continue;
                }
                AppendOutcome::Conflict => Refusal::Conflict,
                AppendOutcome::Full => Refusal::Room,
            };
            self.refuse(reason, 1, || rejection_message(&series(), sample.at, reason));
        }

        self.kept += kept;
        newest
    }

    /// Merges another outcome into this one.
    pub fn join(&mut self, other: Outcome) {
        self.kept += other.kept;
        for (reason, count) in other.refused {
            *self.refused.entry(reason).or_default() += count;
        }
        self.first = self.first.take().or(other.first);
    }
}
