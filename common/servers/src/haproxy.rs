//! HAProxy. Its configuration says which servers can replace each other.

mod config;
mod health;
mod server;

use crate::Kind;
use crate::discovery::Discovery;
use crate::discovery::host::{entries, read_text};
use crate::program::config_test::{command, is_protected};
use crate::program::{Program, WEB_PORTS};
use crate::setup::LocalServer;

const NAME: &str = "haproxy";

pub(crate) const KIND: Kind = Kind {
    program: Some(Program {
        exporter: Some(9101),
        proxy_requests: Some("haproxy_frontend_http_requests_total"),
        config_test,
        ..Program::new(NAME, &["haproxy"], WEB_PORTS)
    }),
    discovery: Discovery { upstreams: Some(config::upstreams), ..Discovery::DEFAULT },
    ..Kind::new(NAME, 80)
};

fn config_test(server: &LocalServer<'_>) -> Option<Vec<String>> {
    // It may have read its keys as root, before it changed its user.
    if server.uid != 0 {
        return None;
    }

    let mut test = command(&[NAME, "-c"]);
    for path in config::paths(&server.arguments()) {
        if !is_protected(server, path) || uses_variables(server, path) {
            return None;
        }
        test.extend(command(&["-f", path]));
    }

    if let Some(local_peer) = server.argument("-L") {
        test.extend(["-L".into(), local_peer]);
    }
    server.argument("-C").is_none().then_some(test)
}

/// The test does not have the environment of the server's unit.
fn uses_variables(server: &LocalServer<'_>, path: &str) -> bool {
    let mut files = entries(&server.host_path(path));
    files.push(server.host_path(path));

    let text: String = files.iter().map(|file| read_text(file)).collect();
    let is_name = |rest: &str| rest.starts_with(|c: char| c == '{' || c.is_ascii_uppercase());
    // Only double quotes expand them.
    text.lines().any(|line| line.contains('"') && line.split('$').skip(1).any(is_name))
}
