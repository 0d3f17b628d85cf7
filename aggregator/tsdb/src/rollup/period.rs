//! A rollup period: six hours of minute buckets, or thirty days of hour buckets.
//!
//! Each window lies within one minute-rollup period, and each of those within one hour-rollup period.

use crate::Resolution;
use quorate_common::model::time::WallTime;

const SECOND: i64 = 1_000_000_000;

/// A period of one resolution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Period {
    /// The bucket length.
    pub resolution: Resolution,
    /// Start, in seconds since the Unix epoch.
    start_s: i64,
}

impl Period {
    /// The period containing `at`.
    pub fn of(resolution: Resolution, at: WallTime) -> Period {
        let length = length_s(resolution);
        Period { resolution, start_s: at.0.div_euclid(SECOND).div_euclid(length) * length }
    }

    /// Inclusive start.
    pub fn start(self) -> WallTime {
        WallTime(self.start_s.saturating_mul(SECOND))
    }

    /// Exclusive end.
    pub fn end(self) -> WallTime {
        WallTime(self.start_s.saturating_add(length_s(self.resolution)).saturating_mul(SECOND))
    }

    /// The file name stem, with prefix `what`.
    pub fn stem(self, what: &str) -> String {
        format!("{what}-{}-{}", word(self.resolution), self.start_s)
    }

    /// Parses what [`Period::stem`] wrote, and returns the remainder.
    pub fn parse<'a>(stem: &'a str, what: &str) -> Option<(Period, &'a str)> {
        let rest = stem.strip_prefix(what)?.strip_prefix('-')?;
        let known = [Resolution::Minute, Resolution::Hour].into_iter();
        let mut found = known.filter_map(|of| Some((of, rest.strip_prefix(word(of))?.strip_prefix('-')?)));
        let (resolution, rest) = found.next()?;
        // A leading `-` is a sign; the next one is a separator.
        let end = rest.char_indices().skip(1).find(|(_, letter)| *letter == '-');
        let (start, rest) = rest.split_at_checked(end.map_or(rest.len(), |(at, _)| at))?;
        let start_s: i64 = start.parse().ok()?;
        let period = Period { resolution, start_s };
        if start_s % length_s(resolution) == 0 {
            Some((period, rest.strip_prefix('-').unwrap_or(rest)))
        } else {
            None
        }
    }
}

const fn length_s(resolution: Resolution) -> i64 {
    match resolution {
        Resolution::Minute => 6 * 3_600,
        Resolution::Hour => 30 * 86_400,
    }
}

const fn word(resolution: Resolution) -> &'static str {
    match resolution {
        Resolution::Minute => "minutes",
        Resolution::Hour => "hours",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_and_periods_nest() {
        for (resolution, at, stem) in [
            (Resolution::Minute, 21_601, "chunks-minutes-21600"),
            (Resolution::Hour, 2_591_999, "chunks-hours-0"),
            (Resolution::Minute, -1, "chunks-minutes--21600"),
        ] {
            let period = Period::of(resolution, WallTime(at * SECOND));
            assert_eq!(period.stem("chunks"), stem);
            assert_eq!(Period::parse(stem, "chunks"), Some((period, "")));
            assert_eq!(Period::parse(&format!("{stem}-7-x"), "chunks"), Some((period, "7-x")));
            let hours = Period::of(Resolution::Hour, period.start());
            assert!(hours.start() <= period.start() && period.end() <= hours.end());
        }
        for stem in ["chunks", "chunks-minutes", "chunks-minutes-", "chunks-minutes-7", "chunks-days-0"] {
            assert_eq!(Period::parse(stem, "chunks"), None, "{stem}");
        }
    }
}
