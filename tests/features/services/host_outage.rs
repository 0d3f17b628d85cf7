//! A host with 30 checks dies and causes one notification, wherever the checks run.

use crate::services::service_state::{TIMES, pages, services, until_pages};
use quorate_proto::v1::alert_service_client::AlertServiceClient;
use quorate_proto::v1::{self, Liveness, MemberRole, ServiceStatus};
use quorate_tests::cluster::Cluster;
use quorate_tests::netns::{Host, Network};
use quorate_tests::programs;
use quorate_tests::sink::{Sink, Turn, always};
use quorate_tests::wait::{WAIT_MAX, eventually, require, until};
use rustix::process::Signal;
use serde_json::Value;
use std::net::{SocketAddr, TcpListener};
use tokio::task::JoinHandle;

const CHECKS: usize = 30;

async fn until_count(cluster: &Cluster, status: ServiceStatus, count: usize) {
    let found = async || services(cluster).await.iter().filter(|it| it.status() == status).count();
    eventually(&format!("{count} {status:?}"), async || require(found().await, |found| *found == count))
        .await;
}

/// Each notification as the name of its alerts and their number.
fn shapes(pages: &[Vec<Value>]) -> Vec<(&str, usize)> {
    pages.iter().map(|alerts| (alerts[0]["labels"]["alertname"].as_str().unwrap(), alerts.len())).collect()
}

/// Accepts connections on 30 ports of a host.
fn serve(host: &Host) -> Vec<(SocketAddr, JoinHandle<()>)> {
    let bind =
        async || (0..CHECKS).map(|_| TcpListener::bind((&*host.address, 0)).unwrap()).collect::<Vec<_>>();
    let accept = |listener: TcpListener| {
        listener.set_nonblocking(true).unwrap();
        let (address, listener) =
            (listener.local_addr().unwrap(), tokio::net::TcpListener::from_std(listener).unwrap());
        (address, tokio::spawn(async move { while listener.accept().await.is_ok() {} }))
    };
    host.run(bind).unwrap().into_iter().map(accept).collect()
}

#[tokio::test]
async fn checks_on_the_dead_agent_become_unknown() {
    let (sink, web) =
        (Sink::web(None, always(Turn::status(200))).await, Sink::web(None, always(Turn::status(200))).await);
    let cluster = Cluster::configured(programs!(), &[], Some(&sink.receiver())).await;
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let times = TIMES.replace('\n', ", ");
    let check = |at| format!("{{name = 's{at}', {times}url = 'http://{}/'}}", web.address);
    let checks = format!("[{}]", (0..CHECKS).map(check).collect::<Vec<_>>().join(", "));
    let agent = cluster.start_agent_with("n1", &[("QUORATE__CHECK", &checks)]);
    until_count(&cluster, ServiceStatus::Up, CHECKS).await;
    agent.kill();
    until_count(&cluster, ServiceStatus::Unknown, CHECKS).await;
    let _agent = cluster.start_agent_with("n1", &[("QUORATE__CHECK", &checks)]);
    until_pages(&sink, "resolved", 1).await;
    until_count(&cluster, ServiceStatus::Up, CHECKS).await;
    assert_eq!(shapes(&pages(&sink.received(), "firing")), [("NodeDown", 1)]);
}

#[test]
#[ignore = "needs root"]
fn dead_hosts_page_once_each() {
    let network = Network::new(2).unwrap();
    network.hub.run(|| cut_hosts(&network)).unwrap();
}

/// The aggregator checks a host with an agent, and another agent checks a host without one.
async fn cut_hosts(network: &Network) {
    let (monitored, bare) = (&network.leaves[0], &network.leaves[1]);
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let (mut config, mut servers) = (sink.receiver(), Vec::new());
    for (host, name, locations) in [(monitored, "a", ""), (bare, "b", "node=\"watcher\"")] {
        for (at, (address, server)) in serve(host).into_iter().enumerate() {
            config += &format!(
                "[[check]]\nname = '{name}{at}'\nurl = 'tcp://{address}'\nlocations = '{locations}'\n\
                 interval = '4s'\ntimeout = '2s'\ndegraded_after = '2s'\nfor = '0s'\n"
            );
            servers.push(server);
        }
    }
    let cluster = Cluster::start_at(programs!(), &network.hub.address, &[]).await;
    cluster.configure(&config);
    cluster.aggregator.signal(Signal::TERM);
    let cluster = cluster.revive_aggregator().await;
    for name in ["n1", "watcher"] {
        cluster.enrol(name, MemberRole::Observer, "").await;
    }
    let allow = format!("['{}']", bare.address);
    let watcher = cluster.start_agent_with("watcher", &[("QUORATE_REMOTE_CHECKS__ALLOW", &allow)]);
    let _agents = [cluster.start_agent_on(monitored, "n1"), watcher];
    cluster.until_all("up", &["n1", "watcher"], Liveness::Up, WAIT_MAX).await;
    until_count(&cluster, ServiceStatus::Up, 2 * CHECKS).await;

    network.cut(monitored).unwrap();
    let mut alerts = AlertServiceClient::new(cluster.channel.clone());
    until("the alerts of n1 fire", async || {
        let all = alerts.list_alerts(v1::ListAlertsRequest::default()).await.unwrap().into_inner().alerts;
        all.iter().filter(|alert| alert.name == "ServiceDown").count() == CHECKS
    })
    .await;
    network.cut(bare).unwrap();
    assert_eq!(shapes(&until_pages(&sink, "firing", 2).await), [("NodeDown", 1), ("ServiceDown", CHECKS)]);

    servers[0].abort();
    network.leaves.iter().for_each(|host| network.heal(host).unwrap());
    let firing = until_pages(&sink, "firing", 3).await;
    assert_eq!(
        (shapes(&firing[2..]), &firing[2][0]["labels"]["service"]),
        (vec![("ServiceDown", 1)], &"a0".into())
    );
    let resolved = until_pages(&sink, "resolved", 2).await;
    let mut resolved = shapes(&resolved);
    resolved.sort_unstable();
    assert_eq!(resolved, [("NodeDown", 1), ("ServiceDown", CHECKS)]);
}
