//! Asks agents to read their hosts again, and holds their reports.

use futures_util::future::join_all;
use quorate_checks::{Service, Status};
use quorate_common::model::node::{Member, NodeId};
use quorate_common::model::time::WallTime;
use quorate_common::records::{FleetRecords, FleetView, NodeRecords};
use quorate_health::{EndpointCheck, HostEvidence};
use quorate_probe::host_services::{HostServices, ServicesRequest};
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The wait for a report. A proxy's agent takes up to 3 s of it for health checks.
const REPORT_TIMEOUT: Duration = Duration::from_secs(4);
/// An agent's own limit for a gate.
const GATE_TIMEOUT_MAX: Duration = Duration::from_secs(20);
/// The longest wait for the next run of a returned peer's check.
const CHECK_WAIT_MAX_S: f64 = 300.0;

/// Cheap to clone.
#[derive(Clone)]
pub(super) struct Hosts {
    fleet: FleetRecords,
    reports: Arc<Mutex<FleetView<HostServices>>>,
    requests: Arc<Mutex<Requests>>,
}

#[derive(Default)]
struct Requests {
    latest: ServicesRequest,
    /// Concurrent callers must not lower a node's numbers.
    by_node: HashMap<NodeId, ServicesRequest>,
}

impl Hosts {
    pub(super) fn new(fleet: FleetRecords) -> Hosts {
        let mut requests = Requests::default();
        requests.latest.epoch = RandomState::new().hash_one(0);
        Hosts { reports: Arc::new(Mutex::new(fleet.view())), requests: Arc::new(Mutex::new(requests)), fleet }
    }

    /// A request that no report has answered yet.
    pub(super) fn new_request(&self) -> ServicesRequest {
        let mut requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        requests.latest.number += 1;
        requests.latest
    }

    /// Returns when the nodes have answered, or have had their time. Those without a report are too old to answer.
    pub(super) async fn ask(&self, nodes: &[NodeId], request: ServicesRequest, are_gates_due: bool) {
        let mut answers = Vec::new();
        for node in nodes {
            let Some(records) = self.fleet.get(*node) else { continue };
            self.assign(*node, &records, request, are_gates_due);
            answers.push(wait_for_report(records, request, are_gates_due));
        }
        join_all(answers).await;
    }

    fn assign(&self, node: NodeId, records: &NodeRecords, request: ServicesRequest, are_gates_due: bool) {
        let mut requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        let assigned = requests.by_node.entry(node).or_insert(request);
        assigned.number = assigned.number.max(request.number);
        if are_gates_due {
            assigned.gates_number = assigned.gates_number.max(request.number);
        }
        records.assigned.set("", assigned);
    }

    /// Passes the current reports to `decide`.
    pub(super) fn with_evidence<T>(
        &self,
        members: &[Member],
        decide: impl FnOnce(HostEvidence<'_>) -> T,
    ) -> T {
        let mut view = self.reports.lock().unwrap_or_else(PoisonError::into_inner);
        // A report may be stored a moment before its arrival is announced.
        self.fleet.notify_reported();
        view.refresh();

        let mut evidence = HostEvidence::default();
        for member in members {
            if let Some(report) = view.node(member.id).and_then(|records| records.get("")) {
                evidence.reports.insert(member.id, report);
            }
        }
        decide(evidence)
    }
}

async fn wait_for_report(records: NodeRecords, request: ServicesRequest, are_gates_due: bool) {
    let mut view = records.reported.view::<HostServices>();
    view.refresh();
    let Some(report) = view.get("") else { return };

    let slowest_gate = report.gates.iter().map(|gate| gate.timeout.duration()).max().unwrap_or_default();
    let gate_time = if are_gates_due { slowest_gate.min(GATE_TIMEOUT_MAX) } else { Duration::ZERO };
    let has_answered = |report: &HostServices| {
        let served = report.request;
        let number = if are_gates_due { served.gates_number } else { served.number };
        served.epoch == request.epoch && number >= request.number
    };

    let answer = async {
        while !view.get("").is_some_and(has_answered) {
            view.changed().await;
        }
    };
    drop(tokio::time::timeout(REPORT_TIMEOUT + gate_time, answer).await);
}

/// The endpoints of the services' checks that have a port.
pub(super) fn endpoint_checks(services: &[Service], now: WallTime) -> Vec<EndpointCheck> {
    let mut checks = Vec::new();
    for service in services {
        for result in &service.results {
            let Some((host, port)) = quorate_probe::host_and_port(&result.endpoint) else { continue };
            let mut check = EndpointCheck::default();
            check.name.clone_from(&service.name);
            check.location.clone_from(&result.location);
            check.host = host;
            check.port = port;
            let only_connects = matches!(result.endpoint.split_once(':'), Some(("tcp" | "tls", _)));
            check.has_answer = !only_connects && matches!(result.status, Status::Up | Status::Degraded);
            check.is_failing = result.status == Status::Down || result.result.is_some_and(|it| it != "pass");
            check.checked_at =
                result.checked_at.filter(|at| now.as_secs_f64() - at.as_secs_f64() < CHECK_WAIT_MAX_S);
            checks.push(check);
        }
    }
    checks
}
