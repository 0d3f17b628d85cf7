//! Pushes the workload as Promtail does, in Snappy-compressed protobuf, and measures what that costs each server.

use super::expected::Expected;
use super::host::{Host, Install, Product};
use super::workload::{Corpus, Line, MINUTE_NS, Workload};
use crate::store::writer::bytes_of;
use anyhow::{Context, ensure};
use prost::Message;
use quorate_tests::loki::{PushRequest, PushedEntry, PushedStream};
use quorate_tests::usage;
use std::collections::BTreeMap;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

/// Just under Promtail's default batch of 1 MiB.
const REQUEST_LINES: usize = 5_000;
/// Longer than VictoriaLogs' interval between flushes.
const QUIET: Duration = Duration::from_secs(6);
const IDLE_SHARE: f64 = 0.02;
const SETTLED_MAX: Duration = Duration::from_secs(600);
const MIB: f64 = (1 << 20) as f64;

/// What the workload cost one server.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    /// From the first request until the server is idle.
    pub cpu_s: f64,
    /// After a clean stop, with the WAL.
    pub disk_mib: f64,
}

/// Loads empty servers. Returns their costs, and the results of the corpus' queries.
pub async fn load(
    installs: &[Install<'_>],
    workload: &Workload,
) -> anyhow::Result<(Vec<Cost>, Vec<Expected>)> {
    let mut hosts = Vec::new();
    for install in installs {
        hosts.push(install.start().await?);
    }
    let before = cpu(&hosts)?;
    let expected = push(&hosts, workload)?;
    let after =
        tokio::time::timeout(SETTLED_MAX, settle(&hosts)).await.context("a server did not settle")??;
    let mut costs = Vec::new();
    for (index, (host, install)) in hosts.into_iter().zip(installs).enumerate() {
        host.stop().await?;
        let cpu_s = (after[index] - before[index]).as_secs_f64();
        let disk_mib = bytes_of(&install.data())? as f64 / MIB;
        println!("  {:?}: CPU {cpu_s:.1} s, disk {disk_mib:.1} MiB", install.product);
        costs.push(Cost { cpu_s, disk_mib });
    }
    Ok((costs, expected))
}

fn push(hosts: &[Host], workload: &Workload) -> anyhow::Result<Vec<Expected>> {
    let mut connections = hosts.iter().map(Host::connect).collect::<anyhow::Result<Vec<_>>>()?;
    std::thread::scope(|scope| {
        let (sender, requests) = sync_channel(4);
        let generator = scope.spawn(move || generate(workload, &sender));
        for body in requests {
            for (host, connection) in hosts.iter().zip(&mut connections) {
                let path = match host.product {
                    Product::Quorate => "/loki/api/v1/push",
                    Product::VictoriaLogs => "/insert/loki/api/v1/push?_msg_field=msg",
                };
                let (status, text) =
                    connection.post(path, "Content-Type: application/x-protobuf\r\n", &body)?;
                ensure!(status == 204, "{path} returned {status}: {}", String::from_utf8_lossy(&text));
            }
        }
        generator.join().ok().context("the generator panicked")?
    })
}

fn generate(workload: &Workload, requests: &SyncSender<Vec<u8>>) -> anyhow::Result<Vec<Expected>> {
    let mut expected: Vec<_> =
        workload.corpus.queries().iter().map(|query| Expected::new(query.kind)).collect();
    let mut bytes = 0;
    for minute in 0..workload.minutes {
        let lines = workload.minute(minute);
        bytes += lines.iter().map(|line| line.text.len()).sum::<usize>();
        let end_s = (workload.start_ns + (minute + 1) * MINUTE_NS) / 1_000_000_000;
        expected.iter_mut().for_each(|result| result.add_minute(end_s, &lines));
        let mut lines = lines.into_iter();
        while lines.len() > 0 {
            requests.send(encode(workload.corpus, lines.by_ref().take(REQUEST_LINES))?)?;
        }
    }
    println!("{} lines, {:.0} MiB in {} minutes", workload.lines, bytes as f64 / MIB, workload.minutes);
    Ok(expected)
}

fn encode(corpus: Corpus, lines: impl Iterator<Item = Line>) -> anyhow::Result<Vec<u8>> {
    let mut streams = BTreeMap::<_, Vec<_>>::new();
    for Line { at_ns, host, text, fields } in lines {
        let (seconds, nanos) = (at_ns / 1_000_000_000, (at_ns % 1_000_000_000) as i32);
        let timestamp = prost_types::Timestamp { seconds, nanos };
        let entry = PushedEntry { timestamp, line: text, metadata: BTreeMap::new() };
        streams.entry((fields.app(), host)).or_default().push(entry);
    }
    let streams = streams
        .into_iter()
        .map(|((app, host), entries)| PushedStream { labels: corpus.labels(app, host), entries });
    Ok(snap::raw::Encoder::new().compress_vec(&PushRequest { streams: streams.collect() }.encode_to_vec())?)
}

/// Waits until all servers have finished sealing and merging, and returns their CPU times.
async fn settle(hosts: &[Host]) -> anyhow::Result<Vec<Duration>> {
    loop {
        let before = cpu(hosts)?;
        tokio::time::sleep(QUIET).await;
        let after = cpu(hosts)?;
        if before.iter().zip(&after).all(|(before, after)| *after - *before < QUIET.mul_f64(IDLE_SHARE)) {
            return Ok(after);
        }
    }
}

fn cpu(hosts: &[Host]) -> anyhow::Result<Vec<Duration>> {
    hosts.iter().map(|host| usage::cpu(host.pid)).collect()
}
