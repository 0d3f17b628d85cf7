//! PostgreSQL, Redis and nginx, with the jobs of their built-in collectors and of Debian's exporters.

use crate::servers::Server;
use quorate_db::testing::TestServer;
use std::path::Path;

/// The names of the three jobs.
pub const JOBS: [&str; 3] = ["postgresql", "redis", "nginx"];

/// The three servers.
pub struct Collected {
    /// Its user `monitor` has `pg_monitor`, and the password `hunter2`.
    pub postgres: TestServer,
    /// Its password is `hunter2`.
    pub redis: Server,
    /// It has a status page at `/stub_status`.
    pub nginx: Server,
}

impl Collected {
    /// Starts the servers, with some data.
    pub async fn start(dir: &Path) -> Collected {
        let postgres = TestServer::start();
        postgres.sql("CREATE USER monitor PASSWORD 'hunter2' IN ROLE pg_monitor");
        postgres.sql("CREATE TABLE numbers AS SELECT generate_series(1, 100)");
        let redis = Server::redis(dir, "--requirepass hunter2").await;
        let mut cli = std::process::Command::new("redis-cli");
        cli.args(["-p", &redis.address.port().to_string(), "--no-auth-warning", "-a", "hunter2"]);
        let script = "redis.call('set', 'a', 1, 'ex', 9999); return redis.call('get', 'a')";
        assert_eq!(cli.args(["eval", script, "0"]).output().unwrap().stdout, b"1\n");
        Collected {
            postgres,
            redis,
            nginx: Server::nginx(dir, "location = /stub_status { stub_status; }").await,
        }
    }

    /// Their addresses, in the order of [`JOBS`].
    pub fn addresses(&self) -> [String; 3] {
        [
            format!("127.0.0.1:{}", self.postgres.port()),
            self.redis.address.to_string(),
            self.nginx.address.to_string(),
        ]
    }

    /// The jobs of the built-in collectors, in TOML.
    pub fn jobs(&self, interval: &str) -> String {
        let options = ["username = 'monitor', password = 'hunter2'", "password = 'hunter2'", ""];
        let all = JOBS.into_iter().zip(self.addresses()).zip(options);
        all.map(|((name, address), options)| {
            job(name, &address, interval, &format!("{name} = {{ {options} }}"))
        })
        .collect()
    }

    /// Starts the exporters, in the order of [`JOBS`].
    pub async fn exporters(&self, dir: &Path) -> [Server; 3] {
        let [postgres, redis, nginx] = self.addresses();
        let source =
            format!("DATA_SOURCE_NAME=postgres://monitor:hunter2@{postgres}/postgres?sslmode=disable");
        let start = async |name: &str, command: String| {
            Server::start(dir, name, |port| format!("{command} --web.listen-address=127.0.0.1:{port}")).await
        };
        [
            start("pg-exporter", format!("env '{source}' prometheus-postgres-exporter")).await,
            start(
                "redis-exporter",
                format!("prometheus-redis-exporter -redis.addr=redis://{redis} -redis.password=hunter2"),
            )
            .await,
            start(
                "nginx-exporter",
                format!("prometheus-nginx-exporter -nginx.scrape-uri=http://{nginx}/stub_status"),
            )
            .await,
        ]
    }
}

/// A job with one target, in TOML.
pub fn job(name: &str, address: &str, interval: &str, more: &str) -> String {
    let targets =
        format!("static_configs = [{{ targets = ['{address}'], labels = {{ service = '{name}' }} }}]");
    format!(
        "[[scrape.scrape_configs]]\njob_name = '{name}'\nscrape_interval = '{interval}'\n{targets}\n{more}\n"
    )
}
