//! Tests the HTTP listener of a real aggregator: access control, the APIs, the web UI and third-party tools.

mod access;
mod alertmanager;
mod api;
mod bad_requests;
mod browser;
mod changes;
mod dashboards;
mod database;
mod grafana;
mod keep_alive;
mod links;
mod live;
mod management;
mod password;
mod promtool;
mod proxy;
mod redis_url;
mod reload;
mod remote_write;
mod schema;
mod sessions;
mod settings;
mod settings_changes;
mod status_page;
mod tls;
mod web_ui;
