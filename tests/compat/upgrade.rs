//! Runs the current aggregator on a release's state, a few seconds after that release stopped.
//!
//! The clock is injected, so retention and the expiry of silences and notifications do not depend on today's date.

use crate::credentials;
use crate::release::Release;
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
use tempfile::TempDir;
use tokio::sync::OnceCell;

const DOWNTIME_S: i64 = 10;

/// Where the aggregator's state comes from.
pub enum Source {
    StateDirectory,
    Backup,
    /// The state directory after `migrate-database`.
    Postgres,
}

/// An upgraded aggregator. The agent of `n1` has its state directory, but is not started.
pub struct Upgrade {
    pub cluster: Cluster,
    /// The webhook receiver that was unreachable when the fixture was written.
    pub webhook: Sink,
    token: OnceCell<String>,
    _clock: TempDir,
    _postgres: Option<TestServer>,
}

/// Creates a token for the HTTP API.
pub async fn api_token(cluster: &Cluster) -> String {
    let subject = v1::HttpDeclaration { name: "test".into(), role: v1::Role::Viewer.into() };
    cluster.token(Subject::Http(subject)).await.token
}

impl Upgrade {
    pub async fn start(release: &Release, source: Source) -> Upgrade {
        let clock = tempfile::tempdir().unwrap();
        let clock_file = clock.path().join("offset");
        let mut cluster =
            Cluster::start_with(programs!(), &[("TEST_CLOCK_FILE", clock_file.to_str().unwrap())]).await;
        cluster.aggregator.signal(Signal::TERM);
        cluster.aggregator.ended().await;

        let (state, agent) = (cluster.dir().join("aggregator"), cluster.agent_dir("n1"));
        std::fs::remove_dir_all(&state).unwrap();
        release.unpack(cluster.dir());
        atomic_file::create_directory(agent.parent().unwrap()).unwrap();
        std::fs::rename(cluster.dir().join("agent"), &agent).unwrap();
        if let Source::Backup = source {
            std::fs::remove_dir_all(&state).unwrap();
            let archive = release.path("backup.tar");
            let restored = cluster.run_aggregator(&["restore", archive.to_str().unwrap()]).await;
            assert_eq!(restored.code, Some(0), "{}", restored.stderr);
        }
        credentials::issue(&state, &agent).await;
        cluster.redirect("n1", &cluster.doors.grpc);

        let webhook = Sink::web(None, always(Turn::status(200))).await;
        std::fs::write(cluster.dir().join("rules.toml"), release.text("rules.toml")).unwrap();
        let config = release.text("aggregator.toml").replace("/mnt", cluster.dir().to_str().unwrap());
        let config = config.replace("127.0.0.1:9/", &format!("{}/", webhook.address));
        cluster.configure(&config);
        let postgres = matches!(source, Source::Postgres).then(TestServer::start);
        if let Some(server) = &postgres {
            let [url_file, config_file] = ["url", "aggregator.toml"].map(|name| cluster.dir().join(name));
            std::fs::write(&url_file, server.url()).unwrap();
            cluster.configure(&format!("{config}\n[database]\nurl_file = {url_file:?}\n"));
            let migrated = cluster
                .run_aggregator(&["migrate-database", "--config", config_file.to_str().unwrap()])
                .await;
            assert_eq!(migrated.code, Some(0), "{}", migrated.stderr);
        }

        let stopped_s: i64 = release.text("stopped-at.txt").trim().parse().unwrap();
        let offset_s = stopped_s + DOWNTIME_S - SystemClock.now().wall.as_millis() / 1000;
        std::fs::write(&clock_file, format!("{offset_s}s")).unwrap();
        let cluster = cluster.revive_aggregator().await;
        Upgrade { token: OnceCell::new(), cluster, webhook, _clock: clock, _postgres: postgres }
    }

    /// Sends a request, which is an HTTP path or CLI arguments, and returns the JSON response.
    pub async fn request(&self, request: &str) -> Value {
        if request.starts_with('/') {
            let token = self.token.get_or_init(|| api_token(&self.cluster)).await;
            return get(&self.cluster.doors.http, request, token).await.json();
        }
        let args: Vec<_> = request.split(' ').chain(["-o", "json"]).collect();
        let ended = self.cluster.run_client(&args).await;
        assert_eq!(ended.code, Some(0), "quorate {request}: {}", ended.stderr);
        serde_json::from_str(&ended.stdout).unwrap()
    }
}
