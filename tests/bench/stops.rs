//! The time of one `CheckStop` among 1,000 virtual nodes, which list their services at once when they are asked.
//!
//! The nodes form groups of ten. Each runs an application, and a proxy whose pool has the group's applications. Twenty
//! clients outside the fleet use a floating address, which each node of the group can take.

mod node;
mod rollout;

use crate::join::start_on;
use crate::report::{Figure, median, percentile, with_command};
use anyhow::{Context, ensure};
use quorate_probe::host_services::{HostService, HostServices, Pool, ServiceClient};
use quorate_proto::current::CheckStopRequest;
use quorate_proto::current::maintenance_service_client::MaintenanceServiceClient;
use quorate_tests::Programs;
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::sink::{Sink, Turn, always};
use quorate_tests::swarm::Identity;
use quorate_tests::wait::eventually;
use std::net::{IpAddr, SocketAddr};
use tokio::task::JoinSet;

const GROUPS: u8 = 100;
const GROUP_NODES: u8 = 10;
const GROUP_CLIENTS: u8 = 20;
const PROXY_PORT: u16 = 443;
const APPLICATION_PORT: u16 = 8000;
const GOAL_MS: f64 = 100.0;

/// Asks about one node of each group.
pub async fn measure(programs: &Programs, core: Option<usize>) -> anyhow::Result<Vec<Figure>> {
    crate::sockets::raise_descriptor_limit()?;
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let cluster = start_on(core, programs.clone(), &sink).await?;
    let (identities, _nodes) = start_nodes(&cluster).await?;

    let is_covered = async || check_stop(&cluster, GROUPS - 1).await.map_err(|error| error.to_string());
    eventually("the last group to be covered", is_covered).await;

    let mut times_ms = Vec::new();
    for group in 0..GROUPS {
        let began = now();
        check_stop(&cluster, group).await?;
        times_ms.push(now().since(began).as_secs_f64() * 1e3);
    }

    let mut figures = vec![
        Figure::new("stops.check_ms_median", median(times_ms.clone()), "ms").goal(GOAL_MS),
        Figure::new("stops.check_ms_p95", percentile(times_ms, 95), "ms").goal(GOAL_MS),
    ];
    figures.extend(rollout::measure(&cluster, &identities).await?);
    Ok(with_command("--part stops", figures))
}

/// The nodes end when the result is dropped.
async fn start_nodes(cluster: &Cluster) -> anyhow::Result<(Vec<Identity>, JoinSet<anyhow::Result<()>>)> {
    let places: Vec<(u8, u8)> =
        (0..GROUPS).flat_map(|group| (0..GROUP_NODES).map(move |index| (group, index))).collect();
    let names: Vec<String> = places.iter().map(|(group, index)| name(*group, *index)).collect();
    let identities = cluster.enrol_observers(names).await;

    let mut nodes = JoinSet::new();
    for ((group, index), identity) in places.into_iter().zip(&identities) {
        let node = node::Node::connect(&cluster.ports.grpc, identity).await?;
        nodes.spawn(node.run(report(group, index)));
    }
    Ok((identities, nodes))
}

/// Fails unless all services are covered, because a refusal may skip the reading of the hosts.
async fn check_stop(cluster: &Cluster, group: u8) -> anyhow::Result<()> {
    let mut request = CheckStopRequest::default();
    request.nodes.push(name(group, 0));
    request.strict = true;

    let response = MaintenanceServiceClient::new(cluster.channel.clone()).check_stop(request).await?;
    let safety = response.into_inner().safety.context("the response has no verdict")?;
    let covered = safety.instances.iter().filter(|instance| instance.answer == "covered").count();
    ensure!(safety.safe && covered == 3, "the stop is not covered: {safety:?}");
    Ok(())
}

fn name(group: u8, index: u8) -> String {
    format!("node-{group}-{index}")
}

fn report(group: u8, index: u8) -> HostServices {
    let node_ip = |index: u8| IpAddr::from([10, 0, group, index + 1]);
    let own = node_ip(index);
    let others: Vec<IpAddr> = (0..GROUP_NODES).map(node_ip).filter(|ip| *ip != own).collect();
    let visitors: Vec<IpAddr> =
        (1..=GROUP_CLIENTS).map(|number| IpAddr::from([10, 1, group, number])).collect();

    let mut pool = Pool::default();
    pool.name = "shop".to_owned();
    pool.members = (0..GROUP_NODES).map(|index| SocketAddr::new(node_ip(index), APPLICATION_PORT)).collect();
    pool.passing = pool.members.clone();

    let floating = IpAddr::from([10, 2, group, 1]);
    let mut keepalived = HostService::default();
    keepalived.name = "keepalived".to_owned();
    keepalived.floating = Some([floating].into());

    let mut proxy = service("haproxy", SocketAddr::new(floating, PROXY_PORT), &visitors);
    proxy.servers = others.iter().map(|ip| SocketAddr::new(*ip, APPLICATION_PORT)).collect();
    proxy.pools.push(pool);

    let mut report = HostServices::default();
    report.services =
        vec![keepalived, proxy, service("shop", SocketAddr::new(own, APPLICATION_PORT), &others)];
    report.addresses.insert(own);
    report.sees_short_connections = true;
    report
}

fn service(name: &str, address: SocketAddr, clients: &[IpAddr]) -> HostService {
    let mut service = HostService::default();
    service.name = name.to_owned();
    service.supervisor = name.to_owned();
    service.program = name.to_owned();
    service.listeners.insert(address);

    for from in clients {
        let mut client = ServiceClient::new(*from, address);
        client.is_recent = true;
        client.is_regular = true;
        service.clients.push(client);
    }
    service
}
