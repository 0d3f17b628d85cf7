//! `QueryRange`: parses the request, finds the matching series, and streams their values in batches.
//!
//! ```text
//!   request ─ read ─→ query ─ find ─→ series ─ answer ─→ head, series …, end
//! ```
//!
//! Files are read off the async runtime, one node at a time. Reading does not run ahead of a slow client, and stops
//! when the client disconnects.

mod remote;
mod request;

pub use request::Question;

use super::gap;
use super::query::{labels, warnings};
use crate::prometheus::Prometheus;
use quorate_common::model::node::{Member, NodeId};
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_identity::registry::{GapFilter, Registry};
use quorate_limits::{Current, Reason, Slot, Slots, counted, millis};
use quorate_proto::v1::query_range_response::Part;
use quorate_proto::{status, v1};
use quorate_query::range::{self, LOOK_BACK, Point, READ_MAX, RangeError, Reading};
use quorate_query::selector::{Owner, labels_of, owners};
use quorate_query::tsdb_source::unread_since;
use quorate_tsdb::{Select, SeriesId};
use request::at;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// Maximum number of values in one response.
const VALUES_MAX: usize = 20_000_000;
/// How many series of a node are read at once: as many as a chunk holds.
const TOGETHER: usize = 64;
/// Capacity of the send queue, in series.
const WAITING_MAX: usize = 2;

/// The response stream.
pub type Answers = ReceiverStream<Result<v1::QueryRangeResponse, Status>>;
type Replies = mpsc::Sender<Result<v1::QueryRangeResponse, Status>>;

/// Runs range queries and limits their concurrency.
#[derive(Clone)]
pub struct Ranges {
    limits: Current,
    slots: Slots,
    shutdown: Shutdown,
    registry: Registry,
    promql: Option<Prometheus>,
}

impl Ranges {
    /// Creates a runner. `limits` bounds the number of concurrent queries and their duration.
    pub fn new(limits: Current, shutdown: Shutdown, registry: Registry) -> Ranges {
        Ranges { limits, slots: Slots::default(), shutdown, registry, promql: None }
    }

    /// Sets the engine that runs `Evaluate`. Pass a clone of the HTTP API's, so that both share its limits.
    #[must_use]
    pub fn with_promql(self, engine: Prometheus) -> Ranges {
        Ranges { promql: Some(engine), ..self }
    }

    pub(super) fn promql(&self) -> Option<&Prometheus> {
        self.promql.as_ref()
    }

    /// The registry, which stores gaps.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Starts a query and returns its response stream.
    ///
    /// # Errors
    /// Too many queries are running, or the result would have too many values. Later errors are sent in the stream.
    pub async fn ask(
        &self,
        question: Question,
        store: Arc<dyn Select>,
        members: Vec<Member>,
    ) -> Result<Answers, Status> {
        let limits = self.limits.borrow().call;
        let slot = self.slots.take(limits.ranges_max).ok_or_else(|| {
            let text = format!("too many range queries are running, the limit is {}", limits.ranges_max);
            counted(Reason::Ranges, Status::resource_exhausted(text))
        })?;
        let remote = remote::read(self.promql(), &question, &*store, &members).await?;

        // Samples that were read remotely need no coarser resolution.
        let question = Question { is_free: question.is_free && remote.series.is_none(), ..question };
        let found = MatchedSeries { remote, ..MatchedSeries::find(question, store.clone(), members).await? };
        let (work, answers) =
            found.answer((store, self.registry.clone()), slot, millis(limits.deadline_ms_max));
        let shutdown = self.shutdown.clone();
        self.shutdown.spawn("range", async move {
            tokio::select! { () = work => {}, () = shutdown.asked() => {} }
        });
        Ok(answers)
    }
}

/// A series id and its labels.
type Named = (SeriesId, Vec<v1::Label>);

/// The series that match a query.
pub struct MatchedSeries {
    question: Question,
    nodes: Vec<(NodeId, Vec<Named>)>,
    /// Names of the nodes with matching series.
    names: gap::Names,
    left_out: u64,
    remote: remote::Answer,
}

impl MatchedSeries {
    /// Finds the series that match a query.
    ///
    /// # Errors
    /// The result would have too many values.
    async fn find(
        question: Question,
        store: Arc<dyn Select>,
        members: Vec<Member>,
    ) -> Result<MatchedSeries, Status> {
        let search = move || {
            let (nodes, names, remote) = Default::default();
            let mut found = MatchedSeries { question, nodes, names, left_out: 0, remote };
            for owner in owners(&members, &*store) {
                found.search(&*store, owner, None);
            }

            // Ended series stay indexed for years and come first, so they can use up the limit. Excluding them needs
            // the series list of every raw sample file, so rollup queries skip this step.
            if found.left_out > 0 && found.question.reading == Reading::Samples {
                let since = at(found.question.grid.start_ms.saturating_sub(LOOK_BACK.as_millis() as i64));
                (found.nodes, found.left_out) = Default::default();
                for owner in owners(&members, &*store) {
                    found.search(&*store, owner, Some(since));
                }
            }

            found.settle(&*store);
            found
        };

        let found = tokio::task::spawn_blocking(search).await.map_err(stopped)?;
        let series: usize = found.nodes.iter().map(|(_, series)| series.len()).sum();
        let steps = found.question.grid.count;
        if series.saturating_mul(steps) > VALUES_MAX {
            let text = format!(
                "field `step`: {series} series of {steps} steps exceed {VALUES_MAX} values, raise `step` or lower `limit`"
            );
            return Err(status::field("step", text));
        }
        Ok(found)
    }

    /// Adds one owner's matching series: all of them, or only those that may have samples after `since`.
    fn search(&mut self, store: &dyn Select, owner: Owner<'_>, since: Option<WallTime>) {
        if !self.question.selector.may_match(owner) {
            return;
        }

        let mut series = self.question.selector.select(store, owner);
        if let Owner::Node(member) = owner
            && !series.is_empty()
        {
            self.names.insert(member.id, member.name.to_string());
        }

        let taken: usize = self.nodes.iter().map(|(_, series)| series.len()).sum();
        let room = self.question.limit.saturating_sub(taken);
        let since = if room > 0 && !series.is_empty() { since } else { None };
        if let Some(present) =
            since.and_then(|from| store.present(owner.id(), from, at(self.question.end_ms)))
        {
            series.retain(|(id, _)| present.contains(id));
        }

        self.left_out += series.len().saturating_sub(room) as u64;
        series.truncate(room);
        let named = series.iter().map(|(id, spec)| (*id, labels(labels_of(owner, spec)))).collect();
        self.nodes.push((owner.id(), named));
    }

    /// If the request left the resolution open, picks one that is still retained for the range.
    fn settle(&mut self, store: &dyn Select) {
        let Question { grid, end_ms, reading, is_free, .. } = self.question;
        let from = at(grid.start_ms);
        let to = at(end_ms);
        let has_samples = |(node, series): &(NodeId, Vec<Named>)| {
            let ids: Vec<SeriesId> = series.iter().take(TOGETHER).map(|(id, _)| *id).collect();
            store.samples(*node, &ids, from, to).iter().any(|samples| !samples.is_empty())
        };
        if is_free {
            self.question.reading = reading.kept(store, to, || self.nodes.iter().any(has_samples));
        }
    }

    /// Returns the future that produces the response, and the response stream. The future ends when the client
    /// disconnects or after `limit`.
    pub fn answer(
        self,
        (store, registry): (Arc<dyn Select>, Registry),
        slot: Slot,
        limit: Duration,
    ) -> (impl Future<Output = ()> + Send, Answers) {
        let (replies, answers) = mpsc::channel(WAITING_MAX);
        let work = async move {
            let _slot = slot;
            let outcome = tokio::time::timeout(limit, self.fill(&store, &registry, &replies)).await;
            let late = |_| Err(Status::deadline_exceeded(format!("query did not finish within {limit:?}")));
            if let Err(status) = outcome.unwrap_or_else(late) {
                // If the queue is full the error is dropped. The client still sees that `end` is missing.
                replies.try_send(Err(status)).ok();
            }
        };
        (work, ReceiverStream::new(answers))
    }

    async fn fill(
        mut self,
        store: &Arc<dyn Select>,
        registry: &Registry,
        replies: &Replies,
    ) -> Result<(), Status> {
        send(replies, Part::Head(self.question.head())).await?;
        if let Some(series) = self.remote.series.take() {
            self.nodes = Vec::new();
            self.left_out = series.len().saturating_sub(self.question.limit) as u64;
            for (own, points) in series.into_iter().take(self.question.limit) {
                send(replies, Part::Series(series_of(remote::labels(&own), &points))).await?;
            }
        }

        let mut left = READ_MAX;
        let unread = store.unread();

        for (node, series) in &self.nodes {
            for some in series.chunks(TOGETHER) {
                let ids = some.iter().map(|(id, _)| *id).collect();
                let work = read(
                    store.clone(),
                    Batch { node: *node, series: ids },
                    &self.question,
                    left,
                    replies.clone(),
                );
                let (points, rest) = work.await?;
                left = rest;

                for ((_, labels), points) in some.iter().zip(points).filter(|(_, it)| !it.is_empty()) {
                    send(replies, Part::Series(series_of(labels.clone(), &points))).await?;
                }
            }
        }

        let mut end = self.end(registry).await?;
        end.warnings.extend(self.remote.warning.into_iter().chain(unread_since(&**store, unread)));
        send(replies, Part::End(end)).await
    }

    async fn end(&self, registry: &Registry) -> Result<v1::RangeEnd, Status> {
        let infos = self.question.infos();
        let left_out = self.left_out;
        let mut end = v1::RangeEnd { left_out, warnings: warnings(left_out), infos, gaps: Vec::new() };
        let Question { grid, end_ms, .. } = &self.question;
        let filter = GapFilter { node: None, from: at(grid.start_ms), to: at(*end_ms) };
        match gap::of(registry, &self.names, filter).await {
            // The samples do not depend on PostgreSQL.
            Err(status) if status.code() == tonic::Code::Unavailable => {
                end.warnings.push("gaps are not listed: the database is unavailable".to_owned());
            }
            gaps => gap::add_to_result(&mut end, &self.names, &gaps?),
        }
        Ok(end)
    }
}

/// Series of one node that are read together.
struct Batch {
    node: NodeId,
    series: Vec<SeriesId>,
}

/// Reads a batch of series off the async runtime. Returns their points and the remaining sample budget.
async fn read(
    store: Arc<dyn Select>,
    Batch { node, series }: Batch,
    question: &Question,
    mut left: usize,
    replies: Replies,
) -> Result<(Vec<Vec<Point>>, usize), Status> {
    let grid = question.grid;
    let reading = question.reading;
    let work = move || {
        let is_over = || replies.is_closed();
        let source = range::Source { store: &*store, node, series: &series, is_over: &is_over };
        range::read(&source, grid, reading, &mut left).map(|points| (points, left))
    };
    let outcome = tokio::task::spawn_blocking(work).await.map_err(stopped)?;
    outcome.map_err(|error| match error {
        RangeError::Samples => Status::resource_exhausted(error.to_string()),
        RangeError::Cancelled => Status::cancelled(error.to_string()),
    })
}

async fn send(replies: &Replies, part: Part) -> Result<(), Status> {
    let reply = Ok(v1::QueryRangeResponse { part: Some(part) });
    replies.send(reply).await.map_err(|_| Status::cancelled(RangeError::Cancelled.to_string()))
}

fn series_of(labels: Vec<v1::Label>, points: &[Point]) -> v1::RangeSeries {
    let steps = points.iter().map(|point| point.step).collect();
    v1::RangeSeries { labels, steps, values: points.iter().map(|point| point.value).collect() }
}

fn stopped(error: tokio::task::JoinError) -> Status {
    Status::internal(format!("query failed: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::label::Labels;
    use quorate_common::model::series::SeriesClass;
    use quorate_tsdb::db::Db;
    use quorate_tsdb::owner::series;
    use quorate_tsdb::{Append, Sample, UnframedSample};

    #[tokio::test]
    async fn ended_series_do_not_count_towards_limit() {
        let (store, writer, now) = (Arc::new(Db::default()), NodeId(-1), at(86_400_000));
        let [_, live] = [at(0), now].map(|at| {
            let id =
                store.intern(writer, &series("x".into(), Labels::new([("of", at.to_string())]).unwrap()));
            store.put(
                writer,
                SeriesClass::Other,
                &[UnframedSample { id, sample: Sample { at, value: 1.0 } }],
            );
            id
        });
        let request = v1::QueryRangeRequest { selector: "x".into(), limit: 1, ..Default::default() };
        let found =
            MatchedSeries::find(Question::read(request, now).unwrap(), store, Vec::new()).await.unwrap();
        assert_eq!((found.nodes[0].1[0].0, found.left_out), (live, 0));
    }
}
