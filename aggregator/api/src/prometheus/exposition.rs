//! Exposes Quorate's own and fleet metrics to Prometheus, and node series for federation. This module only reads
//! counters; each component maintains its own.
//!
//! ```text
//!   GET /metrics  ─→ aggregator │ node │ cluster ─→ families ─→ Accept? ─→ text
//!   GET /federate ─→ match[] ─→ latest values ───────┘
//!   every 15 s    ─→ as /metrics ─→ TSDB, as internal series
//! ```

mod aggregator;
mod cluster;
mod escaping;
pub(crate) mod family;
mod federate;
mod format;
mod node;
mod page;
pub(crate) mod self_scrape;
mod service;
mod writer;

use crate::dto::evidence::trace::Queue;
use crate::grpc::diagnostic::Diagnostics;
use crate::http::envelope::{Failure, FailureKind};
use crate::rest::service::ServiceChecks;
use axum::Router;
use axum::extract::{RawQuery, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use family::Family;
use format::Format;
use quorate_common::clock::Clock;
use quorate_common::model::cluster::Snapshot;
use quorate_identity::auth_cache::AuthCache;
use quorate_ingest::connections::{Agents, KnownNode};
use quorate_ingest::samples::Intake;
use quorate_limits::{Slot, Slots};
use quorate_notify::handle::Status;
use quorate_tsdb::latest::Live;
use quorate_tsdb::{Append, Select};
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

/// Maximum number of concurrent scrapes; further ones are rejected.
const SCRAPES_MAX: u32 = 4;

/// The sources of the exposed metrics.
#[derive(Clone)]
pub struct Metrics {
    /// The latest health snapshot.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The latest sample values.
    pub live: Arc<Live>,
    /// Read access to storage.
    pub store: Arc<dyn Select>,
    /// Write access to storage, for commit statistics.
    pub append: Arc<dyn Append>,
    /// Connected agents.
    pub agents: Agents,
    /// Remote-write senders.
    pub intake: Arc<Intake>,
    /// The aggregator itself.
    pub own: Diagnostics,
    /// Identities and API tokens.
    pub roster: watch::Receiver<Arc<AuthCache>>,
    /// Notification delivery status.
    pub pages: watch::Receiver<Arc<Status>>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Permits for concurrent scrapes.
    pub scrapes: Slots,
}

/// Reports a channel's length and capacity without keeping it open.
pub fn queue<T: Send + 'static>(sender: &mpsc::Sender<T>) -> Queue {
    let sender = sender.downgrade();
    Arc::new(move || {
        let Some(sender) = sender.upgrade() else { return (0, 0) };
        (sender.max_capacity().saturating_sub(sender.capacity()), sender.max_capacity())
    })
}

impl Metrics {
    /// `/metrics` and `/federate`.
    pub fn router(self) -> Router {
        let routes = Router::new()
            .route("/metrics", get(Metrics::serve_metrics))
            .route("/federate", get(Metrics::federate));
        routes.clone().nest("/prometheus", routes).with_state(Arc::new(self))
    }

    async fn serve_metrics(
        State(metrics): State<Arc<Metrics>>,
        checks: ServiceChecks,
        headers: HeaderMap,
    ) -> Result<Response, Failure> {
        let slot = metrics.slot()?;
        let known = metrics.agents.roll().await;
        let collect = move || {
            let mut families = metrics.families(&known);
            families.extend(service::families(&checks.services()));
            Ok(families)
        };
        answer(&headers, slot, collect).await
    }

    /// Collects everything exposed at `/metrics`. May block on disk.
    pub(crate) fn families(&self, known: &[KnownNode]) -> Vec<Family> {
        let snapshot = self.snapshots.borrow().clone();
        let mut families = aggregator::families(self, known);
        families.extend(page::families(&self.pages.borrow()));
        let lagging = self.intake.lagging_targets(self.clock.now().wall);
        families.extend(writer::families(&self.intake.writer_stats(), &lagging));
        families.extend(cluster::families(&snapshot));
        families.extend(node::families(self, &snapshot, known));
        families.push(node::performance(self, &snapshot));
        families
    }

    async fn federate(
        State(metrics): State<Arc<Metrics>>,
        RawQuery(query): RawQuery,
        headers: HeaderMap,
    ) -> Result<Response, Failure> {
        let slot = metrics.slot()?;
        let selectors = federate::selectors(query.as_deref().unwrap_or_default())?;
        answer(&headers, slot, move || federate::families(&metrics, &selectors)).await
    }

    fn slot(&self) -> Result<Slot, Failure> {
        let text = || format!("too many scrapes at once, the limit is {SCRAPES_MAX}");
        self.scrapes.take(SCRAPES_MAX).ok_or_else(|| Failure::new(FailureKind::Unavailable, text()))
    }
}

/// Collects and renders on the blocking pool. The permit is held until that finishes, even if the client disconnects.
async fn answer(
    headers: &HeaderMap,
    slot: Slot,
    families: impl FnOnce() -> Result<Vec<Family>, Failure> + Send + 'static,
) -> Result<Response, Failure> {
    let accepted = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let accept = accepted.collect::<Vec<_>>().join(",");
    let format = Format::of(&accept);
    let escaping = format.escaping(&accept);
    let made = tokio::task::spawn_blocking(move || {
        let text = families().map(|families| format.text(&families, escaping));
        drop(slot);
        text
    });
    let text = made.await.map_err(|_| Failure::new(FailureKind::Internal, "failed to render metrics"))??;
    Ok(([(header::CONTENT_TYPE, format.media_type(escaping))], text).into_response())
}

#[cfg(test)]
mod tests;
