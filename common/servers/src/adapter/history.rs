//! What a position was some seconds ago. Members are read at different times, so their present ones do not compare.

use super::access::now;
use quorate_common::model::time::BootTime;
use std::collections::VecDeque;
use std::time::Duration;

/// Longer than the time between the reads of two members.
const EARLIER: Duration = Duration::from_secs(4);

#[derive(Default)]
pub(crate) struct History(VecDeque<(BootTime, u64)>);

impl History {
    /// Adds the present position, and returns the newest one that is old enough.
    pub(crate) fn earlier(&mut self, position: u64) -> Option<u64> {
        let read_at = now();
        let is_old = |(at, _): &&(BootTime, u64)| read_at.since(*at) >= EARLIER;
        self.0.push_back((read_at, position));
        while self.0.get(1).filter(is_old).is_some() {
            self.0.pop_front();
        }
        self.0.front().filter(is_old).map(|(_, position)| *position)
    }
}
