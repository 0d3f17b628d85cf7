//! Redis and Valkey: alone, with Sentinel, or in a Redis Cluster.

mod check;
mod client;
mod cluster;
mod collector;
mod discovery;
mod errors;
mod sentinel;
mod server;
mod session;

#[doc(hidden)]
pub use check::verify_reply;
pub use client::RedisClient;

use crate::Kind;
use crate::check::{CheckKind, ServerCheck};
use crate::collector::{CollectorKind, KeyType, Transport};
use crate::program::Program;

const NAME: &str = "redis";
const PORT: u16 = 6379;

pub(crate) const KIND: Kind = Kind {
    name: NAME,
    port: PORT,
    program: Some(Program {
        exporter: Some(9121),
        logs: &["redis", "valkey"],
        is_database: true,
        has_one_port: true,
        peer_port_offset: Some(10_000),
        ..Program::new(NAME, &["redis-server", "valkey-server"], &[PORT])
    }),
    discovery: discovery::DISCOVERY,
    check: Some(CheckKind {
        schemes: &["redis", "rediss"],
        tls_schemes: &["rediss"],
        title: "Redis",
        example: "redis://host:6379",
        passes: "Passes if PING returns PONG.",
        new: |url, options| check::RedisCheck::new(url, options).map(ServerCheck::new),
    }),
    collector: Some(CollectorKind {
        transport: Transport::TcpWithLogin { needs_username: false, has_unix_targets: true },
        keys: &[("tls", KeyType::TlsSwitch)],
        finding_series: &["redis_next_replica"],
        setup: discovery::setup,
        ..CollectorKind::new::<RedisClient>("redis_up")
    }),
    adapters: &[sentinel::ADAPTER, cluster::ADAPTER],
    errors: Some(errors::ERRORS),
    rules: include_str!("redis/rules.toml"),
};
