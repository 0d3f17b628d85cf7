//! Measures the time from killing or stopping an agent to the page, for Quorate and for Prometheus with Alertmanager,
//! each with its defaults.
//!
//! ```text
//!   agent  ─╳─► aggregator ──────────────────► web hook      one after another
//!   target ─╳─► Prometheus ─► Alertmanager ──► web hook      each at a moment of its own
//! ```
//!
//! A target is a listening port. Closing it looks like a killed process: the kernel refuses the connection.

use crate::report::Figure;
use crate::store::rival::Bound;
use anyhow::{Context, ensure};
use futures_util::future::{join_all, try_join_all};
use quorate_common::model::time::BootTime;
use quorate_common::rng::{Rng, SystemRng};
use quorate_proto::v1::{Liveness, MemberRole};
use quorate_tests::Programs;
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::process::Process;
use quorate_tests::scraping::free_address;
use quorate_tests::sink::{Sink, Turn, always};
use quorate_tests::wait::WAIT_MAX;
use std::ffi::OsStr;
use std::io::ErrorKind;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const TRIALS: usize = 20;
const GOAL_MS: f64 = 3_000.0;
/// The default `rules.stop_grace`, and how much later than that the notification may come.
const STOP_GRACE: Duration = Duration::from_secs(180);
const STOP_LATE: Duration = Duration::from_secs(10);
const COMMAND: &str = "make bench BENCH='--part page'";
const PEER: &str =
    "Prometheus and Alertmanager (Debian): 15 s interval, `up == 0` for 1m, group_wait 30s; same run";
/// The peers' scrape and evaluation interval.
const THEIRS: Duration = Duration::from_secs(15);
/// Timeout for a notification.
const PATIENCE: Duration = Duration::from_secs(300);

/// Reports the slowest trial, and the peers' if they are installed.
pub async fn measure(programs: Programs) -> anyhow::Result<Vec<Figure>> {
    let (own, stop) = ours(programs).await?;
    let theirs = theirs().await?;
    println!("kill to page: {own:?}, Prometheus and Alertmanager: {theirs:?}");
    let longest = |all: &[Duration]| all.iter().max().map(|span| span.as_secs_f64() * 1e3);
    let figure = Figure {
        name: "alert.kill_to_page_ms_max",
        value: longest(&own).context("nothing was measured")?,
        unit: "ms",
        goal: Some(GOAL_MS),
        peer: theirs.as_ref().map(|_| PEER),
        peer_value: theirs.as_deref().and_then(longest),
        command: COMMAND.to_owned(),
    };
    ensure!(stop >= STOP_GRACE, "a stopped agent was reported after {stop:?}, within its grace period");
    let stop = Figure {
        name: "alert.stop_to_page_s",
        value: stop.as_secs_f64(),
        unit: "s",
        goal: Some((STOP_GRACE + STOP_LATE).as_secs_f64()),
        peer: None,
        peer_value: None,
        command: COMMAND.to_owned(),
    };
    Ok(vec![figure, stop])
}

/// The time to the notification for each killed agent, and for one that is stopped.
async fn ours(programs: Programs) -> anyhow::Result<(Vec<Duration>, Duration)> {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let config = format!(
        "[notify.egress]\nallow = [\"127.0.0.0/8\"]\n[notify.receiver.team.webhook]\nurl = \"http://{}/\"\n",
        sink.address
    );
    let cluster = Cluster::configured(programs, &[], Some(&config)).await;
    // Two extra agents: one is stopped and one keeps running.
    let names: Vec<String> = (0..TRIALS + 2).map(|at| format!("victim-{at:02}")).collect();
    join_all(names.iter().map(|name| cluster.enrol(name, MemberRole::Observer, ""))).await;
    let mut agents: Vec<Process> = names.iter().map(|name| cluster.start_agent(name)).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    cluster.until_all("are up", &names, Liveness::Up, WAIT_MAX).await;
    let stopped = now();
    agents.remove(TRIALS).stop().await;
    let mut spans = Vec::new();
    for agent in agents.iter().take(TRIALS) {
        tokio::time::sleep(SystemRng.jitter(Duration::ZERO, Duration::from_secs(1))).await;
        let begin = now();
        agent.kill();
        spans.push(paged_at(&sink, &agent.name).await?.since(begin));
    }
    let name = names.get(TRIALS).context("no agent was stopped")?;
    Ok((spans, paged_at(&sink, name).await?.since(stopped)))
}

/// When the first page that mentions `name` arrived.
async fn paged_at(sink: &Sink, name: &str) -> anyhow::Result<BootTime> {
    let found = async {
        let mut look = tokio::time::interval(Duration::from_millis(20));
        loop {
            look.tick().await;
            if let Some(page) = sink.received().iter().find(|page| page.body.contains(name)) {
                return page.at.boot;
            }
        }
    };
    tokio::time::timeout(PATIENCE, found).await.with_context(|| format!("no notification for {name}"))
}

/// A port that answers until it is dropped.
struct Target {
    address: String,
    asked: Arc<AtomicUsize>,
    task: tokio::task::JoinHandle<()>,
}

impl Target {
    async fn open() -> anyhow::Result<Target> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (address, asked) = (listener.local_addr()?.to_string(), Arc::<AtomicUsize>::default());
        let count = asked.clone();
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                if answer(stream).await.is_ok() {
                    count.fetch_add(1, Relaxed);
                }
            }
        });
        Ok(Target { address, asked, task })
    }

    /// Closes the target at some point in the scrape interval and returns the time to the page.
    async fn lose(&self, sink: &Sink) -> anyhow::Result<Duration> {
        tokio::time::sleep(SystemRng.jitter(Duration::ZERO, THEIRS)).await;
        let begin = now();
        self.task.abort();
        Ok(paged_at(sink, &self.address).await?.since(begin))
    }
}

async fn answer(mut stream: TcpStream) -> std::io::Result<()> {
    stream.read_buf(&mut Vec::with_capacity(4096)).await?;
    let head = "HTTP/1.1 200 OK\r\nContent-Type: text/plain; version=0.0.4\r\nConnection: close";
    stream.write_all(format!("{head}\r\nContent-Length: 8\r\n\r\nthere 1\n").as_bytes()).await?;
    stream.shutdown().await
}

fn start(program: &str, args: &[String]) -> anyhow::Result<Option<Bound>> {
    let mut command = Command::new(program);
    command
        .args(args.iter().map(OsStr::new))
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    match command.spawn() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        child => Ok(Some(Bound(child?))),
    }
}

async fn theirs() -> anyhow::Result<Option<Vec<Duration>>> {
    let (dir, sink) = (tempfile::tempdir()?, Sink::web(None, always(Turn::status(200))).await);
    let targets = try_join_all((0..TRIALS).map(|_| Target::open())).await?;
    let manager = free_address();
    let own = free_address();
    write(dir.path(), &manager.to_string(), &sink.address.to_string(), &targets)?;
    let at = |name: &str| dir.path().join(name).display().to_string();
    let manager = start(
        "prometheus-alertmanager",
        &[
            format!("--config.file={}", at("alertmanager.yml")),
            format!("--storage.path={}", at("alertmanager")),
            format!("--web.listen-address={manager}"),
            "--cluster.listen-address=".to_owned(),
        ],
    )?;
    let prometheus = start(
        "prometheus",
        &[
            format!("--config.file={}", at("prometheus.yml")),
            format!("--storage.tsdb.path={}", at("prometheus")),
            format!("--web.listen-address={own}"),
        ],
    )?;
    let Some(_both) = manager.zip(prometheus) else { return Ok(None) };
    tokio::time::sleep(3 * THEIRS).await;
    ensure!(targets.iter().all(|target| target.asked.load(Relaxed) > 0), "Prometheus does not scrape");
    Ok(Some(try_join_all(targets.iter().map(|target| target.lose(&sink))).await?))
}

/// Writes the peers' configuration, using their defaults or Debian's settings.
fn write(dir: &Path, manager: &str, sink: &str, targets: &[Target]) -> anyhow::Result<()> {
    let targets: Vec<&str> = targets.iter().map(|target| target.address.as_str()).collect();
    let prometheus = format!(
        "global: {{scrape_interval: 15s, evaluation_interval: 15s}}\nrule_files: [rules.yml]\n\
         alerting: {{alertmanagers: [{{static_configs: [{{targets: ['{manager}']}}]}}]}}\n\
         scrape_configs: [{{job_name: node, static_configs: [{{targets: {targets:?}}}]}}]\n"
    );
    let manager = format!(
        "route: {{receiver: hook, group_by: [instance]}}\n\
         receivers: [{{name: hook, webhook_configs: [{{url: 'http://{sink}/'}}]}}]\n"
    );
    let rules = "groups: [{name: node, rules: [{alert: InstanceDown, expr: up == 0, for: 1m}]}]\n";
    for (name, text) in
        [("prometheus.yml", prometheus.as_str()), ("alertmanager.yml", &manager), ("rules.yml", rules)]
    {
        std::fs::write(dir.join(name), text)?;
    }
    Ok(())
}
