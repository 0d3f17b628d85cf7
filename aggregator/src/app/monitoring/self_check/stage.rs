//! One part of the self-check. It counts rounds instead of time, so a pause or a clock step costs at most one miss.

use super::Miss;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use std::time::Duration;

/// A stage fails after this many misses in a row.
const FAILING_ROUNDS: u32 = 5;
/// An attempt hangs once it has outlasted this many rounds.
const HUNG_ROUNDS: u32 = 3;
/// How long a round waits for an attempt.
const WAIT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Stage {
    name: &'static str,
    wait: Duration,
    misses: u32,
    reason: Option<String>,
    pending: Option<BoxFuture<'static, Result<(), Miss>>>,
    pending_rounds: u32,
}

impl Stage {
    pub(super) fn new(name: &'static str) -> Stage {
        Stage { name, wait: WAIT, ..Stage::default() }
    }

    /// Runs a round. An unfinished attempt goes on instead of `next`, so that none pile up behind a hung disk.
    pub(super) async fn attempt(&mut self, next: impl Future<Output = Result<(), Miss>> + Send + 'static) {
        let mut attempt = self.pending.take().unwrap_or_else(|| next.boxed());
        let finished = tokio::time::timeout(self.wait, &mut attempt).await;
        if finished.is_ok() {
            self.pending_rounds = 0;
        } else {
            self.pending = Some(attempt);
            self.pending_rounds += 1;
        }
        self.record(finished.unwrap_or(Err(Miss::Pending)));
    }

    /// Counts a round. One success ends a failure.
    pub(super) fn record(&mut self, outcome: Result<(), Miss>) {
        let Err(miss) = outcome else {
            self.misses = 0;
            if self.reason.take().is_some() {
                tracing::info!(class = "success", stage = self.name, "the self-check passes again");
            }
            return;
        };

        self.misses += 1;
        if self.misses == FAILING_ROUNDS {
            tracing::error!(class = "failure", stage = self.name, error = %miss, "the self-check fails");
        }
        if self.misses >= FAILING_ROUNDS {
            self.reason = Some(format!("the self-check of {} fails: {miss}", self.name));
        }
    }

    pub(super) fn reason(&self) -> Option<String> {
        self.reason.clone()
    }

    pub(super) fn is_hung(&self) -> bool {
        self.pending_rounds >= HUNG_ROUNDS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fails_only_after_five_misses_in_a_row() {
        let mut stage = Stage::new("rules");
        for misses in [0, 4, 4, 5, 1] {
            (0..misses).for_each(|_| stage.record(Err(Miss::RulesLate)));
            assert_eq!((stage.reason().is_some(), stage.is_hung()), (misses == 5, false), "{misses}");
            stage.record(Ok(()));
            assert_eq!(stage.reason(), None);
        }
    }

    #[tokio::test]
    async fn hung_attempt_is_not_replaced_and_its_late_success_counts() {
        let mut stage = Stage { wait: Duration::ZERO, ..Stage::new("logs") };
        let (finish, finished) = tokio::sync::oneshot::channel::<()>();
        stage.attempt(finished.map(|_| Ok(()))).await;
        for round in 2..=5 {
            stage.attempt(async { Ok(()) }).await;
            assert_eq!((stage.is_hung(), stage.reason().is_some()), (round >= 3, round == 5), "{round}");
        }
        finish.send(()).unwrap();
        stage.attempt(async { Err(Miss::NotFound) }).await;
        assert_eq!((stage.is_hung(), stage.reason()), (false, None));
    }
}
