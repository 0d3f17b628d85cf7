//! `TargetService`: the active targets of `/api/v1/targets`, filtered and with failures first.

use super::evaluate::status_of;
use super::query::Queries;
use crate::prometheus::target::active;
use crate::scheduler::Weight;
use quorate_proto::v1::target_service_server::TargetService;
use quorate_proto::{status, v1};
use tonic::{Request, Response, Status};

/// The most targets of one response.
const TARGETS_MAX: usize = 10_000;
/// The most scraped targets from which those are chosen.
const SORTED_MAX: usize = 100_000;
/// In the order of a response.
const STATES: [&str; 3] = ["down", "unknown", "up"];

#[tonic::async_trait]
impl TargetService for Queries {
    async fn list_targets(
        &self,
        request: Request<v1::ListTargetsRequest>,
    ) -> Result<Response<v1::ListTargetsResponse>, Status> {
        let request = request.into_inner();
        if !request.state.is_empty() && !STATES.contains(&&*request.state) {
            return Err(status::field("state", "field `state` must be up, down or unknown"));
        }
        let api = self.ranges.promql().ok_or_else(|| Status::unimplemented("targets are not enabled"))?;
        let own = api.clone();
        let list = api.work(Weight::Light, None, move |_| {
            let mut response = v1::ListTargetsResponse::default();
            let active = active(&own, SORTED_MAX, |target| matches(&request, target));
            response.targets = active.targets;
            response.left_out = active.left_out as u64;
            Ok(sort_and_limit(response))
        });
        list.await.map(Response::new).map_err(status_of)
    }
}

/// Sorts the targets, and counts those beyond the limit as left out.
pub(crate) fn sort_and_limit(mut response: v1::ListTargetsResponse) -> v1::ListTargetsResponse {
    let rank = |target: &v1::Target| STATES.iter().position(|state| *state == target.state);
    response.targets.sort_by(|a, b| {
        (rank(a), &a.job, &a.node, &a.url, &a.shard).cmp(&(rank(b), &b.job, &b.node, &b.url, &b.shard))
    });
    response.left_out += response.targets.len().saturating_sub(TARGETS_MAX) as u64;
    response.targets.truncate(TARGETS_MAX);
    response
}

fn matches(request: &v1::ListTargetsRequest, target: &v1::Target) -> bool {
    let is = |wanted: &String, value: &String| wanted.is_empty() || wanted == value;
    let mut names = [&target.url, &target.job, &target.node].into_iter().chain(target.labels.get("instance"));
    is(&request.job, &target.job)
        && is(&request.node, &target.node)
        && is(&request.state, &target.state)
        && names.any(|name| is(&request.name, name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_keeps_failing_targets() {
        let mut response = v1::ListTargetsResponse::default();
        response.left_out = 5;
        for state in ["up"; TARGETS_MAX].into_iter().chain(["unknown", "down"]) {
            let mut target = v1::Target::default();
            target.state = state.to_owned();
            response.targets.push(target);
        }
        let response = sort_and_limit(response);
        assert!(response.targets.iter().map(|target| &target.state).take(3).eq(STATES));
        assert_eq!((response.targets.len(), response.left_out), (TARGETS_MAX, 7));
    }
}
