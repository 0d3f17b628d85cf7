//! Connections for the streams that are passed on from another shard.
//!
//! A stream is read only as fast as its user reads, and its unread data takes from its connection's HTTP/2 window. So
//! streams never share the connection of pings and lists, and a connection has too few of them to fill its window.

use super::link::{TlsSource, root_cause};
use quorate_proto::connect::{Options, channel};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Mutex;
use tonic::Status;
use tonic::transport::Channel;

/// A channel's window is that of four streams.
const STREAMS_PER_CONNECTION: usize = 3;
/// The link's pings do not show that a firewall has dropped one of these connections.
const OPTIONS: Options = Options { keepalive: Some(Duration::from_secs(5)), ..Options::CALL };

#[derive(Default)]
pub(super) struct StreamPool(Mutex<Option<Leader>>);

struct Leader {
    address: String,
    tls: TlsSource,
    /// Each stream holds a reference, and the last one closes the connection.
    connections: Vec<Weak<Channel>>,
}

impl StreamPool {
    /// Makes new streams go to this address.
    pub(super) async fn follow(&self, address: &str, tls: &TlsSource) {
        *self.0.lock().await =
            Some(Leader { address: address.to_owned(), tls: tls.clone(), connections: Vec::new() });
    }

    /// A connection with room for a stream, which must keep it until it ends.
    pub(super) async fn connection(&self) -> Result<Arc<Channel>, Status> {
        let mut leader = self.0.lock().await;
        let leader = leader.as_mut().ok_or_else(|| Status::cancelled("not connected yet"))?;
        leader.connections.retain(|connection| connection.strong_count() > 0);

        let mut with_room = leader.connections.iter().filter(|it| it.strong_count() < STREAMS_PER_CONNECTION);
        if let Some(connection) = with_room.find_map(Weak::upgrade) {
            return Ok(connection);
        }

        let connected = channel(&leader.address, (leader.tls)().map_err(Status::cancelled)?, OPTIONS).await;
        let connection = Arc::new(
            connected.map_err(|error| Status::cancelled(format!("{error}: {}", root_cause(&error))))?,
        );
        leader.connections.push(Arc::downgrade(&connection));
        Ok(connection)
    }
}
