//! The cost of the built-in collectors for PostgreSQL, Redis and nginx, compared with Debian's three exporters.
//!
//! Three agents run in the same window: one with nothing enabled, one with the collectors, and one that scrapes the
//! exporters. The collectors' cost is the difference between the first two. The exporters' cost leaves out their scraper.

use crate::report::{Figure, with_command};
use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::collected::{Collected, JOBS, job};
use quorate_tests::scraping::{PrometheusApi, start_agent};
use quorate_tests::{Programs, usage};
use std::time::Duration;

const PEER: &str = "Debian's three exporters with their defaults, on the same servers, every second";
const WARM_UP: Duration = Duration::from_secs(15);
const WINDOW: Duration = Duration::from_secs(60);

pub async fn measure(programs: &Programs) -> anyhow::Result<Vec<Figure>> {
    let cluster = Cluster::start(programs.clone()).await;
    let servers = Collected::start(cluster.dir()).await;
    let exporters = servers.exporters(cluster.dir()).await;
    let of_exporters =
        JOBS.iter().zip(&exporters).map(|(name, it)| job(name, &it.address.to_string(), "1s", ""));
    let mut agents = Vec::new();
    for (name, config) in
        [("idle", String::new()), ("own", servers.jobs("1s")), ("scraper", of_exporters.collect())]
    {
        cluster.enrol(name, MemberRole::Observer, "").await;
        agents.push(start_agent(&cluster, &programs.agent, name, &config));
    }
    let pids: Vec<u32> =
        agents[..2].iter().chain(exporters.iter().map(|it| &it.process)).map(|it| it.pid).collect();
    // The collectors' share, and the exporters'.
    let shares = |of: &dyn Fn(u32) -> anyhow::Result<f64>| {
        let all = pids.iter().map(|pid| of(*pid)).collect::<anyhow::Result<Vec<f64>>>()?;
        anyhow::Ok((all[1] - all[0], all[2..].iter().sum::<f64>()))
    };
    let cpu_ms = || shares(&|pid| Ok(usage::cpu(pid)?.as_secs_f64() * 1e3));
    tokio::time::sleep(WARM_UP).await;
    let (begin, before) = (now(), cpu_ms()?);
    tokio::time::sleep(WINDOW).await;
    let (after, seconds) = (cpu_ms()?, now().since(begin).as_secs_f64());
    let (cpu, memory) =
        (((after.0 - before.0) / seconds, (after.1 - before.1) / seconds), shares(&usage::resident_mib)?);
    let api = PrometheusApi::of(&cluster).await;
    for name in ["pg_up", "redis_up", "nginx_up"] {
        api.until(&format!("count(sum_over_time({name}[1m]) >= 50)"), &[2.0]).await;
    }
    let figures = [
        Figure::new("collectors.cpu_ratio_exporters", cpu.0 / cpu.1, "ratio").goal(1.0 / 3.0),
        Figure::new("collectors.memory_ratio_exporters", memory.0 / memory.1, "ratio").goal(1.0 / 3.0),
        Figure::new("collectors.cpu_ms_per_s", cpu.0, "ms/s").peer(PEER, cpu.1),
        Figure::new("collectors.rss_mib", memory.0, "MiB").peer(PEER, memory.1),
    ];
    Ok(with_command("--part collectors", figures))
}
