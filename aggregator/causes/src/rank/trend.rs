//! Tells new and surging log patterns from the usual ones.

use crate::gather::{BUCKET_S, Bucket, Facts, Lines, Pattern};
use crate::shift::{self, Point};
use crate::window::Window;
use std::ops::Range;

/// A pattern that was silent for this long has come back.
const SILENCE_S: f64 = 60.0;
/// A pattern is new only if it was absent for this long, and for this many of its usual intervals.
const ABSENT_MIN_S: f64 = 10.0;
const ABSENT_INTERVALS: f64 = 4.0;
const SURGE_SIZE_MIN: f64 = 3.0;
const SURGE_LINES_MIN: f64 = 10.0;

/// How a pattern behaved around the onset.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Trend {
    /// It appeared, after this many earlier episodes.
    New {
        when: Range<f64>,
        count: u64,
        episodes: usize,
    },
    Surging(shift::Shift),
    Steady,
}

pub(super) type Trends<'a> = Vec<(&'a Pattern, Trend)>;

pub(super) fn of_patterns(facts: &Facts) -> Trends<'_> {
    facts.patterns.iter().map(|pattern| (pattern, trend(&pattern.lines, &facts.window))).collect()
}

/// Whether an episode ended with the previous failure, so that a line at `next` starts another.
fn is_repaired(episode: Bucket, next: f64, window: &Window) -> bool {
    let interval = (episode.last - episode.first) / episode.count as f64;
    episode.count as f64 >= SURGE_LINES_MIN
        && (episode.last..next).contains(&window.recovered)
        && next - episode.last >= ABSENT_MIN_S.max(ABSENT_INTERVALS * interval)
}

fn trend(lines: &Lines, window: &Window) -> Trend {
    let mut episodes = Vec::new();
    for bucket in lines.buckets.values().rev() {
        match episodes.pop() {
            None => episodes.push(*bucket),
            Some(mut last)
                if bucket.first - last.last < SILENCE_S && !is_repaired(last, bucket.first, window) =>
            {
                last.join(*bucket);
                episodes.push(last);
            }
            Some(last) => episodes.extend([last, *bucket]),
        }
    }

    let earlier = episodes.partition_point(|it| it.first <= window.since + SILENCE_S / 2.0).saturating_sub(1);
    let Some(current) = episodes.get(earlier) else { return Trend::Steady };
    let silent_since = earlier.checked_sub(1).map_or(window.observed, |previous| episodes[previous].last);
    let absent = current.first - silent_since;
    let interval = (current.last - current.first) / (current.count.max(2) - 1) as f64;

    let is_ongoing = current.last >= window.earliest - SILENCE_S;
    if is_ongoing && absent >= ABSENT_MIN_S.max(ABSENT_INTERVALS * interval) {
        return Trend::New { when: current.first..current.last, count: current.count, episodes: earlier };
    }
    if (current.count as f64) < SURGE_LINES_MIN {
        return Trend::Steady;
    }

    let whole_buckets = ((window.until - window.observed) / BUCKET_S) as u32;
    let rate = |number: u32| Point {
        at: window.until - f64::from(number) * BUCKET_S,
        value: lines.buckets.get(&number).map_or(0.0, |bucket| bucket.count as f64 / BUCKET_S),
    };
    let rates: Vec<Point> = (0..whole_buckets).rev().map(rate).collect();

    let focus = window.focus();
    let surge = shift::rise(&rates, &(focus.start..focus.end + BUCKET_S));
    let surge = surge.filter(|it| it.size() >= SURGE_SIZE_MIN && it.mean >= SURGE_SIZE_MIN * it.before);
    let surge = surge.filter(|it| it.mean * BUCKET_S * it.points_after as f64 >= SURGE_LINES_MIN);
    surge.map_or(Trend::Steady, Trend::Surging)
}
