//! Plays the servers of a Consul cluster, each on its own loopback address and all on one port.

use crate::exporter::{Exporter, Reply};
use serde_json::json;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::net::TcpListener;

/// A running cluster, stopped on drop.
pub struct Consul {
    state: Arc<Mutex<State>>,
    servers: Vec<Exporter>,
}

/// What the servers answer. A test may change it.
#[derive(Default)]
pub struct State {
    /// The names and addresses in the Raft configuration.
    pub members: Vec<(String, SocketAddr)>,
    /// The leader's name.
    pub leader: String,
    /// A server that has lost the leader, which the others have not noticed.
    pub cut_off: Option<String>,
    /// The ACL token that requests need.
    pub token: Option<String>,
}

impl Consul {
    /// Starts a healthy cluster that the first server leads.
    pub async fn start(names: &[&str]) -> Consul {
        let state = Arc::new(Mutex::new(State { leader: names[0].into(), ..State::default() }));
        let mut servers: Vec<Exporter> = Vec::new();
        for (name, number) in names.iter().map(|name| (*name).to_owned()).zip(1..) {
            let port = servers.first().map_or(0, |first| first.address.port());
            let listener = TcpListener::bind((Ipv4Addr::new(127, 0, 85, number), port)).await.unwrap();
            state.lock().unwrap().members.push((name.clone(), listener.local_addr().unwrap()));
            let state = state.clone();
            servers.push(Exporter::on(
                listener,
                Arc::new(move |head, _| state.lock().unwrap().reply(&name, head)),
            ));
        }
        Consul { state, servers }
    }

    /// The address of a server, counted from 0.
    pub fn address(&self, index: usize) -> SocketAddr {
        self.servers[index].address
    }

    /// Its state.
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

impl State {
    fn reply(&self, server: &str, head: &str) -> Reply {
        if self.token.as_ref().is_some_and(|token| !head.contains(&format!(" {token}\r\n"))) {
            return Reply::Text(403, "Permission denied");
        }
        let servers = self.members.iter().map(|(name, address)| {
            json!({
                "ID": name, "Node": name, "Address": address, "Leader": *name == self.leader,
                "Voter": true, "Healthy": true, "SerfStatus": "alive",
            })
        });
        let servers: Vec<_> = servers.collect();
        let body = match head.split([' ', '?']).nth(1).unwrap_or_default() {
            "/v1/agent/self" => json!({
                "Config": {"Datacenter": "dc1", "NodeID": server, "Version": "1.20.0"},
                "Stats": {"raft": {"term": "2", "applied_index": "100", "commit_index": "100", "last_log_index": "100"}},
            }),
            "/v1/status/leader" if self.cut_off.as_deref() == Some(server) => json!(""),
            "/v1/status/leader" => {
                json!(self.members.iter().find(|(name, _)| *name == self.leader).unwrap().1)
            }
            "/v1/catalog/node/quorate" => json!(null),
            "/v1/operator/raft/configuration" => json!({"Servers": servers}),
            "/v1/operator/autopilot/health" => {
                json!({"FailureTolerance": (servers.len() - 1) / 2, "Servers": servers})
            }
            _ => return Reply::Status(404),
        };
        Reply::Typed("application/json", body.to_string().into_bytes())
    }
}
