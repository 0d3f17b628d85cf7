//! Measures the memory that ended series hold, and queries over them, compared with VictoriaMetrics in the same run.
//!
//! ```text
//!   30 rounds: 15,000 new series, then their staleness markers ─► memory, queries ─► restart ─► memory
//! ```
//!
//! Every series has its own pod name. All samples are recent, so they are normally still in the aggregator's head.

use crate::query::asked::Asked;
use crate::query::host::Host;
use crate::report::{Figure, with_command};
use crate::store::Cores;
use crate::store::rival::Make;
use anyhow::ensure;
use quorate_common::appender::STALE_BITS;
use quorate_common::clock::{Clock, SystemClock};
use quorate_tests::remote_write::{compress, encode_labels, put_series};
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

const ROUNDS: u64 = 30;
const ROUND_SERIES: u64 = 15_000;
const ENDED: u64 = ROUNDS * ROUND_SERIES;
/// Series that never end.
const LIVE: u64 = 1_000;
/// Prometheus' default `max_samples_per_send`.
const REQUEST_SERIES: usize = 2_000;
/// Long enough for the work that follows a start or a load.
const SETTLE: Duration = Duration::from_secs(5);
const CALLS: usize = 5;

const FIGURES: [(&str, &str, Option<f64>); 10] = [
    ("churn.bytes_per_ended_series", "bytes", None),
    // The growth over the second half, which leaves out the memory of one round's live series.
    ("churn.bytes_per_further_ended_series", "bytes", Some(100.0)),
    ("churn.bytes_per_ended_series_restarted", "bytes", Some(100.0)),
    ("churn.cpu_us_per_series", "µs", None),
    ("churn.count_ms", "ms", None),
    ("churn.one_series_ms", "ms", None),
    ("churn.label_values_ms", "ms", Some(5.0)),
    ("churn.label_values_matched_ms", "ms", Some(5.0)),
    ("churn.label_names_ms", "ms", Some(5.0)),
    ("churn.label_values_restarted_ms", "ms", Some(5.0)),
];

/// Runs the workload on the aggregator, then on the peer if it is installed.
pub async fn measure(program: &Path) -> anyhow::Result<Vec<Figure>> {
    let _cores = Cores::all()?;
    let directory = tempfile::tempdir()?;
    let kept = Some(directory.path());
    let own = run(async || Host::own(program, kept).await.map(Some)).await?.unwrap_or_default();
    ensure!(own.iter().all(Option::is_some), "the aggregator refused a query");
    let make = Make::VictoriaMetrics;
    let peer = run(async || Host::peer(make, kept).await).await?.unwrap_or_default();
    let figures = FIGURES.into_iter().zip(own).zip(peer).filter_map(|(((name, unit, goal), own), peer)| {
        Some(Figure::new(name, own?, unit).goal(goal).peer(make.about(), peer))
    });
    Ok(with_command("--part churn", figures))
}

/// The value of each figure; `None` for a query that is refused.
async fn run(
    start: impl AsyncFn() -> anyhow::Result<Option<Host>>,
) -> anyhow::Result<Option<[Option<f64>; 10]>> {
    let Some(host) = start().await? else { return Ok(None) };
    // VictoriaMetrics hides the last 30 seconds.
    let begin_s = SystemClock.now().wall.as_millis() / 1_000 - 120;
    write(&host, ENDED..ENDED + LIVE, begin_s, 1.0)?;
    let (empty, cpu_before) = settled(&host).await?;
    let mut half = 0;
    for round in 0..ROUNDS {
        if round == ROUNDS / 2 {
            half = settled(&host).await?.0;
        }
        let (series, at_s) =
            (round * ROUND_SERIES..(round + 1) * ROUND_SERIES, begin_s + 2 * round.cast_signed());
        write(&host, series.clone(), at_s, 0.25)?;
        write(&host, series, at_s + 1, f64::from_bits(STALE_BITS))?;
    }
    let end_s = begin_s + 2 * ROUNDS.cast_signed();
    write(&host, ENDED..ENDED + LIVE, end_s, 1.0)?;
    let (loaded, cpu) = settled(&host).await?;
    let one = format!("/api/v1/query?query=pod_cpu%7Bpod%3D%22{}%22%7D&time={begin_s}", pod(7));
    let count = format!("/api/v1/query?query=count(pod_cpu)&time={end_s}");
    let values = format!("/api/v1/label/namespace/values?start={begin_s}&end={end_s}");
    let count_ms = median_ms(&host, &count, &format!("\"{LIVE}\"]"))?;
    let (one_ms, values_ms) = (median_ms(&host, &one, "\"0.25\"]")?, median_ms(&host, &values, "team-19")?);
    let span = format!("start={begin_s}&end={end_s}");
    let matched =
        format!("/api/v1/label/instance/values?match[]=pod_cpu%7Bnamespace%3D%22team-3%22%7D&{span}");
    let matched_ms = median_ms(&host, &matched, "node-96:10250")?;
    let names_ms = median_ms(&host, &format!("/api/v1/labels?{span}"), "namespace")?;
    let queried = host.resident_bytes()?;
    host.stop().await?;
    let Some(host) = start().await? else { return Ok(None) };
    let (restarted, _) = settled(&host).await?;
    median_ms(&host, &one, "\"0.25\"]")?;
    let again_ms = median_ms(&host, &values, "team-19")?;
    let [before, after, asked, again] = [empty, loaded, queried, restarted].map(|bytes| bytes >> 20);
    println!("churn: {before} MiB, loaded {after}, queried {asked}, restarted {again}: {}", host.about);
    host.stop().await?;
    let each = |bytes: u64| Some(bytes.saturating_sub(empty) as f64 / ENDED as f64);
    let cpu_us = (cpu - cpu_before).as_secs_f64() * 1e6 / ENDED as f64;
    let further = loaded.saturating_sub(half) as f64 / (ENDED / 2) as f64;
    Ok(Some([
        each(loaded),
        Some(further),
        each(restarted),
        Some(cpu_us),
        count_ms,
        one_ms,
        values_ms,
        matched_ms,
        names_ms,
        again_ms,
    ]))
}

/// Resident bytes and CPU time, once written data is searchable.
async fn settled(host: &Host) -> anyhow::Result<(u64, Duration)> {
    if host.token.is_empty() {
        Asked::connect(host)?.ask("/internal/force_flush")?;
    }
    tokio::time::sleep(SETTLE).await;
    Ok((host.resident_bytes()?, host.cpu()?))
}

/// The median latency of a query whose answer must contain `expect`.
fn median_ms(host: &Host, path: &str, expect: &str) -> anyhow::Result<Option<f64>> {
    let mut asked = Asked::connect(host)?;
    for _ in 0..CALLS {
        match asked.ask(&format!("{path}&nocache=1")).map(String::from_utf8) {
            Ok(text) => ensure!(text?.contains(expect), "{}: {path} lacks {expect}", host.about),
            Err(error) => {
                println!("churn: {error}");
                return Ok(None);
            }
        }
    }
    Ok(Some(asked.share(50)))
}

/// A name as a Kubernetes job gives it, with a random suffix.
fn pod(number: u64) -> String {
    format!("job-{}-{:010x}", number % 500, number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 24)
}

/// Sends one sample for each series.
fn write(host: &Host, series: Range<u64>, at_s: i64, value: f64) -> anyhow::Result<()> {
    let mut client = Asked::connect(host)?;
    for first in series.clone().step_by(REQUEST_SERIES) {
        let mut body = Vec::new();
        for number in (first..series.end).take(REQUEST_SERIES) {
            put_series(&mut body, &labels(number), std::iter::once((at_s * 1_000, value)));
        }
        client.write(&compress(&body))?;
    }
    Ok(())
}

fn labels(number: u64) -> Vec<u8> {
    let labels = [
        ("__name__", "pod_cpu".to_owned()),
        ("container", "worker".to_owned()),
        ("instance", format!("node-{}:10250", number % 97)),
        ("job", "kubelet".to_owned()),
        ("namespace", format!("team-{}", number % 20)),
        ("pod", pod(number)),
    ];
    encode_labels(labels.iter().map(|(name, value)| (*name, value.as_str())))
}
