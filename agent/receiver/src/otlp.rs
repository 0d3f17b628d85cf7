//! OTLP metrics: translates an export request into samples. A data point that cannot be stored is rejected alone, and
//! reported as a partial success.

pub(crate) mod message;
mod name;
mod point;
mod wire;

use crate::store::{MemorySink, Mode, SeriesStore};
use message::{Aggregation, Metric, PartialSuccess};
use message::{DATA_POINTS, EXPONENTIAL_HISTOGRAM, GAUGE, HISTOGRAM, METRICS, SUM, SUMMARY};
use name::{Suffix, metric_name};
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
    let partial = Export::new(&mut store, "host", BootTime(0)).run(body, encoding);
    let message = partial.map_err(|error| error.to_string())?.map(|partial| partial.error_message);
    store.flush();
    Ok((sink.take(), message.unwrap_or_default()))
}

/// The translation of one request.
pub(crate) struct Export<'a> {
    store: &'a mut SeriesStore,
    hostname: &'a str,
    now: BootTime,
    accepted: u64,
    rejected: i64,
    /// The first cause for each of the first few metrics.
    causes: Vec<(String, String)>,
}

impl<'a> Export<'a> {
    pub(crate) fn new(store: &'a mut SeriesStore, hostname: &'a str, now: BootTime) -> Export<'a> {
        Export { store, hostname, now, accepted: 0, rejected: 0, causes: Vec::new() }
    }

    /// Adds the request's samples to the store, and returns what was rejected.
    pub(crate) fn run(
        mut self,
        body: &[u8],
        encoding: Encoding,
    ) -> Result<Option<PartialSuccess>, WireError> {
        let request = match encoding {
            Encoding::Protobuf => Encoded::Protobuf(body),
            Encoding::Json => {
                Encoded::Json(serde_json::from_slice(body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body))?)
            }
        };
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
        let target = resource.and_then(|resource| Target::new(resource.unwrap_or_default(), self.hostname));
        let accepted = self.accepted;
        all.each(&[message::SCOPE_METRICS], &mut |_, scope| {
            let walked = scope.each(&[METRICS], &mut |_, metric| match &target {
                Ok(target) => self.metric(metric, target),
                Err(error) => self.reject("resource", count_points(metric), error),
            });
            if let Err(error) = walked {
                self.reject("scope", 1, &error.into());
            }
        })?;
        if let Some(target) = target.ok().filter(|_| self.accepted > accepted)
            && let Err(error) = target.into_info().and_then(|info| info.map_or(Ok(()), |it| self.add(it)))
        {
            self.reject("target_info", 0, &error);
        }
        Ok(())
    }

    fn metric(&mut self, metric: Encoded<'_>, target: &Target) {
        match metric.header::<Metric>() {
            Ok(header) => {
                if let Err(error) = self.points(metric, &header, target) {
                    self.reject(&header.name, count_points(metric), &error);
                }
            }
            Err(error) => self.reject("metric", count_points(metric).max(1), &error.into()),
        }
    }

    fn points(&mut self, metric: Encoded<'_>, header: &Metric, target: &Target) -> Result<(), PointError> {
        let mut data = None;
        metric.each(&TYPES, &mut |number, found| data = Some((number, found)))?;
        let (number, data) = data.ok_or(PointError::Type)?;
        let (mode, suffix) = semantics(number, data)?;
        let unit = header.unit.as_deref().unwrap_or_default();
        let name = (header.name.len() + unit.len() <= NAME_BYTES_MAX)
            .then(|| metric_name(&header.name, unit, suffix));
        let name = name.filter(|name| !name.is_empty()).ok_or(PointError::Name)?.into();
        let family = Family { target, name, mode };
        let translate = |point: Encoded<'_>| match number {
            _ if number == HISTOGRAM.0 => family.histogram(point.leaf()?),
            _ if number == SUMMARY.0 => family.summary(point.leaf()?),
            _ => family.number(point.leaf()?),
        };
        Ok(data.each(&[DATA_POINTS], &mut |_, point| {
            if let Err(error) = translate(point).and_then(|point| self.add(point)) {
                self.reject(&header.name, 1, &error);
            }
        })?)
    }

    fn add(&mut self, Point { samples, mode, span }: Point) -> Result<(), PointError> {
        self.store.add(samples, (mode, span), self.now)?;
        self.accepted += 1;
        Ok(())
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

/// How the points of a metric type accumulate, and how its name ends.
fn semantics(number: u32, data: Encoded<'_>) -> Result<(Mode, Suffix), PointError> {
    match number {
        _ if number == GAUGE.0 => return Ok((Mode::Absolute, Suffix::Gauge)),
        _ if number == SUMMARY.0 => return Ok((Mode::Absolute, Suffix::None)),
        _ if number == EXPONENTIAL_HISTOGRAM.0 => return Err(PointError::Exponential),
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
