//! Measures the dashboards against a fleet of virtual agents: the web dashboard in Chromium, through
//! `aggregator/web/tools/bench.ts`, and `quorate top` in tmux, beside btop.

use crate::full::connect;
use crate::report::{Figure, with_command};
use anyhow::{Context, ensure};
use quorate_proto::v1;
use quorate_tests::measure::server::Server;
use quorate_tests::servers::is_installed;
use quorate_tests::swarm::mix::Mix;
use quorate_tests::swarm::{Callers, Plan, Profile, Swarm, enrol};
use quorate_tests::usage;
use serde::Deserialize;
use std::path::Path;
use std::time::Duration;
use tokio::process::Command;
use tokio::time::sleep;

const WEB_NODES: usize = 1_000;
const TOP_NODES: usize = 100;
const SERIES: usize = 100;
/// Rates need this much history.
const WARM_UP: Duration = Duration::from_secs(60);
/// How long each view of `quorate top` is measured.
const WINDOW: Duration = Duration::from_secs(30);
const PROJECT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../aggregator/web");

/// What the browser measured.
#[derive(Deserialize)]
struct Overview {
    kib_gzip: f64,
    overview_ms: f64,
}

/// Measures the size of the first page, and how soon the overview is usable.
pub async fn web(aggregator: &Path, core: Option<usize>) -> anyhow::Result<Vec<Figure>> {
    let (server, swarm) = fleet(aggregator, core, WEB_NODES).await?;
    let result = tempfile::NamedTempFile::new()?;
    let mut browser = Command::new("npx");
    browser.args(["playwright", "test", "--project", "bench"]).current_dir(PROJECT);
    browser.env("QUORATE_URL", format!("http://{}/", server.http));
    browser.env("QUORATE_TOKEN", server.token("bench").await?).env("NODES", WEB_NODES.to_string());
    let status = browser.env("RESULT", result.path()).status().await.context("failed to run npx")?;
    ensure!(status.success(), "the browser failed; `make web` must run before the aggregator is built");
    swarm.stop().await;
    let Overview { kib_gzip, overview_ms } = serde_json::from_slice(&std::fs::read(result.path())?)?;
    let figures = [
        Figure::new("web.bundle_kib_gzip", kib_gzip, "KiB").goal(150.0),
        Figure::new("web.overview_1000_nodes_ms", overview_ms, "ms").goal(1000.0),
    ];
    Ok(with_command("--part web", figures))
}

/// Measures `quorate top` in the costlier of its two views that show every node.
pub async fn top(aggregator: &Path, core: Option<usize>) -> anyhow::Result<Vec<Figure>> {
    let (server, swarm) = fleet(aggregator, core, TOP_NODES).await?;
    let (client, config) = (aggregator.with_file_name("quorate"), server.client_config());
    let (client, config) = (client.to_string_lossy(), config.to_string_lossy());
    let (mut percent, mut mib) = (0.0_f64, 0.0_f64);
    for view in ["dashboard", "cluster"] {
        let command = [&*client, "--config", &config, "--address", &server.grpc, "top", "--view", view];
        let used = in_terminal(&command, &format!("({TOP_NODES} nodes)")).await?;
        println!("top, {view}: {:.2} % CPU, {:.1} MiB", used.0, used.1);
        (percent, mib) = (percent.max(used.0), mib.max(used.1));
    }
    let mut btop = None;
    if is_installed("btop") {
        btop = Some(in_terminal(&["btop", "--utf-force"], "proc").await.context("failed to run btop")?);
    }
    swarm.stop().await;
    let peer = "btop with its defaults, which shows one host every 2 s";
    let cpu = Figure::new("top.cpu_percent", percent, "%").goal(1.0).peer(peer, btop.map(|used| used.0));
    let memory = Figure::new("top.rss_mib", mib, "MiB").goal(25.0).peer(peer, btop.map(|used| used.1));
    Ok(with_command("--part top", [cpu, memory]))
}

async fn fleet(aggregator: &Path, core: Option<usize>, nodes: usize) -> anyhow::Result<(Server, Swarm)> {
    let server = Server::start(aggregator, core).await?;
    let role = v1::MemberRole::Observer.into();
    let declaration = |at| v1::NodeDeclaration { name: format!("node-{at}"), role, ..Default::default() };
    let identities = enrol(server.admin(), (0..nodes).map(declaration).collect()).await?;
    let (address, profile) = (server.grpc.clone(), Profile::new(1, Mix::Host, SERIES));
    let plan = Plan { address, profile, callers: Callers::Apart, ramp: Duration::from_secs(5) };
    let swarm = connect(&plan, identities).await?;
    sleep(WARM_UP).await;
    Ok((server, swarm))
}

/// Runs a program at 120×40, and returns its CPU usage in percent and its resident memory in MiB.
async fn in_terminal(command: &[&str], expected: &str) -> anyhow::Result<(f64, f64)> {
    let dir = tempfile::tempdir()?;
    let tmux = async |arguments: &[&str]| {
        let mut tmux = Command::new("tmux");
        tmux.args(["-u", "-f", "/dev/null", "-S"]).arg(dir.path().join("socket")).args(arguments);
        let output = tmux.env("XDG_CONFIG_HOME", dir.path()).output().await.context("failed to run tmux")?;
        ensure!(output.status.success(), "tmux: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    };
    let start = ["new-session", "-d", "-P", "-F", "#{pane_pid}", "-x", "120", "-y", "40"];
    let pid = tmux(&[&start, command].concat()).await?.trim().parse()?;
    let measured = async {
        sleep(Duration::from_secs(5)).await;
        let before = usage::cpu(pid)?;
        sleep(WINDOW).await;
        let percent = 100.0 * (usage::cpu(pid)? - before).as_secs_f64() / WINDOW.as_secs_f64();
        let screen = tmux(&["capture-pane", "-p"]).await?;
        ensure!(screen.contains(expected) && !screen.contains("Unreachable"), "wrong screen:\n{screen}");
        Ok((percent, usage::resident_mib(pid)?))
    };
    let measured = measured.await;
    tmux(&["kill-server"]).await?;
    measured
}
