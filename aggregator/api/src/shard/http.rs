//! Sits in front of the HTTP router, and makes requests fleet-wide or says what they leave out.
//!
//! Unreachable shards are named in a header, because Alertmanager's lists have no room for them, and also in
//! `warnings` wherever the body is an object.

use super::link::{Link, within};
use super::query::{Language, Target};
use super::query_response::{self, Notes, annotate};
use super::route::{List, Route};
use super::unknown::{NodePage, Unknown};
use super::{
    LIST_DEADLINE, LOOKUP_DEADLINE, MESSAGE_BYTES_MAX, Shards, TOO_OLD, caller, describe, merge,
    not_found_so_far,
};
use crate::http::envelope::{Failure, FailureKind, Success};
use crate::prometheus::parameter::Parameters;
use crate::prometheus::time::parse_time;
use crate::rest::alert::AlertsParams;
use crate::rest::cluster::ClusterHealth;
use crate::rest::gap::GapsParams;
use crate::rest::node::{Node, NodesParams};
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{FromRequest, Query, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use futures_util::future::{join, join_all};
use futures_util::stream::{FuturesUnordered, StreamExt};
use http::header::{ACCEPT_ENCODING, CONTENT_TYPE};
use http::{StatusCode, Uri};
use quorate_identity::auth_cache::Principal;
use quorate_proto::status::ErrorReason;
use quorate_proto::v1::shard_service_client::ShardServiceClient;
use quorate_proto::v1::{self, UnreachableShard};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

const UNREACHABLE_HEADER: &str = "quorate-unreachable-shards";

impl Shards {
    /// Wraps this shard's HTTP router.
    pub fn http(self: &Arc<Self>, local: Router) -> Router {
        local.layer(from_fn_with_state(self.clone(), dispatch))
    }
}

async fn dispatch(State(shards): State<Arc<Shards>>, mut request: Request, next: Next) -> Response {
    request.extensions_mut().insert(shards.clone());
    let route = Route::of(request.method(), request.uri().path());
    let Some((route, user)) = route.zip(request.extensions().get::<Principal>().cloned()) else {
        return next.run(request).await;
    };

    match route {
        Route::Complete => next.run(request).await,
        Route::Tail => tail(&shards, request, next).await,
        Route::OwnShardStream(subject) => {
            let mut response = next.run(request).await;
            if let Some(it) = &shards.omission(subject) {
                it.add_note(response.headers_mut());
            }
            response
        }
        _ => buffered(&shards, route, &user, request, next).await,
    }
}

/// Refuses a tail of another shard's nodes, which would stay empty.
async fn tail(shards: &Shards, request: Request, next: Next) -> Response {
    let mut head = Request::new(Body::empty());
    *head.uri_mut() = request.uri().clone();

    let parameters = Parameters::from_request(head, &()).await.unwrap_or_default();
    match shards.target(Language::LogQl, parameters.get("query").as_slice()) {
        Target::Remote(link) => {
            let text =
                format!("shard {} has these logs: tail them at its leader, or over gRPC", link.shard.name);
            (StatusCode::BAD_REQUEST, text).into_response()
        }
        Target::Local(omission) => {
            let mut response = next.run(request).await;
            if let Some(it) = &omission {
                it.add_note(response.headers_mut());
            }
            response
        }
    }
}

/// Handles a request that may be passed on, or whose response is edited.
async fn buffered(shards: &Shards, route: Route, user: &Principal, request: Request, next: Next) -> Response {
    let (mut parts, body) = request.into_parts();
    let body = match Bytes::from_request(Request::from_parts(parts.clone(), body), &()).await {
        Ok(body) => body,
        Err(error) => return Failure::bad(error.body_text()).into_response(),
    };
    parts.headers.remove(ACCEPT_ENCODING);

    let forward = v1::ForwardHttpRequest {
        user: user.name.to_string(),
        role: caller::forwarded_role(user).to_string(),
        method: parts.method.to_string(),
        path_and_query: parts.uri.path_and_query().map(ToString::to_string).unwrap_or_default(),
        content_type: parts
            .headers
            .get(CONTENT_TYPE)
            .and_then(|it| it.to_str().ok())
            .unwrap_or("")
            .to_owned(),
        body: body.to_vec(),
    };

    let uri = parts.uri.clone();
    let request = || Request::from_parts(parts.clone(), Body::from(body.clone()));
    let local = next.run(request());
    let parameters = Parameters::from_request(request(), &()).await.unwrap_or_default();
    match route {
        Route::Query(language) | Route::Index(language) => {
            // Loki's API has no infos.
            let notes = if language == Language::LogQl { Notes::Warnings } else { Notes::Infos };
            let target = shards.target(language, &queries(route, &parameters));
            query_response::respond(target, forward, local, notes).await
        }
        Route::Explain if parameters.get("alert").is_none() => {
            match shards.explain_target(parameters.get("node")) {
                Target::Local(omission) => {
                    let local = local.await;
                    let omission = if local.status() == StatusCode::OK { omission } else { None };
                    annotate(
                        lookup(shards, &forward, local, LOOKUP_DEADLINE).await,
                        omission,
                        Notes::Warnings,
                    )
                    .await
                }
                remote @ Target::Remote(_) => {
                    query_response::respond(remote, forward, local, Notes::Warnings).await
                }
            }
        }
        Route::LookupByHost if parameters.get("hostname").is_none() => {
            annotate(local.await, shards.omission("nodes"), Notes::Warnings).await
        }
        Route::List(list) => {
            let remote: Vec<_> = shards.links.iter().map(|link| ask(link, &forward, LIST_DEADLINE)).collect();
            let (local, remote) = join(local, join_all(remote)).await;
            merged(shards, list, &uri, local, remote).await
        }
        Route::Lookup | Route::LookupByHost | Route::Explain => {
            lookup(shards, &forward, local.await, LOOKUP_DEADLINE).await
        }
        Route::SlowLookup => lookup(shards, &forward, local.await, crate::quorums::ADD_DEADLINE).await,
        Route::OwnShard(subject) => annotate(local.await, shards.omission(subject), Notes::Warnings).await,
        Route::Complete | Route::Tail | Route::OwnShardStream(_) => local.await,
        Route::ReadSilences => with_header(local.await, &shards.unreachable()),
        Route::ChangeSilence => match local.await {
            response if response.status() != StatusCode::OK => response,
            response => {
                let unreachable = shards.push_silences().await;
                match json_of(response).await {
                    Value::Null => with_header(StatusCode::OK.into_response(), &unreachable),
                    body => respond(body, &unreachable),
                }
            }
        },
    }
}

/// The parameters that select a request's data.
fn queries(route: Route, parameters: &Parameters) -> Vec<&str> {
    match route {
        Route::Index(Language::LogQl) => parameters.all("match[]").chain(parameters.all("match")).collect(),
        Route::Index(_) => parameters.all("match[]").collect(),
        _ => parameters.get("query").into_iter().collect(),
    }
}

type Reply = Result<(StatusCode, Value), UnreachableShard>;

async fn ask(link: &Link, request: &v1::ForwardHttpRequest, deadline: Duration) -> Reply {
    let (status, body) =
        within(deadline, forward(link, request.clone())).await.map_err(|it| link.failure(&it))?;
    Ok((status, serde_json::from_slice(&body).unwrap_or_default()))
}

/// Returns the status and body of another shard's response, or `UNIMPLEMENTED` if its release does not take the route.
pub(super) async fn forward(
    link: &Link,
    request: v1::ForwardHttpRequest,
) -> Result<(StatusCode, Vec<u8>), tonic::Status> {
    let mut client = ShardServiceClient::new(link.channel()?).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let response = match client.forward_http(request).await {
        Err(status) if ErrorReason::NotForwarded.matches(&status) => {
            Err(tonic::Status::unimplemented(TOO_OLD))
        }
        result => result.map(tonic::Response::into_inner),
    }?;
    let status = u16::try_from(response.status).ok().and_then(|code| StatusCode::from_u16(code).ok());
    Ok((status.unwrap_or(StatusCode::BAD_GATEWAY), response.body))
}

/// Asks the other shards if the object is not here.
async fn lookup(
    shards: &Shards,
    request: &v1::ForwardHttpRequest,
    local: Response,
    deadline: Duration,
) -> Response {
    if local.status() != StatusCode::NOT_FOUND {
        return local;
    }

    let mut calls: FuturesUnordered<_> = shards.links.iter().map(|it| ask(it, request, deadline)).collect();
    let mut unreachable = Vec::new();
    while let Some(reply) = calls.next().await {
        match reply {
            Ok((StatusCode::NOT_FOUND, _)) => {}
            Ok((status, body)) => return (status, Json(body)).into_response(),
            Err(shard) => unreachable.push(shard),
        }
    }

    not_found(local, &unreachable)
}

fn not_found(local: Response, unreachable: &[UnreachableShard]) -> Response {
    if unreachable.is_empty() {
        return local;
    }
    let message = not_found_so_far(unreachable);
    with_header(Failure::new(FailureKind::Unavailable, message).into_response(), unreachable)
}

async fn merged(shards: &Shards, list: List, uri: &Uri, local: Response, remote: Vec<Reply>) -> Response {
    let mut bodies = Vec::new();
    let mut unreachable = Vec::new();
    for (link, reply) in shards.links.iter().zip(remote) {
        match reply {
            Ok((StatusCode::OK, body)) => bodies.push(body),
            // The request names a node of another shard.
            Ok((StatusCode::NOT_FOUND, _)) => {}
            Ok((status, body)) => {
                let error = format!("HTTP {status}: {}", body.as_str().unwrap_or(text(&body, "error")));
                unreachable.push(link.failure(&tonic::Status::unavailable(error)));
            }
            Err(shard) => unreachable.push(shard),
        }
    }

    match local.status() {
        StatusCode::OK => bodies.insert(0, json_of(local).await),
        StatusCode::NOT_FOUND if bodies.is_empty() => return not_found(local, &unreachable),
        StatusCode::NOT_FOUND => {}
        _ => return local,
    }

    respond(list.merge(bodies, uri, &shards.unknown(&unreachable)), &unreachable)
}

impl List {
    fn merge(self, mut bodies: Vec<Value>, uri: &Uri, unknown: &Unknown<'_>) -> Value {
        let pointer = match self {
            List::Clusters | List::Nodes | List::Fleet | List::Gaps => "/data",
            List::Alerts => "/data/alerts",
            List::Targets => "/data/activeTargets",
            List::Alertmanager => "",
        };

        // `infos` says that another page follows.
        let had_more = bodies.iter().any(|body| body.get("infos").is_some());
        let warnings = bodies.iter().filter_map(|body| body.get("warnings")?.as_array());
        let warnings: Vec<String> = warnings.flatten().filter_map(Value::as_str).map(str::to_owned).collect();
        let arrays = bodies.iter_mut().filter_map(|body| body.pointer_mut(pointer)?.as_array_mut());
        let mut items: Vec<Value> = arrays.flat_map(std::mem::take).collect();
        let (data, info) = match self {
            List::Alertmanager => return items.into(),
            List::Targets => (merge::targets(items, bodies), None),
            List::Gaps => return newest_gaps(items, uri, !warnings.is_empty()),
            List::Clusters => {
                let missing = unknown.clusters("", &items.iter().map(|it| text(it, "name")).collect());
                items.extend(missing.iter().map(|cluster| json!(ClusterHealth::of(cluster, unknown.now))));
                merge::page(&mut items, usize::MAX, |it| text(it, "name").to_owned());
                (items.into(), None)
            }
            List::Nodes | List::Fleet => {
                let params = if matches!(self, List::Nodes) {
                    Query::<NodesParams>::try_from_uri(uri).ok()
                } else {
                    None
                };
                let page = NodePage {
                    cluster: params.as_ref().and_then(|it| it.cluster.as_deref()).unwrap_or(""),
                    after: params.as_ref().and_then(|it| it.after.as_deref()).unwrap_or(""),
                    size: params.as_ref().and_then(|it| it.page_size().ok()).unwrap_or(usize::MAX),
                };
                let missing = unknown.nodes(page, &items.iter().map(|it| text(it, "node")).collect());
                items.extend(missing.iter().map(|node| json!(Node::from(node))));

                let has_more =
                    merge::page(&mut items, page.size, |it| text(it, "node").to_owned()) || had_more;
                (
                    items.into(),
                    has_more.then(|| "more nodes match: repeat the request with `after`".to_owned()),
                )
            }
            List::Alerts => {
                let size = Query::<AlertsParams>::try_from_uri(uri).ok().and_then(|it| it.page_size().ok());
                let key =
                    |it: &Value| (parse_time(text(it, "activeAt")).unwrap_or(0), text(it, "id").to_owned());
                let has_more = merge::page(&mut items, size.unwrap_or(usize::MAX), |it| Reverse(key(it)));
                let info = if has_more || had_more {
                    items.last().map(key).map(|(ms, id)| {
                        format!(
                            "more alerts match: repeat the request with after={}-{id}",
                            ms.saturating_mul(1_000_000)
                        )
                    })
                } else {
                    None
                };
                (Value::from_iter([("alerts", items)]), info)
            }
        };

        json!(Success { data, warnings, infos: Vec::from_iter(info) })
    }
}

fn newest_gaps(mut gaps: Vec<Value>, uri: &Uri, was_cut: bool) -> Value {
    let limit = Query::<GapsParams>::try_from_uri(uri).ok().and_then(|it| it.limit);
    let limit = limit.map_or(merge::GAPS_DEFAULT, |limit| limit as usize);
    gaps.sort_by_cached_key(|gap| Reverse(parse_time(text(gap, "from")).unwrap_or(0)));
    let is_cut = gaps.drain(limit.min(gaps.len())..).count() > 0 || was_cut;
    let warnings = is_cut.then(|| ("warnings", json!(["older gaps match: raise `limit` or lower `to`"])));
    Value::from_iter([("status", "success".into()), ("data", gaps.into())].into_iter().chain(warnings))
}

fn respond(mut body: Value, unreachable: &[UnreachableShard]) -> Response {
    if !unreachable.is_empty()
        && let Some(object) = body.as_object_mut()
    {
        let earlier = object.get("warnings").and_then(Value::as_array).into_iter().flatten().cloned();
        let warnings = unreachable.iter().map(|shard| Value::from(describe(shard))).chain(earlier).collect();
        object.insert("warnings".to_owned(), warnings);
    }
    with_header(Json(body).into_response(), unreachable)
}

pub(super) fn with_header(mut response: Response, unreachable: &[UnreachableShard]) -> Response {
    let names: Vec<&str> = unreachable.iter().map(|shard| shard.name.as_str()).collect();
    if !names.is_empty()
        && let Ok(names) = names.join(",").parse()
    {
        response.headers_mut().insert(UNREACHABLE_HEADER, names);
    }
    response
}

/// The body of one of this shard's own responses; null if it is empty.
async fn json_of(response: Response) -> Value {
    let body = to_bytes(response.into_body(), usize::MAX).await.unwrap_or_default();
    serde_json::from_slice(&body).unwrap_or_default()
}

fn text<'a>(object: &'a Value, key: &str) -> &'a str {
    object.get(key).and_then(Value::as_str).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard::merge::tests::auth_cache;
    use quorate_common::model::time::WallTime;

    #[test]
    fn keeps_the_warnings_of_each_shard() {
        let whole = json!({"data": {"activeTargets": []}});
        let cut = json!({"data": {"activeTargets": []}, "warnings": ["7 targets are left out"]});
        let unknown = Unknown { auth_cache: auth_cache(&[]), unreachable: &[], now: WallTime(0) };
        let merged = List::Targets.merge(vec![whole, cut], &Uri::default(), &unknown);
        assert_eq!(merged["warnings"], json!(["7 targets are left out"]));
    }
}
