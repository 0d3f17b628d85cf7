//! ICMP checks across network namespaces, beside blackbox_exporter.

use super::service_state::{cli, until_status};
use quorate_proto::v1::{MemberRole, ServiceStatus};
use quorate_tests::cluster::{Cluster, UNBOUND};
use quorate_tests::netns::{Host, Network};
use quorate_tests::process::Process;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::servers::Server;
use quorate_tests::{http, programs};
use std::ffi::OsStr;

#[test]
#[ignore = "needs root and blackbox_exporter"]
fn pings_agree_with_blackbox_exporter_and_need_no_capability() {
    let network = Network::new(1).unwrap();
    network.hub.run(|| ping(&network)).unwrap();
}

/// Links the hub, at `fd00::1`, to a leaf at `fd00::2`.
fn add_ipv6(leaf: &Host) {
    let enter = leaf.prefix().join(" ");
    let name = enter.rsplit('/').next().unwrap();
    let script = format!(
        "ip link add six up type veth peer name six netns {name} && ip address add fd00::1/64 dev six nodad \
         && {enter} ip link set six up && {enter} ip address add fd00::2/64 dev six nodad"
    );
    assert!(std::process::Command::new("sh").args(["-c", &script]).status().unwrap().success());
}

/// Starts an agent without capabilities, as its unit does.
async fn start_agent(cluster: &Cluster, allow: &str) -> Process {
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let (program, dir) = (programs!().agent, cluster.agent_dir("n1"));
    let (program, dir) = (program.to_str().unwrap(), dir.to_str().unwrap());
    let args =
        ["--bounding-set=-all", "--inh-caps=-all", program, "run", "--stop-on-stdin-eof", "--dir", dir];
    let variables = [("QUORATE_REMOTE_CHECKS__ALLOW", allow), UNBOUND[0], UNBOUND[1]];
    Process::start_with(cluster.dir(), "n1", "setpriv".as_ref(), &args.map(OsStr::new), &variables)
}

async fn ping(network: &Network) {
    let (leaf, cluster) = (&network.leaves[0], Cluster::start(programs!()).await);
    add_ipv6(leaf);
    let _agent = start_agent(&cluster, &format!("['{}', 'fd00::/64', '10.77.1.1:80']", leaf.address)).await;
    let (four, agent) = (&*leaf.address, "--locations node=\"n1\" ");
    for (name, host, place) in [
        ("raw4", four, ""),
        ("raw6", "[fd00::2]", ""),
        ("four", four, agent),
        ("six", "[fd00::2]", agent),
        ("other", "10.77.1.1", agent),
    ] {
        let times = "--interval 1s --set degraded_after=20s --set down_after=20s --set timeout=2s";
        cli(&cluster, &format!("services add {name} icmp://{host} {place}{times}")).await;
    }
    until_status(&cluster, "raw4", ServiceStatus::Up, "").await;
    until_status(&cluster, "raw6", ServiceStatus::Up, "").await;
    until_status(&cluster, "other", ServiceStatus::Unknown, ": 10.77.1.1 is not allowed").await;
    until_status(&cluster, "four", ServiceStatus::Unknown, "sysctl -w net.ipv4.ping_group_range=\"0 0\"")
        .await;
    std::fs::write("/proc/sys/net/ipv4/ping_group_range", "0 0").unwrap();

    let config = cluster.dir().join("blackbox.yml");
    std::fs::write(&config, "modules: {icmp: {prober: icmp, timeout: 2s}}").unwrap();
    let flags = format!("--config.file={} --web.listen-address=127.0.0.1", config.display());
    let command = |port| format!("prometheus-blackbox-exporter {flags}:{port}");
    let peer = Server::start(cluster.dir(), "blackbox", command).await;
    let api = PrometheusApi::of(&cluster).await;
    let compare = async |service: &str, host: &str, success: f64| {
        api.until(&format!("probe_success{{service='{service}'}}"), &[success]).await;
        let path = format!("/probe?module=icmp&target={host}");
        let theirs = http::get(&peer.address.to_string(), &path, "").await.body;
        let lines =
            theirs.lines().filter(|line| line.starts_with("probe_")).filter_map(|it| it.split_once(' '));
        let lines: Vec<_> =
            lines.filter(|(name, _)| !name.ends_with("_hash") && !name.ends_with("_hop_limit")).collect();
        assert_eq!(lines.len(), 7, "{theirs}");
        for (series, value) in lines {
            let query = format!("{series} and on (service) probe_success{{service='{service}'}}");
            let ours = api.query(&query).await;
            assert_eq!(ours.len(), 1, "{query}");
            assert!(series.contains("_seconds") || ours[0].1 == value.parse::<f64>().unwrap(), "{query}");
        }
    };
    compare("four", four, 1.0).await;
    compare("six", "fd00::2", 1.0).await;
    api.until("count(probe_icmp_duration_seconds{phase='rtt'} > 0 < 2)", &[4.0]).await;

    network.cut(leaf).unwrap();
    until_status(&cluster, "four", ServiceStatus::Down, "no response within 2s").await;
    compare("four", four, 0.0).await;
    network.heal(leaf).unwrap();
    until_status(&cluster, "four", ServiceStatus::Up, "").await;
}
