//! memcached, through its text protocol.

mod collector;
mod connection;
mod limit;
mod metrics;
mod stats;

use crate::Kind;
use crate::collector::CollectorKind;
use crate::program::Program;

const NAME: &str = "memcached";
const PORT: u16 = 11211;

pub(crate) const KIND: Kind = Kind {
    program: Some(Program {
        exporter: Some(9150),
        exchange: Some(("version\r\n", "^VERSION ")),
        ..Program::new(NAME, &["memcached"], &[PORT])
    }),
    collector: Some(CollectorKind::new::<collector::StatsCollector>("memcached_up")),
    rules: include_str!("memcached/rules.toml"),
    ..Kind::new(NAME, PORT)
};
