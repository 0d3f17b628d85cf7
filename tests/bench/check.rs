//! CPU time of 500 HTTP checks in the whole agent, compared with blackbox_exporter probing the same targets at the
//! same rate.
//!
//! The two run one after the other. The agent also samples its host and delivers every series to a real aggregator.
//! The exporter is asked over a few persistent connections and without compression, which is its cheapest case.

use crate::report::{Figure, with_command};
use anyhow::{Context, ensure};
use quorate_fetch::{Dialer, HttpClient, HttpOptions, Request, Trace};
use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::{Cluster, UNBOUND};
use quorate_tests::servers::{Server, is_installed};
use quorate_tests::{Programs, usage};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

const PEER: &str = "prometheus-blackbox-exporter";
const CHECKS: u32 = 500;
const INTERVAL: Duration = Duration::from_secs(5);
/// Longer than the first runs and one interval.
const SETTLE: Duration = Duration::from_secs(8);
const ROUNDS: u32 = 3;
/// Connections to the exporter.
const DRIVERS: u32 = 25;
const RESPONSE: &[u8] =
    b"HTTP/1.1 200 OK\r\nContent-Length: 15\r\nConnection: close\r\n\r\n{\"status\":\"ok\"}";
const MODULES: &str = "modules:\n  http:\n    prober: http\n    http:\n      preferred_ip_protocol: ip4\n";

/// The HTTP server that both check.
struct Target {
    address: SocketAddr,
    requests: Arc<AtomicU64>,
}

/// Runs the benchmark.
pub async fn measure(programs: Programs) -> anyhow::Result<Vec<Figure>> {
    let target = Target::start().await?;
    let ours = agent(programs, &target).await.context("the agent")?;
    let theirs = exporter(&target).await.context(PEER)?;
    let peer = "blackbox_exporter";
    let cost = Figure::new("check.cpu_us_per_run", ours, "µs/run").peer(peer, theirs);
    let ratio = Figure::new("check.cpu_ratio_blackbox", ours / theirs, "ratio").goal(1.0 / 3.0);
    Ok(with_command("--part check", [cost, Figure { peer: Some(peer), ..ratio }]))
}

async fn agent(programs: Programs, target: &Target) -> anyhow::Result<f64> {
    let cluster = Cluster::start(programs).await;
    cluster.enrol("bench", MemberRole::Voter, "").await;
    let services = (0..CHECKS).map(|number| (format!("service-{number}"), target.url(number).into()));
    let endpoints = serde_json::Value::Object(services.collect()).to_string();
    let interval = INTERVAL.as_secs().to_string();
    let variables = [("SERVICE_ENDPOINTS", endpoints.as_str()), ("HEALTH_CHECK_INTERVAL", &interval)];
    let agent = cluster.start_agent_with("bench", &[&variables[..], &UNBOUND].concat());
    let cost = target.cost(agent.pid).await?;
    let query = format!(
        "sum(count_over_time(probe_success[{}s]) >= bool 2 and probe_success == 1)",
        interval_s(ROUNDS)
    );
    let stored = cluster.run_client(&["query", "promql", &query, "-o", "json"]).await.stdout;
    let stored = serde_json::from_str::<serde_json::Value>(&stored)?["series"][0]["value"].as_f64();
    ensure!(stored == Some(f64::from(CHECKS)), "the aggregator has passing results of {stored:?} checks");
    agent.release().await;
    Ok(cost)
}

async fn exporter(target: &Target) -> anyhow::Result<f64> {
    let dir = tempfile::tempdir()?;
    let config = dir.path().join("blackbox.yml");
    std::fs::write(&config, MODULES)?;
    let command =
        |port| format!("{PEER} --config.file={} --web.listen-address=127.0.0.1:{port}", config.display());
    ensure!(is_installed(PEER), "it is not installed");
    let Server { address, process: exporter } = Server::start(dir.path(), "exporter", command).await;
    let mut drivers = JoinSet::new();
    for driver in 0..DRIVERS {
        let url = |number| format!("http://{address}/probe?module=http&target={}", target.url(number));
        drivers.spawn(drive((driver..CHECKS).step_by(DRIVERS as usize).map(url).collect()));
    }
    tokio::select! {
        cost = target.cost(exporter.pid) => cost,
        Some(ended) = drivers.join_next() => ended?.map(|never| match never {}),
    }
}

/// Asks for each probe once per interval, until one fails.
async fn drive(urls: Vec<String>) -> anyhow::Result<std::convert::Infallible> {
    let mut client =
        HttpClient::new(Dialer::default(), HttpOptions { keep_alive: true, ..HttpOptions::default() });
    let mut due = tokio::time::interval(INTERVAL / u32::try_from(urls.len())?);
    loop {
        for url in &urls {
            due.tick().await;
            let body = client.send(&Request::get(url.parse()?), &mut Trace::default()).await?.bytes().await?;
            ensure!(String::from_utf8(body)?.contains("\nprobe_success 1\n"), "a probe failed");
        }
    }
}

fn interval_s(rounds: u32) -> u64 {
    (INTERVAL * rounds).as_secs()
}

impl Target {
    async fn start() -> anyhow::Result<Target> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let target = Target { address: listener.local_addr()?, requests: Arc::default() };
        let requests = target.requests.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(answer(stream, requests.clone()));
            }
        });
        Ok(target)
    }

    fn url(&self, number: u32) -> String {
        format!("http://{}/health/{number}", self.address)
    }

    /// Microseconds of a process's CPU time per request that arrives here. Fails if the rate is not the planned one.
    async fn cost(&self, pid: u32) -> anyhow::Result<f64> {
        tokio::time::sleep(SETTLE).await;
        let (cpu, requests) = (usage::cpu(pid)?, self.requests.load(Ordering::Relaxed));
        tokio::time::sleep(INTERVAL * ROUNDS).await;
        let (cpu, runs) = (usage::cpu(pid)? - cpu, self.requests.load(Ordering::Relaxed) - requests);
        let planned = u64::from(CHECKS * ROUNDS);
        ensure!(runs.abs_diff(planned) <= planned / 20, "{runs} runs instead of {planned}");
        println!("check: {runs} runs in {cpu:?} of CPU time, {:.1} MiB PSS", usage::pss_mib(pid)?);
        Ok(cpu.as_secs_f64() * 1e6 / runs as f64)
    }
}

async fn answer(mut stream: TcpStream, requests: Arc<AtomicU64>) -> anyhow::Result<()> {
    let mut head = Vec::with_capacity(512);
    while !head.ends_with(b"\r\n\r\n") {
        ensure!(stream.read_buf(&mut head).await? > 0, "the request is incomplete");
    }
    stream.write_all(RESPONSE).await?;
    requests.fetch_add(1, Ordering::Relaxed);
    Ok(())
}
