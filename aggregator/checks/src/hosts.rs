//! Finds the node that an endpoint is on.

use crate::reading::Sources;
use quorate_common::model::cluster::NodeVerdict;
use quorate_probe::CheckReport;
use std::cell::OnceCell;
use std::collections::HashMap;

/// The nodes by name, hostname and address. It is built on first use, since only failures and required services need it.
pub(crate) struct Hosts<'a> {
    sources: Sources<'a>,
    /// `None` for a name or address that several nodes share, as behind NAT.
    index: OnceCell<HashMap<String, Option<&'a NodeVerdict>>>,
}

impl<'a> Hosts<'a> {
    pub(crate) fn new(sources: Sources<'a>) -> Hosts<'a> {
        Hosts { sources, index: OnceCell::new() }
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

    fn build(&self) -> HashMap<String, Option<&'a NodeVerdict>> {
        let mut index: HashMap<String, Option<&'a NodeVerdict>> = HashMap::new();
        for node in &self.sources.snapshot.nodes {
            let names = [Some(node.member.name.as_str()), node.facts.as_ref().map(|facts| &*facts.hostname)];
            let names = names.into_iter().flatten().map(str::to_ascii_lowercase);
            let address = self.sources.fleet.address(node.member.id).map(|address| address.to_string());
            for key in names.chain(address).filter(|key| !key.is_empty() && key != "localhost") {
                let entry = index.entry(key).or_insert(Some(node));
                *entry = entry.filter(|known| known.member.id == node.member.id);
            }
        }
        index
    }
}
