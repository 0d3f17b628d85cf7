//! nginx. Its sites have HTTP checks.

mod collector;
mod config;
mod discovery;
mod upstreams;

use crate::Kind;
use crate::collector::{CollectorKind, KeyType, Transport};
use crate::program::config_test::{command, is_protected};
use crate::program::{Program, WEB_PORTS};
use crate::setup::LocalServer;

const NAME: &str = "nginx";

pub(crate) const KIND: Kind = Kind {
    program: Some(Program {
        exporter: Some(9113),
        logs: &["nginx"],
        proxy_requests: Some("nginx_http_requests_total"),
        config_test,
        ..Program::new(NAME, &["nginx"], WEB_PORTS)
    }),
    discovery: discovery::DISCOVERY,
    collector: Some(CollectorKind {
        transport: Transport::Http("/stub_status"),
        keys: &[("connections_max", KeyType::Count)],
        setup: discovery::setup,
        ..CollectorKind::new::<collector::StatusPage>("nginx_up")
    }),
    rules: include_str!("nginx/rules.toml"),
    ..Kind::new(NAME, 80)
};

fn config_test(server: &LocalServer<'_>) -> Option<Vec<String>> {
    // The test creates missing logs, which another user could not open. It also lacks the directives of `-g`.
    if server.uid != 0 || server.process_file("cmdline").contains("load_module") {
        return None;
    }

    let mut test = command(&[NAME, "-t", "-q"]);
    for flag in ["-p", "-c"] {
        let Some(path) = server.argument(flag) else { continue };
        if !is_protected(server, &path) {
            return None;
        }
        test.extend([flag.into(), path]);
    }
    Some(test)
}
