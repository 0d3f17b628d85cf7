//! The services of the mTLS listener, with reflection and health.

use super::{ListenError, Services, guard};
use quorate_api::grpc::diagnostic::Diagnostics;
use quorate_api::grpc::notice::NoticeHandler;
use quorate_api::grpc::renew::Renewal;
use quorate_api::grpc::server::auth::{Auth, AuthLayer, Gate, METHODS};
use quorate_api::grpc::server::call_limits::{Calls, Guard};
use quorate_api::grpc::server::unsent_replies::UnsentReplies;
use quorate_api::grpc::window::WindowHandler;
use quorate_api::grpc::{dashboard, with_aliases};
use quorate_api::http::web_login::PasswordHandler;
use quorate_api::live::Updates;
use quorate_api::logs::Logs;
use quorate_api::shard::Shards;
use quorate_common::model::identity::Role;
use quorate_common::shutdown::Shutdown;
use quorate_limits::Limits;
use quorate_proto::DESCRIPTORS;
use quorate_proto::current::alert_service_server::AlertServiceServer;
use quorate_proto::current::check_service_server::CheckServiceServer;
use quorate_proto::current::cluster_service_server::ClusterServiceServer;
use quorate_proto::current::event_service_server::EventServiceServer;
use quorate_proto::current::incident_service_server::IncidentServiceServer;
use quorate_proto::current::log_service_server::LogServiceServer;
use quorate_proto::current::maintenance_service_server::MaintenanceServiceServer;
use quorate_proto::current::maintenance_window_service_server::MaintenanceWindowServiceServer;
use quorate_proto::current::map_service_server::MapServiceServer;
use quorate_proto::current::password_service_server::PasswordServiceServer;
use quorate_proto::current::quorum_service_server::QuorumServiceServer;
use quorate_proto::current::rollout_service_server::RolloutServiceServer;
use quorate_proto::current::rule_service_server::RuleServiceServer;
use quorate_proto::current::setting_service_server::SettingServiceServer;
use quorate_proto::current::stop_service_server::StopServiceServer;
use quorate_proto::current::turn_service_server::TurnServiceServer;
use quorate_proto::current::user_service_server::UserServiceServer;
use quorate_proto::v1::admin_service_server::AdminServiceServer;
use quorate_proto::v1::cause_service_server::CauseServiceServer;
use quorate_proto::v1::diagnostic_service_server::DiagnosticServiceServer;
use quorate_proto::v1::live_service_server::LiveServiceServer;
use quorate_proto::v1::notice_service_server::NoticeServiceServer;
use quorate_proto::v1::notify_service_server::NotifyServiceServer;
use quorate_proto::v1::query_service_server::QueryServiceServer;
use quorate_proto::v1::renewal_service_server::RenewalServiceServer;
use quorate_proto::v1::silence_service_server::SilenceServiceServer;
use quorate_proto::v1::target_service_server::TargetServiceServer;
use std::collections::BTreeSet;
use std::sync::Arc;
use tonic::service::Routes;
use tower::Layer;

/// The gRPC services that only the listener uses.
pub(super) struct OwnServices {
    pub renewal: Arc<Renewal>,
    pub diagnostics: Diagnostics,
    pub updates: Updates,
    pub logs: Logs,
}

/// Returns a function that builds the mTLS listener's service for given limits. Its outer layer checks every call
/// against the registry.
pub(super) fn api(
    services: Services,
    gate: Gate,
    replies: UnsentReplies,
    OwnServices { renewal, diagnostics, updates, logs }: OwnServices,
    shards: Option<(Arc<Shards>, axum::Router)>,
) -> Result<impl Fn(&Limits) -> Auth<Guard<Routes>>, ListenError> {
    let (health, health_service) = tonic_health::server::health_reporter();
    let shutdown = services.ingest.shutdown.clone();
    shutdown.spawn("health", report(health, shutdown.clone()));

    let new = reflection().build_v1().map_err(ListenError::Reflection)?;
    let old = reflection().build_v1alpha().map_err(ListenError::Reflection)?;
    let calls = Calls::default();
    let login = services.web_pages.login.clone();
    let refusals = services.refusals.clone();
    let passwords = PasswordHandler::new(services.admin.clone(), login, refusals, gate.refusals.clone());
    Ok(move |limits: &Limits| {
        let small = limits.call.request_bytes_max as usize;
        let Services { ingest, clusters, queries, admin, alerts, rules, notify, checks, .. } = &services;
        let maintenance = services.maintenance.clone();
        let notices = NoticeHandler::new(services.web_pages.status_page.clone());

        let mut routes = super::ingest_routes::new(ingest, &services.logs, &limits.agent)
            .add_service(dashboard::server(services.web_pages.dashboards.clone()));
        // Each server has its own type, and no trait has the method for the limit.
        macro_rules! add_limited {
            ($($server:expr,)*) => { $(routes = routes.add_service($server.max_decoding_message_size(small));)* };
        }
        add_limited![
            RenewalServiceServer::from_arc(renewal.clone()),
            ClusterServiceServer::new(clusters.clone()),
            QuorumServiceServer::new(services.quorums.clone()),
            QueryServiceServer::new(queries.clone()),
            TargetServiceServer::new(queries.clone()),
            AdminServiceServer::new(admin.clone()),
            UserServiceServer::new(admin.clone()),
            NoticeServiceServer::new(notices),
            MaintenanceServiceServer::new(maintenance),
            StopServiceServer::new(services.stops.clone()),
            RolloutServiceServer::new(services.rollouts.clone()),
            TurnServiceServer::new(services.rollouts.clone()),
            MaintenanceWindowServiceServer::new(windows(&services)),
            AlertServiceServer::new(alerts.clone()),
            RuleServiceServer::new(rules.clone()),
            SilenceServiceServer::new(notify.clone()),
            NotifyServiceServer::new(notify.clone()),
            SettingServiceServer::new(services.stored.clone()),
            PasswordServiceServer::new(passwords.clone()),
            CheckServiceServer::new(checks.clone()),
            LiveServiceServer::new(updates.clone()),
            LogServiceServer::new(logs.clone()),
            EventServiceServer::new(services.causes.clone()),
            CauseServiceServer::new(services.causes.clone()),
            IncidentServiceServer::new(services.causes.clone()),
            MapServiceServer::new(services.causes.clone()),
            DiagnosticServiceServer::new(diagnostics.clone()),
            health_service.clone(),
            new.clone(),
            old.clone(),
        ];

        let routes = with_aliases(routes).into_axum_router();
        let routes = Routes::from(routes.layer(axum::Extension(Arc::new(notify.clone()))));
        let routes = crate::app::storage::logs::include_in_backups(routes, &services.logs);
        let routes = crate::app::ha::leader::include_in_status(routes, services.lease.as_ref());
        let routes = match &shards {
            Some((shards, http)) => shards.grpc(routes, http.clone(), small),
            None => routes,
        };
        AuthLayer::new(gate.clone()).layer(guard(limits.call, &calls).layer(replies.count(routes).prepare()))
    })
}

/// The handler of maintenance windows, for both APIs.
pub(super) fn windows(services: &Services) -> WindowHandler {
    let page = services.web_pages.status_page.clone();
    WindowHandler::new(services.checks.checks().clone(), page, services.queries.clock.clone())
}

/// Describes the services on this listener, including reflection itself. Both reflection versions list the same
/// services, so a tool can query one and use the other.
fn reflection() -> tonic_reflection::server::Builder<'static> {
    let builder = tonic_reflection::server::Builder::configure()
        .include_reflection_service(false)
        .register_encoded_file_descriptor_set(DESCRIPTORS)
        .register_encoded_file_descriptor_set(quorate_proto::status::DETAIL_DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET);
    served().into_iter().fold(builder, tonic_reflection::server::Builder::with_service_name)
}

/// The services that users or agents may call.
fn served() -> BTreeSet<&'static str> {
    let methods = METHODS.iter().filter(|(_, roles)| !matches!(roles, [] | [Role::Aggregator]));
    methods.filter_map(|(path, _)| path.split('/').nth(1)).collect()
}

/// Reports SERVING until shutdown begins, then NOT_SERVING.
async fn report(health: tonic_health::server::HealthReporter, shutdown: Shutdown) {
    use tonic_health::ServingStatus::{NotServing, Serving};
    let services: Vec<&str> =
        served().into_iter().filter(|name| name.starts_with("quorate.")).chain([""]).collect();
    for service in &services {
        health.set_service_status(service, Serving).await;
    }
    shutdown.asked().await;
    for service in services {
        health.set_service_status(service, NotServing).await;
    }
}
