//! Measures the time from killing or stopping an agent to the page, for Quorate and for Prometheus with Alertmanager,
//! each with its defaults.
//!
//! ```text
//!   agent  ─╳─► aggregator ──────────────────► web hook      one after another
//!   target ─╳─► Prometheus ─► Alertmanager ──► web hook      each at a moment of its own
//! ```
//!
//! A target is a listening port. Closing it looks like a killed process: the kernel refuses the connection.

use crate::report::{Figure, with_command};
use anyhow::{Context, ensure};
use futures_util::future::{join_all, try_join_all};
use quorate_common::model::time::BootTime;
use quorate_common::rng::{Rng, SystemRng};
use quorate_proto::v1::{Liveness, MemberRole};
use quorate_tests::Programs;
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::exporter::{Exporter, Reply};
use quorate_tests::process::Process;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::servers::{Server, is_installed};
use quorate_tests::sink::{Sink, Turn, always};
use quorate_tests::wait::WAIT_MAX;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

const TRIALS: usize = 20;
/// The goal for the time from a kill to the page.
pub const GOAL_MS: f64 = 3_000.0;
/// The default `rules.stop_grace`, and how much later than that the notification may come.
const STOP_GRACE: Duration = Duration::from_secs(180);
const STOP_LATE: Duration = Duration::from_secs(10);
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
    let kill = Figure::new("alert.kill_to_page_ms_max", longest(&own).context("nothing was measured")?, "ms");
    let kill = kill.goal(GOAL_MS).peer(PEER, theirs.as_deref().and_then(longest));
    ensure!(stop >= STOP_GRACE, "a stopped agent was reported after {stop:?}, within its grace period");
    let stop = Figure::new("alert.stop_to_page_s", stop.as_secs_f64(), "s");
    Ok(with_command("--part page", [kill, stop.goal((STOP_GRACE + STOP_LATE).as_secs_f64())]))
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
    let spans = kill_in_turn(&sink, &agents[..TRIALS]).await?;
    let name = names.get(TRIALS).context("no agent was stopped")?;
    Ok((spans, paged_at(&sink, name).await?.since(stopped)))
}

/// Kills each agent at a random point of its heartbeat interval, and returns the time to each page.
pub async fn kill_in_turn(sink: &Sink, agents: &[Process]) -> anyhow::Result<Vec<Duration>> {
    let mut spans = Vec::new();
    for agent in agents {
        tokio::time::sleep(SystemRng.jitter(Duration::ZERO, Duration::from_secs(1))).await;
        let begin = now();
        agent.kill();
        spans.push(paged_at(sink, &agent.name).await?.since(begin));
    }
    Ok(spans)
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

/// Closes a target at some point in the scrape interval and returns the time to the page.
async fn lose(target: Exporter, sink: &Sink) -> anyhow::Result<Duration> {
    tokio::time::sleep(SystemRng.jitter(Duration::ZERO, THEIRS)).await;
    let (begin, address) = (now(), target.address.to_string());
    drop(target);
    Ok(paged_at(sink, &address).await?.since(begin))
}

async fn theirs() -> anyhow::Result<Option<Vec<Duration>>> {
    if !is_installed("prometheus") || !is_installed("prometheus-alertmanager") {
        return Ok(None);
    }
    let (dir, sink) = (tempfile::tempdir()?, Sink::web(None, always(Turn::status(200))).await);
    let targets =
        join_all((0..TRIALS).map(|_| Exporter::start(|_, _| Reply::Body("there 1\n".into())))).await;
    let (_manager, prometheus) = start_peers(dir.path(), sink.address, &targets).await?;
    tokio::time::sleep(3 * THEIRS).await;
    let api = PrometheusApi { address: prometheus.address.to_string(), token: String::new() };
    ensure!(api.query("up == 1").await.len() == TRIALS, "Prometheus does not scrape");
    Ok(Some(try_join_all(targets.into_iter().map(|target| lose(target, &sink))).await?))
}

/// Starts Alertmanager and Prometheus with their defaults or Debian's settings.
async fn start_peers(dir: &Path, sink: SocketAddr, targets: &[Exporter]) -> anyhow::Result<(Server, Server)> {
    let config = format!(
        "route: {{receiver: hook, group_by: [instance]}}\n\
         receivers: [{{name: hook, webhook_configs: [{{url: 'http://{sink}/'}}]}}]\n"
    );
    let manager = Server::alertmanager(dir, &config).await;
    let targets: Vec<String> = targets.iter().map(|target| target.address.to_string()).collect();
    let config = format!(
        "global: {{scrape_interval: 15s, evaluation_interval: 15s}}\nrule_files: [rules.yml]\n\
         alerting: {{alertmanagers: [{{static_configs: [{{targets: ['{}']}}]}}]}}\n\
         scrape_configs: [{{job_name: node, static_configs: [{{targets: {targets:?}}}]}}]\n",
        manager.address
    );
    let rules = "groups: [{name: node, rules: [{alert: InstanceDown, expr: up == 0, for: 1m}]}]\n";
    std::fs::write(dir.join("rules.yml"), rules)?;
    Ok((manager, Server::prometheus(dir, &config, "").await))
}
