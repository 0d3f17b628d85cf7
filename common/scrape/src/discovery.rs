//! Finds a job's targets. Every mechanism produces target groups with Prometheus' `__meta_*` labels.
//!
//! ```text
//!   DNS, HTTP, Docker, Consul ─ poll ──┐
//!   Kubernetes ─ list, watch ──────────┼─► target groups ─► the job's pool
//!   files, static_configs ─────────────┘
//! ```
//!
//! A source that fails keeps its last targets.

mod consul;
mod discoverer;
mod dns;
mod docker;
mod file;
mod http;
mod kubernetes;
mod meta;
mod poll;
mod source;

pub(crate) use discoverer::Discoverer;
pub use file::parse_target_file;
pub(crate) use file::{FileDiscovery, TargetFiles, file_warnings, matching_files};
pub(crate) use source::Source;

use crate::config::fields::{Fields, text};
use crate::config::node::{Invalid, Node};
use crate::relabel::LabelMap;

/// Addresses that share labels.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct TargetGroup {
    pub addresses: Vec<String>,
    pub labels: LabelMap,
}

impl TargetGroup {
    pub(crate) fn read(node: &Node) -> Result<TargetGroup, Invalid> {
        let mut fields = Fields::of(node, "a target group")?;
        let addresses = fields.texts("targets")?.into_iter().map(String::from).collect();
        let label = |(name, value): &(String, Node)| Ok((name.clone(), text(value, name)?.to_owned()));
        let mut labels: LabelMap = fields.pairs("labels")?.iter().map(label).collect::<Result<_, _>>()?;
        labels.retain(|_, value| !value.is_empty());
        fields.finish().map(|()| TargetGroup { addresses, labels })
    }
}
