//! Key rotation: agents through many renewals and a new root, some killed repeatedly; a copied key; expired
//! nodes; a killed aggregator.
//!
//! Certificates last 20 s here instead of 24 h, so each is renewed about every 7 s.

mod copied_key;
mod rejoin;
mod renewal;
mod switch;

use quorate_proto::v1;
use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::Cluster;
use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::wait::{eventually, require};
use std::time::Duration;

/// Lifetime of a node's certificate.
const LEAF_S: &str = "20";
const LEAF: Duration = Duration::from_secs(20);
/// Minimal sampling, because these tests run many agents.
const LITTLE: [(&str, &str); 1] = [(
    "QUORATE_SAMPLE__DISABLED",
    r#"["process", "filesystem", "diskstats", "netstat", "vmstat", "hwmon", "netclass", "cpufreq", "pressure"]"#,
)];

/// A cluster whose nodes renew all the time.
async fn cluster() -> Cluster {
    Cluster::start_with(programs!(), &[("QUORATE_IDENTITY__NODE_LEAF_S", LEAF_S)]).await
}

async fn enrol(cluster: &Cluster, names: &[String]) {
    for name in names {
        cluster.enrol(name, MemberRole::Voter, "").await;
    }
}

fn start(cluster: &Cluster, name: &str) -> Process {
    cluster.start_agent_with(name, &LITTLE)
}

fn names(prefix: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{prefix}{number:02}")).collect()
}

fn borrowed(names: &[String]) -> Vec<&str> {
    names.iter().map(String::as_str).collect()
}

async fn identity(cluster: &Cluster, name: &str) -> v1::NodeIdentity {
    cluster.node(name).await.identity.unwrap()
}

/// Waits until every node has used a key of at least this generation.
async fn until_generation(cluster: &Cluster, names: &[String], least: u64) {
    for name in names {
        let what = format!("generation {least} of {name}");
        eventually(&what, async || {
            require(identity(cluster, name).await, |identity| identity.generation >= least)
        })
        .await;
    }
}
