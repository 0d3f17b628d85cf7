//! The connection over which a host polls. It reads the agent's identity, and never writes to the agent's files.

use super::Host;
use crate::send::{Failure, Route};
use crate::{enrol, identity};
use quorate_common::backoff::Backoff;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::error::chain;
use quorate_common::model::time::BootTime;
use quorate_common::rng::SystemRng;
use quorate_proto::connect::{Options, any_channel};
use quorate_proto::current::turn_service_client::TurnServiceClient;
use quorate_proto::current::{PollTurnRequest, PollTurnResponse};
use std::path::PathBuf;
use std::time::Duration;
use tonic::Status;
use tonic::transport::Channel;

/// A later response could carry a permit that is out of date.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Link<'a> {
    host: &'a Host,
    /// Empty until the identity has been read.
    pub node: String,
    route: Route,
    backoff: Backoff,
    /// When the last attempt failed, and the pause that follows.
    pause: (BootTime, Duration),
    connection: Option<Connection>,
}

struct Connection {
    address: String,
    channel: Channel,
    /// The certificate's file, and its content when the connection was made.
    certificate: (PathBuf, Vec<u8>),
}

impl<'a> Link<'a> {
    pub(super) fn new(host: &'a Host) -> Link<'a> {
        let route = Route::default();
        Link {
            host,
            node: String::new(),
            route,
            backoff: Backoff::default(),
            pause: Default::default(),
            connection: None,
        }
    }

    /// After a failure, the next poll tries another address, or that of the node's shard.
    pub(super) async fn poll(&mut self, request: PollTurnRequest) -> Result<PollTurnResponse, Status> {
        // The use of a key that the agent has replaced would look like a stolen copy.
        let is_current =
            |it: &Connection| std::fs::read(&it.certificate.0).is_ok_and(|now| now == it.certificate.1);
        let connection = match self.connection.take().filter(is_current) {
            Some(connection) => connection,
            None => self.connect().await.map_err(|error| self.fail(None, Status::unavailable(error)))?,
        };

        let mut client = TurnServiceClient::new(connection.channel.clone());
        let answer = tokio::time::timeout(CALL_TIMEOUT, client.poll_turn(request)).await;
        match answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("the aggregator does not answer"))) {
            Ok(response) => {
                self.backoff.accepted();
                self.connection = Some(connection);
                Ok(response.into_inner())
            }
            Err(status) => Err(self.fail(Some(&connection.address), status)),
        }
    }

    fn fail(&mut self, address: Option<&str>, status: Status) -> Status {
        let now = SystemClock.now().boot;
        let failure = Failure { address, status: Some(&status), was_live: false };
        self.pause = (now, self.route.failed(failure, &mut self.backoff, (now, &mut SystemRng)));
        status
    }

    async fn connect(&mut self) -> Result<Connection, String> {
        let (failed, pause) = self.pause;
        tokio::time::sleep(pause.saturating_sub(SystemClock.now().boot.since(failed))).await;

        let config = (self.host.agent_config)()?;
        let paths = enrol::paths(&config.state_dir);
        identity::look(&paths).map_err(|error| chain(&error))?;
        let content = std::fs::read(&paths.chain).unwrap_or_default();
        let (tls, node, ..) = identity::read(&paths).map_err(|error| chain(&error))?;
        self.node = node;

        if config.aggregators.is_empty() {
            self.route.configure(&enrol::read_aggregators(&paths).map_err(|error| chain(&error))?);
        } else {
            self.route.configure(&config.aggregators);
        }

        let connected = any_channel(self.route.addresses(), tls, Options::CALL).await;
        let (address, channel) = connected.map_err(|error| chain(&error))?;
        Ok(Connection { address, channel, certificate: (paths.chain, content) })
    }
}
