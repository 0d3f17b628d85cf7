//! Runs agents with a config file, and reads a Prometheus HTTP API.

use crate::cluster::{Cluster, UNBOUND};
use crate::http;
use crate::process::Process;
use crate::wait::eventually;
use quorate_proto::v1;
use serde_json::Value;
use std::ffi::OsStr;
use std::path::Path;

/// A client of the aggregator's or Prometheus' HTTP API.
pub struct PrometheusApi {
    /// The server's address.
    pub address: String,
    /// A token, if it needs one.
    pub token: String,
}

/// Writes `<name>.toml` in the cluster's directory, and starts that node's agent with it.
pub fn start_agent(cluster: &Cluster, program: &Path, name: &str, config: &str) -> Process {
    let (dir, file) = (cluster.agent_dir(name), cluster.dir().join(format!("{name}.toml")));
    std::fs::write(&file, crate::cluster::non_empty(config)).unwrap();
    let args =
        ["run", "--stop-on-stdin-eof", "--dir", dir.to_str().unwrap(), "--config", file.to_str().unwrap()];
    Process::start_with(cluster.dir(), name, program, &args.map(OsStr::new), &UNBOUND)
}

/// A loopback address for a program that cannot report its own port, reserved until the test ends.
///
/// The port is below the range that the kernel assigns, and an abstract socket of that name keeps other tests off it.
pub fn free_address() -> std::net::SocketAddr {
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::{SocketAddr, UnixDatagram};
    let reserve = |port: u16| {
        let name = SocketAddr::from_abstract_name(format!("quorate-test-port-{port}")).ok()?;
        let reservation = UnixDatagram::bind_addr(&name).ok()?;
        let address = std::net::TcpListener::bind(("127.0.0.1", port)).ok()?.local_addr().ok()?;
        std::mem::forget(reservation);
        Some(address)
    };
    let first = 20_000 + (std::process::id() % 1000) as u16 * 10;
    (first..32_000).find_map(reserve).expect("a free port")
}

/// Waits until a server accepts connections.
pub async fn until_listening(address: std::net::SocketAddr) {
    let connect = async || tokio::net::TcpStream::connect(address).await.map_err(|error| error.to_string());
    eventually(&address.to_string(), connect).await;
}

impl PrometheusApi {
    /// A viewer of the cluster's aggregator.
    pub async fn of(cluster: &Cluster) -> PrometheusApi {
        let token = cluster.http_token("viewer", v1::Role::Viewer).await.token;
        PrometheusApi { address: cluster.ports.http.clone(), token }
    }

    /// The `data` of `/api/v1/<path>`; null if the request failed.
    pub async fn get(&self, path: &str) -> Value {
        let PrometheusApi { address, token } = self;
        let answer = http::get(address, &format!("/api/v1/{path}"), token).await;
        serde_json::from_str::<Value>(&answer.body).unwrap_or_default()["data"].take()
    }

    /// The result of an instant query, as labels and value.
    pub async fn query(&self, query: &str) -> Vec<(Value, f64)> {
        let result = self.get(&format!("query?query={}", http::escape(query))).await["result"].take();
        let sample =
            |one: &Value| (one["metric"].clone(), one["value"][1].as_str().unwrap().parse().unwrap());
        result.as_array().into_iter().flatten().map(sample).collect()
    }

    /// Waits until a query returns exactly these values.
    pub async fn until(&self, query: &str, values: &[f64]) {
        eventually(query, async || {
            let found = self.query(query).await;
            found.iter().map(|(_, value)| value).eq(values).then_some(()).ok_or_else(|| format!("{found:?}"))
        })
        .await;
    }
}
