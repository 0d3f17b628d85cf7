//! Times first queries. Each one goes to a newly started server that runs alone, with the page cache warm.

use super::Servers;
use super::data::Dataset;
use super::panels::{Matrix, Panel, expected};
use crate::median;
use crate::query::asked::Asked;
use crate::query::host::Host;
use quorate_common::clock::{Clock, SystemClock};
use quorate_tests::http::escape;
use std::time::Duration;

/// Lets a server finish starting.
const PAUSE: Duration = Duration::from_millis(300);
/// VictoriaMetrics alters points that are newer than its `-search.latencyOffset` of 30 s.
const LATENCY_OFFSET_S: i64 = 31;
/// The default of `limits.query.samples_max`.
const SAMPLES_MAX: u64 = 10_000_000;

/// The median cost of one query on one server.
#[derive(Clone, Debug)]
pub struct Timing {
    wall_ms: f64,
    /// The kernel counts it in steps of 10 ms.
    cpu_ms: f64,
    /// Why a response does not count.
    failure: Option<String>,
}

impl Timing {
    /// The latency, which is infinite without a correct response.
    pub fn ms(&self) -> f64 {
        if self.failure.is_some() { f64::INFINITY } else { self.wall_ms }
    }
}

impl std::fmt::Display for Timing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:7.1} ms (CPU {:4.0} ms)", self.wall_ms, self.cpu_ms)?;
        self.failure.iter().try_for_each(|failure| write!(f, " FAILED: {failure}"))
    }
}

/// The timings of one panel.
pub struct Row {
    pub name: &'static str,
    pub own: Timing,
    pub peer: Option<Timing>,
}

/// Times each panel on both servers.
pub async fn panels(servers: &Servers<'_>, dataset: &Dataset, panels: &[&Panel]) -> anyhow::Result<Vec<Row>> {
    let age_s = SystemClock.now().wall.as_millis() / 1_000 - dataset.end_s;
    tokio::time::sleep(Duration::from_secs((LATENCY_OFFSET_S - age_s).max(0).cast_unsigned())).await;
    let mut rows = Vec::new();
    for (panel, expected) in panels.iter().zip(expected(dataset, panels)?) {
        let own = one_panel(servers, true, dataset, panel, &expected).await?;
        let peer = match servers.has_peer {
            true => Some(one_panel(servers, false, dataset, panel, &expected).await?),
            false => None,
        };
        let compared = peer.as_ref().map_or_else(String::new, |peer| {
            format!("ratio {:5.2}, VictoriaMetrics {peer}, ", own.wall_ms / peer.wall_ms)
        });
        println!("  {:<15} {compared}Quorate {own}", panel.name);
        // A wrong result of the peer would make the comparison meaningless.
        anyhow::ensure!(peer.iter().all(|peer| peer.failure.is_none()), "the peer failed {}", panel.name);
        rows.push(Row { name: panel.name, own, peer });
    }
    Ok(rows)
}

async fn one_panel(
    servers: &Servers<'_>,
    is_own: bool,
    dataset: &Dataset,
    panel: &Panel,
    expected: &Matrix,
) -> anyhow::Result<Timing> {
    let check = |status, body: &[u8]| {
        anyhow::ensure!(status == 200, "status {status}: {}", excerpt(body));
        panel.check(dataset, body, expected, is_own)
    };
    time(servers, is_own, &panel.path(dataset), check).await
}

/// Times the refusal of a query for all raw samples; `None` if they are within the limit.
pub async fn refusal(servers: &Servers<'_>, dataset: &Dataset) -> anyhow::Result<Option<Timing>> {
    if dataset.samples() <= SAMPLES_MAX {
        return Ok(None);
    }
    let query = escape(&format!("{{__name__=~\"node_.+\"}}[{}s]", dataset.seconds));
    let check = |status, body: &[u8]| {
        anyhow::ensure!(status == 422, "status {status}: {}", excerpt(body));
        Ok(())
    };
    let timing =
        time(servers, true, &format!("/api/v1/query?query={query}&time={}", dataset.end_s), check).await?;
    println!("  {:<15} Quorate {timing}", "refusal");
    Ok(Some(timing))
}

async fn time(
    servers: &Servers<'_>,
    is_own: bool,
    path: &str,
    check: impl Fn(u16, &[u8]) -> anyhow::Result<()>,
) -> anyhow::Result<Timing> {
    let (mut walls, mut cpus, mut failure) = (Vec::new(), Vec::new(), None);
    for _ in 0..servers.restarts {
        let host = if is_own { servers.own().await? } else { servers.peer().await? };
        let mut client = ready(&host).await?;
        let before = host.cpu()?;
        let (status, body) = client.get(path)?;
        cpus.push((host.cpu()? - before).as_secs_f64() * 1e3);
        walls.push(client.share(50));
        failure = failure.or(check(status, &body).err().map(|error| format!("{error:#}")));
        if is_own && status == 200 {
            failure = failure.or(fallback(&mut client)?);
        }
        drop(client);
        host.stop().await?;
    }
    Ok(Timing { wall_ms: median(walls), cpu_ms: median(cpus), failure })
}

/// Waits until a server has evaluated a constant, and returns that connection.
pub async fn ready(host: &Host) -> anyhow::Result<Asked> {
    let mut client = Asked::connect(host)?;
    client.ask("/api/v1/query?query=1")?;
    client.forget();
    tokio::time::sleep(PAUSE).await;
    Ok(client)
}

/// The fallback that the aggregator has counted since it started, if any.
fn fallback(client: &mut Asked) -> anyhow::Result<Option<String>> {
    let page = String::from_utf8(client.ask("/metrics")?)?;
    if !page.contains("quorate_query_fallbacks_total{") {
        println!("  this aggregator does not count fallbacks");
    }
    let mut counters = page.lines().filter(|line| line.starts_with("quorate_query_fallbacks_total{"));
    Ok(counters.find(|line| !line.ends_with(" 0")).map(|line| format!("not streamed: {line}")))
}

fn excerpt(body: &[u8]) -> String {
    String::from_utf8_lossy(&body[..body.len().min(200)]).into_owned()
}
