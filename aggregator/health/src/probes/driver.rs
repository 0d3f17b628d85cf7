//! Runs the probes that a sweep requests: on the aggregator's own runner, or as checks assigned to agents.

mod member;

use super::Probes;
use super::exchange::{Exchange, Outcome, Request, Status, Target};
use super::quorum_check::digest;
use quorate_common::appender::{AppendError, Appendable, Appender, SeriesList};
use quorate_common::clock::Clock;
use quorate_common::model::node::NodeId;
use quorate_common::model::time::BootTime;
use quorate_common::quantity::Period;
use quorate_common::records::{FleetRecords, RecordView, Records};
use quorate_common::terminal::text::clean;
use quorate_probe::adapter::View;
use quorate_probe::{
    CheckAssignment, CheckConfig, FailureDetail, HostPaths, Job, RunReport, RunResult, Runner, reason,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The start of every assignment's ID.
const PREFIX: &str = "quorum/";
/// Shorter than the time between `suspect` and `down`.
const CONNECT_TIMEOUT: Period = Period::from_secs(1);
const LINK_INTERVAL: Period = Period::from_secs(2);
/// For a probe that an agent does not allow. A reload of the agent runs it at once.
const DENIED_INTERVAL: Period = Period::from_secs(300);
/// Reports come from other hosts.
const ERROR_CHARS_MAX: usize = 300;
/// Statuses that blame the request, which says nothing about the member.
const REJECTIONS: [u16; 4] = [400, 401, 403, 404];

/// The running probes.
pub(crate) struct Driver {
    fleet: FleetRecords,
    runner: Runner,
    own_reports: Reports,
    agents: BTreeMap<NodeId, Agent>,
    running: BTreeMap<Request, Running>,
    /// The locations whose probes have changed; `None` is the aggregator.
    outdated: BTreeSet<Option<NodeId>>,
}

struct Agent {
    assigned: Records,
    reports: Reports,
}

/// What one location reports.
struct Reports {
    checks: RecordView<RunReport>,
    views: RecordView<View>,
}

impl Reports {
    fn new(records: &Records) -> Reports {
        Reports { checks: records.view(), views: records.view() }
    }

    /// A view is written before its report, so in this order it is at least as new.
    fn refresh(&mut self) -> bool {
        self.checks.refresh() | self.views.refresh()
    }

    /// Replaces the outcome of a request with that of its latest report.
    fn update_outcome(&self, request: &Request, report_id: &str, exchange: &mut Exchange, now: BootTime) {
        let Some(report) = self.checks.get(report_id) else {
            match missing(&request.target) {
                Some(outcome) => exchange.outcomes.insert(request.clone(), outcome),
                None => exchange.outcomes.remove(request),
            };
            return;
        };
        if !matches!(request.target, Target::Member { .. } | Target::AgentView { .. }) {
            exchange.outcomes.insert(request.clone(), outcome(report));
            return;
        }

        // A run that is already known keeps the time of its arrival.
        let before = exchange.outcomes.get(request);
        let known_run = before.and_then(|before| before.run.as_ref());
        if known_run.is_some_and(|run| run.time_ms == report.report.time_ms) {
            return;
        }

        let outcome = member::outcome(request, report, self.views.get(report_id), now);
        if let Target::Member { quorum, .. } = &request.target
            && before.is_none_or(|before| member::is_news(before, &outcome))
        {
            exchange.changed_quorums.insert(quorum.clone());
        }
        exchange.outcomes.insert(request.clone(), outcome);
    }
}

struct Running {
    id: String,
    report_id: String,
    is_denied: bool,
}

/// Drops the runner's series: votes and links have their own metrics.
struct Discard;

impl Appendable for Discard {
    fn appender(&self, _: Duration) -> Box<dyn Appender> {
        Box::new(Discard)
    }
}

impl Appender for Discard {
    fn append(&mut self, _: &SeriesList, _: &[f64]) -> Result<(), AppendError> {
        Ok(())
    }
}

impl Driver {
    pub(crate) fn new(fleet: FleetRecords, clock: Arc<dyn Clock>) -> Driver {
        let reports = Records::default();
        let own_reports = Reports::new(&reports);
        let runner = Runner::new(Arc::new(Discard), reports, clock, HostPaths::default());
        Driver {
            fleet,
            runner,
            own_reports,
            agents: BTreeMap::new(),
            running: BTreeMap::new(),
            outdated: BTreeSet::new(),
        }
    }

    /// Applies changed options to the running probes after the next sweep.
    pub(crate) fn reconfigure(&mut self) {
        self.outdated.extend(self.running.keys().map(|request| request.from));
    }

    /// Passes the nodes' addresses and the latest results to the next sweep.
    pub(crate) fn collect(
        &mut self,
        probes: &mut Probes,
        nodes: impl Iterator<Item = NodeId>,
        now: BootTime,
    ) {
        let exchange = &mut probes.exchange;
        exchange.addresses.extend(nodes.filter_map(|node| Some((node, self.fleet.get(node)?.address?))));

        let changed = self.refresh_reports();
        for (request, running) in &mut self.running {
            if !changed.contains(&request.from) && exchange.outcomes.contains_key(request) {
                continue;
            }

            let agent = request.from.and_then(|node| self.agents.get(&node));
            let reports = agent.map_or(&self.own_reports, |agent| &agent.reports);
            reports.update_outcome(request, &running.report_id, exchange, now);

            let is_denied =
                exchange.outcomes.get(request).is_some_and(|outcome| outcome.status == Status::Denied);
            if is_denied != running.is_denied {
                running.is_denied = is_denied;
                self.outdated.insert(request.from);
            }
        }
    }

    /// Catches up with the reports, and returns the locations that have new ones.
    fn refresh_reports(&mut self) -> BTreeSet<Option<NodeId>> {
        let mut changed = BTreeSet::new();
        if self.own_reports.refresh() {
            changed.insert(None);
        }
        for (node, agent) in &mut self.agents {
            if agent.reports.refresh() {
                changed.insert(Some(*node));
            }
        }
        changed
    }

    /// Starts the probes that the last sweep requested, and stops the others.
    pub(crate) fn apply(&mut self, probes: &mut Probes) {
        let exchange = &mut probes.exchange;
        if !self.running.keys().eq(&exchange.requests) {
            self.replace_running(&exchange.requests);
            exchange.outcomes.retain(|request, _| exchange.requests.contains(request));
        }

        for name in std::mem::take(&mut exchange.refreshed_quorums) {
            for request in self.running.keys() {
                if matches!(&request.target, Target::Member { quorum, .. } if *quorum == name) {
                    self.outdated.insert(request.from);
                }
            }
        }

        for location in std::mem::take(&mut self.outdated) {
            match location {
                Some(node) => self.assign(node, probes),
                None => self.run_own(probes),
            }
        }
    }

    fn replace_running(&mut self, requests: &BTreeSet<Request>) {
        let mut before = std::mem::take(&mut self.running);
        for request in requests {
            if !before.contains_key(request) {
                self.outdated.insert(request.from);
            }
            let running = before.remove(request).unwrap_or_else(|| Running::new(request));
            self.running.insert(request.clone(), running);
        }

        self.outdated.extend(before.keys().map(|request| request.from));
    }

    /// Replaces the probes of the aggregator's own runner.
    fn run_own(&mut self, probes: &Probes) {
        let mut jobs = Vec::new();
        for (request, running) in self.running.iter().filter(|(request, _)| request.from.is_none()) {
            let Some(mut check) = running.check(request, probes) else { continue };
            check.name.clone_from(&running.id);

            let dialer = match &request.target {
                Target::Member { quorum, .. } => probes.services.dialer(quorum),
                _ => None,
            };
            jobs.push(Job::new(check).without_series().with_dialer(dialer.unwrap_or_default()));
        }
        self.runner.set(jobs);
    }

    /// Replaces the probes of one agent.
    fn assign(&mut self, node: NodeId, probes: &Probes) {
        let requested: Vec<_> =
            self.running.iter().filter(|(request, _)| request.from == Some(node)).collect();
        let mut assignments = Vec::new();
        for (request, running) in &requested {
            if let Some(check) = running.check(request, probes) {
                assignments.push((running.id.as_str(), CheckAssignment::new(check).without_series()));
            }
        }

        let agent = self.agents.entry(node).or_insert_with(|| {
            let records = self.fleet.node(node);
            Agent { reports: Reports::new(&records.reported), assigned: records.assigned }
        });
        agent.assigned.replace(PREFIX, assignments.iter().map(|(id, assignment)| (*id, assignment)));

        if requested.is_empty() {
            self.agents.remove(&node);
        }
    }
}

impl Running {
    fn new(Request { from, target }: &Request) -> Running {
        let id = digest(&format!("{target:?}"));
        let report_id = match (from, target) {
            (_, Target::AgentCheck(name)) => Job::local_report_id(name, 0),
            (_, Target::AgentView { name, index }) => Job::local_report_id(name, *index),
            (None, _) => Job::local_report_id(&id, 0),
            (Some(_), _) => CheckAssignment::report_id(&format!("{PREFIX}{id}"), 0),
        };
        Running { id, report_id, is_denied: false }
    }

    fn check(&self, request: &Request, probes: &Probes) -> Option<CheckConfig> {
        let mut check = check(&request.target, probes)?;
        if self.is_denied {
            check.interval = DENIED_INTERVAL;
        }
        Some(check)
    }
}

/// The check to start for a target; `None` if the agent runs it anyway.
fn check(target: &Target, probes: &Probes) -> Option<CheckConfig> {
    match target {
        Target::Host { endpoint, .. } | Target::Link(endpoint) => {
            let mut check = CheckConfig::new("peer probe", format!("tcp://{endpoint}"));
            check.interval = LINK_INTERVAL;
            check.timeout = Some(CONNECT_TIMEOUT);
            Some(check)
        }
        Target::Service { cluster, endpoint, is_leader_check, is_fallback, .. } => {
            probes.definitions.get(&**cluster)?.check(endpoint, *is_leader_check, *is_fallback)
        }
        Target::Member { quorum, endpoint, has_own_login, .. } => {
            probes.services.check(quorum, endpoint, *has_own_login)
        }
        Target::AgentCheck(_) | Target::AgentView { .. } => None,
    }
}

fn missing(target: &Target) -> Option<Outcome> {
    let (Target::AgentCheck(name) | Target::AgentView { name, .. }) = target else { return None };
    let error = format!("no result: define a `[[check]]` named `{name}` in the agent's configuration");
    Some(Outcome {
        status: Status::Denied,
        error: error.into(),
        failure: FailureDetail::default(),
        run: None,
    })
}

fn outcome(run: &RunReport) -> Outcome {
    let report = &run.report;
    let failure = run.failure();
    let status = match report.reason.as_str() {
        _ if report.result == Some(RunResult::Pass) => Status::Passed,
        reason::NOT_ALLOWED | reason::UNSUPPORTED => Status::Denied,
        _ if report.result.is_none() => Status::Inconclusive,
        reason::CONNECTION_REFUSED | reason::CONNECTION_CLOSED => Status::Refused,
        reason::UNREACHABLE => Status::Silent,
        reason::TIMEOUT if report.address.is_none() && !report.host.is_empty() => Status::Inconclusive,
        reason::TIMEOUT if failure.was_connecting => Status::Silent,
        reason::STATUS if failure.status.is_some_and(|status| REJECTIONS.contains(&status)) => {
            Status::Inconclusive
        }
        reason::DNS | reason::CONFIG | reason::AUTH | reason::PROTOCOL | reason::REDIRECT => {
            Status::Inconclusive
        }
        reason::TLS | reason::TLS_EXPIRED | reason::TLS_HOSTNAME | reason::TLS_UNTRUSTED => {
            Status::Inconclusive
        }
        _ => Status::Failed,
    };

    Outcome {
        status,
        error: clean(&report.message.chars().take(ERROR_CHARS_MAX).collect::<String>()).into(),
        failure,
        run: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpSocket;

    /// Checks a server that sends `reply` and keeps the connection open, or that does not listen.
    async fn status(reply: Option<&'static str>) -> Status {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let mut check = CheckConfig::new("x", format!("http://{}/", socket.local_addr().unwrap()));
        check.timeout = Some(Period::from_secs(if reply == Some("") { 1 } else { 30 }));
        if let Some(reply) = reply {
            let listener = socket.listen(1).unwrap();
            tokio::spawn(async move {
                let (mut stream, _) = listener.accept().await.unwrap();
                assert!(stream.read(&mut [0; 4096]).await.unwrap() > 0);
                stream.write_all(reply.as_bytes()).await.unwrap();
                std::future::pending::<()>().await;
            });
        }
        let mut driver = Driver::new(FleetRecords::default(), Arc::new(quorate_common::clock::SystemClock));
        driver.runner.set([Job::new(check)]);
        loop {
            driver.own_reports.refresh();
            if let Some(mut run) = driver.own_reports.checks.get(&Job::local_report_id("x", 0)).cloned() {
                run.report.message.clear();
                return outcome(&run).status;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    #[tokio::test]
    async fn classifies_real_reports() {
        for (reply, expect) in [
            (Some("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n"), Status::Passed),
            (Some("HTTP/1.1 503 No\r\ncontent-length: 0\r\n\r\n"), Status::Failed),
            (Some("HTTP/1.1 403 No\r\ncontent-length: 0\r\n\r\n"), Status::Inconclusive),
            (Some("\x15\x03\x01\x00\x02\x02\x16"), Status::Inconclusive),
            (Some(""), Status::Failed),
            (None, Status::Refused),
        ] {
            let found = tokio::time::timeout(Duration::from_secs(50), status(reply)).await;
            assert_eq!(found, Ok(expect), "{reply:?}");
        }
    }
}
