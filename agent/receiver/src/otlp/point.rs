//! Turns one resource or data point into labels and samples.

use super::message::{ExponentialBuckets, ExponentialPoint};
use super::message::{HistogramPoint, KeyValue, NO_RECORDED_VALUE, NumberPoint, Resource, SummaryPoint};
use super::name::label_name;
use super::origin;
use super::wire::WireError;
use crate::store::{Mode, Span, StoreError};
use quorate_common::appender::series;
use quorate_common::model::label::{LABEL_BYTES_MAX, LabelError, Labels};
use quorate_common::model::series::SeriesSpec;
use quorate_scrape::histogram::{Buckets, ExponentialHistogram, HistogramError, bound_text};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum buckets or quantiles of one point.
const BUCKETS_MAX: usize = 1_000;
/// The job of the agent's own series.
const OWN_JOB: &str = "quorate";
/// Resource attributes that SDKs add by themselves and that often contain passwords.
const SECRET: [&str; 2] = ["process.command_args", "process.command_line"];

/// Why data points were rejected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PointError {
    #[error(transparent)]
    Wire(#[from] WireError),
    #[error(transparent)]
    Label(#[from] LabelError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Exponential(#[from] HistogramError),
    #[error(
        "resources, scopes and metric names use up their limit of {} bytes: send fewer different ones",
        origin::BYTES_MAX
    )]
    Attributes,
    #[error("the request has another value with the same attributes and time: give each its own attributes")]
    Duplicate,
    #[error(
        "only its count and sum are stored, because three quarters of `receiver.series_max` are used: raise it"
    )]
    NoRoomForBuckets,
    #[error("its type is missing or not supported")]
    Type,
    #[error("its aggregation temporality is neither delta (1) nor cumulative (2)")]
    Temporality,
    #[error("its name has no letter or digit, or its name or unit is too long")]
    Name,
    #[error("it has neither `asDouble` nor `asInt`")]
    Value,
    #[error("it needs ascending bounds, and one more bucket count than bounds")]
    Bounds,
    #[error("it has more than {BUCKETS_MAX} buckets or quantiles")]
    Buckets,
    #[error("`service.name` is `{OWN_JOB}`, which is reserved for the agent's own series")]
    OwnJob,
}

/// The samples of one data point.
pub(crate) struct Point {
    pub samples: Vec<(SeriesSpec, f64)>,
    pub mode: Mode,
    pub span: Span,
    /// The keys of its attributes before translation.
    pub keys: String,
    pub conversion: Conversion,
}

/// How a point's buckets were made from exponential ones.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Conversion {
    None,
    Exact,
    /// They are estimated from wider ones.
    Interpolated,
}

/// The identity of a resource, and its other attributes.
pub(crate) struct Target {
    job: Arc<str>,
    instance: Arc<str>,
    attributes: Vec<(String, String)>,
    /// The attributes that become labels of every series.
    promoted: Vec<(String, String)>,
}

/// What the points of one metric share.
pub(crate) struct Family<'a> {
    pub target: &'a Target,
    pub name: Arc<str>,
    pub mode: Mode,
}

type Pairs = Vec<(Arc<str>, Arc<str>)>;

impl Target {
    /// Derives `job` and `instance`. A resource without an instance ID is identified by host and process.
    pub(crate) fn new(resource: Resource, hostname: &str, promoted: &[String]) -> Result<Target, PointError> {
        let all = resource.attributes.into_iter().map(KeyValue::into_text);
        let mut all: BTreeMap<String, String> = all.filter(|(_, value)| !value.is_empty()).collect();
        let promoted = promoted.iter().filter_map(|key| Some((key.clone(), all.get(key)?.clone()))).collect();
        let name = all.remove("service.name").unwrap_or_else(|| "unknown_service".to_owned());
        let job = all.remove("service.namespace").map_or_else(|| name.clone(), |it| format!("{it}/{name}"));

        let instance = all.remove("service.instance.id").unwrap_or_else(|| {
            let host = all.get("host.name").map_or(hostname, String::as_str);
            all.get("process.pid").map_or_else(|| host.to_owned(), |pid| format!("{host}:{pid}"))
        });

        if job == OWN_JOB {
            return Err(PointError::OwnJob);
        }

        all.retain(|key, value| !SECRET.contains(&key.as_str()) && value.len() <= LABEL_BYTES_MAX);
        Ok(Target {
            job: job.into(),
            instance: instance.into(),
            attributes: all.into_iter().collect(),
            promoted,
        })
    }

    /// The attributes that are not part of `job` or `instance`, by label name.
    pub(crate) fn origin(&self) -> origin::Pairs {
        translate(self.attributes.clone(), "").into_iter().collect()
    }

    /// The `target_info` sample; `None` if the resource has only identifying attributes.
    pub(crate) fn into_info(mut self) -> Result<Option<(SeriesSpec, f64)>, PointError> {
        let attributes = std::mem::take(&mut self.attributes);
        if attributes.is_empty() {
            return Ok(None);
        }
        let spec = series("target_info".into(), Labels::new(self.labels(attributes, ""))?);
        Ok(Some((spec, 1.0)))
    }

    /// `own` is a label that the caller adds.
    fn labels(&self, attributes: Vec<(String, String)>, own: &str) -> Pairs {
        let mut merged = translate(self.promoted.clone(), own);
        merged.extend(translate(attributes, own));
        let identity = [("job".into(), self.job.clone()), ("instance".into(), self.instance.clone())];
        merged.into_iter().map(|(name, value)| (name.into(), value.into())).chain(identity).collect()
    }
}

/// Label names for keys. Values whose keys translate to the same name are joined.
pub(crate) fn translate(mut attributes: Vec<(String, String)>, own: &str) -> BTreeMap<String, String> {
    attributes.sort();
    let mut merged: BTreeMap<String, String> = BTreeMap::new();
    for (key, value) in attributes {
        let mut name = label_name(&key);
        if !name.is_empty() && ["job", "instance", own].contains(&name.as_str()) {
            name.insert_str(0, "exported_");
        }
        merged.entry(name).and_modify(|all| all.extend([";", &value])).or_insert(value);
    }
    merged
}

/// The buckets or quantiles of a distribution, and how their series are named.
struct Parts {
    suffix: &'static str,
    label: &'static str,
    parts: Vec<(f64, f64)>,
    spell: fn(f64) -> String,
}

impl Family<'_> {
    pub(crate) fn number(&self, point: NumberPoint) -> Result<Point, PointError> {
        let mode = self.mode(point.flags);
        let value = point.as_double.or(point.as_int.map(|value| value as f64));
        let value = value.or((mode == Mode::Stale).then_some(0.0)).ok_or(PointError::Value)?;
        let keys = keys(&point.attributes);
        let labels = Labels::new(self.labels(point.attributes, ""))?;

        let span = Span { start_ns: point.start_time_unix_nano, end_ns: point.time_unix_nano };
        Ok(Point {
            samples: vec![(series(self.name.clone(), labels), value)],
            mode,
            span,
            keys,
            conversion: Conversion::None,
        })
    }

    pub(crate) fn histogram(&self, point: HistogramPoint) -> Result<Point, PointError> {
        let HistogramPoint { explicit_bounds: bounds, bucket_counts: mut counts, count, .. } = point;
        let mode = self.mode(point.flags);
        if mode == Mode::Stale {
            counts.resize(bounds.len() + 1, 0);
        }

        let is_complete = counts.len() == bounds.len() + 1 || counts.is_empty() && bounds.is_empty();
        if !is_complete || !bounds.is_sorted_by(|a, b| a < b) || bounds.iter().any(|bound| bound.is_nan()) {
            return Err(PointError::Bounds);
        }

        let cumulative = counts.iter().scan(0.0, |total, count| {
            *total += *count as f64;
            Some(*total)
        });
        let finite = bounds.into_iter().zip(cumulative).filter(|(bound, _)| *bound < f64::INFINITY);
        let buckets = finite.chain([(f64::INFINITY, count as f64)]).collect();

        let sum = point.sum.or((mode == Mode::Stale).then_some(0.0));
        let parts = Parts { suffix: "_bucket", label: "le", parts: buckets, spell: decimal };
        let keys = keys(&point.attributes);
        let samples = self.distribution(point.attributes, count, sum, parts)?;
        let span = Span { start_ns: point.start_time_unix_nano, end_ns: point.time_unix_nano };
        Ok(Point { samples, mode, span, keys, conversion: Conversion::None })
    }

    pub(crate) fn exponential(&self, point: ExponentialPoint) -> Result<Point, PointError> {
        let negative = indexed(point.negative);
        let positive = indexed(point.positive);
        let count = point.count as f64;
        let histogram =
            ExponentialHistogram::new(point.scale, count, point.zero_count as f64, negative, positive)?;
        let mut buckets = histogram.classic_buckets(&self.name);
        buckets.push((f64::INFINITY, count));

        let parts = Parts { suffix: "_bucket", label: "le", parts: buckets, spell: bound_text };
        let keys = keys(&point.attributes);
        let samples = self.distribution(point.attributes, point.count, point.sum, parts)?;
        let span = Span { start_ns: point.start_time_unix_nano, end_ns: point.time_unix_nano };
        Ok(Point {
            samples,
            mode: self.mode(point.flags),
            span,
            keys,
            conversion: if histogram.is_coarse() { Conversion::Interpolated } else { Conversion::Exact },
        })
    }

    pub(crate) fn summary(&self, point: SummaryPoint) -> Result<Point, PointError> {
        let quantiles = point.quantile_values.iter().map(|it| (it.quantile, it.value)).collect();
        let parts = Parts { suffix: "", label: "quantile", parts: quantiles, spell: decimal };
        let keys = keys(&point.attributes);
        let samples = self.distribution(point.attributes, point.count, Some(point.sum), parts)?;
        let span = Span { start_ns: 0, end_ns: point.time_unix_nano };
        Ok(Point { samples, mode: self.mode(point.flags), span, keys, conversion: Conversion::None })
    }

    /// `_count`, `_sum`, and one series for each bucket or quantile.
    fn distribution(
        &self,
        attributes: Vec<KeyValue>,
        count: u64,
        sum: Option<f64>,
        Parts { suffix, label, parts, spell }: Parts,
    ) -> Result<Vec<(SeriesSpec, f64)>, PointError> {
        if parts.len() > BUCKETS_MAX {
            return Err(PointError::Buckets);
        }

        let name = |suffix: &str| Arc::<str>::from(format!("{}{suffix}", self.name));
        let pairs = self.labels(attributes, label);
        let labels = Labels::new(pairs.iter().cloned())?;
        let mut samples = vec![(series(name("_count"), labels.clone()), count as f64)];
        samples.extend(sum.map(|sum| (series(name("_sum"), labels), sum)));

        let name = name(suffix);
        let label = Arc::<str>::from(label);
        for (bound, value) in parts {
            let text = spell(bound).into();
            let labels = Labels::new(pairs.iter().cloned().chain([(label.clone(), text)]))?;
            samples.push((series(name.clone(), labels), value));
        }
        Ok(samples)
    }

    fn labels(&self, attributes: Vec<KeyValue>, own: &str) -> Pairs {
        self.target.labels(attributes.into_iter().map(KeyValue::into_text).collect(), own)
    }

    fn mode(&self, flags: u32) -> Mode {
        if flags & NO_RECORDED_VALUE == 0 { self.mode } else { Mode::Stale }
    }
}

fn keys(attributes: &[KeyValue]) -> String {
    let mut keys: Vec<String> = attributes.iter().map(KeyValue::typed_key).collect();
    keys.sort();
    keys.join(",")
}

fn decimal(bound: f64) -> String {
    if bound.is_infinite() { bound_text(bound) } else { bound.to_string() }
}

/// OTLP numbers a bucket by its lower bound, Prometheus by its upper one.
fn indexed(buckets: Option<ExponentialBuckets>) -> Buckets {
    let ExponentialBuckets { offset, bucket_counts } = buckets.unwrap_or_default();
    (i64::from(offset) + 1..).zip(bucket_counts.into_iter().map(|count| count as f64)).collect()
}
