//! Gaps for samples that were declared lost: one per cause, extended while losses continue.

use super::timeline::{GapUpdate, SweepInput};
use quorate_common::model::gap::{Gap, GapCause};
use quorate_common::model::time::WallTime;
use std::collections::BTreeMap;
use std::time::Duration;

/// Losses with the same cause within this time are merged.
const TOGETHER: Duration = Duration::from_secs(60);
/// How often a growing loss is reported again.
const REPORT_EVERY: Duration = Duration::from_secs(10);

/// The losses of one node.
#[derive(Debug, Default)]
pub(crate) struct Losses {
    counted: BTreeMap<GapCause, u64>,
    losses: BTreeMap<GapCause, Loss>,
}

#[derive(Debug)]
struct Loss {
    part: u64,
    gap: Gap,
    seen: WallTime,
    reported_at: Option<WallTime>,
    is_news: bool,
}

impl Losses {
    /// Sets the baseline, so that earlier losses are not reported.
    pub(crate) fn begin(&mut self, dropped: &[(GapCause, u64)]) {
        self.counted = dropped.iter().copied().collect();
    }

    /// The updates since the last sweep. `place` is the best estimate of when the samples are missing.
    pub(crate) fn sweep(
        &mut self,
        input: SweepInput<'_>,
        place: (WallTime, WallTime),
        next: &mut u64,
    ) -> Vec<GapUpdate> {
        for (cause, count) in input.dropped.unwrap_or_default() {
            let before = self.counted.insert(*cause, *count).unwrap_or(0);
            if *count > before {
                self.lose(*cause, *count - before, input.now, place, next);
            }
        }

        self.losses.retain(|_, loss| loss.is_news || since(loss.seen, input.now) < TOGETHER);
        let due = |loss: &Loss| {
            loss.reported_at.is_none_or(|reported_at| since(reported_at, input.now) >= REPORT_EVERY)
        };
        let news = self.losses.values_mut().filter(|loss| loss.is_news && due(loss));
        news.map(|loss| {
            loss.reported_at = Some(input.now);
            loss.is_news = false;
            (loss.part, vec![loss.gap.clone()])
        })
        .collect()
    }

    fn lose(
        &mut self,
        cause: GapCause,
        samples: u64,
        now: WallTime,
        place: (WallTime, WallTime),
        next: &mut u64,
    ) {
        let (from, to) = if cause == GapCause::Quota { (now, now) } else { place };
        let loss = self.losses.entry(cause).or_insert_with(|| {
            let part = *next;
            *next += 1;
            let gap = Gap { collector: None, from, to: Some(to), cause, samples: 0, filled: None };
            Loss { part, gap, seen: now, reported_at: None, is_news: true }
        });
        loss.gap.samples = loss.gap.samples.saturating_add(samples);
        loss.gap.from = loss.gap.from.min(from);
        loss.gap.to = loss.gap.to.max(Some(to));
        loss.seen = now;
        loss.is_news = true;
    }
}

fn since(earlier: WallTime, now: WallTime) -> Duration {
    Duration::from_nanos(now.0.saturating_sub(earlier.0).max(0).cast_unsigned())
}
