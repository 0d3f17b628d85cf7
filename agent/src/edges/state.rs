//! Decides the state of an edge from its sockets' traffic between two dumps.

use super::netlink::{CLOSED, SYN_SENT, TcpSocket};
use std::ops::Range;
use std::time::Duration;

const PROMPT_MS: u32 = 1_000;
/// An open socket that has waited longer is no longer in use.
const WAITING_MS: Range<u32> = 5_000..900_000;
const DELAYED_ACK_MS: Range<u32> = 20..250;
/// The prompt answers after which an edge can hang. Long polls and one-way streams never collect them.
const PROMPT_MIN: u32 = 2;
const PROMPT_MAX: u32 = 4;

/// The discriminant is the value of the series.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum State {
    #[default]
    Idle = 0,
    Ok = 1,
    Hanging = 2,
    Failing = 3,
}

/// Counts of sockets.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tally {
    pub all: u32,
    pub failed: u32,
    waiting: u32,
    answered: u32,
    prompt: u32,
}

impl Tally {
    /// `interval` is the time since the last dump.
    pub(super) fn count(&mut self, socket: &TcpSocket, interval: Duration) {
        self.all += 1;
        let traffic = socket.traffic;
        let is_closed = socket.state == CLOSED;
        let is_retransmitting = traffic.retransmits > u8::from(socket.state != SYN_SENT);
        let failed_to_connect = is_closed && !traffic.has_connected;
        if is_retransmitting || failed_to_connect {
            self.failed += 1;
            return;
        }

        let sent = traffic.sent_ms.unwrap_or(u32::MAX);
        let received = traffic.received_ms.unwrap_or(u32::MAX);

        // Within one tick of the kernel's clock, only a delayed acknowledgement shows that no answer followed.
        let has_sent_last = sent < received
            || sent == received && DELAYED_ACK_MS.contains(&sent.saturating_sub(traffic.acknowledged_ms));
        let closed_after_wait = is_closed && sent >= PROMPT_MS;
        if has_sent_last && (WAITING_MS.contains(&sent) || closed_after_wait) {
            self.waiting += 1;
        } else if u128::from(received) <= interval.as_millis() {
            self.answered += 1;
            // Many protocols end with a message from the client.
            self.prompt += u32::from((is_closed || !has_sent_last) && sent.abs_diff(received) < PROMPT_MS);
        }
    }

    /// Adds closed sockets. Up to `own` of them were the agent's, whose success says nothing about a service.
    pub(super) fn add_closed(&mut self, closed: Tally, own: u32) {
        if closed.all > own {
            self.all += closed.all - own;
            self.failed += closed.failed;
            self.waiting += closed.waiting;
            self.answered += closed.answered.saturating_sub(own);
            self.prompt += closed.prompt.saturating_sub(own);
        }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Health {
    pub state: State,
    pub connections: u32,
    prompt: u32,
}

impl Health {
    pub(super) fn update(&mut self, tally: Tally) {
        self.connections = tally.all;
        self.state = if tally.failed > tally.answered {
            State::Failing
        } else if tally.waiting >= tally.answered.max(1) && self.prompt >= PROMPT_MIN {
            State::Hanging
        } else if tally.answered > 0 {
            State::Ok
        } else {
            State::Idle
        };

        if tally.waiting == 0 {
            self.prompt = (self.prompt + tally.prompt).min(PROMPT_MAX);
        } else if self.state == State::Ok {
            self.prompt = self.prompt.saturating_sub(1);
        }
    }
}
