//! The delay before a failed request is retried.

use crate::SendError;
use quorate_common::rng::Rng;
use std::time::Duration;

const DELAY_MIN: Duration = Duration::from_millis(100);
/// As Prometheus' `max_backoff`.
const DELAY_MAX: Duration = Duration::from_secs(5);
/// A mistaken `Retry-After` must not stop the export for hours.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(300);

/// Counts consecutive failures. Replace it with the default after a success.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backoff {
    failures: u32,
}

impl Backoff {
    /// Counts a failure and returns the delay: exponential with jitter, and at least what the store asked for.
    pub fn next(&mut self, error: &SendError, rng: &mut dyn Rng) -> Duration {
        self.failures = self.failures.saturating_add(1);
        let bound = DELAY_MIN.saturating_mul(1 << self.failures.min(16)).min(DELAY_MAX);
        rng.jitter(bound / 2, bound).max(error.retry_after.unwrap_or_default().min(RETRY_AFTER_MAX))
    }

    /// The number of failures.
    pub fn failures(&self) -> u32 {
        self.failures
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SendErrorKind;
    use quorate_common::rng::SeededRng;

    #[test]
    fn grows_to_its_limit_and_follows_retry_after() {
        let (mut backoff, mut rng) = (Backoff::default(), SeededRng::new(1));
        let mut next = |seconds: Option<u64>| {
            let retry_after = seconds.map(Duration::from_secs);
            backoff.next(
                &SendError { kind: SendErrorKind::Refused, message: String::new(), retry_after },
                &mut rng,
            )
        };
        assert!((DELAY_MIN..=2 * DELAY_MIN).contains(&next(None)));
        assert!(
            (0..40).map(|_| next(None)).skip(6).all(|delay| (DELAY_MAX / 2..=DELAY_MAX).contains(&delay))
        );
        assert_eq!([next(Some(60)), next(Some(u64::MAX))], [Duration::from_secs(60), RETRY_AFTER_MAX]);
    }
}
