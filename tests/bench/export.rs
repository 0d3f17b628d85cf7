//! The steady-state cost of a pair that keeps its state in PostgreSQL and exports every sample.

use crate::report::Figure;
use anyhow::{Context, ensure};
use quorate_tests::Programs;
use quorate_tests::deployment::Deployment;
use quorate_tests::measure::fleet::declarations;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::swarm::mix::Mix;
use quorate_tests::swarm::{Callers, Plan, Profile, Swarm, enrol};
use quorate_tests::usage::{cpu, resident_bytes};
use std::time::Duration;

const NODES: usize = 1_000;
/// As many as VictoriaMetrics can take on one core.
const SERIES: usize = 333;
const CONNECT_MAX: Duration = Duration::from_secs(120);
/// The remote store registers all series meanwhile.
const WARM_UP: Duration = Duration::from_secs(60);
const MEASURED_S: u32 = 90;

/// Reports the leader's CPU time and memory, the export's lag and the standby's memory.
pub async fn measure(programs: &Programs) -> anyhow::Result<Vec<Figure>> {
    let deployment = Deployment::start(programs.clone(), "").await;
    let identities = enrol(&deployment.cluster.channel, declarations(NODES)).await?;
    let (address, profile) = (deployment.addresses.join(","), Profile::new(4, Mix::Hard, SERIES));
    let plan = Plan { address, profile, callers: Callers::Apart, ramp: Duration::from_secs(10) };
    let swarm = Swarm::start(&plan, identities);
    ensure!(swarm.until_all_live(CONNECT_MAX).await, "{} agents are live: {}", swarm.live(), swarm.counts());
    tokio::time::sleep(WARM_UP).await;

    let (leader, measured) = (deployment.cluster.aggregator.pid, Duration::from_secs(MEASURED_S.into()));
    let before = cpu(leader)?;
    tokio::time::sleep(measured).await;
    let cpu_percent = (cpu(leader)? - before).div_duration_f64(measured) * 100.0;
    let api = PrometheusApi::of(&deployment.cluster).await;
    let value = async |function: &str, metric: &str| {
        let result = api.query(&format!("{function}({metric}{{signal=\"samples\"}}[{MEASURED_S}s])")).await;
        result.first().map(|(_, value)| *value).with_context(|| format!("no {metric}"))
    };
    let rate = value("rate", "quorate_export_sent_total").await?;
    let lag_s = value("max_over_time", "quorate_export_lag_seconds").await?;
    println!(
        "ha: exported {rate:.0} samples/s, lag {lag_s:.1} s, {cpu_percent:.1} % of a core; {}",
        swarm.counts()
    );
    ensure!(rate > 0.95 * (NODES * SERIES) as f64, "only {rate:.0} samples a second were exported");

    let mib = |pid| resident_bytes(pid).map(|bytes| bytes as f64 / f64::from(1 << 20));
    let standby = deployment.standby.as_ref().context("no standby")?.0.pid;
    let figures = [
        ("ha.export_cpu_percent_of_core", cpu_percent, "%"),
        ("ha.export_lag_s", lag_s, "s"),
        ("ha.leader_rss_mib", mib(leader)?, "MiB"),
        ("ha.standby_rss_mib", mib(standby)?, "MiB"),
    ];
    swarm.stop().await;
    let figure = |(name, value, unit)| {
        let command = "make bench BENCH='--part ha'".to_owned();
        Figure { name, value, unit, goal: None, peer: None, peer_value: None, command }
    };
    Ok(figures.map(figure).into())
}
