//! Connections to real servers. Where libpq defines the outcome, psql must have the same.

mod tls;

use super::*;
use crate::replication::{STALLED, WAITS_FOR_STANDBY};
use crate::testing::{PASSWORD, TestPooler, TestServer};
use crate::{LeaseClient, OpenError, Pool, Postgres, Schema, is_fenced, is_unavailable, query, query_scalar};
use quorate_common::error::chain;
use sqlx::Connection;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::{sleep, timeout};

const LONG: Duration = Duration::from_secs(120);
const PORT: &str = "SELECT current_setting('port')";

fn parse(url: &str) -> Postgres {
    Postgres::parse(url, "default").unwrap()
}

/// The first value of a statement on a new connection, or why there is no connection.
async fn ask(postgres: &Postgres, sql: &'static str) -> Result<String, String> {
    let mut connection = postgres.connect(Schema::Shard).await.map_err(|error| chain(&error))?;
    let value = sqlx::query_scalar(sql).fetch_one(&mut connection).await.unwrap();
    connection.close().await.unwrap();
    Ok(value)
}

async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let poll = async {
        while !holds() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(LONG, poll).await.expect(what);
}

#[track_caller]
fn assert_fails<T: std::fmt::Debug>(outcome: Result<T, String>, expect: &[&str]) {
    let error = outcome.unwrap_err();
    assert!(expect.iter().all(|text| error.contains(text)) && !error.contains(PASSWORD), "{error}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn follows_the_primary_among_the_hosts() {
    let first = TestServer::start();
    let mut second = first.replica();
    let ports = [&first, &second].map(TestServer::port);
    let postgres = parse(&TestServer::url_of_hosts(&[ports[1], ports[0]]));
    let pool = Pool::for_postgres(&postgres, 1).await;
    let pooled = async || query_scalar::<String>(PORT).fetch_one(&pool).await;
    assert_eq!(pooled().await.unwrap(), ports[0].to_string(), "the standby is listed first");
    let mut held = postgres.connect(Schema::Leases).await.unwrap();

    first.set("default_transaction_read_only", "on");
    let error = postgres.inspect().await.unwrap_err();
    assert!(matches!(error, OpenError::Connect { .. }));
    let reasons =
        [format!("{}: the server is read-only", ports[0]), format!("{}: the server is a standby", ports[1])];
    assert_fails::<()>(Err(chain(&error)), &[&reasons[0], &reasons[1], "list the primary"]);
    assert_eq!(pooled().await.unwrap(), ports[0].to_string(), "a backup can still be taken");
    assert!(is_unavailable(&query("CREATE TABLE public.t ()").execute(&pool).await.unwrap_err()));

    second.promote();
    assert_eq!(pooled().await.unwrap(), ports[1].to_string());
    let sql = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'quorate'";
    until("connections to the former primary to close", || first.sql(sql) == "0").await;
    assert!(held.ping().await.is_err());

    first.set("default_transaction_read_only", "off");
    second.stop();
    assert_fails(ask(&postgres, PORT).await, &["the server is a former primary"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_silent_host_hides_no_refusal_and_a_socket_needs_no_network() {
    let (server, mute) = (TestServer::start(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let url = TestServer::url_of_hosts(&[mute.local_addr().unwrap().port(), server.port()]);
    let postgres = parse(&(url.replace(PASSWORD, "wrong") + "?connect_timeout=0"));
    tokio::select! {
        done = postgres.connect(Schema::Leases) => panic!("{done:?}"),
        () = until("the refusal", || postgres.explain(String::new()).contains("check the user and the password")) => {}
    }

    let (directory, port) = (server.sql("SHOW unix_socket_directories"), server.port());
    // A server that forbids reading its timeline is usable too.
    server.sql("REVOKE EXECUTE ON FUNCTION pg_control_system FROM PUBLIC");
    let local =
        parse(&format!("postgres:///quorate?host={directory}&port={port}&user=quorate&sslmode=require"));
    assert_eq!(ask(&local, PORT).await, Ok(port.to_string()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn dead_addresses_and_a_silent_name_server_hide_no_primary() {
    let server = TestServer::start();
    let port = server.port();
    // Linux drops SYN while the accept queue is full.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 2], port).into()).unwrap();
    let dropping = socket.listen(0).unwrap();
    let _queued = TcpStream::connect(dropping.local_addr().unwrap()).await.unwrap();
    let _mute = TcpListener::bind(("127.0.0.3", port)).await.unwrap();

    let (is_silent, (_release, hold)) =
        (Arc::new(AtomicBool::new(false)), std::sync::mpsc::sync_channel::<()>(0));
    let (silence, hold) = (is_silent.clone(), std::sync::Mutex::new(hold));
    let resolver = Resolver::new(move |name| {
        if name == "silent.test" || silence.load(Ordering::SeqCst) {
            hold.lock().unwrap().recv().ok();
        }
        Ok([2, 3, 1].map(|last| SocketAddr::from(([127, 0, 0, last], 0))).into())
    });
    let url =
        format!("postgres://quorate:{PASSWORD}@silent.test,db.test/quorate?port={port}&connect_timeout=0");
    let config = Config::parse(&url, &Default::default()).unwrap();
    let mut postgres = parse(&url);
    postgres.connector = Connector::new(config, &resolver);
    for _ in 0..2 {
        // Any wait for a timeout would take longer.
        let answer = timeout(Duration::from_secs(20), ask(&postgres, PORT)).await;
        assert_eq!(answer.unwrap(), Ok(port.to_string()));
        let remembered = postgres.connector.primary.borrow().clone().unwrap().endpoint;
        assert_eq!(remembered, Endpoint { host: 1, address: Address::Tcp(([127, 0, 0, 1], port).into()) });
        is_silent.store(true, Ordering::SeqCst);
    }

    let dead = parse(&format!("postgres://127.0.0.2,127.0.0.3/quorate?port={port}&connect_timeout=2"));
    let reasons = [2, 3].map(|last| format!("127.0.0.{last}:{port}: no answer within 2s"));
    assert_fails(ask(&dead, PORT).await, &[&reasons[0], &reasons[1], "that the server runs"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn a_pooler_works_in_session_mode_only() {
    let server = TestServer::start();
    for settings in [
        "pool_mode = transaction",
        "pool_mode = transaction\nserver_round_robin = 1\nignore_startup_parameters = options",
        "pool_mode = statement",
        "pool_mode = transaction\ndefault_pool_size = 1",
    ] {
        let pooler = TestPooler::start(&server, settings);
        assert_fails(ask(&parse(&pooler.url()), PORT).await, &["set `pool_mode = session`"]);
    }
    let crowded = TestPooler::start(&server, "pool_mode = transaction\nmax_client_conn = 1");
    assert_fails(ask(&parse(&crowded.url()), PORT).await, &["max_client_conn"]);
    let full = TestPooler::start(&server, "default_pool_size = 1");
    assert_eq!(ask(&parse(&full.url()), PORT).await, Ok(server.port().to_string()));

    let pooler = TestPooler::start(&server, "");
    assert_fails(ask(&parse(&(pooler.url() + "?options=-cwork_mem=9MB")), PORT).await, &["remove `options`"]);
    let postgres = parse(&pooler.url());
    postgres.prepare().await.unwrap();
    let mut lease = LeaseClient::connect(&postgres).await.unwrap();
    assert_eq!(lease.acquire(0, "a", Duration::ZERO).await.unwrap(), Some(1));
    let leader = Pool::for_postgres(&postgres.with_term(1), 1).await;
    let mut frozen = leader.begin().await.unwrap();
    query("DELETE FROM alerts").execute(&mut frozen).await.unwrap();
    assert_eq!(lease.acquire(1, "b", LONG).await.unwrap(), Some(2));
    assert!(frozen.commit().await.is_err(), "the takeover finds the connection by its application name");
    assert!(is_fenced(&query("DELETE FROM alerts").execute(&leader).await.unwrap_err()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn commits_that_wait_for_a_standby_leave_no_server_process() {
    let server = TestServer::start();
    server.sql("CREATE TABLE numbers (n INT); GRANT ALL ON numbers TO quorate");
    let pooler = TestPooler::start(&server, "");
    assert_eq!(parse(&server.url()).find_stall().await.unwrap(), None);
    server.set("synchronous_standby_names", "absent");
    let waiting = || server.sql(&format!("SELECT count(*) FROM pg_stat_activity WHERE {WAITS_FOR_STANDBY}"));
    for postgres in [server.url(), pooler.url()].map(|url| parse(&url)) {
        let pool = Pool::for_postgres(&postgres, 1).await;
        assert!(!postgres.connector.is_stalled());
        tokio::select! {
            done = query("INSERT INTO public.numbers VALUES (1)").execute(&pool) => panic!("{done:?}"),
            () = until("the commit to wait", || waiting() == "1") => {}
        }
        until("its process to end", || postgres.connector.is_stalled() && waiting() == "0").await;
        let error = query("SET statement_timeout = 1").execute(&pool).await.map(drop);
        let error = error.and(query("SELECT pg_sleep(60)").execute(&pool).await.map(drop)).unwrap_err();
        assert!(error.to_string().contains("`synchronous_standby_names`"), "{error}");
        assert_eq!(postgres.find_stall().await.unwrap(), Some(STALLED));
    }
}
