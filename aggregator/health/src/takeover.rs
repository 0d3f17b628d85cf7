//! The start grace after a takeover. Agents are already looking for a leader, so it can end before `start_grace_ms`:
//! once they have had time to reconnect, at least half of them have, and no more are arriving.

use crate::stall::StallDetector;
use quorate_common::model::time::BootTime;
use std::time::Duration;

/// Arrivals have stopped after this long without one.
const QUIET: Duration = Duration::from_secs(2);

/// Follows the arrivals of agents.
#[derive(Debug)]
pub(super) struct TakeoverGrace {
    began: BootTime,
    /// Its length, if no further agent arrives.
    length: Duration,
    arrived: usize,
    is_over: bool,
}

impl TakeoverGrace {
    /// A grace that lasts at least `reconnect`.
    pub(super) fn new(began: BootTime, reconnect: Duration) -> TakeoverGrace {
        TakeoverGrace { began, length: reconnect, arrived: 0, is_over: false }
    }

    /// Returns the length of the grace once it is over. `expected` says of each expected node whether it has connected.
    pub(super) fn review(
        &mut self,
        expected: impl Iterator<Item = bool>,
        stalls: &StallDetector,
        now: BootTime,
    ) -> Option<Duration> {
        if self.is_over {
            return Some(self.length);
        }

        let mut all = 0;
        let mut arrived = 0;
        for has_connected in expected {
            all += 1;
            arrived += usize::from(has_connected);
        }

        if arrived > self.arrived {
            self.length = self.length.max(now.since(self.began) + QUIET);
        }
        self.arrived = arrived;

        self.is_over = arrived * 2 >= all && now >= stalls.deadline(self.began, self.length);
        self.is_over.then_some(self.length)
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::{at, member};
    use crate::{Config, HealthEvaluator, NodeFacts, previous_states};
    use quorate_common::model::cluster::Snapshot;
    use quorate_common::model::node::{Liveness, NodeId};
    use quorate_common::model::stream::StreamEvent;
    use quorate_common::model::time::WallTime;
    use std::time::Duration;

    const NEVER: u64 = u64::MAX;

    /// When the first node is down, given when each connects. Its first frame follows `delay_ms` later.
    fn first_down(reconnect_s: Option<u64>, arrivals: &[u64], delay_ms: u64) -> Option<u64> {
        let ids = || (0..arrivals.len() as i64).map(NodeId);
        let previous = previous_states(&Snapshot::empty(), ids().map(|id| (id, WallTime(0))));
        let health = HealthEvaluator::new(Config::default(), at(0)).resume(previous);
        let mut health = health.after_takeover(reconnect_s.map(Duration::from_secs));
        health.declare(&ids().map(|id| member(id.0, "a", 1)).collect::<Vec<_>>());
        (250..20_000).step_by(250).find(|&ms| {
            for id in ids().filter(|id| arrivals[id.0 as usize] == ms) {
                health.observe(
                    id,
                    StreamEvent::Opened { boot_id: [1; 16], facts: Default::default() },
                    at(ms),
                );
            }
            let frame = NodeFacts { last_frame: Some(at(ms)), frames: ms, ..NodeFacts::default() };
            let facts =
                |id: NodeId| (arrivals[id.0 as usize].saturating_add(delay_ms) <= ms).then(|| frame.clone());
            health.sweep(&facts, at(ms)).nodes.iter().any(|node| node.liveness == Liveness::Down)
        })
    }

    #[test]
    fn ends_once_arrivals_have_stopped() {
        assert_eq!(first_down(None, &[500, 500, NEVER], 0), Some(15_000));
        assert_eq!(first_down(Some(4), &[500, 500, NEVER], 0), Some(4000));
        assert_eq!(first_down(Some(4), &[500, 3000, 4750, 6500, NEVER], 0), Some(8500));
        assert_eq!(first_down(Some(13), &[500, 12_000, 13_750, NEVER], 0), Some(15_000), "never longer");
    }

    #[test]
    fn waits_for_most_nodes_and_for_first_frames() {
        assert_eq!(first_down(Some(4), &[500, NEVER, NEVER], 0), Some(15_000));
        assert_eq!(first_down(Some(4), &[500, 9000, 10_000], 0), None);
        assert_eq!(first_down(Some(4), &[500, 500, 500], 9000), None);
    }
}
