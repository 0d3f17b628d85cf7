//! `/api/v1/fleet`: every node with its resource usage, in one response.
//!
//! Node state comes from the current snapshot. Usage is cached and shared by all callers.

use super::Rest;
use super::cluster::NoParams;
use super::error_schemas::CommonErrors;
use super::extract::Query;
use super::node::Node;
use super::node_usage::{self, NodeUsage, Readings};
use crate::http::envelope::{Failure, Success};
use axum::Extension;
use axum::extract::State;
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::node::Liveness;
use quorate_common::model::time::BootTime;
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// How long usage is cached: just under the dashboard's polling interval.
const CACHE_AGE_MAX: Duration = Duration::from_secs(4);
/// CPU usage that is averaged over longer than this is not current.
const BASELINE_AGE_MAX: Duration = Duration::from_secs(90);

/// A node and its resource usage. Usage is absent unless the node is up.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct FleetNode {
    #[serde(flatten)]
    node: Node,
    #[serde(flatten)]
    usage: NodeUsage,
}

/// The latest readings, and when they were taken.
#[derive(Default)]
pub(crate) struct UsageCache(Mutex<Option<(BootTime, Arc<Readings>)>>);

impl UsageCache {
    /// The lock is held while reading, so that concurrent requests share one read.
    async fn get(&self, rest: &Rest) -> Result<Arc<Readings>, Failure> {
        let mut cached = self.0.lock().await;
        let now = rest.clock.now().boot;
        let within =
            |age| cached.clone().filter(|(at, _)| now.since(*at) < age).map(|(_, readings)| readings);
        if let Some(readings) = within(CACHE_AGE_MAX) {
            return Ok(readings);
        }

        let previous = within(BASELINE_AGE_MAX).unwrap_or_default();
        let read = move |rest: &Rest| {
            let snapshot = rest.snapshot();
            let up = snapshot.nodes.iter().filter(|node| is_up(node));
            node_usage::read(rest, up.map(|node| &node.member), &previous)
        };
        let readings = Arc::new(rest.read(read).await?);
        *cached = Some((rest.clock.now().boot, readings.clone()));
        Ok(readings)
    }
}

/// Lists all nodes, sorted by name, with their CPU, memory and disk usage.
///
/// After 90 seconds without a request, only the first 50 nodes have CPU usage; the others have it from 4 seconds later.
#[utoipa::path(get, path = "/api/v1/fleet", tag = "nodes",
    responses((status = 200, body = Success<Vec<FleetNode>>), CommonErrors))]
pub(crate) async fn get_fleet(
    State(rest): State<Rest>,
    Extension(cache): Extension<Arc<UsageCache>>,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Vec<FleetNode>>, Failure> {
    let readings = cache.get(&rest).await?;
    let record = |node: &NodeVerdict| FleetNode {
        node: node.into(),
        usage: match readings.get(&node.member.id) {
            Some(reading) if is_up(node) => reading.usage.clone(),
            _ => Default::default(),
        },
    };
    Ok(Success::of(rest.snapshot().nodes.iter().map(record).collect()))
}

fn is_up(node: &NodeVerdict) -> bool {
    node.liveness == Liveness::Up
}
