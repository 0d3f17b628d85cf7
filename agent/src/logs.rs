//! Runs log collection on two threads of its own, so that neither a flood nor a slow disk delays heartbeats.
//!
//! ```text
//!   thread `logs`: collector ─► spool ◄─ thread `logs-send`: shipper ══ its own connection ══► aggregator
//! ```

mod call;
mod clock;
mod ship;
mod stall;

use crate::sample::Inbox;
use crate::send::SendStatus;
use clock::Skew;
use quorate_common::appender::Appendable;
use quorate_common::clock::{Clock, worked};
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_receiver::{LogExport, LogQueue};
use quorate_tail::{Collector, LogsConfig, Settings, Spool};
use rustls::ClientConfig;
use stall::StallReporter;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;
use std::{io, thread};
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::MissedTickBehavior;

const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const OPEN_RETRY: Duration = Duration::from_secs(5);
/// The collector may be stuck on a hung mount, and has nothing to save that a restart needs.
const STOP_WAIT: Duration = Duration::from_secs(2);
/// How long a stop waits for the last lines to be stored. The host may never return to send them.
const DRAIN_WAIT: Duration = Duration::from_millis(500);
const DRAIN_POLL: Duration = Duration::from_millis(5);

/// What log collection needs from the agent.
#[derive(Clone)]
pub(crate) struct Logs {
    /// The spool's directory.
    pub directory: PathBuf,
    /// Status of the live session, whose aggregator receives the logs.
    pub status: watch::Receiver<SendStatus>,
    pub tls: watch::Receiver<Arc<ClientConfig>>,
    /// The start of the node's certificate, which is a lower bound of the real time.
    pub certificate_begins: WallTime,
    pub samples: Inbox,
    pub clock: Arc<dyn Clock>,
    /// The logs that the receiver has decoded.
    pub otlp: LogQueue,
}

/// What the two threads share.
struct Shared {
    spool: Arc<Mutex<Spool>>,
    /// The spool may have new batches.
    committed: Notify,
    skew: Skew,
    /// How long the aggregator lets lines gather, by its last reply.
    linger_ms: AtomicU32,
}

impl Shared {
    /// Waits briefly until the aggregator has every batch.
    fn drain(&self, clock: &dyn Clock) {
        let deadline = clock.now().boot + DRAIN_WAIT;
        let is_drained = || self.spool.lock().is_ok_and(|spool| spool.is_drained());
        while !is_drained() && clock.now().boot < deadline {
            thread::park_timeout(DRAIN_POLL);
        }
    }
}

impl Logs {
    /// Starts collecting when the configuration first has a source, and passes reloads on. Runs until shutdown.
    pub(crate) async fn run<C>(
        self,
        mut config: watch::Receiver<C>,
        section: fn(&C) -> LogsConfig,
        shutdown: Shutdown,
    ) {
        tokio::select! {
            true = async { config.wait_for(|config| section(config).has_sources()).await.is_ok() } => {}
            () = shutdown.asked() => return,
        }

        let (publish, current) = watch::channel(section(&config.borrow_and_update()));
        let (wake, woken) = mpsc::sync_channel(1);
        let stop = shutdown.clone();
        let otlp = self.otlp.clone();
        let samples = self.samples.clone();

        let progress = Arc::new(AtomicBool::new(false));
        let for_thread = progress.clone();
        let collecting = spawn("logs", &shutdown, move || self.collect(current, &woken, &for_thread, &stop));
        let mut reporter = StallReporter::default();
        let mut ticks = tokio::time::interval(stall::TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

        loop {
            otlp.set_label_attributes(&publish.borrow().otlp.label_attributes);
            otlp.set_enabled(publish.borrow().otlp.enabled);

            tokio::select! {
                Ok(()) = config.changed() => drop(publish.send_replace(section(&config.borrow_and_update()))),
                () = otlp.arrived() => {}
                _ = ticks.tick() => {
                    let is_unused = !publish.borrow().has_sources();
                    reporter.tick(progress.swap(false, Ordering::Relaxed) || is_unused, &samples);
                    continue;
                }
                () = shutdown.asked() => break,
            }
            wake.try_send(()).ok();
        }

        drop(wake);
        tokio::time::timeout(STOP_WAIT, collecting).await.ok();
    }

    /// The collector's thread. It ends when `woken` is closed.
    fn collect(
        self,
        mut config: watch::Receiver<LogsConfig>,
        woken: &mpsc::Receiver<()>,
        progress: &AtomicBool,
        shutdown: &Shutdown,
    ) -> io::Result<()> {
        let sleep = |span| woken.recv_timeout(span) != Err(mpsc::RecvTimeoutError::Disconnected);
        let Some(spool) = self.open_spool(sleep) else { return Ok(()) };
        let skew = Skew::new(self.certificate_begins);
        let shared = Arc::new(Shared { spool, committed: Notify::new(), skew, linger_ms: AtomicU32::new(0) });
        let shipper = ship::Shipper::new(self.clone(), shared.clone());
        let stop = shutdown.clone();
        let (_collecting, collected) = oneshot::channel();
        drop(spawn("logs-send", shutdown, move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(shipper.run(stop, collected));
            Ok(())
        }));

        let settings = |config: &mut watch::Receiver<_>| {
            let config: LogsConfig = Clone::clone(&*config.borrow_and_update());
            Settings::from_config(&config)
        };
        let started = self.clock.now();
        let first = settings(&mut config).map_err(io::Error::other)?;
        let mut collector = Collector::new(first, shared.spool.clone(), started);
        let mut appender = self.samples.appender(REPORT_INTERVAL);
        let mut report_at = started.boot;
        let mut cpu = Duration::ZERO;
        let mut listener_cpu = Duration::ZERO;
        let mut is_stopping = false;
        loop {
            if config.has_changed().unwrap_or(false)
                && let Ok(settings) = settings(&mut config)
            {
                collector.configure(settings);
            }

            let now = self.clock.now();
            let skew_ns = shared.skew.at(now);
            let mut exports = if skew_ns.is_some() { self.otlp.take() } else { Vec::new() };
            exports.retain(|export| collector.receive(export.batch(), now, skew_ns.unwrap_or(0)));

            let linger_ms = if is_stopping { 0 } else { shared.linger_ms.load(Ordering::Relaxed) };
            collector.set_linger(Duration::from_millis(linger_ms.into()));
            let pause = collector.step(now, skew_ns);
            exports.into_iter().for_each(LogExport::confirm);
            shared.committed.notify_one();
            progress.store(true, Ordering::Relaxed);

            if now.boot >= report_at {
                collector.report(&mut *appender);
                report_at = now.boot + REPORT_INTERVAL;
            }

            self.count_cpu(&mut cpu);
            let total = collector.listener_cpu_time();
            self.samples.add_log_cpu(total.saturating_sub(std::mem::replace(&mut listener_cpu, total)));

            if is_stopping {
                shared.drain(&*self.clock);
                collector.stop();
                return Ok(());
            }
            is_stopping = !sleep(pause);
        }
    }

    /// Retries until the spool opens or `sleep` returns `false`. A failure here must not stop the metrics.
    fn open_spool(&self, sleep: impl Fn(Duration) -> bool) -> Option<Arc<Mutex<Spool>>> {
        let mut is_reported = false;
        loop {
            match Spool::open_or_create(&self.directory, self.clock.now().wall.0) {
                Ok(spool) => return Some(Arc::new(Mutex::new(spool))),
                Err(error) if !std::mem::replace(&mut is_reported, true) => {
                    let directory = self.directory.display();
                    let advice = "check its owner and the free disk space";
                    tracing::error!(class = "failure", %directory, %error, advice, "failed to open the log spool, retrying");
                }
                Err(_) => {}
            }
            sleep(OPEN_RETRY).then_some(())?;
        }
    }

    /// Exempts this thread's CPU time since `counted` from the agent's budget, so that logs never reduce sampling.
    fn count_cpu(&self, counted: &mut Duration) {
        let total = worked();
        self.samples.add_log_cpu(total.saturating_sub(std::mem::replace(counted, total)));
    }
}

/// Starts a thread whose failure or panic stops the agent. The receiver completes when the thread has ended.
fn spawn(
    name: &'static str,
    shutdown: &Shutdown,
    work: impl FnOnce() -> io::Result<()> + Send + 'static,
) -> oneshot::Receiver<()> {
    let (alive, ended) = oneshot::channel();
    let stop = shutdown.clone();
    let fail = move |error: io::Error, shutdown: &Shutdown| {
        tracing::error!(class = "failure", thread = name, %error, "log collection failed");
        shutdown.fail(name);
    };
    let run = move || {
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        if let Err(error) = result.unwrap_or_else(|_| Err(io::Error::other("panicked"))) {
            fail(error, &stop);
        }
        drop(alive);
    };
    if let Err(error) = thread::Builder::new().name(name.to_owned()).spawn(run) {
        fail(error, shutdown);
    }
    ended
}
