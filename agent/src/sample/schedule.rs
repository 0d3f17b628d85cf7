//! The sampling thread: ticks at whole intervals of the boot clock and produces a round for each.
//!
//! Ticks missed during a slow round or a suspend are skipped and counted, so that a node does not fall further behind.
//! If the encoder's queue is full, the tick is skipped before anything is read, so no registration is ever lost.

mod stop;

use super::HostPaths;
use super::application::Inbox;
use super::budget::{self, BudgetConfig, BudgetController, Meter, ResourceSample};
use super::collect::{Collection, Due, Setup};
use super::error::{CommandError, StartError};
use super::quota::{DEFAULT_QUOTA, HostQuota};
use super::round::{Round, Tap};
use super::round_log::RoundLog;
use super::ticker::Ticker;
use super::{ChangeFeed, Config, ContainerNames, Directories, RateError, reloadable_collectors};
use quorate_common::clock::Clock;
use quorate_common::model::process::ProcessRow;
use quorate_common::model::session::Rate;
use quorate_common::model::time::{BootTime, Now};
use quorate_common::shutdown::Shutdown;
use quorate_common::systemd::Pulse;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use tokio::sync::mpsc::error::TrySendError as QueueError;
use tokio::sync::{mpsc, oneshot};

/// Capacity of the command queue; further commands are rejected.
const COMMANDS_MAX: usize = 16;

/// Where samples go.
pub struct Outlet {
    /// Rounds, at the configured interval.
    pub rounds: mpsc::Sender<Round>,
    /// An optional observer of every tick. Ticks use its interval if that is shorter.
    pub tap: Option<Box<dyn Tap>>,
    /// The agent's resource budget, above which sampling is reduced. `None` disables measuring.
    pub budget: Option<BudgetConfig>,
}

impl From<mpsc::Sender<Round>> for Outlet {
    fn from(rounds: mpsc::Sender<Round>) -> Outlet {
        Outlet { rounds, tap: None, budget: None }
    }
}

/// A handle to the sampling thread. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Sampling {
    commands: SyncSender<Command>,
    pulse: Pulse,
    inbox: Inbox,
    quota: HostQuota,
    /// Takes the names for the cgroup collector.
    pub(crate) containers: ContainerNames,
    pub(crate) changes: ChangeFeed,
    config: tokio::sync::watch::Sender<Config>,
}

enum Command {
    CollectNow(oneshot::Sender<Result<(), CommandError>>),
    ProcessTable(oneshot::Sender<Vec<ProcessRow>>),
    SetRate(Rate, oneshot::Sender<Result<(), RateError>>),
    EndRates,
    Stop,
}

impl Sampling {
    /// Runs all collectors immediately and returns once the round is queued.
    ///
    /// # Errors
    /// The queue is full, or sampling has stopped.
    pub async fn collect_now(&self) -> Result<(), CommandError> {
        self.ask(Command::CollectNow).await?
    }

    /// The processes of the last round, by PID.
    ///
    /// # Errors
    /// The command queue is full, or sampling has stopped.
    pub async fn process_table(&self) -> Result<Vec<ProcessRow>, CommandError> {
        self.ask(Command::ProcessTable).await
    }

    /// Temporarily samples faster. Returns once the next tick is scheduled at the new rate.
    ///
    /// # Errors
    /// The command queue is full, or sampling has stopped. The inner error: a value is out of range, or the collector
    /// is unknown.
    pub async fn set_rate(&self, rate: Rate) -> Result<Result<(), RateError>, CommandError> {
        self.ask(|answer| Command::SetRate(rate, answer)).await
    }

    /// Reverts to the configured rates at the next tick.
    pub fn end_rates(&self) {
        // If the queue is full, the rates expire later on their own.
        self.commands.try_send(Command::EndRates).ok();
    }

    /// The destination for application samples.
    pub(crate) fn inbox(&self) -> Inbox {
        self.inbox.clone()
    }

    /// Applies the aggregator's quota for host series.
    pub(crate) fn set_quota(&self, series_max: u32) {
        self.quota.set(series_max);
    }

    /// Applies the sections of a new configuration that need no restart, from each collector's next run.
    pub(crate) fn reload(&self, config: &Config) {
        self.config.send_replace(config.clone());
    }

    /// The progress counter, incremented each round.
    pub fn pulse(&self) -> &Pulse {
        &self.pulse
    }

    async fn ask<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> Command) -> Result<T, CommandError> {
        let (answer, answered) = oneshot::channel();
        self.commands.try_send(command(answer)).map_err(|error| match error {
            TrySendError::Full(_) => CommandError::Busy,
            TrySendError::Disconnected(_) => CommandError::Stopped,
        })?;
        answered.await.map_err(|_| CommandError::Stopped)
    }
}

/// Starts the sampling thread, which writes to `outlet`. Must be called within a runtime: a task stops the thread on
/// `shutdown`, and stops the program if the thread dies. `root` contains `proc` and `sys`.
///
/// # Errors
/// The configuration is invalid, or a thread could not be started.
pub fn start(
    config: &Config,
    root: &Path,
    clock: Arc<dyn Clock>,
    outlet: impl Into<Outlet>,
    shutdown: &Shutdown,
) -> Result<Sampling, StartError> {
    start_at(config, &HostPaths::below(root), clock, outlet, shutdown)
}

/// As [`start`], with the host's files at `root`.
///
/// # Errors
/// As for [`start`].
pub fn start_at(
    config: &Config,
    root: &HostPaths,
    clock: Arc<dyn Clock>,
    outlet: impl Into<Outlet>,
    shutdown: &Shutdown,
) -> Result<Sampling, StartError> {
    start_in(config, &Directories { root, state: None }, clock, outlet, shutdown)
}

pub(crate) fn start_in(
    config: &Config,
    directories: &Directories<'_>,
    clock: Arc<dyn Clock>,
    outlet: impl Into<Outlet>,
    shutdown: &Shutdown,
) -> Result<Sampling, StartError> {
    let Directories { root, state } = *directories;
    config.check()?;

    let (reloads, current) = tokio::sync::watch::channel(config.clone());
    let containers = ContainerNames::default();
    let changes = ChangeFeed::default();
    let setup = Setup {
        collectors: reloadable_collectors(&current, root, &containers, &changes, state),
        interval_ms: config.interval_ms,
        deadline_ms: config.deadline_ms,
        clock: Arc::clone(&clock),
    };
    let collection = Collection::new(setup).map_err(StartError::Thread)?;
    let collection = collection.with_intervals(&config.intervals_ms);
    let mut schedule = Schedule::new(collection, config.interval_ms, clock, outlet.into());
    let fastest_ms = config.intervals_ms.values().copied().fold(config.interval_ms, u32::min);
    schedule.log = RoundLog::new(super::host::hostname(root), fastest_ms);
    Ok(Sampling { containers, changes, ..run(schedule, reloads, shutdown)? })
}

fn run(
    mut schedule: Schedule,
    config: tokio::sync::watch::Sender<Config>,
    shutdown: &Shutdown,
) -> Result<Sampling, StartError> {
    let (commands, commanded) = sync_channel(COMMANDS_MAX);
    let (ended, end) = oneshot::channel::<()>();
    let pulse = schedule.pulse.clone();
    let inbox = schedule.collection.applications.inbox.clone();
    let quota = schedule.collection.limiter.quota.clone();
    quota.set(DEFAULT_QUOTA);

    let thread = move || {
        schedule.run(&commanded);
        stop::flush(schedule, commanded);
        drop(ended);
    };
    drop(std::thread::Builder::new().name("sample".into()).spawn(thread).map_err(StartError::Thread)?);
    shutdown.spawn("sample", stop::watch(commands.clone(), end, shutdown.clone()));

    let (containers, changes) = Default::default();
    Ok(Sampling { commands, pulse, inbox, quota, containers, changes, config })
}

struct Schedule {
    collection: Collection,
    log: RoundLog,
    clock: Arc<dyn Clock>,
    outlet: Outlet,
    /// Maximum interval between ticks.
    tap_ms: u32,
    /// Each tick samples.
    ticks: Ticker,
    /// Each of these ticks is sent.
    rounds: Ticker,
    queue_full: u64,
    pulse: Pulse,
    budget: Option<(BudgetController, Meter)>,
}

impl Schedule {
    fn new(mut collection: Collection, round_ms: u32, clock: Arc<dyn Clock>, outlet: Outlet) -> Schedule {
        let tick_ms = outlet.tap.as_ref().map_or(round_ms, |tap| tap.interval_ms().clamp(1, round_ms));
        collection.quicken(round_ms, tick_ms);

        let now = clock.now().boot;
        let ticks = Ticker::new(tick_ms, now);
        let rounds = Ticker::new(round_ms, now);
        let budget = outlet.budget.map(|config| (BudgetController::new(config), Meter::default()));
        Schedule {
            log: RoundLog::default(),
            collection,
            clock,
            outlet,
            tap_ms: tick_ms,
            ticks,
            rounds,
            queue_full: 0,
            pulse: Pulse::default(),
            budget,
        }
    }

    /// The tick and round intervals from now on. A requested rate shortens the round interval, and the tick interval
    /// unless the tap's is already shorter. The budget step lengthens both.
    fn settle(&mut self, now: BootTime) -> (u32, u32) {
        let round_ms = self.collection.settle(now);
        let factor = self.budget.as_ref().map_or(1, |(ladder, _)| ladder.rung().factor);
        (self.tap_ms.min(round_ms).saturating_mul(factor), round_ms.saturating_mul(factor))
    }

    /// Periodically measures the agent's own usage.
    fn look(&mut self, now: BootTime) {
        let Some((ladder, meter)) = &mut self.budget else { return };
        if meter.last().is_some_and(|last| now.since(last) < budget::MEASURE) {
            return;
        }

        let (cpu, bytes) = budget::own_usage();
        let load = self.collection.applications.load;
        let spent = meter.measure(
            now,
            cpu.saturating_sub(load.cpu()),
            bytes.map(|bytes| bytes.saturating_sub(load.bytes())),
        );

        let before = ladder.step();
        let has_moved = ladder.update(&spent);
        self.collection.set_budget(ladder.step(), &ResourceSample { cpu, bytes, ..spent });

        if !has_moved {
            return;
        }

        let from = before;
        let to = ladder.step();
        let rung = ladder.rung();
        let percent = spent.share.map_or(0.0, |share| f64::from(share) / 100.0);
        let bytes = spent.bytes.unwrap_or(0);
        if to > from {
            tracing::warn!(
                class = "action",
                from,
                to,
                percent,
                bytes,
                "agent over budget, reducing sampling detail"
            );
        } else {
            tracing::info!(
                class = "action",
                from,
                to,
                percent,
                bytes,
                "agent within budget, restoring sampling detail"
            );
        }

        self.collection.give_up(rung);
    }

    fn run(&mut self, commands: &Receiver<Command>) {
        loop {
            let left = self.ticks.next.since(self.clock.now().boot);
            let is_open = match commands.recv_timeout(left) {
                Err(RecvTimeoutError::Timeout) => self.tick() != Err(CommandError::Stopped),
                Err(RecvTimeoutError::Disconnected) | Ok(Command::Stop) => false,
                Ok(command) => self.answer(command),
            };
            if !is_open {
                return;
            }
        }
    }

    fn tick(&mut self) -> Result<(), CommandError> {
        let now = self.clock.now().boot;
        if now < self.ticks.next {
            // Woke slightly early, because the sleep uses a different clock.
            return Ok(());
        }

        let is_round = now >= self.rounds.next;
        self.look(now);

        if is_round {
            // Change intervals just before announcing the next round, so that an announced interval is honoured.
            let (tick_ms, round_ms) = self.settle(now);
            self.ticks.set_interval(tick_ms);
            self.rounds.set_interval(round_ms);
        }

        self.ticks.advance(now);
        if !is_round {
            self.sample(self.clock.now(), Due::ByTime);
            return Ok(());
        }

        self.rounds.advance(now);
        let done = self.round(Due::ByTime);
        self.queue_full += u64::from(done == Err(CommandError::Busy));
        done
    }

    /// Samples the due collectors for the tap only.
    fn sample(&mut self, at: Now, due: Due) {
        let moment = self.collection.sample(at, due);
        if let Some(tap) = &mut self.outlet.tap {
            tap.take(&moment);
        }
    }

    /// Handles a command and returns whether to keep running. The caller may have stopped waiting for the reply.
    fn answer(&mut self, command: Command) -> bool {
        match command {
            Command::CollectNow(answer) => {
                let done = self.round(Due::All);
                answer.send(done).ok();
                done != Err(CommandError::Stopped)
            }
            Command::ProcessTable(answer) => {
                answer.send(self.collection.process_table()).ok();
                true
            }
            Command::SetRate(rate, answer) => {
                let now = self.clock.now().boot;
                let done = self.collection.set_rate(&rate, now);
                if done.is_ok() {
                    let (tick_ms, round_ms) = self.settle(now);
                    self.ticks.hasten(tick_ms, now);
                    self.rounds.hasten(round_ms, now);
                }
                answer.send(done).ok();
                true
            }
            Command::EndRates => {
                self.collection.end_rates();
                true
            }
            Command::Stop => false,
        }
    }

    fn round(&mut self, due: Due) -> Result<(), CommandError> {
        let place = self.outlet.rounds.try_reserve().map_err(|error| match error {
            QueueError::Full(()) => CommandError::Busy,
            QueueError::Closed(()) => CommandError::Stopped,
        })?;
        let at = self.clock.now();
        self.collection.set_skipped(self.queue_full, self.rounds.late);
        let next_due = self.ticks.first_from(self.rounds.next).since(at.boot).as_millis();

        // Round up, so that a punctual frame never counts as late.
        let next_due_ms = u32::try_from(next_due).unwrap_or(u32::MAX).saturating_add(1);
        let moment = self.collection.sample(at, due);
        if let Some(tap) = &mut self.outlet.tap {
            tap.take(&moment);
        }

        let round = self.collection.close(at, next_due_ms, due);
        self.log.write(&self.collection, &round, self.clock.now().boot.since(at.boot));
        place.send(round);
        self.pulse.beat();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::clock::SystemClock;
    use quorate_common::model::time::Now;
    use std::collections::BTreeSet;
    use std::time::Duration;

    fn begin(capacity: usize) -> (Sampling, mpsc::Receiver<Round>, Shutdown) {
        let (sender, rounds) = mpsc::channel(capacity);
        let shutdown = Shutdown::new();
        let config = Config { interval_ms: 100, deadline_ms: 10_000, ..Config::default() };
        let sampling = start(&config, Path::new("/"), Arc::new(SystemClock), sender, &shutdown).unwrap();
        (sampling, rounds, shutdown)
    }

    #[tokio::test]
    async fn samples_until_shutdown() {
        let (sampling, mut rounds, shutdown) = begin(4);
        let first = rounds.recv().await.unwrap();
        let all: Vec<u32> = first.groups.iter().map(|group| group.group).collect();
        assert_eq!(first.sampled, all);
        let (second, third) = (rounds.recv().await.unwrap(), rounds.recv().await.unwrap());
        assert!(first.at.boot < second.at.boot && second.at.boot < third.at.boot);
        assert!((1..=101).contains(&third.next_due_ms), "{}", third.next_due_ms);
        let slots: BTreeSet<u32> = first.registered.iter().map(|new| new.slot).collect();
        assert_eq!(slots.len(), first.cells.len());
        assert_eq!(slots.last().copied(), Some(first.cells.len() as u32 - 1));

        let table = sampling.process_table().await.unwrap();
        assert!(table.iter().any(|row| row.pid == std::process::id() && row.memory_bytes > 0));
        shutdown.ask();
        assert!(shutdown.finished(Duration::from_secs(30)).await);
        while rounds.recv().await.is_some() {}
        assert_eq!(sampling.collect_now().await, Err(CommandError::Stopped));
        assert_eq!(sampling.process_table().await, Err(CommandError::Stopped));
    }

    #[tokio::test]
    async fn a_stop_delivers_the_last_run_without_a_stale_marker() {
        use quorate_common::appender::{Appendable, STALE_BITS, SeriesList, series};
        let ((sender, mut rounds), shutdown) = (mpsc::channel::<Round>(4), Shutdown::new());
        let config = Config { interval_ms: 60_000, deadline_ms: 10_000, ..Config::default() };
        let sampling = start(&config, Path::new("/"), Arc::new(SystemClock), sender, &shutdown).unwrap();
        rounds.recv().await.unwrap();
        let list: SeriesList = std::iter::once(series("last".into(), Default::default())).collect();
        sampling.inbox().appender(Duration::from_secs(1)).append(&list, &[42.5]).unwrap();
        shutdown.ask();
        let mut cells: Vec<i64> = Vec::new();
        while let Some(round) = rounds.recv().await {
            cells.extend(round.cells.iter());
        }
        assert!(cells.contains(&42.5_f64.to_bits().cast_signed()));
        assert!(!cells.contains(&STALE_BITS.cast_signed()));
    }

    /// Moves only by hand.
    struct Hand(std::sync::atomic::AtomicU64);

    impl Clock for Hand {
        fn now(&self) -> Now {
            Now { boot: BootTime(self.0.load(std::sync::atomic::Ordering::SeqCst)), ..Now::default() }
        }
    }

    #[test]
    fn a_full_queue_skips_and_counts() {
        let clock = Arc::new(Hand(1_500_000_000.into()));
        let setup = Setup {
            collectors: Vec::new(),
            interval_ms: 1000,
            deadline_ms: 500,
            clock: Arc::clone(&clock) as _,
        };
        let (sender, mut rounds) = mpsc::channel(1);
        let collection = Collection::new(setup).unwrap();
        let mut schedule = Schedule::new(collection, 1000, Arc::clone(&clock) as _, sender.into());
        let mut tick_at = |ms: u64| {
            clock.0.store(ms * 1_000_000, std::sync::atomic::Ordering::SeqCst);
            schedule.tick()
        };
        assert_eq!(tick_at(1500), Ok(()));
        assert_eq!((tick_at(2000), tick_at(3000)), (Err(CommandError::Busy), Err(CommandError::Busy)));
        let first = rounds.try_recv().unwrap();
        assert_eq!((first.at.boot, first.next_due_ms), (BootTime(1_500_000_000), 501));
        // Too soon is no tick; after three missed ones there is one.
        assert_eq!((tick_at(3999), tick_at(7250)), (Ok(()), Ok(())));
        let second = rounds.try_recv().unwrap();
        let reported: Vec<(&str, i64)> = first
            .registered
            .iter()
            .filter_map(|new| Some((new.spec.labels.get("reason")?, second.cells[new.slot as usize])))
            .collect();
        assert_eq!(reported, [("queue_full", 2), ("late", 3)]);
        drop(rounds);
        assert_eq!(tick_at(8000), Err(CommandError::Stopped));
    }

    /// Counts the ticks.
    struct Counting(Arc<std::sync::atomic::AtomicU64>);

    impl Tap for Counting {
        fn interval_ms(&self) -> u32 {
            1000
        }
        fn take(&mut self, moment: &super::super::Moment<'_>) {
            assert_eq!(moment.sampled, [0]);
            self.0.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
        }
    }

    #[test]
    fn a_tap_sees_the_ticks_between_rounds() {
        let clock = Arc::new(Hand(1_000_000_000.into()));
        let setup = Setup {
            collectors: Vec::new(),
            interval_ms: 5000,
            deadline_ms: 500,
            clock: Arc::clone(&clock) as _,
        };
        let (sender, mut rounds) = mpsc::channel(9);
        let collection = Collection::new(setup).unwrap();
        let ticks = Arc::new(std::sync::atomic::AtomicU64::new(0));
        let tap = Some(Box::new(Counting(Arc::clone(&ticks))) as _);
        let outlet = Outlet { rounds: sender, tap, budget: None };
        let mut schedule = Schedule::new(collection, 5000, Arc::clone(&clock) as _, outlet);
        for second in 1..=12 {
            clock.0.store(second * 1_000_000_000, std::sync::atomic::Ordering::SeqCst);
            assert_eq!(schedule.tick(), Ok(()));
        }
        assert_eq!(ticks.load(std::sync::atomic::Ordering::SeqCst), 12);
        let sent: Vec<(u64, u32)> = std::iter::from_fn(|| rounds.try_recv().ok())
            .map(|round| (round.at.boot.0 / 1_000_000_000, round.next_due_ms))
            .collect();
        assert_eq!(sent, [(1, 4001), (5, 5001), (10, 5001)]);
    }

    /// One series that never changes.
    struct Still(&'static str, Option<super::super::Slot>);

    impl super::super::Sampler for Still {
        fn name(&self) -> &'static str {
            self.0
        }
        fn interval_ms(&self) -> u32 {
            5000
        }
        fn class(&self) -> quorate_common::model::series::SeriesClass {
            quorate_common::model::series::SeriesClass::System
        }
        fn sample(&mut self, _: Now, out: &mut super::super::Sink) -> Result<(), super::super::SampleError> {
            self.1.get_or_insert_with(|| out.slot(&quorate_common::catalog::LOAD1, Default::default()));
            Ok(())
        }
    }

    type TappedGroups = Vec<(u64, Vec<u32>)>;

    /// Keeps the groups that were sampled, with their milliseconds.
    struct Keeping(Arc<std::sync::Mutex<TappedGroups>>);

    impl Tap for Keeping {
        fn interval_ms(&self) -> u32 {
            1000
        }
        fn take(&mut self, moment: &super::super::Moment<'_>) {
            self.0.lock().unwrap().push((moment.at.boot.0 / 1_000_000, moment.sampled.clone()));
        }
    }

    #[test]
    fn requested_rate_does_not_slow_the_tap() {
        let clock = Arc::new(Hand(5_000_000_000.into()));
        let setup = Setup {
            collectors: vec![Box::new(Still("a", None)), Box::new(Still("b", None))],
            interval_ms: 5000,
            deadline_ms: 500,
            clock: Arc::clone(&clock) as _,
        };
        let (sender, mut rounds) = mpsc::channel(99);
        let collection = Collection::new(setup).unwrap();
        let kept = Arc::new(std::sync::Mutex::new(TappedGroups::new()));
        let tap = Some(Box::new(Keeping(Arc::clone(&kept))) as _);
        let outlet = Outlet { rounds: sender, tap, budget: None };
        let mut schedule = Schedule::new(collection, 5000, Arc::clone(&clock) as _, outlet);
        for ms in (5000..=25_000).step_by(100) {
            clock.0.store(ms * 1_000_000, std::sync::atomic::Ordering::SeqCst);
            if ms == 7200 {
                let (answer, mut answered) = oneshot::channel();
                let rate = Rate { collector: "a".into(), interval_ms: 500, for_ms: 10_000 };
                assert!(schedule.answer(Command::SetRate(rate, answer)));
                assert_eq!(answered.try_recv(), Ok(Ok(())));
            }
            assert_eq!(schedule.tick(), Ok(()));
        }
        let sent: Vec<Round> = std::iter::from_fn(|| rounds.try_recv().ok()).collect();
        let names = |round: &Round| -> String {
            let groups = round.sampled.iter().map(|group| &round.groups[*group as usize]);
            groups.map(|group| format!("{}/{} ", group.collector, group.interval_ms)).collect()
        };
        let reported: Vec<(u64, u32, String)> =
            sent.iter().map(|round| (round.at.boot.0 / 1_000_000, round.next_due_ms, names(round))).collect();
        let fast = |ms| (ms, 501, "a/500 collector/500 ".to_owned());
        let usual = "a/5000 b/5000 collector/5000 ".to_owned();
        assert_eq!(reported[..3], [(5000, 5001, usual.clone()), fast(7500), fast(8000)]);
        let with_b: Vec<u64> =
            reported.iter().filter(|one| one.2.contains("b/5000")).map(|one| one.0).collect();
        assert_eq!(with_b, [5000, 10_000, 15_000, 20_000, 25_000], "b as often as it says");
        assert_eq!(reported.iter().filter(|one| one.2.contains("a/500 ")).count(), 20);
        let back = reported.iter().position(|one| one.0 == 17_500).unwrap();
        let expect = [
            (17_500, 2501, "a/5000 collector/5000 ".to_owned()),
            (20_000, 5001, usual.clone()),
            (25_000, 5001, usual),
        ];
        assert_eq!(reported[back..], expect);
        let b: Vec<u64> =
            kept.lock().unwrap().iter().filter(|one| one.1.contains(&1)).map(|one| one.0).collect();
        assert_eq!(b, (5..=25).map(|second| second * 1000).collect::<Vec<_>>(), "the tap has every second");
        assert_eq!((schedule.rounds.late, schedule.ticks.late), (0, 0));
    }

    #[test]
    fn over_the_budget_the_interval_grows_as_announced() {
        let clock = Arc::new(Hand(1_000_000_000.into()));
        let setup = Setup {
            collectors: Vec::new(),
            interval_ms: 1000,
            deadline_ms: 500,
            clock: Arc::clone(&clock) as _,
        };
        let (sender, mut rounds) = mpsc::channel(200);
        let collection = Collection::new(setup).unwrap();
        // No process is as small as this.
        let memory = quorate_common::quantity::Size::from_bytes(1);
        let budget = Some(BudgetConfig { cpu: super::super::Share(0), memory });
        let outlet = Outlet { rounds: sender, tap: None, budget };
        let mut schedule = Schedule::new(collection, 1000, Arc::clone(&clock) as _, outlet);
        for second in 1..=100 {
            clock.0.store(second * 1_000_000_000, std::sync::atomic::Ordering::SeqCst);
            assert_eq!(schedule.tick(), Ok(()));
        }
        let sent: Vec<Round> = std::iter::from_fn(|| rounds.try_recv().ok()).collect();
        for pair in sent.windows(2) {
            let apart_ms = pair[1].at.boot.since(pair[0].at.boot).as_millis() as u32;
            assert!((apart_ms..=apart_ms + 1).contains(&pair[0].next_due_ms), "{}", pair[0].next_due_ms);
        }
        let last = &sent[sent.len() - 2..];
        assert_eq!(last[1].at.boot.since(last[0].at.boot), Duration::from_secs(4));
        // Each interval is that of the group that is sampled: the series move along.
        let intervals: Vec<u32> =
            sent.iter().map(|round| round.groups[round.sampled[0] as usize].interval_ms).collect();
        for (pair, interval_ms) in sent.windows(2).zip(&intervals) {
            // The first of an interval is shorter: ticks are at whole intervals of the clock.
            assert!(pair[1].at.boot.since(pair[0].at.boot).as_millis() <= u128::from(*interval_ms));
        }
        let steps: BTreeSet<u32> = intervals.into_iter().collect();
        assert_eq!(steps.into_iter().collect::<Vec<_>>(), [1000, 2000, 4000]);
        let mut new = sent.iter().flat_map(|round| &round.registered);
        let step = new.rfind(|new| &*new.spec.metric.name == "quorate_agent_budget_step");
        assert_eq!(last[1].cells[step.unwrap().slot as usize], 3);
        assert_eq!((schedule.rounds.late, schedule.ticks.late), (0, 0));
    }

    #[tokio::test]
    async fn a_closed_queue_ends_the_program() {
        let (_sampling, rounds, shutdown) = begin(1);
        drop(rounds);
        tokio::time::timeout(Duration::from_secs(30), shutdown.asked()).await.unwrap();
        assert!(shutdown.finished(Duration::from_secs(30)).await);
    }

    #[tokio::test]
    async fn rejects_invalid_configuration() {
        let config = Config { interval_ms: 0, ..Config::default() };
        let (sender, _rounds) = mpsc::channel(1);
        let error =
            start(&config, Path::new("/"), Arc::new(SystemClock), sender, &Shutdown::new()).unwrap_err();
        let expect = "invalid sampling configuration: `interval_ms` is 0, expected 100 to 60000";
        assert_eq!(quorate_common::error::chain(&error), expect);
    }
}
