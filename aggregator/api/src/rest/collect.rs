//! On-demand metric collection.

use super::Rest;
use super::error_schemas::{CommonErrors, LookupErrors, UnavailableErrors};
use super::extract::Query;
use super::fan_out::ask;
use super::hostname::resolve_or_all;
use crate::http::envelope::{Failure, FailureKind, Success};
use axum::extract::State;
use quorate_common::model::session::RequestKind;
use serde::{Deserialize, Serialize};

/// Selects the nodes to collect from.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct CollectParams {
    /// Only this node, by name or unique hostname.
    pub hostname: Option<String>,
}

/// Result of an on-demand collection.
#[derive(Clone, Debug, Default, Serialize, utoipa::ToSchema)]
pub(crate) struct Collected {
    /// Nodes that collected.
    pub collected: Vec<String>,
    /// Nodes that failed to collect; see `warnings` for the reasons.
    pub failed: Vec<String>,
}

/// Makes agents collect immediately. A failing node produces a warning, or an error if it was selected by `hostname`.
#[utoipa::path(post, path = "/api/v1/metrics/collect", tag = "metrics", params(CollectParams),
    responses((status = 200, body = Success<Collected>), CommonErrors, LookupErrors, UnavailableErrors))]
pub(crate) async fn collect(
    State(rest): State<Rest>,
    Query(asked): Query<CollectParams>,
) -> Result<Success<Collected>, Failure> {
    let nodes = resolve_or_all(&rest.snapshot(), asked.hostname.as_deref())?;
    let mut answer = Success::of(Collected::default());
    for (node, outcome) in ask(&rest, nodes, RequestKind::CollectNow).await? {
        let name = node.member.name.to_string();
        match outcome {
            Ok(_) => answer.data.collected.push(name),
            Err(error) if asked.hostname.is_some() => {
                return Err(Failure::new(FailureKind::Unavailable, error.to_string()));
            }
            Err(error) => {
                answer.data.failed.push(name);
                answer.warnings.push(error.to_string());
            }
        }
    }

    answer.data.collected.sort();
    answer.data.failed.sort();
    Ok(answer)
}
