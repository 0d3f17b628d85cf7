//! Settings for health evaluation. Liveness timeouts are guarantees and cannot be configured.

use crate::QuorumCheck;
use std::collections::BTreeMap;
use std::num::{NonZeroU16, NonZeroU32};
use std::time::Duration;

/// The aggregator's own port is closed on other hosts, so probes reach no service and fill no log.
const PROBE_PORT: NonZeroU16 = NonZeroU16::new(7443).unwrap();

/// Node and cluster health evaluation: the `[evaluate]` table.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// How long a node without heartbeats stays `unknown` before it is `down`, after the aggregator starts or stalls.
    pub start_grace_ms: u32,
    /// Minimum number of nodes lost together that count as a mass loss.
    pub mass_loss_nodes_min: u32,
    /// How long unreachable nodes in a mass loss stay `unknown` before they are `down`, and how long the incident lasts
    /// after the last node reconnects.
    pub mass_loss_silent_ms: u32,
    /// Votes needed for quorum, by cluster name. Unlisted clusters need a majority.
    pub quorum_need: BTreeMap<String, NonZeroU32>,
    /// Quorums that are read from their services or follow a check, by name. docs/reference/quorum.md lists the keys.
    pub quorum: BTreeMap<String, QuorumCheck>,
    /// The TCP port at which hosts are probed. Nothing has to listen there, but no firewall may drop the connection.
    pub probe_port: NonZeroU16,
    /// The node label that holds the address for probes and quorum checks. Without it, the source address of the
    /// node's session is used.
    pub address_label: String,
    /// Components that make their node `degraded` and raise an alert when they are not `healthy`. Applies to the
    /// nodes where they have reported, or whose agent lists them in `receiver.expected_components`.
    pub required_components: Vec<String>,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            start_grace_ms: 15_000,
            mass_loss_nodes_min: 5,
            mass_loss_silent_ms: 30_000,
            quorum_need: BTreeMap::new(),
            quorum: BTreeMap::new(),
            probe_port: PROBE_PORT,
            address_label: "address".to_owned(),
            required_components: Vec::new(),
        }
    }
}

impl Config {
    /// The invalid settings, each as its key and a message.
    pub fn problems(&self) -> impl Iterator<Item = (String, String)> + '_ {
        self.quorum.iter().filter_map(|(cluster, check)| {
            let key = format!("evaluate.quorum.{cluster}");
            check.validate().err().map(|problem| (key.clone(), format!("`{key}`: {problem}")))
        })
    }

    /// The start grace as a duration.
    pub(super) fn start_grace(&self) -> Duration {
        Duration::from_millis(self.start_grace_ms.into())
    }

    /// How long unreachable nodes in a mass loss stay `unknown`.
    pub(super) fn mass_loss_silent(&self) -> Duration {
        Duration::from_millis(self.mass_loss_silent_ms.into())
    }

    /// The votes that a cluster needs, unless that is a majority.
    pub(super) fn need_of(&self, cluster: &str) -> Option<u32> {
        let configured = self.quorum_need.get(cluster).map(|need| need.get());
        configured.or_else(|| self.check_of(cluster).and_then(QuorumCheck::need))
    }

    /// The check whose passes a cluster's votes can follow.
    pub(super) fn check_of(&self, cluster: &str) -> Option<&QuorumCheck> {
        self.quorum.get(cluster).filter(|check| check.can_count_passes())
    }

    /// The port at which the hosts of a cluster are probed.
    pub(super) fn probe_port_of(&self, cluster: &str) -> u16 {
        self.quorum.get(cluster).and_then(QuorumCheck::probe_port).unwrap_or(self.probe_port).get()
    }

    /// Whether a component's own report counts for its node.
    pub(super) fn requires(&self, component: &str) -> bool {
        self.required_components.iter().any(|name| name == component)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_table_gives_defaults() {
        assert_eq!(serde_json::from_str::<Config>("{}").unwrap(), Config::default());
    }

    #[test]
    fn error_names_unknown_field() {
        let error = serde_json::from_str::<Config>(r#"{"start_grace_s": 15}"#).unwrap_err();
        assert!(error.to_string().contains("start_grace_s"), "{error}");
    }
}
