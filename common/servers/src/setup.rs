//! What `quorate-agent discover` proposes for the collector of a server on its host.

use crate::discovery::host;
use quorate_common::terminal::text::quoted;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// A server on the agent's host. Paths are as the agent sees them.
pub struct LocalServer<'a> {
    /// The name of its process.
    pub process: String,
    /// Its systemd unit; empty if it has none.
    pub unit: String,
    /// Its process's ID.
    pub pid: u32,
    /// Its user's ID.
    pub uid: u32,
    /// Its user's name, if the host knows it.
    pub user: Option<String>,
    /// Where this host reaches it.
    pub ip: IpAddr,
    /// Its first TCP port; 0 if it has none.
    pub port: u16,
    /// Whether it runs in a container, whose paths are not the host's.
    pub is_in_container: bool,
    /// When its newest process started, if that is known. It has not read a file that has changed since.
    pub started: Option<SystemTime>,
    resolve: Box<dyn Fn(&str) -> PathBuf + 'a>,

    // Only a setup or an upgrade is given the rest.
    /// The Unix sockets on which it listens.
    pub sockets: Vec<PathBuf>,
    /// Where this host reaches each of its TCP ports.
    pub addresses: Vec<SocketAddr>,
    /// The ports on which anything listens, or which a job scrapes.
    pub used_ports: Vec<u16>,
    /// The user that the agent runs as.
    pub agent_user: String,
    /// Runs its kind's check without credentials. Blocks.
    pub run_check: RunCheck<'a>,
}

/// Returns the [`reason`](crate::reason) for which the check of an address fails.
pub type RunCheck<'a> = Box<dyn Fn(SocketAddr) -> Option<String> + 'a>;

/// The job of a collector, and the access that it needs.
#[derive(Default)]
#[non_exhaustive]
pub struct Setup {
    /// The port of the job's target.
    pub port: u16,
    /// The job's target, if it is not the server's usual address with `port`.
    pub target: Option<String>,
    /// The lines of the collector's table.
    pub keys: String,
    /// Shell commands for root, and comments on them. A command can be run twice, and on a replica.
    pub grants: Vec<String>,
    /// Whether the table also needs a `password_file`.
    pub needs_password: bool,
}

impl<'a> LocalServer<'a> {
    /// A server of which nothing is known yet. `resolve` says where the agent sees a path below the host's `/`.
    pub fn new(resolve: impl Fn(&str) -> PathBuf + 'a) -> LocalServer<'a> {
        LocalServer {
            process: String::new(),
            unit: String::new(),
            pid: 0,
            uid: 0,
            user: None,
            ip: Ipv4Addr::LOCALHOST.into(),
            port: 0,
            is_in_container: false,
            started: None,
            resolve: Box::new(resolve),
            sockets: Vec::new(),
            addresses: Vec::new(),
            used_ports: Vec::new(),
            agent_user: String::new(),
            run_check: Box::new(|_| Some(crate::reason::UNSUPPORTED.to_owned())),
        }
    }

    /// Where the agent sees a path below the host's `/`.
    pub(crate) fn host_path(&self, path: &str) -> PathBuf {
        (self.resolve)(path.trim_start_matches('/'))
    }

    /// The word after a flag in its command line.
    pub(crate) fn argument(&self, flag: &str) -> Option<String> {
        host::argument(&self.host_path(&format!("proc/{}/cmdline", self.pid)), flag)
    }

    /// The words of its command line, without the program.
    pub(crate) fn arguments(&self) -> Vec<String> {
        self.process_file("cmdline").split_terminator('\0').skip(1).map(String::from).collect()
    }

    /// A file of its process in `/proc`; empty if it is unreadable.
    pub(crate) fn process_file(&self, name: &str) -> String {
        host::read_text(&self.host_path(&format!("proc/{}/{name}", self.pid)))
    }
}

/// The setup of a collector that needs nothing but the server's port.
pub(crate) fn without_login(server: &LocalServer<'_>) -> Result<Setup, &'static str> {
    // A job that cannot work would report the server as down.
    let open = server.addresses.iter().find(|address| (server.run_check)(**address).is_none());
    let open = open.ok_or(
        "no TCP port answers without a login or TLS, and the collector does not support a server that needs either",
    )?;
    Ok(Setup { port: open.port(), ..Setup::default() })
}

/// One word for a shell.
pub fn shell_word(text: &str) -> String {
    quoted(Path::new(text))
}

/// A line of TOML that sets `key` to a path.
pub fn path_key(key: &str, path: &Path) -> String {
    format!("{key} = {}\n", serde_json::json!(path.to_string_lossy()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_collector_without_login_gets_only_a_port_that_answers() {
        let mut server = LocalServer::new(|path| PathBuf::from(path));
        server.addresses = vec![([127, 0, 0, 1], 1).into(), ([127, 0, 0, 1], 2).into()];
        assert!(without_login(&server).is_err_and(|note| note.contains("does not support")));

        server.run_check = Box::new(|address| (address.port() != 2).then(String::new));
        assert_eq!(without_login(&server).map(|setup| setup.port), Ok(2));
    }
}
