//! Shared state, routes and query execution of the Prometheus API.

use super::gap_warnings::GapWarnings;
use super::parameter::Parameters;
use super::parse_cache::ParseCache;
use super::scrape_reports::ScrapeReports;
use super::{exemplar, failure, format, label, metadata, query, series, status, target, target_metadata};
use crate::grpc::diagnostic::Configuration;
use crate::http::envelope::{Failure, Success};
use crate::response_memory::{ResponseMemory, to_json};
use crate::scheduler::{Scheduler, Weight};
use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use quorate_common::clock::{Clock, worked};
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::Member;
use quorate_common::model::time::WallTime;
use quorate_common::records::{FleetRecords, Records};
use quorate_limits::{Current, Reason, Refusals};
use quorate_promql::{Budget, Error, Limits, Memory, Overrun, Share, Stop};
use quorate_query::cache::results::ResultCache;
use quorate_query::cache::{CachingSource, Held};
use quorate_query::remote::{Extent, RemotePart, failure_warning, takeover_warning};
use quorate_query::tsdb_source::{TsdbSource, unread_since};
use quorate_tsdb::latest::Live;
use quorate_tsdb::{Resolution, Select};
use serde::Serialize;
use std::cell::{Cell, LazyCell};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch;

/// Size limits for a query that runs inline on the async runtime.
const SAMPLES_AT_ONCE_MAX: usize = 1 << 15;
const SERIES_AT_ONCE_MAX: usize = 1 << 12;
/// CPU time limit for an inline query, which blocks other tasks on its thread.
const AT_ONCE_MAX: Duration = Duration::from_millis(5);

/// State shared by the Prometheus API handlers.
#[derive(Clone)]
pub struct Prometheus {
    /// The latest health snapshot.
    pub(super) snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The latest sample values.
    pub(super) live: Arc<Live>,
    /// Sample storage.
    pub(super) store: Arc<dyn Select>,
    /// The clock.
    pub(super) clock: Arc<dyn Clock>,
    /// The active limits.
    pub(super) limits: Current,
    /// The query scheduler.
    pub(super) desk: Scheduler,
    /// When the API started serving.
    pub(super) started: WallTime,
    /// The active configuration and the result of the last reload.
    pub(super) configuration: watch::Receiver<Configuration>,
    /// Recorded gaps.
    pub(super) missing: GapWarnings,
    /// Expired ephemeral nodes, whose history stays queryable.
    expired: watch::Receiver<Arc<[Member]>>,
    /// The declared and expired nodes, cached with the snapshot they came from.
    members: Arc<Mutex<Members>>,
    /// Cache of recently read samples.
    held: Arc<Held>,
    /// Cache of range query results, also for LogQL.
    pub(crate) results: Arc<ResultCache>,
    /// Memory budget shared by all queries.
    memory: Memory,
    /// Cache of parsed queries.
    pub(super) queries: ParseCache,
    /// Scrape targets and their metadata.
    pub(super) scrapes: ScrapeReports,
}

/// The data sources and budget of one request.
pub(crate) struct Work<'a> {
    /// The declared nodes, and their series.
    pub stored: TsdbSource<'a>,
    /// The same data behind a cache, for queries that read it repeatedly.
    pub source: CachingSource<'a>,
    /// The remaining budget.
    pub budget: Budget<'a>,
    /// The limit that was exceeded, if any.
    overrun: Option<Overrun>,
}

impl Work<'_> {
    /// Converts an error for parameter `name`, and records any budget overrun.
    pub(crate) fn fail(&mut self, error: &Error, name: &str) -> Failure {
        if let Error::Overrun(overrun) = error {
            self.overrun = Some(overrun.clone());
        }
        failure::of(error, name)
    }

    /// Lists series or labels of the remote store, if the local one lacks a part of the range. Also returns the warning
    /// for a part that cannot be listed.
    pub(super) fn list_remote<T>(
        &mut self,
        span_ms: Option<(i64, i64)>,
        list: impl FnOnce(RemotePart<'_>, &mut Budget<'_>) -> Result<Vec<T>, Error>,
    ) -> Result<(Vec<T>, Option<String>), Failure> {
        // The local index has a series for as long as it has rollups.
        let all_time = (i64::MIN, i64::MAX);
        let local = (Extent::Configured, Some(Resolution::Hour));
        let Some(part) = self.stored.remote_part(None, span_ms.unwrap_or(all_time), local) else {
            return Ok((
                Vec::new(),
                span_ms.and_then(|(from_ms, _)| takeover_warning(self.stored.store, from_ms)),
            ));
        };

        match list(part, &mut self.budget).map_err(failure_warning) {
            Ok(found) => Ok((found, None)),
            Err(Ok(warning)) => Ok((Vec::new(), Some(warning))),
            Err(Err(error)) => Err(self.fail(&error, "match[]")),
        }
    }
}

/// A serialized JSON response.
pub(crate) struct JsonResponse(pub Vec<u8>);

/// A snapshot, and the members that it has.
type Members = (Arc<Snapshot>, Arc<[Member]>);

impl Prometheus {
    /// Creates the API over a store.
    pub fn new(
        (snapshots, live): (watch::Receiver<Arc<Snapshot>>, Arc<Live>),
        (store, missing): (Arc<dyn Select>, GapWarnings),
        (clock, configuration): (Arc<dyn Clock>, watch::Receiver<Configuration>),
        (limits, refusals): (Current, Refusals),
    ) -> Prometheus {
        let desk = Scheduler::new(limits.clone(), refusals);
        let started = clock.now().wall;
        let none = (Arc::new(Snapshot::empty()), [].into());
        let members = Arc::new(Mutex::new(none));
        let held = Arc::default();
        let queries = ParseCache::default();
        let memory = Memory::default();
        Prometheus {
            snapshots,
            live,
            store,
            clock,
            limits,
            desk,
            started,
            configuration,
            missing,
            expired: watch::Sender::default().subscribe(),
            members,
            held,
            results: Arc::default(),
            memory,
            queries,
            scrapes: ScrapeReports::default(),
        }
    }

    /// Also serves the targets and metadata that the aggregator's and the agents' scrapers report.
    #[must_use]
    pub fn with_scrape_reports(self, own: Records, fleet: FleetRecords) -> Prometheus {
        Prometheus { scrapes: ScrapeReports { own, fleet }, ..self }
    }

    /// Also serves the series of these nodes.
    #[must_use]
    pub fn with_expired_nodes(self, expired: watch::Receiver<Arc<[Member]>>) -> Prometheus {
        Prometheus { expired, ..self }
    }

    /// Builds the router. It relies on the HTTP server for authorization.
    pub fn router(self) -> Router {
        let add = |router: Router<Prometheus>, (path, answers)| router.route(path, answers);
        let routes = routes().into_iter().fold(Router::new(), add);
        Router::new().merge(routes.clone()).nest("/prometheus", routes).with_state(self)
    }

    /// Returns the declared and expired nodes. The same `Arc` is returned for as long as they do not change.
    fn members(&self) -> Arc<[Member]> {
        let snapshot = self.snapshots.borrow().clone();
        let mut last = self.members.lock().unwrap_or_else(PoisonError::into_inner);
        let (of, members) = &mut *last;
        if !Arc::ptr_eq(of, &snapshot) {
            let expired = self.expired.borrow().clone();
            let is_removed =
                |old: &&Member| snapshot.node(old.name.as_str()).is_none_or(|new| new.member.id != old.id);
            let all = snapshot.nodes.iter().map(|node| &node.member).chain(expired.iter().filter(is_removed));
            if !members.iter().eq(all.clone()) {
                *members = all.cloned().collect();
            }
            *of = snapshot;
        }
        members.clone()
    }

    /// Runs blocking work through the scheduler and serializes its result.
    pub(super) async fn answer<T: Serialize>(
        &self,
        weight: Weight,
        parameters: &Parameters,
        work: impl FnOnce(&mut Work<'_>) -> Result<Success<T>, Failure> + Send + 'static,
    ) -> Result<JsonResponse, Failure> {
        let write = |own: &mut Work<'_>| {
            let unread = own.stored.store.unread();
            let mut success = work(own)?;
            success.warnings.extend(unread_since(own.stored.store, unread));
            to_json(&success, &mut own.budget).map(JsonResponse).map_err(|error| own.fail(&error, "match[]"))
        };
        self.work(weight, parameters.duration("timeout")?, write).await
    }

    /// Like `answer`, for work that encodes its own response.
    pub(crate) async fn work<T: Send + 'static>(
        &self,
        weight: Weight,
        timeout: Option<Duration>,
        work: impl FnOnce(&mut Work<'_>) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let means = self.means();
        let refusals = self.desk.refusals();
        let limits = self.limits();
        let share = self.share();
        let job = move |stop: &dyn Fn() -> Option<_>| {
            let (outcome, overrun) = means.work(Budget::new(limits, stop).sharing(&share), work);
            let is_large = overrun.is_some_and(|overrun| !matches!(overrun, Overrun::Stop(_)));
            refusals.count(Reason::QuerySize, is_large.into());
            outcome
        };
        self.desk.run(weight, timeout, job).await
    }

    /// Runs work inline if it is small and its data is in memory; otherwise returns `None`. Handing off to a thread
    /// takes longer than most such work, and much longer on a busy machine.
    pub(super) fn at_once<T>(
        &self,
        work: impl FnOnce(&mut Work<'_>) -> Result<T, Failure>,
    ) -> Option<Result<T, Failure>> {
        // Reading thread CPU time takes a system call, so the smallest queries finish before the first check.
        let begun = LazyCell::new(worked);
        let asked = Cell::new(0_u32);
        let stop = || {
            asked.set(asked.get() + 1);
            let is_over = asked.get().is_multiple_of(32) && *begun + AT_ONCE_MAX < worked();
            is_over.then_some(Stop::Cancelled)
        };

        let most = self.limits();
        let limits = Limits {
            samples_max: most.samples_max.min(SAMPLES_AT_ONCE_MAX),
            series_max: most.series_max.min(SERIES_AT_ONCE_MAX),
            ..most
        };

        let share = self.share();
        let budget = Budget::new(limits, &stop).sharing(&share).in_memory();
        let (outcome, overrun) = self.means().work(budget, work);
        overrun.is_none().then_some(outcome)
    }

    /// The limits of one query.
    pub(crate) fn limits(&self) -> Limits {
        let limits = self.limits.borrow().query;
        Limits {
            samples_max: limits.samples_max as usize,
            series_max: limits.series_max as usize,
            bytes_max: limits.bytes_max as usize,
        }
    }

    /// Creates a query's share of the global memory budget.
    pub(crate) fn share(&self) -> Share {
        self.memory.share(self.limits.borrow().query.together_bytes_max as usize)
    }

    /// The same budget, for responses that wait to be sent.
    pub fn response_memory(&self) -> ResponseMemory {
        ResponseMemory {
            memory: self.memory.clone(),
            limits: self.limits.clone(),
            refusals: self.desk.refusals(),
        }
    }

    fn means(&self) -> QuerySources {
        let members = self.members();
        let store = self.store.clone();
        QuerySources { members, store, held: self.held.clone(), live: self.live.clone() }
    }
}

/// Owned handles to the data sources, which can move to a worker thread.
struct QuerySources {
    members: Arc<[Member]>,
    store: Arc<dyn Select>,
    held: Arc<Held>,
    live: Arc<Live>,
}

impl QuerySources {
    /// Runs `work` and returns its result with any budget overrun.
    fn work<T>(&self, budget: Budget<'_>, work: impl FnOnce(&mut Work<'_>) -> T) -> (T, Option<Overrun>) {
        let QuerySources { members, store, held, live } = self;
        let stored = TsdbSource { members, store: &**store };
        let source = CachingSource { stored, members, held, live };
        let mut own = Work { stored, source, budget, overrun: None };
        let outcome = work(&mut own);
        (outcome, own.overrun)
    }
}

/// Paths and their handlers.
pub(crate) type Routes = Vec<(&'static str, MethodRouter<Prometheus>)>;

/// The routes of this router. Each has an entry in the OpenAPI document. The REST router has those about alerting.
pub(crate) fn routes() -> Routes {
    let mut all = queries();
    all.extend(facts());
    all
}

/// Routes that accept GET and POST.
fn queries() -> Routes {
    vec![
        ("/api/v1/query", get(query::instant).post(query::instant)),
        ("/api/v1/query_range", get(query::range).post(query::range)),
        ("/api/v1/query_exemplars", get(exemplar::none).post(exemplar::none)),
        ("/api/v1/format_query", get(format::pretty).post(format::pretty)),
        ("/api/v1/parse_query", get(format::tree).post(format::tree)),
        ("/api/v1/labels", get(label::names).post(label::names)),
        ("/api/v1/series", get(series::list).post(series::list)),
    ]
}

/// GET-only routes.
fn facts() -> Routes {
    vec![
        ("/api/v1/label/{name}/values", get(label::values)),
        ("/api/v1/metadata", get(metadata::list)),
        ("/api/v1/scrape_pools", get(target::pools)),
        ("/api/v1/targets", get(target::list)),
        ("/api/v1/targets/metadata", get(target_metadata::list)),
        ("/api/v1/status/buildinfo", get(status::build)),
        ("/api/v1/status/config", get(status::config)),
        ("/api/v1/status/flags", get(status::flags)),
        ("/api/v1/status/runtimeinfo", get(status::runtime)),
        ("/api/v1/status/tsdb", get(status::store)),
    ]
}

impl IntoResponse for JsonResponse {
    fn into_response(self) -> Response {
        ([(CONTENT_TYPE, "application/json")], self.0).into_response()
    }
}
