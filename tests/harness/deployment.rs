//! A highly available deployment on loopback, for tests and the benchmark.
//!
//! ```text
//!   agents ─┬─► first aggregator ── proxy ─┬─► PostgreSQL        both export to VictoriaMetrics,
//!           └─► second aggregator ─────────┘                     and notify one webhook
//! ```

use crate::Programs;
use crate::chaos::Chaos;
use crate::cluster::{Cluster, Ports};
use crate::pair::Peer;
use crate::process::Process;
use crate::sink::{Received, Sink, Turn, always};
use crate::victoria::Victoria;
use quorate_db::testing::TestServer;
use quorate_proto::v1::MemberRole;
use serde_json::Value;

/// Two aggregators and what they share.
pub struct Deployment {
    /// The aggregator that leads, at first the one behind `link`.
    pub cluster: Cluster,
    /// The other aggregator.
    pub standby: Option<(Process, Ports)>,
    /// The first aggregator's path to the database.
    pub link: Chaos,
    /// The database.
    pub database: TestServer,
    /// The remote store.
    pub victoria: Victoria,
    /// The receiver of all notifications.
    pub sink: Sink,
    /// The gRPC addresses of both aggregators.
    pub addresses: [String; 2],
    _peer: Peer,
}

impl Deployment {
    /// Starts everything but agents. `export` has further keys of `[export.samples]`.
    pub async fn start(programs: Programs, export: &str) -> Deployment {
        let (database, victoria) = (TestServer::start(), Victoria::start().await);
        let sink = Sink::web(None, always(Turn::status(200))).await;
        let link = Chaos::start(format!("127.0.0.1:{}", database.port()), 1).await.unwrap();
        let (write, read) = (victoria.url("/api/v1/write"), victoria.url(""));
        let config = format!(
            "{}[export.samples]\nurl = \"{write}\"\n{export}\n[remote_read]\nurl = \"{read}\"\n",
            sink.receiver()
        );
        let proxied = TestServer::url_at(link.address.rsplit_once(':').unwrap().1.parse().unwrap());
        let cluster = Cluster::configured(programs, &[("DATABASE_URL", &proxied)], Some(&config)).await;
        let peer = Peer::provision(&cluster, "second").await;
        let addresses = [cluster.ports.grpc.clone(), peer.grpc.clone()];
        let config = format!("{config}[advertise]\ngrpc = {addresses:?}\n");
        cluster.configure(&config);
        let standby = Some(peer.start(&[("DATABASE_URL", &database.url())], &config).await);
        Deployment { cluster, standby, link, database, victoria, sink, addresses, _peer: peer }
    }

    /// Enrols an observer, and starts its agent with both addresses.
    pub async fn start_agent(&self, name: &str, variables: &[(&str, &str)]) -> Process {
        self.cluster.enrol(name, MemberRole::Observer, "").await;
        self.cluster.redirect(name, &self.addresses.join("\n"));
        self.cluster.start_agent_with(name, variables)
    }

    /// Waits until the standby leads, and swaps the two.
    pub async fn follow_standby(&mut self) {
        let standby = self.standby.take().unwrap();
        self.standby = Some(self.cluster.follow(standby).await);
    }
}

/// The nodes for which a notification reports `NodeDown` as firing.
pub fn nodes_down(notification: &Received) -> Vec<String> {
    let body = notification.json();
    let is_down = |alert: &&Value| alert["status"] == "firing" && alert["labels"]["alertname"] == "NodeDown";
    let alerts = body["alerts"].as_array().into_iter().flatten().filter(is_down);
    alerts.map(|alert| alert["labels"]["node"].as_str().unwrap_or_default().to_owned()).collect()
}
