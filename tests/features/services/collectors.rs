//! The built-in collectors for PostgreSQL, Redis and nginx, against real servers and beside Debian's exporters.

use super::discovery::cluster;
use super::scrape::until_target;
use quorate_tests::built_in::with_short_for;
use quorate_tests::cluster::Cluster;
use quorate_tests::collected::{Collected, JOBS, job};
use quorate_tests::dashboard::{assert_data, panels};
use quorate_tests::programs;
use quorate_tests::scraping::{PrometheusApi, start_agent};
use quorate_tests::servers::Server;
use quorate_tests::sink::{Sink, Turn, always};
use quorate_tests::wait::{eventually, require};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

/// Series that Debian's exporters are too old to have, or to which they give further labels.
/// They also count their own session, which is active.
/// Two depend on an exporter's own connection: a setting of its driver, and Redis' number of clients.
const NOT_COMPARED: &str = "pg_replication_(is_replica|lag_seconds|replicas)|pg_databases_unvisited|redis_instance_info|\
    pg_settings_extra_float_digits|redis_replicas|redis_next_replica|redis_connected_clients";

/// The value of each series of some jobs, by its name and own labels.
async fn values(api: &PrometheusApi, jobs: &str) -> BTreeMap<String, f64> {
    let all = api
        .query(&format!(
            "{{job=~'{jobs}',__name__=~'(pg|redis|nginx)_.+',state!='active',__name__!~'{NOT_COMPARED}'}}"
        ))
        .await;
    let entry = |(labels, value)| {
        let mut labels: BTreeMap<String, String> = serde_json::from_value(labels).unwrap();
        labels.retain(|name, _| !["job", "instance", "service", "server"].contains(&name.as_str()));
        (format!("{labels:?}"), value)
    };
    all.into_iter().map(entry).collect()
}

#[tokio::test]
#[ignore = "needs PostgreSQL, Redis and nginx"]
async fn values_equal_those_of_the_exporters_and_fill_the_dashboards() {
    let cluster = cluster(&[]).await;
    let servers = Collected::start(cluster.dir()).await;
    let exporters = servers.exporters(cluster.dir()).await;
    let of_exporters = JOBS
        .iter()
        .zip(&exporters)
        .map(|(name, it)| job(&format!("exporter-{name}"), &it.address.to_string(), "2s", ""));
    let _agent = start_agent(
        &cluster,
        &programs!().agent,
        "n1",
        &(servers.jobs("2s") + &of_exporters.collect::<String>()),
    );
    let api = PrometheusApi::of(&cluster).await;
    api.until("count({__name__=~'(pg|redis|nginx)_up'} == 1)", &[6.0]).await;

    // A scrape is up even if a slow query is missing from it.
    let ours = eventually("a complete scrape", async || {
        let ours = values(&api, &JOBS.join("|")).await;
        let is_complete = ours.keys().any(|series| series.contains("pg_database_size_bytes"));
        require(ours.len(), |count| is_complete && *count > 400).map(|_| ours)
    })
    .await;

    // Each scrape changes the servers, so a value must lie between two that the exporter has reported.
    let (mut unmatched, mut ranges) =
        (ours.keys().collect::<BTreeSet<_>>(), BTreeMap::<String, (f64, f64)>::new());
    eventually("the exporters' values", async || {
        let latest = values(&api, &JOBS.join("|")).await;
        tokio::time::sleep(std::time::Duration::from_secs(3)).await;
        for (series, value) in values(&api, "exporter-.+").await {
            let range = ranges.entry(series).or_insert((value, value));
            *range = (range.0.min(value), range.1.max(value));
        }
        let is_matched = |series: &String| {
            // A client's own buffers count as the server's memory.
            let slack = if series.contains("redis_mem") { 0.5 } else { 1e-9 };
            let (range, value) = ranges.get(series).zip(latest.get(series))?;
            Some((range.0 - range.0.abs() * slack..=range.1 + range.1.abs() * slack).contains(value))
        };
        unmatched.retain(|series| is_matched(series) != Some(true));
        let shown = unmatched
            .iter()
            .map(|series| format!("{series} {:?} {:?}\n", latest.get(*series), ranges.get(*series)));
        require(shown.collect::<String>(), String::is_empty)
    })
    .await;
    // The exporter connects for each scrape, so the collector sees that client only if their scrapes coincide.
    api.until("count(redis_connected_clients{job='redis'} >= 1 <= 2)", &[1.0]).await;

    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    for (dashboard, address) in ["postgresql", "redis", "nginx"].into_iter().zip(servers.addresses()) {
        let chosen = [("$instance", address.replace("127.0.0.1", &host)), ("$datname", ".*".into())];
        assert_data(&api.address, &api.token, panels(&[dashboard], &chosen)).await;
    }
    let mut overview = panels(&["overview"], &[("$job", ".*".into()), ("$node", ".*".into())]);
    overview.retain(|it| it.query.contains("redis_") || it.query.contains("pg_"));
    assert_data(&api.address, &api.token, overview).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL, Redis and nginx"]
async fn a_server_that_hangs_or_refuses_the_login_fails_alone_with_the_reason() {
    let scratch = tempfile::tempdir().unwrap();
    let (servers, sink) =
        (Collected::start(scratch.path()).await, Sink::web(None, always(Turn::status(200))).await);
    let rules = with_short_for(scratch.path(), &["PostgreSQLDown", "RedisDown", "NginxDown"]);
    let config = format!("[rules]\ninterval = '1s'\nfiles = [{rules:?}]\n{}", sink.receiver());
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    cluster.enrol("n1", quorate_proto::v1::MemberRole::Observer, "").await;
    servers.postgres.sql("CREATE USER plain PASSWORD 'hunter2'");
    let ([postgres, redis, nginx], replica) = (servers.addresses(), servers.postgres.replica());
    let login = |user: &str, password: &str| {
        format!("postgresql = {{ username = '{user}', password = '{password}' }}")
    };
    let jobs = [
        servers.jobs("5s"),
        job("wrong", &postgres, "5s", &login("monitor", "hunter3")),
        job("plain", &postgres, "5s", &login("plain", "hunter2")),
        job("standby", &format!("127.0.0.1:{}", replica.port()), "5s", &login("monitor", "hunter2")),
        job("anonymous", &redis, "5s", "redis = {}"),
        job("elsewhere", &nginx, "5s", "nginx = {}\nmetrics_path = '/nginx.conf'"),
    ];
    let agent = start_agent(&cluster, &programs!().agent, "n1", &jobs.concat());
    let api = PrometheusApi::of(&cluster).await;
    until_target(&api, "wrong", "down", "password authentication failed for user \"monitor\"").await;
    until_target(&api, "plain", "up", "grant `pg_monitor`").await;
    until_target(&api, "anonymous", "down", "the server requires a password").await;
    until_target(&api, "elsewhere", "down", "not nginx's status page").await;
    api.until("pg_up{job='plain'} unless on (job) pg_stat_activity_count", &[1.0]).await;

    api.until("pg_replication_is_replica{job='standby'} + pg_replication_lag_seconds", &[1.0]).await;
    servers.postgres.sql("INSERT INTO numbers VALUES (1)");
    eventually("a replayed transaction", async || {
        require(replica.sql("SELECT count(*) FROM numbers"), |it| it.contains("101"))
    })
    .await;
    replica.sql("SELECT pg_wal_replay_pause()");
    servers.postgres.sql("INSERT INTO numbers VALUES (2)");
    api.until("count(pg_replication_lag_seconds{job='standby'} > 1)", &[1.0]).await;
    api.until("count(pg_stat_replication_pg_wal_lsn_diff{job='postgresql',state='streaming'} > 0)", &[1.0])
        .await;

    api.until("quorate_finding{job='standby',finding='replay_paused'}", &[1.0]).await;
    api.until("quorate_finding{job='plain',finding='missing_grant',subject='pg_monitor'}", &[1.0]).await;
    api.until("quorate_finding{finding='query_failing'}", &[]).await;

    servers.redis.process.freeze();
    until_target(&api, "redis", "down", "within 5s").await;
    api.until("count({__name__=~'(pg|redis|nginx)_up',job=~'postgresql|nginx'} == 1)", &[2.0]).await;
    api.until("redis_connected_clients", &[]).await;
    let pages = || sink.received().iter().map(|page| page.json().to_string()).collect::<String>();
    for text in ["is down or cannot be queried (auth;", "queried (timeout;", "NginxDown"] {
        eventually(text, async || require(pages(), |pages| pages.contains(text))).await;
    }
    servers.redis.process.thaw();
    api.until("redis_up{job='redis'}", &[1.0]).await;
    assert!(!format!("{}{}{}", api.get("targets").await, agent.log(), pages()).contains("hunter"));
    assert!(api.query("ALERTS{alertname='TargetDown'}").await.is_empty());
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn redis_at_maxmemory_has_a_finding_until_the_limit_is_lifted() {
    let cluster = cluster(&[]).await;
    let redis = Server::redis(cluster.dir(), "--maxmemory-policy noeviction").await;
    let set_limit = |bytes: &str| {
        let mut cli = std::process::Command::new("redis-cli");
        cli.args(["-p", &redis.address.port().to_string(), "config", "set", "maxmemory", bytes]);
        assert_eq!(cli.output().unwrap().stdout, b"OK\n");
    };
    let config = job("redis", &redis.address.to_string(), "2s", "redis = {}");
    let _agent = start_agent(&cluster, &programs!().agent, "n1", &config);
    let api = PrometheusApi::of(&cluster).await;
    let finding = "quorate_finding{kind='redis',finding='memory_full',service='redis'}";
    let healthy = format!("redis_up unless on (job) {finding}");
    api.until(&healthy, &[1.0]).await;

    // An empty server uses more than this.
    set_limit("100000");
    api.until(&format!("count({finding} >= 100)"), &[1.0]).await;
    set_limit("0");
    api.until(&healthy, &[1.0]).await;
}

#[test]
#[ignore = "needs PostgreSQL"]
fn subscription_errors_are_counted_under_the_names_of_any_version() {
    let query = include_str!("../../../common/servers/src/postgresql/collector/subscriptions.sql");
    let server = quorate_db::testing::TestServer::start();
    for counters in [
        "1 AS apply_error_count, 6 AS sync_error_count",
        "1 AS apply_error_count, 2 AS sync_seq_error_count, 4 AS sync_table_error_count",
    ] {
        // These hide the catalog's relations of the same names.
        let relations = format!(
            "WITH pg_subscription AS (SELECT 9 AS oid, 'shop' AS subname, false AS subenabled, true AS subdisableonerr), \
             pg_stat_subscription_stats AS (SELECT 9 AS subid, 100 AS confl_insert_exists, {counters})"
        );
        assert_eq!(server.sql(&format!("{relations}\n{query}")).trim(), "subscription_failing|shop|7");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn databases_in_any_encoding_are_collected() {
    let start = |encoding: &str| {
        let server = quorate_db::testing::TestServer::start();
        server.sql("CREATE USER monitor CREATEDB PASSWORD 'hunter2' IN ROLE pg_monitor");
        server.sql("DROP DATABASE postgres");
        server.sql(&format!("CREATE DATABASE postgres TEMPLATE template0 ENCODING '{encoding}'"));
        let address = format!("127.0.0.1:{}", server.port());
        let mut psql = std::process::Command::new("psql");
        psql.arg(format!("postgres://monitor:hunter2@{address}/postgres?client_encoding=LATIN1"));
        psql.arg("-Xc").arg(OsStr::from_bytes(b"CREATE DATABASE \"caf\xe9\""));
        psql.arg("-c").arg(OsStr::from_bytes(b"CREATE DATABASE \"caf\xe8\""));
        assert!(psql.status().unwrap().success());
        (server, job(encoding, &address, "5s", "postgresql = { username = 'monitor', password = 'hunter2' }"))
    };
    let servers = ["LATIN1", "SQL_ASCII", "MULE_INTERNAL"].map(start);
    let jobs: String = servers.iter().map(|(_, job)| job.as_str()).collect();
    let cluster = cluster(&[]).await;
    let _agent = start_agent(&cluster, &programs!().agent, "n1", &jobs);
    let api = PrometheusApi::of(&cluster).await;
    api.until("count(pg_database_size_bytes{datname='quorate'})", &[3.0]).await;
    api.until("count(pg_database_size_bytes{datname=~'caf\u{fffd}+'})", &[3.0]).await;
    for pool in ["LATIN1", "SQL_ASCII", "MULE_INTERNAL"] {
        until_target(&api, pool, "up", "is skipped: use names that are valid UTF-8").await;
    }
}
