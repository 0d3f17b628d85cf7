//! Detects that the host was restored from a snapshot with memory, even if sampling has caught up since.
//!
//! The aggregator then knows frames that this process never sent, and discards the new ones with those numbers.
//! After a short revert, this process has sent the same numbers into its dead connection. Their sampling times differ.

use quorate_common::damaged;
use quorate_common::model::session::{Epoch, Held, Welcome};
use quorate_common::shutdown::Shutdown;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// More frames than a session sends before it gives up on an acknowledgement.
const SENT_MAX: usize = 256;

/// A live frame that the aggregator has, and when it was sampled.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReceivedFrame {
    pub epoch_nonce: u64,
    pub seq: u64,
    pub boot_us: u64,
}

/// Compares what the aggregator knows of this epoch with what it can know.
#[derive(Clone, Debug, Default)]
pub(crate) struct RevertDetector {
    /// The highest frame that may have been sent or declared lost.
    offered: u64,
    /// The sampling times of the last live frames, in microseconds since boot.
    sent: BTreeMap<u64, u64>,
    /// What `StateDamaged` names.
    pub(super) subject: Option<PathBuf>,
}

impl RevertDetector {
    /// Records that the frames up to `last` may reach the aggregator.
    pub(crate) fn offer(&mut self, last: u64) {
        self.offered = self.offered.max(last);
    }

    /// Records a live frame.
    pub(crate) fn note_sent(&mut self, seq: u64, boot_ns: u64) {
        self.sent.insert(seq, boot_ns / 1000);
        if self.sent.len() > SENT_MAX {
            self.sent.pop_first();
        }
    }

    /// Whether this process did not send a frame of its epoch.
    fn is_foreign(&self, frame: &ReceivedFrame) -> bool {
        frame.seq > self.offered || self.sent.get(&frame.seq).is_some_and(|own| *own != frame.boot_us)
    }

    /// Records a Hello. The aggregator declares the frames before and between its ranges lost, even if it never answers.
    pub(crate) fn announce(&mut self, epoch: Epoch, held: &[Held]) {
        for range in held.iter().filter(|range| range.epoch == epoch) {
            self.offer(range.first.saturating_sub(1));
        }
    }

    /// Raises the alert if the aggregator has frames that were never offered, and returns whether it has.
    pub(crate) fn check(
        &self,
        epoch: Epoch,
        welcome: &Welcome,
        last_frames: &[ReceivedFrame],
        shutdown: &Shutdown,
    ) -> bool {
        let has_foreign =
            last_frames.iter().any(|frame| frame.epoch_nonce == epoch.nonce && self.is_foreign(frame));
        let known = welcome.above.iter().map(|range| range.last).fold(welcome.durable, u64::max);

        // The maximum means that another process has ended the epoch, for which the agent exits.
        let is_epoch_ended = known == u64::MAX;
        let is_consistent = known <= self.offered && !has_foreign;
        if is_epoch_ended || is_consistent {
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
            assert_eq!(
                detector.check(EPOCH, &welcome(known), &[], &Shutdown::new()),
                expected,
                "{ranges:?}, {known}"
            );
        }
    }

    #[tokio::test]
    async fn a_reused_number_with_another_sampling_time_shows_a_revert() {
        let mut detector = RevertDetector::default();
        (3..=9).for_each(|seq| detector.note_sent(seq, seq * 1_000_000));
        detector.offer(9);
        for (nonce, seq, boot_us, expected) in [
            (2, 2, 7, false),
            (2, 5, 5000, false),
            (3, 5, 5001, false),
            (2, 4, 4001, true),
            (2, 10, 10_000, true),
        ] {
            let frame = ReceivedFrame { epoch_nonce: nonce, seq, boot_us };
            assert_eq!(detector.check(EPOCH, &welcome(5), &[frame], &Shutdown::new()), expected, "{boot_us}");
        }
    }

    #[tokio::test]
    async fn a_revert_raises_the_alert() {
        let (dir, shutdown) = (tempfile::tempdir().unwrap(), Shutdown::new());
        let spool = crate::spool::Spool::new(Default::default()).with_state_dir(dir.path());
        assert!(spool.revert.check(EPOCH, &welcome(12), &[], &shutdown));
        let marked = async {
            while damaged::list(dir.path()) != ["spool"] {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), marked).await.unwrap();
    }
}
