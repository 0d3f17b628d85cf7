//! Sits in front of the HTTP router, and makes requests for status, alerts and silences fleet-wide.
//!
//! Unreachable shards are named in a header, because Alertmanager's lists have no room for them, and also in
//! `warnings` wherever the body is an object.

use super::link::{Link, within};
use super::query::{Language, Target};
use super::query_response;
use super::unknown::{NodePage, Unknown};
use super::{
    LIST_DEADLINE, LOOKUP_DEADLINE, MESSAGE_BYTES_MAX, Shards, caller, describe, merge, not_found_so_far,
};
use crate::http::envelope::{Failure, FailureKind};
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
use http::{Method, StatusCode, Uri};
use quorate_identity::auth_cache::Principal;
use quorate_proto::v1::shard_service_client::ShardServiceClient;
use quorate_proto::v1::{self, UnreachableShard};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

const UNREACHABLE_HEADER: &str = "quorate-unreachable-shards";

/// How a request becomes fleet-wide.
#[derive(Clone, Copy)]
pub(super) enum Route {
    List(List),
    /// Answered by the shard that has the node or alert.
    Lookup,
    /// Answered by the shard whose data it selects.
    Query(Language),
    ReadSilences,
    ChangeSilence,
}

#[derive(Clone, Copy)]
pub(super) enum List {
    Clusters,
    Nodes,
    Fleet,
    Alerts,
    Gaps,
    /// Alertmanager's alerts or groups: a bare array.
    Alertmanager,
}

impl Route {
    pub(crate) fn of(method: &Method, path: &str) -> Option<Route> {
        let path = path.strip_prefix("/prometheus").or(path.strip_prefix("/alertmanager")).unwrap_or(path);
        let (language, api) =
            path.strip_prefix("/loki").map_or((Language::PromQl, path), |api| (Language::LogQl, api));
        if matches!((method.as_str(), api), ("GET" | "POST", "/api/v1/query" | "/api/v1/query_range")) {
            return Some(Route::Query(language));
        }
        let segments: Vec<&str> = path.strip_prefix("/api/")?.splitn(5, '/').collect();
        Some(match (method.as_str(), &segments[..]) {
            ("GET", ["v1", "clusters"]) => Route::List(List::Clusters),
            ("GET", ["v1", "nodes"]) => Route::List(List::Nodes),
            ("GET", ["v1", "fleet"]) => Route::List(List::Fleet),
            ("GET", ["v1", "gaps"]) => Route::List(List::Gaps),
            ("GET", ["v1", "alerts"]) => Route::List(List::Alerts),
            ("GET", ["v2", "alerts"] | ["v2", "alerts", "groups"]) => Route::List(List::Alertmanager),
            ("GET" | "PATCH", ["v1", "alerts", _])
            | ("POST", ["v1", "alerts"])
            | ("GET", ["v1", "nodes", _] | ["v1", "nodes", _, "snapshot"] | ["v1", "explain"])
            | ("GET", ["v1", "metrics", ..]) => Route::Lookup,
            ("GET", ["v2", "silences"] | ["v2", "silence", _]) => Route::ReadSilences,
            ("POST", ["v2", "silences"]) | ("DELETE", ["v2", "silence", _]) => Route::ChangeSilence,
            _ => return None,
        })
    }
}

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
    let (mut parts, body) = request.into_parts();
    let body = match Bytes::from_request(Request::from_parts(parts.clone(), body), &()).await {
        Ok(body) => body,
        Err(error) => return Failure::bad(error.body_text()).into_response(),
    };
    parts.headers.remove(ACCEPT_ENCODING);
    let forward = v1::ForwardHttpRequest {
        user: user.name.to_string(),
        role: caller::forwarded_role(&user).to_string(),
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
    match route {
        Route::Query(language) => {
            let parameters = Parameters::from_request(request(), &()).await.unwrap_or_default();
            match shards.target(language, parameters.get("query").unwrap_or_default()) {
                Target::Local(None) => local.await,
                Target::Local(Some(note)) => query_response::annotate(local.await, language, note).await,
                Target::Remote(link) => query_response::fetch(link, forward).await,
            }
        }
        Route::List(list) => {
            let remote: Vec<_> = shards.links.iter().map(|link| ask(link, &forward, LIST_DEADLINE)).collect();
            let (local, remote) = join(local, join_all(remote)).await;
            merged(&shards, list, &uri, local, remote).await
        }
        Route::Lookup => lookup(&shards, &forward, local.await).await,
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

type Reply = Result<(StatusCode, Value), UnreachableShard>;

async fn ask(link: &Link, request: &v1::ForwardHttpRequest, deadline: Duration) -> Reply {
    let (status, body) =
        within(deadline, forward(link, request.clone())).await.map_err(|it| link.failure(&it))?;
    Ok((status, serde_json::from_slice(&body).unwrap_or_default()))
}

/// Returns the status and body of another shard's response.
pub(super) async fn forward(
    link: &Link,
    request: v1::ForwardHttpRequest,
) -> Result<(StatusCode, Vec<u8>), tonic::Status> {
    let mut client = ShardServiceClient::new(link.channel()?).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let response = client.forward_http(request).await?.into_inner();
    let status = u16::try_from(response.status).ok().and_then(|code| StatusCode::from_u16(code).ok());
    Ok((status.unwrap_or(StatusCode::BAD_GATEWAY), response.body))
}

/// Asks the other shards if the object is not here.
async fn lookup(shards: &Shards, request: &v1::ForwardHttpRequest, local: Response) -> Response {
    if local.status() != StatusCode::NOT_FOUND {
        return local;
    }
    let mut calls: FuturesUnordered<_> =
        shards.links.iter().map(|it| ask(it, request, LOOKUP_DEADLINE)).collect();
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
    let (mut bodies, mut unreachable) = (Vec::new(), Vec::new());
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
            List::Alertmanager => "",
        };
        // `infos` says that another page follows.
        let had_more = bodies.iter().any(|body| body.get("infos").is_some());
        let was_cut = bodies.iter().any(|body| body.get("warnings").is_some());
        let arrays = bodies.iter_mut().filter_map(|body| body.pointer_mut(pointer)?.as_array_mut());
        let mut items: Vec<Value> = arrays.flat_map(std::mem::take).collect();
        let (data, info) = match self {
            List::Alertmanager => return items.into(),
            List::Gaps => return newest_gaps(items, uri, was_cut),
            List::Clusters => {
                let missing = unknown.clusters("", &items.iter().map(|it| text(it, "name")).collect());
                items.extend(missing.iter().map(|cluster| json!(ClusterHealth::of(cluster, unknown.now))));
                merge::page(&mut items, usize::MAX, |it| text(it, "name").to_owned());
                (items.into(), None)
            }
            List::Nodes | List::Fleet => {
                let params =
                    Query::<NodesParams>::try_from_uri(uri).ok().filter(|_| matches!(self, List::Nodes));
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
                let info = items.last().filter(|_| has_more || had_more).map(key).map(|(ms, id)| {
                    format!(
                        "more alerts match: repeat the request with after={}-{id}",
                        ms.saturating_mul(1_000_000)
                    )
                });
                (Value::from_iter([("alerts", items)]), info)
            }
        };
        let fields = [("status", "success".into()), ("data", data)];
        Value::from_iter(fields.into_iter().chain(info.map(|info| ("infos", json!([info])))))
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
    if let Some(object) = body.as_object_mut().filter(|_| !unreachable.is_empty()) {
        let earlier = object.get("warnings").and_then(Value::as_array).into_iter().flatten().cloned();
        let warnings = unreachable.iter().map(|shard| Value::from(describe(shard))).chain(earlier).collect();
        object.insert("warnings".to_owned(), warnings);
    }
    with_header(Json(body).into_response(), unreachable)
}

pub(super) fn with_header(mut response: Response, unreachable: &[UnreachableShard]) -> Response {
    let names: Vec<&str> = unreachable.iter().map(|shard| shard.name.as_str()).collect();
    if let Some(names) = names.join(",").parse().ok().filter(|_| !names.is_empty()) {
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
