//! Gaps for failing collectors, each from the first failure to the next success.
//!
//! A collector that fails from the first session on never had samples, and so has no gap. In the first seconds of a
//! session it is not yet known which collectors fail.

use super::timeline::{GapUpdate, SweepInput};
use quorate_common::model::gap::{Gap, GapCause};
use quorate_common::model::time::WallTime;
use std::collections::BTreeMap;
use std::time::Duration;

/// Consecutive failures before a gap opens.
const ROUNDS: u32 = 2;
/// How long after the start of a session every collector has run.
const PAUSE: Duration = Duration::from_secs(20);
/// Maximum failing collectors tracked per node.
const COLLECTORS_MAX: usize = 64;

/// The collectors of one node.
#[derive(Debug, Default)]
pub(crate) struct Collectors {
    failing: BTreeMap<String, Failing>,
    /// Suspends tracking after a session starts, until failures are known.
    pause: Option<Pause>,
    was_reported: bool,
}

#[derive(Debug, Clone, Copy)]
enum Pause {
    /// A session began since the last sweep.
    Begins,
    /// The end of the pause.
    Until(WallTime),
}

#[derive(Debug)]
struct Failing {
    since: WallTime,
    /// `None` if no gap is open: the collector never succeeded, or has not failed for long enough.
    part: Option<u64>,
    is_old: bool,
}

impl Collectors {
    /// Restores a gap that was open when the previous run ended.
    pub(crate) fn restore(&mut self, collector: &str, part: u64, since: WallTime) {
        self.failing.insert(collector.to_owned(), Failing { since, part: Some(part), is_old: false });
        self.was_reported = true;
    }

    /// Suspends tracking at the start of a session.
    pub(crate) fn pause(&mut self) {
        self.pause = Some(Pause::Begins);
    }

    /// The updates since the last sweep. `last_frame` is when the newest frame was sampled.
    pub(crate) fn sweep(
        &mut self,
        input: SweepInput<'_>,
        last_frame: WallTime,
        next: &mut u64,
    ) -> Vec<GapUpdate> {
        match self.pause {
            Some(Pause::Begins) => {
                let pause = i64::try_from(PAUSE.as_nanos()).unwrap_or(i64::MAX);
                self.pause = Some(Pause::Until(WallTime(input.now.0.saturating_add(pause))));
                return Vec::new();
            }
            Some(Pause::Until(end)) if input.now < end => return Vec::new(),
            _ => self.pause = None,
        }

        let is_first = !std::mem::replace(&mut self.was_reported, true);
        let mut reported = self.recovered(input.failing, last_frame);
        for (collector, rounds) in input.failing {
            if self.failing.len() >= COLLECTORS_MAX && !self.failing.contains_key(collector) {
                continue;
            }
            let new = || Failing { since: last_frame, part: None, is_old: is_first };
            let failing = self.failing.entry(collector.clone()).or_insert_with(new);
            if failing.part.is_none() && !failing.is_old && *rounds >= ROUNDS {
                failing.part = Some(*next);
                reported.push((*next, vec![gap(collector, failing.since, None)]));
                *next += 1;
            }
        }
        reported
    }

    fn recovered(&mut self, failing: &[(String, u32)], last_frame: WallTime) -> Vec<GapUpdate> {
        let is_failing = |name: &str| failing.iter().any(|(collector, _)| collector == name);
        let recovered = self.failing.extract_if(.., |collector, _| !is_failing(collector));
        let end = |(collector, one): (String, Failing)| {
            Some((one.part?, vec![gap(&collector, one.since, Some(last_frame))]))
        };
        recovered.filter_map(end).collect()
    }
}

fn gap(collector: &str, from: WallTime, to: Option<WallTime>) -> Gap {
    let cause = GapCause::CollectorTimeout;
    Gap { collector: Some(collector.into()), from, to, cause, samples: 0, filled: None }
}
