//! `ShipHeldLogs`: adds to each acknowledgement which batches the agent has to keep for the next leader.

use super::{LogIngest, MESSAGE_BYTES_MAX};
use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use quorate_common::shutdown::Shutdown;
use quorate_logs::{DeletedBatches, HoldBack, LeaderRun};
use quorate_logstore::{LogStore, SpoolState};
use quorate_proto::current::{ShipHeldLogsRequest, ShipHeldLogsResponse, recode};
use quorate_proto::v1::log_hold_back_service_server::{LogHoldBackService, LogHoldBackServiceServer};
use quorate_proto::v1::{self, DeletedLogBatches, LogHoldBack, ShipLogsRequest, ShipLogsResponse};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

/// How often an idle agent that holds batches gets a report.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// More than an agent keeps.
const DELETED_MAX: usize = 64;

pub(super) type Responses = BoxStream<'static, Result<ShipHeldLogsResponse, Status>>;

impl LogIngest {
    pub(super) fn serve_held(
        &self,
        request: Request<impl Stream<Item = Result<ShipHeldLogsRequest, Status>> + Send + 'static>,
    ) -> Result<Responses, Status> {
        let request = request.map(|requests| requests.map(|request| split(request?)).boxed());
        let replies = self.serve(request, |stored, known_sequence| (stored, known_sequence))?;
        let reporter =
            Reporter { store: self.store.clone(), replies, stored_ns: None, released_ns: i64::MIN };
        let responses =
            stream::unfold(reporter, |mut reporter| async { Some((reporter.next().await?, reporter)) });
        Ok(responses.boxed())
    }

    /// The service for agents of release 0.1.1, which read the leader from the metadata.
    pub fn hold_back_server(store: Arc<LogStore>, shutdown: Shutdown) -> LogHoldBackServiceServer<LogIngest> {
        LogHoldBackServiceServer::new(LogIngest { store, shutdown })
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}

#[tonic::async_trait]
impl LogHoldBackService for LogIngest {
    type ShipHeldLogsStream = BoxStream<'static, Result<v1::ShipHeldLogsResponse, Status>>;

    async fn ship_held_logs(
        &self,
        request: Request<Streaming<v1::ShipHeldLogsRequest>>,
    ) -> Result<Response<Self::ShipHeldLogsStream>, Status> {
        let request = request.map(|requests| {
            requests.map(|request| request.map(|older| recode::<ShipHeldLogsRequest>(&older)))
        });
        let responses = self.serve_held(request)?.map(|response| Ok(recode(&response?)));
        let mut response = Response::new(responses.boxed());
        if let Some(run) = self.store.leader_run() {
            let metadata = response.metadata_mut();
            metadata.insert(LeaderRun::ID_KEY, run.id.into());
            if let Ok(shard) = run.shard.parse() {
                metadata.insert(LeaderRun::SHARD_KEY, shard);
            }
        }
        Ok(response)
    }
}

/// The responses to one agent.
struct Reporter {
    store: Arc<LogStore>,
    replies: ReceiverStream<Result<(ShipLogsResponse, u64), Status>>,
    /// The time of the last acknowledgement, or of the first report.
    stored_ns: Option<i64>,
    /// What was last reported as released.
    released_ns: i64,
}

impl Reporter {
    async fn next(&mut self) -> Option<Result<ShipHeldLogsResponse, Status>> {
        let is_holding =
            self.store.leader_run().is_some() && self.stored_ns.is_none_or(|at| self.released_ns <= at);
        let reply = match is_holding {
            true => timeout(REPORT_INTERVAL, self.replies.next()).await.ok(),
            false => Some(self.replies.next().await),
        };

        let mut response = ShipHeldLogsResponse::default();
        response.linger_ms = self.store.linger_ms();
        if let Some(reply) = reply {
            match reply? {
                Ok((stored, known_sequence)) => {
                    response.stored = Some(stored);
                    response.known_sequence = known_sequence;
                    self.stored_ns = None;
                }
                Err(status) => return Some(Err(status)),
            }
        }

        if let Some(HoldBack { now_ns, released_ns, exported_ns, .. }) = self.store.hold_back() {
            self.stored_ns = self.stored_ns.or(Some(now_ns));
            self.released_ns = released_ns;
            let report: &mut LogHoldBack = response.hold_back.get_or_insert_default();
            report.now_ns = now_ns;
            report.released_ns = released_ns;
            report.exported_ns = exported_ns;
        }
        Some(Ok(response))
    }
}

fn split(request: ShipHeldLogsRequest) -> Result<(ShipLogsRequest, SpoolState), Status> {
    if request.deleted.len() > DELETED_MAX {
        return Err(Status::invalid_argument(format!("field `deleted` has more than {DELETED_MAX} entries")));
    }
    let mut spool = SpoolState::default();
    spool.deleted = request.deleted.into_iter().map(deleted).collect();
    spool.is_backlog = request.is_backlog;
    spool.detects_rollback = request.detects_rollback;
    Ok((request.batch.unwrap_or_default(), spool))
}

fn deleted(wire: DeletedLogBatches) -> DeletedBatches {
    let mut batches = DeletedBatches::default();
    batches.first = wire.first;
    batches.last = wire.last;
    batches.from_ns = wire.from_ns;
    batches.to_ns = wire.to_ns;
    batches.is_exported = wire.is_exported;
    batches.shard = wire.shard;
    batches
}
