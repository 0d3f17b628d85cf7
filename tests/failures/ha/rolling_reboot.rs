//! Callers race to reboot the members of a real etcd cluster, while the aggregator fails over.

use futures_util::future::join_all;
use quorate_db::testing::TestServer;
use quorate_proto::v1::alert_service_client::AlertServiceClient;
use quorate_proto::v1::{CreateAlertRequest, Liveness, MemberRole};
use quorate_tests::cluster::Cluster;
use quorate_tests::pair::{Peer, until_leading};
use quorate_tests::process::{Ended, Process};
use quorate_tests::programs;
use quorate_tests::scraping::free_address;
use quorate_tests::sink::{Sink, Turn, always, notified_alerts};
use quorate_tests::wait::{WAIT_MAX, eventually, until};
use rustix::process::Signal;
use serde_json::Value;
use std::cell::Cell;
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Mutex;

const NAMES: [&str; 5] = ["n1", "n2", "n3", "n4", "n5"];
/// Few collectors, because the tests run beside others.
const AGENT: [(&str, &str); 1] = [(
    "QUORATE_SAMPLE__DISABLED",
    r#"["process", "filesystem", "diskstats", "netstat", "vmstat", "hwmon", "netclass"]"#,
)];

/// Five hosts, each with etcd and an agent, and a pair of aggregators.
struct Fleet {
    /// Locked by the caller that holds the node.
    hosts: [Mutex<Option<[Process; 2]>>; 5],
    /// The client and peer addresses of etcd.
    etcd: [[SocketAddr; 2]; 5],
    aggregators: String,
    writes: Cell<u32>,
    reserved: Cell<u32>,
    reserved_max: Cell<u32>,
    reboots: Cell<u32>,
    sink: Sink,
    standby: (Process, Peer),
    cluster: Cluster,
}

impl Fleet {
    async fn start(database: &TestServer) -> Fleet {
        let (sink, url) = (Sink::web(None, always(Turn::status(200))).await, database.url());
        let etcd = NAMES.map(|_| [free_address(), free_address()]);
        let addresses =
            NAMES.iter().zip(&etcd).map(|(name, [client, _])| format!("addresses.{name} = '{client}'\n"));
        let config = format!(
            "[health.quorum.default]\npreset = 'etcd'\n{}{}",
            String::from_iter(addresses),
            sink.receiver()
        );
        let cluster = Cluster::configured(programs!(), &[("DATABASE_URL", &url)], Some(&config)).await;
        let peer = Peer::provision(&cluster, "second").await;
        let aggregators = [cluster.ports.grpc.clone(), peer.grpc.clone()];
        let config = format!("{config}[advertise]\ngrpc = {aggregators:?}\n");
        let (standby, _) = peer.start(&[("DATABASE_URL", &url)], &config).await;
        let (hosts, writes, reserved, reserved_max, reboots) = Default::default();
        let (aggregators, standby) = (aggregators.join(","), (standby, peer));
        let fleet = Fleet {
            hosts,
            etcd,
            aggregators,
            writes,
            reserved,
            reserved_max,
            reboots,
            sink,
            standby,
            cluster,
        };
        let members = [0, 1, 2, 3, 4].map(|at| fleet.start_etcd(at));
        for [client, _] in etcd {
            until("etcd to accept a write", async || put(client).await).await;
        }
        for ((name, host), member) in NAMES.into_iter().zip(&fleet.hosts).zip(members) {
            fleet.cluster.enrol(name, MemberRole::Voter, "").await;
            *host.lock().await = Some([member, fleet.start_agent(name)]);
        }
        fleet.cluster.until_all("up", &NAMES, Liveness::Up, WAIT_MAX).await;
        fleet
    }

    fn start_etcd(&self, at: usize) -> Process {
        let peers = NAMES.iter().zip(&self.etcd).map(|(name, [_, peer])| format!("{name}=http://{peer}"));
        let (peers, [client, peer], name) = (peers.collect::<Vec<_>>().join(","), self.etcd[at], NAMES[at]);
        let flags = format!(
            "--unsafe-no-fsync --pre-vote --name={name} --data-dir={}/etcd-{name} --initial-cluster={peers} \
             --listen-peer-urls=http://{peer} --initial-advertise-peer-urls=http://{peer} \
             --listen-client-urls=http://{client} --advertise-client-urls=http://{client}",
            self.cluster.dir().display()
        );
        let flags: Vec<&OsStr> = flags.split(' ').map(OsStr::new).collect();
        Process::start(self.cluster.dir(), &format!("etcd-{name}"), "etcd".as_ref(), &flags)
    }

    fn start_agent(&self, name: &str) -> Process {
        self.cluster.redirect(name, &self.aggregators.replace(',', "\n"));
        self.cluster.start_agent_with(name, &AGENT)
    }

    /// Runs the CLI with both aggregators' addresses. Concurrent callers need different names.
    async fn cli(&self, caller: &str, words: &str) -> Ended {
        let admin = self.cluster.admin();
        let [ca, cert, key] = [&admin.ca, &admin.cert, &admin.key].map(|path| path.display());
        let line = format!("{words} --address {} --ca {ca} --cert {cert} --key {key}", self.aggregators);
        let args: Vec<&OsStr> = line.split(' ').map(OsStr::new).collect();
        Process::run(self.cluster.dir(), caller, &programs!().client, &args).await
    }

    async fn reboot(&self, caller: usize) {
        let (at, id) = (caller % NAMES.len(), format!("caller-{caller}"));
        let maintenance = format!("nodes maintenance {}", NAMES[at]);
        let on = self.cli(&id, &format!("{maintenance} on --if-safe --wait -o json")).await;
        assert_eq!(on.code, Some(0), "{on:?}");
        let mut host = self.hosts[at].try_lock().expect("two callers hold one node");
        self.reserved.update(|count| count + 1);
        self.reserved_max.update(|most| most.max(self.reserved.get()));
        let [mut member, mut agent] = host.take().unwrap();
        // Half of the hosts crash instead of shutting down.
        let signal = if caller.is_multiple_of(2) { Signal::TERM } else { Signal::KILL };
        member.signal(signal);
        agent.signal(signal);
        member.ended().await;
        agent.ended().await;
        // If the quorum is gone, no host that is out ever returns.
        let writes = self.writes.get();
        until("writes without this member", async || self.writes.get() >= writes + 3).await;
        *host = Some([self.start_etcd(at), self.start_agent(NAMES[at])]);
        drop(host);
        self.reserved.update(|count| count - 1);
        let holder = serde_json::from_str::<Value>(&on.stdout).unwrap()["holder"].take();
        let off =
            self.cli(&id, &format!("{maintenance} off --wait --holder {}", holder.as_str().unwrap())).await;
        assert_eq!(off.code, Some(0), "{off:?}");
        self.reboots.update(|count| count + 1);
    }

    /// Like any client of etcd, it tries the next member if one is gone or the leader changes.
    async fn keep_writing(&self) {
        let mut members = self.etcd.iter().cycle();
        loop {
            until("a write", async || put(members.next().unwrap()[0]).await).await;
            self.writes.update(|count| count + 1);
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
    }
}

async fn put(member: SocketAddr) -> bool {
    let body = r#"{"key": "YQ==", "value": "Yg=="}"#;
    let request = format!("POST /v3/kv/put HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    let exchange = async {
        let (mut stream, mut response) = (tokio::net::TcpStream::connect(member).await.ok()?, String::new());
        stream.write_all(request.as_bytes()).await.ok()?;
        stream.read_to_string(&mut response).await.ok()?;
        Some(response.starts_with("HTTP/1.0 200"))
    };
    tokio::time::timeout(Duration::from_secs(2), exchange).await == Ok(Some(true))
}

#[tokio::test]
#[ignore = "needs PostgreSQL and etcd"]
async fn six_callers_reboot_five_etcd_members_across_a_failover() {
    race(6).await;
}

#[tokio::test]
#[ignore = "needs minutes, PostgreSQL and etcd"]
async fn long_ten_callers_reboot_five_etcd_members_across_a_failover() {
    race(10).await;
}

async fn race(callers: usize) {
    let mut database = TestServer::start();
    let fleet = Fleet::start(&database).await;
    let failover = async {
        until("a later reboot to begin", async || fleet.reboots.get() >= 2 && fleet.reserved.get() > 0).await;
        fleet.cluster.aggregator.kill();
    };
    tokio::select! {
        _ = async { tokio::join!(join_all((0..callers).map(|caller| fleet.reboot(caller))), failover) } => {}
        () = fleet.keep_writing() => {}
    }
    assert!(fleet.reserved_max.get() <= 2, "{} members were out at once", fleet.reserved_max.get());
    assert_eq!(database.sql("SELECT term FROM quorate_ha.leases"), "2");

    eventually("every member to count again", async || {
        let ended = fleet.cli("admin", "nodes ok-to-stop n1 n2").await;
        (ended.code == Some(0)).then_some(()).ok_or(ended.stdout)
    })
    .await;
    assert_eq!(fleet.cli("admin", "nodes ok-to-stop n1 n2 n3").await.code, Some(1));
    // Everything that was due has been delivered once this has.
    let marker =
        CreateAlertRequest { name: "Marker".into(), severity: "critical".into(), ..Default::default() };
    let leader = until_leading(&fleet.cluster.admin(), &fleet.standby.1.grpc).await;
    AlertServiceClient::new(leader).create_alert(marker).await.unwrap();
    let received =
        fleet.sink.until(|received| received.iter().any(|page| page.body.contains("Marker"))).await;
    let pages = notified_alerts(&received);
    let is_outage =
        |name: &&str| ["Node", "Quorum", "MassLoss", "Cluster"].iter().any(|it| name.starts_with(it));
    let names = pages.iter().filter_map(|alert| alert["labels"]["alertname"].as_str());
    assert_eq!(names.filter(is_outage).collect::<Vec<_>>(), [""; 0], "{pages:?}");

    database.stop();
    for words in ["nodes ok-to-stop n1", "nodes maintenance n1 on --if-safe"] {
        let ended = fleet.cli("admin", words).await;
        assert_eq!(ended.code, Some(3), "{ended:?}");
    }
}
