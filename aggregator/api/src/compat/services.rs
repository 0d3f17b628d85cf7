//! The frozen server traits of `v1`, implemented by the current services.
//!
//! Everything is `#[inline]`, so that a program that does not use it compiles no code for it.

use super::ClusterState;
use super::alert::AlertWatch;
use crate::grpc::admin::Admin;
use crate::grpc::alert::AlertHandler;
use crate::grpc::cause::CauseHandler;
use crate::grpc::check::CheckHandler;
use crate::grpc::cluster::Clusters;
use crate::grpc::log_ingest::{LogIngest, MESSAGE_BYTES_MAX};
use crate::grpc::maintenance::MaintenanceHandler;
use crate::grpc::rule::RuleHandler;
use crate::grpc::watch::Outbox;
use crate::logs::Logs;
use futures_util::{StreamExt, TryStreamExt};
use quorate_common::shutdown::Shutdown;
use quorate_logstore::LogStore;
use quorate_proto::current::alert_service_server::AlertService;
use quorate_proto::current::check_service_server::CheckService;
use quorate_proto::current::cluster_service_server::ClusterService;
use quorate_proto::current::event_service_server::EventService;
use quorate_proto::current::log_service_server::LogService;
use quorate_proto::current::maintenance_service_server::MaintenanceService;
use quorate_proto::current::recode;
use quorate_proto::current::rule_service_server::RuleService;
use quorate_proto::current::user_service_server::UserService;
use quorate_proto::v1;
use quorate_proto::v1::log_ingest_service_server::{LogIngestService, LogIngestServiceServer};
use std::sync::Arc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status, Streaming};

/// Implements a frozen trait. The listed unary methods call the current trait, and any further items follow them.
macro_rules! forward {
    (
        $module:ident::$frozen:ident for $handler:ident as $current:ident {
            $($method:ident($request:ident) -> $response:ident;)*
        }
        $($items:tt)*
    ) => {
        #[tonic::async_trait]
        impl v1::$module::$frozen for $handler {
            $(
                #[inline]
                async fn $method(&self, request: Request<v1::$request>) -> Result<Response<v1::$response>, Status> {
                    let response = $current::$method(self, request.map(|message| recode(&message))).await?;
                    Ok(response.map(|message| recode(&message)))
                }
            )*
            $($items)*
        }
    };
}

forward! {
    cluster_service_server::ClusterService for Clusters as ClusterService {
        get_health(GetHealthRequest) -> GetHealthResponse;
        list_nodes(ListNodesRequest) -> ListNodesResponse;
        get_node(GetNodeRequest) -> GetNodeResponse;
    }

    type WatchStream = Outbox<v1::WatchResponse>;

    #[inline]
    async fn watch(
        &self,
        request: Request<v1::WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        self.follow(request, ClusterState::new).map(Response::new)
    }
}

forward! {
    alert_service_server::AlertService for AlertHandler as AlertService {
        list_alerts(ListAlertsRequest) -> ListAlertsResponse;
        get_alert(GetAlertRequest) -> GetAlertResponse;
        get_alert_history(GetAlertHistoryRequest) -> GetAlertHistoryResponse;
        get_alert_stats(GetAlertStatsRequest) -> GetAlertStatsResponse;
        create_alert(CreateAlertRequest) -> CreateAlertResponse;
        acknowledge_alert(AcknowledgeAlertRequest) -> AcknowledgeAlertResponse;
        resolve_alert(ResolveAlertRequest) -> ResolveAlertResponse;
        check_alerts(CheckAlertsRequest) -> CheckAlertsResponse;
        explain_alert(ExplainAlertRequest) -> ExplainAlertResponse;
    }

    type WatchAlertsStream = Outbox<v1::WatchAlertsResponse>;

    #[inline]
    async fn watch_alerts(
        &self,
        request: Request<v1::WatchAlertsRequest>,
    ) -> Result<Response<Self::WatchAlertsStream>, Status> {
        let source = AlertWatch::new(self.board.alerts.shown());
        self.readers.follow(source, request.extensions().get().cloned()).map(Response::new)
    }
}

forward! {
    rule_service_server::RuleService for RuleHandler as RuleService {
        list_rules(ListRulesRequest) -> ListRulesResponse;
        get_rule(GetRuleRequest) -> GetRuleResponse;
        create_rule(CreateRuleRequest) -> CreateRuleResponse;
        update_rule(UpdateRuleRequest) -> UpdateRuleResponse;
        delete_rule(DeleteRuleRequest) -> DeleteRuleResponse;
    }

    type PlanRulesStream = BoxStream<v1::PlanRulesResponse>;

    #[inline]
    async fn plan_rules(
        &self,
        request: Request<v1::PlanRulesRequest>,
    ) -> Result<Response<Self::PlanRulesStream>, Status> {
        RuleService::plan_rules(self, request).await
    }
}

forward! {
    built_in_rule_service_server::BuiltInRuleService for RuleHandler as RuleService {
        list_thresholds(ListThresholdsRequest) -> ListThresholdsResponse;
        export_rule(ExportRuleRequest) -> ExportRuleResponse;
    }
}

forward! {
    check_service_server::CheckService for CheckHandler as CheckService {
        list_services(ListServicesRequest) -> ListServicesResponse;
        get_service(GetServiceRequest) -> GetServiceResponse;
        list_checks(ListChecksRequest) -> ListChecksResponse;
        put_check(PutCheckRequest) -> PutCheckResponse;
        delete_check(DeleteCheckRequest) -> DeleteCheckResponse;
        send_heartbeat(SendHeartbeatRequest) -> SendHeartbeatResponse;
        create_heartbeat_token(CreateHeartbeatTokenRequest) -> CreateHeartbeatTokenResponse;
    }
}

forward! {
    uptime_service_server::UptimeService for CheckHandler as CheckService {
        list_uptimes(ListUptimesRequest) -> ListUptimesResponse;
        list_outages(ListOutagesRequest) -> ListOutagesResponse;
    }
}

forward! {
    login_service_server::LoginService for Admin as UserService {
        invite_user(InviteUserRequest) -> InviteUserResponse;
        restore_user(RestoreUserRequest) -> RestoreUserResponse;
    }
}

forward! {
    maintenance_service_server::MaintenanceService for MaintenanceHandler as MaintenanceService {
        check_stop(CheckStopRequest) -> CheckStopResponse;
        reserve_node(ReserveNodeRequest) -> ReserveNodeResponse;
        release_node(ReleaseNodeRequest) -> ReleaseNodeResponse;
    }
}

forward! {
    event_service_server::EventService for CauseHandler as EventService {
        list_events(ListEventsRequest) -> ListEventsResponse;
        add_event(AddEventRequest) -> AddEventResponse;
        delete_event(DeleteEventRequest) -> DeleteEventResponse;
    }
}

forward! {
    log_service_server::LogService for Logs as LogService {
        list_log_streams(ListLogStreamsRequest) -> ListLogStreamsResponse;
    }

    type QueryLogsStream = BoxStream<v1::QueryLogsResponse>;

    #[inline]
    async fn query_logs(
        &self,
        request: Request<v1::QueryLogsRequest>,
    ) -> Result<Response<Self::QueryLogsStream>, Status> {
        let response = LogService::query_logs(self, request).await?;
        Ok(response.map(|messages| messages.map_ok(|message| recode(&message)).boxed()))
    }

    type TailLogsStream = BoxStream<v1::TailLogsResponse>;

    #[inline]
    async fn tail_logs(
        &self,
        request: Request<v1::TailLogsRequest>,
    ) -> Result<Response<Self::TailLogsStream>, Status> {
        let response = LogService::tail_logs(self, request).await?;
        Ok(response.map(|messages| messages.map_ok(|message| recode(&message)).boxed()))
    }
}

forward! {
    log_pattern_service_server::LogPatternService for Logs as LogService {
        list_log_patterns(ListLogPatternsRequest) -> ListLogPatternsResponse;
    }
}

#[tonic::async_trait]
impl LogIngestService for LogIngest {
    type ShipLogsStream = ReceiverStream<Result<v1::ShipLogsResponse, Status>>;

    #[inline]
    async fn ship_logs(
        &self,
        request: Request<Streaming<v1::ShipLogsRequest>>,
    ) -> Result<Response<Self::ShipLogsStream>, Status> {
        self.serve_unheld(request).map(Response::new)
    }
}

impl LogIngest {
    #[doc(hidden)]
    #[inline]
    pub fn server(store: Arc<LogStore>, shutdown: Shutdown) -> LogIngestServiceServer<LogIngest> {
        LogIngestServiceServer::new(LogIngest { store, shutdown })
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}
