//! Checks that the aggregator would notice a failure, without waiting for the parts that it checks.
//!
//! ```text
//!   sample ─► admission ─► WAL ─► PromQL ──────┐
//!   log line ─► writer ─► WAL ─► LogQL ────────┤
//!   rules are evaluated and their results read ┼─► five misses ─► /health, heartbeat, AlertPathBroken
//!   the internal clock is not ahead ───────────┘
//! ```

mod canary;
mod stage;

use crate::app::listeners::Services;
use quorate_common::clock::Clock;
use quorate_common::shutdown::Shutdown;
use quorate_ingest::samples::Intake;
use quorate_logstore::LogStore;
use quorate_notify::self_check::SelfCheck;
use quorate_tsdb::db::Db;
use stage::Stage;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::MissedTickBehavior;

const EVERY: Duration = Duration::from_secs(15);
/// The threshold of `AggregatorClockWrong`.
const AHEAD_MS_MAX: i64 = 60_000;

/// Why a stage missed a round.
#[derive(Debug, thiserror::Error)]
enum Miss {
    #[error("the test sample was refused: {0}")]
    Refused(String),
    #[error("the test sample could not be written to disk")]
    Commit,
    #[error(transparent)]
    LogStore(quorate_logstore::AppendError),
    #[error("the test query failed: {0}")]
    Query(String),
    #[error("failed to start a thread: {0}")]
    Thread(std::io::Error),
    #[error("internal error: see the log")]
    Panicked,
    #[error("a rule does not find what was just stored")]
    NotFound,
    #[error("storage does not answer: check the disk of the state directory")]
    Pending,
    #[error("evaluation is stalled or its results cannot be read")]
    RulesLate,
    #[error("it is {0} s ahead of the system time: run `quorate-aggregator doctor`")]
    ClockAhead(i64),
}

struct Checker {
    intake: Arc<Intake>,
    store: Arc<Db>,
    logs: Arc<LogStore>,
    clock: Arc<dyn Clock>,
    shared: Arc<SelfCheck>,
}

/// Spawns the task.
pub(crate) fn start(services: &Services, store: Arc<Db>, shutdown: &Shutdown) {
    let checker = Checker {
        intake: services.intake.clone(),
        store,
        logs: services.logs.clone(),
        clock: services.clusters.clock.clone(),
        shared: services.notify.notify.self_check().clone(),
    };

    let stop = shutdown.clone();
    shutdown.spawn("self-check", async move {
        tokio::select! {
            biased;
            () = stop.asked() => {}
            () = checker.run() => {}
        }
    });
}

impl Checker {
    async fn run(self) {
        let [mut samples, mut logs, mut rules, mut clock] =
            ["samples", "logs", "rules", "the clock"].map(Stage::new);
        tokio::time::sleep(EVERY).await;
        let mut rounds = tokio::time::interval(EVERY);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);

        loop {
            rounds.tick().await;
            tokio::join!(
                samples.attempt(canary::sample(self.intake.clone(), self.store.clone(), self.clock.clone())),
                logs.attempt(canary::log_line(self.logs.clone(), self.clock.clone())),
            );
            self.store.set_stalled(samples.is_hung());
            self.logs.set_stalled(logs.is_hung());
            rules.record(if self.shared.take_rules_on_time() { Ok(()) } else { Err(Miss::RulesLate) });
            clock.record(self.check_clock());

            let mut reasons: Vec<String> =
                [samples.reason(), logs.reason(), rules.reason()].into_iter().flatten().collect();

            // While samples and rules work, `AggregatorClockWrong` pages for the clock.
            let needs_page = !reasons.is_empty();
            reasons.extend(clock.reason());
            self.shared.publish(reasons, needs_page);
        }
    }

    /// The canaries carry the internal time, so they pass while rules miss everything that carries the real one.
    fn check_clock(&self) -> Result<(), Miss> {
        // The difference is that of the last reading.
        self.clock.now();
        let ahead_ms = -self.clock.difference_ms();
        if ahead_ms > AHEAD_MS_MAX { Err(Miss::ClockAhead(ahead_ms / 1_000)) } else { Ok(()) }
    }
}
