//! Export, PostgreSQL, failover and sharding, against real PostgreSQL and VictoriaMetrics servers.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

mod export;
mod failover;
mod lease;
mod log_export;
mod postgres;
mod postgres_transfer;
mod remote_read;
mod resend;
mod shards;
mod standby;
