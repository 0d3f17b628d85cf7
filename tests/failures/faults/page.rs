//! One cause gives one page, whatever its size: three quarters of the voters go silent or are reset by a rebooting
//! firewall. A paused aggregator causes no page.

use quorate_proto::v1::alert_service_client::AlertServiceClient;
use quorate_proto::v1::{self, Liveness, MemberRole};
use quorate_tests::chaos::{Admission, Chaos, Flow, Way, Weather};
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::sink::{Received, Sink, Turn, always};
use quorate_tests::swarm::mix::Mix;
use quorate_tests::swarm::{Callers, Identity, Plan, Profile, Swarm, enrol};
use quorate_tests::wait::{WAIT_MAX, until};
use rustix::process::Signal;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Alerts about nodes and clusters. Resource alerts about the test machine are ignored.
const CLUSTER: [&str; 4] = ["NodeDown", "MassLoss", "QuorumAtRisk", "QuorumLost"];
/// Longer than it takes until a node is down.
const SLEEP: Duration = Duration::from_secs(8);
/// After an aggregator pause, silently lost nodes are marked down after this time. The default 30 s would make the test
/// take over a minute. Disconnected agents retry within 5 s and must be back in time.
const SILENT: &str = "[evaluate]\nmass_loss_silent_ms = 10000\n";

/// The alerts notified as firing, with their page counts.
fn firing_counts(received: &[Received]) -> BTreeMap<String, usize> {
    let mut pages: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for page in received.iter().filter(|page| page.json()["kind"] == "firing") {
        for alert in page.json()["alerts"].as_array().unwrap() {
            let name = alert["labels"]["alertname"].as_str().unwrap().to_owned();
            pages.entry(name).or_default().insert(page.header("idempotency-key").unwrap());
        }
    }
    pages.into_iter().map(|(name, keys)| (name, keys.len())).collect()
}

/// Sends a marker alert. Earlier alerts are notified first, because all are critical and have no group wait.
async fn mark(cluster: &Cluster, sink: &Sink, name: &str) -> BTreeMap<String, usize> {
    let request =
        v1::CreateAlertRequest { name: name.into(), severity: "critical".into(), ..Default::default() };
    AlertServiceClient::new(cluster.channel.clone()).create_alert(request).await.unwrap();
    let mut reported =
        firing_counts(&sink.until(|received| firing_counts(received).contains_key(name)).await);
    reported.retain(|name, _| CLUSTER.contains(&name.as_str()));
    reported
}

fn swarm(address: &str, callers: Callers, identities: &[Identity]) -> Swarm {
    let profile = Profile::new(7, Mix::Quiet, 10);
    let plan = Plan { address: address.to_owned(), profile, callers, ramp: Duration::from_secs(2) };
    Swarm::start(&plan, identities.to_vec())
}

/// Reloads with another configuration.
async fn reload(cluster: &Cluster, config: &str) {
    cluster.configure(config);
    cluster.aggregator.signal(Signal::HUP);
    until("the reload", async || cluster.status().await.configuration.unwrap().revision > 1).await;
}

#[tokio::test]
async fn mass_node_loss_pages_once() {
    mass_loss(20).await;
}

#[tokio::test]
#[ignore = "needs minutes"]
async fn long_mass_loss_of_150_nodes_pages_once() {
    mass_loss(200).await;
}

async fn mass_loss(nodes: usize) {
    let lost = nodes * 3 / 4;
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let config = format!(
        "[limits.door]\nunproven_per_address_max = 1000\n\
         [notify.egress]\nallow = [\"127.0.0.0/8\"]\n[notify.receiver.team.webhook]\nurl = \"http://{}/\"\n",
        sink.address
    );
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    let names: Vec<String> = (0..nodes).map(|at| format!("node-{at}")).collect();
    let role = MemberRole::Voter.into();
    let declare = |name: &String| v1::NodeDeclaration { name: name.clone(), role, ..Default::default() };
    let identities = enrol(&cluster.channel, names.iter().map(declare).collect()).await.unwrap();
    let chaos = Chaos::start(cluster.ports.grpc.clone(), 3).await.unwrap();
    let _near = swarm(&cluster.ports.grpc, Callers::Apart, &identities[lost..]);
    let _far = swarm(&chaos.address, Callers::Together, &identities[..lost]);
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    cluster.until_all("are up", &names, Liveness::Up, WAIT_MAX).await;

    cluster.aggregator.freeze();
    tokio::time::sleep(SLEEP).await;
    cluster.aggregator.thaw();
    assert_eq!(mark(&cluster, &sink, "MarkOfSleep").await, BTreeMap::new());
    cluster.until_all("are up after it slept", &names, Liveness::Up, WAIT_MAX).await;
    reload(&cluster, &format!("{SILENT}{config}")).await;

    let hold = Way { flow: Flow::Hold, ..Way::default() };
    chaos.set(Weather { admission: Admission::Swallow, ..Weather::both(hold) });
    cluster.until_all("are down silently", &names[..lost], Liveness::Down, WAIT_MAX).await;
    let one = |pages| BTreeMap::from([("MassLoss".to_owned(), pages)]);
    let is_reported = |received: &[Received], pages| firing_counts(received).get("MassLoss") == Some(&pages);
    sink.until(|received| is_reported(received, 1)).await;
    assert_eq!(mark(&cluster, &sink, "MarkOfSilence").await, one(1));
    chaos.set(Weather::default());
    cluster.until_all("are back", &names, Liveness::Up, WAIT_MAX).await;
    let is_over = |page: &Received| page.json()["kind"] == "resolved";
    sink.until(|received| received.iter().any(is_over)).await;

    chaos.set(Weather { admission: Admission::Reset, ..Weather::default() });
    chaos.reset();
    cluster.until_all("are down by resets", &names[..lost], Liveness::Down, WAIT_MAX).await;
    sink.until(|received| is_reported(received, 2)).await;
    assert_eq!(mark(&cluster, &sink, "MarkOfResets").await, one(2));
}
