//! Times a workload's queries beside VictoriaMetrics: first after a restart, and again one step later, with each
//! server's default caches.
//!
//! The data fills the last complete rollup period, so that disk space does not depend on the time of day.

use super::data::{Dataset, Source};
use super::first::ready;
use super::settle::{Rollups, disk, settle};
use super::{PEER, Servers, now_s};
use crate::query::asked::{Asked, difference};
use crate::query::host::Host;
use crate::report::{Figure, median, with_command};
use crate::store::Cores;
use quorate_common::clock::{Clock, SystemClock};
use quorate_tests::http::escape;
use quorate_tests::measure::server::Place;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

pub const SECONDS: i64 = 6 * 3_600;
const STEP_S: i64 = 30;
/// The peer's rates include the sample before the range, and are not extrapolated.
const DIFFERENCE_MAX: f64 = 0.05;
const RATIO: &str = "Quorate / VictoriaMetrics";
const KINDS: [&str; 2] = ["first", "refresh"];

/// Flags of the parts `fleet` and `hosts`.
#[derive(Clone, Debug, clap::Args)]
pub struct WorkloadFlags {
    /// Pods in each run of `--part fleet`.
    #[arg(long, value_delimiter = ',', default_value = "600,6000")]
    pub fleet_pods: Vec<usize>,
    /// Hosts in each run of `--part hosts`.
    #[arg(long, value_delimiter = ',', default_value = "100,1000")]
    pub fleet_hosts: Vec<usize>,
    /// Run only the queries of `fleet` and `hosts` whose name contains this.
    #[arg(long, default_value = "")]
    fleet_only: String,
    /// Directory that keeps the loaded data and the requests. A later run of the same size only repeats the queries.
    #[arg(long)]
    fleet_keep: Option<PathBuf>,
}

/// Generated samples, and the queries on them.
pub struct Workload {
    pub part: &'static str,
    /// The flag that sets its size.
    pub size_flag: &'static str,
    /// Writes the samples of a size, up to a time in seconds, to every server.
    pub write: fn(usize, i64, &[Host]) -> anyhow::Result<()>,
    pub cases: Vec<Case>,
}

/// Queries that are timed together.
pub struct Case {
    pub name: &'static str,
    pub queries: Vec<String>,
    /// The range of the graphs; `None` for instant queries.
    pub minutes: Option<i64>,
    pub connections: usize,
    /// How many of the queries match nothing.
    pub empty: usize,
}

/// The first requests, or the refreshes, of a case on one server.
#[derive(Default)]
struct Timing {
    ms: Vec<f64>,
    bodies: Vec<Vec<u8>>,
}

impl Case {
    /// One range query.
    pub fn graph(name: &'static str, minutes: i64, query: &str) -> Case {
        Case { name, queries: vec![query.to_owned()], minutes: Some(minutes), connections: 1, empty: 0 }
    }

    fn paths(&self, end_s: i64) -> Vec<String> {
        let path = |query: String| match self.minutes.map(|minutes| end_s - minutes * 60) {
            Some(start_s) => {
                format!("/api/v1/query_range?query={query}&start={start_s}&end={end_s}&step={STEP_S}")
            }
            None => format!("/api/v1/query?query={query}&time={end_s}"),
        };
        self.queries.iter().map(|query| path(escape(query))).collect()
    }
}

impl Workload {
    /// Runs it at each size. Each latency is the median of `restarts` restarts.
    pub async fn measure(
        &self,
        sizes: &[usize],
        flags: &WorkloadFlags,
        program: &Path,
        restarts: u32,
    ) -> anyhow::Result<Vec<Figure>> {
        let Workload { part, size_flag, .. } = self;
        let _cores = Cores::all()?;
        let root = Place::below(flags.fleet_keep.as_deref(), "")?;

        let mut all = Vec::new();
        for &size in sizes {
            println!("{part} of {size}");
            let directory = root.path().join(format!("{part}-{size}"));
            let servers = Servers { program, directory, has_peer: true, restarts };

            let marker = servers.directory.join("end");
            let kept = std::fs::read_to_string(&marker).ok().and_then(|end| end.parse().ok());
            // The peer does not cache the last five minutes.
            let end_s = kept.unwrap_or((now_s() - 600) / SECONDS * SECONDS);
            let mut figures = Vec::new();
            if kept.is_none() {
                figures.push(self.load(&servers, size, end_s).await?);
                std::fs::write(marker, end_s.to_string())?;
            }

            figures.extend(self.query(&servers, end_s, &flags.fleet_only).await?);
            for figure in &mut figures {
                figure.name = format!("{part}_{size}.{}", figure.name).leak();
            }
            all.extend(with_command(&format!("--part {part} {size_flag} {size}"), figures));
        }
        Ok(all)
    }

    /// Returns the disk space.
    async fn load(&self, servers: &Servers<'_>, size: usize, end_s: i64) -> anyhow::Result<Figure> {
        servers.clear()?;
        let hosts = [servers.own().await?, servers.peer().await?];
        (self.write)(size, end_s, &hosts)?;

        let dataset = Dataset { source: Source::Remote, nodes: size, seconds: SECONDS, end_s };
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

    /// A case that is refused or differs from the peer's has an infinite latency.
    async fn query(&self, servers: &Servers<'_>, end_s: i64, only: &str) -> anyhow::Result<Vec<Figure>> {
        let mut figures = Vec::new();
        let mut ratios = [Vec::new(), Vec::new()];
        let mut peaks = [0.0; 2];
        for case in self.cases.iter().filter(|case| case.name.contains(only)) {
            let name = case.name;
            let paths = [end_s - STEP_S, end_s].map(|end_s| case.paths(end_s));
            std::fs::write(servers.directory.join(format!("{name}.requests")), paths[0].join("\n"))?;
            let own = time(servers, true, case, &paths, &mut peaks[0]).await?;
            let peer = time(servers, false, case, &paths, &mut peaks[1]).await?;

            for (at, kind) in KINDS.into_iter().enumerate() {
                let [own_ms, peer_ms] = [&own, &peer].map(|it| median(it[at].ms.clone()));
                let apart = largest_difference(case, &own[at], &peer[at]);
                println!(
                    "  {name:<17} {kind:<7} {own_ms:7.1} ms, peer {peer_ms:7.1} ms, difference {apart:.4}"
                );

                let own_ms = if apart <= DIFFERENCE_MAX { own_ms } else { f64::INFINITY };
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
}

/// Prints each query whose results differ too much.
fn largest_difference(case: &Case, own: &Timing, peer: &Timing) -> f64 {
    let is_empty = |body: &&Vec<u8>| String::from_utf8_lossy(body).contains(r#""result":[]"#);
    let empty = own.bodies.iter().filter(is_empty).count();
    if empty != case.empty {
        println!("  {empty} results of {} are empty, expected {}", case.name, case.empty);
        return f64::INFINITY;
    }

    let mut largest = 0.0_f64;
    for ((query, own), peer) in case.queries.iter().zip(&own.bodies).zip(&peer.bodies) {
        let apart = difference(own, peer);
        if !apart.as_ref().is_ok_and(|apart| *apart <= DIFFERENCE_MAX) {
            println!("  {query} differs: {apart:?}");
        }
        largest = largest.max(apart.ok().filter(|apart| !apart.is_nan()).unwrap_or(f64::INFINITY));
    }
    largest
}

async fn time(
    servers: &Servers<'_>,
    is_own: bool,
    case: &Case,
    paths: &[Vec<String>; 2],
    peak_mib: &mut f64,
) -> anyhow::Result<[Timing; 2]> {
    let mut timings = <[Timing; 2]>::default();
    for _ in 0..servers.restarts {
        let host = if is_own { servers.own().await? } else { servers.peer().await? };
        if !is_own {
            // The peer keeps its cached results across restarts.
            Asked::connect(&host)?.ask("/internal/resetRollupResultCache")?;
        }
        let mut clients =
            (1..case.connections).map(|_| Asked::connect(&host)).collect::<Result<Vec<_>, _>>()?;
        clients.push(ready(&host).await?);

        for (timing, paths) in timings.iter_mut().zip(paths) {
            let begin = SystemClock.now().boot;
            timing.bodies = get_all(&mut clients, paths)?;
            timing.ms.push(SystemClock.now().boot.since(begin).as_secs_f64() * 1e3);
        }

        *peak_mib = peak_mib.max(host.peak_mib()?);
        drop(clients);
        host.stop().await?;
    }
    Ok(timings)
}

/// The body of each response. Each connection takes the next request when it is free, as in a browser.
fn get_all(clients: &mut [Asked], paths: &[String]) -> anyhow::Result<Vec<Vec<u8>>> {
    let next = AtomicUsize::new(0);
    let drain = |client: &mut Asked| {
        let mut bodies = Vec::new();
        loop {
            let at = next.fetch_add(1, Ordering::Relaxed);
            let Some(path) = paths.get(at) else { return anyhow::Ok(bodies) };
            bodies.push((at, client.get(path)?.1));
        }
    };

    let mut bodies = std::thread::scope(|scope| {
        let [own, others @ ..] = clients else { anyhow::bail!("a case needs a connection") };
        let threads: Vec<_> = others.iter_mut().map(|client| scope.spawn(|| drain(client))).collect();
        let mut bodies = drain(own)?;
        for thread in threads {
            bodies.extend(thread.join().map_err(|_| anyhow::anyhow!("a connection's thread panicked"))??);
        }
        Ok(bodies)
    })?;

    bodies.sort_unstable_by_key(|(at, _)| *at);
    Ok(bodies.into_iter().map(|(_, body)| body).collect())
}

fn beside_peer(name: &'static str, [own, peer]: [f64; 2], unit: &'static str) -> Figure {
    Figure::new(name, own, unit).goal(peer).peer(PEER.about(), peer)
}
