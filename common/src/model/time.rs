//! Time values. Reading a clock is left to [`crate::clock`].

use jiff::SignedDuration;
use jiff::civil::{DateTime, Time, date};
use std::fmt;
use std::ops::{Add, Sub};
use std::time::Duration;

/// Nanoseconds since this machine booted, suspended time included (`CLOCK_BOOTTIME`).
///
/// The only time that deadlines and ages are computed with: it never jumps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BootTime(pub u64);

impl BootTime {
    /// How long ago `earlier` was; zero if it lies in the future.
    pub fn since(self, earlier: BootTime) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for BootTime {
    type Output = BootTime;

    fn add(self, by: Duration) -> BootTime {
        BootTime(self.0.saturating_add(nanos(by)))
    }
}

impl Sub<Duration> for BootTime {
    type Output = BootTime;

    fn sub(self, by: Duration) -> BootTime {
        BootTime(self.0.saturating_sub(nanos(by)))
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// Nanoseconds since the Unix epoch. For timestamps, never for durations.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
#[serde(transparent)]
pub struct WallTime(pub i64);

impl WallTime {
    /// Whole milliseconds since the Unix epoch, rounded down.
    pub fn as_millis(self) -> i64 {
        self.0.div_euclid(1_000_000)
    }

    /// Seconds since the Unix epoch, with fraction.
    pub fn as_secs_f64(self) -> f64 {
        self.0 as f64 / 1e9
    }
}

impl fmt::Display for WallTime {
    /// RFC 3339 in UTC with milliseconds: `2026-11-20T19:06:00.123Z`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Every `i64` of nanoseconds is within jiff's range.
        let at = jiff::Timestamp::from_millisecond(self.as_millis()).map_err(|_| fmt::Error)?;
        write!(f, "{at:.3}")
    }
}

/// Parses RFC 3339 into nanoseconds since the Unix epoch; the years 0 to 9999 need more than an `i64`.
pub fn parse_rfc3339(text: &str) -> Option<i128> {
    // jiff also accepts other ISO 8601 forms and leap seconds, which Prometheus rejects.
    let has_shape = |text: &str, shape: &str| {
        let fits = |(byte, shape): (u8, u8)| {
            if shape == b'0' { byte.is_ascii_digit() } else { byte.eq_ignore_ascii_case(&shape) }
        };
        text.len() == shape.len() && text.bytes().zip(shape.bytes()).all(fits)
    };
    let (local, rest) = text
        .split_at_checked(19)
        .filter(|(local, _)| has_shape(local, "0000-00-00T00:00:00") && !local.ends_with("60"))?;
    let (fraction, zone) = rest.split_at(rest.find(['Z', 'z', '+', '-'])?);
    let offset = match zone.split_at(1) {
        ("Z" | "z", "") => SignedDuration::ZERO,
        (sign @ ("+" | "-"), offset) if has_shape(offset, "00:00") => {
            let offset = offset.parse::<Time>().ok()?.duration_since(Time::midnight());
            if sign == "-" { -offset } else { offset }
        }
        _ => return None,
    };

    let digits = if fraction.is_empty() { "0" } else { fraction.strip_prefix('.')? };
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }

    let since_epoch =
        local.parse::<DateTime>().ok()?.duration_since(date(1970, 1, 1).at(0, 0, 0, 0)) - offset;
    Some(since_epoch.as_nanos() + format!("{digits:0<9.9}").parse::<i128>().ok()?)
}

/// Both clocks, read together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// For ages and deadlines.
    pub boot: BootTime,
    /// For timestamps.
    pub wall: WallTime,
}

impl Now {
    /// The wall time of the boot. It changes when the wall clock steps.
    pub fn booted_ns(self) -> i64 {
        self.wall.0.saturating_sub_unsigned(self.boot.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wall_time_prints_as_rfc3339() {
        for (seconds, expect) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_400, "2000-02-29T00:00:00.000Z"),
            (1_795_201_565, "2026-11-20T19:06:05.000Z"),
            (-1, "1969-12-31T23:59:59.000Z"),
            (4_107_542_399, "2100-02-28T23:59:59.000Z"),
            (4_107_542_400, "2100-03-01T00:00:00.000Z"),
        ] {
            assert_eq!(WallTime(seconds * 1_000_000_000).to_string(), expect);
        }
    }

    #[test]
    fn ages_do_not_go_below_zero() {
        assert_eq!(BootTime(5).since(BootTime(9)), Duration::ZERO);
        assert_eq!(BootTime(9) - Duration::from_secs(1), BootTime(0));
    }
}
