//! Finds the node that an endpoint is on.

use crate::inventory::Inventory;
use crate::reading::Sources;
use quorate_common::model::cluster::NodeVerdict;
use quorate_probe::CheckReport;
use std::cell::OnceCell;
use std::collections::HashMap;

/// The nodes by name, hostname and address. It is built on first use, since only failures and required services need it.
pub(crate) struct Hosts<'a> {
    sources: Sources<'a>,
    inventory: Option<&'a Inventory>,
    /// `None` for a name or address that several nodes share, as behind NAT.
    index: OnceCell<HashMap<String, Option<&'a NodeVerdict>>>,
}

impl<'a> Hosts<'a> {
    pub(crate) fn new(sources: Sources<'a>) -> Hosts<'a> {
        Hosts { sources, inventory: None, index: OnceCell::new() }
    }

    /// Also knows the nodes whose agents have not connected since the aggregator started.
    pub(crate) fn with_inventory(sources: Sources<'a>, inventory: &'a Inventory) -> Hosts<'a> {
        Hosts { inventory: Some(inventory), ..Hosts::new(sources) }
    }

    /// The node that the check's `node` label names.
    pub(crate) fn labelled(&self, settings: &CheckReport) -> Option<&'a NodeVerdict> {
        self.sources.snapshot.node(settings.labels.get("node")?)
    }

    /// The node whose name or hostname is the report's host, or whose agent connects from the report's address.
    pub(crate) fn of(&self, report: &CheckReport) -> Option<&'a NodeVerdict> {
        let index = self.index.get_or_init(|| self.build());
        let address = report.address.map(|address| address.ip().to_canonical().to_string());
        [Some(report.host.to_ascii_lowercase()), address].into_iter().find_map(|key| *index.get(&key?)?)
    }

    /// A current name or address wins over a remembered one, which may have passed to another node.
    fn build(&self) -> HashMap<String, Option<&'a NodeVerdict>> {
        let mut index = self.index_by(|node| {
            let entry = self.inventory.and_then(|inventory| inventory.nodes.get(&node.member.id));
            [entry.and_then(|it| it.hostname.clone()), entry.and_then(|it| Some(it.address?.to_string()))]
        });
        index.extend(self.index_by(|node| {
            let hostname = node.facts.as_ref().map(|facts| facts.hostname.clone());
            let address = self.sources.fleet.address(node.member.id).map(|address| address.to_string());
            [Some(node.member.name.to_string()), hostname, address]
        }));
        index
    }

    fn index_by<const N: usize>(
        &self,
        keys: impl Fn(&NodeVerdict) -> [Option<String>; N],
    ) -> HashMap<String, Option<&'a NodeVerdict>> {
        let mut index: HashMap<String, Option<&'a NodeVerdict>> = HashMap::new();
        for node in &self.sources.snapshot.nodes {
            let keys = keys(node).into_iter().flatten().map(|key| key.to_ascii_lowercase());
            for key in keys.filter(|key| !key.is_empty() && key != "localhost") {
                let entry = index.entry(key).or_insert(Some(node));
                *entry = entry.filter(|known| known.member.id == node.member.id);
            }
        }
        index
    }
}
