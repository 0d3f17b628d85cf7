//! PostgreSQL. Its clusters are those of Patroni, which is a kind of its own.

mod check;
mod client;
mod collector;
mod encoding;
mod errors;
mod grants;
mod session;
mod transport;

pub use client::PostgresClient;
#[doc(hidden)]
pub use session::fuzz_login;

use crate::Kind;
use crate::check::{CheckKind, ServerCheck};
use crate::collector::{CollectorKind, KeyType, Transport};
use crate::discovery::{Discovery, Protocol};
use crate::program::Program;
use crate::program::config_test::{command, is_protected};
use crate::setup::LocalServer;

pub(crate) const NAME: &str = "postgresql";
const PORT: u16 = 5432;

pub(crate) const KIND: Kind = Kind {
    program: Some(Program {
        clients: &["psql"],
        exporter: Some(9187),
        logs: &["postgresql"],
        // A statement's further lines begin with a tab.
        log_record_start: Some(r"^\S"),
        is_database: true,
        has_one_port: true,
        fills_open_files: true,
        config_test,
        ..Program::new(NAME, &["postgres", "postmaster"], &[PORT])
    }),
    discovery: Discovery {
        protocol: Protocol {
            claims_default_port: true,
            serves_every_port: true,
            is_silent: true,
            // By default, clients accept a certificate that has already expired.
            stricter_key: Some(("cert_validity_min", "1s")),
            ..Protocol::DEFAULT
        },
        upgrade: Some(grants::upgrade),
        ..Discovery::DEFAULT
    },
    check: Some(CheckKind {
        schemes: &["postgres", "postgresql"],
        tls_schemes: &["postgres", "postgresql"],
        title: "PostgreSQL",
        example: "postgres://user:password@host/database",
        passes: "Passes if SELECT 1 succeeds. Credentials are optional.",
        new: |url, options| check::PostgresCheck::new(url, options).map(ServerCheck::new),
    }),
    collector: Some(CollectorKind {
        transport: Transport::TcpWithLogin { needs_username: true, has_unix_targets: false },
        keys: &[("database", KeyType::Text), ("sslmode", KeyType::Text), ("socket_directory", KeyType::Path)],
        finding_series: &["pg_databases_unvisited", "postgresql_next_replica"],
        setup: grants::setup,
        ..CollectorKind::new::<PostgresClient>("pg_up")
    }),
    errors: Some(errors::ERRORS),
    rules: include_str!("postgresql/rules.toml"),
    ..Kind::new(NAME, PORT)
};

/// `-C` reads all settings to print one. It does not read `pg_hba.conf`.
fn config_test(server: &LocalServer<'_>) -> Option<Vec<String>> {
    let cmdline = server.process_file("cmdline");
    let program = cmdline.split('\0').next()?;
    let is_server = program.ends_with("/postgres") || program.ends_with("/postmaster");
    let has_directory = server.argument("-D")?.starts_with('/');
    if server.uid == 0 || !is_server || !has_directory || !is_protected(server, program) {
        return None;
    }

    let mut test = command(&[program, "-C", "port"]);
    test.extend(server.arguments());
    // The last `-C` counts, and some other settings make it load libraries.
    test.extend(command(&["-C", "port"]));
    Some(test)
}
