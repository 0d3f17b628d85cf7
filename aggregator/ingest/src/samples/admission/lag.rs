//! Finds the targets whose samples keep arriving too late for rules, by watching a few old series of each.
//!
//! A backfill or a sender that is catching up gains on the clock. A wrong clock keeps pace with it.

use super::{HOUR, Intake, NEVER, SECOND, lock};
use crate::samples::batch::{KeyHasher, SeriesKey};
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_tsdb::owner::Writer;
use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, RandomState};

/// Instant queries miss a sample of this age.
const LOOKBACK_NS: i64 = 300 * SECOND;
/// How long a lag must last, and for how many further samples.
const STEADY_NS: i64 = 300 * SECOND;
const SAMPLES_MIN: u64 = 3;
/// How much a steady lag may shrink.
const JITTER_NS: i64 = 15 * SECOND;
const SERIES_PER_TARGET_MAX: usize = 4;
const SERIES_MAX: usize = 400;

#[derive(Default)]
pub(super) struct WriterLag(HashMap<SeriesKey, SeriesLag, BuildHasherDefault<KeyHasher>>);

struct SeriesLag {
    /// Its job and instance.
    target: [String; 2],
    newest: WallTime,
    received: WallTime,
    /// The time between its last two deliveries, once there were two.
    interval_ns: Option<i64>,
    /// The present lag, when it began, and the samples since.
    lag_ns: i64,
    since: WallTime,
    samples: u64,
}

impl Intake {
    /// The writer, job and instance of the targets whose timestamps are steadily too old for instant queries.
    pub fn lagging_targets(&self, now: WallTime) -> BTreeSet<[String; 3]> {
        let mut writers = lock(&self.writers).clone();
        let mut found = BTreeSet::new();
        // The aggregator's own series are from no target.
        writers.remove(&Writer::own());
        for (writer, state) in &writers {
            for series in lock(state).lag.0.values().filter(|it| it.is_steady() && it.is_active(now)) {
                let [job, instance] = series.target.clone();
                found.insert([writer.name().to_string(), job, instance]);
            }
        }
        found
    }
}

impl WriterLag {
    /// Notes the newest sample of a series in a write. Returns whether it is old and its series is not watched.
    pub(super) fn note(&mut self, key: SeriesKey, newest: WallTime, now: WallTime) -> bool {
        let is_old = newest != NEVER && now.0 - newest.0 >= LOOKBACK_NS;
        let Some(series) = self.0.get_mut(&key) else { return is_old };
        if newest > series.newest && is_old {
            series.advance(newest, now);
        } else if newest > series.newest {
            self.0.remove(&key);
        }
        false
    }

    /// Starts to watch some of a write's old series, given their positions. Decoding all would slow a backfill down.
    pub(super) fn watch_some(
        &mut self,
        old: &[(usize, SeriesKey, WallTime)],
        decode: &dyn Fn(usize) -> Result<SeriesSpec, String>,
        now: WallTime,
    ) {
        if old.is_empty() {
            return;
        }

        self.0.retain(|_, series| series.is_active(now));

        // A sender repeats its order, so fixed positions would miss targets.
        let step = old.len().div_ceil(SERIES_PER_TARGET_MAX);
        let first = RandomState::new().hash_one(now.0) as usize % step;
        for &(at, key, newest) in old.iter().skip(first).step_by(step).take(SERIES_MAX - self.0.len()) {
            let Ok(spec) = decode(at) else { continue };
            let target = ["job", "instance"].map(|name| spec.labels.get(name).unwrap_or_default().to_owned());
            if self.0.values().filter(|it| it.target == target).count() < SERIES_PER_TARGET_MAX {
                let lag_ns = now.0 - newest.0;
                let series = SeriesLag {
                    target,
                    newest,
                    received: now,
                    interval_ns: None,
                    lag_ns,
                    since: now,
                    samples: 0,
                };
                self.0.insert(key, series);
            }
        }
    }
}

impl SeriesLag {
    fn advance(&mut self, newest: WallTime, now: WallTime) {
        let lag_ns = now.0 - newest.0;
        // An overloaded sender loses some ground. A backfill in occasional pieces loses nearly all.
        if (-JITTER_NS..=JITTER_NS + (now.0 - self.since.0) / 2).contains(&(lag_ns - self.lag_ns)) {
            self.samples += 1;
        } else {
            self.lag_ns = lag_ns;
            self.since = now;
            self.samples = 0;
        }
        self.interval_ns = Some(now.0 - self.received.0);
        self.newest = newest;
        self.received = now;
    }

    fn is_steady(&self) -> bool {
        self.samples >= SAMPLES_MIN && self.received.0 - self.since.0 >= STEADY_NS
    }

    fn is_active(&self, now: WallTime) -> bool {
        (now.0 - self.received.0).abs() <= LOOKBACK_NS + self.interval_ns.map_or(HOUR, |ns| 2 * ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::admission::{Incoming, WriteSettings};
    use quorate_common::model::label::Labels;
    use quorate_tsdb::Sample;
    use quorate_tsdb::db::Db;
    use quorate_tsdb::owner::series;
    use std::sync::Arc;

    #[test]
    fn only_a_steady_lag_names_its_target() {
        let time = |second: i64| WallTime((1_000_000 + second) * SECOND);
        let incoming = |instance: &str, second: i64| Incoming {
            spec: series("m".into(), Labels::new([("instance", instance), ("job", "j")]).unwrap()),
            samples: vec![Sample { at: time(second), value: 1.0 }],
        };
        for (case, lag_s, seconds_per_minute, is_named) in [
            ("wrong clock", 600, 60, true),
            ("wrong zone", 7_200, 60, true),
            ("overloaded", 600, 50, true),
            ("visible", 240, 60, false),
            ("catching up", 3_000, 70, false),
            ("backfill", 80_000, 3_600, false),
            ("slow backfill", 3_000, 5, false),
            ("repeated", 600, 0, false),
        ] {
            let (intake, writer) = (Intake::new(Arc::new(Db::default())), Writer::caller("token:a"));
            let write = |second: i64, own_second: i64| {
                let both = [incoming("timely", second), incoming("late", own_second)];
                assert_eq!(
                    intake.take(&writer, &both, WriteSettings { series_max: 5, now: time(second) }).kept,
                    2
                );
                Vec::from_iter(intake.lagging_targets(time(second)))
            };
            for minute in 0..10 {
                let expected = (is_named && minute >= 5).then(|| ["rw:a", "j", "late"].map(str::to_owned));
                assert_eq!(
                    write(minute * 60, minute * seconds_per_minute - lag_s),
                    Vec::from_iter(expected),
                    "{case}"
                );
            }
            assert!(intake.lagging_targets(time(1_000)).is_empty(), "{case}: stopped");
            assert!(write(600, 600).is_empty(), "{case}: corrected");
        }
    }
}
