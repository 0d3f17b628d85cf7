//! The record in which an agent lists the services that listen on its host.

use crate::adapter::{Adapter, clustered};
use quorate_common::records::Record;
use serde::{Deserialize, Serialize};

/// A program with listening TCP ports or a unit of its own, and what the agent's own configuration monitors of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ListeningService {
    /// The program, such as `postgresql`; empty if the agent cannot tell.
    pub program: String,
    /// Its addresses, such as `127.0.0.1:5432`.
    pub addresses: Vec<String>,
    /// Whether a check covers it.
    pub check: bool,
    /// Whether a scrape job covers it.
    pub metrics: bool,
    /// Whether its logs are collected; `None` if the agent does not know where they are.
    pub logs: Option<bool>,
    /// Whether `quorate-agent discover --write` can add what is missing.
    pub built_in: bool,
    /// The name of its instance, or else of its program, unit or container. An older agent reports none of the
    /// fields from here on.
    pub name: String,
    /// Its systemd unit, if any.
    pub unit: String,
    /// Its container, if any.
    pub container: String,
    /// The ports without a check that needs an answer, except ephemeral ones and those of login sessions.
    pub unchecked_ports: Vec<u16>,
    /// The paths and globs that are collected under its name.
    pub log_files: Vec<String>,
    /// Whether its journal is collected under its name.
    pub journal: bool,
    /// The kind of its cluster, if its addresses do not show that it is a member.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub member_of: String,
}

impl ListeningService {
    /// The most services of one host.
    pub const MAX: usize = 200;

    /// The kind of clustered service of which it is a member.
    pub fn clustered_kind(&self) -> Option<&'static str> {
        // A port is certain, while an agent without root may confuse the processes of one user.
        clustered::kind(&self.program, &self.addresses).or_else(|| self.reported_kind())
    }

    /// The same, if other hosts can reach it.
    pub fn reachable_clustered_kind(&self) -> Option<&'static str> {
        if let Some(kind) = clustered::reachable_kind(&self.program, &self.addresses) {
            return Some(kind);
        }
        let is_reachable = self.addresses.iter().any(|address| clustered::is_reachable(address));
        if is_reachable { self.reported_kind() } else { None }
    }

    /// The command that adds a quorum check of this kind for it.
    pub fn add_command(&self, kind: &str, node: &str) -> String {
        clustered::add_command_at(kind, node, &self.addresses)
    }

    fn reported_kind(&self) -> Option<&'static str> {
        Adapter::named(&self.member_of).map(|adapter| adapter.kind)
    }
}

impl Record for ListeningService {
    const KIND: &'static str = "listening_service";
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(address: &str) -> ListeningService {
        ListeningService {
            program: "redis".into(),
            addresses: vec![address.into()],
            member_of: "redis-cluster".into(),
            ..ListeningService::default()
        }
    }

    #[test]
    fn a_port_counts_before_the_report_of_an_agent() {
        let sentinel = member("0.0.0.0:26379");
        assert_eq!(sentinel.clustered_kind(), Some("sentinel"));
        assert_eq!(sentinel.reachable_clustered_kind(), Some("sentinel"));
    }

    #[test]
    fn the_command_names_a_port_that_is_not_the_default() {
        let command = |address: &str| member(address).add_command("redis-cluster", "a");
        assert_eq!(command("0.0.0.0:6379"), "quorate quorum add redis-cluster localhost --node a");
        assert_eq!(command("0.0.0.0:7000"), "quorate quorum add redis-cluster localhost:7000 --node a");
    }
}
