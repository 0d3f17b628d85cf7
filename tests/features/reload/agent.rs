//! A failed reload of an agent raises an alert, because the agent would not start again.

use quorate_proto::v1::{Liveness, MemberRole};
use quorate_tests::cluster::Cluster;
use quorate_tests::wait::{WAIT_MAX, eventually, require};
use quorate_tests::{programs, scraping};
use rustix::process::Signal;
use std::path::Path;

#[tokio::test]
async fn reload_failed_fires_for_an_agent_until_a_reload_succeeds() {
    let cluster = Cluster::configured(programs!(), &[], Some("rules.interval = '1s'")).await;
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let agent = scraping::start_agent(&cluster, Path::new(env!("CARGO_BIN_EXE_agent")), "n1", "");
    cluster.until_all("is up", &["n1"], Liveness::Up, WAIT_MAX).await;
    let missing_file = "[[check]]\nname = 'a'\nurl = 'http://127.0.0.1:1'\nbearer_token_file = '/missing'";
    for (config, is_firing) in [("nonsense = 1", true), ("", false), (missing_file, true)] {
        std::fs::write(cluster.dir().join("n1.toml"), config).unwrap();
        agent.signal(Signal::HUP);
        eventually("the alert", async || {
            let alerts = cluster.run_client(&["alerts", "-o", "csv"]).await.stdout;
            let is_it = |line: &str| line.contains("ReloadFailed") && line.contains("n1");
            require(alerts, |alerts| alerts.lines().any(is_it) == is_firing)
        })
        .await;
    }
}
