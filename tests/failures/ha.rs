//! Export, PostgreSQL, failover and sharding, against real PostgreSQL and VictoriaMetrics servers.

mod ageing;
mod deposed;
mod export;
mod failover;
mod lease;
mod log_export;
mod log_takeover;
mod outage;
mod postgres;
mod postgres_deployments;
mod postgres_transfer;
mod remote_read;
mod remote_stores;
mod required_services;
mod resend;
mod rolling_reboot;
mod shards;
mod standby;
mod uptime;
mod web;
