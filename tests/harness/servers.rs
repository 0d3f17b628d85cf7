//! Debian's Prometheus, Alertmanager and Redis, and other servers, on loopback.

use crate::http::get;
use crate::process::Process;
use crate::scraping::{free_address, until_listening};
use crate::wait::eventually;
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::path::Path;

/// A running server, killed on drop.
#[derive(Debug)]
pub struct Server {
    /// Its address.
    pub address: SocketAddr,
    /// Its process.
    pub process: Process,
}

/// Whether a program that knows `--version` is on the path.
pub fn is_installed(program: &str) -> bool {
    std::process::Command::new(program).arg("--version").output().is_ok()
}

impl Server {
    /// Runs the shell command built for a free port, and waits until it listens there. Its output goes to `dir`.
    pub async fn start(dir: &Path, name: &str, command: impl FnOnce(u16) -> String) -> Server {
        let address = free_address();
        let script = format!("exec {} >&2", command(address.port()));
        let process = Process::start(dir, name, "sh".as_ref(), &["-c", &script].map(OsStr::new));
        until_listening(address).await;
        Server { address, process }
    }

    /// Starts a Redis that saves nothing. In `flags`, `PORT` stands for its port.
    pub async fn redis(dir: &Path, flags: &str) -> Server {
        let command = |port: u16| {
            let (dir, flags) = (dir.display(), flags.replace("PORT", &port.to_string()));
            format!("redis-server --bind 127.0.0.1 --port {port} --save '' --dir {dir} {flags}")
        };
        Server::start(dir, "redis", command).await
    }

    /// Starts an Alertmanager without peers, with `config` as `alertmanager.yml` in `dir`.
    pub async fn alertmanager(dir: &Path, config: &str) -> Server {
        std::fs::write(dir.join("alertmanager.yml"), config).unwrap();
        let command = |port: u16| {
            let dir = dir.display();
            format!(
                "prometheus-alertmanager --config.file={dir}/alertmanager.yml --storage.path={dir}/alertmanager \
                 --web.listen-address=127.0.0.1:{port} --cluster.listen-address="
            )
        };
        Server::start(dir, "alertmanager", command).await
    }

    /// Starts a Prometheus with `config` as `prometheus.yml` in `dir`, and waits until it is ready.
    pub async fn prometheus(dir: &Path, config: &str, flags: &str) -> Server {
        std::fs::write(dir.join("prometheus.yml"), config).unwrap();
        let paths =
            format!("--config.file={0}/prometheus.yml --storage.tsdb.path={0}/prometheus", dir.display());
        let command = |port| format!("prometheus --web.listen-address=127.0.0.1:{port} {paths} {flags}");
        let server = Server::start(dir, "prometheus", command).await;
        eventually("Prometheus to be ready", async || {
            let answer = get(&server.address.to_string(), "/-/ready", "").await;
            (answer.status == 200).then_some(()).ok_or(answer.body)
        })
        .await;
        server
    }
}
