//! The chaos proxy: a user-space TCP proxy that injects seeded faults, separately for each direction. Faults can be
//! changed on live connections.
//!
//! ```text
//!   agent ──→ accept ──(Door)──→ connect ──→ aggregator
//!                        up:   read → Line (throttle, delay, loss …) → write
//!                        down: write ← Line ← read
//! ```
//!
//! | Fault | How |
//! |---|---|
//! | delay, jitter, loss, throttle, slow drip, bit flip | [`Way`], for each direction |
//! | temporarily broken route, one way or both | [`Flow::Hold`] |
//! | silently vanished peer, one way or both | [`Flow::Swallow`] |
//! | slow connection setup | [`Admission::Hold`] |
//! | half open: accepted, then silent | [`Admission::Swallow`] |
//! | connection reset, at once or later | [`Admission::Reset`], [`Chaos::reset`] |
//!
//! Loss is modelled as a program sees it: an in-order stall of 200 ms, doubled if the segment is lost again. The
//! proxy cannot drop TCP handshake packets; use [`crate::netns`] for a peer that is silent on every layer.

mod line;
mod pump;

pub use line::{Drip, Flow, Line, RETRANSMISSION, Way};

use pump::Pump;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

/// How new connections are handled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Admission {
    /// Forwarded to the target.
    #[default]
    Open,
    /// Accepted, and forwarded once this setting changes to any other.
    Hold,
    /// Accepted, but all data is discarded.
    Swallow,
    /// Accepted and reset.
    Reset,
}

/// The faults to inject. The default has none.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Weather {
    /// From client to target.
    pub up: Way,
    /// From target to client.
    pub down: Way,
    /// For new connections.
    pub admission: Admission,
}

impl Weather {
    /// The same faults in both directions.
    pub fn both(way: Way) -> Weather {
        Weather { up: way, down: way, admission: Admission::Open }
    }

    fn of(&self, side: Side) -> &Way {
        match side {
            Side::Up => &self.up,
            Side::Down => &self.down,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Side {
    Up,
    Down,
}

impl Side {
    fn other(self) -> Side {
        match self {
            Side::Up => Side::Down,
            Side::Down => Side::Up,
        }
    }
}

/// The proxy. All its connections are cut when this is dropped.
#[derive(Debug)]
pub struct Chaos {
    /// Where to connect to, on loopback.
    pub address: String,
    weather: watch::Sender<Weather>,
    resets: watch::Sender<u64>,
    counters: Arc<Counters>,
    task: JoinHandle<()>,
}

#[derive(Debug, Default)]
struct Counters {
    accepted: AtomicU64,
    open: AtomicUsize,
    up: Arc<AtomicU64>,
    down: Arc<AtomicU64>,
}

impl Chaos {
    /// Starts a proxy to `target`, without faults.
    ///
    /// # Errors
    /// There is no free port.
    pub async fn start(target: String, seed: u64) -> io::Result<Chaos> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        let (weather, resets) = (watch::Sender::new(Weather::default()), watch::Sender::new(0));
        let counters = Arc::<Counters>::default();
        let proxy = Proxy {
            target,
            seed,
            weather: weather.subscribe(),
            resets: resets.subscribe(),
            counters: counters.clone(),
        };
        Ok(Chaos { address, weather, resets, counters, task: tokio::spawn(proxy.accept(listener)) })
    }

    /// Changes the faults, also on open connections.
    pub fn set(&self, weather: Weather) {
        self.weather.send_replace(weather);
    }

    /// Resets all connections, on both sides.
    pub fn reset(&self) {
        self.resets.send_modify(|resets| *resets += 1);
    }

    /// Connections accepted so far.
    pub fn accepted(&self) -> u64 {
        self.counters.accepted.load(Relaxed)
    }

    /// Open connections.
    pub fn open(&self) -> usize {
        self.counters.open.load(Relaxed)
    }

    /// Bytes delivered to the target and to the clients.
    pub fn carried(&self) -> (u64, u64) {
        (self.counters.up.load(Relaxed), self.counters.down.load(Relaxed))
    }
}

impl Drop for Chaos {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Clone)]
struct Proxy {
    target: String,
    seed: u64,
    weather: watch::Receiver<Weather>,
    resets: watch::Receiver<u64>,
    counters: Arc<Counters>,
}

/// Counts a connection as open until dropped.
struct Open(Arc<Counters>);

impl Drop for Open {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Relaxed);
    }
}

impl Proxy {
    /// This task owns the connections, so they end with the proxy.
    async fn accept(self, listener: TcpListener) {
        let mut connections = JoinSet::new();
        while let Ok((near, _)) = listener.accept().await {
            while connections.try_join_next().is_some() {}
            let admission = self.weather.borrow().admission;
            let number = self.counters.accepted.fetch_add(1, Relaxed);
            connections.spawn(self.clone().connection(near, number, admission));
        }
    }

    async fn connection(mut self, mut near: TcpStream, number: u64, admission: Admission) {
        self.counters.open.fetch_add(1, Relaxed);
        let _open = Open(self.counters.clone());
        self.resets.mark_unchanged();
        let mut resets = self.resets.clone();
        match admission {
            Admission::Reset => reset(&near),
            Admission::Swallow => {
                tokio::select! {
                    () = swallow(&mut near) => {}
                    _ = resets.changed() => reset(&near),
                }
            }
            Admission::Open | Admission::Hold => {
                if admission == Admission::Hold {
                    self.weather.wait_for(|weather| weather.admission != Admission::Hold).await.ok();
                }
                let Ok(far) = TcpStream::connect(&self.target).await else { return reset(&near) };
                self.carry(near, far, number).await;
            }
        }
    }

    async fn carry(mut self, mut near: TcpStream, mut far: TcpStream, number: u64) {
        near.set_nodelay(true).and(far.set_nodelay(true)).ok();
        let is_over = {
            let ((near_out, near_in), (far_out, far_in)) = (near.split(), far.split());
            let pump = |from, to, side| Pump {
                from,
                to,
                side,
                weather: self.weather.clone(),
                line: Line::new(self.seed.wrapping_add(2 * number + u64::from(side == Side::Down))),
                carried: if side == Side::Up { self.counters.up.clone() } else { self.counters.down.clone() },
            };
            let up = pump(near_out, far_in, Side::Up).run();
            let down = pump(far_out, near_in, Side::Down).run();
            tokio::select! {
                ended = async { tokio::try_join!(up, down) } => ended.is_ok(),
                _ = self.resets.changed() => false,
            }
        };
        if !is_over {
            reset(&near);
            reset(&far);
        }
    }
}

/// Discards input until the peer closes.
async fn swallow(stream: &mut TcpStream) {
    let mut buffer = vec![0; 4096];
    while let Ok(1..) = stream.read(&mut buffer).await {}
}

/// Makes closing the connection send a reset.
fn reset(stream: &TcpStream) {
    // It fails for a connection that has ended already.
    stream.set_zero_linger().ok();
}

#[cfg(test)]
mod tests;
