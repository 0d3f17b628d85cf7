//! Kills real agents while heavy log queries keep every core busy. Measures the time to each page, and checks that
//! the other agents stay up.

use super::host::Product;
use super::queries::{Kind, QUERIES, Query};
use super::workload::Workload;
use crate::page::{GOAL_MS, kill_in_turn};
use crate::report::Figure;
use anyhow::{Context, ensure};
use futures_util::future::{join_all, try_join_all};
use quorate_proto::v1::{Liveness, MemberRole};
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::process::Process;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::sink::{Sink, Turn, always};
use quorate_tests::wait::WAIT_MAX;
use quorate_tests::{Programs, http, usage};
use rustix::process::Signal;
use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

const VICTIMS: [&str; 5] = ["victim-1", "victim-2", "victim-3", "victim-4", "victim-5"];
const SURVIVORS: [&str; 3] = ["survivor-1", "survivor-2", "survivor-3"];
/// Matches a regular expression against every line, so that no index or column can answer it.
const SCAN: &str = r#"sum by (word) (count_over_time({app=~".+"} | regexp `(?P<word>[a-z]+)\W*$` [1m]))"#;
const PATIENCE: Duration = Duration::from_secs(300);
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// Measures an aggregator with a copy of the log directory `logs`.
pub async fn measure(programs: &Programs, logs: &Path, workload: &Workload) -> anyhow::Result<Vec<Figure>> {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let cluster = start(programs, &sink, logs).await?;
    let names = [&VICTIMS[..], &SURVIVORS].concat();
    join_all(names.iter().map(|name| cluster.enrol(name, MemberRole::Observer, ""))).await;
    let agents: Vec<Process> = names.iter().map(|name| cluster.start_agent(name)).collect();
    cluster.until_all("are up", &names, Liveness::Up, WAIT_MAX).await;

    let api = PrometheusApi::of(&cluster).await;
    let metrics = || QUERIES.iter().filter(|query| !matches!(query.kind, Kind::Search(_)));
    let scan = Query { logql: SCAN, ..*metrics().next().context("no metric query")? };
    let paths = metrics().chain([&scan, &scan]).map(|query| query.path(Product::Quorate, workload));
    let (begin, cpu) = (now(), usage::cpu(cluster.aggregator.pid)?);
    let completed = Cell::new(0);
    let spans = tokio::select! {
        spans = kill_in_turn(&sink, &agents[..VICTIMS.len()]) => spans?,
        failed = try_join_all(paths.map(|path| repeat(&api, path, &completed))) => return failed.map(|_| Vec::new()),
    };
    let cores = (usage::cpu(cluster.aggregator.pid)? - cpu).div_duration_f64(now().since(begin));
    println!("kill to page, while {} queries used {cores:.1} cores: {spans:.2?}", completed.get());
    ensure!(completed.get() > 0, "no log query completed while the agents were killed");

    let record = cluster.recorder.record();
    ensure!(record.ended.is_none() && record.missed == 0, "the record of liveness changes is incomplete");
    let is_affected = |name: &&&str| {
        let has_changed = record.changes.iter().any(|change| {
            change.node == **name && change.at > begin && change.liveness != Some(Liveness::Up)
        });
        has_changed || sink.received().iter().any(|page| page.body.contains(**name))
    };
    let affected = SURVIVORS.iter().filter(is_affected).count();
    Ok(vec![
        Figure::ms("logs.busy_kill_to_page_ms_max", spans.into_iter().max().context("no trials")?)
            .goal(GOAL_MS),
        Figure::new("logs.busy_false_suspects", affected as f64, "nodes").goal(0.0),
    ])
}

async fn start(programs: &Programs, sink: &Sink, logs: &Path) -> anyhow::Result<Cluster> {
    let mut cluster = Cluster::configured(programs.clone(), &[], Some(&sink.receiver())).await;
    cluster.aggregator.signal(Signal::TERM);
    cluster.aggregator.ended().await;
    let copy = cluster.dir().join("aggregator/logs");
    std::fs::remove_dir_all(&copy)?;
    let copied = tokio::process::Command::new("cp").arg("-a").args([logs, &copy]).status().await?;
    ensure!(copied.success(), "failed to copy `{}`", logs.display());
    Ok(cluster.revive_aggregator().await)
}

/// Repeats a query until it fails, and counts its results. A full queue is no failure.
async fn repeat(api: &PrometheusApi, path: String, completed: &Cell<u32>) -> anyhow::Result<()> {
    let PrometheusApi { address, token } = api;
    let (base, _) = path.rsplit_once("&step=").context("the query has no step")?;
    loop {
        // A new step avoids the result cache.
        let path = format!("{base}&step={}ms", 60_000 + completed.get());
        let head = format!("GET {path} HTTP/1.0\r\nHost: {address}\r\nAuthorization: Bearer {token}");
        let response = http::ask_within(PATIENCE, address, &head, "").await;
        if response.status == 429 {
            tokio::time::sleep(RETRY_AFTER).await;
            continue;
        }
        let has_points = response.status == 200 && response.body.contains("\"values\"");
        ensure!(has_points, "{path} returned {}: {}", response.status, response.body);
        completed.set(completed.get() + 1);
    }
}
