//! The `[instance.NAME]` sections, which give a service's unit, container, ports and logs one name.

use quorate_common::appender::{SeriesList, series};
use quorate_common::catalog::INSTANCE_INFO;
use quorate_common::model::label::Labels;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub(crate) type Instances = BTreeMap<String, InstanceConfig>;

/// A service on this host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct InstanceConfig {
    /// A known program, such as `postgresql`; empty for another application.
    pub(crate) kind: String,
    pub(crate) unit: String,
    pub(crate) container: String,
    pub(crate) process: String,
    /// The script or module, if `process` is an interpreter.
    pub(crate) script: String,
    /// The fingerprint of a worker's directory.
    pub(crate) command: String,
    pub(crate) ports: Vec<u16>,
    /// The ports that must listen on more than loopback.
    pub(crate) outside_ports: Vec<u16>,
    /// The mount points that must stay mounted.
    pub(crate) mounts: Vec<String>,
    /// Whether the journal of its unit or container is collected.
    pub(crate) journal: bool,
}

/// One series for each instance.
pub(crate) fn info_series(instances: &Instances) -> SeriesList {
    let of = |(name, it): (&String, &InstanceConfig)| {
        let pairs = [("service", name), ("kind", &it.kind), ("unit", &it.unit), ("container", &it.container)];
        let labels = Labels::new(pairs.map(|(name, value)| (name, value.as_str()))).ok()?;
        Some(series(INSTANCE_INFO.name.into(), labels))
    };
    instances.iter().filter_map(of).collect::<Vec<_>>().into()
}
