//! A real PostgreSQL server for tests, on loopback, in a temporary directory.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

use crate::{Location, Postgres};
use quorate_common::config::Environment;
use sqlx::{AssertSqlSafe, Connection, Executor, PgConnection};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;
use tokio::net::TcpSocket;

/// The password of the user `quorate`, which owns the database `quorate` and is no superuser.
pub const PASSWORD: &str = "s3cret-for-tests";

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
    let postgres = Postgres::parse(&format!("{server}/{name}"), "default").unwrap();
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
        let directory = TempDir::new().unwrap();
        std::fs::set_permissions(directory.path(), PermissionsExt::from_mode(0o777)).unwrap();
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let mut server = TestServer { directory, socket, server: None };
        run(server
            .command("initdb")
            .args(["--no-sync", "--no-locale", "-EUTF8", "-Upostgres"])
            .args(["--auth-local=trust", "--auth-host=scram-sha-256"]));
        server.resume();
        server.sql_in("postgres", &format!("CREATE USER quorate PASSWORD '{PASSWORD}'"));
        server.sql_in("postgres", "CREATE DATABASE quorate OWNER quorate");
        server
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
        let mut server = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let (mut lines, mut log) = (BufReader::new(server.stderr.take().unwrap()).lines(), String::new());
        self.server = Some(server);
        while !log.contains("ready to accept connections") {
            log += &lines.next().unwrap_or_else(|| panic!("PostgreSQL did not start: {log}")).unwrap();
        }
        // A full pipe would block the server.
        std::thread::spawn(move || lines.for_each(drop));
    }

    fn sql_in(&self, database: &str, sql: &str) -> String {
        let mut psql = self.command("psql");
        run(psql.args(["-XAtq", "-Upostgres", "-d", database, "-c", sql, "-h"]).arg(self.directory.path()))
    }

    fn command(&self, program: &str) -> Command {
        let versions = std::fs::read_dir("/usr/lib/postgresql").expect("install Debian's postgresql");
        let newest = versions.map(|entry| entry.unwrap().path()).max().unwrap();
        let mut command = Command::new("setpriv");
        // PostgreSQL refuses to run as root.
        if self.directory.path().metadata().unwrap().uid() == 0 {
            command.args(["--reuid=postgres", "--regid=postgres", "--clear-groups"]);
        }
        command
            .arg("--pdeathsig=QUIT")
            .arg(newest.join("bin").join(program))
            .current_dir(self.directory.path());
        command.env("PGDATA", self.directory.path().join("data")).env("PGPORT", self.port().to_string());
        command.env("LC_ALL", "C").stdin(Stdio::null());
        command
    }
}

impl Drop for TestServer {
    fn drop(&mut self) {
        self.stop();
    }
}

fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim_end().to_owned()
}
