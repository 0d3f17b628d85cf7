//! Summary statistics of a host. A statistic without data is absent, never 0.

use super::Rest;
use super::hostname::hostname_of;
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::resource::{ResourceType, ResourceUsage};
use quorate_query::resource::usage;
use quorate_query::series::Source;
use serde::Serialize;

/// The latest statistics of a host.
#[derive(Clone, Debug, Default, Serialize, utoipa::ToSchema)]
#[schema(as = Figures)]
pub(crate) struct HostStats {
    /// The node.
    pub node: String,
    /// Its hostname.
    pub hostname: String,
    /// CPU usage, in percent of all CPUs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_usage_percent: Option<f64>,
    /// Number of CPUs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_count: Option<f64>,
    /// Memory in use, in percent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_percent: Option<f64>,
    /// Memory in use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_used_bytes: Option<f64>,
    /// Total memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_total_bytes: Option<f64>,
    /// Filesystem usage, in percent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_usage_percent: Option<f64>,
    /// Bytes in use on file systems.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_used_bytes: Option<f64>,
    /// Filesystem capacity usable by unprivileged users, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_total_bytes: Option<f64>,
    /// Bytes sent and received per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub network_bytes_per_second: Option<f64>,
    /// Time of the latest sample.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<String>,
}

impl HostStats {
    /// Reads the statistics of `node`. May block.
    pub(crate) fn read(rest: &Rest, node: &NodeVerdict) -> HostStats {
        let members = std::slice::from_ref(&node.member);
        let now = rest.clock.now().wall;
        let source = Source { members, live: &rest.live, store: &*rest.store, now };
        let all = usage(source, &node.member);
        let mut figures = HostStats {
            node: node.member.name.to_string(),
            hostname: hostname_of(node),
            timestamp: all.iter().map(|one| one.timestamp).max().map(|at| at.to_string()),
            ..HostStats::default()
        };
        for one in &all {
            figures.put(one);
        }
        figures
    }

    fn put(&mut self, one: &ResourceUsage) {
        let percent = one.usage_percent;
        let used = one.current_used;
        let total = one.total_available;
        match one.resource_type {
            ResourceType::Cpu => {
                self.cpu_usage_percent = percent;
                self.cpu_count = total;
            }
            ResourceType::Memory => {
                self.memory_percent = percent;
                self.memory_used_bytes = used;
                self.memory_total_bytes = total;
            }
            ResourceType::Disk => {
                self.disk_usage_percent = percent;
                self.disk_used_bytes = used;
                self.disk_total_bytes = total;
            }
            ResourceType::Network => self.network_bytes_per_second = used,
        }
    }
}
