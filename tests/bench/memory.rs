//! Measures the aggregator's memory with three real agents: for hours with process churn, and in storms of new series.
//!
//! A scraped storm meets the agent's churn limit. One in a text file passes the agent, as any storm does on an older
//! agent, and meets the aggregator's limit.

use crate::page::GOAL_MS;
use crate::report::{Figure, with_command};
use anyhow::{Context, ensure};
use quorate_proto::v1::{Liveness, MemberRole};
use quorate_tests::Programs;
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::exporter::{Exporter, Reply};
use quorate_tests::process::Process;
use quorate_tests::scraping::{PrometheusApi, start_agent};
use quorate_tests::sink::{Sink, Turn, always};
use quorate_tests::usage::{peak_mib, resident_mib};
use quorate_tests::wait::WAIT_MAX;
use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

const NODES: [&str; 3] = ["source", "bystander", "victim"];
/// By default, short-lived processes get no series.
const EAGER: &str = "[sample.process]\nenter_life_ms = 1000\nenter_top_ms = 1000\nleave_ms = 5000\n";
const PROCESSES: usize = 20;
const STORM_SERIES: usize = 20_000;
const STORM_EVERY: Duration = Duration::from_secs(5);

/// Settings of `--part memory`.
#[derive(Clone, Debug, clap::Args)]
#[group(id = "memory")]
pub struct Flags {
    /// Minutes of process churn in `--part memory`; 0 skips it.
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u64).range(0..=10_080))]
    memory_minutes: u64,
    /// Minutes of each storm in `--part memory`, before the restart; 0 skips them.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(0..=1_440))]
    memory_storm_minutes: u64,
}

/// Runs the process churn, and then both storms.
pub async fn measure(flags: &Flags, programs: &Programs) -> anyhow::Result<Vec<Figure>> {
    let Flags { memory_minutes, memory_storm_minutes } = *flags;
    ensure!(!(1..4).contains(&memory_minutes), "--memory-minutes is {memory_minutes}: use 0, or at least 4");
    ensure!(
        !(1..3).contains(&memory_storm_minutes),
        "--memory-storm-minutes is {memory_storm_minutes}: use 0, or at least 3"
    );
    ensure!(memory_minutes + memory_storm_minutes > 0, "both loads of --part memory are skipped");
    let mut figures =
        if memory_minutes > 0 { process_churn(programs, memory_minutes).await? } else { Vec::new() };
    for (is_scraped, peak_name, page_name) in [
        (true, "memory.storm_peak_mib", "memory.storm_page_ms"),
        (false, "memory.textfile_storm_peak_mib", "memory.textfile_storm_page_ms"),
    ] {
        if memory_storm_minutes == 0 {
            break;
        }
        let (peak, page) = storm(programs, is_scraped, memory_storm_minutes).await?;
        println!("{peak_name}: {peak:.1}, paged in {page:?}");
        figures.extend([
            Figure::new(peak_name, peak, "MiB").goal(512.0),
            Figure::ms(page_name, page).goal(GOAL_MS),
        ]);
    }
    let arguments = format!(
        "--part memory --memory-minutes {memory_minutes} --memory-storm-minutes {memory_storm_minutes}"
    );
    Ok(with_command(&arguments, figures))
}

async fn start_agents(cluster: &Cluster, programs: &Programs, configs: [&str; 3]) -> Vec<Process> {
    let mut agents = Vec::new();
    for (name, config) in NODES.into_iter().zip(configs) {
        cluster.enrol(name, MemberRole::Observer, "").await;
        agents.push(start_agent(cluster, &programs.agent, name, config));
    }
    cluster.until_all("are up", &NODES, Liveness::Up, WAIT_MAX).await;
    agents
}

/// Starts a program with a new name every second.
async fn process_churn(programs: &Programs, minutes: u64) -> anyhow::Result<Vec<Figure>> {
    let cluster = Cluster::start(programs.clone()).await;
    let _agents = start_agents(&cluster, programs, [EAGER; 3]).await;
    let (pid, start, mut ticks) =
        (cluster.aggregator.pid, now(), tokio::time::interval(Duration::from_secs(1)));
    let (mut children, mut peaks) = (VecDeque::new(), [(0.0_f64, 0_u64); 2]);
    for second in 0..minutes * 60 {
        ticks.tick().await;
        let link = cluster.dir().join(format!("job{second}x"));
        std::os::unix::fs::symlink("/bin/sleep", &link)?;
        children.push_front(tokio::process::Command::new(&link).arg("60").kill_on_drop(true).spawn()?);
        children.truncate(PROCESSES);
        let (mib, peak) = (resident_mib(pid)?, &mut peaks[usize::from(second >= minutes * 30)]);
        if mib > peak.0 {
            *peak = (mib, second);
        }
        if second.is_multiple_of(60) {
            println!("memory: {mib:.1} MiB after {second} s");
        }
    }
    println!("memory: peak of each half in MiB, and its second: {peaks:.1?}");
    let descriptors = std::fs::read_dir(format!("/proc/{pid}/fd"))?.count();
    let growth = (peaks[1].0 / peaks[0].0 - 1.0) * 100.0;
    let peak = peak_mib(pid)?;
    cluster.recorder.record().assert_never(Liveness::Down, &NODES, start);
    let ended = PrometheusApi::of(&cluster).await.query("sum(quorate_ended_series)").await;
    let ended = ended.first().map_or(0.0, |(_, count)| *count);
    ensure!(ended > 1_000.0, "only {ended} series ended");
    Ok(vec![
        Figure::new("memory.peak_mib", peak, "MiB").goal(120.0),
        // A shorter run compares two parts of the warm-up.
        Figure::new("memory.second_hour_percent", growth, "%").goal((minutes >= 120).then_some(5.0)),
        Figure::new("memory.ended_series", ended, "series"),
        Figure::new("memory.descriptors", descriptors as f64, "files"),
    ])
}

/// Returns the peak in MiB across a restart, and the time to the page for an agent that is killed midway.
async fn storm(programs: &Programs, is_scraped: bool, minutes: u64) -> anyhow::Result<(f64, Duration)> {
    let (sink, dir) = (Sink::web(None, always(Turn::status(200))).await, tempfile::tempdir()?);
    let exporter = Exporter::start(|_, _| Reply::Body(new_series())).await;
    let config = format!(
        "memory_max = '512MiB'\n[notify.egress]\nallow = ['127.0.0.0/8']\n\
         [notify.receiver.team.webhook]\nurl = 'http://{}/'\n",
        sink.address
    );
    let cluster = Cluster::configured(programs.clone(), &[], Some(&config)).await;
    let (source, alert) = if is_scraped {
        let (file, target) = (cluster.dir().join("prometheus.yml"), exporter.address);
        let job =
            format!("job_name: storm, scrape_interval: 5s, static_configs: [{{targets: ['{target}']}}]");
        std::fs::write(&file, format!("scrape_configs: [{{{job}}}]\n"))?;
        (
            format!("[scrape]\nconfig_file = {file:?}\n"),
            Some(format!("alertname='TargetDown',instance='{target}'")),
        )
    } else {
        let source = format!("[textfile]\ninterval = '5s'\ndirectory = {:?}\n", dir.path());
        (source, None)
    };
    let agents = start_agents(&cluster, programs, [source.as_str(), "", ""]).await;
    let start = now();
    rewrite_for(dir.path(), minutes * 30).await?;
    let killed = now();
    agents[2].kill();
    rewrite_for(dir.path(), minutes * 30).await?;
    let paged = sink
        .received()
        .iter()
        .find(|page| page.body.contains("NodeDown") && page.body.contains(NODES[2]))
        .map(|page| page.at.boot)
        .context("the killed agent was not reported")?;
    ensure!(paged >= killed, "a running agent was reported as down");
    let api = PrometheusApi::of(&cluster).await;
    for alert in alert.as_deref().into_iter().chain(["alertname='SeriesChurnLimited',node='source'"]) {
        let query = format!("ALERTS{{alertstate='firing',{alert}}}");
        ensure!(!api.query(&query).await.is_empty(), "no alert matches {query}");
    }
    cluster.recorder.record().assert_never(Liveness::Down, &NODES[..2], start);
    let peak = peak_mib(cluster.aggregator.pid)?;
    let cluster = cluster.restart_aggregator().await;
    rewrite_for(dir.path(), 60).await?;
    cluster.recorder.record().assert_never(Liveness::Down, &NODES[..2], start);
    Ok((peak.max(peak_mib(cluster.aggregator.pid)?), paged.since(killed)))
}

/// Keeps replacing the series of a text file.
async fn rewrite_for(dir: &Path, seconds: u64) -> anyhow::Result<()> {
    for _ in 0..seconds / STORM_EVERY.as_secs() {
        std::fs::write(dir.join("next"), new_series())?;
        std::fs::rename(dir.join("next"), dir.join("storm.prom"))?;
        tokio::time::sleep(STORM_EVERY).await;
    }
    Ok(())
}

fn new_series() -> String {
    let generation = now().0;
    (0..STORM_SERIES).map(|n| format!("storm{{id=\"{generation}-{n}\"}} 1\n")).collect()
}
