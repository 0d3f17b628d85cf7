//! Times first queries. Each one goes to a newly started server that runs alone, with the page cache warm.
//! A metric query is then refreshed: sent again, one step later.

use super::expected::Expected;
use super::host::{Install, Product, get};
use super::queries::{Kind, Query};
use super::workload::Workload;
use crate::median;
use anyhow::Context;
use quorate_tests::cluster::now;
use quorate_tests::usage;
use std::time::Duration;

/// Lets a server finish starting.
const PAUSE: Duration = Duration::from_millis(300);
/// A query that takes longer is not repeated.
const REPEATED_MS_MAX: f64 = 10_000.0;

/// The median cost of one query on one server.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    pub ms: f64,
    /// `None` for a search.
    pub refresh_ms: Option<f64>,
    /// The kernel counts it in steps of 10 ms.
    cpu_ms: f64,
    /// Resident memory before the query.
    idle_mib: f64,
    /// Peak resident memory during the query.
    pub peak_mib: f64,
}

impl std::fmt::Display for Timing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Timing { ms, refresh_ms, cpu_ms, idle_mib, peak_mib } = self;
        write!(f, "{ms:7.1} ms (CPU {cpu_ms:5.0} ms, {idle_mib:3.0} to {peak_mib:3.0} MiB)")?;
        refresh_ms.map_or(Ok(()), |ms| write!(f, ", refresh {ms:.1} ms"))
    }
}

/// Times a query after each of `restarts`. Fails if a result is wrong.
pub async fn time(
    install: &Install<'_>,
    workload: &Workload,
    query: &Query,
    expected: &Expected,
    restarts: u32,
) -> anyhow::Result<Timing> {
    let is_own = install.product == Product::Quorate;
    let is_search = matches!(query.kind, Kind::Search(_));
    let views = if is_search { vec![*workload] } else { workload.views().to_vec() };
    let paths: Vec<String> = views.iter().map(|view| query.path(install.product, view)).collect();
    let mut runs = Vec::new();
    for _ in 0..restarts {
        let (timing, bodies) = once(install, &paths).await?;
        for (view, body) in views.iter().zip(bodies) {
            let expected = expected.within(view);
            let checked = if is_own { expected.check_loki(&body) } else { expected.check_victoria(&body) };
            checked.with_context(|| {
                format!("{:?} returned a wrong result for {}", install.product, query.name)
            })?;
        }
        runs.push(timing);
        if timing.ms > REPEATED_MS_MAX {
            break;
        }
    }
    let of = |field: fn(&Timing) -> f64| median(runs.iter().map(field).collect());
    Ok(Timing {
        ms: of(|run| run.ms),
        refresh_ms: runs.iter().map(|run| run.refresh_ms).collect::<Option<Vec<f64>>>().map(median),
        cpu_ms: of(|run| run.cpu_ms),
        idle_mib: of(|run| run.idle_mib),
        peak_mib: of(|run| run.peak_mib),
    })
}

async fn once(install: &Install<'_>, paths: &[String]) -> anyhow::Result<(Timing, Vec<Vec<u8>>)> {
    let host = install.start().await?;
    let mut connection = host.connect()?;
    tokio::time::sleep(PAUSE).await;
    // Resets the peak.
    std::fs::write(format!("/proc/{}/clear_refs", host.pid), "5")?;
    let (idle_mib, cpu, begin) = (usage::peak_mib(host.pid)?, usage::cpu(host.pid)?, now());
    let mut bodies = vec![get(&mut connection, &paths[0])?];
    let ms = now().since(begin).as_secs_f64() * 1e3;
    let cpu_ms = (usage::cpu(host.pid)? - cpu).as_secs_f64() * 1e3;
    let mut timing = Timing { ms, refresh_ms: None, cpu_ms, idle_mib, peak_mib: usage::peak_mib(host.pid)? };
    if let Some(path) = paths.get(1) {
        let begin = now();
        bodies.push(get(&mut connection, path)?);
        timing.refresh_ms = Some(now().since(begin).as_secs_f64() * 1e3);
    }
    drop(connection);
    host.stop().await?;
    Ok((timing, bodies))
}
