//! Measures a one-day outage: the node backfills from its journal while it sends live samples.
//!
//! ```text
//!   recording, hour after hour ──→ the agent's own encoder and journal, an epoch an hour
//!                                        └── back-fill ──┐
//!   recording, at its pace ──→ session ──────────────────┴─mTLS─→ aggregator ──→ how old is the newest value?
//! ```
//!
//! The day passes on a simulated clock. Every collected sample must be stored at the end.

use crate::report::{Figure, with_command};
use crate::store::writer::bytes_of;
use anyhow::{Context, ensure};
use quorate_agent::backfill::Backfiller;
use quorate_agent::encode::TickBuilder;
use quorate_agent::send::{SendStatus, Sender};
use quorate_agent::session::AgentInfo;
use quorate_agent::spool::{Log, SpoolWorker};
use quorate_common::backoff::Backoff;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::disk::SystemDisk;
use quorate_common::model::node::HostFacts;
use quorate_common::model::session::Epoch;
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_common::rng::SystemRng;
use quorate_common::shutdown::Shutdown;
use quorate_proto::v1::QueryLatestRequest;
use quorate_proto::v1::query_service_client::QueryServiceClient;
use quorate_tests::measure::replay::{Shift, feed, sender};
use quorate_tests::measure::server::Server;
use quorate_tests::recording::{Player, Reader};
use quorate_tests::usage::resident_bytes;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

const NODE: &str = "outage";
const BOOT: [u8; 16] = [24; 16];
const HOUR: Duration = Duration::from_secs(3_600);
/// Uptime of the simulated host.
const UPTIME: Duration = Duration::from_secs(30 * 86_400);
/// The journal's default size limit.
const SIZE_MAX: u64 = 256 << 20;
const LOOK_EVERY: Duration = Duration::from_millis(100);
const FILLED_MAX: Duration = Duration::from_secs(3_600);
const MIB: f64 = (1_u64 << 20) as f64;

/// Settings for the outage benchmark.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The aggregator.
    pub aggregator: PathBuf,
    /// The recording, of one hour.
    pub recording: PathBuf,
    /// How long the outage is.
    pub hours: u32,
}

/// The results of a run.
#[derive(Clone, Copy, Debug)]
pub struct Outcome {
    hours: u32,
    samples: u64,
    journal_bytes: u64,
    memory_bytes: u64,
    filled_in: Duration,
    stale_max: Duration,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Outcome { hours, samples, journal_bytes, memory_bytes, filled_in, stale_max } = self;
        write!(
            f,
            "{hours} h, {samples} samples in {journal_bytes} bytes of journal and {memory_bytes} of memory, "
        )?;
        write!(f, "stored {filled_in:.1?} after reconnecting; live values were at most {stale_max:.1?} old")
    }
}

impl Outcome {
    /// As figures.
    pub fn figures(&self) -> Vec<Figure> {
        let hours = f64::from(self.hours);
        let times = HOUR.as_secs_f64() * hours / self.filled_in.as_secs_f64();
        let figures = [
            Figure::new("outage.journal_mib_24h", self.journal_bytes as f64 / MIB * 24.0 / hours, "MiB")
                .goal(256.0),
            Figure::new("outage.memory_mib", self.memory_bytes as f64 / MIB, "MiB").goal(10.0),
            Figure::new("outage.backfill_times_real_time", times, "×").goal(20.0),
            Figure::ms("outage.live_age_ms_max", self.stale_max).goal(2_000.0),
        ];
        with_command(&format!("--part outage --hours {}", self.hours), figures)
    }
}

/// The host's clocks, with a month of uptime.
struct Old;

impl Clock for Old {
    fn now(&self) -> Now {
        let now = SystemClock.now();
        Now { boot: now.boot + UPTIME, ..now }
    }
}

/// Runs the plan.
pub async fn measure(plan: &Plan) -> anyhow::Result<Outcome> {
    let directory = tempfile::tempdir()?;
    let (samples, fill_bytes) = fill(plan, directory.path())?;
    let journal_bytes = bytes_of(directory.path())?;
    // Start it only after filling: this thread cannot answer the aggregator's pings while it writes.
    let server = Server::start(&plan.aggregator, None).await?;
    let tls = server.enrol(NODE).await?;
    let shutdown = Shutdown::new();
    let before = resident_bytes(std::process::id())?;
    let begun = SystemClock.now().boot;
    let (spool_worker, feeding) = live(plan, directory.path(), &server, tls, &shutdown).await?;
    let mut shown = spool_worker.shown();
    let mut filled = Box::pin(shown.wait_for(|shown| shown.is_there && !shown.is_due && shown.pieces < 3));
    let (mut stale_max, mut memory_bytes) = (Duration::ZERO, fill_bytes);
    let mut look = tokio::time::interval(LOOK_EVERY);
    loop {
        tokio::select! {
            done = &mut filled => break drop(done.context("the journal is gone")?),
            _ = look.tick() => {
                stale_max = stale_max.max(age(&server).await?.unwrap_or_default());
                memory_bytes = memory_bytes.max(resident_bytes(std::process::id())?.saturating_sub(before));
                ensure!(SystemClock.now().boot.since(begun) < FILLED_MAX, "not filled after {FILLED_MAX:?}");
            }
        }
    }
    let filled_in = SystemClock.now().boot.since(begun);
    let delivery = server.delivery(NODE).await?;
    ensure!(delivery.dropped_by_cause.is_empty(), "samples were lost: {delivery:?}");
    ensure!(delivery.stored >= samples, "{samples} were collected: {delivery:?}");
    feeding.abort();
    shutdown.ask();
    server.stop().await?;
    let hours = plan.hours;
    Ok(Outcome { hours, samples, journal_bytes, memory_bytes, filled_in, stale_max })
}

/// Writes the outage's hours. Returns their sample count and the memory growth after the first hour.
fn fill(plan: &Plan, directory: &Path) -> anyhow::Result<(u64, u64)> {
    let (mut samples, mut after_first, mut most) = (0, None, 0);
    for hour in 0..plan.hours {
        let epoch = Epoch { order: u64::from(hour) + 1, nonce: u64::from(hour) };
        let mut log =
            Log::open(Arc::new(SystemDisk), directory, SIZE_MAX, (epoch, BOOT), Box::new(SystemRng))?;
        let begin =
            BootTime((Old.now().boot.0).saturating_sub((HOUR * (plan.hours - hour)).as_nanos() as u64));
        let (mut cutter, mut shift, mut collected) = (TickBuilder::default(), None, 0);
        for round in Player::new(Reader::open(&plan.recording)?).take(HOUR.as_secs() as usize) {
            let mut round = round?;
            round.at = shift.get_or_insert_with(|| Shift::to(begin, round.at, &Old)).apply(round.at);
            for tick in cutter.cut(round) {
                log.push(&tick);
                collected = tick.collected_total;
            }
        }
        log.sync();
        samples += collected;
        let resident = resident_bytes(std::process::id())?;
        most = most.max(resident.saturating_sub(*after_first.get_or_insert(resident)));
    }
    Ok((samples, most))
}

/// Starts the agent's sender and feeds it live samples in real time.
async fn live(
    plan: &Plan,
    directory: &Path,
    server: &Server,
    tls: Arc<rustls::ClientConfig>,
    shutdown: &Shutdown,
) -> anyhow::Result<(SpoolWorker, tokio::task::JoinHandle<anyhow::Result<()>>)> {
    let epoch = Epoch { order: 1_000, nonce: 1_000 };
    let facts = HostFacts { hostname: "host".to_owned(), ..HostFacts::default() };
    let me = AgentInfo { epoch, boot_id: BOOT, interval_ms: 1000, facts };
    let directory = directory.to_owned();
    let open =
        move || Log::open(Arc::new(SystemDisk), &directory, SIZE_MAX, (epoch, BOOT), Box::new(SystemRng));
    let spool_worker = SpoolWorker::start(open, shutdown);
    let (rounds, inbox) = mpsc::channel(4);
    let (standing, shown) = watch::channel(SendStatus::default());
    let tls = watch::channel(tls).1;
    let backfiller = Backfiller {
        keeper: spool_worker.clone(),
        standing: shown,
        tls: tls.clone(),
        clock: Arc::new(Old),
        rng: Box::new(SystemRng),
        backoff: Backoff::default(),
    };
    let sender = Sender {
        keeper: Some(spool_worker.clone()),
        clock: Arc::new(Old),
        standing,
        ..sender(me, &server.grpc, tls, inbox, shutdown)?
    };
    shutdown.spawn("send", sender.run(shutdown.clone()));
    shutdown.spawn("backfill", backfiller.run(shutdown.clone()));
    let player = Player::new(Reader::open(&plan.recording)?);
    let begin = Old.now().boot + Duration::from_secs(1);
    let fed = feed(player, rounds, begin, Arc::new(Old), HOUR.as_secs() as u32);
    Ok((spool_worker, tokio::spawn(async move { fed.await.map(drop) })))
}

/// How old the newest value of the node is.
async fn age(server: &Server) -> anyhow::Result<Option<Duration>> {
    let request = QueryLatestRequest { selector: format!("node_load1{{node=\"{NODE}\"}}"), limit: 1 };
    let answer = QueryServiceClient::new(server.admin().clone()).query_latest(request).await?.into_inner();
    let newest = answer.series.first().and_then(|series| series.sample.as_ref()?.timestamp);
    let at = newest.map(|at| WallTime(at.seconds * 1_000_000_000 + i64::from(at.nanos)));
    Ok(at.map(|at| {
        Duration::from_nanos(SystemClock.now().wall.0.saturating_sub(at.0).try_into().unwrap_or(0))
    }))
}
