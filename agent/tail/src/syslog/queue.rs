//! The messages between the listeners and the collector.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// For each transport, so that a flood over one leaves room for the other.
const BYTES_MAX: usize = 4 << 20;
/// What a message costs besides its text.
const OVERHEAD_BYTES: usize = 96;

#[derive(Clone, Copy)]
pub(super) enum Transport {
    Udp,
    Tcp,
}

pub(super) struct Received {
    pub transport: Transport,
    pub peer: IpAddr,
    pub at_ns: i64,
    pub bytes: Vec<u8>,
}

#[derive(Default)]
pub(super) struct Queue(Mutex<State>);

#[derive(Default)]
struct State {
    messages: VecDeque<Received>,
    /// By transport.
    bytes: [usize; 2],
    dropped: u64,
    declared: u64,
    has_uncounted_drops: bool,
    tls_peer: Option<IpAddr>,
    cpu_time: Duration,
}

impl Queue {
    /// A listener asks before it reads, and may then exceed the limit by what it read.
    pub(super) fn has_room(&self, transport: Transport) -> bool {
        self.state().bytes[transport as usize] < BYTES_MAX
    }

    pub(super) fn push(&self, message: Received) {
        let mut state = self.state();
        state.bytes[message.transport as usize] += message.bytes.len() + OVERHEAD_BYTES;
        state.messages.push_back(message);
    }

    pub(super) fn pop(&self) -> Option<Received> {
        let mut state = self.state();
        let message = state.messages.pop_front()?;
        state.bytes[message.transport as usize] -= message.bytes.len() + OVERHEAD_BYTES;
        Some(message)
    }

    pub(super) fn bytes(&self) -> usize {
        self.state().bytes.iter().sum()
    }

    pub(super) fn oldest_ns(&self) -> Option<i64> {
        self.state().messages.front().map(|message| message.at_ns)
    }

    pub(super) fn count_drops(&self, count: u64) {
        self.state().dropped += count;
    }

    pub(super) fn dropped(&self) -> u64 {
        self.state().dropped
    }

    /// The number of drops since the last call.
    pub(super) fn take_undeclared(&self) -> u64 {
        let state = &mut *self.state();
        state.dropped - std::mem::replace(&mut state.declared, state.dropped)
    }

    /// Records that an unknown number of messages may be lost.
    pub(super) fn note_uncounted_drops(&self) {
        self.state().has_uncounted_drops = true;
    }

    pub(super) fn take_uncounted_drops(&self) -> bool {
        std::mem::take(&mut self.state().has_uncounted_drops)
    }

    /// Records a connection that was refused because it began a TLS handshake.
    pub(super) fn note_tls_peer(&self, peer: IpAddr) {
        self.state().tls_peer = Some(peer);
    }

    pub(super) fn take_tls_peer(&self) -> Option<IpAddr> {
        self.state().tls_peer.take()
    }

    pub(super) fn count_cpu_time(&self, time: Duration) {
        self.state().cpu_time += time;
    }

    pub(super) fn cpu_time(&self) -> Duration {
        self.state().cpu_time
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
