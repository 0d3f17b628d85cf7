//! The gRPC routes for agents' samples and logs, each with its message size limit.

use quorate_api::grpc::log_ingest::LogIngest;
use quorate_ingest::receive::service::Ingest;
use quorate_limits::AgentLimits;
use quorate_logstore::LogStore;
use quorate_proto::current::ingest_service_server::IngestServiceServer;
use std::sync::Arc;
use tonic::service::Routes;

/// A backfill message is a whole spool segment, which for many series exceeds any message of a session.
pub(crate) fn new(ingest: &Ingest, logs: &Arc<LogStore>, limits: &AgentLimits) -> Routes {
    let server = |bytes_max| IngestServiceServer::new(ingest.clone()).max_decoding_message_size(bytes_max);
    let backfill = server(limits.piece_bytes_max.max(limits.message_bytes_max));
    let router = LogIngest::routes(logs.clone(), ingest.shutdown.clone())
        .add_service(server(limits.message_bytes_max))
        .into_axum_router();
    router.route_service("/quorate.v1.IngestService/Backfill", backfill).into()
}
