//! Export, PostgreSQL, failover and sharding, against real PostgreSQL and VictoriaMetrics servers.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

mod export;
mod lease;
mod log_export;
mod remote_read;
