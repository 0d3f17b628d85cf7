//! Consul discovery against a real Consul with ACLs.

use super::Pair;
use quorate_tests::http::request;
use quorate_tests::scraping::free_address;
use quorate_tests::servers::{Server, UPSTREAM_PROMETHEUS};
use quorate_tests::wait::{eventually, require};
use serde_json::{Value, json};
use std::path::Path;

const TOKEN: &str = "8f1d1c5e-0000-4000-8000-000000000001";

async fn start(dir: &Path) -> Server {
    let command = |http: u16| {
        let [lan, server] = [(); 2].map(|()| free_address().port());
        let ports =
            json!({"http": http, "serf_lan": lan, "server": server, "serf_wan": -1, "dns": -1, "grpc": -1});
        let acl = json!({"enabled": true, "default_policy": "deny", "tokens": {"master": TOKEN}});
        let config =
            json!({"ports": ports, "acl": acl, "primary_datacenter": "dc1", "disable_update_check": true});
        std::fs::write(dir.join("consul.json"), config.to_string()).unwrap();
        format!(
            "consul agent -dev -bind=127.0.0.1 -client=127.0.0.1 -config-file={}/consul.json",
            dir.display()
        )
    };
    Server::start(dir, "consul", command).await
}

#[tokio::test]
#[ignore = "needs Prometheus and Consul"]
async fn consul_discovery_matches_prometheus_and_outlasts_consul() {
    let scratch = tempfile::tempdir().unwrap();
    let consul = start(scratch.path()).await;
    let put = async |action: &str, body: Value| {
        let (address, line) = (consul.address.to_string(), format!("PUT /v1/catalog/{action}"));
        let send = async || request(&address, TOKEN, &line, &body.to_string()).await;
        eventually(&line, async || require(send().await, |answer| answer.status == 200)).await;
    };
    let check = |id: &str, status: &str| json!([{"CheckID": id, "Name": id, "Status": status}]);
    let tagged = json!({"Service": "web", "ID": "w1", "Port": 80, "Tags": ["a", "b"], "Meta": {"x-y": "1"}});
    for (node, service, checks) in [
        ("one", tagged, check("disk", "warning")),
        ("two", json!({"Service": "web", "Port": 81, "Address": "2001:db8::1", "Tags": ["a"]}), json!([])),
        ("three", json!({"Service": "my db", "Port": 5432}), check("_node_maintenance", "critical")),
    ] {
        let (meta, addresses) = (json!({"rack": node}), json!({"wan": "203.0.113.1"}));
        let entry = json!({"Node": node, "Address": "192.0.2.1", "NodeMeta": meta, "TaggedAddresses": addresses,
            "Service": service, "Checks": checks});
        put("register", entry).await;
    }
    let source = |keys: &str| {
        format!(
            "consul_sd_configs: [{{server: '{}', token: {TOKEN}, refresh_interval: 1s, {keys}}}]",
            consul.address
        )
    };
    let jobs = [
        ("named", source("services: [web, my db, absent], tag_separator: ';'")),
        ("tagged", source("tags: [a, b], datacenter: dc1, allow_stale: false")),
        ("racked", source("node_meta: {rack: two}")),
    ];
    let pair = Pair::start(UPSTREAM_PROMETHEUS, &jobs, "", "").await;
    pair.until_same(5).await;
    put("deregister", json!({"Node": "one"})).await;
    pair.until_same(3).await;

    consul.process.kill();
    pair.until_failing("named", "connection refused", 3).await;
    assert!(!format!("{}{}", pair.ours.get("targets").await, pair.agent.log()).contains(TOKEN));
}
