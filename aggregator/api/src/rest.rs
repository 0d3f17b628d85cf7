//! The JSON REST API. Its OpenAPI document is generated from the handlers.
//!
//! ```text
//!   request ─ extract ─→ handler ─→ snapshot │ latest values and TSDB (blocking pool) │ agents ─→ envelope
//! ```

pub(crate) mod alert;
mod alert_rule;
pub(crate) mod bridge;
mod cause;
mod change;
pub(crate) mod cluster;
mod collect;
mod dashboard;
mod dashboard_model;
mod diagnostic;
pub(crate) mod error_schemas;
mod explain;
mod extract;
mod fan_out;
mod fleet;
pub(crate) mod gap;
mod health;
mod heartbeat;
mod history;
pub(crate) mod host_stats;
pub(crate) mod hostname;
mod incident;
mod invitation;
mod log_pattern;
mod map;
mod membership;
mod metric;
pub(crate) mod node;
mod node_usage;
mod notice;
mod notify_window;
mod ok_to_stop;
pub mod openapi;
mod outage;
mod plan;
mod process;
mod quorum;
mod receiver;
mod reload;
mod reservation;
mod rollout;
mod routes;
pub(crate) mod service;
mod service_quorum;
mod setting;
mod shard;
mod status;
mod stop;
mod stop_forecast;
mod strict_json;
mod system;
#[cfg(test)]
mod tests;
mod token;
mod token_request;
mod user;
mod voters;
mod window;

pub use routes::close;

use crate::dto::alert_view::AlertView;
use crate::dto::evidence::trace::Tracer;
use crate::grpc::diagnostic::Configuration;
use crate::grpc::rule::RuleHandler;
use crate::http::envelope::{Failure, FailureKind};
use crate::prometheus::{alertmanagers, rules};
use axum::routing::MethodFilter;
use axum::{Extension, Router};
use quorate_analysis::explain::Explainer;
use quorate_common::clock::Clock;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::time::BootTime;
use quorate_ingest::connections::Agents;
use quorate_limits::{Slot, Slots};
use quorate_tsdb::latest::Live;
use quorate_tsdb::{Commits, Select};
use routes::Routes;
use std::sync::Arc;
use tokio::sync::watch;

/// Maximum number of concurrent requests that read storage or query agents.
const READS_MAX: u32 = 16;

/// State shared by the REST handlers.
#[derive(Clone)]
pub struct Rest {
    /// The latest health snapshot.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The latest sample values.
    pub live: Arc<Live>,
    /// Sample storage.
    pub store: Arc<dyn Select>,
    /// Status of storage commits.
    pub commits: watch::Receiver<Commits>,
    /// Connected agents.
    pub agents: Agents,
    /// Alerts.
    pub board: AlertView,
    /// Rules.
    pub rules: RuleHandler,
    /// The active configuration.
    pub configuration: watch::Receiver<Configuration>,
    /// Reports on the aggregator's tasks, threads and queues.
    pub tracer: Tracer,
    /// Historical data for explain.
    pub archive: Explainer,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// When the aggregator started.
    pub started: BootTime,
    /// Permits for requests that read storage or query agents.
    pub slots: Slots,
}

impl Rest {
    /// Builds the router. Call [`close`] after merging it with the other routers.
    ///
    /// The endpoints for tokens, users, node changes and receivers need `Arc<Admin>` and `Arc<NotifyHandler>` as request
    /// extensions.
    pub fn router(self) -> Router {
        routes()
            .router(self)
            .layer(Extension(Arc::<fleet::UsageCache>::default()))
            .layer(Extension(Arc::<stop_forecast::ForecastCache>::default()))
    }

    pub(crate) fn snapshot(&self) -> Arc<Snapshot> {
        self.snapshots.borrow().clone()
    }

    fn slot(&self) -> Result<Slot, Failure> {
        let refuse = || {
            let text = format!("too many concurrent reads (limit {READS_MAX}): try again");
            Failure::new(FailureKind::TooMuch, text)
        };
        self.slots.take(READS_MAX).ok_or_else(refuse)
    }

    /// Runs a read on the blocking pool while holding a permit.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Rest) -> T + Send + 'static,
    ) -> Result<T, Failure> {
        let slot = self.slot()?;
        let rest = self.clone();
        let work = move || {
            let _slot = slot;
            work(&rest)
        };
        let failed = |error| Failure::new(FailureKind::Internal, format!("a request failed: {error}"));
        tokio::task::spawn_blocking(work).await.map_err(failed)
    }
}

/// Quorums, stops, rollouts and windows.
fn planned_work_routes() -> Routes {
    Routes::default()
        .get("/api/v1/quorum-checks", quorum::list_quorum_checks)
        .post("/api/v1/quorum-checks", quorum::add_quorum_check)
        .delete("/api/v1/quorum-checks/{name}", quorum::remove_quorum_check)
        .get("/api/v1/unchecked-services", quorum::list_unchecked_services)
        .get("/api/v1/stop-forecast", stop_forecast::get_stop_forecast)
        .put("/api/v1/nodes/{node}/reservation", reservation::reserve_node)
        .get("/api/v1/notify-windows", notify_window::list_notify_windows)
        .get("/api/v1/maintenance-windows", window::list_windows)
        .post("/api/v1/maintenance-windows", window::create_window)
        .put("/api/v1/maintenance-windows/{id}", window::replace_window)
        .delete("/api/v1/maintenance-windows/{id}", window::delete_window)
        .post("/api/v1/maintenance-windows/{id}/end", window::end_window)
        .get("/api/v1/ok-to-stop", ok_to_stop::check_stop)
        .get("/api/v1/stops", stop::list_stop_declarations)
        .put("/api/v1/stops/{service}", stop::put_stop_declaration)
        .delete("/api/v1/stops/{service}", stop::delete_stop_declarations)
        .post("/api/v1/rollout-plan", rollout::plan_rollout)
        .get("/api/v1/rollouts", rollout::list_rollouts)
        .post("/api/v1/rollouts", rollout::start_rollout)
        .get("/api/v1/rollouts/{id}", rollout::get_rollout)
        .post("/api/v1/rollouts/{id}/pause", rollout::pause_rollout)
        .post("/api/v1/rollouts/{id}/resume", rollout::resume_rollout)
        .post("/api/v1/rollouts/{id}/cancel", rollout::cancel_rollout)
}

/// Dashboards and the status page, which need `Arc<Catalog>` and `Arc<NoticeHandler>` as request extensions.
fn page_routes() -> Routes {
    planned_work_routes()
        .get("/api/v1/dashboards", dashboard_model::list_dashboards)
        .post("/api/v1/dashboards", dashboard_model::create_dashboard)
        .get("/api/v1/dashboards/{uid}", dashboard_model::get_dashboard)
        .put("/api/v1/dashboards/{uid}", dashboard_model::update_dashboard)
        .delete("/api/v1/dashboards/{uid}", dashboard_model::delete_dashboard)
        .get("/api/v1/notices", notice::list_notices)
        .post("/api/v1/notices", notice::create_notice)
        .patch("/api/v1/notices/{id}", notice::update_notice)
        .delete("/api/v1/notices/{id}", notice::delete_notice)
        .get("/api/v1/settings", setting::list_settings)
        .put("/api/v1/receivers/{name}", setting::put_receiver)
        .delete("/api/v1/receivers/{name}", setting::delete_receiver)
        .put("/api/v1/routes/{name}", setting::put_route)
        .delete("/api/v1/routes/{name}", setting::delete_route)
        .put("/api/v1/status-page", setting::put_status_page)
        .delete("/api/v1/status-page", setting::delete_status_page)
        .get("/api/v1/changes", change::list_changes)
        .post("/api/v1/changes", change::create_change)
        .delete("/api/v1/changes/{id}", change::delete_change)
        .get("/api/v1/causes", cause::rank_causes)
        .get("/api/v1/map", map::get_map)
        .get("/api/v1/incidents", incident::list_incidents)
        .get("/api/v1/alerts/{alert_id}/incident", incident::get_incident)
        .post("/api/v1/alerts/{alert_id}/incident/acknowledge", incident::acknowledge_incident)
        .get("/api/v1/logs/patterns", log_pattern::list)
}

/// The further paths and methods at which clients of Prometheus expect these handlers.
fn prometheus_routes() -> Routes {
    page_routes()
        .also(MethodFilter::GET, "/prometheus/", status::about)
        .also(MethodFilter::GET, "/prometheus/api/v1/alerts", alert::list)
        .also(MethodFilter::GET, "/prometheus/api/v1/rules", rules::list)
        .also(MethodFilter::GET, "/api/v1/alertmanagers", alertmanagers::list)
        .also(MethodFilter::GET, "/prometheus/api/v1/alertmanagers", alertmanagers::list)
        .also(MethodFilter::PUT, "/-/reload", reload::reload)
        .also(MethodFilter::POST.or(MethodFilter::PUT), "/prometheus/-/reload", reload::reload)
}

fn routes() -> Routes {
    prometheus_routes()
        .get("/", status::about)
        .get("/health", health::get)
        .get("/ready", health::ready)
        .post("/-/reload", reload::reload)
        .get("/status", status::get)
        .get("/api/openapi.json", openapi::get)
        .get("/api/v1/system/overview", system::overview)
        .get("/api/v1/system/health", system::health)
        .get("/api/v1/metrics/system", metric::history)
        .get("/api/v1/metrics/processes", process::list)
        .get("/api/v1/metrics/processes/history", process::history)
        .get("/api/v1/metrics/latest/{hostname}", metric::latest)
        .post("/api/v1/metrics/collect", collect::collect)
        .get("/api/v1/dashboard/overview", dashboard::overview)
        .get("/api/v1/dashboard/metrics/summary", dashboard::summary)
        .get("/api/v1/nodes", node::list)
        .get("/api/v1/nodes/{node}", node::get)
        .patch("/api/v1/nodes/{node}", membership::update_node)
        .delete("/api/v1/nodes/{node}", membership::remove_node)
        .put("/api/v1/nodes/{node}/maintenance", membership::start_maintenance)
        .delete("/api/v1/nodes/{node}/maintenance", membership::end_maintenance)
        .get("/api/v1/fleet", fleet::get_fleet)
        .get("/api/v1/gaps", gap::list)
        .get("/api/v1/nodes/{node}/snapshot", diagnostic::snapshot)
        .get("/api/v1/diagnostics/system-state", diagnostic::system_state)
        .get("/api/v1/diagnostics/performance-analysis", diagnostic::performance_analysis)
        .get("/api/v1/diagnostics/debug-trace", diagnostic::debug_trace)
        .get("/api/v1/clusters", cluster::list)
        .get("/api/v1/shards", shard::list)
        .get("/api/v1/alerts", alert::list)
        .post("/api/v1/alerts", alert::create)
        .get("/api/v1/alerts/stats", alert::stats)
        .post("/api/v1/alerts/check", alert::check)
        .get("/api/v1/alerts/{alert_id}", alert::get)
        .patch("/api/v1/alerts/{alert_id}", alert::change)
        .get("/api/v1/explain", explain::get)
        .post("/api/v1/rules/plan", plan::make)
        .get("/api/v1/rules", rules::list)
        .get("/api/v1/alert-rules", alert_rule::list)
        .post("/api/v1/alert-rules", alert_rule::create)
        .get("/api/v1/alert-rules/{*rule_id}", alert_rule::get)
        .patch("/api/v1/alert-rules/{*rule_id}", alert_rule::change)
        .delete("/api/v1/alert-rules/{*rule_id}", alert_rule::delete)
        .get("/api/v1/services", service::list)
        .get("/api/v1/services/{name}", service::get)
        .get("/api/v1/services/{name}/outages", outage::list)
        .get("/api/v1/checks", service::list_checks)
        .post("/api/v1/checks", service::create_check)
        .put("/api/v1/checks/{name}", service::put_check)
        .delete("/api/v1/checks/{name}", service::delete_check)
        .post("/api/v1/checks/{name}/token", heartbeat::create_token)
        .post("/heartbeat/{name}", heartbeat::send)
        .get("/api/v1/receivers", receiver::list_receivers)
        .post("/api/v1/receivers/{name}/test", receiver::test_receiver)
        .get("/api/v1/tokens", token::list_tokens)
        .post("/api/v1/tokens", token::create_token)
        .delete("/api/v1/tokens/{id}", token::revoke_token)
        .get("/api/v1/users", user::list_users)
        .delete("/api/v1/users/{name}", user::revoke_user)
        .post("/api/v1/users/{name}/invitation", invitation::invite_user)
        .post("/api/v1/users/{name}/restore", invitation::restore_user)
}
