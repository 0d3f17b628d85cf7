//! DNS discovery against dnsmasq.

use super::{Pair, with_mounts};
use quorate_tests::process::Process;
use quorate_tests::scraping::{free_address, until_listening};
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::path::Path;

async fn dnsmasq(dir: &Path, server: SocketAddr, records: &str) -> Process {
    let flags =
        "--keep-in-foreground --conf-file=/dev/null --pid-file= --no-resolv --no-hosts --bind-interfaces";
    let flags = format!("{flags} --listen-address={} --local=/#/ {records}", server.ip());
    let flags: Vec<&OsStr> = flags.split_whitespace().map(OsStr::new).collect();
    let process = Process::start(dir, "dnsmasq", Path::new("dnsmasq"), &flags);
    until_listening(server).await;
    process
}

#[tokio::test]
#[ignore = "needs root, Prometheus and dnsmasq"]
async fn dns_discovery_matches_prometheus_and_outlasts_the_name_server() {
    let scratch = tempfile::tempdir().unwrap();
    let (dir, [high, low]) = (scratch.path(), free_address().port().to_be_bytes());
    // Name servers have no other port, so the address must be unique.
    let server = SocketAddr::from(([127, 53, high, low], 53));
    std::fs::write(
        dir.join("resolv.conf"),
        format!("nameserver {}\nsearch other.test shop.test\n", server.ip()),
    )
    .unwrap();
    let wrapper = with_mounts(&format!("mount --bind {}/resolv.conf /etc/resolv.conf", dir.display()));
    // Too many for one datagram.
    let many: String =
        (1..=30).map(|n| format!(" --srv-host=_metrics._tcp.shop.test,web-{n}.shop.test,{n}")).collect();
    let hosts = "--host-record=db.shop.test,192.0.2.1,2001:db8::1 --cname=alias.shop.test,db.shop.test";
    let mut process = dnsmasq(dir, server, &format!("{hosts} {many}")).await;
    let source = |keys: &str| format!("dns_sd_configs: [{{{keys}, refresh_interval: 1s}}]");
    let jobs = [
        ("srv", source("names: [_metrics._tcp.shop.test., _none._tcp.shop.test]")),
        ("a", source("names: [db, alias.shop.test], type: A, port: 9")),
        ("aaaa", source("names: [db.shop.test], type: aaaa, port: 9")),
    ];
    let pair = Pair::start("prometheus", &jobs, &wrapper, "").await;
    pair.until_same(33).await;

    process.kill();
    process.ended().await;
    pair.until_failing("srv", "dns_sd_configs[0]: \"_metrics._tcp.shop.test.\": failed to query", 33).await;
    let _process = dnsmasq(dir, server, hosts).await;
    pair.until_same(3).await;
}
