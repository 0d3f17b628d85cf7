//! Further aggregators that share a cluster's CA and PostgreSQL: its standby, or the leader of another shard.
//!
//! Start the cluster with `DATABASE_URL` among its variables.

use crate::Programs;
use crate::cluster::{CONFIG, Cluster, LOOPBACK, Ports};
use crate::credentials::Files;
use crate::launch::{listen, reserve};
use crate::process::Process;
use crate::wait::eventually;
use crate::watch::Recorder;
use std::ffi::OsStr;
use std::path::PathBuf;
use tokio::net::TcpSocket;
use tonic::transport::Channel;

/// Another aggregator's host: a state directory and reserved ports.
#[derive(Debug)]
pub struct Peer {
    /// The gRPC address.
    pub grpc: String,
    /// The enrolment address.
    pub enrol: String,
    programs: Programs,
    dir: PathBuf,
    _ports: [TcpSocket; 2],
}

impl Peer {
    /// Provisions a host with the cluster's CA.
    pub async fn provision(cluster: &Cluster, name: &str) -> Peer {
        let ports = [LOOPBACK; 2].map(reserve);
        let [grpc, enrol] = ports.each_ref().map(|port| port.local_addr().unwrap().to_string());
        let (programs, dir) = (cluster.programs.clone(), cluster.dir().join(name));
        let peer = Peer { grpc, enrol, programs, dir, _ports: ports };
        std::fs::create_dir(&peer.dir).unwrap();
        let bundle = peer.dir.join("ca.json");
        let exported = cluster.run_aggregator(&["ca", "export", bundle.to_str().unwrap()]).await;
        assert_eq!(exported.code, Some(0), "{}", exported.stderr);
        let (state, import) =
            (peer.state(), ["ca", "import", "--name", name, "--address", LOOPBACK, "--dir"]);
        let import = [&import.map(OsStr::new)[..], &[state.as_os_str(), bundle.as_os_str()]].concat();
        let imported = Process::run(&peer.dir, "import", &peer.programs.aggregator, &import).await;
        assert_eq!(imported.code, Some(0), "{}", imported.stderr);
        peer
    }

    /// The state directory.
    pub fn state(&self) -> PathBuf {
        self.dir.join("aggregator")
    }

    /// Starts the aggregator, and waits for its ready file.
    pub async fn start(&self, variables: &[(&str, &str)], config: &str) -> (Process, Ports) {
        std::fs::write(self.dir.join(CONFIG), config).unwrap();
        let variables: Vec<_> =
            variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        listen(&self.programs, &self.dir, (&self.grpc, &self.enrol), &variables).await
    }
}

/// Waits until the aggregator at `grpc` serves, and returns a channel to it.
pub async fn until_leading(user: &Files, grpc: &str) -> Channel {
    eventually("a leader", async || user.open(grpc).await.map_err(|error| format!("{error:?}"))).await
}

impl Cluster {
    /// Waits until another aggregator leads, and makes it this cluster's. Returns the former one.
    pub async fn follow(&mut self, (aggregator, ports): (Process, Ports)) -> (Process, Ports) {
        self.channel = until_leading(&self.admin(), &ports.grpc).await;
        self.recorder = Recorder::begin(self.channel.clone(), &aggregator).await;
        (std::mem::replace(&mut self.aggregator, aggregator), std::mem::replace(&mut self.ports, ports))
    }
}
