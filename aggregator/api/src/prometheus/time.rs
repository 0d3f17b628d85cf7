//! Parses times and durations as Prometheus does.

use promql_parser::util::parse_duration;
use quorate_common::model::time::parse_rfc3339;

/// The minimum and maximum timestamps that clients send for an open range.
const ENDS: [(&str, i64); 2] = [
    ("-292273086-05-16T16:47:06Z", i64::MIN / 1_000_000),
    ("292277025-08-18T07:12:54.999999999Z", i64::MAX / 1_000_000),
];

/// Parses fractional Unix seconds or RFC 3339 into milliseconds, clamped to the range of `i64` nanoseconds.
pub(crate) fn parse_time(text: &str) -> Result<i64, String> {
    let seconds = text.parse::<f64>().ok().filter(|seconds| seconds.is_finite());
    let ms = seconds.map(|seconds| (seconds * 1000.0).round() as i64);
    let end = || ENDS.iter().find(|(end, _)| *end == text).map(|(_, ms)| *ms);
    let ms = ms.or_else(|| parse_rfc3339(text)?.div_euclid(1_000_000).try_into().ok()).or_else(end);
    let ms = ms.ok_or_else(|| format!("cannot parse {text:?} to a valid timestamp"))?;
    Ok(ms.clamp(i64::MIN / 1_000_000, i64::MAX / 1_000_000))
}

/// Parses fractional seconds or a duration such as `1h30m` into milliseconds.
pub(crate) fn parse_duration_ms(text: &str) -> Result<i64, String> {
    if let Ok(seconds) = text.parse::<f64>() {
        if seconds.is_nan() {
            return Err(format!("cannot parse {text:?} to a valid duration"));
        }
        if (seconds * 1e9).abs() > i64::MAX as f64 {
            return Err(format!("cannot parse {text:?} to a valid duration. It overflows int64"));
        }
        return Ok((seconds * 1000.0) as i64);
    }

    // The PromQL parser rejects zero durations; here the caller decides whether zero is valid.
    if text.starts_with('0') && ["ms", "s", "m", "h", "d", "w", "y"].contains(&text.trim_start_matches('0')) {
        return Ok(0);
    }

    let duration = parse_duration(text).ok().and_then(|duration| i64::try_from(duration.as_millis()).ok());
    duration.ok_or_else(|| format!("cannot parse {text:?} to a valid duration"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_unix_seconds_and_rfc3339() {
        for (text, ms) in [
            ("4", 4_000),
            ("1435781430.781", 1_435_781_430_781),
            ("-1.5", -1_500),
            ("1e3", 1_000_000),
            ("2015-07-01T20:10:30.781Z", 1_435_781_430_781),
            ("2015-07-01T22:10:30.7815+02:00", 1_435_781_430_781),
            ("2000-02-29T00:00:00-00:30", 951_784_200_000),
            ("-292273086-05-16T16:47:06Z", i64::MIN / 1_000_000),
            ("1e300", i64::MAX / 1_000_000),
        ] {
            assert_eq!(parse_time(text), Ok(ms), "{text}");
        }
        for text in [
            "",
            "NaN",
            "inf",
            "now",
            "2015-07-01",
            "2015-02-29T00:00:00Z",
            "2015-07-01T20:10:30",
            "2015-07-01T20:10:30+25:00",
            "2015-07-01T20:10:30+1:00",
            "2015-07-01T20:10:30.Z",
            "2015-07-01T20:10:3€Z",
        ] {
            let error = parse_time(text).unwrap_err();
            assert_eq!(error, format!("cannot parse {text:?} to a valid timestamp"));
        }
    }

    #[test]
    fn parses_durations() {
        for (text, ms) in
            [("15", 15_000), ("0.5", 500), ("1h30m", 5_400_000), ("5ms", 5), ("-1", -1_000), ("00s", 0)]
        {
            assert_eq!(parse_duration_ms(text), Ok(ms), "{text}");
        }
        for text in ["", "x", "NaN", "1e10000", "1h 30m"] {
            assert!(parse_duration_ms(text).is_err(), "{text}");
        }
        let error = parse_duration_ms("1e20").unwrap_err();
        assert_eq!(error, "cannot parse \"1e20\" to a valid duration. It overflows int64");
    }
}
