//! `/api/v1/gaps`: periods without samples, and their causes.

use super::Rest;
use super::alert::moment;
use super::bridge::{failure, non_empty, rfc3339};
use super::error_schemas::{CommonErrors, LookupErrors};
use super::extract::{Query, limit};
use super::hostname::resolve;
use crate::grpc::gap;
use crate::http::envelope::{Failure, Success};
use axum::extract::State;
use quorate_proto::convert::timestamp;
use quorate_proto::v1;
use serde::{Deserialize, Serialize};

/// Filters for listing gaps.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct GapsParams {
    /// Filter by node name or unique hostname.
    node: Option<String>,
    /// Only gaps that are open or end after this time (RFC 3339 or Unix seconds). Default: 24 hours before `to`.
    from: Option<String>,
    /// Only gaps that begin before this time. Default: now.
    to: Option<String>,
    /// Maximum number of gaps.
    #[param(minimum = 1, maximum = 10000, default = 1000)]
    pub(crate) limit: Option<u32>,
}

/// A period in which samples of a node are missing.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct Gap {
    /// The node.
    node: String,
    /// The affected collector; absent if the whole node is affected.
    #[serde(skip_serializing_if = "Option::is_none")]
    collector: Option<String>,
    /// Start time.
    from: String,
    /// End time; absent while the gap is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    to: Option<String>,
    /// `unknown` until the node reconnects. Otherwise `agent_stopped`, `host_down`, `link_down`, `aggregator_down`,
    /// `collector_timeout`, `overflow`, `quota`, `earlier`, `unwritten`, `damaged`, `lost_on_node`, `too_old` or
    /// `too_new`.
    cause: String,
    /// Dropped samples; 0 if none were counted.
    samples: u64,
    /// When the gap was backfilled.
    #[serde(skip_serializing_if = "Option::is_none")]
    filled: Option<String>,
}

impl From<v1::Gap> for Gap {
    fn from(gap: v1::Gap) -> Gap {
        Gap {
            node: gap.node,
            collector: non_empty(gap.collector),
            from: rfc3339(gap.from).unwrap_or_default(),
            to: rfc3339(gap.to),
            cause: gap.cause,
            samples: gap.samples,
            filled: rfc3339(gap.filled),
        }
    }
}

/// Lists the gaps that overlap a time range, newest first.
#[utoipa::path(get, path = "/api/v1/gaps", tag = "nodes", operation_id = "list_gaps", params(GapsParams),
    responses((status = 200, body = Success<Vec<Gap>>), CommonErrors, LookupErrors))]
pub(crate) async fn list(
    State(rest): State<Rest>,
    Query(params): Query<GapsParams>,
) -> Result<Success<Vec<Gap>>, Failure> {
    let snapshot = rest.snapshot();
    let now = rest.clock.now().wall;
    let node = params.node.map(|name| resolve(&snapshot, &name)).transpose()?;
    let from = moment("parameter from", params.from.as_deref())?;
    let to = moment("parameter to", params.to.as_deref())?.unwrap_or(now);
    if from.is_some_and(|from| from > to) {
        return Err(Failure::bad("parameter from: must not be after `to`, which defaults to now"));
    }

    let request = v1::ListGapsRequest {
        node: node.map(|node| node.member.name.to_string()).unwrap_or_default(),
        start: from.map(timestamp),
        end: Some(timestamp(to)),
        limit: u32::try_from(limit(params.limit, 1000, 10_000)?).unwrap_or(u32::MAX),
    };
    let found = gap::list(&rest.board.registry, &snapshot, request, now).await.map_err(failure)?;
    let mut response = Success::of(found.gaps.into_iter().map(Gap::from).collect());
    if found.left_out > 0 {
        response.warnings.push(format!("{} older gaps match: raise `limit` or lower `to`", found.left_out));
    }
    Ok(response)
}
