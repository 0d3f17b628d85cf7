//! DNS lookups for discovery, and what a collector tells the checks of its server.

mod dns;
mod refusal;

#[doc(hidden)]
pub use crate::compat::{MysqlClient, PostgresClient, RedisClient};
pub use dns::{DnsRecord, DnsType, look_up};
pub use quorate_servers::client::Rows;
pub use refusal::{Refusals, ServerRefusal};
