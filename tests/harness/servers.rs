//! Debian's Prometheus, Alertmanager and Redis, and other servers, on loopback. `.ci/services` puts them on `PATH`.

use crate::http::get;
use crate::process::Process;
use crate::scraping::{free_address, until_listening};
use crate::wait::eventually;
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::path::Path;

/// A Prometheus with Consul and Kubernetes discovery, which Debian's build lacks.
pub const UPSTREAM_PROMETHEUS: &str = "prometheus-upstream";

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

    /// Starts an nginx that serves `dir`, with these further locations. It has no workers, so a kill ends it.
    pub async fn nginx(dir: &Path, locations: &str) -> Server {
        let command = |port: u16| {
            let paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
                .map(|kind| format!("{kind}_temp_path nginx-tmp;"));
            let server = format!("server {{ listen 127.0.0.1:{port}; root .; {locations} }}");
            let http = format!("access_log off; default_type application/json; {} {server}", paths.concat());
            let config =
                format!("daemon off; master_process off; pid nginx.pid; events {{}} http {{ {http} }}");
            std::fs::write(dir.join("nginx.conf"), config).unwrap();
            format!("nginx -e stderr -c nginx.conf -p {}", dir.display())
        };
        Server::start(dir, "nginx", command).await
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
        Server::prometheus_from("prometheus", dir, config, flags).await
    }

    /// The same with another program, which is the start of a shell command.
    pub async fn prometheus_from(program: &str, dir: &Path, config: &str, flags: &str) -> Server {
        std::fs::write(dir.join("prometheus.yml"), config).unwrap();
        let paths =
            format!("--config.file={0}/prometheus.yml --storage.tsdb.path={0}/prometheus", dir.display());
        let command = |port| format!("{program} --web.listen-address=127.0.0.1:{port} {paths} {flags}");
        let server = Server::start(dir, "prometheus", command).await;
        eventually("Prometheus to be ready", async || {
            let answer = get(&server.address.to_string(), "/-/ready", "").await;
            (answer.status == 200).then_some(()).ok_or(answer.body)
        })
        .await;
        server
    }
}
