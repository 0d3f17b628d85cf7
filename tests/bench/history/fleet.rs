//! Measures an application fleet's dashboards beside VictoriaMetrics: a first query after a restart, and its refresh one
//! step later, with each server's default caches.
//!
//! The data fills the last complete rollup period, so that disk space does not depend on the time of day.

mod data;
mod panels;

use super::data::{Dataset, Source};
use super::first::ready;
use super::settle::{Rollups, disk, settle};
use super::{PEER, Servers, now_s};
use crate::query::asked::{Asked, difference};
use crate::report::{Figure, median, with_command};
use crate::store::Cores;
use quorate_tests::http::escape;
use quorate_tests::measure::server::Place;
use std::path::{Path, PathBuf};

const STEP_S: i64 = 30;
/// The peer's rates include the sample before the range, and are not extrapolated.
const DIFFERENCE_MAX: f64 = 0.05;
const RATIO: &str = "Quorate / VictoriaMetrics";

/// Flags of the fleet benchmark.
#[derive(Clone, Debug, clap::Args)]
pub struct FleetFlags {
    /// Pods in each run of `--part fleet`.
    #[arg(long, value_delimiter = ',', default_value = "600,6000")]
    fleet_pods: Vec<usize>,
    /// Run only the queries whose name contains this.
    #[arg(long, default_value = "")]
    fleet_only: String,
    /// Directory that keeps the loaded data. A later run of the same size only repeats the queries.
    #[arg(long)]
    fleet_keep: Option<PathBuf>,
}

/// A first query and its refresh on one server.
#[derive(Default)]
struct Timing {
    ms: [Vec<f64>; 2],
    bodies: [Vec<u8>; 2],
    peak_mib: f64,
}

/// Runs the benchmark. Each latency is the median of `restarts` restarts.
pub async fn measure(flags: &FleetFlags, program: &Path, restarts: u32) -> anyhow::Result<Vec<Figure>> {
    let (_cores, root) = (Cores::all()?, Place::below(flags.fleet_keep.as_deref(), "")?);
    let mut all = Vec::new();
    for &pods in &flags.fleet_pods {
        println!("fleet of {pods} pods");
        let servers =
            Servers { program, directory: root.path().join(pods.to_string()), has_peer: true, restarts };
        let marker = servers.directory.join("end");
        let kept = std::fs::read_to_string(&marker).ok().and_then(|end| end.parse().ok());
        // The peer does not cache the last five minutes.
        let end_s = kept.unwrap_or((now_s() - 600) / data::SECONDS * data::SECONDS);
        let mut figures = if kept.is_some() { Vec::new() } else { vec![load(&servers, pods, end_s).await?] };
        std::fs::write(marker, end_s.to_string())?;
        figures.extend(query(&servers, end_s, &flags.fleet_only).await?);
        figures.iter_mut().for_each(|it| it.name = format!("fleet_{pods}.{}", it.name).leak());
        all.extend(with_command(&format!("--part fleet --fleet-pods {pods}"), figures));
    }
    Ok(all)
}

/// Returns the disk space.
async fn load(servers: &Servers<'_>, pods: usize, end_s: i64) -> anyhow::Result<Figure> {
    servers.clear()?;
    let hosts = [servers.own().await?, servers.peer().await?];
    data::write(pods, end_s, &hosts)?;
    let dataset = Dataset { source: Source::Remote, nodes: pods, seconds: data::SECONDS, end_s };
    let mut megabytes = Vec::new();
    for host in hosts {
        settle(&host, &dataset, Rollups::Await).await?;
        let disk = disk(&host);
        println!("  {}: CPU {:.1?}, {disk:?}", host.about, host.cpu()?);
        megabytes.push(disk.total as f64 / 1e6);
        host.stop().await?;
    }
    Ok(beside_peer("disk_mb", [megabytes[0], megabytes[1]], "MB"))
}

/// A query that is refused or differs from the peer's has an infinite latency.
async fn query(servers: &Servers<'_>, end_s: i64, only: &str) -> anyhow::Result<Vec<Figure>> {
    const KINDS: [&str; 2] = ["first", "refresh"];
    let (mut figures, mut ratios, mut peaks) = (Vec::new(), [Vec::new(), Vec::new()], [0.0_f64; 2]);
    for (name, minutes, text) in panels::PANELS.into_iter().filter(|(name, ..)| name.contains(only)) {
        let paths = [end_s - STEP_S, end_s].map(|end| {
            let (query, start) = (escape(text), end - minutes * 60);
            format!("/api/v1/query_range?query={query}&start={start}&end={end}&step={STEP_S}")
        });
        let (own, peer) = (time(servers, true, &paths).await?, time(servers, false, &paths).await?);
        peaks = [peaks[0].max(own.peak_mib), peaks[1].max(peer.peak_mib)];
        for (at, kind) in KINDS.into_iter().enumerate() {
            let [own_ms, peer_ms] = [&own, &peer].map(|it| median(it.ms[at].clone()));
            let apart = difference(&own.bodies[at], &peer.bodies[at]).map_err(|error| error.to_string());
            println!("  {name:<17} {kind:<7} {own_ms:7.1} ms, peer {peer_ms:7.1} ms, difference {apart:.4?}");
            let own_ms = if apart.is_ok_and(|it| it <= DIFFERENCE_MAX) { own_ms } else { f64::INFINITY };
            figures.push(beside_peer(format!("{kind}_{name}_ms").leak(), [own_ms, peer_ms], "ms"));
            ratios[at].push(own_ms / peer_ms);
        }
    }
    for (kind, ratios) in KINDS.into_iter().zip(ratios) {
        let worst = ratios.iter().copied().fold(f64::NAN, f64::max);
        figures.push(Figure::new(format!("{kind}_ratio_median").leak(), median(ratios), RATIO).goal(0.5));
        figures.push(Figure::new(format!("{kind}_ratio_max").leak(), worst, RATIO).goal(1.0));
    }
    figures.push(beside_peer("peak_mib", peaks, "MiB"));
    Ok(figures)
}

async fn time(servers: &Servers<'_>, is_own: bool, paths: &[String; 2]) -> anyhow::Result<Timing> {
    let mut timing = Timing::default();
    for _ in 0..servers.restarts {
        let host = if is_own { servers.own().await? } else { servers.peer().await? };
        if !is_own {
            // The peer keeps its cached results across restarts.
            Asked::connect(&host)?.ask("/internal/resetRollupResultCache")?;
        }
        let mut client = ready(&host).await?;
        for (at, path) in paths.iter().enumerate() {
            timing.bodies[at] = client.get(path)?.1;
            timing.ms[at].push(client.share(50));
            client.forget();
        }
        timing.peak_mib = timing.peak_mib.max(host.peak_mib()?);
        drop(client);
        host.stop().await?;
    }
    Ok(timing)
}

fn beside_peer(name: &'static str, [own, peer]: [f64; 2], unit: &'static str) -> Figure {
    Figure::new(name, own, unit).goal(peer).peer(PEER.about(), peer)
}
