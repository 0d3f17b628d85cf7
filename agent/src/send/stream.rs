//! One gRPC session stream: converts messages to and from the wire, and closes it with a Bye.

use super::Ended;
use super::dial::DialOutcome;
use crate::session::{ACK_DEADLINE, SessionError};
use crate::spool::Checkpoint;
use crate::spool::revert::ReceivedFrame;
use quorate_common::model::session::{AgentMessage, AggregatorMessage};
use quorate_common::records::RecordBatch;
use quorate_proto::convert::SessionWriter;
use quorate_proto::v1::session_request::Message as Up;
use quorate_proto::v1::session_response::Message as Down;
use quorate_proto::{current, v1};
use std::time::Duration;
use tokio::sync::mpsc;
use tonic::Streaming;

/// Capacity of the outgoing queue; further ticks wait in the spool.
pub(super) const OUTBOX_MAX: usize = 64;
/// How long to wait after a Bye for the aggregator to close its side.
const FAREWELL: Duration = Duration::from_secs(1);

/// A message from the aggregator.
pub(super) enum Inbound {
    Message(AggregatorMessage),
    Records(RecordBatch),
}

/// An open stream.
pub(super) struct Stream {
    /// The aggregator's `host:port`.
    pub(super) address: String,
    /// The aggregator's term and checkpoint, as of the last message.
    pub(super) checkpoint: Checkpoint,
    /// Whether the aggregator cannot renew its lease.
    pub(super) is_lease_lost: bool,
    /// What the Welcome listed.
    pub(super) last_frames: Vec<ReceivedFrame>,
    writer: SessionWriter,
    outbox: mpsc::Sender<v1::SessionRequest>,
    inbound: Streaming<current::SessionResponse>,
}

impl Stream {
    /// The stream that an attempt opened.
    pub(super) fn new(DialOutcome { call, address, .. }: DialOutcome) -> Result<Stream, Ended> {
        let (outbox, inbound) = call?;
        let (checkpoint, is_lease_lost, writer) = Default::default();
        Ok(Stream {
            address: address.unwrap_or_default(),
            checkpoint,
            is_lease_lost,
            last_frames: Vec::new(),
            writer,
            outbox,
            inbound,
        })
    }

    /// Receives the next message. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Inbound, Ended> {
        let message = self.inbound.message().await.map_err(Ended::Status)?.ok_or(Ended::Closed)?;
        if let Some(current::session_response::Message::Welcome(welcome)) = &message.message {
            self.last_frames = welcome
                .last_frames
                .iter()
                .map(|it| ReceivedFrame { epoch_nonce: it.epoch_nonce, seq: it.seq, boot_us: it.boot_us })
                .collect();
        }

        let message: v1::SessionResponse = current::recode(&message);
        if let Some(
            Down::Welcome(v1::Welcome { replication: Some(lease), .. })
            | Down::Ack(v1::Ack { replication: Some(lease), .. }),
        ) = &message.message
        {
            self.checkpoint = Checkpoint { term: lease.term, replicated: lease.replicated };
            self.is_lease_lost = lease.lease_lost;
        }

        match message.message {
            Some(Down::Records(batch)) => Ok(Inbound::Records(batch.into())),
            message => Ok(Inbound::Message(v1::SessionResponse { message }.try_into()?)),
        }
    }

    /// Hands the Hello to the stream.
    pub(super) async fn greet(&mut self, hello: AgentMessage) -> Result<(), Ended> {
        let mut message = self.writer.write(hello);
        if let Some(Up::Hello(hello)) = &mut message.message {
            hello.accepts_records = true;
        }
        self.queue(message).await
    }

    /// Hands a message to the stream.
    pub(super) async fn send(&mut self, message: AgentMessage) -> Result<(), Ended> {
        let is_registration = matches!(message, AgentMessage::Register(_));
        let message = self.writer.write(message);
        self.queue(message).await?;
        // The connection shares this thread. Each part of a large registration is a sign of life once it is sent.
        if is_registration {
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Hands a batch of records to the stream.
    pub(super) async fn send_records(&mut self, batch: RecordBatch) -> Result<(), Ended> {
        self.queue(v1::SessionRequest { message: Some(Up::Records(batch.into())) }).await
    }

    async fn queue(&mut self, message: v1::SessionRequest) -> Result<(), Ended> {
        match tokio::time::timeout(ACK_DEADLINE, self.outbox.send(message)).await {
            Ok(Ok(())) => Ok(()),
            Err(_) => Err(Ended::Session(SessionError::Silent)),
            // The stream is closed; the receiving half reports why.
            Ok(Err(_)) => Err(self.next().await.err().unwrap_or(Ended::Closed)),
        }
    }

    /// Sends a Bye and waits briefly for the aggregator to close its side. Returns whether it did.
    pub(super) async fn close(self, bye: AgentMessage) -> Result<bool, Ended> {
        let Stream { mut writer, outbox, mut inbound, .. } = self;
        let farewell = async {
            outbox.send(writer.write(bye)).await.map_err(|_| Ended::Closed)?;
            drop(outbox);
            loop {
                match inbound.message().await {
                    Ok(Some(_)) => {}
                    end => return Ok(end.is_ok()),
                }
            }
        };
        tokio::time::timeout(FAREWELL, farewell).await.unwrap_or(Ok(false))
    }
}
