//! The time to page for a lost etcd quorum, and the aggregator's CPU time for 100 quorums of five members.
//!
//! Each quorum has five virtual nodes and its own connections. All read one real etcd cluster, because 500 servers
//! would not fit on the machine.

use crate::full::connect;
use crate::join::start_on;
use crate::report::{Figure, with_command};
use anyhow::ensure;
use quorate_proto::v1::{self, MemberRole, QuorumStatus};
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::process::Process;
use quorate_tests::scraping::free_address;
use quorate_tests::servers::is_installed;
use quorate_tests::sink::{Received, Sink, Turn, always, notified_alerts};
use quorate_tests::swarm::mix::Mix;
use quorate_tests::swarm::{Callers, Plan, Profile, Swarm, enrol};
use quorate_tests::wait::WAIT_MAX;
use quorate_tests::watch::Record;
use quorate_tests::{Programs, usage};
use rustix::process::Signal;
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::time::Duration;

const QUORUMS: usize = 100;
const MEMBERS: usize = 5;
const SETTLE: Duration = Duration::from_secs(10);
/// Covers one reading of each member's metrics.
const WINDOW: Duration = Duration::from_secs(60);
/// The shared etcd cannot serve the first readings of all quorums at once.
const ADDED_AT_ONCE: usize = 5;

struct Fleet {
    etcd: Vec<(SocketAddr, Process)>,
    quorums: usize,
    sink: Sink,
    _agents: Swarm,
    cluster: Cluster,
}

/// Runs the benchmark.
pub async fn measure(programs: &Programs, core: Option<usize>) -> anyhow::Result<Vec<Figure>> {
    ensure!(is_installed("etcd"), "etcd is not installed");
    let mut figures = Vec::new();
    for (name, signal) in
        [("quorum.kill_to_page_ms", Signal::KILL), ("quorum.freeze_to_page_ms", Signal::STOP)]
    {
        let fleet = Fleet::start(programs, core, 1).await?;
        fleet.add_quorums().await;
        figures.push(Figure::ms(name, fleet.time_to_page(signal).await).goal(10_000.0));
    }
    let fleet = Fleet::start(programs, core, QUORUMS).await?;
    tokio::time::sleep(SETTLE).await;
    let without = fleet.cores().await?;
    fleet.add_quorums().await;
    let with = fleet.cores().await?;
    ensure!(count_read(&fleet.cluster.recorder.record()) == QUORUMS, "a quorum is no longer available");
    println!("quorum: {without:.3} cores without the quorums, {with:.3} with them");
    figures.push(Figure::new("quorum.cores_100_quorums", with - without, "cores").goal(0.1));
    Ok(with_command("--part quorum", figures))
}

impl Fleet {
    async fn start(programs: &Programs, core: Option<usize>, quorums: usize) -> anyhow::Result<Fleet> {
        let sink = Sink::web(None, always(Turn::status(200))).await;
        let cluster = start_on(core, programs.clone(), &sink).await?;
        let declare = |number: usize| v1::NodeDeclaration {
            name: format!("n{number}"),
            cluster: format!("c{}", number / MEMBERS),
            role: MemberRole::Voter.into(),
            ..v1::NodeDeclaration::default()
        };
        let identities = enrol(&cluster.channel, (0..quorums * MEMBERS).map(declare).collect()).await?;
        let plan = Plan {
            address: cluster.ports.grpc.clone(),
            profile: Profile::new(1, Mix::Quiet, 10),
            callers: Callers::Apart,
            ramp: Duration::from_secs(1),
        };
        let _agents = connect(&plan, identities).await?;
        Ok(Fleet { etcd: start_etcd(&cluster), quorums, sink, _agents, cluster })
    }

    async fn add_quorums(&self) {
        let mut config = self.sink.receiver();
        for quorum in 0..self.quorums {
            config += &format!("\n[health.quorum.c{quorum}]\npreset = 'etcd'\n");
            for (number, (address, _)) in (quorum * MEMBERS..).zip(&self.etcd) {
                config += &format!("addresses.n{number} = '{address}'\n");
            }
            let added = quorum + 1;
            if added % ADDED_AT_ONCE == 0 || added == self.quorums {
                self.cluster.configure(&config);
                self.cluster.aggregator.signal(Signal::HUP);
                self.cluster
                    .until("the quorums are read", WAIT_MAX, |record| count_read(record) == added)
                    .await;
            }
        }
        tokio::time::sleep(SETTLE).await;
    }

    async fn time_to_page(&self, signal: Signal) -> Duration {
        let began = now();
        self.etcd.iter().take(MEMBERS / 2 + 1).for_each(|(_, member)| member.signal(signal));
        let has_page = |received: &[Received]| {
            notified_alerts(received).iter().any(|alert| alert["labels"]["alertname"] == "QuorumLost")
        };
        self.sink.until(has_page).await;
        now().since(began)
    }

    async fn cores(&self) -> anyhow::Result<f64> {
        let before = usage::cpu(self.cluster.aggregator.pid)?;
        tokio::time::sleep(WINDOW).await;
        Ok((usage::cpu(self.cluster.aggregator.pid)? - before).div_duration_f64(WINDOW))
    }
}

fn count_read(record: &Record) -> usize {
    let is_read = |cluster: &&v1::ClusterHealth| {
        cluster.quorum_status() == QuorumStatus::Available && cluster.votes.iter().any(|vote| vote.leader)
    };
    record.clusters.values().filter(is_read).count()
}

fn start_etcd(cluster: &Cluster) -> Vec<(SocketAddr, Process)> {
    let peers: Vec<SocketAddr> = (0..MEMBERS).map(|_| free_address()).collect();
    let initial: Vec<String> =
        peers.iter().enumerate().map(|(at, peer)| format!("etcd-{at}=http://{peer}")).collect();
    let start = |(at, peer): (usize, &SocketAddr)| {
        let name = format!("etcd-{at}");
        let client = free_address();
        let flags = [
            format!("--name={name}"),
            format!("--data-dir={}", cluster.dir().join(&name).display()),
            format!("--initial-cluster={}", initial.join(",")),
            format!("--listen-peer-urls=http://{peer}"),
            format!("--initial-advertise-peer-urls=http://{peer}"),
            format!("--listen-client-urls=http://{client}"),
            format!("--advertise-client-urls=http://{client}"),
        ];
        (client, Process::start(cluster.dir(), &name, "etcd".as_ref(), &flags.each_ref().map(OsStr::new)))
    };
    peers.iter().enumerate().map(start).collect()
}
