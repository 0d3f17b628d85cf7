//! The standby and the lease on real processes: provisioning, handover, a paused leader and a hung database.

use quorate_db::testing::TestServer;
use quorate_proto::v1::{Liveness, MemberRole};
use quorate_tests::chaos::{Admission, Chaos, Flow, Way, Weather};
use quorate_tests::cluster::Cluster;
use quorate_tests::pair::{Peer, until_leading};
use quorate_tests::process::{Ended, Process};
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::sink::{Received, Sink, Turn, always};
use quorate_tests::wait::{WAIT_MAX, eventually};
use quorate_tests::{http, programs};
use rustix::process::Signal;
use std::ffi::OsStr;
use std::path::Path;
use tokio::net::UnixDatagram;

/// Waits until the process has logged `text` this many times.
async fn until_logged(process: &Process, text: &str, times: usize) {
    eventually(text, async || {
        let log = process.log();
        (log.matches(text).count() >= times).then_some(()).ok_or(log)
    })
    .await;
}

/// Waits for a message to the service manager.
async fn until_notified(socket: &UnixDatagram, text: &str) {
    let receive = async {
        let mut bytes = [0; 2048];
        loop {
            let length = socket.recv(&mut bytes).await.unwrap();
            if String::from_utf8_lossy(&bytes[..length]).contains(text) {
                return;
            }
        }
    };
    tokio::time::timeout(WAIT_MAX, receive).await.unwrap_or_else(|_| panic!("no {text:?}"));
}

fn node_down<'a>(received: &'a [Received], node: &str) -> Option<&'a Received> {
    let is_it = |alert: &serde_json::Value| {
        alert["labels"]["alertname"] == "NodeDown" && alert["labels"]["node"] == node
    };
    received
        .iter()
        .find(|page| page.json()["alerts"].as_array().is_some_and(|alerts| alerts.iter().any(is_it)))
}

async fn run(dir: &Path, program: &Path, args: &[&str]) -> Ended {
    Process::run(dir, "command", program, &args.iter().map(OsStr::new).collect::<Vec<_>>()).await
}

/// A second host that is set up as the documentation says.
async fn import_ca(cluster: &Cluster) -> Peer {
    let peer = Peer::provision(cluster, "b").await;
    std::fs::remove_dir_all(peer.state()).unwrap();
    let (bundle, state) = (cluster.dir().join("ca.json"), peer.state());
    let (bundle, state) = (bundle.to_str().unwrap(), state.to_str().unwrap());
    assert_eq!(cluster.run_aggregator(&["ca", "export", bundle]).await.code, Some(0));
    let import = ["ca", "import", bundle, "--name", "b", "--address", "b.example", "--dir", state];
    let imported = run(cluster.dir(), &programs!().aggregator, &import).await;
    assert_eq!(imported.code, Some(0), "{imported:?}");
    assert!(!peer.state().join("ca/root.key").try_exists().unwrap());
    peer
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn standby_takes_over_from_a_stopped_leader() {
    let (server, sink) = (TestServer::start(), Sink::web(None, always(Turn::status(200))).await);
    let url = server.url();
    let variables = [("DATABASE_URL", &*url)];
    let mut cluster = Cluster::configured(programs!(), &variables, Some("")).await;
    for name in ["n1", "n2"] {
        cluster.enrol(name, MemberRole::Observer, "").await;
    }
    let agents = ["n1", "n2"].map(|name| cluster.start_agent(name));
    cluster.until_all("up", &["n1", "n2"], Liveness::Up, WAIT_MAX).await;

    let peer = import_ca(&cluster).await;
    let (a, b) = (&cluster.ports, &peer);
    let advertise =
        format!("[advertise]\ngrpc = ['{}', '{}']\nenrol = ['{}', '{}']\n", a.grpc, b.grpc, a.enrol, b.enrol);
    cluster.configure(&advertise);
    cluster.aggregator.signal(Signal::HUP);
    let socket = cluster.dir().join("notify");
    let manager = UnixDatagram::bind(&socket).unwrap();
    let systemd = [("NOTIFY_SOCKET", socket.to_str().unwrap()), ("WATCHDOG_USEC", "30000000")];
    let (standby, ports) = peer.start(&[&variables[..], &systemd[..]].concat(), &advertise).await;
    let status = format!("standby: the leader is aggregator at {}", a.grpc);
    until_notified(&manager, &format!("READY=1\nSTATUS={status}")).await;
    until_notified(&manager, "WATCHDOG=1").await;
    drop(manager);
    check_standby_probes(&ports.http).await;
    let local_admin = peer.state().join("admin/client.toml");
    let nodes = ["nodes", "--config", local_admin.to_str().unwrap()];
    assert!(run(cluster.dir(), &programs!().client, &nodes).await.stdout.contains("n1"));

    // The receiver arrives by a reload, and the file is invalid at the promotion.
    let config = peer.state().with_file_name("aggregator.toml");
    std::fs::write(&config, advertise + &sink.receiver()).unwrap();
    standby.signal(Signal::HUP);
    until_logged(&standby, "reloaded", 1).await;
    std::fs::write(&config, "nonsense").unwrap();
    for (file, address) in [
        (cluster.agent_dir("n1").join("aggregators"), &peer.grpc),
        (cluster.agent_dir("n1").join("enrolment"), &peer.enrol),
        (cluster.dir().join("aggregator/admin/client.toml"), &peer.grpc),
    ] {
        let has_learnt = |text: String| text.contains(address).then_some(()).ok_or(text);
        eventually("the standby's address", async || has_learnt(std::fs::read_to_string(&file).unwrap()))
            .await;
    }
    eventually("the standby in the status", async || {
        let status =
            run(cluster.dir(), &programs!().client, &["aggregator", nodes[1], nodes[2]]).await.stdout;
        let port = peer.grpc.rsplit_once(':').unwrap().1;
        let lines = [format!("at {}, term 1", cluster.ports.grpc), format!("b at b.example:{port}, ready")];
        lines.iter().all(|line| status.contains(line)).then_some(()).ok_or(status)
    })
    .await;

    cluster.aggregator.signal(Signal::TERM);
    assert!(cluster.aggregator.ended().await.success());
    agents[1].kill();
    let (former, _) = cluster.follow((standby, ports)).await;
    assert!(former.log().contains("released the lease"), "{}", former.log());
    cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;
    sink.until(|received| node_down(received, "n2").is_some()).await;
    assert_eq!(http::get(&cluster.ports.http, "/-/ready", "").await.status, 200, "the same port");
    assert!(run(cluster.dir(), &programs!().client, &nodes).await.stdout.contains("n1"));
    let api = PrometheusApi::of(&cluster).await;
    api.until("quorate_ha_term * quorate_ha_lease_held", &[2.0]).await;
    api.until("quorate_ha_standbys", &[0.0]).await;

    cluster.aggregator.signal(Signal::TERM);
    cluster.aggregator.ended().await;
    let failed = run(cluster.dir(), &programs!().client, &nodes).await;
    assert!(failed.stderr.contains("no leader at any of these addresses"), "{failed:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn paused_leader_becomes_a_standby_and_a_failed_start_releases_the_lease() {
    let server = TestServer::start();
    let url = server.url();
    let variables = [("DATABASE_URL", &*url), ("QUORATE_HA__LEASE", "3s")];
    let mut cluster = Cluster::start_with(programs!(), &variables).await.restart_aggregator().await;
    assert_eq!(cluster.aggregator.log().matches(r#""takeover":false"#).count(), 2, "its own terms");
    assert_eq!(server.sql("SELECT count(*) FROM quorate_ha.standbys"), "0");
    let peer = Peer::provision(&cluster, "b").await;
    let (standby, _) = peer.start(&variables, "").await;

    cluster.aggregator.freeze();
    until_leading(&cluster.admin(), &peer.grpc).await;
    assert!(standby.log().contains(r#""takeover":true"#), "{}", standby.log());
    cluster.aggregator.thaw();
    until_logged(&cluster.aggregator, "aggregator is standing by", 1).await;
    assert!(cluster.admin().open(&cluster.ports.grpc).await.is_err());

    std::fs::write(cluster.take_history(), "not a directory").unwrap();
    standby.stop().await;
    assert_eq!(cluster.aggregator.ended().await.code(), Some(1));
    assert_eq!(server.sql("SELECT term, released FROM quorate_ha.leases"), "4|t");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn leader_notifies_while_the_database_hangs() {
    let (server, sink) = (TestServer::start(), Sink::web(None, always(Turn::status(200))).await);
    let proxy = Chaos::start(format!("127.0.0.1:{}", server.port()), 1).await.unwrap();
    let url = TestServer::url_at(proxy.address.parse::<std::net::SocketAddr>().unwrap().port());
    let cluster = Cluster::configured(programs!(), &[("DATABASE_URL", &url)], Some(&sink.receiver())).await;
    cluster.enrol("n1", MemberRole::Observer, "").await;

    proxy.set(Weather {
        admission: Admission::Swallow,
        ..Weather::both(Way { flow: Flow::Swallow, ..Way::default() })
    });
    let agent = cluster.start_agent("n1");
    cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;
    agent.kill();
    let received = sink.until(|received| node_down(received, "n1").is_some()).await;
    assert_eq!(node_down(&received, "n1").unwrap().json()["durable"], false, "{received:?}");
    until_logged(&cluster.aggregator, "failed to renew the lease", 1).await;

    // The old connections stay dead.
    proxy.set(Weather::default());
    until_logged(&cluster.aggregator, "renewed the lease again", 1).await;
    let stored = || server.sql("SELECT count(*) > 0 FROM quorate_shard_default.page_cases");
    eventually("the stored alert", async || (stored() == "t").then_some(()).ok_or_else(stored)).await;
    assert_eq!(server.sql("SELECT term FROM quorate_ha.leases"), "1");
}

async fn check_standby_probes(address: &str) {
    assert_eq!(http::get(address, "/-/healthy", "").await.status, 200);
    for path in ["/-/ready", "/api/v1/query?query=up"] {
        let answer = http::get(address, path, "").await;
        assert!(answer.status == 503 && answer.body.starts_with("standby: "), "{path}: {}", answer.body);
    }
    for (path, body) in [("/health", r#"{"status":"standby"}"#), ("/ready", "standby\n")] {
        let answer = http::ask(address, &format!("GET {path} HTTP/1.0"), "").await;
        assert_eq!((answer.status, &*answer.body), (503, body));
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn leader_alerts_on_data_that_its_standby_has_lost() {
    const BLOCK: &str = "block-1.qlb1";
    let server = TestServer::start();
    let url = server.url();
    let variables = [("DATABASE_URL", &*url), ("QUORATE_HA__LEASE", "30s")];
    let cluster = Cluster::configured(programs!(), &variables, Some("rules.interval = '1s'\n")).await;
    let peer = Peer::provision(&cluster, "b").await;
    std::fs::create_dir_all(peer.state().join("manifest")).unwrap();
    std::fs::write(peer.state().join(format!("manifest/{BLOCK}.100")), "").unwrap();
    let _standby = peer.start(&variables, "").await;

    let api = PrometheusApi::of(&cluster).await;
    let alert = format!("ALERTS{{alertname='StateDamaged',file='{BLOCK}',standby=~'b at .*'}}");
    api.until(&alert, &[1.0]).await;
    api.until("quorate_ha_standbys", &[1.0]).await;
    std::fs::remove_file(peer.state().join(format!("{BLOCK}.damaged"))).unwrap();
    api.until("absent(quorate_state_file_damaged)", &[1.0]).await;

    // The report of a stopped standby stays, and one from before the leader's takeover goes.
    server.sql(
        "INSERT INTO quorate_ha.standbys SELECT 'default/damaged', json_build_object('file', 'f', 'standby', host)::text, \
         now() - interval '1 day' FROM quorate_ha.leases, unnest(ARRAY[holder, 'stopped']) AS host",
    );
    api.until("quorate_state_file_damaged{standby='stopped'}", &[1.0]).await;
    assert_eq!(server.sql("SELECT count(*) FROM quorate_ha.standbys WHERE shard = 'default/damaged'"), "1");
}
