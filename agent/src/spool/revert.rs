//! Detects that the host was restored from a snapshot with memory, even if sampling has caught up since.
//!
//! The aggregator then knows frames that this process never sent, and discards the new ones with those numbers.

use quorate_common::damaged;
use quorate_common::model::session::{Epoch, Held, Welcome};
use quorate_common::shutdown::Shutdown;
use std::path::PathBuf;

/// Compares what the aggregator knows of this epoch with what it can know.
#[derive(Clone, Debug, Default)]
pub(crate) struct RevertDetector {
    /// The highest frame that may have been sent or declared lost.
    offered: u64,
    /// What `StateDamaged` names.
    pub(super) subject: Option<PathBuf>,
}

impl RevertDetector {
    /// Records that the frames up to `last` may reach the aggregator.
    pub(crate) fn offer(&mut self, last: u64) {
        self.offered = self.offered.max(last);
    }

    /// Records a Hello. The aggregator declares the frames before and between its ranges lost, even if it never answers.
    pub(crate) fn announce(&mut self, epoch: Epoch, held: &[Held]) {
        for range in held.iter().filter(|range| range.epoch == epoch) {
            self.offer(range.first.saturating_sub(1));
        }
    }

    /// Raises the alert if the aggregator has frames that were never offered, and returns whether it has.
    pub(crate) fn check(&self, welcome: &Welcome, shutdown: &Shutdown) -> bool {
        let known = welcome.above.iter().map(|range| range.last).fold(welcome.durable, u64::max);
        // The maximum means that another process has ended the epoch, for which the agent exits.
        if known <= self.offered || known == u64::MAX {
            return false;
        }
        tracing::error!(
            class = "failure",
            known,
            sent = self.offered,
            "the host was restored from a snapshot: samples with reused frame numbers are lost"
        );
        if let Some(subject) = self.subject.clone() {
            shutdown.spawn("revert", async move {
                tokio::task::spawn_blocking(move || damaged::mark(&subject)).await.ok();
            });
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    const EPOCH: Epoch = Epoch { order: 1, nonce: 2 };

    fn welcome(durable: u64) -> Welcome {
        Welcome { aggregator: "a".into(), wall_ns: 0, durable, above: Vec::new(), series_max: 100 }
    }

    #[tokio::test]
    async fn only_frames_that_were_neither_sent_nor_given_up_show_a_revert() {
        for (ranges, known, expected) in [
            (vec![(3, 20)], 5, false),
            (vec![(3, 20)], 6, true),
            (vec![(3, 20)], u64::MAX, false),
            (vec![(13, 20)], 12, false),
            (vec![(3, 8), (13, 20)], 12, false),
            (vec![(3, 8), (13, 20)], 13, true),
        ] {
            let held: Vec<_> =
                ranges.iter().map(|&(first, last)| Held { epoch: EPOCH, first, last }).collect();
            let mut detector = RevertDetector::default();
            detector.offer(5);
            detector.announce(EPOCH, &held);
            assert_eq!(detector.check(&welcome(known), &Shutdown::new()), expected, "{ranges:?}, {known}");
        }
    }

    #[tokio::test]
    async fn a_revert_raises_the_alert() {
        let (dir, shutdown) = (tempfile::tempdir().unwrap(), Shutdown::new());
        let spool = crate::spool::Spool::new(Default::default()).with_state_dir(dir.path());
        assert!(spool.revert.check(&welcome(12), &shutdown));
        let marked = async {
            while damaged::list(dir.path()) != ["spool"] {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), marked).await.unwrap();
    }
}
