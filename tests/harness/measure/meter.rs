//! A TCP proxy that counts the bytes between an agent and an aggregator in both directions.
//!
//! TLS passes through, so these are wire bytes without IP and TCP headers. Only the first connection (the session)
//! counts: evidence for a pending alert uses a separate connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

/// Bytes so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bytes {
    /// From the agent.
    pub up: u64,
    /// To the agent.
    pub down: u64,
}

impl Bytes {
    /// The bytes counted since `before`.
    pub fn since(self, before: Bytes) -> Bytes {
        Bytes { up: self.up - before.up, down: self.down - before.down }
    }

    /// Both directions.
    pub fn all(self) -> u64 {
        self.up + self.down
    }
}

#[derive(Debug, Default)]
struct Counters {
    connections: AtomicU64,
    up: AtomicU64,
    down: AtomicU64,
}

/// The proxy. Dropping it closes its connections.
#[derive(Debug)]
pub struct Meter {
    /// Where to connect to.
    pub address: String,
    counters: Arc<Counters>,
    task: JoinHandle<()>,
}

impl Meter {
    /// Starts a proxy to `target`.
    pub async fn start(target: String) -> anyhow::Result<Meter> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        let counters = Arc::<Counters>::default();
        let task = tokio::spawn(accept(listener, target, counters.clone()));
        Ok(Meter { address, counters, task })
    }

    /// Bytes of the session so far.
    pub fn bytes(&self) -> Bytes {
        let [up, down] = [&self.counters.up, &self.counters.down].map(|one| one.load(Ordering::Relaxed));
        Bytes { up, down }
    }

    /// Connections so far.
    pub fn connections(&self) -> u64 {
        self.counters.connections.load(Ordering::Relaxed)
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// This task owns the connections, so they end with the proxy.
async fn accept(listener: TcpListener, target: String, counters: Arc<Counters>) {
    let mut carried = tokio::task::JoinSet::new();
    while let Ok((near, _)) = listener.accept().await {
        let Ok(far) = TcpStream::connect(&target).await else { continue };
        near.set_nodelay(true).and(far.set_nodelay(true)).ok();
        let is_session = counters.connections.fetch_add(1, Ordering::Relaxed) == 0;
        let counters = if is_session { counters.clone() } else { Arc::default() };
        let ((up_in, down_out), (down_in, up_out)) = (near.into_split(), far.into_split());
        let (up, down) = (counters.clone(), counters.clone());
        carried.spawn(async move { carry(up_in, up_out, &up.up).await });
        carried.spawn(async move { carry(down_in, down_out, &down.down).await });
    }
}

/// Copies until the reader ends or the writer fails.
async fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, count: &AtomicU64) {
    let mut buffer = vec![0; 64 * 1024];
    while let Ok(length @ 1..) = from.read(&mut buffer).await {
        count.fetch_add(length as u64, Ordering::Relaxed);
        if to.write_all(&buffer[..length]).await.is_err() {
            return;
        }
    }
    to.shutdown().await.ok();
}
