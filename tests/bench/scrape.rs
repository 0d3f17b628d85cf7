//! The CPU time and memory of scraping, compared with vmagent, and the cost of an agent with a few checks and targets.
//!
//! All three processes run in the same window. The agents' figures include host metrics, the spool and the session.

use crate::report::{Figure, with_command};
use anyhow::ensure;
use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::exporter::{Exporter, Reply};
use quorate_tests::process::Process;
use quorate_tests::scraping::{PrometheusApi, free_address, start_agent, until_listening};
use quorate_tests::{Programs, usage, victoria};
use std::ffi::OsStr;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

const PEER_SETUP: &str =
    "on the same 40 targets of 1,000 series every 5 s, uncompressed, writing to VictoriaMetrics";
const TARGETS: usize = 40;
const SERIES: usize = 1_000;
const INTERVAL_S: u64 = 5;
const WARM_UP: Duration = Duration::from_secs(15);
const WINDOW_S: u64 = 60;

/// Settings of `--part scrape`.
#[derive(Debug, clap::Args)]
#[group(id = "scrape")]
pub struct Flags {
    /// The vmagent program. By default, Debian's.
    #[arg(long, env = "VMAGENT")]
    vmagent: Option<PathBuf>,
}

pub async fn measure(programs: &Programs, flags: &Flags) -> anyhow::Result<Vec<Figure>> {
    let start = now();
    let exporter = Exporter::start(move |path, _| match path {
        "/health" => Reply::Body("ok".into()),
        _ => Reply::Body(body(now().since(start).as_secs())),
    })
    .await;
    let cluster = Cluster::start(programs.clone()).await;
    let dir = cluster.dir();
    std::fs::write(dir.join("many.yml"), jobs(&exporter, TARGETS, INTERVAL_S))?;
    std::fs::write(dir.join("few.yml"), jobs(&exporter, 3, 15))?;
    let check = |n| {
        format!(
            "[[check]]\nname = 'c{n}'\nurl = 'http://{}/health?{n}'\ninterval = '10s'\n",
            exporter.address
        )
    };
    let typical = format!("[scrape]\nconfig_file = 'few.yml'\n{}", (0..20).map(check).collect::<String>());
    cluster.enrol("many", MemberRole::Observer, "").await;
    cluster.enrol("few", MemberRole::Observer, "").await;
    let many = start_agent(&cluster, &programs.agent, "many", "[scrape]\nconfig_file = 'many.yml'\n");
    let few = start_agent(&cluster, &programs.agent, "few", &typical);
    let program = flags.vmagent.as_deref();
    let about: &'static str = format!("vmagent {} {PEER_SETUP}", victoria::version_of(program)).leak();
    let (vmagent, _store, theirs) = start_peer(dir, program.unwrap_or(Path::new("vmagent"))).await;
    let ours = PrometheusApi::of(&cluster).await;
    tokio::time::sleep(WARM_UP).await;

    let cpu = || anyhow::Ok([usage::cpu(many.pid)?, usage::cpu(vmagent.pid)?, usage::cpu(few.pid)?]);
    let (begin, before) = (now(), cpu()?);
    tokio::time::sleep(Duration::from_secs(WINDOW_S)).await;
    let (after, seconds) = (cpu()?, now().since(begin).as_secs_f64());
    let [own, peer, typical] = [0, 1, 2].map(|at| (after[at] - before[at]).as_secs_f64() * 1e3 / seconds);
    let typical_mib = usage::resident_mib(few.pid)?;

    verify(&ours, "node='many'", WINDOW_S).await?;
    verify(&theirs, "job='app'", WINDOW_S).await?;
    ours.until("sum(probe_success{node='few'}) + sum(up{node='few',job='app'})", &[23.0]).await;
    // It would halve the other agent's share of the executable.
    few.stop().await;
    let figures = [
        Figure::new("scrape.cpu_ratio_vmagent", own / peer, "ratio").goal(0.5),
        Figure::new("scrape.cpu_ms_per_s", own, "ms/s").peer(about, peer),
        Figure::new("agent.services_cpu_percent", typical / 10.0, "% of a core").goal(1.0),
        Figure::new("agent.services_rss_mib", typical_mib, "MiB").goal(25.0),
    ];
    let memory = memory(cluster, ours, &many, &vmagent, about).await?;
    Ok(with_command("--part scrape", figures.into_iter().chain(memory)))
}

/// The memory of both agents, and that of Quorate's after it has registered all series again.
async fn memory(
    cluster: Cluster,
    mut api: PrometheusApi,
    agent: &Process,
    vmagent: &Process,
    about: &'static str,
) -> anyhow::Result<[Figure; 4]> {
    let (own, peer) = (usage::pss_mib(agent.pid)?, usage::pss_mib(vmagent.pid)?);
    let cluster = cluster.restart_aggregator().await;
    api.address.clone_from(&cluster.ports.http);
    tokio::time::sleep(WARM_UP).await;
    verify(&api, "node='many'", WARM_UP.as_secs()).await?;
    let reconnected = usage::pss_mib(agent.pid)?;
    let peaks = (usage::peak_mib(agent.pid)?, usage::peak_mib(vmagent.pid)?);
    Ok([
        Figure::new("scrape.memory_ratio_vmagent", own.max(reconnected) / peer, "ratio").goal(1.0),
        Figure::new("scrape.pss_mib", own, "MiB").peer(about, peer),
        Figure::new("scrape.reconnected_pss_mib", reconnected, "MiB"),
        Figure::new("scrape.peak_rss_mib", peaks.0, "MiB").peer(about, peaks.1),
    ])
}

/// Checks that every series has the samples of the window, apart from those still on their way.
async fn verify(api: &PrometheusApi, matcher: &str, window_s: u64) -> anyhow::Result<()> {
    let (least, mut complete) = (window_s / INTERVAL_S - 2, 0.0);
    for name in ["app_seconds_bucket", "app_seconds_sum", "app_seconds_count", "app_pool_bytes"] {
        let query = format!("count(count_over_time({name}{{{matcher}}}[{window_s}s]) >= {least})");
        complete += api.query(&query).await.first().map_or(0.0, |(_, count)| *count);
    }
    ensure!(complete == (TARGETS * SERIES) as f64, "only {complete} series of {matcher} have their samples");
    Ok(())
}

/// vmagent, the store that it writes to, and that store's API.
async fn start_peer(dir: &Path, vmagent: &Path) -> (Process, Process, PrometheusApi) {
    let start = |name: &str, program: &Path, flags: String| {
        Process::start(dir, name, program, &flags.split(' ').map(OsStr::new).collect::<Vec<_>>())
    };
    let (address, dir) = (free_address(), dir.display());
    let store = start(
        "victoria-metrics",
        &victoria::program(),
        format!("-httpListenAddr={address} -storageDataPath={dir}/vm -search.latencyOffset=1s"),
    );
    until_listening(address).await;
    let write =
        format!("-remoteWrite.url=http://{address}/api/v1/write -remoteWrite.tmpDataPath={dir}/queue");
    let vmagent = start(
        "vmagent",
        vmagent,
        format!("-httpListenAddr=127.0.0.1:0 -promscrape.config={dir}/many.yml {write}"),
    );
    (vmagent, store, PrometheusApi { address: address.to_string(), token: "-".into() })
}

fn jobs(exporter: &Exporter, targets: usize, interval_s: u64) -> String {
    let group =
        |n| format!("  - {{targets: ['{}'], labels: {{instance: 'app-{n}:8080'}}}}\n", exporter.address);
    let groups: String = (0..targets).map(group).collect();
    format!("scrape_configs:\n- job_name: app\n  scrape_interval: {interval_s}s\n  static_configs:\n{groups}")
}

/// A web application after `seconds`: 60 latency histograms, of which two thirds get requests, and 160 gauges.
fn body(seconds: u64) -> String {
    let mut text = "# HELP app_seconds Request latency.\n# TYPE app_seconds histogram\n".to_owned();
    for route in 0..60 {
        let labels = format!(
            "handler=\"/api/v1/route{}\",method=\"GET\",status=\"{}\"",
            route / 3,
            200 + route % 3 * 150
        );
        let count = 1_000 * route + seconds * (route % 3) * (route + 7);
        let bounds = ["0.005", "0.01", "0.025", "0.05", "0.1", "0.25", "0.5", "1", "2.5", "5", "10", "+Inf"];
        for (bound, share) in bounds.into_iter().zip(1..) {
            writeln!(text, "app_seconds_bucket{{{labels},le=\"{bound}\"}} {}", count * share / 12).ok();
        }
        writeln!(
            text,
            "app_seconds_sum{{{labels}}} {}\napp_seconds_count{{{labels}}} {count}",
            count as f64 * 0.0371
        )
        .ok();
    }
    text.push_str("# HELP app_pool_bytes Memory in use.\n# TYPE app_pool_bytes gauge\n");
    for pool in 0..160 {
        writeln!(
            text,
            "app_pool_bytes{{pool=\"pool-{pool}\"}} {:e}",
            1e6 + (seconds * pool * 7_919 % 100_003) as f64
        )
        .ok();
    }
    text
}
