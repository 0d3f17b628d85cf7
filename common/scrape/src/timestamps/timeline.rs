//! The latest sample of each timestamped series of a target, which decides what is new in a scrape.

use quorate_common::appender::{STALE_BITS, SeriesList};
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::num::NonZeroU32;

/// How long queries return a sample.
pub(super) const LOOKBACK_MS: i64 = 300_000;
/// How far a target's clock may be ahead, as in Prometheus.
const AHEAD_MS_MAX: i64 = 600_000;
/// A target whose timestamps are all this far ahead has a wrong clock.
const SKEW_MS_MAX: i64 = 60_000;
/// The state of a series whose samples were all dropped.
const NO_SAMPLE: Latest = Latest { at_ms: i64::MIN, value: 0.0, is_tracked: false, dropped: None };

/// One line of a response.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct LineSample {
    /// The position of its series in the scrape's list.
    pub slot: usize,
    pub value: f64,
    pub at_ms: Option<i64>,
}

#[derive(Clone, Copy)]
pub(super) struct Settings {
    pub now_ms: i64,
    pub age_ms_max: i64,
    /// `track_timestamps_staleness`.
    pub tracks_staleness: bool,
}

/// What one scrape adds.
#[derive(Default)]
pub(super) struct Update {
    /// New samples and stale markers.
    pub samples: Vec<(SeriesSpec, WallTime, f64)>,
    pub warning: Option<String>,
    pub lost: Lost,
}

/// The numbers of series whose sample was dropped for its timestamp.
#[derive(Clone, Copy, Default)]
pub(crate) struct Lost {
    pub new: usize,
    /// Too old when first seen. It may have been stored before a restart or a failed scrape.
    pub already_old: usize,
}

#[derive(Default)]
pub(super) struct Timeline {
    /// All series of the last scrape, and the state of those that have had a timestamp.
    series: SeriesList,
    states: Vec<Option<Latest>>,
    /// Series that have left the response, while queries still return them.
    missing: HashMap<SeriesSpec, Latest>,
}

#[derive(Clone, Copy)]
struct Latest {
    at_ms: i64,
    value: f64,
    /// Whether the series gets a stale marker when it leaves the response.
    is_tracked: bool,
    /// A hash of the last sample that was dropped since this one.
    dropped: Option<NonZeroU32>,
}

impl Timeline {
    pub(super) fn len(&self) -> usize {
        self.states.iter().flatten().count() + self.missing.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.states.is_empty() && self.missing.is_empty()
    }

    /// Whether this series of the last scrape is timestamped.
    pub(super) fn has(&self, slot: usize) -> bool {
        self.states.get(slot).is_some_and(Option::is_some)
    }

    /// The series that a query returns now, with their values.
    pub(super) fn current(&self, now_ms: i64) -> impl Iterator<Item = (&SeriesSpec, f64)> {
        let present =
            self.series.iter().zip(&self.states).filter_map(|(spec, it)| Some((spec, it.as_ref()?)));
        let recent = present.chain(&self.missing).filter(move |(_, it)| it.at_ms > now_ms - LOOKBACK_MS);
        recent.map(|(spec, latest)| (spec, latest.value))
    }

    /// Applies a scrape. A failed one has no samples.
    pub(super) fn update(
        &mut self,
        series: &SeriesList,
        samples: &[LineSample],
        settings: Settings,
    ) -> Update {
        let mut update = Update::default();
        self.follow(series);

        self.missing.retain(|spec, latest| {
            if latest.is_tracked {
                update.samples.push((spec.clone(), wall(settings.now_ms), f64::from_bits(STALE_BITS)));
            }
            !latest.is_tracked && latest.at_ms > settings.now_ms - LOOKBACK_MS
        });

        for sample in samples.iter().filter(|sample| sample.at_ms.is_some()) {
            self.states[sample.slot].get_or_insert(NO_SAMPLE);
        }

        // A target may repeat its history, so only a series without its latest sample has lost any.
        let mut has_latest = vec![false; series.len()];
        for &LineSample { slot, value, at_ms: own } in samples {
            let (Some(latest), at_ms) = (&mut self.states[slot], own.unwrap_or(settings.now_ms)) else {
                continue;
            };

            // A timestamp from a clock that was ahead must not hold back the samples that no longer have one.
            if own.map_or(at_ms != latest.at_ms, |_| problem(at_ms, latest, settings).is_none()) {
                *latest = Latest {
                    at_ms,
                    value,
                    is_tracked: settings.tracks_staleness || own.is_none(),
                    dropped: None,
                };
                update.samples.push((series[slot].clone(), wall(at_ms), value));
            }

            has_latest[slot] |= (at_ms, value.to_bits()) == (latest.at_ms, latest.value.to_bits());
        }

        update.lost = self.count_lost(samples.iter().filter(|sample| !has_latest[sample.slot]), settings);
        update.warning = samples.iter().filter(|sample| !has_latest[sample.slot]).find_map(|sample| {
            let problem = problem(sample.at_ms?, self.states[sample.slot].as_ref()?, settings)?;
            Some(format!(
                "dropped a sample of {:.200}: its timestamp {} {problem}; correct the target, or set \
                 `honor_timestamps: false`",
                series[sample.slot].to_string(),
                sample.at_ms?
            ))
        });

        update.warning = update.warning.take().or_else(|| skew_warning(samples, settings.now_ms));
        if self.states.iter().all(Option::is_none) {
            (self.series, self.states) = Default::default();
        }
        update
    }

    /// Counts neither repeats nor slight disorder, which cAdvisor and federation cause with a correct clock.
    fn count_lost<'a>(&mut self, dropped: impl Iterator<Item = &'a LineSample>, settings: Settings) -> Lost {
        let mut newest: HashMap<usize, (i64, u64)> = HashMap::new();
        for sample in dropped {
            let own = (sample.at_ms.unwrap_or(settings.now_ms), sample.value.to_bits());
            if sample.at_ms.is_some() {
                newest.entry(sample.slot).and_modify(|known| *known = own.max(*known)).or_insert(own);
            }
        }

        let mut lost = Lost::default();
        for (slot, (at_ms, bits)) in newest {
            let Some(latest) = &mut self.states[slot] else { continue };
            let tolerant = Latest { at_ms: latest.at_ms.saturating_sub(SKEW_MS_MAX), ..*latest };
            if problem(at_ms, &tolerant, settings).is_some() {
                let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one((at_ms, bits));
                let hash = NonZeroU32::new(hash as u32);
                let is_first = latest.at_ms == NO_SAMPLE.at_ms && latest.dropped.is_none();
                if is_first && at_ms < settings.now_ms {
                    lost.already_old += 1;
                } else if latest.dropped != hash {
                    lost.new += 1;
                }
                latest.dropped = hash;
            }
        }
        lost
    }

    fn follow(&mut self, series: &SeriesList) {
        if !SeriesList::ptr_eq(&self.series, series) {
            let old = self.series.iter().zip(&self.states);
            self.missing.extend(old.filter_map(|(spec, state)| Some((spec.clone(), (*state)?))));
            self.states = series.iter().map(|spec| self.missing.remove(spec)).collect();
            self.missing.shrink_to_fit();
            self.series = series.clone();
        }
    }
}

/// Why a sample is not stored.
fn problem(
    at_ms: i64,
    latest: &Latest,
    Settings { now_ms, age_ms_max, .. }: Settings,
) -> Option<&'static str> {
    match () {
        () if at_ms > now_ms + AHEAD_MS_MAX => Some("is over 10m in the future"),
        () if at_ms <= now_ms - age_ms_max && age_ms_max == LOOKBACK_MS => Some("is over 5m old"),
        () if at_ms <= now_ms - age_ms_max => Some("is over 1h old"),
        () if at_ms <= latest.at_ms => Some("is not after that of the previous sample"),
        () => None,
    }
}

/// Samples with a wrong clock's timestamps are stored, but queries miss them or return them late.
fn skew_warning(samples: &[LineSample], now_ms: i64) -> Option<String> {
    let times = || samples.iter().filter_map(|sample| sample.at_ms);
    let oldest = times().min()?;
    let newest = times().max()?;
    let problem = match () {
        () if newest <= now_ms - LOOKBACK_MS => "over 5m old, so instant queries miss their samples",
        () if oldest > now_ms + SKEW_MS_MAX => "over 1m in the future",
        () => return None,
    };
    Some(format!("all timestamps are {problem}; check the target's clock, or set `honor_timestamps: false`"))
}

fn wall(ms: i64) -> WallTime {
    WallTime(ms.saturating_mul(1_000_000))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::appender::series;
    use quorate_common::model::label::Labels;

    /// Scrapes lines of name, value and second. Returns what is new, what is current, and the warning.
    fn scrape(
        timeline: &mut Timeline,
        now: i64,
        lines: &[(&str, f64, Option<i64>)],
        tracks: bool,
    ) -> [String; 3] {
        let mut names: Vec<&str> = lines.iter().map(|line| line.0).collect();
        names.dedup();
        let list = names.iter().map(|name| series((*name).into(), Labels::default())).collect();
        let sample = |&(name, value, second): &(&str, f64, Option<i64>)| {
            let slot = names.iter().position(|known| *known == name).unwrap();
            LineSample { slot, value, at_ms: second.map(|second| second * 1_000) }
        };
        let settings = Settings { now_ms: now * 1_000, age_ms_max: LOOKBACK_MS, tracks_staleness: tracks };
        let update = timeline.update(&list, &lines.iter().map(sample).collect::<Vec<_>>(), settings);
        let new = update
            .samples
            .iter()
            .map(|(spec, at, value)| format!("{spec}={value}@{} ", at.as_millis() / 1_000));
        let current = timeline.current(settings.now_ms).map(|(spec, value)| format!("{spec}={value} "));
        [new.collect(), current.collect(), update.warning.unwrap_or_default()]
            .map(|it: String| it.trim().to_owned())
    }

    #[test]
    fn a_sample_is_stored_once_and_is_current_for_five_minutes() {
        let mut timeline = Timeline::default();
        let body = [("a", 1.0, Some(10)), ("a", 3.0, Some(30)), ("a", 2.0, Some(20)), ("plain", 9.0, None)];
        assert_eq!(scrape(&mut timeline, 40, &body, false), ["a=1@10 a=3@30", "a=3", ""]);
        assert_eq!(scrape(&mut timeline, 50, &body, false), ["", "a=3", ""]);
        assert_eq!(scrape(&mut timeline, 60, &[], false), ["", "a=3", ""]);
        assert_eq!(scrape(&mut timeline, 329, &body, false), ["", "a=3", ""]);
        assert_eq!(scrape(&mut timeline, 330, &body, false)[..2], ["", ""]);
        scrape(&mut timeline, 340, &[], false);
        assert!(timeline.is_empty());
    }

    #[test]
    fn a_series_ends_with_a_marker_if_it_is_tracked_or_has_lost_its_timestamp() {
        let mut timeline = Timeline::default();
        scrape(&mut timeline, 10, &[("a", 1.0, Some(5))], true);
        assert_eq!(scrape(&mut timeline, 20, &[("b", 1.0, Some(15))], false), ["a=NaN@20 b=1@15", "b=1", ""]);
        assert_eq!(scrape(&mut timeline, 30, &[("b", 2.0, None)], false), ["b=2@30", "b=2", ""]);
        assert_eq!(scrape(&mut timeline, 40, &[], false), ["b=NaN@40", "", ""]);
    }

    #[test]
    fn a_wrong_clock_is_reported_although_its_samples_are_stored() {
        let list: SeriesList = ["a", "b"].map(|name| series(name.into(), Labels::default())).into();
        let settings = Settings { now_ms: 1_000_000, age_ms_max: 3_600_000, tracks_staleness: false };
        let check = |seconds: [i64; 2], cause: Option<&str>| {
            let samples =
                [0, 1].map(|slot| LineSample { slot, value: 1.0, at_ms: Some(seconds[slot] * 1_000) });
            let Update { samples, warning, .. } = Timeline::default().update(&list, &samples, settings);
            assert_eq!((samples.len(), warning.is_some()), (2, cause.is_some()), "{warning:?}");
            assert!(warning.unwrap_or_default().contains(cause.unwrap_or_default()));
        };
        check([600, 700], Some("over 5m old"));
        check([1_100, 1_200], Some("over 1m in the future"));
        check([600, 1_000], None);
    }

    #[test]
    fn ignoring_timestamps_takes_effect_at_once_after_a_clock_was_ahead() {
        let mut timeline = Timeline::default();
        scrape(&mut timeline, 10, &[("a", 1.0, Some(500))], false);
        let body = [("a", 2.0, None), ("a", 3.0, None)];
        assert_eq!(scrape(&mut timeline, 20, &body, false), ["a=2@20", "a=2", ""]);
    }

    #[test]
    fn a_dropped_sample_is_named() {
        let mut timeline = Timeline::default();
        scrape(&mut timeline, 1_000, &[("a", 1.0, Some(990))], false);
        for (second, cause) in
            [(1_700, "in the future"), (600, "5m old"), (980, "not after"), (990, "not after")]
        {
            let [new, current, warning] = scrape(&mut timeline, 1_010, &[("a", 2.0, Some(second))], false);
            assert_eq!([new, current], ["", "a=1"]);
            assert!(warning.starts_with("dropped a sample of a: ") && warning.contains(cause), "{warning}");
        }
    }

    #[test]
    fn a_wrong_clock_loses_samples_but_repeats_and_lag_do_not() {
        let list: SeriesList = vec![series("a".into(), Labels::default())].into();
        let settings = Settings { now_ms: 0, age_ms_max: 3_600_000, tracks_staleness: false };
        for (case, scrapes, expect) in [
            ("set back", [(0, 1.0), (-7_200, 1.0), (-7_190, 1.0)], [0, 1, 1]),
            ("set back a little", [(0, 1.0), (-200, 1.0), (-190, 1.0)], [0, 1, 1]),
            ("ahead", [(7_200, 1.0), (7_210, 1.0), (0, 1.0)], [1, 1, 0]),
            ("stopped", [(-7_200, 1.0), (-7_200, 1.0), (-7_200, 2.0)], [0, 0, 1]),
            ("cAdvisor", [(0, 1.0), (0, 2.0), (-10, 3.0)], [0, 0, 0]),
            ("CloudWatch", [(-900, 1.0), (-900, 2.0), (-600, 3.0)], [0, 0, 0]),
        ] {
            let mut timeline = Timeline::default();
            let lost = scrapes.map(|(second, value): (i64, f64)| {
                let sample = LineSample { slot: 0, value, at_ms: Some(second * 1_000) };
                timeline.update(&list, &[sample], settings).lost
            });
            assert_eq!(lost.map(|lost| lost.new), expect, "{case}");
            assert_eq!(lost.map(|lost| lost.already_old), [usize::from(case == "stopped"), 0, 0], "{case}");
        }
    }
}
