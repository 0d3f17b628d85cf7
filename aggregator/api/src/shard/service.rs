//! `ShardService`: what a leader does for the leaders of other shards.

use super::route::Route;
use super::{MESSAGE_BYTES_MAX, Shards, caller};
use crate::grpc::notify::{finish, refused};
use crate::http::access;
use axum::Router;
use axum::body::{Body, to_bytes};
use quorate_proto::status::ErrorReason;
use quorate_proto::v1;
use quorate_proto::v1::shard_service_server::{ShardService, ShardServiceServer};
use std::sync::Arc;
use tonic::{Request, Response, Status};
use tower::ServiceExt;

/// Shards up to 0.1.1 recognise this text.
const NOT_FORWARDED: &str = "this request is not passed between shards";

pub(super) struct Service {
    shards: Arc<Shards>,
    /// Answers from this shard alone.
    http: Router,
}

pub(super) fn server(shards: Arc<Shards>, http: Router) -> ShardServiceServer<Service> {
    ShardServiceServer::new(Service { shards, http }).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

#[tonic::async_trait]
impl ShardService for Service {
    async fn ping_shard(
        &self,
        _: Request<v1::PingShardRequest>,
    ) -> Result<Response<v1::PingShardResponse>, Status> {
        let name = self.shards.placement.own().to_owned();
        let digest = self.shards.config_digest();
        Ok(Response::new(v1::PingShardResponse { name, config_digest: digest.into() }))
    }

    async fn merge_silences(
        &self,
        request: Request<v1::MergeSilencesRequest>,
    ) -> Result<Response<v1::MergeSilencesResponse>, Status> {
        let notify = self.shards.notify.clone();
        let now = self.shards.clock.now().wall;
        let silences = request.into_inner().silences;
        finish(async move { notify.merge_silences(&silences, now).await.map_err(|error| refused(&error)) })
            .await?;
        Ok(Response::new(v1::MergeSilencesResponse {}))
    }

    async fn forward_http(
        &self,
        request: Request<v1::ForwardHttpRequest>,
    ) -> Result<Response<v1::ForwardHttpResponse>, Status> {
        let v1::ForwardHttpRequest { user, role, method, path_and_query, content_type, body } =
            request.into_inner();

        let user = caller::principal(&role, &user)?;
        let role = user.role;
        let request = http::Request::builder().method(&*method).uri(path_and_query).extension(user);
        let request = request.header(http::header::CONTENT_TYPE, content_type).body(Body::from(body));
        let request = request.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let method = request.method();
        let path = request.uri().path();
        if !Route::of(method, path).is_some_and(Route::is_forwarded) {
            return Err(ErrorReason::NotForwarded.status(NOT_FORWARDED));
        }

        let allowed = access::least(method, path).and_then(|least| access::check(role, least));
        allowed.map_err(|denied| Status::permission_denied(denied.to_string()))?;
        let Ok(response) = self.http.clone().oneshot(request).await;
        let status = response.status().as_u16().into();
        let body = to_bytes(response.into_body(), MESSAGE_BYTES_MAX).await;
        let body = body.map_err(|error| Status::resource_exhausted(error.to_string()))?.into();
        Ok(Response::new(v1::ForwardHttpResponse { status, body }))
    }
}
