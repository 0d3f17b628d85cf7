//! One connection to memcached.

use super::stats::Stats;
use crate::client::Endpoint;
use crate::reason;
use quorate_common::net::Stream;
use quorate_fetch::{Dialer, FetchError, Phase, Trace, Url};
use tokio::io::{AsyncWriteExt, BufReader};

/// One write, because a second could fail on a full server before its error is read.
const REQUEST: &[u8] = b"stats\r\nstats settings\r\n";

/// A connection without an unread reply.
pub(super) struct Connection {
    pub url: Url,
    stream: BufReader<Box<dyn Stream>>,
}

/// What the server answered, and the connection on which it did.
pub(super) struct Answer {
    pub stats: Stats,
    pub settings: Stats,
    pub connection: Connection,
}

impl Connection {
    pub(super) async fn open(endpoint: &Endpoint, trace: &mut Trace) -> Result<Connection, FetchError> {
        let stream = endpoint.connect(&Dialer::default(), None, None, trace).await?;
        Ok(Connection { url: endpoint.url.clone(), stream: BufReader::new(stream) })
    }

    /// Takes the connection, so that a failed or cancelled run leaves no half-read reply for the next.
    pub(super) async fn ask(mut self, trace: &mut Trace) -> Result<Answer, FetchError> {
        trace.enter(Phase::Processing);
        let outcome = self.stream.write_all(REQUEST).await;
        outcome.map_err(|error| FetchError::io("send `stats`", &error))?;

        let stats = Stats::read(&mut self.stream).await?;
        if stats.number("curr_connections").is_none() {
            return Err(FetchError::new(reason::PROTOCOL, "the statistics lack `curr_connections`"));
        }

        let settings = Stats::read(&mut self.stream).await?;
        Ok(Answer { stats, settings, connection: self })
    }
}
