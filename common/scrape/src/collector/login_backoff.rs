//! Spaces out rejected logins, which fill the server's log and can lock the account. Pure.

use quorate_fetch::FetchError;
use quorate_probe::reason;
use std::time::Duration;

/// The wait grows by one interval after this many rejections. It grows slowly, because a new account often follows.
const REJECTIONS_PER_STEP: u32 = 4;
const WAIT_MAX: Duration = Duration::from_secs(300);

#[derive(Default)]
pub(super) struct LoginBackoff {
    rejection: Option<FetchError>,
    rejections: u32,
    skipped: u32,
}

impl LoginBackoff {
    /// The latest rejection, if this run must repeat it instead of logging in.
    pub(super) fn skip(&mut self, interval: Duration) -> Option<FetchError> {
        self.skipped += 1;
        let waits = self.skipped <= self.rejections / REJECTIONS_PER_STEP
            && interval.saturating_mul(self.skipped) < WAIT_MAX;
        if waits { self.rejection.clone() } else { None }
    }

    pub(super) fn record(&mut self, failure: Option<&FetchError>) {
        let rejection = failure.filter(|failure| failure.reason == reason::AUTH).cloned();
        let rejections = if rejection.is_some() { self.rejections.saturating_add(1) } else { 0 };
        *self = LoginBackoff { rejection, rejections, skipped: 0 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_rejected_logins_slow_down() {
        for (reason, expect) in [(reason::AUTH, 20), (reason::TIMEOUT, 1)] {
            let (mut backoff, mut logins) = (LoginBackoff::default(), Vec::new());
            for run in 0..2_000 {
                if backoff.skip(Duration::from_secs(15)).is_none() {
                    backoff.record(Some(&FetchError::new(reason, "no")));
                    logins.push(run);
                }
            }
            assert_eq!(logins[..4], [0, 1, 2, 3]);
            assert_eq!(logins.pop().unwrap() - logins.pop().unwrap(), expect);
        }
    }
}
