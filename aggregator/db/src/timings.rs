//! Counts the calls to a database and their time, for the aggregator's own metrics.

use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::BootTime;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

pub(crate) static SQLITE: Timings = Timings::new();
pub(crate) static POSTGRESQL: Timings = Timings::new();

/// The statements that this process ran through a [`crate::Pool`], by database.
pub fn statement_timings() -> [(&'static str, &'static Timings); 2] {
    [("sqlite", &SQLITE), ("postgresql", &POSTGRESQL)]
}

/// The number and total duration of calls, by result.
#[derive(Debug, Default)]
pub struct Timings {
    ok: Totals,
    error: Totals,
}

#[derive(Debug, Default)]
struct Totals {
    calls: AtomicU64,
    micros: AtomicU64,
}

/// A running call, which is counted when it is dropped.
struct Call<'a> {
    totals: &'a Totals,
    begin: BootTime,
}

impl Timings {
    /// No calls yet.
    pub const fn new() -> Timings {
        const fn zero() -> Totals {
            Totals { calls: AtomicU64::new(0), micros: AtomicU64::new(0) }
        }
        Timings { ok: zero(), error: zero() }
    }

    /// Runs a call and counts it. A cancelled call counts as an error, so that a caller's timeout hides no slow call.
    pub async fn measure<T, E>(&self, work: impl Future<Output = Result<T, E>>) -> Result<T, E> {
        let mut call = Call { totals: &self.error, begin: SystemClock.now().boot };
        let result = work.await;
        call.finish(if result.is_ok() { &self.ok } else { &self.error });
        result
    }

    /// The calls and their time for the results `ok` and `error`.
    pub fn by_result(&self) -> [(&'static str, u64, Duration); 2] {
        [("ok", &self.ok), ("error", &self.error)].map(|(result, totals)| {
            (result, totals.calls.load(Relaxed), Duration::from_micros(totals.micros.load(Relaxed)))
        })
    }
}

impl<'a> Call<'a> {
    fn finish(&mut self, totals: &'a Totals) {
        self.totals = totals;
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        let micros = SystemClock.now().boot.since(self.begin).as_micros();
        self.totals.micros.fetch_add(u64::try_from(micros).unwrap_or_default(), Relaxed);
        self.totals.calls.fetch_add(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_cancelled_call_is_an_error_with_its_time() {
        let timings = Timings::new();
        assert_eq!(timings.measure(async { Ok::<_, ()>(7) }).await, Ok(7));
        assert_eq!(timings.measure(async { Err::<(), _>(8) }).await, Err(8));
        let hung = timings.measure(std::future::pending::<Result<(), ()>>());
        tokio::select! {
            biased;
            _ = hung => unreachable!(),
            () = async { tokio::time::sleep(Duration::from_millis(20)).await } => {}
        }
        let [("ok", 1, _), ("error", 2, failed)] = timings.by_result() else { panic!("{timings:?}") };
        assert!(failed >= Duration::from_millis(19), "{failed:?}");
    }
}
