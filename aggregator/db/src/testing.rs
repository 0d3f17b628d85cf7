//! A real PostgreSQL server for tests, on loopback, in a temporary directory.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

mod pooler;

pub use pooler::TestPooler;

use crate::{Location, Postgres};
use quorate_common::config::Environment;
use sqlx::{AssertSqlSafe, Connection, Executor, PgConnection};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;
use tokio::net::TcpSocket;

/// The password of the user `quorate`, which owns the database `quorate` and is no superuser.
pub const PASSWORD: &str = "s3cret-for-tests";
/// [`PASSWORD`] with 16 iterations. With the usual 4,096, logins take a third of an unoptimised failover test's CPU time.
const VERIFIER: &str = "SCRAM-SHA-256$16:cXVvcmF0ZS10ZXN0cw==$\
                        LLbHIQA1nTLKgM+XFB1GpJsKmQYmBf0ShDpAJMjHqcI=:3KqyCoDMs2v3oRZDPLMNn4Te+qdji/zHkbpNTXtoDvQ=";
const POLL_EVERY: Duration = Duration::from_millis(50);
const POLLS_MAX: u32 = 1200;

/// Where a unit test stores what belongs in `file`.
///
/// If `QUORATE_TEST_POSTGRES` is the URL of a server, without a database, each directory gets a database there.
pub async fn location(file: &Path) -> Location {
    let Some(server) = Environment::capture().get("QUORATE_TEST_POSTGRES").map(str::to_owned) else {
        return Location::File(file.to_owned());
    };

    let mut hasher = DefaultHasher::new();
    file.parent().hash(&mut hasher);

    let name = format!("test_{:x}", hasher.finish());
    let mut connection = PgConnection::connect(&format!("{server}/postgres")).await.unwrap();
    if let Err(error) = connection.execute(AssertSqlSafe(format!("CREATE DATABASE {name}"))).await {
        assert!(error.to_string().contains("already exists"), "{error}");
    }

    connection.close().await.unwrap();
    let postgres = Postgres::from_url(&format!("{server}/{name}"), "default").unwrap();
    postgres.prepare().await.unwrap();
    Location::Postgres(Box::new(postgres))
}

/// A server that stops when it is dropped, or when the thread that started it ends.
#[derive(Debug)]
pub struct TestServer {
    directory: TempDir,
    /// Bound but never listening, so that no other test gets the port while the server is stopped.
    socket: TcpSocket,
    server: Option<Child>,
}

impl TestServer {
    /// Creates a cluster and starts its server on a free port.
    pub fn start() -> TestServer {
        let mut server = TestServer::reserve();
        run(server
            .command("initdb")
            .args(["--no-sync", "--no-locale", "-EUTF8", "-Upostgres"])
            .args(["--auth-local=trust", "--auth-host=scram-sha-256"]));
        server.resume();
        server.sql_in("postgres", &format!("CREATE USER quorate PASSWORD '{VERIFIER}'"));
        server.sql_in("postgres", "CREATE DATABASE quorate OWNER quorate");
        server
    }

    /// Starts an asynchronous streaming replica of this server.
    pub fn replica(&self) -> TestServer {
        let mut replica = TestServer::reserve();
        run(replica
            .command("pg_basebackup")
            .args(["--no-sync", "--no-manifest", "--checkpoint=fast", "--write-recovery-conf", "-Upostgres"])
            .arg(format!("-p{}", self.port()))
            .arg("-h")
            .arg(self.directory.path())
            .arg("-D")
            .arg(replica.data()));
        replica.resume();
        self.until("SELECT count(*) > 0 FROM pg_stat_replication WHERE state = 'streaming'", "t");
        replica
    }

    /// Starts a streaming replica. From then on, this server's commits wait for it.
    pub fn synchronous_replica(&self) -> TestServer {
        let replica = self.replica();
        self.set("synchronous_standby_names", "*");
        self.until("SELECT count(*) > 0 FROM pg_stat_replication WHERE sync_state = 'sync'", "t");
        replica
    }

    /// Makes this replica a primary, and waits until it accepts writes. Stop the former primary first.
    pub fn promote(&self) {
        assert_eq!(self.sql("SELECT pg_promote()"), "t");
    }

    /// Changes a setting that a reload applies, and waits until new connections have it.
    pub fn set(&self, name: &str, value: &str) {
        self.sql(&format!("ALTER SYSTEM SET {name} = '{value}'"));
        self.reload();
    }

    /// Makes the server read its configuration and certificates again, and waits until it has.
    pub fn reload(&self) {
        let before = self.sql("SELECT pg_conf_load_time()");
        self.sql("SELECT pg_reload_conf()");
        self.until(&format!("SELECT pg_conf_load_time() > '{before}'"), "t");
    }

    /// Writes a file in the data directory that only the server can read, such as `pg_hba.conf` or `server.key`.
    pub fn write(&self, name: &str, contents: &[u8]) {
        let file = self.data().join(name);
        let owner = self.data().metadata().unwrap();
        std::fs::write(&file, contents).unwrap();
        std::fs::set_permissions(&file, PermissionsExt::from_mode(0o600)).unwrap();
        std::os::unix::fs::chown(&file, Some(owner.uid()), Some(owner.gid())).unwrap();
    }

    /// The port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.socket.local_addr().unwrap().port()
    }

    /// The URL of the database.
    pub fn url(&self) -> String {
        TestServer::url_at(self.port())
    }

    /// The URL of the database through another port on 127.0.0.1, such as a proxy's.
    pub fn url_at(port: u16) -> String {
        format!("postgres://quorate:{PASSWORD}@127.0.0.1:{port}/quorate")
    }

    /// The URL of the database on whichever of these ports of 127.0.0.1 has the primary.
    pub fn url_of_hosts(ports: &[u16]) -> String {
        let hosts: Vec<_> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        format!("postgres://quorate:{PASSWORD}@{}/quorate", hosts.join(","))
    }

    /// Runs SQL as the superuser, and returns one line per row, with `|` between the columns.
    pub fn sql(&self, sql: &str) -> String {
        self.sql_in("quorate", sql)
    }

    /// Stops the server, and ends all its connections.
    pub fn stop(&mut self) {
        let Some(mut server) = self.server.take() else { return };
        self.command("pg_ctl").args(["stop", "--mode=fast", "--no-wait"]).output().ok();
        server.wait().ok();
    }

    /// Starts a stopped server on the same port, and waits until it accepts connections.
    pub fn resume(&mut self) {
        let mut command = self.command("postgres");
        command.args(["-F", "-h127.0.0.1", "-cshared_buffers=16MB", "-k"]).arg(self.directory.path());
        self.server =
            Some(start_until(&mut command, &["to accept connections", "to accept read-only connections"]));
    }

    fn reserve() -> TestServer {
        let (directory, socket) = reserve();
        TestServer { directory, socket, server: None }
    }

    fn data(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    #[allow(clippy::disallowed_methods, reason = "the server reports no event")]
    fn until(&self, sql: &str, expect: &str) {
        let is_met = (0..POLLS_MAX).any(|poll| {
            std::thread::sleep(POLL_EVERY * poll.min(1));
            self.sql(sql) == expect
        });
        assert!(is_met, "`{sql}` never returned `{expect}`");
    }

    fn sql_in(&self, database: &str, sql: &str) -> String {
        let mut psql = self.command("psql");
        run(psql.args(["-XAtq", "-Upostgres", "-d", database, "-c", sql, "-h"]).arg(self.directory.path()))
    }

    fn command(&self, program: &str) -> Command {
        let mut command = unprivileged(program, self.directory.path());
        command.env("PGDATA", self.data()).env("PGPORT", self.port().to_string());
        command
    }
}

impl Drop for TestServer {
    fn drop(&mut self) {
        self.stop();
    }
}

/// A directory that a server can write to, and a free port.
fn reserve() -> (TempDir, TcpSocket) {
    let directory = TempDir::new().unwrap();
    std::fs::set_permissions(directory.path(), PermissionsExt::from_mode(0o777)).unwrap();
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    (directory, socket)
}

/// Finds a program on `PATH`, or else where Debian's packages put it.
fn locate(program: &str) -> PathBuf {
    let environment = Environment::capture();
    let on_path = std::env::split_paths(environment.get("PATH").unwrap_or_default());
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let newest = versions.map(|version| version.path().join("bin")).max();
    let directories = on_path.chain(newest).chain(["/usr/sbin".into()]);
    let found = directories.map(|directory| directory.join(program)).find(|path| path.is_file());
    found.unwrap_or_else(|| panic!("`{program}` is not on PATH; `make test-services` fetches it"))
}

fn unprivileged(program: &str, directory: &Path) -> Command {
    let mut command = Command::new("setpriv");
    // PostgreSQL and PgBouncer refuse to run as root.
    if directory.metadata().unwrap().uid() == 0 {
        command.args(["--reuid=postgres", "--regid=postgres", "--clear-groups"]);
    }
    command.arg("--pdeathsig=QUIT").arg(locate(program)).current_dir(directory);
    command.env("LC_ALL", "C").stdin(Stdio::null());
    command
}

/// Starts a server, and waits until it logs one of `ready`.
fn start_until(command: &mut Command, ready: &[&str]) -> Child {
    let mut server = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(server.stderr.take().unwrap()).lines();
    let mut log = String::new();
    while !ready.iter().any(|text| log.contains(text)) {
        log += &lines.next().unwrap_or_else(|| panic!("{command:?} did not start: {log}")).unwrap();
    }
    // A full pipe would block the server.
    std::thread::spawn(move || lines.for_each(drop));
    server
}

fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim_end().to_owned()
}
