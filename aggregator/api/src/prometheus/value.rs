//! JSON encoding of samples: values are lossless decimal strings, and times are numbers of seconds.

use quorate_promql::NativeHistogram;
use serde::Serialize;
use serde::ser::{SerializeStruct, Serializer};
use std::io::Write;

/// Appends a time in milliseconds as seconds.
pub(crate) fn put_time(out: &mut Vec<u8>, at_ms: i64) {
    // Writing to a `Vec` cannot fail.
    match at_ms % 1000 {
        0 => serde_json::to_writer(out, &(at_ms / 1000)).ok(),
        _ => write!(out, "{}", at_ms as f64 / 1000.0).ok(),
    };
}

/// Appends a value as a JSON string. Integers and common magnitudes need no allocation.
pub(crate) fn put_number(out: &mut Vec<u8>, value: f64) -> Result<(), serde_json::Error> {
    const EXACT_MAX: f64 = 1e15;
    let size = value.abs();
    let whole = value as i64;
    out.push(b'"');

    let is_integer = whole as f64 == value;
    let would_lose_sign = whole == 0 && value.is_sign_negative();
    if is_integer && !would_lose_sign && size < EXACT_MAX {
        serde_json::to_writer(&mut *out, &whole)?;
    } else if (1e-5..EXACT_MAX).contains(&size) {
        serde_json::to_writer(&mut *out, &value)?;
    } else {
        out.extend_from_slice(text_of(value).as_bytes());
    }

    out.push(b'"');
    Ok(())
}

/// A value that serializes as a string.
pub(crate) struct Number(pub f64);

impl Serialize for Number {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&text_of(self.0))
    }
}

/// The shortest string that round-trips, with an exponent for very large or small values.
pub(crate) fn text_of(value: f64) -> String {
    let size = value.abs();
    match value {
        _ if value.is_nan() => "NaN".to_owned(),
        f64::INFINITY => "+Inf".to_owned(),
        f64::NEG_INFINITY => "-Inf".to_owned(),
        _ if size == 0.0 || (1e-6..1e21).contains(&size) => format!("{value}"),
        _ => {
            let text = format!("{value:e}");
            let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
            let (sign, exponent) = exponent.strip_prefix('-').map_or(('+', exponent), |rest| ('-', rest));
            format!("{digits}e{sign}{exponent:0>2}")
        }
    }
}

/// A native histogram.
pub(crate) struct Histogram<'a>(pub &'a NativeHistogram);

/// Which boundaries of a bucket are inclusive.
#[derive(Clone, Copy)]
enum Ends {
    /// The upper one.
    Upper = 0,
    /// The lower one.
    Lower = 1,
    /// Both.
    Both = 3,
}

impl Serialize for Histogram<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let own = self.0;
        let below = own.below_zero().map(|span| (Ends::Lower, span));
        let around = own.around_zero().map(|span| (Ends::Both, span));
        let above = own.above_zero().map(|span| (Ends::Upper, span));
        let buckets: Vec<_> = below
            .chain(around)
            .chain(above)
            .map(|(ends, span)| (ends as u8, Number(span.lower), Number(span.upper), Number(span.count)))
            .collect();

        let mut object = serializer.serialize_struct("histogram", 3)?;
        object.serialize_field("count", &Number(own.count))?;
        object.serialize_field("sum", &Number(own.sum))?;

        if !buckets.is_empty() {
            object.serialize_field("buckets", &buckets)?;
        }
        object.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_promql::native::Bucket;
    use serde_json::json;

    #[test]
    fn formats_values_losslessly() {
        for (value, text) in [
            (2.0, "2"),
            (-0.0, "-0"),
            (0.1 + 0.2, "0.30000000000000004"),
            (1e20, "100000000000000000000"),
            (1e21, "1e+21"),
            (1.5e-7, "1.5e-07"),
            (0.000001, "0.000001"),
            (-0.00001234, "-0.00001234"),
            (123456789012345680.0, "123456789012345680"),
            (1234567890.125, "1234567890.125"),
            (-17.0, "-17"),
            (0.0, "0"),
            (f64::MAX, "1.7976931348623157e+308"),
            (5e-324, "5e-324"),
            (f64::INFINITY, "+Inf"),
            (f64::NEG_INFINITY, "-Inf"),
            (f64::NAN, "NaN"),
        ] {
            assert_eq!(text_of(value), text);
            let mut out = Vec::new();
            put_number(&mut out, value).unwrap();
            assert_eq!(String::from_utf8(out).unwrap(), format!("{text:?}"));
        }
    }

    #[test]
    fn formats_times_as_seconds() {
        for (ms, text) in [(4_000, "4"), (1_435_781_430_781, "1435781430.781"), (-1, "-0.001"), (500, "0.5")]
        {
            let mut out = Vec::new();
            put_time(&mut out, ms);
            assert_eq!(String::from_utf8(out).unwrap(), text);
        }
    }

    #[test]
    fn encodes_histogram_bucket_boundaries() {
        let histogram = NativeHistogram {
            count: 6.0,
            sum: 2.5,
            zero_threshold: 0.5,
            zero_count: 1.0,
            positive: vec![Bucket { index: 1, count: 2.0 }],
            negative: vec![Bucket { index: 1, count: 3.0 }],
            ..NativeHistogram::default()
        };
        let expect = json!({"count": "6", "sum": "2.5", "buckets": [
            [1, "-2", "-1", "3"], [3, "-0.5", "0.5", "1"], [0, "1", "2", "2"]
        ]});
        assert_eq!(serde_json::to_value(Histogram(&histogram)).unwrap(), expect);
    }
}
