//! The aggregator with its state in PostgreSQL: start-up checks, outages and changes from elsewhere.

use quorate_db::testing::{PASSWORD, TestServer};
use quorate_proto::v1::{Liveness, MemberRole};
use quorate_tests::chaos::{Admission, Chaos, Flow, Way, Weather};
use quorate_tests::cluster::Cluster;
use quorate_tests::process::{Ended, Process};
use quorate_tests::programs;
use quorate_tests::scraping::free_address;
use quorate_tests::sink::{Sink, Turn, always};
use quorate_tests::wait::{WAIT_MAX, eventually};
use rustix::process::Signal;
use std::ffi::OsStr;
use std::path::Path;

/// Starts the aggregator, which must refuse to.
pub const RUN: &str = "run --listen-grpc 127.0.0.1:0 --listen-enrol 127.0.0.1:0 --listen-http 127.0.0.1:0";

/// Runs an aggregator command on `state`. An empty URL counts as none.
pub async fn command(state: &Path, url: &str, words: &str) -> Ended {
    let output = tempfile::tempdir().unwrap();
    let args: Vec<&OsStr> =
        words.split(' ').chain(["--dir"]).map(OsStr::new).chain([state.as_ref()]).collect();
    let variables = [("DATABASE_URL", url)];
    let mut process =
        Process::start_with(output.path(), "command", &programs!().aggregator, &args, &variables);
    let code = process.ended().await.code();
    let stdout = std::fs::read_to_string(output.path().join("command.out")).unwrap();
    let ended = Ended { code, stdout, stderr: process.log() };
    assert!(!format!("{}{}", ended.stdout, ended.stderr).contains(PASSWORD), "{words} showed the password");
    ended
}

/// Runs a command that must succeed, and returns its output.
pub async fn succeeds(state: &Path, url: &str, words: &str) -> String {
    let ended = command(state, url, words).await;
    assert_eq!(ended.code, Some(0), "{words}: {}{}", ended.stdout, ended.stderr);
    ended.stdout
}

/// Runs a command that must fail with this text.
pub async fn fails(state: &Path, url: &str, words: &str, expect: &str) {
    let ended = command(state, url, words).await;
    let output = ended.stdout + &ended.stderr;
    assert!(ended.code.is_some_and(|code| code != 0) && output.contains(expect), "{words}: {output}");
}

/// Runs a CLI command that must succeed, and returns its output.
pub async fn client(cluster: &Cluster, words: &str) -> String {
    let ended = cluster.run_client(&words.split(' ').collect::<Vec<_>>()).await;
    assert_eq!(ended.code, Some(0), "quorate {words}: {}", ended.stderr);
    ended.stdout
}

/// Stops the aggregator.
pub async fn stop(cluster: &mut Cluster) {
    cluster.aggregator.signal(Signal::TERM);
    assert!(cluster.aggregator.ended().await.success(), "{}", cluster.aggregator.log());
}

async fn until_listed(cluster: &Cluster, words: &str, text: &str, is_listed: bool) {
    eventually(text, async || {
        let ended = cluster.run_client(&words.split(' ').collect::<Vec<_>>()).await;
        (ended.code == Some(0) && ended.stdout.contains(text) == is_listed).then_some(()).ok_or(ended.stderr)
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_unusable_database_is_refused_with_the_fix_and_nothing_changes() {
    let (server, dir) = (TestServer::start(), tempfile::tempdir().unwrap());
    let (url, [state, other]) = (server.url(), ["state", "other"].map(|name| dir.path().join(name)));
    let init = "init --no-token --no-start --address 127.0.0.1";
    let schemas = || server.sql("SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'quorate%'");
    succeeds(&other, "", init).await;
    for (wrong, expect) in [
        (url.replace(PASSWORD, &format!("{PASSWORD}x")), "check the user and the password"),
        (format!("{url}x"), "or create the database"),
        (TestServer::url_at(free_address().port()), "that the server runs"),
        (format!("{url}?sslmode=require"), "turn TLS on in the server"),
        (url.replace("postgres:", "mysql:"), "is not a PostgreSQL URL"),
    ] {
        fails(&state, &wrong, init, expect).await;
        fails(&other, &wrong, RUN, expect).await;
    }
    fails(&other, &url, RUN, "run `quorate-aggregator migrate-database`").await;
    assert!(!state.try_exists().unwrap() && schemas() == "0");
    let foreign = url.strip_suffix("quorate").unwrap().to_owned() + "postgres";
    fails(&state, &foreign, init, "grant it CREATE on the database").await;

    succeeds(&state, &url, init).await;
    assert!(!state.join("registry.db").try_exists().unwrap());
    assert!(succeeds(&state, &url, "doctor").await.contains("PostgreSQL quorate@127.0.0.1"));
    for words in [RUN, "doctor", "ca roll", "init --recover", "reset-clock"] {
        fails(&state, "", words, "the state is in PostgreSQL").await;
        fails(&other, &url, words, "belongs to another CA").await;
    }
    fails(&other, &url, "migrate-database", "belongs to another CA").await;
    fails(&dir.path().join("third"), &url, init, "is already initialised").await;
    // A standby's directory, before its first start.
    std::fs::remove_file(state.join("postgresql")).unwrap();
    fails(&state, "", RUN, "is missing: set DATABASE_URL").await;

    for schema in ["quorate", "quorate_shard_default", "quorate_ha"] {
        let table = format!("{schema}._sqlx_migrations");
        server.sql(&format!("INSERT INTO {table} VALUES (999, 'later', now(), true, '', 0)"));
        fails(&state, &url, RUN, &format!("`{schema}` has migration 999")).await;
        server.sql(&format!("DELETE FROM {table} WHERE version = 999"));
    }
    assert_eq!(server.sql("SELECT count(*) FROM quorate_ha.leases"), "0");
    assert_eq!(server.sql("SELECT action FROM quorate.audit"), "init");
    for name in ["registry.db", "ca.before", "postgresql"] {
        assert!(!state.join(name).try_exists().unwrap(), "{name}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_silent_database_delays_no_agent_or_page_and_is_reconnected_to() {
    let (server, sink) = (TestServer::start(), Sink::web(None, always(Turn::status(200))).await);
    let proxy = Chaos::start(format!("127.0.0.1:{}", server.port()), 1).await.unwrap();
    let url = TestServer::url_at(proxy.address.rsplit(':').next().unwrap().parse().unwrap());
    let cluster = Cluster::configured(programs!(), &[("DATABASE_URL", &url)], Some(&sink.receiver())).await;
    for name in ["n1", "n2"] {
        cluster.enrol(name, MemberRole::Observer, "").await;
    }
    let first = cluster.start_agent("n1");
    cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;

    proxy.set(Weather {
        admission: Admission::Swallow,
        ..Weather::both(Way { flow: Flow::Swallow, ..Way::default() })
    });
    let _second = cluster.start_agent("n2");
    cluster.until_all("connects", &["n2"], Liveness::Up, WAIT_MAX).await;
    first.kill();
    sink.until(|received| {
        received.iter().any(|page| page.body.contains("NodeDown") && page.body.contains("n1"))
    })
    .await;
    for words in
        ["nodes maintenance n2 on", "services add job push:", "silence add node=n9 --for 1h --comment x"]
    {
        eventually("a refusal", async || {
            let ended = cluster.run_client(&words.split(' ').collect::<Vec<_>>()).await;
            assert_ne!(ended.code, Some(0), "{words}");
            ended.stderr.contains("is unavailable: it does not answer").then_some(()).ok_or(ended.stderr)
        })
        .await;
    }
    for (words, expect) in [("nodes", "n2"), ("alerts", "NodeDown"), ("query range node_load1", "n2")] {
        until_listed(&cluster, words, expect, true).await;
    }

    // The old connections stay dead.
    proxy.set(Weather::default());
    until_listed(&cluster, "nodes maintenance n2 on", "", true).await;
    eventually("the stored alert", async || {
        let rules = server.sql("SELECT rule FROM quorate_shard_default.alerts WHERE state = 'firing'");
        rules.contains("NodeDown").then_some(()).ok_or(rules)
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn changes_by_commands_and_other_shards_apply_without_a_reload() {
    use quorate_identity::registry::{NewCheck, Registry, RuleRow};
    let server = TestServer::start();
    let cluster = Cluster::start_with(programs!(), &[("DATABASE_URL", &server.url())]).await;
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let postgres = quorate_db::Postgres::parse(&server.url(), "other").unwrap();
    postgres.prepare().await.unwrap();
    let other = Registry::open_at(&quorate_db::Location::Postgres(postgres.into()), "quorate").await.unwrap();
    let now = quorate_common::clock::Clock::now(&quorate_common::clock::SystemClock).wall;

    let rule =
        RuleRow { name: "Shared".into(), definition: r#"{"name":"Shared","expr":"vector(1)"}"#.into() };
    other.write_rule("ann", (None, &rule), now).await.unwrap();
    let definition = r#"{"name":"nightly","url":"push:"}"#;
    other.write_check("ann", NewCheck { name: "nightly", definition, redacted: "" }, now).await.unwrap();
    until_listed(&cluster, "rules", "Shared", true).await;
    until_listed(&cluster, "services -o json", "nightly", true).await;
    other.delete_rule("ann", "Shared", now).await.unwrap();
    other.delete_check("ann", "nightly", now).await.unwrap();
    other.forget_node("ann", "n1", now).await.unwrap();
    until_listed(&cluster, "rules", "Shared", false).await;
    until_listed(&cluster, "services -o json", "nightly", false).await;
    until_listed(&cluster, "nodes -o json", "n1", false).await;

    let state = cluster.dir().join("aggregator");
    succeeds(&state, &server.url(), "init --recover").await;
    until_listed(&cluster, "audit", "recover", true).await;
    let roots = || server.sql("SELECT sha256 FROM quorate.roots");
    let old = roots();
    succeeds(&state, &server.url(), "ca roll").await;
    assert!(roots().lines().count() == 2 && roots().contains(&old));
    succeeds(&state, &server.url(), "ca retire --force").await;
    assert!(roots().lines().count() == 1 && roots() != old);
    succeeds(&state, &server.url(), "doctor").await;
}
