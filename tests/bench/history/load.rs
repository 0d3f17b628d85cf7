//! Loads a dataset into the aggregator and VictoriaMetrics, and measures what that costs each of them.

use super::data::{Dataset, Source};
use super::remote::{self, Shape};
use super::settle::{Disk, Rollups, disk, settle};
use super::{Servers, frames};
use crate::query::host::Host;
use futures_util::future::try_join_all;
use quorate_tests::measure::server::{Place, Server};
use std::time::Duration;

/// What a load cost one server.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    /// From the first request until the server has settled.
    pub cpu: Duration,
    pub disk: Disk,
}

/// Loads the dataset into empty servers. Returns the aggregator's cost, then the peer's. The CPU time of agent frames
/// is spent in this process, and is not included.
pub async fn load(
    servers: &Servers<'_>,
    dataset: &Dataset,
    shape: Shape,
    rollups: Rollups,
) -> anyhow::Result<Vec<Cost>> {
    if dataset.source == Source::Agents {
        let place = Place::below(Some(&servers.directory), "quorate")?;
        let history = place.path().join("state/history");
        let server = Server::start_in(place, servers.program, None, &[]).await?;
        for node in 0..dataset.nodes {
            server.enrol(&format!("n{node}")).await?;
        }
        server.stop().await?;
        frames::write(dataset, &history)?;
    }
    let mut hosts = vec![servers.own().await?];
    if servers.has_peer {
        hosts.push(servers.peer().await?);
    }
    let before = hosts.iter().map(Host::cpu).collect::<anyhow::Result<Vec<_>>>()?;
    let receivers = hosts.iter().filter(|host| dataset.source == Source::Remote || !host.is_own());
    remote::write(dataset, shape, &receivers.collect::<Vec<_>>())?;
    let costs = hosts.iter().zip(before).map(|(host, before)| async move {
        let loaded = host.cpu()? - before;
        settle(host, dataset, rollups).await?;
        let cost = Cost { cpu: host.cpu()? - before, disk: disk(host) };
        let megabytes = |bytes: u64| bytes as f64 / 1e6;
        println!(
            "  {:<15} CPU {:.2} s, {:.2} s of it until the last response; \
             disk {:.1} MB (WAL {:.1}, rollups {:.1}), {:.3} bytes per sample",
            host.about.split(' ').next().unwrap_or_default(),
            cost.cpu.as_secs_f64(),
            loaded.as_secs_f64(),
            megabytes(cost.disk.total),
            megabytes(cost.disk.wal),
            megabytes(cost.disk.rollups),
            cost.disk.total as f64 / dataset.samples() as f64,
        );
        anyhow::Ok(cost)
    });
    let costs = try_join_all(costs).await?;
    try_join_all(hosts.into_iter().map(Host::stop)).await?;
    Ok(costs)
}
