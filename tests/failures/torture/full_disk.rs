//! With a full disk the aggregator reports the fault, keeps evaluating health, retains its data, and catches up once
//! there is space.

use crate::torture::fleet::{Fleet, Wrong};
use crate::torture::verdict::{is_long, verdict};
use crate::torture::volume::Volume;
use quorate_proto::v1::create_token_request::Subject;
use quorate_proto::v1::{Liveness, MemberRole, NodeDeclaration, Role};
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::figure::at_most;
use quorate_tests::http::request;
use quorate_tests::programs;
use quorate_tests::sink::{Received, Sink, Turn, each};
use quorate_tests::wait::WAIT_MAX;
use quorate_tests::web_session::WebSession;
use rustix::process::Signal;
use sqlx::{Connection, SqliteConnection};
use std::ffi::OsStr;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

const RECOVERED_MAX: Duration = Duration::from_secs(60);
const FAILING: &str = "failed to write samples to disk";
const RECOVERED: &str = "writing samples to disk again";

/// The resource that the disk runs out of.
enum Shortage {
    Bytes,
    /// Does not affect writes to existing files.
    Inodes,
}

#[tokio::test]
#[ignore = "needs root"]
async fn recovers_from_full_disk_without_loss() {
    full("size=64m,mode=700", Shortage::Bytes).await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn recovers_from_inode_exhaustion_without_loss() {
    full("size=64m,nr_inodes=300,mode=700", Shortage::Inodes).await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn alerting_survives_restarts_on_a_full_disk() {
    let volume = Volume::tmpfs("size=64m,mode=700").unwrap();
    let sink = Sink::web(None, each(vec![Turn::status(200)])).await;
    let notified = async |kind: &str| {
        let is_it = |one: &Received| one.json()["kind"] == kind && one.body.contains("\"NodeDown\"");
        sink.until(|received| received.iter().any(is_it)).await
    };
    let cluster = Cluster::start_in(programs!(), &volume.state()).await;
    cluster.configure(&format!(
        "identity.node_leaf_s = 10\n[notify]\negress.allow = ['127.0.0.1/32']\nreceiver.team.webhook.url = 'http://{}/'",
        sink.address
    ));
    let (kept, ended) =
        (WebSession::log_in(&cluster, "ann").await, WebSession::log_in(&cluster, "bob").await);
    let cluster = restart_full(cluster, &volume, "first").await;
    assert_eq!(WebSession::log_in(&cluster, "eve").await.status(&cluster).await, 200);
    ended.log_out(&cluster).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let agent = cluster.start_agent("n1");
    cluster.aggregator.until_logged("generation 2 in use").await;
    let silenced =
        cluster.run_client(&["silence", "add", "node=db", "--for", "1h", "--comment", "new disk"]).await;
    assert_eq!(silenced.code, Some(0), "{}", silenced.stderr);
    cluster.person("vera", Role::Viewer).await;
    let revoked = cluster.run_client(&["users", "revoke", "vera", "--yes"]).await;
    assert_eq!(revoked.code, Some(0), "{}", revoked.stderr);
    agent.kill();
    notified("firing").await;
    // A second writer could not see the WAL index in memory, and would corrupt the database.
    let refused = cluster.run_aggregator(&["init", "--recover"]).await;
    assert!(refused.stderr.contains("database is locked"), "{}", refused.stderr);

    let cluster = restart_full(cluster, &volume, "second").await;
    assert_eq!((kept.status(&cluster).await, ended.status(&cluster).await), (200, 401));
    let _agent = cluster.start_agent("n1");
    notified("resolved").await;
    assert!(cluster.run_client(&["silence"]).await.stdout.contains("new disk"));
    assert!(cluster.run_client(&["users", "-o", "csv"]).await.stdout.contains("vera,viewer,revoked"));
}

#[tokio::test]
#[ignore = "needs root"]
async fn admin_routes_report_a_full_disk() {
    let volume = Volume::tmpfs("size=64m,mode=700").unwrap();
    // A volume this small has no history reserve, whose release would give the registry room again.
    let cluster = Cluster::start_in(programs!(), &volume.state()).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let token = cluster.http_token("script", Role::Admin).await.token;
    let call = async |(line, body): (&str, &str)| request(&cluster.ports.http, &token, line, body).await;
    let changes = [
        ("POST /api/v1/tokens", r#"{"kind": "join"}"#),
        ("PUT /api/v1/nodes/n1/maintenance", "{}"),
        ("DELETE /api/v1/nodes/n1?action=forget", ""),
    ];
    let filler = volume.place().join("filler");
    std::fs::create_dir(&filler).unwrap();
    let options = quorate_identity::sqlite::options(&volume.state().join("registry.db"));
    let mut registry = SqliteConnection::connect_with(&options).await.unwrap();
    sqlx::query("CREATE TABLE filler (bytes BLOB)").execute(&mut registry).await.unwrap();
    fill_bytes(&filler);
    // Use up the registry's own reserve.
    for bytes in [1 << 18, 1] {
        let insert = || sqlx::query("INSERT INTO filler VALUES (zeroblob($1))").bind(bytes);
        while insert().execute(&mut registry).await.is_ok() {}
    }
    for change in changes {
        let response = call(change).await;
        assert!(response.status == 503 && response.body.contains("disk is full"), "{change:?}: {response:?}");
    }
    assert_eq!(call(("GET /api/v1/tokens", "")).await.status, 200);
    std::fs::remove_dir_all(&filler).unwrap();
    for change in changes {
        assert_eq!(call(change).await.status, 200, "{change:?}");
    }
}

/// Stops the aggregator, takes every byte that is free or that a start would free, and starts it.
async fn restart_full(mut cluster: Cluster, volume: &Volume, filler: &str) -> Cluster {
    cluster.aggregator.signal(Signal::TERM);
    assert!(cluster.aggregator.ended().await.success());
    for index in ["registry.db-shm", "alerts.db-shm"] {
        File::create(volume.state().join(index)).unwrap();
    }
    let filler = volume.place().join(filler);
    std::fs::create_dir(&filler).unwrap();
    fill_bytes(&filler);
    cluster.revive_aggregator().await
}

async fn full(options: &str, shortage: Shortage) {
    let volume = Volume::tmpfs(options).unwrap();
    let mut cluster = Cluster::start_in(programs!(), &volume.state()).await;
    let mut fleet = Fleet::start(&cluster, 20, 100, 2).await;
    let later = NodeDeclaration {
        name: "later".into(),
        role: MemberRole::Observer.into(),
        ..NodeDeclaration::default()
    };
    let token = cluster.token(Subject::Node(later)).await.token;
    fleet.until_durable().await;

    let filler = volume.place().join("filler");
    std::fs::create_dir(&filler).unwrap();
    match shortage {
        Shortage::Bytes => fill_bytes(&filler),
        Shortage::Inodes => {
            fill_inodes(&filler);
            cluster = restart(cluster, &fleet).await;
        }
    }
    cluster.aggregator.until_logged(FAILING).await;
    evaluates_health(&cluster, &mut fleet).await;
    // It can be started, too.
    cluster = restart(cluster, &fleet).await;
    tokio::time::sleep(Duration::from_secs(if is_long() { 60 } else { 5 })).await;

    std::fs::remove_dir_all(&filler).unwrap();
    let took = fleet.until_durable().await;
    at_most("full_disk.recovered_ms", &[took], RECOVERED_MAX);
    cluster.aggregator.until_logged(RECOVERED).await;
    enrols(&cluster, &token).await;
    assert_eq!(cluster.list().await.len(), 23, "nobody was forgotten");
    let wrong = fleet.verify(&cluster, &(0..100).step_by(20).collect::<Vec<_>>()).await;
    assert_eq!(wrong, Wrong::default());
    verdict("P13", &[("full", &1), ("recovered_ms", &took.as_millis()), ("missing", &wrong.missing)]);
}

async fn restart(cluster: Cluster, fleet: &Fleet) -> Cluster {
    cluster.aggregator.kill();
    let cluster = cluster.revive_aggregator().await;
    fleet.until_up(&cluster).await;
    cluster
}

/// A node that falls silent is down, and up again when it is back.
pub async fn evaluates_health(cluster: &Cluster, fleet: &mut Fleet) {
    let begin = now();
    fleet.agents[1].freeze();
    cluster.until_became("real-1", Liveness::Down, begin, WAIT_MAX).await;
    fleet.agents[1].thaw();
    cluster.until_all("is up", &["real-1"], Liveness::Up, WAIT_MAX).await;
    let gone = fleet.agents[1].name.clone();
    fleet.stood_still(&gone);
}

/// A token created earlier still works.
async fn enrols(cluster: &Cluster, token: &str) {
    let dir = cluster.agent_dir("later");
    let args = ["enroll", "--token", token, "--dir"].map(OsStr::new);
    let ended = cluster.run_agent("enroll-later", &[&args, &[dir.as_os_str()][..]].concat()).await;
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    // It is known after the next sweep.
    cluster.until("`later` is known", WAIT_MAX, |record| record.nodes.contains_key("later")).await;
}

/// Fills a file system.
pub fn fill_bytes(filler: &Path) {
    let mut file = File::create(filler.join("bytes")).unwrap();
    for bytes in [1 << 20, 4_096, 1] {
        while file.write_all(&vec![b'x'; bytes]).is_ok() {}
    }
}

/// Creates files until the inodes run out.
fn fill_inodes(filler: &Path) {
    (0_u32..).find(|at| File::create(filler.join(at.to_string())).is_err());
}
