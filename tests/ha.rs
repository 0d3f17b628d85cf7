//! Export, PostgreSQL, failover and sharding, against real PostgreSQL and VictoriaMetrics servers.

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
