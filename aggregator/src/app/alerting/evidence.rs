//! Wiring for evidence collection and debug traces.

use crate::app::listeners::Services;
use quorate_alerting::handle::Alerts;
use quorate_analysis::evidence::collector::Inquiry;
use quorate_analysis::evidence::error_lines::ErrorLines;
use quorate_analysis::evidence::task::Inputs;
use quorate_api::dto::evidence::trace::{Queue, Tracer};
use quorate_api::prometheus::exposition::queue;
use quorate_common::clock::Clock;
use quorate_common::model::cluster::Snapshot;
use quorate_ingest::connections::Agents;
use quorate_tsdb::db::Db;
use std::sync::Arc;
use tokio::sync::watch;

/// Builds the collector of node snapshots.
pub(crate) fn inquiry(services: &Services) -> Inquiry {
    let queries = &services.queries;
    let error_lines = ErrorLines::new(services.rules.alerts.logs().clone());
    let agents = queries.agents.clone();
    let store = queries.store.clone();
    let clock = queries.clock.clone();
    Inquiry { agents, store, error_lines, clock }
}

/// Builds the inputs for collecting evidence for alerts.
pub(crate) fn inputs(
    alerts: &Alerts,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    agents: Agents,
    store: Arc<Db>,
    clock: Arc<dyn Clock>,
) -> Inputs {
    let error_lines = ErrorLines::new(alerts.logs().clone());
    Inputs { shown: alerts.shown(), snapshots, inquiry: Inquiry { agents, store, error_lines, clock } }
}

/// Builds the debug tracer of the named aggregator. `/metrics` exports the same queues.
pub(crate) fn tracer(name: Arc<str>, services: &Services) -> Tracer {
    let agents = services.queries.agents.clone();
    let alerts = services.alerts.board.alerts.clone();
    let shown = alerts.shown();
    let agents: Queue = Arc::new(move || agents.queue());
    let alerts: Queue = Arc::new(move || alerts.queue());
    let rules: Queue = Arc::new(move || shown.borrow().late);
    let health_task = queue(&services.ingest.observations);
    Tracer {
        name,
        queues: vec![("agents", agents), ("alerts", alerts), ("judge", health_task), ("rules", rules)],
    }
}
