//! Counts every rejection, and logs them with rate limiting.
//!
//! ```text
//!   reject ─→ count[reason]
//!          └→ (reason, network): first in 5 s? ── yes ─→ a log line
//!                                              └─ no ──→ suppressed + 1 ─→ a line with the count, after the 5 s
//! ```

use crate::Reason;
use crate::peer::network;
use quorate_common::clock::Clock;
use quorate_common::model::time::BootTime;
use quorate_common::shutdown::Shutdown;
use std::collections::HashMap;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// At most one log line per interval for each reason and network.
const LINE_EVERY: Duration = Duration::from_secs(5);
/// How many pairs of reason and network are tracked.
const REMEMBERED_MAX: usize = 1024;

/// Counts and logs rejections. Clones share state.
#[derive(Clone)]
pub struct Refusals(Arc<State>);

struct State {
    clock: Arc<dyn Clock>,
    counts: [AtomicU64; Reason::ALL.len()],
    log: Mutex<RejectionLogState>,
}

#[derive(Default)]
struct RejectionLogState {
    lines: HashMap<(Reason, IpAddr), Line>,
    /// Rejections that occurred while `lines` was full.
    beyond: u64,
}

struct Line {
    since: BootTime,
    suppressed: u64,
}

/// A summary of rejections that were not logged individually.
#[derive(Debug, PartialEq, Eq)]
struct SuppressedRejections {
    reason: Reason,
    network: IpAddr,
    count: u64,
}

impl Refusals {
    /// Starts with all counters at zero.
    pub fn new(clock: Arc<dyn Clock>) -> Refusals {
        let counts = std::array::from_fn(|_| AtomicU64::new(0));
        Refusals(Arc::new(State { clock, counts, log: Mutex::default() }))
    }

    /// Counts a rejection, and logs it unless the same reason was logged recently for that network.
    pub fn refuse(&self, reason: Reason, address: SocketAddr, detail: &dyn Display) {
        self.count(reason, 1);
        if self.is_news(reason, network(address.ip())) {
            tracing::warn!(reason = reason.as_str(), %address, %detail, "refused");
        }
    }

    /// Counts without logging.
    pub fn count(&self, reason: Reason, more: u64) {
        self.0.counts[reason as usize].fetch_add(more, Ordering::Relaxed);
    }

    /// How often a reason was counted.
    pub fn counted(&self, reason: Reason) -> u64 {
        self.0.counts[reason as usize].load(Ordering::Relaxed)
    }

    /// How often each reason was counted.
    pub fn counts(&self) -> impl Iterator<Item = (Reason, u64)> {
        Reason::ALL.iter().map(|reason| (*reason, self.counted(*reason)))
    }

    /// Periodically logs the number of suppressed rejections, until shutdown.
    pub async fn log_suppressed(self, shutdown: Shutdown) {
        let mut second = tokio::time::interval(Duration::from_secs(1));
        second.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! { () = shutdown.asked() => return, _ = second.tick() => {} }
            let (summaries, beyond) = self.due_summaries();
            for SuppressedRejections { reason, network, count } in summaries {
                tracing::warn!(reason = reason.as_str(), %network, count, "more refused");
            }
            if beyond > 0 {
                tracing::warn!(count = beyond, "more refused, from too many networks to list");
            }
        }
    }

    #[doc(hidden)]
    pub async fn tell(self, shutdown: Shutdown) {
        self.log_suppressed(shutdown).await
    }

    fn is_news(&self, reason: Reason, network: IpAddr) -> bool {
        let now = self.0.clock.now().boot;
        let mut log = self.0.log.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(line) = log.lines.get_mut(&(reason, network)) {
            line.suppressed += 1;
            return false;
        }
        if log.lines.len() >= REMEMBERED_MAX {
            log.beyond += 1;
            return false;
        }
        log.lines.insert((reason, network), Line { since: now, suppressed: 0 });
        true
    }

    /// The summaries that are due, and the number of untracked rejections. Evicts idle entries.
    fn due_summaries(&self) -> (Vec<SuppressedRejections>, u64) {
        let now = self.0.clock.now().boot;
        let mut log = self.0.log.lock().unwrap_or_else(PoisonError::into_inner);
        let mut summaries = Vec::new();
        log.lines.retain(|(reason, network), line| {
            if now.since(line.since) < LINE_EVERY {
                return true;
            }
            let count = std::mem::take(&mut line.suppressed);
            line.since = now;
            if count > 0 {
                summaries.push(SuppressedRejections { reason: *reason, network: *network, count });
            }
            count > 0
        });

        (summaries, std::mem::take(&mut log.beyond))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::time::{Now, WallTime};

    #[derive(Default)]
    struct SteppedTestClock(AtomicU64);

    impl Clock for SteppedTestClock {
        fn now(&self) -> Now {
            let boot = BootTime(self.0.load(Ordering::Relaxed) * 1_000_000_000);
            Now { boot, wall: WallTime(0) }
        }
    }

    #[test]
    fn logs_one_line_per_reason_and_network() {
        let clock = Arc::new(SteppedTestClock::default());
        let refusals = Refusals::new(clock.clone());
        let (one, other) = ("192.0.2.1".parse().unwrap(), "2001:db8::1".parse().unwrap());
        assert!(refusals.is_news(Reason::Tls, one));
        assert!(!refusals.is_news(Reason::Tls, one) && !refusals.is_news(Reason::Tls, one));
        assert!(refusals.is_news(Reason::Tls, other) && refusals.is_news(Reason::Calls, one));
        assert_eq!(refusals.due_summaries(), (Vec::new(), 0), "the five seconds are not over");
        clock.0.store(5, Ordering::Relaxed);
        let expect = SuppressedRejections { reason: Reason::Tls, network: one, count: 2 };
        assert_eq!(refusals.due_summaries(), (vec![expect], 0));
        assert!(!refusals.is_news(Reason::Tls, one), "it was just logged");
        assert!(refusals.is_news(Reason::Tls, other), "it was idle, so it is logged again");
        clock.0.store(20, Ordering::Relaxed);
        assert_eq!(refusals.due_summaries().0.len(), 1);
        clock.0.store(30, Ordering::Relaxed);
        refusals.due_summaries();
        assert!(refusals.0.log.lock().unwrap().lines.is_empty(), "all entries are evicted");
    }

    #[test]
    fn memory_is_bounded_for_many_networks() {
        let refusals = Refusals::new(Arc::new(SteppedTestClock::default()));
        for number in 0..5000_u32 {
            refusals.refuse(Reason::Address, SocketAddr::from((number.to_be_bytes(), 1)), &"full");
        }
        assert_eq!(refusals.counted(Reason::Address), 5000);
        assert_eq!(refusals.0.log.lock().unwrap().lines.len(), REMEMBERED_MAX);
        assert_eq!(refusals.due_summaries().1, 5000 - REMEMBERED_MAX as u64);
    }
}
