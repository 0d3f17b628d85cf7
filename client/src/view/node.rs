//! Nodes, their health and their processes.

use super::Stamp;
use super::wire::{FromWire, Nullable, views};
use quorate_common::model::node::{Health, HostFacts, Liveness, MemberRole};
use quorate_common::model::resource::ResourceType;
use quorate_proto::{current, v1};
use std::collections::BTreeMap;

views! {
    /// All declared nodes.
    struct NodeList {
        nodes: Vec<Node>,
    }

    /// The evaluated state of a node.
    struct Node from v1::Node {
        name: String,
        cluster: String,
        role: Option<MemberRole>,
        zone: Option<String>,
        weight: u32,
        maintenance: bool,
        maintenance_until: Option<Stamp>,
        maintenance_reason: Option<String>,
        liveness: Liveness,
        liveness_detail: Liveness => |it| match it.liveness_detail() {
            v1::Liveness::Unspecified => Liveness::from_wire(it.liveness),
            _ => Liveness::from_wire(it.liveness_detail),
        },
        health: Health,
        reasons: Vec<String>,
        flapping: bool,
        since: Option<Stamp>,
        last_heard: Option<Stamp>,
        /// In a list of nodes: its shard did not report it.
        #[serde(skip)]
        is_unreported: bool => |_| false,
        facts: Option<HostFacts>,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        ephemeral: bool,
        expire_after_seconds: Option<f64> = expire_after,
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        labels: BTreeMap<String, String>,
        due: Option<Due> => |_| None,
    }

    /// The work that a host needs. Null means unknown.
    struct Due from current::Due {
        reboot: Nullable<bool> => |it| it.reboot,
        kernel: Nullable<bool> => |it| it.kernel,
        outdated_services: Nullable<Vec<String>> => |due| due.outdated_services.clone().map(|it| it.units),
        updates: Nullable<u32> => |it| it.updates,
        security_updates: Nullable<u32> => |it| it.security_updates,
        broken_packages: Nullable<u32> => |it| it.broken_packages,
    }

    /// A node with its components, resources, delivery counts and identity.
    struct NodeDetail {
        node: Node,
        components: Vec<ComponentHealth>,
        resources: Vec<ResourceUsage>,
        delivery: Option<Delivery>,
        /// Absent if the node is declared but has not enrolled.
        identity: Option<NodeIdentity>,
        /// Gaps of the last 24 hours.
        gaps_of_day: Nullable<u32>,
    }

    /// The keys and certificates of a node.
    struct NodeIdentity from v1::NodeIdentity {
        generation: u64,
        enrolled: Option<Stamp>,
        certified: Option<Stamp>,
        revoked: Option<Stamp>,
        frozen: Option<Stamp>,
    }

    /// The health of one component of a node.
    struct ComponentHealth from v1::ComponentHealth {
        component: String,
        node: String,
        status: Health,
        details: BTreeMap<String, String>,
        last_check: Option<Stamp>,
        timestamp: Option<Stamp>,
    }

    /// How much of a resource is used.
    struct ResourceUsage from v1::ResourceUsage {
        /// `cpu`, `memory`, `disk`, `network`, or `unknown` to this client.
        resource_type: &'static str => |it| it.resource_type().try_into().map_or("unknown", ResourceType::as_str),
        node: String,
        usage_percent: Option<f64>,
        total_available: Option<f64>,
        current_used: Option<f64>,
        timestamp: Option<Stamp>,
    }

    /// Counts of a node's collected, stored and dropped samples.
    struct Delivery from v1::Delivery {
        collected: u64,
        stored: u64,
        dropped_by_cause: BTreeMap<String, u64>,
        series: u32,
    }

    /// The process table of a node.
    struct ProcessList from v1::ListProcessesResponse {
        node: String,
        timestamp: Option<Stamp>,
        processes: Vec<Process>,
        left_out: u64,
    }

    /// One process.
    #[derive(Default)]
    struct Process from v1::Process {
        pid: u32,
        parent_pid: u32,
        name: String,
        group: String,
        user: String,
        state: String,
        cpu_percent: f64,
        cpu_seconds: f64,
        memory_bytes: u64,
        memory_percent: f64,
        threads: u32,
        started_unix_seconds: f64,
        read_bytes: Option<u64>,
        written_bytes: Option<u64>,
    }
}
