//! `CheckService`: the state of services, API-created checks and heartbeats.

mod uptime;

use super::admin::actor;
use quorate_checks::history::{
    self, EarlierHistory, HISTORY_DEFAULT, HISTORY_MAX, OutageReport, ResponseHistory, Uptimes,
};
use quorate_checks::{CheckError, Checks, Definition, EndpointResult, JobRun, Service, Status as State};
use quorate_common::clock::Clock;
use quorate_common::model::time::WallTime;
use quorate_limits::Slots;
use quorate_promql::Budget;
use quorate_proto::convert::{json, timestamp};
use quorate_proto::current::check_service_server::CheckService;
use quorate_proto::{current, status, v1};
use quorate_tsdb::Select;
use std::sync::Arc;
use std::time::Duration;
use tonic::{Request, Response, Status};

/// Maximum number of concurrent reads of stored series.
const READS_MAX: u32 = 16;
/// The period of a list of outages, unless the caller asks for another.
const OUTAGES_DEFAULT_NS: i64 = 30 * 86_400 * 1_000_000_000;

/// Implements `CheckService`, and backs the same routes of the HTTP API.
#[derive(Clone)]
pub struct CheckHandler {
    pub(crate) checks: Checks,
    store: Arc<dyn Select>,
    clock: Arc<dyn Clock>,
    /// The URL of the HTTP listener.
    url: tokio::sync::watch::Sender<Arc<str>>,
    reads: Slots,
    earlier: EarlierHistory,
}

impl CheckHandler {
    /// A handler. `url` is the address of the HTTP listener that jobs can reach.
    pub fn new(checks: Checks, store: Arc<dyn Select>, clock: Arc<dyn Clock>, url: Arc<str>) -> CheckHandler {
        CheckHandler {
            checks,
            store,
            clock,
            url: tokio::sync::watch::Sender::new(url),
            reads: Slots::default(),
            earlier: EarlierHistory::default(),
        }
    }

    /// Replaces the URL of the HTTP listener, also in all clones.
    pub fn set_url(&self, url: Arc<str>) {
        self.url.send_replace(url);
    }

    /// The checks.
    pub fn checks(&self) -> &Checks {
        &self.checks
    }

    /// One service or all, with their uptime, and why a part of the history is missing.
    pub(crate) async fn list(
        &self,
        only: Option<&str>,
    ) -> Result<(Vec<(Service, Uptimes)>, Option<String>), CheckError> {
        let all = self.checks.services();
        let services =
            only.map_or_else(|| Ok(all.clone()), |name| self.checks.service(name).map(|it| [it].into()))?;
        if services.is_empty() {
            return Ok((Vec::new(), None));
        }

        self.earlier.refresh(&self.store, all.len(), self.clock.now().wall).await;
        let earlier = self.earlier.clone();
        self.read(move |store, now, _| {
            let names: Vec<&str> = services.iter().map(|it| &*it.name).collect();
            let earlier = earlier.hours();
            let uptimes = history::uptimes(store, &names, &earlier, now);
            (services.iter().cloned().zip(uptimes).collect(), earlier.warning(store, now))
        })
        .await
    }

    /// One service with its uptime and response times, and why a part of the history is missing.
    pub(crate) async fn get(
        &self,
        name: &str,
        span: Option<Duration>,
    ) -> Result<(Service, Uptimes, ResponseHistory, Option<String>), CheckError> {
        let span = span.unwrap_or(HISTORY_DEFAULT);
        if span.is_zero() || span > HISTORY_MAX {
            return Err(CheckError::Invalid("`history` must be between 1 second and 730 days".to_owned()));
        }
        let (mut found, warning) = self.list(Some(name)).await?;
        let (service, uptimes) = found.pop().ok_or(CheckError::Stopped)?;
        self.read(move |store, now, _| {
            let history = history::response_times(store, &service.name, span, now);
            (service, uptimes, history, warning)
        })
        .await
    }

    /// The outages of a service in a period. Its check may have been removed since.
    pub(crate) async fn outages(
        &self,
        name: &str,
        (start, end): (Option<WallTime>, Option<WallTime>),
    ) -> Result<OutageReport, CheckError> {
        let now = self.clock.now().wall;
        let end = end.map_or(now, |end| end.min(now));
        let start = start.unwrap_or(WallTime(end.0.saturating_sub(OUTAGES_DEFAULT_NS)));

        // A client derives the start from an earlier reading of the clock.
        let length_max = HISTORY_MAX + Duration::from_secs(60);
        if start >= end || Duration::from_nanos(end.0.abs_diff(start.0)) > length_max {
            let text = "the period must start in the past and before its end, and last at most 730 days";
            return Err(CheckError::Invalid(text.to_owned()));
        }

        let own = name.to_owned();
        let has_check = self.checks.service(name).is_ok();
        let report = self.read(move |store, _, budget| {
            history::outages(store, (&own, has_check), (start, end), now, budget)
        });
        let report = report.await?;
        if report.uptime.is_none() {
            self.checks.service(name)?;
        }
        Ok(report)
    }

    /// The URL that takes a check's heartbeats.
    pub(crate) fn heartbeat_url(&self, name: &str) -> String {
        let escape = |byte: u8| match byte.is_ascii_alphanumeric() || b"-._".contains(&byte) {
            true => char::from(byte).to_string(),
            false => format!("%{byte:02X}"),
        };
        format!("{}/heartbeat/{}", *self.url.borrow(), name.bytes().map(escape).collect::<String>())
    }

    /// Runs a read on the blocking pool while holding a permit.
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn Select, WallTime, &Budget<'_>) -> T + Send + 'static,
    ) -> Result<T, CheckError> {
        let slot = self.reads.take(READS_MAX).ok_or(CheckError::Busy)?;
        let store = self.store.clone();
        let now = self.clock.now().wall;
        let task = history::blocking(move |budget| {
            let _slot = slot;
            read(&*store, now, budget)
        });
        task.await.ok_or(CheckError::Stopped)
    }
}

#[tonic::async_trait]
impl CheckService for CheckHandler {
    async fn list_services(
        &self,
        request: Request<v1::ListServicesRequest>,
    ) -> Result<Response<v1::ListServicesResponse>, Status> {
        let services = match request.into_inner().without_uptime {
            true => self.checks.services().iter().map(|one| service(one, Uptimes::default())).collect(),
            false => {
                self.list(None).await.map_err(refused)?.0.iter().map(|(one, up)| service(one, *up)).collect()
            }
        };
        Ok(Response::new(v1::ListServicesResponse {
            services,
            timestamp: Some(timestamp(self.clock.now().wall)),
        }))
    }

    async fn get_service(
        &self,
        request: Request<v1::GetServiceRequest>,
    ) -> Result<Response<v1::GetServiceResponse>, Status> {
        let v1::GetServiceRequest { name, history } = request.into_inner();
        let span = history.map(|span| Duration::try_from(span).unwrap_or_default());
        let (found, uptime, history, _) = self.get(&name, span).await.map_err(refused)?;
        let results = found.results.iter().map(endpoint).collect();
        let point = |(at, seconds)| v1::ResponseTime { timestamp: Some(timestamp(at)), seconds };
        Ok(Response::new(v1::GetServiceResponse {
            service: Some(v1::Service { results, ..service(&found, uptime) }),
            history: history.points.into_iter().map(point).collect(),
            step: history.step.try_into().ok(),
            timestamp: Some(timestamp(self.clock.now().wall)),
        }))
    }

    async fn list_checks(
        &self,
        _: Request<v1::ListChecksRequest>,
    ) -> Result<Response<v1::ListChecksResponse>, Status> {
        let checks = self.checks.definitions().into_iter().map(definition).collect();
        Ok(Response::new(v1::ListChecksResponse { checks }))
    }

    async fn put_check(
        &self,
        request: Request<v1::PutCheckRequest>,
    ) -> Result<Response<v1::PutCheckResponse>, Status> {
        let by = actor(&request)?;
        let request = request.into_inner();
        let keys = request.definition.map(json::object);
        let keys = keys.ok_or_else(|| status::field("definition", "field `definition` is missing"))?;
        let stored = self.checks.put(&by, keys, request.create_only).await.map_err(|error| match error {
            CheckError::Invalid(problem) => status::field("definition", problem),
            error => refused(error),
        })?;
        Ok(Response::new(v1::PutCheckResponse { check: Some(definition(stored)) }))
    }

    async fn delete_check(
        &self,
        request: Request<v1::DeleteCheckRequest>,
    ) -> Result<Response<v1::DeleteCheckResponse>, Status> {
        self.checks.delete(&actor(&request)?, &request.get_ref().name).await.map_err(refused)?;
        Ok(Response::new(v1::DeleteCheckResponse {}))
    }

    async fn send_heartbeat(
        &self,
        request: Request<v1::SendHeartbeatRequest>,
    ) -> Result<Response<v1::SendHeartbeatResponse>, Status> {
        let v1::SendHeartbeatRequest { name, failed, exit_code, message } = request.into_inner();
        self.checks.heartbeat(&name, &JobRun::new(failed, exit_code, &message)).await.map_err(refused)?;
        Ok(Response::new(v1::SendHeartbeatResponse {}))
    }

    async fn create_heartbeat_token(
        &self,
        request: Request<v1::CreateHeartbeatTokenRequest>,
    ) -> Result<Response<v1::CreateHeartbeatTokenResponse>, Status> {
        let by = actor(&request)?;
        let name = request.into_inner().name;
        let token = self.checks.create_token(&by, &name).await.map_err(refused)?;
        Ok(Response::new(v1::CreateHeartbeatTokenResponse { token, url: self.heartbeat_url(&name) }))
    }

    async fn list_uptimes(
        &self,
        request: Request<v1::ListUptimesRequest>,
    ) -> Result<Response<v1::ListUptimesResponse>, Status> {
        self.uptimes_response(request).await
    }

    async fn list_outages(
        &self,
        request: Request<v1::ListOutagesRequest>,
    ) -> Result<Response<current::ListOutagesResponse>, Status> {
        self.outages_response(request).await
    }
}

fn refused(error: CheckError) -> Status {
    status::of(error.kind(), &error)
}

fn service(service: &Service, uptimes: Uptimes) -> v1::Service {
    let [uptime_24h, uptime_7d, uptime_30d] = uptimes.map(|uptime| Some(uptime?.percent));
    v1::Service {
        name: service.name.clone(),
        status: state(service.status).into(),
        reason: service.reason.clone(),
        since: Some(timestamp(service.since)),
        response_seconds: service.response_seconds,
        uptime_24h,
        uptime_7d,
        uptime_30d,
        origin: service.origin.to_string(),
        required: service.is_required,
        labels: service.labels.clone().into_iter().collect(),
        results: Vec::new(),
    }
}

fn endpoint(result: &EndpointResult) -> v1::EndpointResult {
    v1::EndpointResult {
        location: result.location.clone(),
        endpoint: result.endpoint.clone(),
        status: state(result.status).into(),
        result: result.result.unwrap_or_default().to_owned(),
        reason: result.reason.clone(),
        response_seconds: result.response_seconds,
        checked_at: result.checked_at.map(timestamp),
        certificate_expiry: result.certificate_expiry.map(timestamp),
    }
}

fn definition(Definition { name, origin, keys }: Definition) -> v1::CheckDefinition {
    v1::CheckDefinition { name, origin: origin.to_string(), definition: Some(json::structure(&keys)) }
}

fn state(status: State) -> v1::ServiceStatus {
    match status {
        State::Up => v1::ServiceStatus::Up,
        State::Degraded => v1::ServiceStatus::Degraded,
        State::Down => v1::ServiceStatus::Down,
        State::Partial => v1::ServiceStatus::Partial,
        State::Unknown => v1::ServiceStatus::Unknown,
    }
}
