//! Node and cluster health at one point in time, stored as changes and rebuilt from them.

use super::{Entry, Kind};
use quorate_common::model::cluster::{ClusterVerdict, NodeVerdict, Snapshot};
use quorate_common::model::findings::NodeFindings;
use quorate_common::model::label::Labels;
use quorate_common::model::node::{Health, Liveness, Maintenance, Member, MemberRole, NodeId};
use quorate_common::model::node_attributes::NodeAttributes;
use quorate_common::model::time::WallTime;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The stored form of a node's state.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
struct StoredNodeState {
    id: i64,
    cluster: Arc<str>,
    role: MemberRole,
    zone: Option<Arc<str>>,
    weight: u32,
    /// The maintenance reason, if it is in maintenance.
    maintenance: Option<Arc<str>>,
    liveness: Liveness,
    health: Health,
    reasons: Vec<String>,
    since: WallTime,
    /// It is part of a mass loss.
    is_folded: bool,
    #[serde(default)]
    never_connected: bool,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    labels: BTreeMap<Arc<str>, Arc<str>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    expire_after: Option<Duration>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    findings: Option<NodeFindings>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    agent_version: Option<String>,
}

/// The state of all nodes and clusters, by name.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HealthRecord {
    nodes: BTreeMap<Arc<str>, StoredNodeState>,
    clusters: BTreeMap<Arc<str>, ClusterVerdict>,
}

impl HealthRecord {
    /// Applies an entry.
    pub fn set(&mut self, entry: &Entry) {
        match entry.kind {
            Kind::Node => set(&mut self.nodes, &entry.subject, entry.read()),
            Kind::Cluster => set(&mut self.clusters, &entry.subject, entry.read()),
            Kind::Run | Kind::Rule | Kind::Alert | Kind::Page => {}
        }
    }

    /// Updates to `snapshot` and returns entries for what changed. Reasons are stored but not compared, because they
    /// contain ages that change constantly.
    ///
    /// # Errors
    /// Serialization fails.
    pub fn follow(&mut self, snapshot: &Snapshot) -> Result<Vec<Entry>, serde_json::Error> {
        let state = |node: &NodeVerdict| {
            let name = node.member.name.as_str();
            let mut state = portrait(node);
            // A node has no facts until its agent connects to this run.
            state.agent_version = state.agent_version.or_else(|| self.agent_version(name).map(str::to_owned));
            (name.into(), state)
        };
        let nodes = snapshot.nodes.iter().map(state).collect();

        let clusters = snapshot.clusters.iter().map(|cluster| (cluster.name.clone(), cluster.clone()));
        let bare = |one: &StoredNodeState| StoredNodeState { reasons: Vec::new(), ..one.clone() };
        let mut entries = follow(&mut self.nodes, nodes, Kind::Node, snapshot.at, bare)?;
        let bare =
            |one: &ClusterVerdict| ClusterVerdict { reasons: Vec::new(), since: WallTime(0), ..one.clone() };
        entries.extend(follow(&mut self.clusters, clusters.collect(), Kind::Cluster, snapshot.at, bare)?);
        Ok(entries)
    }

    /// The version of a node's agent, if it is recorded.
    pub fn agent_version(&self, node: &str) -> Option<&str> {
        self.nodes.get(node)?.agent_version.as_deref()
    }

    /// Rebuilds the health evaluator's snapshot.
    pub fn snapshot(&self, at: WallTime) -> Snapshot {
        let nodes = self.nodes.iter().filter_map(|(name, node)| verdict(name, node)).collect();
        let clusters = self.clusters.values().cloned().collect();
        Snapshot { revision: 1, at, clusters, nodes, transitions: Vec::new() }
    }
}

fn set<T>(all: &mut BTreeMap<Arc<str>, T>, name: &Arc<str>, one: Option<T>) {
    match one {
        Some(one) => drop(all.insert(name.clone(), one)),
        None => drop(all.remove(name)),
    }
}

fn follow<T: PartialEq + serde::Serialize>(
    old: &mut BTreeMap<Arc<str>, T>,
    new: BTreeMap<Arc<str>, T>,
    kind: Kind,
    at: WallTime,
    bare: impl Fn(&T) -> T,
) -> Result<Vec<Entry>, serde_json::Error> {
    let is_new = |(name, one): &(&Arc<str>, &T)| old.get(*name).is_none_or(|known| bare(known) != bare(one));
    let changed = new.iter().filter(is_new).map(|(name, one)| Entry::new(at, (kind, name), one));
    let gone = old.keys().filter(|name| !new.contains_key(*name));
    let gone = gone.map(|name| Entry::new(at, (kind, name), &None::<()>));
    let entries = changed.chain(gone).collect::<Result<_, _>>()?;
    *old = new;
    Ok(entries)
}

fn portrait(node: &NodeVerdict) -> StoredNodeState {
    let Member { id, cluster, role, zone, weight, maintenance, .. } = node.member.clone();
    let mut findings = node.findings().clone();

    // A check's error may differ in every run.
    if let Some(vote) = &mut findings.vote {
        vote.detail.clear();
    }

    for quorum in &mut findings.quorums {
        *quorum = Arc::new(quorum.for_storage());
    }

    StoredNodeState {
        findings: Some(findings).filter(|findings| *findings != NodeFindings::default()),
        id: id.0,
        cluster,
        role,
        zone,
        weight,
        maintenance: maintenance.map(|maintenance| maintenance.reason),
        liveness: node.liveness,
        health: node.health,
        reasons: node.reasons.clone(),
        since: node.since,
        is_folded: node.is_folded,
        never_connected: node.never_connected(),
        labels: node.member.labels().iter().map(|(name, value)| (name.into(), value.into())).collect(),
        expire_after: node.member.attributes().expire_after,
        agent_version: node.facts.as_ref().map(|facts| facts.agent_version.clone()),
    }
}

fn verdict(name: &str, node: &StoredNodeState) -> Option<NodeVerdict> {
    let maintenance = node.maintenance.clone().map(|reason| Maintenance { until: None, reason });
    let mut verdict = NodeVerdict {
        member: Member {
            id: NodeId(node.id),
            name: name.parse().ok()?,
            cluster: node.cluster.clone(),
            role: node.role,
            zone: node.zone.clone(),
            weight: node.weight,
            maintenance,
            barred: None,
        }
        .with_attributes(NodeAttributes::new(Labels::new(node.labels.clone()).ok()?, node.expire_after)),
        liveness: node.liveness,
        health: node.health,
        reasons: node.reasons.clone(),
        since: node.since,
        // The exact time changes with every frame and is not stored.
        last_heard: (!node.never_connected).then_some(node.since),
        flapping: false,
        facts: None,
        is_folded: node.is_folded,
    };

    verdict.set_findings(node.findings.clone().unwrap_or_default());
    Some(verdict)
}
