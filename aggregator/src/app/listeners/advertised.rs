//! The addresses that the aggregator advertises to agents and users.

use super::Services;
use super::local_admin::{with_port, write_config_with};
use crate::config::Advertise;
use quorate_common::shutdown::Shutdown;
use quorate_proto::identity::AssignedAddresses;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::watch;

/// The addresses advertised to agents and users, each `host:port`.
pub(crate) struct Advertised {
    /// The lines of the `hosts` file.
    pub hosts: Vec<String>,
    /// The gRPC and enrolment ports.
    ports: (u16, u16),
    grpc: watch::Sender<Arc<[String]>>,
    enrol: watch::Sender<Arc<[String]>>,
    /// Without the fallback, which names only this host.
    listed: watch::Sender<Advertise>,
}

impl Advertised {
    /// Advertises nothing until [`Advertised::set`].
    pub(crate) fn new(hosts: Vec<String>, ports: (u16, u16)) -> Advertised {
        let nowhere = || watch::Sender::new(Arc::default());
        Advertised { hosts, ports, grpc: nowhere(), enrol: nowhere(), listed: watch::Sender::default() }
    }

    /// Applies `[advertise]`. An empty list falls back to the hosts given to `init`.
    pub(crate) fn set(&self, config: &Advertise) {
        let advertise = |given: &[String], port: u16| match given {
            [] => self.hosts.iter().map(|host| with_port(host, port)).collect(),
            given => given.into(),
        };
        self.grpc.send_replace(advertise(&config.grpc, self.ports.0));
        self.enrol.send_replace(advertise(&config.enrol, self.ports.1));
        self.listed.send_replace(config.clone());
    }

    /// Spawns a task that keeps this shard's agents and the CLI on this host informed of the standbys' addresses.
    pub(crate) fn assign(&self, services: &Services, listen: SocketAddr, shutdown: &Shutdown) {
        let mut listed = self.listed.subscribe();
        let mut auth_cache = services.registry.auth_cache();
        let records = services.ingest.agents.records().clone();
        let paths = services.admin.backups.paths.clone();
        let stop = shutdown.clone();
        shutdown.spawn("addresses", async move {
            loop {
                let Advertise { grpc, enrol } = listed.borrow_and_update().clone();
                let nodes = auth_cache.borrow_and_update().clone();
                let shard =
                    nodes.placement().and_then(|all| all.shards().find(|shard| shard.name == all.own()));
                let aggregators = shard.map_or(grpc, |shard| shard.addresses.clone());
                write_config_with(&paths, listen, &aggregators);

                let addresses = AssignedAddresses { aggregators, enrolment: enrol };
                for member in nodes.members() {
                    records.node(member.id).assigned.set("", &addresses);
                }

                tokio::select! {
                    () = stop.asked() => return,
                    Ok(()) = listed.changed() => {}
                    Ok(()) = auth_cache.changed() => {}
                }
            }
        });
    }

    /// Subscribes to the gRPC addresses, which agents are given at enrolment.
    pub(crate) fn grpc(&self) -> watch::Receiver<Arc<[String]>> {
        self.grpc.subscribe()
    }

    /// Subscribes to the enrolment addresses, which are embedded in tokens.
    pub(crate) fn enrol(&self) -> watch::Receiver<Arc<[String]>> {
        self.enrol.subscribe()
    }
}
