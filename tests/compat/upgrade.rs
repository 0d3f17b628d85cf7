//! Runs the current aggregator on a release's state, shortly after that release stopped.
//!
//! The clock is injected, so retention and the expiry of silences and notifications do not depend on today's date.

use crate::credentials;
use crate::release::Release;
use crate::stored::Servers;
use quorate_common::atomic_file;
use quorate_common::clock::{Clock, SystemClock};
use quorate_db::testing::TestServer;
use quorate_proto::v1;
use quorate_proto::v1::create_token_request::Subject;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::get;
use quorate_tests::programs;
use quorate_tests::sink::{Sink, Turn, always};
use rustix::process::Signal;
use serde_json::Value;
use std::fs::remove_dir_all;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;
use tokio::sync::OnceCell;

const DOWNTIME_S: i64 = 10;
/// The dump is written last, when the undelivered notification has a long backoff. This outlasts it.
const DUMP_DOWNTIME_S: i64 = 300;

/// Where the aggregator's state comes from.
pub enum Source {
    StateDirectory,
    Backup,
    /// The state directory after `migrate-database`.
    Postgres,
    /// The state directory without its SQLite files, and the database that the release wrote to PostgreSQL.
    PostgresDump,
    /// The state directory without samples and logs, which makes the aggregator an empty remote store.
    Empty,
}

/// An upgraded aggregator. The agent of `n1` has its state directory, but is not started.
pub struct Upgrade {
    pub cluster: Cluster,
    /// The webhook receiver that was unreachable when the fixture was written.
    pub webhook: Sink,
    /// Those of the stored receivers and quorum, if the release has them.
    pub servers: Option<Servers>,
    token: OnceCell<String>,
    _clock: TempDir,
    _postgres: Option<TestServer>,
}

/// Creates a token for the HTTP API.
pub async fn api_token(cluster: &Cluster, role: v1::Role) -> String {
    let subject = v1::HttpDeclaration { name: role.as_str_name().into(), role: role.into() };
    cluster.token(Subject::Http(subject)).await.token
}

impl Upgrade {
    pub async fn start(release: &Release, source: Source) -> Upgrade {
        Upgrade::configured(release, source, "").await
    }

    /// Like `start`, with more sections in the configuration.
    pub async fn configured(release: &Release, source: Source, sections: &str) -> Upgrade {
        let clock = tempfile::tempdir().unwrap();
        let clock_file = clock.path().join("offset");
        let mut cluster =
            Cluster::start_with(programs!(), &[("TEST_CLOCK_FILE", clock_file.to_str().unwrap())]).await;
        cluster.aggregator.signal(Signal::TERM);
        cluster.aggregator.ended().await;

        let (state, agent) = (cluster.dir().join("aggregator"), cluster.agent_dir("n1"));
        remove_dir_all(&state).unwrap();
        release.unpack(cluster.dir());
        atomic_file::create_directory(agent.parent().unwrap()).unwrap();
        std::fs::rename(cluster.dir().join("agent"), &agent).unwrap();
        match source {
            Source::Backup => restore(release, &cluster).await,
            Source::Empty => {
                ["history", "logs"].iter().for_each(|name| remove_dir_all(state.join(name)).unwrap())
            }
            _ => {}
        }
        let mut changes = credentials::issue(&state, &agent).await;
        let servers = Servers::start(release).await;
        if let Some(servers) = &servers {
            changes = format!("{changes}; {}", servers.replace_addresses(&state.join("registry.db")).await);
        }
        cluster.redirect("n1", &cluster.ports.grpc);

        let webhook = Sink::web(None, always(Turn::status(200))).await;
        std::fs::write(cluster.dir().join("rules.toml"), release.text("rules.toml")).unwrap();
        let config = release.text("aggregator.toml").replace("/mnt", cluster.dir().to_str().unwrap());
        let mut config = config.replace("127.0.0.1:9/", &format!("{}/", webhook.address)) + sections;
        config.extend(servers.as_ref().map(Servers::config));
        let postgres = matches!(source, Source::Postgres | Source::PostgresDump).then(TestServer::start);
        if let Some(server) = &postgres {
            let url_file = cluster.dir().join("url");
            std::fs::write(&url_file, server.url()).unwrap();
            config += &format!("\n[database]\nurl_file = {url_file:?}\n");
        }
        cluster.configure(&config);
        let (mut stopped_at, mut downtime_s) = ("stopped-at.txt", DOWNTIME_S);
        match (&postgres, source) {
            (Some(server), Source::PostgresDump) => {
                load_dump(release, server, &state);
                copy_outage_files(release, &state);
                server.sql(&changes);
                (stopped_at, downtime_s) = ("postgres/stopped-at.txt", DUMP_DOWNTIME_S);
            }
            (Some(_), _) => migrate(&cluster).await,
            (None, _) => {}
        }

        let stopped_s: i64 = release.text(stopped_at).trim().parse().unwrap();
        let offset_s = stopped_s + downtime_s - SystemClock.now().wall.as_millis() / 1000;
        std::fs::write(&clock_file, format!("{offset_s}s")).unwrap();
        let cluster = cluster.revive_aggregator().await;
        Upgrade { token: OnceCell::new(), cluster, webhook, servers, _clock: clock, _postgres: postgres }
    }

    /// Sends a request, which is an HTTP path or CLI arguments, and returns the JSON response.
    pub async fn request(&self, request: &str) -> Value {
        if request.starts_with('/') {
            let token = self.token.get_or_init(|| api_token(&self.cluster, v1::Role::Viewer)).await;
            return get(&self.cluster.ports.http, request, token).await.json();
        }
        let args: Vec<_> = request.split(' ').chain(["-o", "json"]).collect();
        let ended = self.cluster.run_client(&args).await;
        assert_eq!(ended.code, Some(0), "quorate {request}: {}", ended.stderr);
        let response = match &self.servers {
            Some(servers) => servers.as_pinned(&ended.stdout),
            None => ended.stdout,
        };
        serde_json::from_str(&response).unwrap()
    }
}

async fn restore(release: &Release, cluster: &Cluster) {
    remove_dir_all(cluster.dir().join("aggregator")).unwrap();
    let restored = cluster.run_aggregator(&["restore", release.path("backup.tar").to_str().unwrap()]).await;
    assert_eq!(restored.code, Some(0), "{}", restored.stderr);
}

async fn migrate(cluster: &Cluster) {
    let config = cluster.dir().join("aggregator.toml");
    let migrated = cluster.run_aggregator(&["migrate-database", "--config", config.to_str().unwrap()]).await;
    assert_eq!(migrated.code, Some(0), "{}", migrated.stderr);
}

/// Adds the notifications that the release kept outside PostgreSQL while that was down.
fn copy_outage_files(release: &Release, state: &Path) {
    for name in ["standby-pages.json", "unstored-pages.json"] {
        let fixture = format!("postgres/{name}");
        if release.has(&fixture) {
            std::fs::write(state.join(name), release.text(&fixture)).unwrap();
        }
    }
}

/// Also removes the SQLite files, so that the dump is the only source of what they held.
fn load_dump(release: &Release, server: &TestServer, state: &Path) {
    let mut psql = Command::new("psql");
    psql.args(["-Xq", "-vON_ERROR_STOP=1", "-d", &server.url(), "-f"]).arg(release.path("postgres/dump.sql"));
    let loaded = psql.output().unwrap();
    assert!(loaded.status.success(), "{}", String::from_utf8_lossy(&loaded.stderr));
    for entry in std::fs::read_dir(state).unwrap().map(Result::unwrap) {
        if entry.file_name().to_string_lossy().contains(".db") {
            std::fs::remove_file(entry.path()).unwrap();
        }
    }
}
