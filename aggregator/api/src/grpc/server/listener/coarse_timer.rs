//! A timer for HTTP/2 keepalives that rounds deadlines up, so that those of a fleet share their wake-ups.

use hyper::rt::{Sleep, Timer};
use hyper_util::rt::TokioTimer;
use std::pin::Pin;
use std::time::{Duration, Instant};

/// The most that a deadline is delayed.
const GRAIN: Duration = Duration::from_millis(200);

/// Fires only at multiples of [`GRAIN`] after its creation. Clones fire together.
#[derive(Clone)]
pub(super) struct CoarseTimer {
    timer: TokioTimer,
    origin: Instant,
}

impl CoarseTimer {
    pub(super) fn new() -> CoarseTimer {
        let timer = TokioTimer::new();
        CoarseTimer { origin: timer.now(), timer }
    }

    fn rounded(&self, deadline: Instant) -> Instant {
        let past = deadline.saturating_duration_since(self.origin).as_nanos() % GRAIN.as_nanos();
        if past == 0 { deadline } else { deadline + (GRAIN - Duration::from_nanos(past as u64)) }
    }
}

impl Timer for CoarseTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        self.sleep_until(self.now() + duration)
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>> {
        self.timer.sleep_until(self.rounded(deadline))
    }

    fn now(&self) -> Instant {
        self.timer.now()
    }

    fn reset(&self, sleep: &mut Pin<Box<dyn Sleep>>, deadline: Instant) {
        self.timer.reset(sleep, self.rounded(deadline));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadlines_are_rounded_up() {
        let timer = CoarseTimer::new();
        let at = |ms| timer.origin + Duration::from_millis(ms);
        for (ms, expect) in [(0, 0), (1, 200), (200, 200), (10_201, 10_400), (10_399, 10_400)] {
            assert_eq!(timer.rounded(at(ms)), at(expect), "{ms}");
        }
    }
}
