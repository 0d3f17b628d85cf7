//! The receiver's state, and what each request and the passing of time do to it. No network or disk I/O.

use crate::components::{ApplyError, Components, Sample, sample};
use crate::config::ReceiverConfig;
use crate::otlp::message::PartialSuccess;
use crate::otlp::{Encoding, Export, Streams};
use crate::response::Refusal;
use crate::store::SeriesStore;
use http::StatusCode;
use quorate_common::catalog;
use quorate_common::model::time::{BootTime, Now};
use quorate_component::parse_any_reports;
use serde_json::{Value, json};
use std::time::Duration;

/// Each kind of refusal is logged at most this often.
const LOG_EVERY: Duration = Duration::from_secs(60);
/// How many rejected reports a response describes.
const ERRORS_MAX: usize = 100;

/// What was refused.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Refused {
    Connection,
    Request,
    DataPoint,
    Report,
    LogRecord,
    /// A request with data that its sender will not retry. It also counts as a `Request`.
    Batch,
}

const REFUSED_NAMES: [&str; 6] = ["connection", "request", "data_point", "report", "log_record", "batch"];

/// Everything that requests read and change.
pub(crate) struct State {
    pub config: ReceiverConfig,
    pub store: SeriesStore,
    pub streams: Streams,
    pub components: Components,
    /// The default `instance` of OTLP resources.
    hostname: String,
    /// For each kind of refusal, its count and when it was last logged.
    pub refused: [(u64, Option<BootTime>); REFUSED_NAMES.len()],
}

impl State {
    /// The state of a disabled receiver.
    pub(crate) fn new(store: SeriesStore, components: Components, hostname: String) -> State {
        let (config, streams, refused) = Default::default();
        State { config, store, streams, components, hostname, refused }
    }

    /// Stores an OTLP export request.
    pub(crate) fn export(
        &mut self,
        body: &[u8],
        encoding: Encoding,
        now: Now,
    ) -> Result<Option<PartialSuccess>, Refusal> {
        let promoted = &self.config.promote_resource_attributes;
        let export = Export::new(&mut self.store, &mut self.streams, &self.hostname, promoted, now.boot);
        let partial = export.run(body, encoding);
        self.store.flush();
        let partial = partial.map_err(|error| Refusal::new(StatusCode::BAD_REQUEST, error))?;
        if let Some(PartialSuccess { rejected_data_points, error_message }) = &partial {
            self.refuse(Refused::DataPoint, rejected_data_points.cast_unsigned(), error_message, now);
        }
        Ok(partial)
    }

    /// Applies component reports.
    pub(crate) fn report(&mut self, body: &[u8], now: Now) -> Result<(StatusCode, Value), Refusal> {
        let reports = parse_any_reports(body, now.wall)
            .map_err(|error| Refusal::new(StatusCode::BAD_REQUEST, error))?;

        let mut accepted = 0;
        let mut rejected = 0;
        let mut errors = Vec::new();
        for (index, report) in reports.into_iter().enumerate() {
            let report = report.map_err(ApplyError::from);
            match report.and_then(|report| self.components.apply(report, &mut self.store, &self.config, now))
            {
                Ok(()) => accepted += 1,
                Err(error) => {
                    rejected += 1;
                    self.refuse(Refused::Report, 1, &error.to_string(), now);
                    if errors.len() < ERRORS_MAX {
                        errors.push(json!({"index": index, "error": error.to_string()}));
                    }
                }
            }
        }

        self.store.flush();
        self.components.publish();

        let status = match (accepted, rejected) {
            (_, 0) => StatusCode::OK,
            (0, _) => StatusCode::BAD_REQUEST,
            _ => StatusCode::MULTI_STATUS,
        };
        Ok((status, json!({"accepted": accepted, "rejected": rejected, "errors": errors})))
    }

    /// The components and their health.
    pub(crate) fn list(&self) -> Value {
        let all = self.components.table.iter().map(|(name, record, _)| {
            let last_check = record.last_check.to_string();
            json!({"component": name, "status": record.status, "details": record.details, "last_check": last_check})
        });
        all.collect()
    }

    /// Removes a component.
    pub(crate) fn remove(&mut self, name: &str) -> Result<Value, Refusal> {
        let removed =
            self.components.table.remove(name).map_err(|it| Refusal::new(StatusCode::CONFLICT, it))?;
        if !removed {
            let message = format!("no component is named `{:.200}`", name.escape_debug().to_string());
            return Err(Refusal::new(StatusCode::NOT_FOUND, message));
        }
        self.components.publish();
        Ok(json!({"removed": name}))
    }

    /// Counts a refusal, and logs it unless one of its kind was logged recently.
    pub(crate) fn refuse(&mut self, kind: Refused, count: u64, cause: &str, now: Now) {
        let (total, logged) = &mut self.refused[kind as usize];
        *total += count;
        if logged.is_none_or(|logged| now.boot.since(logged) >= LOG_EVERY) {
            *logged = Some(now.boot);
            let kind = REFUSED_NAMES[kind as usize];
            tracing::warn!(class = "failure", kind, cause, total = *total, "receiver refused input");
        }
    }

    /// Expires component reports, and marks series as stale that were not pushed within `age`.
    pub(crate) fn expire(&mut self, age: Duration, now: Now) {
        if self.components.table.expire(now) {
            self.components.publish();
        }
        self.components.expire_records(age, now.boot);
        if self.store.expire(age, now.boot) {
            self.streams.expire(&self.store, age, now.boot);
        }
        self.store.flush();
    }

    /// The series that describe components and the receiver itself.
    pub(crate) fn samples(&self) -> Vec<Sample> {
        let refused = REFUSED_NAMES.iter().zip(&self.refused).filter_map(|(kind, (total, _))| {
            sample(&catalog::AGENT_RECEIVER_REFUSED, &[("kind", kind)], *total as f64)
        });
        refused.chain(self.components.health_samples()).collect()
    }
}
