//! Converts Prometheus' protobuf exposition to the text format, in which native histograms become classic ones.
//!
//! The body is a series of length-delimited `MetricFamily` messages. Only one of their metrics is decoded at a time.

mod message;

use crate::error::ScrapeError;
use crate::histogram::{ExponentialHistogram, HistogramError, bound_text, expand_spans};
use message::{Family, Histogram, METRIC_FIELD, Metric};
use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

pub(crate) const MEDIA_TYPE: &str =
    "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited";
const TYPES: [&str; 6] = ["counter", "gauge", "summary", "untyped", "histogram", "gaugehistogram"];
const METRIC_BYTES_MAX: usize = 256 << 10;
const VARINT_BYTES_MAX: usize = 10;

type Emit<'a> = &'a mut dyn FnMut(&str) -> Result<(), ScrapeError>;

/// Converts one body.
#[derive(Default)]
pub(crate) struct Converter {
    /// The start of a family.
    partial: Vec<u8>,
    warning: Option<String>,
}

/// Converts a whole body.
///
/// # Errors
/// The body is invalid.
pub fn protobuf_to_text(body: &[u8]) -> Result<String, String> {
    let mut converter = Converter::default();
    let mut text = String::new();
    let fed = converter.feed(body, &mut |line| {
        text.push_str(line);
        Ok(())
    });
    fed.and_then(|()| converter.finish()).map(|_| text).map_err(|error| error.to_string())
}

impl Converter {
    /// Passes the lines of the families that this part of the body completes to `emit`.
    pub(crate) fn feed(&mut self, chunk: &[u8], emit: Emit<'_>) -> Result<(), ScrapeError> {
        let mut bytes = std::mem::take(&mut self.partial);
        bytes.extend_from_slice(chunk);
        let mut rest = &bytes[..];
        while let Some(family) = delimited(&mut rest)? {
            self.family(family, emit)?;
        }
        bytes.drain(..bytes.len() - rest.len());
        self.partial = bytes;
        Ok(())
    }

    /// Ends the body. Returns a warning if buckets were left out.
    pub(crate) fn finish(self) -> Result<Option<String>, ScrapeError> {
        if self.partial.is_empty() { Ok(self.warning) } else { Err(invalid("the body is truncated")) }
    }

    fn family(&mut self, mut rest: &[u8], emit: Emit<'_>) -> Result<(), ScrapeError> {
        let family = Family::decode(rest).map_err(invalid)?;
        let kind = TYPES.get(family.kind as usize).ok_or_else(|| invalid("unknown metric type"))?;
        let name = escape(&family.name);
        emit(&format!("# HELP \"{name}\" {}\n# TYPE \"{name}\" {kind}\n", escape(&family.help)))?;

        while !rest.is_empty() {
            let (field, wire_type) = decode_key(&mut rest).map_err(invalid)?;
            if (field, wire_type) != (METRIC_FIELD, WireType::LengthDelimited) {
                skip_field(wire_type, field, &mut rest, DecodeContext::default()).map_err(invalid)?;
                continue;
            }
            let bytes = delimited(&mut rest)?.filter(|bytes| bytes.len() <= METRIC_BYTES_MAX);
            let bytes = bytes.ok_or_else(|| invalid("a metric is larger than 256 KiB"))?;
            self.metric(&name, &Metric::decode(bytes).map_err(invalid)?, emit)?;
        }
        Ok(())
    }

    fn metric(&mut self, name: &str, metric: &Metric, emit: Emit<'_>) -> Result<(), ScrapeError> {
        let labels =
            metric.labels.iter().map(|it| format!(",\"{}\"=\"{}\"", escape(&it.name), escape(&it.value)));
        let labels: String = labels.collect();
        let time = if metric.timestamp_ms == 0 { String::new() } else { format!(" {}", metric.timestamp_ms) };
        let mut line = |suffix: &str, own: Option<(&str, f64)>, value: f64| {
            let own =
                own.map(|(label, bound)| format!(",{label}=\"{}\"", bound_text(bound))).unwrap_or_default();
            emit(&format!("{{\"{name}{suffix}\"{labels}{own}}} {value:?}{time}\n"))
        };

        if let Some(number) = metric.gauge.or(metric.counter).or(metric.untyped) {
            line("", None, number.value)?;
        } else if let Some(summary) = &metric.summary {
            summary
                .quantiles
                .iter()
                .try_for_each(|it| line("", Some(("quantile", it.quantile)), it.value))?;
            line("_sum", None, summary.sum)?;
            line("_count", None, summary.count as f64)?;
        } else if let Some(histogram) = &metric.histogram {
            let count = histogram.float_count.max(histogram.count as f64);
            let buckets = buckets(name, histogram, count).unwrap_or_else(|error| {
                self.warning.get_or_insert_with(|| format!("skipped the buckets of {name:.200}: {error}"));
                Vec::new()
            });
            for (bound, count) in buckets.into_iter().chain([(f64::INFINITY, count)]) {
                line("_bucket", Some(("le", bound)), count)?;
            }
            line("_sum", None, histogram.sum)?;
            line("_count", None, count)?;
        }
        Ok(())
    }
}

/// The finite buckets. Classic ones come first, because existing queries may name their bounds.
fn buckets(name: &str, histogram: &Histogram, count: f64) -> Result<Vec<(f64, f64)>, HistogramError> {
    let classic = histogram.buckets.iter().filter(|bucket| bucket.bound < f64::INFINITY);
    let classic: Vec<_> = classic.map(|it| (it.bound, it.float_count.max(it.count as f64))).collect();
    let zero_count = histogram.float_zero_count.max(histogram.zero_count as f64);
    let has_spans = !histogram.positive_spans.is_empty() || !histogram.negative_spans.is_empty();
    if !classic.is_empty() || !(has_spans || histogram.zero_threshold > 0.0 || zero_count > 0.0) {
        return Ok(classic);
    }

    let negative =
        expand_spans(&histogram.negative_spans, &histogram.negative_deltas, &histogram.negative_counts)?;
    let positive =
        expand_spans(&histogram.positive_spans, &histogram.positive_deltas, &histogram.positive_counts)?;
    Ok(ExponentialHistogram::new(histogram.schema, count, zero_count, negative, positive)?
        .classic_buckets(name))
}

/// Takes a message with a length prefix, if it is complete.
fn delimited<'a>(rest: &mut &'a [u8]) -> Result<Option<&'a [u8]>, ScrapeError> {
    let mut after = *rest;
    let length = match decode_varint(&mut after) {
        Ok(length) => usize::try_from(length).unwrap_or(usize::MAX),
        Err(_) if rest.len() < VARINT_BYTES_MAX => return Ok(None),
        Err(error) => return Err(invalid(error)),
    };
    let Some((message, after)) = after.split_at_checked(length) else { return Ok(None) };
    *rest = after;
    Ok(Some(message))
}

fn escape(text: &str) -> String {
    text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n")
}

fn invalid(cause: impl std::fmt::Display) -> ScrapeError {
    ScrapeError::Protobuf(cause.to_string())
}

#[cfg(test)]
mod tests {
    use super::message::{Bucket, Label};
    use super::*;
    use crate::histogram::BucketSpan;

    fn convert(histogram: Histogram) -> (Vec<String>, Option<String>) {
        let labels = vec![Label { name: "a.b".into(), value: "\"\n".into() }];
        let metric = Metric { labels, histogram: Some(histogram), timestamp_ms: 7, ..Metric::default() };
        let mut family = Family { name: "h".into(), kind: 4, ..Family::default() }.encode_to_vec();
        prost::encoding::message::encode(METRIC_FIELD, &metric, &mut family);
        let body = [&[family.len() as u8][..], &family].concat();
        assert!(protobuf_to_text(&body[..body.len() - 1]).unwrap_err().contains("truncated"));
        let (mut converter, mut lines) = (Converter::default(), Vec::new());
        let mut emit = |line: &str| {
            lines.push(line.trim().replace(r#","a.b"="\"\n""#, "").replace('"', ""));
            Ok(())
        };
        body.chunks(3).for_each(|chunk| converter.feed(chunk, &mut emit).unwrap());
        (lines.split_off(1), converter.finish().unwrap())
    }

    #[test]
    fn native_buckets_are_converted_unless_there_are_classic_ones_or_they_are_invalid() {
        let (positive_spans, positive_deltas) = (vec![BucketSpan { offset: 8, length: 2 }], vec![1, 2]);
        let native = Histogram {
            count: 4,
            sum: 8.5,
            schema: 3,
            positive_spans,
            positive_deltas,
            ..Histogram::default()
        };
        let totals = ["{h_bucket,le=+Inf} 4.0 7", "{h_sum} 8.5 7", "{h_count} 4.0 7"];
        let (lines, _) = convert(native.clone());
        let at = lines.iter().position(|line| line == "{h_bucket,le=2.0} 1.0 7").unwrap();
        assert_eq!(lines[at + 1], "{h_bucket,le=2.8284271247461903} 4.0 7");
        assert_eq!(lines[lines.len() - 3..], totals);

        let buckets = vec![Bucket { bound: 2.1, count: 3, float_count: 0.0 }];
        let (lines, _) = convert(Histogram { buckets, ..native.clone() });
        assert_eq!(lines, [&["{h_bucket,le=2.1} 3.0 7"][..], &totals].concat());

        let (lines, warning) = convert(Histogram { positive_deltas: vec![1], ..native });
        assert_eq!(lines, totals);
        assert_eq!(warning.unwrap(), "skipped the buckets of h: its spans do not match its buckets");
    }
}
