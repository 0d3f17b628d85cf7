//! Outages other than a crash, as the receiver sees them: a clean stop, a cut link, and planned work.

use quorate_proto::v1::alert_service_client::AlertServiceClient;
use quorate_proto::v1::{self, Health, Liveness, MemberRole, QuorumStatus};
use quorate_tests::chaos::{Admission, Chaos, Flow, Way, Weather};
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::programs;
use quorate_tests::sink::{Received, Sink, Turn, always};
use quorate_tests::wait::{WAIT_MAX, until};
use std::collections::BTreeSet;
use std::time::Duration;

const STOP_GRACE: Duration = Duration::from_secs(6);

async fn start(rules: &str) -> (Cluster, Sink) {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let config = format!(
        "[rules]\nstop_grace = '{}s'\n{rules}\n[notify.egress]\nallow = ['127.0.0.0/8']\n\
         [notify.receiver.team.webhook]\nurl = 'http://{}/'\n",
        STOP_GRACE.as_secs(),
        sink.address
    );
    (Cluster::configured(programs!(), &[], Some(&config)).await, sink)
}

/// Writes the rule `up == 0`, and returns the setting that loads it.
fn own_rule(dir: &std::path::Path, interval: &str) -> String {
    let file = dir.join("own.yml");
    let rule = "{alert: InstanceDown, expr: up == 0, labels: {severity: critical}}";
    std::fs::write(&file, format!("groups: [{{name: own, interval: {interval}, rules: [{rule}]}}]")).unwrap();
    format!("files = [{file:?}]")
}

/// `name node status` of each alert about nodes and quorum. Alerts about the load of the test machine are left out.
fn reported(received: &[Received]) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for alert in received.iter().flat_map(|page| page.json()["alerts"].as_array().unwrap().clone()) {
        let label = |name: &str| alert["labels"][name].as_str().unwrap_or("-").to_owned();
        if ["Node", "Quorum", "MassLoss", "InstanceDown"]
            .iter()
            .any(|name| label("alertname").starts_with(name))
        {
            all.insert(format!(
                "{} {} {}",
                label("alertname"),
                label("node"),
                alert["status"].as_str().unwrap()
            ));
        }
    }
    all
}

/// Everything that was reported, once a critical marker alert created now has reached the receiver.
async fn reported_so_far(cluster: &Cluster, sink: &Sink) -> Vec<String> {
    let request =
        v1::CreateAlertRequest { name: "Marker".into(), severity: "critical".into(), ..Default::default() };
    AlertServiceClient::new(cluster.channel.clone()).create_alert(request).await.unwrap();
    let received = sink.until(|received| received.iter().any(|page| page.body.contains("Marker"))).await;
    reported(&received).into_iter().collect()
}

#[tokio::test]
async fn a_stopped_node_is_reported_after_its_grace_and_stays_stopped_across_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, sink) = start(&own_rule(dir.path(), "1s")).await;
    for (name, role) in
        [("n1", MemberRole::Voter), ("n2", MemberRole::Observer), ("unstarted", MemberRole::Observer)]
    {
        cluster.enrol(name, role, "").await;
    }
    let (_n1, n2) = (cluster.start_agent("n1"), cluster.start_agent("n2"));
    cluster.until_all("are up", &["n1", "n2"], Liveness::Up, WAIT_MAX).await;

    let stopped = now();
    n2.stop().await;
    let received = sink.until(|received| reported(received).contains("NodeStopped n2 firing")).await;
    // The notification of `InstanceDown` can name the pending `NodeStopped` as its probable cause.
    let is_of_stop =
        |page: &&Received| reported(std::slice::from_ref(page)).contains("NodeStopped n2 firing");
    let page = received.iter().find(is_of_stop).unwrap();
    assert!(page.at.boot.since(stopped) >= STOP_GRACE);

    let cluster = cluster.restart_aggregator().await;
    cluster.until_all("is still stopped", &["n2"], Liveness::Left, WAIT_MAX).await;
    let is_confirmed =
        async || cluster.node("n2").await.node.is_some_and(|node| node.health() == Health::Unhealthy);
    until("the end of the start grace", is_confirmed).await;
    let record = cluster.recorder.record();
    assert_eq!(
        (record.liveness("n2"), record.liveness("unstarted")),
        (Some(Liveness::Left), Some(Liveness::Unknown))
    );

    let _n2 = cluster.start_agent("n2");
    sink.until(|received| reported(received).iter().filter(|line| line.ends_with("resolved")).count() == 2)
        .await;
    let expect = [
        "InstanceDown n2 firing",
        "InstanceDown n2 resolved",
        "NodeStopped n2 firing",
        "NodeStopped n2 resolved",
    ];
    assert_eq!(reported_so_far(&cluster, &sink).await, expect);
}

#[tokio::test]
async fn a_cut_link_to_a_small_cluster_is_one_notification_and_an_unknown_quorum() {
    let (cluster, sink) = start("").await;
    let link = Chaos::start(cluster.ports.grpc.clone(), 1).await.unwrap();
    let (names, mut agents) = (["n1", "n2", "n3"], Vec::new());
    for name in names {
        cluster.enrol(name, MemberRole::Voter, "").await;
        cluster.redirect(name, &link.address);
        agents.push(cluster.start_agent(name));
    }
    cluster.until_all("are up", &names, Liveness::Up, WAIT_MAX).await;

    link.set(Weather {
        admission: Admission::Swallow,
        ..Weather::both(Way { flow: Flow::Hold, ..Way::default() })
    });
    sink.until(|received| reported(received).contains("MassLoss - firing")).await;
    cluster.until("quorum is unknown", WAIT_MAX, |record| record.quorum() == QuorumStatus::Unknown).await;
    link.set(Weather::default());
    sink.until(|received| reported(received).contains("MassLoss - resolved")).await;
    assert_eq!(reported_so_far(&cluster, &sink).await, ["MassLoss - firing", "MassLoss - resolved"]);
}

#[tokio::test]
async fn a_rolling_restart_of_two_voters_under_maintenance_notifies_no_receiver() {
    // The hourly rule is evaluated only on request, and when a node returns.
    let dir = tempfile::tempdir().unwrap();
    let (cluster, sink) = start(&own_rule(dir.path(), "1h")).await;
    let (names, mut agents) = (["n1", "n2"], Vec::new());
    for name in names {
        cluster.enrol(name, MemberRole::Voter, "").await;
        agents.push(cluster.start_agent(name));
    }
    for name in names {
        cluster
            .until("is healthy", WAIT_MAX, |record| {
                record.all(&names, Liveness::Up) && record.health() == Health::Healthy
            })
            .await;
        assert_eq!(cluster.run_client(&["nodes", "maintenance", name, "on"]).await.code, Some(0));
        agents.remove(0).stop().await;
        cluster.until("quorum is lost", WAIT_MAX, |record| record.quorum() == QuorumStatus::Lost).await;
        let mut alerts = AlertServiceClient::new(cluster.channel.clone());
        alerts.check_alerts(v1::CheckAlertsRequest::default()).await.unwrap();
        assert!(cluster.run_client(&["alerts"]).await.stdout.contains("InstanceDown"));
        agents.push(cluster.start_agent(name));
        cluster.until_all("is back", &[name], Liveness::Up, WAIT_MAX).await;
        assert_eq!(cluster.run_client(&["nodes", "maintenance", name, "off"]).await.code, Some(0));
    }
    cluster.until("is healthy", WAIT_MAX, |record| record.health() == Health::Healthy).await;
    assert_eq!(reported_so_far(&cluster, &sink).await, [""; 0]);
}
