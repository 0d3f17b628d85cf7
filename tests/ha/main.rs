//! Export, PostgreSQL, failover and sharding, against real PostgreSQL and VictoriaMetrics servers.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

mod export;
mod lease;
mod postgres;
mod postgres_transfer;
mod standby;
mod resend;
mod shards;
mod log_export;
mod remote_read;
