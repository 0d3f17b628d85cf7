//! The steady-state cost of a pair that keeps its state in PostgreSQL and exports every sample.

use crate::full::connect;
use crate::report::{Figure, with_command};
use anyhow::{Context, ensure};
use quorate_tests::Programs;
use quorate_tests::deployment::Deployment;
use quorate_tests::measure::fleet::declarations;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::swarm::mix::Mix;
use quorate_tests::swarm::{Callers, Plan, Profile, enrol};
use quorate_tests::usage::{cpu, resident_mib};
use std::time::Duration;

const NODES: usize = 1_000;
/// As many as VictoriaMetrics can take on one core.
const SERIES: usize = 333;
/// The remote store registers all series meanwhile.
const WARM_UP: Duration = Duration::from_secs(60);
const MEASURED_S: u32 = 90;

/// Reports the leader's CPU time and memory, the export's lag and the standby's memory.
pub async fn measure(programs: &Programs) -> anyhow::Result<Vec<Figure>> {
    let deployment = Deployment::start(programs.clone(), "").await;
    let identities = enrol(&deployment.cluster.channel, declarations(NODES)).await?;
    let (address, profile) = (deployment.addresses.join(","), Profile::new(4, Mix::Hard, SERIES));
    let plan = Plan { address, profile, callers: Callers::Apart, ramp: Duration::from_secs(10) };
    let swarm = connect(&plan, identities).await?;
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

    let standby = deployment.standby.as_ref().context("no standby")?.0.pid;
    let figures = [
        Figure::new("ha.export_cpu_percent_of_core", cpu_percent, "%"),
        Figure::new("ha.export_lag_s", lag_s, "s"),
        Figure::new("ha.leader_rss_mib", resident_mib(leader)?, "MiB"),
        Figure::new("ha.standby_rss_mib", resident_mib(standby)?, "MiB"),
    ];
    swarm.stop().await;
    Ok(with_command("--part ha", figures))
}
