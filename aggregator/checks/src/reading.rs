//! Pairs each endpoint and location of each check with its current result, or with the reason why there is none. Pure.

use crate::central::{self, Central};
use crate::inventory::Inventory;
use crate::restart::Restarts;
use crate::service::Origin;
use crate::{after, bounded};
use quorate_common::model::cluster::{NodeVerdict, Snapshot};
use quorate_common::model::node::{Liveness, NodeId};
use quorate_common::model::time::WallTime;
use quorate_probe::{CheckReport, ResponseBody, RestartReport, RunReport, State, reason};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

/// How much later than due a report may be.
pub(crate) const REPORT_SLACK: Duration = Duration::from_secs(15);
const NAME_BYTES_MAX: usize = 128;
const MESSAGE_BYTES_MAX: usize = 400;
/// The reasons that mean that nothing answered.
const SILENT: [&str; 4] =
    [reason::CONNECTION_REFUSED, reason::UNREACHABLE, reason::TIMEOUT, reason::CONNECTION_CLOSED];

/// The latest reports with their arrival times, and their response bodies.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    latest: ByLocation<(CheckReport, WallTime)>,
    bodies: ByLocation<String>,
}

/// By node and report ID. The aggregator's own have no node.
type ByLocation<T> = HashMap<Option<NodeId>, BTreeMap<String, T>>;

/// Everything that an evaluation reads.
#[derive(Clone, Copy)]
pub(crate) struct Sources<'a> {
    pub central: &'a [Central],
    pub reports: &'a Reports,
    /// The results of push checks with the time of their last heartbeat, by name.
    pub heartbeats: &'a BTreeMap<String, (CheckReport, Option<WallTime>)>,
    pub restarts: &'a Restarts,
    pub snapshot: &'a Snapshot,
    pub fleet: &'a dyn Fleet,
    pub now: WallTime,
}

/// What the sessions of the agents reveal.
pub(crate) trait Fleet {
    /// Whether the node's agent can run assigned checks.
    fn is_supported(&self, node: NodeId) -> bool;
    /// The address that it connects from.
    fn address(&self, node: NodeId) -> Option<std::net::IpAddr>;
}

/// One central check, or the checks that agents define under one name.
pub(crate) struct Group<'a> {
    pub origin: Origin,
    pub settings: &'a CheckReport,
    pub locations: Vec<Location<'a>>,
}

/// One place that runs a check.
pub(crate) struct Location<'a> {
    /// `None` for the aggregator.
    pub node: Option<&'a NodeVerdict>,
    pub settings: &'a CheckReport,
    /// One per endpoint.
    pub readings: Vec<Reading<'a>>,
    /// The restarts of an agent's own check.
    pub restarts: Option<&'a RestartReport>,
}

/// One endpoint at one location.
pub(crate) struct Reading<'a> {
    /// The endpoint and the check's options. Those of a central check are not taken from the agent.
    pub settings: &'a CheckReport,
    pub run: Result<Run<'a>, Gap>,
}

/// A current result.
#[derive(Clone, Copy)]
pub(crate) struct Run<'a> {
    pub report: &'a CheckReport,
    pub state: State,
    pub arrived: WallTime,
    /// Bounded and cleaned; empty if there is none.
    pub body: &'a str,
}

/// Why there is no current result.
#[derive(Clone, Debug)]
pub(crate) struct Gap {
    pub kind: GapKind,
    pub text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GapKind {
    /// A result is expected shortly.
    Pending,
    /// The node is not up, which the node rules report.
    NodeAway,
    /// It stays this way until the configuration or the agent changes.
    Misconfigured,
}

impl Reports {
    /// Replaces the reports of one location. One that has not changed keeps its arrival time.
    pub(crate) fn set<'a>(
        &mut self,
        node: Option<NodeId>,
        reports: impl Iterator<Item = (&'a str, Cow<'a, CheckReport>)>,
        now: WallTime,
    ) {
        let mut old = self.latest.remove(&node).unwrap_or_default();
        let entry = |(id, report): (&str, Cow<'_, CheckReport>)| {
            let known = old.remove_entry(id).filter(|(_, (known, _))| *known == *report);
            known.unwrap_or_else(|| (id.to_owned(), (report.into_owned(), now)))
        };
        let new: BTreeMap<_, _> = reports.map(entry).collect();
        if !new.is_empty() {
            self.latest.insert(node, new);
        }
    }

    /// Replaces the response bodies of all locations.
    pub(crate) fn set_bodies<'a>(
        &mut self,
        bodies: impl Iterator<Item = (Option<NodeId>, &'a str, &'a ResponseBody)>,
    ) {
        self.bodies.clear();
        for (node, id, body) in bodies {
            let text = bounded(&body.text, ResponseBody::BYTES_MAX);
            self.bodies.entry(node).or_default().insert(id.to_owned(), text);
        }
    }

    /// Adds its response body to a run that failed with an HTTP status.
    fn with_body<'a>(&'a self, node: Option<NodeId>, id: &str, run: Run<'a>) -> Run<'a> {
        let body = self.bodies.get(&node).and_then(|all| all.get(id));
        let body = match body {
            Some(body) if run.report.reason == reason::STATUS => body.as_str(),
            _ => "",
        };
        Run { body, ..run }
    }

    /// The reports of the checks that a node's agent defines, with their IDs.
    pub(crate) fn own(&self, node: NodeId) -> impl Iterator<Item = (&String, &CheckReport)> {
        let reports =
            self.latest.get(&Some(node)).into_iter().flatten().map(|(id, (report, _))| (id, report));
        reports.filter(|(_, report)| is_own(report))
    }

    pub(crate) fn get(&self, node: NodeId, id: &str) -> Option<&CheckReport> {
        self.latest.get(&Some(node))?.get(id).map(|(report, _)| report)
    }

    /// Drops the reports of the nodes that fail `keep`.
    pub(crate) fn retain(&mut self, keep: impl Fn(NodeId) -> bool) {
        self.latest.retain(|node, _| node.is_none_or(&keep));
    }
}

impl Run<'_> {
    /// Whether it failed without any answer from the endpoint.
    pub(crate) fn is_silent(&self) -> bool {
        self.state == State::Down && SILENT.contains(&&*self.report.reason)
    }

    pub(crate) fn message(&self) -> String {
        bounded(&self.report.message, MESSAGE_BYTES_MAX)
    }
}

impl<'a> Location<'a> {
    pub(crate) fn name(&self) -> &'a str {
        self.node.map_or("aggregator", |node| node.member.name.as_str())
    }

    pub(crate) fn is_required(&self) -> bool {
        self.readings.iter().any(|reading| reading.settings.required)
    }

    /// The current results.
    pub(crate) fn runs(&self) -> impl Iterator<Item = Run<'a>> + Clone {
        self.readings.iter().filter_map(|reading| reading.run.as_ref().ok().copied())
    }

    /// Whether a result is missing for this kind of reason. An agent reports an endpoint only after its first run.
    pub(crate) fn has_gap(&self, kind: GapKind) -> bool {
        let is_unreported = self.readings.len() < self.settings.endpoint_count as usize;
        let mut gaps = self.readings.iter().filter_map(|reading| reading.run.as_ref().err());
        gaps.any(|gap| gap.kind == kind) || (kind == GapKind::Pending && is_unreported)
    }
}

/// The groups of each service, by name. A central check comes first.
pub(crate) fn collect(sources: Sources<'_>) -> BTreeMap<String, Vec<Group<'_>>> {
    let mut services: BTreeMap<String, Vec<Group<'_>>> = BTreeMap::new();
    for central in sources.central {
        services.entry(central.check().name.clone()).or_default().extend(sources.central_group(central));
    }
    add_agent_checks(&mut services, sources, |_| true);
    services
}

/// Like [`collect`], for only the services with these names.
pub(crate) fn collect_named<'a>(
    sources: Sources<'a>,
    names: &BTreeSet<String>,
) -> BTreeMap<String, Vec<Group<'a>>> {
    let mut services: BTreeMap<String, Vec<Group<'_>>> = BTreeMap::new();
    for name in names {
        if let Ok(index) = central::position(sources.central, name) {
            services.insert(name.clone(), Vec::from_iter(sources.central_group(&sources.central[index])));
        }
    }
    add_agent_checks(&mut services, sources, |report| {
        names.contains(&bounded(&report.service, NAME_BYTES_MAX))
    });
    services
}

fn add_agent_checks<'a>(
    services: &mut BTreeMap<String, Vec<Group<'a>>>,
    sources: Sources<'a>,
    is_wanted: impl Fn(&CheckReport) -> bool,
) {
    for node in sources.snapshot.nodes.iter().filter(|node| !node.is_departed()) {
        let reports = sources.reports.latest.get(&Some(node.member.id)).into_iter().flatten();
        for (id, (settings, arrived)) in
            reports.filter(|(_, (report, _))| is_own(report) && is_wanted(report))
        {
            let run = sources.run(Some(node), settings, (Some(settings), *arrived));
            let run = run.map(|run| sources.reports.with_body(Some(node.member.id), id, run));
            add_own(services, sources, node, Reading { settings, run });
        }
    }
}

/// The groups of the required services, including the endpoints that agents are expected to report.
pub(crate) fn collect_required<'a>(
    mut services: BTreeMap<String, Vec<Group<'a>>>,
    inventory: &'a Inventory,
    sources: Sources<'a>,
) -> BTreeMap<String, Vec<Group<'a>>> {
    for node in sources.snapshot.nodes.iter().filter(|node| !node.is_departed()) {
        for settings in inventory.unreported(node.member.id, sources) {
            let run = Err(gap(GapKind::Pending, "waiting for the first run"));
            add_own(&mut services, sources, node, Reading { settings, run });
        }
    }
    services.retain(|_, groups| {
        groups.retain(|it| it.settings.required || it.locations.iter().any(Location::is_required));
        !groups.is_empty()
    });
    services
}

/// An agent's report as it is shown. The aggregator has accepted the URL, so an unknown scheme means an old agent.
pub(crate) fn agent_report(run: &RunReport) -> Cow<'_, CheckReport> {
    if !run.failure().has_unknown_scheme {
        return Cow::Borrowed(&run.report);
    }
    let message = "the agent is too old for this kind of check: upgrade it".to_owned();
    Cow::Owned(CheckReport { message, ..run.report.clone() })
}

fn is_own(report: &CheckReport) -> bool {
    report.assignment.is_none() && !report.service.is_empty()
}

/// Adds an endpoint of an agent's own check. Locations are sorted by name.
fn add_own<'a>(
    services: &mut BTreeMap<String, Vec<Group<'a>>>,
    sources: Sources<'a>,
    node: &'a NodeVerdict,
    reading: Reading<'a>,
) {
    let settings = reading.settings;
    let groups = services.entry(bounded(&settings.service, NAME_BYTES_MAX)).or_default();
    if groups.last().is_none_or(|group| group.origin != Origin::Agent) {
        groups.push(Group { origin: Origin::Agent, settings, locations: Vec::new() });
    }

    let Some(Group { locations, .. }) = groups.last_mut() else { return };
    match locations.binary_search_by(|location| location.name().cmp(node.member.name.as_str())) {
        Ok(at) => locations[at].readings.push(reading),
        Err(at) => {
            let restarts = sources.restarts.get(&node.member.id).and_then(|all| all.get(&settings.service));
            locations.insert(at, Location { node: Some(node), settings, readings: vec![reading], restarts });
        }
    }
}

impl<'a> Sources<'a> {
    fn central_group(self, central: &'a Central) -> Option<Group<'a>> {
        let (_, settings) = central.endpoints.first()?;
        let location = |node: Option<&'a NodeVerdict>| {
            let node_id = node.map(|node| node.member.id);
            let reports = self.reports.latest.get(&node_id);
            let reading = |(id, settings): &'a (String, CheckReport)| {
                if let Some((report, last)) = self.heartbeats.get(&settings.service) {
                    let run = report.state.map(|state| Run {
                        report,
                        state,
                        arrived: last.unwrap_or(central.since),
                        body: "",
                    });
                    return Reading {
                        settings,
                        run: run.ok_or_else(|| gap(GapKind::Pending, &report.message)),
                    };
                }

                // An agent that cannot decode a check reports once, without an endpoint.
                let refusal =
                    || reports?.get(&central.endpoints.first()?.0).filter(|(it, _)| it.endpoint.is_empty());
                let found =
                    reports.and_then(|all| all.get(id)).filter(|(it, _)| it.endpoint == settings.endpoint);
                let latest = found.or_else(refusal).map_or((None, central.since), |(it, at)| (Some(it), *at));
                let run =
                    self.run(node, settings, latest).map(|run| self.reports.with_body(node_id, id, run));
                Reading { settings, run }
            };

            Location {
                node,
                settings,
                readings: central.endpoints.iter().map(reading).collect(),
                restarts: None,
            }
        };

        let locations = match &central.nodes {
            None => vec![location(None)],
            Some(members) => {
                let nodes = members.iter().filter_map(|member| self.snapshot.node(member.name.as_str()));
                nodes.filter(|node| !node.is_departed()).map(|node| location(Some(node))).collect()
            }
        };
        Some(Group { origin: central.origin, settings, locations })
    }

    /// The result in a report that arrived at `since`, or in none although one is expected since then.
    fn run(
        self,
        node: Option<&NodeVerdict>,
        settings: &CheckReport,
        (report, since): (Option<&'a CheckReport>, WallTime),
    ) -> Result<Run<'a>, Gap> {
        if let Some(node) = node.filter(|node| !matches!(node.liveness, Liveness::Up | Liveness::Suspect)) {
            return Err(match node.is_awaited() {
                true => gap(GapKind::Pending, "waiting for the agent to connect"),
                false if node.liveness == Liveness::Left => gap(GapKind::NodeAway, "the agent has stopped"),
                false => {
                    gap(GapKind::NodeAway, &format!("the node is {}: see `quorate nodes`", node.liveness))
                }
            });
        }

        let allowed = settings.interval.duration().saturating_add(settings.timeout.duration());
        let expected_since = node.map_or(since, |node| node.since.max(since));
        let is_overdue = self.now > after(expected_since, allowed.saturating_add(REPORT_SLACK));
        let misconfigured = |text: &str| Err(gap(GapKind::Misconfigured, text));
        match report {
            None if node.is_some_and(|node| !self.fleet.is_supported(node.member.id)) => {
                misconfigured("the agent is too old to run checks: upgrade it")
            }
            Some(report) if node.is_none() && report.reason == reason::NOT_ALLOWED => misconfigured(
                "checks from the API may not contact this address: add it to `api_checks.allow`",
            ),
            Some(report @ CheckReport { state: None, .. }) => misconfigured(&report.message),
            _ if is_overdue => misconfigured("the check has stopped reporting: see the log at that location"),
            Some(report @ CheckReport { state: Some(state), .. }) => {
                Ok(Run { report, state: *state, arrived: since, body: "" })
            }
            None => Err(gap(GapKind::Pending, "waiting for the first run")),
        }
    }
}

fn gap(kind: GapKind, text: &str) -> Gap {
    Gap { kind, text: bounded(text, MESSAGE_BYTES_MAX) }
}
