//! What a Prometheus user brings: hosts, rules, queries, remote write and Alertmanager configuration.

mod hosts;
mod queries;
mod routes;
mod rules;
mod write;
mod write_host_job;
