//! What a small installation writes to disk: three agents at default settings, and one log of 20 lines a second.
//!
//! The figures are the kernel's `write_bytes` over five minutes, which hold one seal. It counts each page that a process
//! makes dirty, and so once more after every sync. It leaves out the filesystem's journal. The time is too short for
//! compaction, rollups and log blocks.

use crate::report::{Figure, with_command};
use anyhow::ensure;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::rng::{Rng, SeededRng};
use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::scraping::{PrometheusApi, start_agent};
use quorate_tests::wait::eventually;
use quorate_tests::{Programs, http, usage};
use std::fs::File;
use std::io::Write;
use std::time::Duration;

const LINE_INTERVAL: Duration = Duration::from_millis(50);
/// The start writes all series' names, and the databases' reserves.
const WARM_UP_LINES: u64 = 20 * 60;
const MEASURED_LINES: u64 = 20 * 300;

/// Runs the cluster for six minutes.
pub async fn measure(programs: &Programs) -> anyhow::Result<Vec<Figure>> {
    let (cluster, _others) = Cluster::with_voters(programs.clone(), &["n2", "n3"]).await;
    let path = cluster.dir().join("app.log");
    let mut log = File::create(&path)?;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let config = format!("[[logs.file]]\nname = 'app'\npaths = ['{}']\n", path.display());
    let agent = start_agent(&cluster, &programs.agent, "n1", &config);

    let mut rng = SeededRng::new(1);
    write_lines(&mut log, WARM_UP_LINES, &mut rng).await?;

    let begin = now();
    let aggregator_before = usage::written_bytes(cluster.aggregator.pid)?;
    let agent_before = usage::written_bytes(agent.pid)?;
    let log_before = log.metadata()?.len();
    write_lines(&mut log, MEASURED_LINES, &mut rng).await?;

    let days = now().since(begin).as_secs_f64() / 86_400.0;
    let aggregator_bytes = usage::written_bytes(cluster.aggregator.pid)? - aggregator_before;
    let agent_bytes = usage::written_bytes(agent.pid)? - agent_before;
    let log_bytes = log.metadata()?.len() - log_before;
    ensure!(agent_bytes > 0, "the kernel counts no writes in `{}`: set TMPDIR to a disk", path.display());
    until_stored(&cluster, WARM_UP_LINES + MEASURED_LINES).await;

    let figure = |name, bytes: u64| Figure::new(name, bytes as f64 / 1e9 / days, "GB/day");
    let figures = [
        figure("flash.aggregator_gb_per_day", aggregator_bytes).goal(1.5),
        figure("flash.agent_gb_per_day", agent_bytes).goal(1.0),
        figure("flash.log_gb_per_day", log_bytes),
    ];
    Ok(with_command("--part flash", figures))
}

/// Appends the lines of an access log, evenly spaced.
async fn write_lines(log: &mut File, count: u64, rng: &mut SeededRng) -> std::io::Result<()> {
    let mut ticks = tokio::time::interval(LINE_INTERVAL);
    for _ in 0..count {
        ticks.tick().await;
        let time = SystemClock.now().wall;
        let item = rng.below(10_000);
        let took_ms = rng.below(100);
        let id = rng.u64();
        let line = format!(
            "{time} level=info method=GET path=/api/items/{item} status=200 took={took_ms}ms id={id:016x}\n"
        );
        log.write_all(line.as_bytes())?;
    }
    Ok(())
}

/// Waits until a query counts each line once.
async fn until_stored(cluster: &Cluster, lines: u64) {
    let api = PrometheusApi::of(cluster).await;
    let query = http::escape(r#"sum(count_over_time({node="n1"} |= "/api/items/" [1h]))"#);
    let path = format!("/loki/api/v1/query?query={query}");
    eventually(&format!("{lines} stored lines"), async || {
        let answer = http::get(&api.address, &path, &api.token).await;
        let is_complete = answer.json()["data"]["result"][0]["value"][1] == lines.to_string().as_str();
        if is_complete { Ok(()) } else { Err(answer.body) }
    })
    .await;
}
