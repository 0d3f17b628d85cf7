//! OTLP metrics: translates an export request into samples. A data point that cannot be stored is rejected alone, and
//! reported as a partial success.

pub(crate) mod logs;
pub(crate) mod message;
mod name;
mod origin;
mod point;
mod streams;
mod wire;

pub(crate) use streams::Streams;

use crate::store::{MemorySink, Mode, SeriesStore};
use message::{Aggregation, KeyValue, Metric, PartialSuccess, Scope, ScopeHeader};
use message::{DATA_POINTS, EXPONENTIAL_HISTOGRAM, GAUGE, HISTOGRAM, METRICS, SUM, SUMMARY};
use name::{Suffix, metric_name};
use origin::{AttributeSet, Pairs};
use point::{Family, Point, PointError, Target};
use quorate_common::model::time::BootTime;
use std::sync::Arc;
use wire::{Encoded, Field, WireError};

/// How many causes a response names.
const CAUSES_MAX: usize = 5;
/// Maximum length of a metric's name and unit together. The OpenTelemetry API allows 255 and 63.
const NAME_BYTES_MAX: usize = 1_000;
const TYPES: [Field; 5] = [GAUGE, SUM, HISTOGRAM, EXPONENTIAL_HISTOGRAM, SUMMARY];

/// The encoding of a request and its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// Binary protobuf.
    Protobuf,
    /// OTLP's JSON mapping.
    Json,
}

/// Translates a request without a running agent, for tests and fuzzing. Returns lines of `name{labels} value`, and the
/// message of the partial success.
///
/// # Errors
/// The body is not an export request.
pub fn translate_alone(body: &[u8], encoding: Encoding) -> Result<(Vec<String>, String), String> {
    let sink = Arc::new(MemorySink::default());
    let mut store = SeriesStore::new(sink.clone(), 10_000);
    let partial =
        Export::new(&mut store, &mut Streams::default(), "host", &[], BootTime(0)).run(body, encoding);
    let message = partial.map_err(|error| error.to_string())?.map(|partial| partial.error_message);
    store.flush();
    Ok((sink.take(), message.unwrap_or_default()))
}

/// The translation of one request.
pub(crate) struct Export<'a> {
    store: &'a mut SeriesStore,
    streams: &'a mut Streams,
    hostname: &'a str,
    /// The resource attributes that become labels.
    promoted: &'a [String],
    now: BootTime,
    accepted: u64,
    rejected: i64,
    /// The first cause for each of the first few metrics.
    causes: Vec<(String, String)>,
}

/// What the metrics of one scope share.
struct Sender<'a> {
    target: &'a Target,
    resource: &'a AttributeSet,
    scope: AttributeSet,
}

impl<'a> Export<'a> {
    pub(crate) fn new(
        store: &'a mut SeriesStore,
        streams: &'a mut Streams,
        hostname: &'a str,
        promoted: &'a [String],
        now: BootTime,
    ) -> Export<'a> {
        streams.begin_request();
        Export { store, streams, hostname, promoted, now, accepted: 0, rejected: 0, causes: Vec::new() }
    }

    /// Adds the request's samples to the store, and returns what was rejected.
    pub(crate) fn run(
        mut self,
        body: &[u8],
        encoding: Encoding,
    ) -> Result<Option<PartialSuccess>, WireError> {
        let request = Encoded::request(body, encoding)?;

        // A sender does not retry a request that failed, so check first that it can be stored at all.
        request.each(&[message::RESOURCE_METRICS], &mut |_, _| {})?;
        request.each(&[message::RESOURCE_METRICS], &mut |_, resource| {
            if let Err(error) = self.resource(resource) {
                self.reject("resource", 1, &error);
            }
        })?;

        let causes: Vec<String> =
            self.causes.iter().map(|(name, cause)| format!("{name}: {cause}")).collect();
        let partial =
            PartialSuccess { rejected_data_points: self.rejected, error_message: causes.join("; ") };
        Ok((!causes.is_empty()).then_some(partial))
    }

    fn resource(&mut self, all: Encoded<'_>) -> Result<(), PointError> {
        let mut resource = None;
        all.each(&[message::RESOURCE], &mut |_, found| resource = Some(found))?;
        let resource = resource.map(Encoded::leaf).transpose().map_err(PointError::from);
        let target = resource.and_then(|resource| {
            let target = Target::new(resource.unwrap_or_default(), self.hostname, self.promoted)?;
            Ok((self.streams.intern(target.origin(), self.now)?, target))
        });
        let accepted = self.accepted;

        all.each(&[message::SCOPE_METRICS], &mut |_, scope| {
            let walked = match &target {
                Ok((resource, target)) => self.scope(scope, target, resource),
                Err(error) => scope
                    .each(&[METRICS], &mut |_, metric| self.reject("resource", count_points(metric), error)),
            };
            if let Err(error) = walked {
                self.reject("scope", 1, &error.into());
            }
        })?;

        if self.accepted > accepted
            && let Ok((_, target)) = target
            && let Err(error) = self.add_info(target)
        {
            self.reject("target_info", 0, &error);
        }
        Ok(())
    }

    fn scope(&mut self, all: Encoded<'_>, target: &Target, resource: &AttributeSet) -> Result<(), WireError> {
        let scope = self.streams.intern(scope_origin(all), self.now);
        let sender = scope.map(|scope| Sender { target, resource, scope });
        all.each(&[METRICS], &mut |_, metric| match &sender {
            Ok(sender) => self.metric(metric, sender),
            Err(error) => self.reject("scope", count_points(metric), error),
        })
    }

    fn metric(&mut self, metric: Encoded<'_>, sender: &Sender<'_>) {
        match metric.header::<Metric>() {
            Ok(header) => {
                if let Err(error) = self.points(metric, &header, sender) {
                    self.reject(&header.name, count_points(metric), &error);
                }
            }
            Err(error) => self.reject("metric", count_points(metric).max(1), &error.into()),
        }
    }

    fn points(
        &mut self,
        metric: Encoded<'_>,
        header: &Metric,
        sender: &Sender<'_>,
    ) -> Result<(), PointError> {
        let mut data = None;
        metric.each(&TYPES, &mut |number, found| data = Some((number, found)))?;
        let (number, data) = data.ok_or(PointError::Type)?;
        let (mode, suffix) = semantics(number, data)?;
        let unit = header.unit.as_deref().unwrap_or_default();
        let name = (header.name.len() + unit.len() <= NAME_BYTES_MAX)
            .then(|| metric_name(&header.name, unit, suffix));
        let name = name.filter(|name| !name.is_empty()).ok_or(PointError::Name)?.into();
        let family = Family { target: sender.target, name, mode };
        let metric = self.streams.intern(metric_origin(header, number, mode), self.now)?;

        let translate = |point: Encoded<'_>| match number {
            _ if number == HISTOGRAM.0 => family.histogram(point.leaf()?),
            _ if number == EXPONENTIAL_HISTOGRAM.0 => family.exponential(point.leaf()?),
            _ if number == SUMMARY.0 => family.summary(point.leaf()?),
            _ => family.number(point.leaf()?),
        };

        Ok(data.each(&[DATA_POINTS], &mut |_, point| {
            if let Err(error) = translate(point).and_then(|point| self.add(point, sender, &metric)) {
                self.reject(&header.name, 1, &error);
            }
        })?)
    }

    fn add(
        &mut self,
        mut point: Point,
        sender: &Sender<'_>,
        metric: &AttributeSet,
    ) -> Result<(), PointError> {
        let keys = vec![("otel_attributes".to_owned(), std::mem::take(&mut point.keys))];
        let keys = self.streams.intern(keys, self.now)?;
        let origin = [sender.resource.clone(), sender.scope.clone(), metric.clone(), keys];
        self.streams.add(self.store, point, origin, self.now)?;
        self.accepted += 1;
        Ok(())
    }

    fn add_info(&mut self, target: Target) -> Result<(), PointError> {
        Ok(self.store.add(target.into_info()?.into_iter().collect(), Default::default(), self.now)?)
    }

    fn reject(&mut self, name: &str, points: i64, error: &PointError) {
        self.rejected += points;
        if self.causes.len() < CAUSES_MAX {
            let name: String = name.escape_debug().take(100).collect();
            if self.causes.iter().all(|(known, _)| *known != name) {
                self.causes.push((name, error.to_string()));
            }
        }
    }
}

/// The identity of a scope, with Prometheus' label names. A scope that cannot be decoded has none.
fn scope_origin(all: Encoded<'_>) -> Pairs {
    let mut scope = Scope::default();
    all.each(&[message::SCOPE], &mut |_, found| scope = found.leaf().unwrap_or_default()).ok();
    let schema_url = all.header::<ScopeHeader>().unwrap_or_default().schema_url;
    let own = [("name", scope.name), ("version", scope.version), ("schema_url", schema_url)];
    let own = own.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?)));
    let pairs = own.chain(scope.attributes.into_iter().map(KeyValue::into_text));
    let pairs = pairs.map(|(key, value)| (format!("otel_scope_{key}"), value));
    point::translate(pairs.collect(), "").into_iter().collect()
}

/// The identity of a metric before translation.
fn metric_origin(header: &Metric, number: u32, mode: Mode) -> Pairs {
    let kind = TYPES.iter().find(|field| field.0 == number).map_or("", |field| field.1);
    let pairs = [
        ("name", header.name.as_str()),
        ("unit", header.unit.as_deref().unwrap_or_default()),
        ("type", kind),
        ("temporality", if mode == Mode::Delta { "delta" } else { "cumulative" }),
    ];
    pairs.map(|(key, value)| (format!("otel_metric_{key}"), value.to_owned())).into()
}

/// How the points of a metric type accumulate, and how its name ends.
fn semantics(number: u32, data: Encoded<'_>) -> Result<(Mode, Suffix), PointError> {
    match number {
        _ if number == GAUGE.0 => return Ok((Mode::Absolute, Suffix::Gauge)),
        _ if number == SUMMARY.0 => return Ok((Mode::Absolute, Suffix::None)),
        _ => {}
    }
    let aggregation: Aggregation = data.header()?;
    let suffix = if number == SUM.0 && aggregation.is_monotonic { Suffix::Counter } else { Suffix::None };
    match aggregation.aggregation_temporality {
        message::DELTA => Ok((Mode::Delta, suffix)),
        message::CUMULATIVE => Ok((Mode::Absolute, suffix)),
        _ => Err(PointError::Temporality),
    }
}

/// The data points of a metric, as far as it can be decoded.
fn count_points(metric: Encoded<'_>) -> i64 {
    let mut count = 0;
    metric.each(&TYPES, &mut |_, data| data.each(&[DATA_POINTS], &mut |_, _| count += 1).unwrap_or(())).ok();
    count
}

#[cfg(test)]
mod tests;
