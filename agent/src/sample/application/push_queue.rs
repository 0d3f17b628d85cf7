//! The pushed samples that wait for a round. A round takes one sample of a series, normally the newest. A baseline and
//! what follows it take a round each, so that a single event shows as an increase.

use quorate_common::appender::STALE_BITS;
use quorate_common::model::series::SeriesSpec;
use quorate_receiver::Samples;
use std::collections::{HashMap, VecDeque};

/// The most samples that wait behind a baseline. Beyond that, the last is replaced.
const SEQUENCE_MAX: usize = 6;

#[derive(Debug, Default)]
pub(super) struct PushQueue {
    newest: Samples,
    /// The series that had a baseline. None of them is in `newest`.
    sequences: HashMap<SeriesSpec, VecDeque<Step>>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Baseline(f64),
    Value(f64),
    Stale,
}

impl PushQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.newest.is_empty() && self.sequences.is_empty()
    }

    pub(super) fn push(&mut self, mut samples: Samples) {
        if !self.sequences.is_empty() {
            samples.retain(|spec, value| {
                let Some(steps) = self.sequences.get_mut(spec) else { return true };
                let step = if value.to_bits() == STALE_BITS { Step::Stale } else { Step::Value(*value) };
                if steps.len() >= SEQUENCE_MAX
                    || matches!((steps.back(), step), (Some(Step::Value(_)), Step::Value(_)))
                {
                    steps.pop_back();
                }
                steps.push_back(step);
                false
            });
        }
        if self.newest.is_empty() { self.newest = samples } else { self.newest.extend(samples) }
    }

    /// A series whose value still waits needs no baseline: the sample before that value serves as one.
    pub(super) fn push_baselines(&mut self, samples: Samples) {
        for (spec, value) in samples {
            if self.newest.get(&spec).is_some_and(|waiting| waiting.to_bits() != STALE_BITS) {
                continue;
            }
            self.newest.remove(&spec);
            let steps = self.sequences.entry(spec).or_default();
            steps.pop_back_if(|step| matches!(step, Step::Stale));
            let has_restarted = value == 0.0 && steps.len() + 2 <= SEQUENCE_MAX;
            if steps.is_empty() || has_restarted {
                steps.push_back(Step::Baseline(value));
            }
        }
    }

    /// The samples for one round. A sequence does not advance while its previous sample `is_waiting`.
    pub(super) fn take(&mut self, is_waiting: impl Fn(&SeriesSpec) -> bool) -> Samples {
        let mut samples = std::mem::take(&mut self.newest);
        self.sequences.retain(|spec, steps| {
            let value = steps.pop_front_if(|_| !is_waiting(spec)).map(|step| match step {
                Step::Baseline(value) | Step::Value(value) => value,
                Step::Stale => f64::from_bits(STALE_BITS),
            });
            samples.extend(value.map(|value| (spec.clone(), value)));
            !steps.is_empty()
        });
        self.sequences.shrink_to(self.sequences.len() * 2);
        samples
    }
}
