//! Nodes, their health and their processes.

#![allow(missing_docs, reason = "the fields mirror the protocol and are documented there")]

use super::Stamp;
use quorate_common::model::node::{Health, HostFacts, Liveness, MemberRole};
use serde::Serialize;
use std::collections::BTreeMap;

/// All declared nodes.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct NodeList {
    pub nodes: Vec<Node>,
}

/// The evaluated state of a node.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Node {
    pub name: String,
    pub cluster: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<MemberRole>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    pub weight: u32,
    pub maintenance: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance_until: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance_reason: Option<String>,
    pub liveness: Liveness,
    pub liveness_detail: Liveness,
    pub health: Health,
    pub reasons: Vec<String>,
    pub flapping: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_heard: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub facts: Option<HostFacts>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ephemeral: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expire_after_seconds: Option<f64>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
}

/// A node with its components, resources, delivery counts and identity.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct NodeDetail {
    pub node: Node,
    pub components: Vec<ComponentHealth>,
    pub resources: Vec<ResourceUsage>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delivery: Option<Delivery>,
    /// Absent if the node is declared but has not enrolled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity: Option<NodeIdentity>,
    /// Gaps of the last 24 hours.
    pub gaps_of_day: Option<u32>,
}

/// The keys and certificates of a node.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct NodeIdentity {
    pub generation: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enrolled: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certified: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revoked: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub frozen: Option<Stamp>,
}

/// The health of one component of a node.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct ComponentHealth {
    pub component: String,
    pub node: String,
    pub status: Health,
    pub details: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_check: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Stamp>,
}

/// How much of a resource is used.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct ResourceUsage {
    /// `cpu`, `memory`, `disk`, `network`, or `unknown` to this client.
    pub resource_type: &'static str,
    pub node: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usage_percent: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total_available: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current_used: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Stamp>,
}

/// Counts of a node's collected, stored and dropped samples.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Delivery {
    pub collected: u64,
    pub stored: u64,
    pub dropped_by_cause: BTreeMap<String, u64>,
    pub series: u32,
}

/// The process table of a node.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct ProcessList {
    pub node: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Stamp>,
    pub processes: Vec<Process>,
    pub left_out: u64,
}

/// One process.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct Process {
    pub pid: u32,
    pub parent_pid: u32,
    pub name: String,
    pub group: String,
    pub user: String,
    pub state: String,
    pub cpu_percent: f64,
    pub cpu_seconds: f64,
    pub memory_bytes: u64,
    pub memory_percent: f64,
    pub threads: u32,
    pub started_unix_seconds: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written_bytes: Option<u64>,
}
