//! The HTTP door of a real aggregator: who is let in, and what those find who are.
//!
//! `door.rs` knocks in every wrong way, `row.rs` once more by the rows of `reliability.md`; `api.rs` asks what tools ask,
//! `schema.rs` what our own document says, `grafana.rs` what dashboards ask, and `live.rs` listens; `tool.rs` lets the tools
//! ask themselves, `write.rs` has a Prometheus write to it, `alertmanager.rs` has one send its alerts, `page.rs` opens the
//! web page in a browser, `tls.rs` speaks HTTPS, and `reload.rs` has the configuration read again.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test says by panicking what is wrong")]

mod alertmanager;
mod api;
mod browser;
mod door;
mod grafana;
mod live;
mod page;
mod reload;
mod row;
mod schema;
mod tls;
mod tool;
mod write;

use quorate_proto::v1;
use quorate_proto::v1::create_token_request::Subject;
use quorate_tests::cluster::Cluster;

/// A token that calls as this.
async fn token(cluster: &Cluster, name: &str, role: v1::Role) -> v1::CreateTokenResponse {
    cluster.token(Subject::Http(v1::HttpDeclaration { name: name.into(), role: role.into() })).await
}
