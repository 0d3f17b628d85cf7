//! Tells a sender in another time zone from one that replays its queue.
//!
//! The first one's times are always whole half hours off. The second one's pass through those ages within moments.

use super::message::Message;
use super::queue::Received;
use std::collections::HashMap;
use std::net::IpAddr;

/// A message this old comes from a queue.
const AGE_NS_MIN: i64 = 300_000_000_000;
/// How long after such a message the sender counts as replaying.
const REPLAY_NS: i64 = 2_000_000_000;
const SENDERS_MAX: usize = 1024;

/// When each sender's last old message arrived.
#[derive(Default)]
pub(super) struct Backlogs(HashMap<IpAddr, i64>);

impl Backlogs {
    /// The message's time, unless it is probably in the wrong zone.
    pub(super) fn time_of(&mut self, message: &Message<'_>, received: &Received) -> Option<i64> {
        let at_ns = message.at_ns?;
        let now_ns = received.at_ns;
        if message.has_doubtful_zone {
            return self
                .0
                .get(&received.peer)
                .filter(|last_ns| now_ns - **last_ns < REPLAY_NS)
                .map(|_| at_ns);
        }

        if now_ns.saturating_sub(at_ns) >= AGE_NS_MIN {
            if self.0.len() >= SENDERS_MAX {
                self.0.clear();
            }
            self.0.insert(received.peer, now_ns);
        }
        Some(at_ns)
    }
}
