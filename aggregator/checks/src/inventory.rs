//! What is known about each node while its agent is away or has only just started. Pure.
//!
//! An agent reports a check only after its first run, and a restarted aggregator knows a node's address only once the
//! agent has connected. Without this memory, a required service would seem not to depend on that node. It is stored in
//! the registry, and affects neither the status of services nor alerts.

use crate::after;
use crate::reading::{REPORT_SLACK, Sources};
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::node::{Liveness, NodeId};
use quorate_common::model::time::WallTime;
use quorate_probe::CheckReport;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The entries of all nodes. It is empty while no check is required.
#[derive(Debug, Default)]
pub(crate) struct Inventory {
    pub nodes: BTreeMap<NodeId, NodeEntry>,
    /// The required checks that agents announce, by report ID. Older agents announce none.
    pub announced: BTreeMap<NodeId, BTreeMap<String, CheckReport>>,
    /// The nodes whose entries have changed since they were stored.
    pub changed: BTreeSet<NodeId>,
    /// Since when a node that is up has neither reported nor announced a check.
    missing_since: BTreeMap<(NodeId, String), WallTime>,
}

/// One node. This is a stored format.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct NodeEntry {
    pub address: Option<IpAddr>,
    pub hostname: Option<String>,
    /// The endpoints of its agent's own required checks, without results, by report ID.
    pub checks: BTreeMap<String, CheckReport>,
}

impl Inventory {
    pub(crate) fn restore(nodes: BTreeMap<NodeId, NodeEntry>) -> Inventory {
        Inventory { nodes, ..Inventory::default() }
    }

    pub(crate) fn update(&mut self, sources: Sources<'_>) {
        let old = std::mem::take(&mut self.nodes);
        let missing_since = std::mem::take(&mut self.missing_since);
        let nodes = &sources.snapshot.nodes;
        let checks: Vec<_> =
            nodes.iter().map(|it| self.checks(it, old.get(&it.member.id), &missing_since, sources)).collect();
        if sources.central.iter().any(|it| it.check().required) || checks.iter().any(|it| !it.is_empty()) {
            for (node, checks) in nodes.iter().zip(checks) {
                let id = node.member.id;
                let known = old.get(&node.member.id);
                let address = sources.fleet.address(id).or_else(|| known?.address);
                let hostname = node.facts.as_ref().map(|facts| facts.hostname.clone());
                let hostname = hostname.or_else(|| known?.hostname.clone());
                self.nodes.insert(id, NodeEntry { address, hostname, checks });
            }
        }

        let ids = old.keys().chain(self.nodes.keys());
        self.changed.extend(ids.filter(|id| old.get(id) != self.nodes.get(id)));
    }

    /// A check that is missing counts as removed once its first run would have ended.
    fn checks(
        &mut self,
        node: &NodeVerdict,
        known: Option<&NodeEntry>,
        missing_since: &BTreeMap<(NodeId, String), WallTime>,
        sources: Sources<'_>,
    ) -> BTreeMap<String, CheckReport> {
        let id = node.member.id;
        let required = sources.reports.own(id).filter(|(_, report)| report.required);
        let mut checks: BTreeMap<_, _> =
            required.map(|(key, it)| (key.clone(), without_result(it))).collect();
        checks.extend(self.announced.get(&id).cloned().unwrap_or_default());

        for (key, check) in known.iter().flat_map(|known| &known.checks) {
            if checks.contains_key(key) || sources.reports.get(id, key).is_some() {
                continue;
            }
            if node.liveness == Liveness::Up {
                let since =
                    missing_since.get(&(id, key.clone())).map_or(sources.now, |it| node.since.max(*it));
                if sources.now > after(since, check.timeout.duration().saturating_add(REPORT_SLACK)) {
                    continue;
                }
                self.missing_since.insert((id, key.clone()), since);
            }
            checks.insert(key.clone(), check.clone());
        }
        checks
    }

    /// The required endpoints of a node that have no report.
    pub(crate) fn unreported<'a>(
        &'a self,
        node: NodeId,
        sources: Sources<'a>,
    ) -> impl Iterator<Item = &'a CheckReport> {
        let checks = self.nodes.get(&node).into_iter().flat_map(|entry| &entry.checks);
        checks.filter_map(move |(key, check)| {
            let report = sources.reports.get(node, key);
            report.is_none_or(|it| !it.required || it.endpoint != check.endpoint).then_some(check)
        })
    }
}

/// The part of a report that is the same in every run.
fn without_result(report: &CheckReport) -> CheckReport {
    CheckReport {
        address: None,
        result: None,
        state: None,
        reason: String::new(),
        message: String::new(),
        duration_seconds: 0.0,
        cert_expiry: None,
        runs: 0,
        time_ms: 0,
        ..report.clone()
    }
}
