//! The programs that the agent recognises on its host.

pub(crate) mod config_test;

use crate::setup::LocalServer;
use crate::{KINDS, Kind};

/// The usual ports of a web server.
pub const WEB_PORTS: &[u16] = &[80, 443];

/// The programs that are no kind.
static OTHERS: &[Program] = &[
    Program {
        exporter: Some(9117),
        logs: &["apache2"],
        config_test: config_test::apache,
        ..Program::new("apache", &["apache2", "httpd"], WEB_PORTS)
    },
    Program { logs: &["caddy"], ..Program::new("caddy", &["caddy"], WEB_PORTS) },
    crate::keepalived::PROGRAM,
    crate::kubernetes::KUBELET,
    Program { config_test: config_test::sshd, ..Program::new("sshd", &["sshd"], &[22]) },
];

/// How a server looks on its host.
#[derive(Debug, PartialEq, Eq)]
#[allow(unpredictable_function_pointer_comparisons, reason = "each program exists once, in a static")]
#[non_exhaustive]
pub struct Program {
    /// The name of its kind, if it has one.
    pub name: &'static str,
    /// The kernel's names for its processes.
    pub processes: &'static [&'static str],
    /// The same for its command-line clients, which scripts run repeatedly.
    pub clients: &'static [&'static str],
    /// Its usual ports.
    pub ports: &'static [u16],
    /// The usual port of its exporter.
    pub exporter: Option<u16>,
    /// Where packages put its `*.log` files, below `/var/log`.
    pub logs: &'static [&'static str],
    /// An expression for the first line of a log record, if records span lines.
    pub log_record_start: Option<&'static str>,
    /// A harmless request and a pattern for its reply. They check a server that has no check of its own.
    pub exchange: Option<(&'static str, &'static str)>,
    /// Whether a host often runs several, which differ in their ports and share a log directory.
    pub is_database: bool,
    /// Whether each port belongs to a server of its own.
    pub has_one_port: bool,
    /// How far above its port it listens for its peers.
    pub peer_port_offset: Option<u16>,
    /// Whether it runs as the user of the server that it manages.
    pub shares_user: bool,
    /// Whether it caches open files up to just below its limit.
    pub fills_open_files: bool,
    /// If it is a proxy, the metric that counts its requests.
    pub proxy_requests: Option<&'static str>,
    pub(crate) config_test: fn(&LocalServer<'_>) -> Option<Vec<String>>,
    pub(crate) needs_person: fn(&LocalServer<'_>) -> Option<&'static str>,
}

impl Program {
    pub(crate) const fn new(
        name: &'static str,
        processes: &'static [&'static str],
        ports: &'static [u16],
    ) -> Program {
        Program {
            name,
            processes,
            clients: &[],
            ports,
            exporter: None,
            logs: &[],
            log_record_start: None,
            exchange: None,
            is_database: false,
            has_one_port: false,
            peer_port_offset: None,
            shares_user: false,
            fills_open_files: false,
            proxy_requests: None,
            config_test: |_| None,
            needs_person: |_| None,
        }
    }

    /// All known programs.
    pub fn all() -> impl Iterator<Item = &'static Program> {
        KINDS.iter().filter_map(|kind| kind.program.as_ref()).chain(OTHERS)
    }

    /// The program of a process.
    pub fn of(process: &str) -> Option<&'static Program> {
        Program::all().find(|program| program.processes.contains(&process))
    }

    /// The known program of this name.
    pub fn named(name: &str) -> Option<&'static Program> {
        Program::all().find(|program| program.name == name)
    }

    /// Whether it is a web server or a proxy, whose connections to its like are requests.
    pub fn is_web_server(&self) -> bool {
        self.ports == WEB_PORTS
    }

    /// The command that tests the server's configuration, as the server's user. It exits with 0 if that is valid.
    ///
    /// `None` if there is no reliable test. Blocks.
    pub fn config_test(&self, server: &LocalServer<'_>) -> Option<Vec<String>> {
        if server.is_in_container { None } else { (self.config_test)(server) }
    }

    /// Why the server does not work after a restart until a person acts, as a clause. Blocks.
    pub fn needs_person(&self, server: &LocalServer<'_>) -> Option<&'static str> {
        (self.needs_person)(server)
    }

    /// Its kind, if it has a folder.
    pub fn kind(&self) -> Option<&'static Kind> {
        Kind::named(self.name)
    }
}
