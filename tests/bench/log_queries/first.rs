//! Times first queries. Each one goes to a newly started server that runs alone, with the page cache warm.

use super::expected::Expected;
use super::host::{Install, Product, get};
use super::queries::Query;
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
    /// The kernel counts it in steps of 10 ms.
    cpu_ms: f64,
    /// Resident memory before the query.
    idle_mib: f64,
    /// Peak resident memory during the query.
    pub peak_mib: f64,
}

impl std::fmt::Display for Timing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Timing { ms, cpu_ms, idle_mib, peak_mib } = self;
        write!(f, "{ms:7.1} ms (CPU {cpu_ms:5.0} ms, {idle_mib:3.0} to {peak_mib:3.0} MiB)")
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
    let path = query.path(install.product, workload);
    let mut runs = Vec::new();
    for _ in 0..restarts {
        let (timing, body) = once(install, &path).await?;
        let checked = if is_own { expected.check_loki(&body) } else { expected.check_victoria(&body) };
        checked
            .with_context(|| format!("{:?} returned a wrong result for {}", install.product, query.name))?;
        runs.push(timing);
        if timing.ms > REPEATED_MS_MAX {
            break;
        }
    }
    let of = |field: fn(&Timing) -> f64| median(runs.iter().map(field).collect());
    Ok(Timing {
        ms: of(|run| run.ms),
        cpu_ms: of(|run| run.cpu_ms),
        idle_mib: of(|run| run.idle_mib),
        peak_mib: of(|run| run.peak_mib),
    })
}

async fn once(install: &Install<'_>, path: &str) -> anyhow::Result<(Timing, Vec<u8>)> {
    let host = install.start().await?;
    let mut connection = host.connect()?;
    tokio::time::sleep(PAUSE).await;
    // Resets the peak.
    std::fs::write(format!("/proc/{}/clear_refs", host.pid), "5")?;
    let (idle_mib, cpu, begin) = (usage::peak_mib(host.pid)?, usage::cpu(host.pid)?, now());
    let body = get(&mut connection, path)?;
    let ms = now().since(begin).as_secs_f64() * 1e3;
    let cpu_ms = (usage::cpu(host.pid)? - cpu).as_secs_f64() * 1e3;
    let timing = Timing { ms, cpu_ms, idle_mib, peak_mib: usage::peak_mib(host.pid)? };
    drop(connection);
    host.stop().await?;
    Ok((timing, body))
}
