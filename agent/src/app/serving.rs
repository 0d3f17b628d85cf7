//! Reports what the host serves: regularly, and at once when the aggregator asks before a stop.

use super::sources::Sources;
use crate::config::AgentConfig;
use crate::edges::ClientLog;
use crate::gate;
use crate::sample::ContainerNames;
use crate::serving::{Reader, Reading, SavedClients, check_pools};
use crate::upkeep::Findings;
use quorate_common::clock::Clock;
use quorate_common::records::Records;
use quorate_common::shutdown::Shutdown;
use quorate_probe::host_services::{GateReport, ServicesRequest};
use quorate_servers::redundancy::{Replication, ReplicationReport};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Services start one after another when a host boots, so the first readings are closer together.
const INTERVAL_MIN: Duration = Duration::from_secs(4);
const INTERVAL_MAX: Duration = Duration::from_secs(60);
/// Limits what any viewer's questions can cost the host.
const PAUSE: Duration = Duration::from_millis(250);
/// A server without a socket changes no listener.
const CENSUS_ROUNDS: u32 = 10;

/// What the blocking part of a round needs.
struct Host {
    reader: Reader,
    findings: Findings,
    saved: Option<SavedClients>,
    clients: ClientLog,
    reported: Records,
    clock: Arc<dyn Clock>,
}

/// Runs until shutdown.
pub(super) async fn run(sources: Sources, names: ContainerNames, clients: ClientLog, shutdown: Shutdown) {
    tokio::select! {
        () = report(sources, names, clients) => {}
        () = shutdown.asked() => {}
    }
}

async fn report(sources: Sources, names: ContainerNames, clients: ClientLog) {
    let Sources { mut config, reported, assigned, clock, .. } = sources;
    let reader = Reader::new(names, clients.clone());
    let mut host = Host {
        reader,
        findings: Findings::default(),
        saved: None,
        clients,
        reported: reported.clone(),
        clock,
    };

    let mut requests = assigned.view::<ServicesRequest>();
    let mut served = ServicesRequest::default();
    let mut gates = gate::declared(&config.borrow_and_update());
    let mut interval = INTERVAL_MIN;
    for round in (0..CENSUS_ROUNDS).cycle() {
        let current = config.borrow().clone();
        requests.refresh();
        let request = requests.get("").copied().unwrap_or(served);
        let is_asked = request != served;

        if are_gates_due(request, served) {
            gates = gate::run_all(&current).await;
        }
        if is_asked || round == 0 || interval < INTERVAL_MAX {
            host.reader.forget_processes();
        }

        let read = tokio::task::spawn_blocking(move || (host.read(&current, is_asked), host));
        // The report then grows old, and no stop relies on it.
        let Ok((reading, returned)) = read.await else { return };
        host = returned;
        served = request;
        publish(reading, request, is_asked, &gates, &reported).await;

        tokio::time::sleep(PAUSE).await;
        tokio::select! {
            () = requests.changed() => {}
            Ok(()) = config.changed() => gates = gate::declared(&config.borrow_and_update()),
            () = tokio::time::sleep(interval) => interval = INTERVAL_MAX.min(interval * 2),
        }
    }
}

fn are_gates_due(request: ServicesRequest, served: ServicesRequest) -> bool {
    let is_new = request.epoch != served.epoch || request.gates_number != served.gates_number;
    is_new && request.gates_number > 0
}

async fn publish(
    reading: Reading,
    request: ServicesRequest,
    is_asked: bool,
    gates: &[GateReport],
    reported: &Records,
) {
    let Reading { mut report, health_checks } = reading;
    report.request = request;
    report.gates = gates.to_vec();

    if is_asked {
        check_pools(&mut report, health_checks).await;
    }
    reported.set("", &report);
}

/// The databases' roles by port. Two servers can have one port, and neither may be given the other's.
fn roles(reported: &Records) -> BTreeMap<u16, Replication> {
    let mut reports = reported.view::<ReplicationReport>();
    reports.refresh();

    let mut roles: BTreeMap<u16, Replication> =
        reports.iter().map(|(_, report)| (report.port, report.replication.clone())).collect();
    roles.retain(|port, role| reports.iter().all(|(_, it)| it.port != *port || it.replication == *role));
    roles
}

impl Host {
    /// Blocks.
    fn read(&mut self, config: &AgentConfig, is_asked: bool) -> Reading {
        let now = self.clock.now();
        let restore = || SavedClients::restore(&config.state_dir, self.clients.clone(), now.boot);
        let saved = self.saved.get_or_insert_with(restore);

        let mut reading = self.reader.read(config, &roles(&self.reported), now.wall);
        reading.report.boot_id = crate::epoch::boot_id_at(&config.path.procfs).ok();
        saved.save_if_due(now);

        if is_asked {
            self.findings.refresh(config, &self.reader, now.wall);
        }
        reading.report.obstacles.clone_from(&self.findings.obstacles);
        reading.report.failed_units.clone_from(&self.findings.failed_units);
        reading
    }
}
