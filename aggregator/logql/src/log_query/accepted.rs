//! Lets the threads of a log query stop as soon as they have enough lines together.

use std::collections::BinaryHeap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The times of the best lines so far, as ranks: smaller is better.
pub(super) struct AcceptedTimes {
    limit: usize,
    times: Mutex<BinaryHeap<i64>>,
}

impl AcceptedTimes {
    pub(super) fn new(limit: usize) -> AcceptedTimes {
        AcceptedTimes { limit, times: Mutex::default() }
    }

    pub(super) fn add(&self, time: i64) {
        let mut times = self.lock();
        times.push(time);
        if times.len() > self.limit {
            times.pop();
        }
    }

    /// Whether a line with this time may be among the best.
    pub(super) fn can_improve(&self, time: i64) -> bool {
        let times = self.lock();
        times.len() < self.limit || times.peek().is_some_and(|worst| time <= *worst)
    }

    fn lock(&self) -> MutexGuard<'_, BinaryHeap<i64>> {
        self.times.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
