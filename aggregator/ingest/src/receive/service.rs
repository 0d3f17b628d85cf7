//! The ingest gRPC service: moves messages between the streams and the session and backfill state machines.

mod backfill_stream;

use super::backfill::Backfill;
use super::buffer_pin::BufferPin;
use super::lease::{LeaseReporter, check_term, legacy_departure, record_departure};
use super::records::Replication;
use super::session::{NodeHandle, Refusal, Session, Step};
use crate::close_status::unauthenticated;
use crate::connections::{Agents, Arrival, Attached, SessionEndReason};
use prost::Message;
use quorate_common::clock::Clock;
use quorate_common::model::node::{NodeId, NodeName};
use quorate_common::model::session::Epoch;
use quorate_common::model::stream::{Observation, StreamEnd, StreamEvent};
use quorate_common::shutdown::Shutdown;
use quorate_identity::auth_cache::Principal;
use quorate_identity::close_reason::CloseReason;
use quorate_limits::peer::Peer;
use quorate_limits::{AgentLimits, Current, Reason, Refusals, millis};
use quorate_proto::convert::{RegisterLimits, SessionReader};
use quorate_proto::current::ingest_service_server::IngestService;
use quorate_proto::v1::session_request::Message as Up;
use quorate_proto::v1::session_response::Message as Down;
use quorate_proto::{current, status, v1};
use quorate_tsdb::latest::Live;
use quorate_tsdb::{Append, Lane};
use std::error::Error;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codegen::BoxStream;
use tonic::{Code, Request, Response, Status, Streaming};

/// Capacity of an agent's reply queue.
const REPLIES_MAX: usize = 16;

/// The ingest service and its dependencies.
#[derive(Clone)]
pub struct Ingest {
    /// The name of this aggregator.
    pub name: Arc<str>,
    /// The current limits.
    pub limits: Current,
    /// Counts and logs rejections.
    pub refusals: Refusals,
    /// The latest values.
    pub live: Arc<Live>,
    /// The sample store.
    pub store: Arc<dyn Append>,
    /// Current sessions.
    pub agents: Agents,
    /// Sends stream events to the health task.
    pub observations: mpsc::Sender<Observation>,
    /// The time source.
    pub clock: Arc<dyn Clock>,
    /// The shutdown signal.
    pub shutdown: Shutdown,
}

type Replies = mpsc::Sender<Result<v1::SessionResponse, Status>>;

#[tonic::async_trait]
impl IngestService for Ingest {
    async fn session(
        &self,
        request: Request<Streaming<v1::SessionRequest>>,
    ) -> Result<Response<BoxStream<current::SessionResponse>>, Status> {
        let caller = agent(&request)?;
        if let Some(term) = legacy_departure(request.metadata()) {
            record_departure(&self.agents, caller.node, term);
        }

        let metadata = check_term(self.agents.leadership.as_ref(), request.metadata())?;
        let delivery = self.agents.delivery(caller.node).await;
        let mut last_frames =
            delivery.map_or_else(|| self.store.last_frames(caller.node), |it| it.last_frames());
        let (replies, outbox) = mpsc::channel(REPLIES_MAX);
        let inbound = request.into_inner();
        let ingest = self.clone();
        self.shutdown.spawn("session", async move { ingest.run(caller, inbound, replies).await });

        let outbox = ReceiverStream::new(outbox).map(move |reply: Result<v1::SessionResponse, Status>| {
            let mut reply: current::SessionResponse = current::recode(&reply?);
            if let Some(current::session_response::Message::Welcome(welcome)) = &mut reply.message {
                for frame in last_frames.drain(..) {
                    let mut wire = current::ReceivedFrame::default();
                    wire.epoch_nonce = frame.epoch_nonce;
                    wire.seq = frame.seq;
                    wire.boot_us = frame.boot_us;
                    welcome.last_frames.push(wire);
                }
            }
            Ok::<_, Status>(reply)
        });

        Ok(Response::from_parts(metadata, Box::pin(outbox), Default::default()))
    }

    async fn backfill(
        &self,
        request: Request<Streaming<v1::BackfillRequest>>,
    ) -> Result<Response<BoxStream<v1::BackfillResponse>>, Status> {
        let caller = agent(&request)?;
        let delivery = self.agents.delivery(caller.node).await;
        let delivery = delivery.ok_or_else(|| Status::failed_precondition("backfill requires a session"))?;
        let backfill = Backfill::new(caller.node, delivery, self.store.clone(), self.limits.borrow().agent);
        let (replies, outbox) = mpsc::channel(1);
        let inbound = request.into_inner();
        let ingest = self.clone();
        self.shutdown.spawn("backfill", async move { ingest.fill(caller, backfill, inbound, replies).await });
        Ok(Response::new(Box::pin(ReceiverStream::new(outbox))))
    }

    async fn answer(
        &self,
        request: Request<Streaming<v1::AnswerRequest>>,
    ) -> Result<Response<v1::AnswerResponse>, Status> {
        let caller = agent(&request)?;
        let max = self.limits.borrow().agent.answer_bytes_max as usize;
        let mut inbound = request.into_inner();
        let mut bytes = 0;
        while let Some(part) = inbound.message().await? {
            bytes += part.encoded_len();
            if bytes > max {
                let text = format!("the response is larger than {max} bytes");
                self.refusals.refuse(Reason::AnswerBytes, caller.peer.address, &text);
                return Err(Status::resource_exhausted(text));
            }
            let part = part.try_into().map_err(|error| status::invalid(&error))?;
            self.agents.answer(caller.node, part).await;
        }

        Ok(Response::new(v1::AnswerResponse {}))
    }

    async fn announce_departure(
        &self,
        request: Request<current::AnnounceDepartureRequest>,
    ) -> Result<Response<current::AnnounceDepartureResponse>, Status> {
        record_departure(&self.agents, agent(&request)?.node, request.get_ref().term);
        Ok(Response::new(current::AnnounceDepartureResponse::default()))
    }
}

/// The calling agent, identified only by its certificate.
struct Caller {
    node: NodeId,
    name: NodeName,
    peer: Arc<Peer>,
}

fn agent<T>(request: &Request<T>) -> Result<Caller, Status> {
    let principal = request.extensions().get::<Principal>();
    let peer = request.extensions().get::<Arc<Peer>>();
    let named = principal.and_then(|p| Some((p.node?, p.name.parse().ok()?))).zip(peer);
    let caller = named.map(|((node, name), peer)| Caller { node, name, peer: peer.clone() });
    caller.ok_or_else(|| Status::permission_denied("only an enrolled agent may call this"))
}

/// Why a session's loop ended.
enum End {
    /// The agent's side ended the stream.
    Theirs(StreamEnd),
    /// The aggregator ended it, with this status.
    Ours(Reason, Status),
}

/// The agent of a session, and its limits.
#[derive(Clone, Copy)]
struct Sender<'a> {
    caller: &'a Caller,
    limits: AgentLimits,
}

impl Ingest {
    async fn run(self, caller: Caller, mut inbound: Streaming<v1::SessionRequest>, replies: Replies) {
        let Caller { node, ref name, ref peer } = caller;
        let now = self.clock.now();
        let limits = self.limits.borrow().agent;
        let arrival = Arrival { from: peer.address, at: now.boot };
        let Some(mut attached) = self.agents.attach(node, arrival).await else { return };
        if let Some(swaps) = attached.flapping
            && !attached.delivery.churn(Lane::Live).is_fragmenting()
        {
            self.log_flapping(&caller, swaps);
        }

        let handle =
            NodeHandle { id: node, row: self.live.row(node, name), delivery: attached.delivery.clone() };

        let mut session = Session::new(handle, self.store.clone(), self.name.clone(), limits, now)
            .numbered(attached.number);
        let end = self
            .carry(Sender { caller: &caller, limits }, &mut session, &mut inbound, &replies, &mut attached)
            .await;

        let current = self.agents.detach(node, &attached).await;
        let end = match end {
            End::Theirs(end) => {
                tracing::info!(%name, ?end, "session ended");
                if current { end } else { StreamEnd::Superseded }
            }
            End::Ours(reason, status) => {
                let detail = format!("session of {name}: {}", status.message());
                self.refusals.refuse(reason, peer.address, &detail);
                // If the reply channel is closed, the agent has already disconnected.
                replies.try_send(Err(status)).ok();
                StreamEnd::Superseded
            }
        };

        // Pair each end event with an open event. A stream without a Hello was never open.
        if session.is_live() {
            self.observe(&caller, StreamEvent::Ended(end)).await;
        }
    }

    async fn carry(
        &self,
        sender @ Sender { caller, limits }: Sender<'_>,
        session: &mut Session,
        inbound: &mut Streaming<v1::SessionRequest>,
        replies: &Replies,
        attached: &mut Attached,
    ) -> End {
        // Created once, so that each frame does not pay for joining and leaving the waiter lists.
        let limits_of_messages = RegisterLimits { series_max: limits.indices_max() as usize };
        let mut reader = SessionReader::new(limits_of_messages);
        let mut stopping = pin!(self.shutdown.asked());
        let mut expelled = pin!(caller.peer.ending.wait());
        let mut hello = pin!(tokio::time::sleep(millis(limits.hello_deadline_ms)));

        let mut records: Option<Replication> = None;
        let mut buffer = BufferPin::default();
        let mut lease =
            self.agents.leadership.as_ref().map(|leadership| LeaseReporter::new(leadership, caller.node));
        loop {
            let mut is_registration = false;
            let step = tokio::select! {
                // Half the queue stays free for acknowledgements. The next frame retries.
                () = Replication::ready(&mut records), if replies.capacity() > REPLIES_MAX / 2 => {
                    if let Some(batch) = records.as_mut().and_then(Replication::batch) {
                        let message = Some(Down::Records(batch.into()));
                        replies.try_send(Ok(v1::SessionResponse { message })).ok();
                    }
                    continue;
                }
                message = inbound.message() => match message {
                    Ok(Some(message)) => {
                        is_registration = matches!(message.message, Some(Up::Register(_)));
                        match self.take(sender, session, &mut reader, &mut records, buffer.hold(message)) {
                            Ok(step) => step,
                            Err(end) => return end,
                        }
                    }
                    Ok(None) => return End::Theirs(StreamEnd::Silent),
                    Err(status) => return broken(status),
                },
                Some(question) = attached.questions.recv() => Step::Reply(question),
                () = LeaseReporter::lost(&mut lease) => session.acknowledge_now(self.clock.now()),
                why = &mut attached.ended => return ended(why.unwrap_or(SessionEndReason::Removed), caller),
                reason = &mut expelled => return self.expel(caller, &reason),
                () = &mut hello, if !session.is_live() => {
                    let text = format!("no hello within {:?}", millis(limits.hello_deadline_ms));
                    return End::Ours(Reason::HelloTimeout, Status::deadline_exceeded(text));
                }
                () = &mut stopping => {
                    replies.try_send(Err(Status::unavailable("the aggregator is stopping"))).ok();
                    return End::Theirs(StreamEnd::Superseded);
                }
            };

            // Queued registrations would keep the thread from other nodes' heartbeats.
            if is_registration {
                tokio::task::yield_now().await;
            }
            if let Err(end) = self.follow(caller, step, replies, lease.as_mut().zip(session.epoch())).await {
                return end;
            }
        }
    }

    fn take(
        &self,
        Sender { caller, limits }: Sender<'_>,
        session: &mut Session,
        reader: &mut SessionReader,
        records: &mut Option<Replication>,
        message: v1::SessionRequest,
    ) -> Result<Step, End> {
        let now = caller.peer.earliest_arrival(self.clock.now());
        let refuse = |refusal: Refusal| End::Ours(refusal.reason(), status::of(refusal.kind(), &refusal));
        let message = match (message.message, records.as_mut()) {
            (Some(Up::Records(batch)), Some(records)) => {
                let dropped = session.unless_superseded(|_| records.receive(batch.into(), now.boot));
                let Some(dropped) = dropped else { return Ok(Step::Quiet) };
                let dropped = dropped.ok_or_else(|| refuse(Refusal::Rate(limits.messages_per_s_max)))?;
                self.refusals.count(Reason::MessageBytes, dropped as u64);
                return Ok(Step::Quiet);
            }
            (message, _) => v1::SessionRequest { message },
        };
        let accepts_records = matches!(&message.message, Some(Up::Hello(hello)) if hello.accepts_records);

        let message =
            reader.read(message).map_err(|error| End::Ours(Reason::Invalid, status::invalid(&error)))?;
        let step = session.receive(message, now);
        session.discount_processing(now, caller.peer.earliest_arrival(self.clock.now()));

        if let Ok(Step::Opened { facts, .. }) = &step {
            session.note_host(&facts.hostname, caller.peer.address.ip(), now.boot);
            let fleet = self.agents.records().clone();
            let node = fleet.connected(caller.node, caller.peer.address.ip(), accepts_records);
            *records = accepts_records.then(|| Replication::new(fleet, node, limits, now.boot));
        }

        if matches!(step, Ok(Step::Reply(_))) {
            // The first acknowledgement ends the exchange that opens a session.
            caller.peer.allow_read_delay();
        }

        let hits = session.take_limit_hits();
        if !hits.metrics.is_empty() {
            let name = &caller.name;
            let metrics = hits.metrics.join(", ");
            tracing::warn!(%name, metrics, "node is over its series limit, dropping the excess");
        }

        self.refusals.count(Reason::Series, hits.series);
        self.refusals.count(Reason::Interval, hits.intervals);
        step.map_err(refuse)
    }

    fn expel(&self, caller: &Caller, reason: &CloseReason) -> End {
        if matches!(reason, CloseReason::Expired(_)) {
            self.agents.records().session_expired(caller.node, self.clock.now().boot);
        }
        End::Ours(Reason::Unauthenticated, unauthenticated(reason))
    }

    fn log_flapping(&self, caller: &Caller, swaps: usize) {
        let Caller { name, peer, .. } = caller;
        let detail = format!(
            "{swaps} sessions of {name} replaced each other within a minute: do two hosts share its credential?"
        );
        self.refusals.refuse(Reason::IdentityFlapping, peer.address, &detail);
    }

    async fn follow(
        &self,
        caller: &Caller,
        step: Step,
        replies: &Replies,
        lease: Option<(&mut LeaseReporter, Epoch)>,
    ) -> Result<(), End> {
        let mut message = match step {
            Step::Quiet => return Ok(()),
            Step::Reply(message) => message.into(),
            Step::Farewell(reason) => return Err(End::Theirs(StreamEnd::Bye(reason))),
            Step::Opened { welcome, boot_id, facts } => {
                self.observe(caller, StreamEvent::Opened { boot_id, facts }).await;
                welcome.into()
            }
        };
        if let Some((lease, epoch)) = lease {
            lease.annotate(&mut message, epoch);
        }
        reply(replies, message)
    }

    async fn observe(&self, caller: &Caller, event: StreamEvent) {
        let node = caller.node;
        let at = caller.peer.earliest_arrival(self.clock.now());
        // The health task ends only at shutdown.
        self.observations.send(Observation { node, event, at }).await.ok();
    }
}

/// Ends the session if the agent is not reading replies. Waiting would block its frames and its end of stream.
fn reply(replies: &Replies, message: v1::SessionResponse) -> Result<(), End> {
    replies.try_send(Ok(message)).map_err(|error| match error {
        TrySendError::Full(_) => {
            End::Ours(Reason::Replies, Status::resource_exhausted("the agent is not reading its replies"))
        }
        TrySendError::Closed(_) => End::Theirs(StreamEnd::Lost),
    })
}

/// Classifies a stream error: a broken connection, or an unreadable message that is reported to the agent.
fn broken(status: Status) -> End {
    if status.source().is_some() {
        return End::Theirs(StreamEnd::Lost);
    }
    let reason = match status.code() {
        Code::OutOfRange => Reason::MessageBytes,
        Code::DeadlineExceeded => Reason::MessageTimeout,
        _ => Reason::Decode,
    };
    End::Ours(reason, status)
}

fn ended(why: SessionEndReason, caller: &Caller) -> End {
    match why {
        SessionEndReason::Superseded { by } => {
            End::Ours(Reason::Superseded, Status::aborted(format!("superseded by connection from {by}")))
        }
        SessionEndReason::Removed => {
            let text = format!("node {} was revoked, forgotten or moved to another shard", caller.name);
            End::Ours(Reason::Unauthenticated, Status::unauthenticated(text))
        }
    }
}
