//! Debian's PgBouncer in front of a [`TestServer`].

use super::{PASSWORD, TestServer, reserve, start_until, unprivileged};
use std::process::Child;
use tempfile::TempDir;
use tokio::net::TcpSocket;

/// A PgBouncer that stops when it is dropped, or when the thread that started it ends.
#[derive(Debug)]
pub struct TestPooler {
    _directory: TempDir,
    socket: TcpSocket,
    pooler: Child,
}

impl TestPooler {
    /// Starts it on a free port. `settings` are lines that differ from the defaults, such as `pool_mode = statement`.
    pub fn start(server: &TestServer, settings: &str) -> TestPooler {
        let (directory, socket) = reserve();
        let port = socket.local_addr().unwrap().port();
        let server = server.port();
        let config = format!(
            "[databases]\nquorate = host=127.0.0.1 port={server}\n[pgbouncer]\nlisten_addr = 127.0.0.1\n\
             listen_port = {port}\nunix_socket_dir =\nauth_file = users\n{settings}\n"
        );
        std::fs::write(directory.path().join("pgbouncer.ini"), config).unwrap();
        std::fs::write(directory.path().join("users"), format!("\"quorate\" \"{PASSWORD}\"\n")).unwrap();
        let mut command = unprivileged("pgbouncer", directory.path());
        let pooler = start_until(command.arg("pgbouncer.ini"), &["process up"]);
        TestPooler { _directory: directory, socket, pooler }
    }

    /// The URL of the database through the pooler.
    pub fn url(&self) -> String {
        TestServer::url_at(self.socket.local_addr().unwrap().port())
    }
}

impl Drop for TestPooler {
    fn drop(&mut self) {
        self.pooler.kill().ok();
        self.pooler.wait().ok();
    }
}
