//! Publishes a HealthCheck record for a service whenever its status changes or a new result arrives.

use super::feed::{Feed, Subject};
use super::topic::Topic;
use crate::dto::service::EndpointRecord;
use quorate_checks::{Checks, Service, Status};
use quorate_common::clock::Clock;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use serde_json::{Value, json};
use std::sync::Arc;

/// The feed retains many records, and a service may have thousands of locations.
const RESULTS_MAX: usize = 10;

/// Publishes the changes of all services until shutdown.
pub async fn publish_services(feed: Feed, checks: Checks, clock: Arc<dyn Clock>, shutdown: Shutdown) {
    let mut services = checks.subscribe();
    let mut last = Arc::default();
    services.mark_changed();
    loop {
        tokio::select! {
            () = shutdown.asked() => return,
            changed = services.changed() => if changed.is_err() { return },
        }
        let next = services.borrow_and_update().clone();
        publish(&feed, &last, &next, clock.now().wall);
        last = next;
    }
}

fn publish(feed: &Feed, last: &Arc<[Service]>, next: &Arc<[Service]>, at: WallTime) {
    for old in last.iter() {
        let new = find(next, &old.name);
        if new.is_none() {
            let record = json!({"check_name": old.name, "removed": true, "timestamp": at.to_string()});
            feed.publish(Topic::Services, subject(old), at, record, false);
        } else if new.is_some_and(|new| (&new.node, &new.cluster) != (&old.node, &old.cluster)) {
            feed.keep(|topic, held| topic != Topic::Services || held.part != old.name);
        }
    }
    for new in next.iter().filter(|new| find(last, &new.name) != Some(*new)) {
        feed.publish(Topic::Services, subject(new), at, record(new, at), true);
    }
}

fn find<'a>(services: &'a [Service], name: &str) -> Option<&'a Service> {
    services.get(services.binary_search_by(|service| service.name.as_str().cmp(name)).ok()?)
}

fn subject(service: &Service) -> Subject {
    Subject {
        cluster: service.cluster.clone(),
        node: service.node.clone(),
        part: service.name.clone().into(),
    }
}

/// A service as a HealthCheck record. `result` is null while it is unknown.
fn record(service: &Service, at: WallTime) -> Value {
    let mut failing = service.results.iter().filter(|result| result.status == Status::Down);
    let result = match service.status {
        Status::Unknown => None,
        Status::Down if failing.all(|one| one.result == Some("timeout")) => Some("timeout"),
        Status::Down => Some("fail"),
        Status::Up | Status::Degraded | Status::Partial => Some("pass"),
    };
    let problems = service.results.iter().filter(|result| result.status != Status::Up);

    let duration_ms = service.response_seconds.map(|seconds| seconds * 1000.0);
    json!({
        "check_name": service.name,
        "node": service.node,
        "status": service.status.as_str(),
        "result": result,
        "duration_ms": duration_ms,
        "error": Some(&service.reason).filter(|reason| !reason.is_empty()),
        "details": {
            "stores_checked": service.results.iter().filter(|one| one.result.is_some()).count(),
            "avg_response_time": duration_ms,
            "problems": problems.take(RESULTS_MAX).map(EndpointRecord::from).collect::<Vec<_>>(),
        },
        "timestamp": at.to_string(),
    })
}
