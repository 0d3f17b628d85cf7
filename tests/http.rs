//! Tests the HTTP listener of a real aggregator: access control, the APIs, the web UI and third-party tools.

mod access;
mod alertmanager;
mod api;
mod bad_requests;
mod browser;
mod database;
mod grafana;
mod keep_alive;
mod links;
mod live;
mod management;
mod promtool;
mod proxy;
mod reload;
mod remote_write;
mod schema;
mod sessions;
mod tls;
mod web_ui;

use quorate_proto::v1;
use quorate_proto::v1::create_token_request::Subject;
use quorate_tests::cluster::Cluster;

/// Creates an API token with this name and role.
async fn token(cluster: &Cluster, name: &str, role: v1::Role) -> v1::CreateTokenResponse {
    cluster.token(Subject::Http(v1::HttpDeclaration { name: name.into(), role: role.into() })).await
}
