//! What the API is made of, and where its parts hang.

use super::desk::{Desk, Weight};
use super::known::Queries;
use super::missing::Missing;
use super::parameter::Parameters;
use super::{exemplar, failure, format, label, metadata, query, receiver, series, status, target};
use crate::limit::{Current, Reason, Refusals};
use crate::query::held::{Held, Remembering};
use crate::query::promql::{Budget, Error, Limits, Memory, Overrun, Share, Stop};
use crate::query::store::{Stored, unread_since};
use crate::serve::diagnostic::Configuration;
use crate::serve::http::envelope::{Failure, FailureKind, Success};
use crate::store::Select;
use crate::store::live::Live;
use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use quorate_common::clock::{Clock, worked};
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::Member;
use quorate_common::model::time::WallTime;
use serde::Serialize;
use std::cell::{Cell, LazyCell};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch;

/// What is little enough to be done where it is asked for.
const SAMPLES_AT_ONCE_MAX: usize = 1 << 15;
const SERIES_AT_ONCE_MAX: usize = 1 << 12;
/// The same in processor time: others wait for the thread.
const AT_ONCE_MAX: Duration = Duration::from_millis(5);

/// The API and what it asks.
#[derive(Clone)]
pub struct Prometheus {
    /// The newest verdicts.
    pub(super) snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The newest values.
    pub(super) live: Arc<Live>,
    /// History.
    pub(super) store: Arc<dyn Select>,
    /// The time.
    pub(super) clock: Arc<dyn Clock>,
    /// What queries may take.
    pub(super) limits: Current,
    /// Where queries wait for their turn.
    pub(super) desk: Desk,
    /// When this began to serve.
    pub(super) started: WallTime,
    /// The configuration in force, and how the last reload went.
    pub(super) configuration: watch::Receiver<Configuration>,
    /// What is known to be missing.
    pub(super) missing: Missing,
    /// The declared nodes as they were last, and in which snapshot.
    members: Arc<Mutex<Members>>,
    /// What queries read lately.
    held: Arc<Held>,
    /// What all queries have together.
    memory: Memory,
    /// What was asked lately.
    pub(super) queries: Queries,
}

/// What a request is answered from, off the runtime.
pub struct Work<'a> {
    /// The declared nodes, and their series.
    pub stored: Stored<'a>,
    /// The same for queries, which read much of it again and again.
    pub source: Remembering<'a>,
    /// What is left to use.
    pub budget: Budget<'a>,
    /// What it wanted too much of.
    overrun: Option<Overrun>,
}

impl Work<'_> {
    /// Why there is no answer, found while a parameter was looked at.
    pub fn fail(&mut self, error: &Error, name: &str) -> Failure {
        if let Error::Overrun(overrun) = error {
            self.overrun = Some(overrun.clone());
        }
        failure::of(error, name)
    }
}

/// An answer that is written already.
pub struct Written(pub Vec<u8>);

/// A snapshot, and the members that it has.
type Members = (Arc<Snapshot>, Arc<[Member]>);

impl Prometheus {
    /// The API over a store.
    pub fn new(
        (snapshots, live): (watch::Receiver<Arc<Snapshot>>, Arc<Live>),
        (store, missing): (Arc<dyn Select>, Missing),
        (clock, configuration): (Arc<dyn Clock>, watch::Receiver<Configuration>),
        (limits, refusals): (Current, Refusals),
    ) -> Prometheus {
        let (desk, started) = (Desk::new(limits.clone(), refusals), clock.now().wall);
        let none = (Arc::new(Snapshot::empty()), [].into());
        let (members, held, queries) = (Arc::new(Mutex::new(none)), Arc::default(), Queries::default());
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
            members,
            held,
            memory,
            queries,
        }
    }

    /// All of it, to be put behind a door.
    pub fn router(self) -> Router {
        let add = |router: Router<Prometheus>, (path, answers)| router.route(path, answers);
        let routes = routes().into_iter().fold(Router::new(), add);
        Router::new().merge(routes.clone()).nest("/prometheus", routes).with_state(self)
    }

    /// The declared nodes. As long as they stay the same, so does the list.
    fn members(&self) -> Arc<[Member]> {
        let snapshot = self.snapshots.borrow().clone();
        let mut last = self.members.lock().unwrap_or_else(PoisonError::into_inner);
        let (of, members) = &mut *last;
        if !Arc::ptr_eq(of, &snapshot) {
            if !members.iter().eq(snapshot.nodes.iter().map(|node| &node.member)) {
                *members = snapshot.nodes.iter().map(|node| node.member.clone()).collect();
            }
            *of = snapshot;
        }
        members.clone()
    }

    /// Does work that may block, when its turn has come, and writes its answer.
    pub(super) async fn answer<T: Serialize>(
        &self,
        weight: Weight,
        parameters: &Parameters,
        work: impl FnOnce(&mut Work<'_>) -> Result<Success<T>, Failure> + Send + 'static,
    ) -> Result<Written, Failure> {
        let write = |own: &mut Work<'_>| {
            let unread = own.stored.store.unread();
            let mut success = work(own)?;
            success.warnings.extend(unread_since(own.stored.store, unread));
            serde_json::to_vec(&success).map(Written).map_err(|error| unwritten(&error))
        };
        self.work(weight, parameters, write).await
    }

    /// The same for work that writes its answer itself.
    pub(super) async fn work(
        &self,
        weight: Weight,
        parameters: &Parameters,
        work: impl FnOnce(&mut Work<'_>) -> Result<Written, Failure> + Send + 'static,
    ) -> Result<Written, Failure> {
        let timeout = parameters.duration("timeout")?;
        let (means, refusals, limits) = (self.means(), self.desk.refusals(), self.limits());
        let share = self.share();
        let job = move |stop: &dyn Fn() -> Option<_>| {
            let (outcome, overrun) = means.work(Budget::new(limits, stop).sharing(&share), work);
            let is_large = overrun.is_some_and(|overrun| !matches!(overrun, Overrun::Stop(_)));
            refusals.count(Reason::QuerySize, is_large.into());
            outcome
        };
        self.desk.run(weight, timeout, job).await
    }

    /// Does work here and now, if it is little and all that it takes is in memory; else nothing. To wake a thread and to
    /// be woken by it takes longer than most such work, and on a busy machine much longer.
    pub(super) fn at_once(
        &self,
        work: impl FnOnce(&mut Work<'_>) -> Result<Written, Failure>,
    ) -> Option<Result<Written, Failure>> {
        // Only the kernel knows how long a thread has worked, and the least work is done before it is asked.
        let (begun, asked) = (LazyCell::new(worked), Cell::new(0_u32));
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

    fn limits(&self) -> Limits {
        let limits = self.limits.borrow().query;
        Limits {
            samples_max: limits.samples_max as usize,
            series_max: limits.series_max as usize,
            bytes_max: limits.bytes_max as usize,
        }
    }

    /// What a query will have of the memory of all.
    fn share(&self) -> Share {
        self.memory.share(self.limits.borrow().query.together_bytes_max as usize)
    }

    fn means(&self) -> Means {
        let (members, store) = (self.members(), self.store.clone());
        Means { members, store, held: self.held.clone(), live: self.live.clone() }
    }
}

/// What is worked with, wherever that is.
struct Means {
    members: Arc<[Member]>,
    store: Arc<dyn Select>,
    held: Arc<Held>,
    live: Arc<Live>,
}

impl Means {
    /// Does work; says what it wanted too much of.
    fn work<T>(&self, budget: Budget<'_>, work: impl FnOnce(&mut Work<'_>) -> T) -> (T, Option<Overrun>) {
        let Means { members, store, held, live } = self;
        let stored = Stored { members, store: &**store };
        let source = Remembering { stored, members, held, live };
        let mut own = Work { stored, source, budget, overrun: None };
        let outcome = work(&mut own);
        (outcome, own.overrun)
    }
}

/// Paths and who answers.
pub type Routes = Vec<(&'static str, MethodRouter<Prometheus>)>;

/// All paths, each of which is in the document.
pub fn routes() -> Routes {
    let mut all = queries();
    all.extend(facts());
    all
}

/// What Grafana may ask by POST, or by GET.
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

/// What can be asked by GET only.
fn facts() -> Routes {
    vec![
        ("/api/v1/label/{name}/values", get(label::values)),
        ("/api/v1/metadata", get(metadata::list)),
        ("/api/v1/alertmanagers", get(receiver::alertmanagers)),
        ("/api/v1/targets", get(target::list)),
        ("/api/v1/status/buildinfo", get(status::build)),
        ("/api/v1/status/config", get(status::config)),
        ("/api/v1/status/flags", get(status::flags)),
        ("/api/v1/status/runtimeinfo", get(status::runtime)),
        ("/api/v1/status/tsdb", get(status::store)),
    ]
}

/// An answer could not be written.
pub fn unwritten(error: &serde_json::Error) -> Failure {
    Failure::new(FailureKind::Internal, format!("failed to write an answer: {error}"))
}

impl IntoResponse for Written {
    fn into_response(self) -> Response {
        ([(CONTENT_TYPE, "application/json")], self.0).into_response()
    }
}
