//! Resets an internal clock that is ahead, without a command.
//!
//! ```text
//!   watch ── verdict ─► audit entry ─► graceful stop ─► set back ─► extend the lease ─► exec
//! ```
//!
//! No running component sees the time go back. Without a verdict nothing changes, and `AggregatorClockWrong` fires.

use super::verdict::{AHEAD_MS_MIN, Streak, Support, explain};
use super::{RESET_ACTION, failed, newest_entry, replace_future_certificate, set_back};
use crate::app::Aggregator;
use crate::app::configuration::{ConfigSource, configure, made};
use crate::app::process::{program, restart};
use crate::app::self_metrics::periodic_series;
use crate::app::storage::blocking;
use futures_util::FutureExt;
use quorate_common::catalog;
use quorate_common::clock::Clock;
use quorate_common::model::time::{BootTime, WallTime};
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_db::Pool;
use quorate_identity::init::StatePaths;
use quorate_identity::registry::Registry;
use quorate_ingest::samples::Value;
use quorate_tsdb::latest::Live;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{oneshot, watch};

const EVERY: Duration = Duration::from_secs(1);
/// A node's clock counts until its frame is this late.
const LATE_MAX: Duration = Duration::from_secs(15);
/// Each attempt restarts the process, so a failed one is not repeated sooner.
const RETRY_MS: u64 = 3_600_000;
/// A larger change of the difference during the stop voids the verdict.
const MOVED_MS_MAX: u64 = 5_000;
const HEAL_ACTION: &str = "heal_clock";

/// A reset that waits for the aggregator to stop.
pub(crate) struct Reset {
    healer: Arc<Healer>,
    ahead_ms: i64,
    stop_signals: [Signal; 2],
}

struct Healer {
    own: Arc<dyn Clock>,
    system: Arc<dyn Clock>,
    registry: Registry,
    /// `None` with PostgreSQL.
    alerts: Option<Pool>,
    paths: StatePaths,
    live: Arc<Live>,
    holds_lease: Option<watch::Receiver<bool>>,
    source: ConfigSource,
}

/// Exports and watches the difference between the clocks. A reset is sent just before it requests shutdown.
pub(in crate::app) fn start(
    aggregator: &Aggregator,
    source: &ConfigSource,
    shutdown: &Shutdown,
) -> oneshot::Receiver<Reset> {
    let services = &aggregator.services;
    let alerts = aggregator.alerts.transitions().database().write_pool().clone();
    let healer = Arc::new(Healer {
        own: services.clusters.clock.clone(),
        system: aggregator.clock.clone(),
        registry: services.registry.clone(),
        alerts: services.registry.postgres().is_none().then_some(alerts),
        paths: StatePaths::below(&aggregator.settings.config.state_dir),
        live: services.ingest.live.clone(),
        holds_lease: aggregator.leader.as_ref().map(|leader| leader.held.clone()),
        source: ConfigSource { common: source.common.clone(), listen: source.listen },
    });
    let reporter = healer.clone();
    periodic_series::spawn("clock", services, shutdown, move || {
        let value = reporter.ahead_ms() as f64 / 1e3;
        vec![Value { metric: catalog::CLOCK_AHEAD.name.into(), labels: Default::default(), value }]
    });

    let (sender, receiver) = oneshot::channel();
    let stop = shutdown.clone();
    shutdown.spawn("clock reset", async move {
        let reset = tokio::select! {
            biased;
            () = stop.asked() => return,
            reset = healer.until_verdict() => reset,
        };
        if sender.send(reset).is_ok() {
            // If the process exits instead, as when it loses the lease, its supervisor must start it again.
            stop.fail("clock reset");
        }
    });
    receiver
}

impl Reset {
    /// Sets the stored times back. All tasks must have stopped, and the stores must be closed.
    pub(crate) async fn apply(&self) -> Result<(), Failure> {
        let Healer { own, system, registry, alerts, paths, .. } = &*self.healer;
        let last = own.now().wall;
        let now = system.now().wall;
        if (last.as_millis() - now.as_millis()).abs_diff(self.ahead_ms) > MOVED_MS_MAX {
            return Err(Failure::Failed(format!("the system time changed again, to {now}")));
        }
        set_back(paths, registry, alerts.as_ref(), last, now).await?;
        tracing::info!(class = "success", %now, "the clock is reset: restarting");
        replace_future_certificate(paths, now)
    }

    /// Replaces the process, unless a signal has asked it to stop meanwhile.
    pub(crate) fn restart(mut self) -> Result<(), Failure> {
        if self.stop_signals.iter_mut().any(|signal| signal.recv().now_or_never().is_some()) {
            return Ok(());
        }
        Err(Failure::Failed(restart()))
    }
}

impl Healer {
    async fn until_verdict(self: Arc<Self>) -> Reset {
        let mut streak = Streak::default();
        loop {
            tokio::time::sleep(EVERY).await;
            let ahead_ms = self.ahead_ms();
            if ahead_ms <= AHEAD_MS_MIN || self.holds_lease.as_ref().is_some_and(|held| !*held.borrow()) {
                streak = Streak::default();
                continue;
            }
            let now = self.own.now().boot;
            let Some(support) = streak.observe(ahead_ms, &self.skews_ms(now), now) else { continue };
            match self.prepare(ahead_ms, support).await {
                Ok(reset) => return reset,
                Err(reason) => tracing::warn!(class = "action", ahead_ms, ?reason, "not resetting the clock"),
            }
        }
    }

    fn ahead_ms(&self) -> i64 {
        // The difference is that of the last reading.
        self.own.now();
        -self.own.difference_ms()
    }

    fn skews_ms(&self, now: BootTime) -> Vec<i64> {
        let cache = self.registry.auth_cache().borrow().clone();
        let skews = cache.members().iter().filter_map(|member| {
            let activity = self.live.get(member.id)?.facts();
            let due = activity.last_frame?.boot + Duration::from_millis(activity.next_due_ms.into());
            (now.since(due) <= LATE_MAX).then_some(activity.skew_ms)
        });
        skews.collect()
    }

    /// Fails if the recorded jumps do not justify a reset, or if the aggregator would not come back from it.
    async fn prepare(self: &Arc<Self>, ahead_ms: i64, support: Support) -> Result<Reset, Failure> {
        let jumps = self.registry.clock_jumps().await.map_err(failed)?;
        let last = self.own.now().wall;
        let now = self.system.now().wall;
        if explain(&jumps, last, now).is_none_or(|(_, ran)| ran > support.run_time_max()) {
            return Err(Failure::Failed(format!("no recent clock jump leads from {now} to {last}")));
        }

        self.check_last_attempt(now).await?;
        let healer = self.clone();
        blocking(move || {
            let loaded = configure(&healer.source)?;
            made(&loaded, None).map(drop).map_err(|error| Failure::configuration(&error))
        })
        .await??;

        program().map_err(failed)?;
        let terminate = signal(SignalKind::terminate()).map_err(failed)?;
        let interrupt = signal(SignalKind::interrupt()).map_err(failed)?;

        // This also proves that the database accepts writes.
        let detail = format!("from {last} to {now}");
        self.registry.note_local(HEAL_ACTION, ("aggregator", detail), now).await.map_err(failed)?;
        tracing::warn!(class = "action", ahead_ms, "the internal clock is ahead: stopping to reset it");
        Ok(Reset { healer: self.clone(), ahead_ms, stop_signals: [terminate, interrupt] })
    }

    async fn check_last_attempt(&self, now: WallTime) -> Result<(), Failure> {
        let Some(attempt) = newest_entry(&self.registry, HEAL_ACTION).await? else { return Ok(()) };
        let has_succeeded =
            newest_entry(&self.registry, RESET_ACTION).await?.is_some_and(|reset| reset.id > attempt.id);
        if has_succeeded || attempt.at.as_millis().abs_diff(now.as_millis()) >= RETRY_MS {
            return Ok(());
        }
        Err(Failure::Failed(format!("the attempt at {} did not finish: waiting for an hour", attempt.at)))
    }
}
