//! Adds the ranges of log lines that are missing after a takeover to `ListGaps`.

use super::gap::SPAN_DEFAULT_NS;
use super::query::within;
use quorate_common::model::time::WallTime;
use quorate_logql::{Selector, takeover_gaps};
use quorate_logstore::LogStore;
use quorate_proto::convert::{timestamp, wall_time};
use quorate_proto::v1;
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tonic::Status;

/// The `collector` of such a gap.
const COLLECTOR: &str = "logs";
/// A log store that fails or hangs must not hide the gaps of samples. It has its own alert.
const DEADLINE: Duration = Duration::from_secs(5);

/// Merges the takeover gaps that a valid request asks for into its list.
pub(super) async fn add(
    list: &mut v1::ListGapsResponse,
    store: Arc<LogStore>,
    request: &v1::ListGapsRequest,
    now: WallTime,
) -> Result<(), Status> {
    if store.leader_run().is_none() {
        return Ok(());
    }

    let to_ns = request.end.as_ref().map_or(now, wall_time).0;
    let from_ns = request.start.as_ref().map_or(to_ns.saturating_sub(SPAN_DEFAULT_NS), |at| wall_time(at).0);
    let read = move || takeover_gaps(&[&Selector::parse("{}").ok()?], &store.snapshot(), from_ns..to_ns).ok();
    let Ok(Ok(Some(gaps))) = timeout(DEADLINE, spawn_blocking(read)).await else { return Ok(()) };
    let gaps = gaps.into_iter().map(|mut gap| v1::Gap {
        node: gap.stream.remove("node").unwrap_or_default(),
        collector: COLLECTOR.to_owned(),
        from: Some(timestamp(WallTime(gap.from_ns))),
        to: Some(timestamp(WallTime(gap.to_ns))),
        cause: gap.cause,
        ..v1::Gap::default()
    });
    list.gaps.extend(gaps.filter(|gap| request.node.is_empty() || gap.node == request.node));
    list.gaps.sort_by_key(|gap| Reverse(gap.from.as_ref().map(wall_time)));

    let limit = within("limit", request.limit, 1000, 10_000)? as usize;
    list.left_out += list.gaps.len().saturating_sub(limit) as u64;
    list.gaps.truncate(limit);
    Ok(())
}
