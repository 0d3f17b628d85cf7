//! The aggregator is killed with one alert about to fire, one acknowledged and a silence just created. Users see no
//! effect.

use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1::alert_service_client::AlertServiceClient;
use quorate_proto::v1::silence_service_client::SilenceServiceClient;
use quorate_proto::v1::{self, AlertState, Liveness, MemberRole};
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::programs;
use quorate_tests::sink::{Received, Sink, Turn, always};
use quorate_tests::wait::{WAIT_MAX, until_some};
use std::collections::BTreeSet;
use std::time::Duration;

/// How long two of the rules have to hold.
const FOR: Duration = Duration::from_secs(20);
const RULES: &str = r#"
[[rule]]
name = "Known"
expr = "quorate_node_up{node='n1'} == 1"
severity = "critical"
[[rule]]
name = "Slow"
expr = "quorate_node_up{node='n1'} == 1"
for = "20s"
severity = "critical"
[[rule]]
name = "Quiet"
expr = "quorate_node_up{node='n1'} == 1"
for = "20s"
severity = "critical"
"#;

/// The alert of a rule, if it is in a state.
async fn alert(cluster: &Cluster, name: &str, state: AlertState) -> Option<v1::Alert> {
    let request = v1::ListAlertsRequest { states: vec![state.into()], ..Default::default() };
    let answer = AlertServiceClient::new(cluster.channel.clone()).list_alerts(request).await.unwrap();
    answer.into_inner().alerts.into_iter().find(|alert| alert.name == name)
}

/// The distinct firing, reminder and escalation pages for an alert, ignoring resends.
fn pages(received: &[Received], name: &str) -> BTreeSet<String> {
    let wakes = |one: &&Received| {
        let body = one.json();
        let mut alerts = body["alerts"].as_array().unwrap().iter();
        ["firing", "reminder", "escalation"].iter().any(|kind| body["kind"] == **kind)
            && alerts.any(|alert| alert["labels"]["alertname"] == *name)
    };
    received.iter().filter(wakes).map(|page| page.header("idempotency-key").unwrap().to_owned()).collect()
}

/// The time elapsed since a timestamp.
fn age(since: Option<prost_types::Timestamp>) -> Duration {
    let since = since.unwrap();
    let since = since.seconds as f64 + f64::from(since.nanos) / 1e9;
    Duration::from_secs_f64((SystemClock.now().wall.as_secs_f64() - since).max(0.0))
}

#[tokio::test]
async fn alerts_acknowledgements_and_silences_survive_kill() {
    let (dir, sink) = (tempfile::tempdir().unwrap(), Sink::web(None, always(Turn::status(200))).await);
    let rules = dir.path().join("own.toml");
    std::fs::write(&rules, RULES).unwrap();
    let config = format!("[rules]\nfiles = [{:?}]\n{}", rules.to_str().unwrap(), sink.receiver());
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let _agent = cluster.start_agent("n1");
    let known = until_some("an alert", async || alert(&cluster, "Known", AlertState::Firing).await).await;
    let slow = until_some("another", async || alert(&cluster, "Slow", AlertState::Pending).await).await;
    sink.until(|received| !pages(received, "Known").is_empty()).await;

    tokio::time::sleep((FOR / 2).saturating_sub(age(slow.since))).await;
    let ack =
        v1::AcknowledgeAlertRequest { alert_id: known.id, message: "mine".into(), ..Default::default() };
    AlertServiceClient::new(cluster.channel.clone()).acknowledge_alert(ack).await.unwrap();
    let silence = v1::CreateSilenceRequest {
        matchers: vec!["alertname=\"Quiet\"".into()],
        lasts: Some(prost_types::Duration { seconds: 3_600, nanos: 0 }),
        comment: "a moment before".into(),
        ..Default::default()
    };
    let made = SilenceServiceClient::new(cluster.channel.clone()).create_silence(silence).await.unwrap();
    let (killed, held) = (now(), age(slow.since));
    cluster.aggregator.kill();
    let cluster = cluster.revive_aggregator().await;

    // The `for` timer pauses while the condition is unknown.
    let up = cluster.until_became("n1", Liveness::Up, killed, WAIT_MAX).await;
    let received = sink.until(|received| !pages(received, "Slow").is_empty()).await;
    let fired = received.iter().find(|page| !pages(std::slice::from_ref(*page), "Slow").is_empty()).unwrap();
    let (fired, remaining) = (fired.at.boot.since(killed), FOR.saturating_sub(held));
    // A timer that was skipped would fire as soon as the node is up.
    assert!(fired + Duration::from_secs(2) >= remaining, "fired after {fired:?}, with {remaining:?} to go");
    let due = up + remaining;
    assert!(fired.abs_diff(due) <= FOR / 2, "fired after {fired:?}, due after {due:?}");

    until_some("what is silenced", async || alert(&cluster, "Quiet", AlertState::Firing).await).await;
    let mark =
        v1::CreateAlertRequest { name: "Mark".into(), severity: "critical".into(), ..Default::default() };
    AlertServiceClient::new(cluster.channel.clone()).create_alert(mark).await.unwrap();
    let received = sink.until(|received| !pages(received, "Mark").is_empty()).await;
    assert_eq!((pages(&received, "Known").len(), pages(&received, "Quiet").len()), (1, 0), "{received:#?}");
    let acked = alert(&cluster, "Known", AlertState::Acknowledged).await.expect("somebody looks after it");
    assert_eq!(acked.ack.unwrap().ack_message, "mine");
    let mut silences = SilenceServiceClient::new(cluster.channel.clone());
    let silences = silences.list_silences(v1::ListSilencesRequest::default()).await.unwrap().into_inner();
    let made = made.into_inner().silence.unwrap();
    assert!(silences.silences.iter().any(|silence| silence.id == made.id), "{silences:?}");
}
