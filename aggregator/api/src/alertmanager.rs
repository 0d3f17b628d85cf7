//! Alertmanager's API v2. Prometheus, vmalert and Grafana post alerts to it; amtool, karma and Grafana read alerts and
//! create silences. It is served at the root and, for Grafana, under `/alertmanager`.
//!
//! ```text
//!   POST alerts ─► validate each ─► active alerts ─► pages         GET alerts, groups ─► snapshot ─► JSON
//!                  valid ones are stored, invalid ones cause 400   silences ─► shared with the native API
//! ```
//!
//! Error messages match Alertmanager's, because its tools depend on them. Concepts that Alertmanager lacks appear as
//! silences: an acknowledgement as `ack:ID`, an open maintenance window as `window:NAME`, and node maintenance as
//! `maintenance:NODE`.

mod body;
mod dto;
mod filter;
mod list;
pub mod openapi;
mod post_alerts;
mod refusal;
mod routing;
mod silence;
mod status;
mod truncate;

use crate::grpc::notify::NotifyHandler;
use axum::Router;
use axum::routing::{MethodRouter, get};
use quorate_alerting::external::Senders;
use quorate_alerting::handle::Alerts;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::time::WallTime;
use std::sync::{Arc, Mutex};
use tokio::sync::{Semaphore, watch};

/// State shared by the Alertmanager API handlers.
#[derive(Clone)]
pub struct Alertmanager {
    alerts: Alerts,
    pages: NotifyHandler,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    started: WallTime,
    senders: Arc<Mutex<Senders>>,
    /// One permit for each list of alerts that is being built.
    lists: Arc<Semaphore>,
}

impl Alertmanager {
    /// Creates the API. `snapshots` indicates which nodes are in maintenance.
    pub fn new(
        alerts: Alerts,
        pages: NotifyHandler,
        snapshots: watch::Receiver<Arc<Snapshot>>,
    ) -> Alertmanager {
        let started = pages.now();
        Alertmanager {
            alerts,
            pages,
            snapshots,
            started,
            senders: Arc::default(),
            lists: Arc::new(Semaphore::new(2)),
        }
    }

    /// Builds the router. It relies on the HTTP server for authorization.
    pub fn router(self) -> Router {
        let add = |router: Router<Alertmanager>, (path, answers)| router.route(path, answers);
        let routes = routes().into_iter().fold(Router::new(), add);
        Router::new().merge(routes.clone()).nest("/alertmanager", routes).with_state(self)
    }
}

/// All routes. Each has an entry in the OpenAPI document.
fn routes() -> [(&'static str, MethodRouter<Alertmanager>); 6] {
    [
        ("/api/v2/status", get(status::status)),
        ("/api/v2/receivers", get(status::receivers)),
        ("/api/v2/alerts", get(list::alerts).post(post_alerts::take)),
        ("/api/v2/alerts/groups", get(list::groups)),
        ("/api/v2/silences", get(silence::list).post(silence::keep)),
        ("/api/v2/silence/{id}", get(silence::get).delete(silence::end)),
    ]
}

#[cfg(test)]
mod tests;
