//! What the scrapers of the aggregator and of all agents report.

use quorate_common::model::cluster::{NodeVerdict, Snapshot};
use quorate_common::records::{FleetRecords, Record, Records};

#[derive(Clone, Default)]
pub(super) struct ScrapeReports {
    pub own: Records,
    pub fleet: FleetRecords,
}

impl ScrapeReports {
    /// The records of each scraper, with its node; `None` for the aggregator's own.
    pub(crate) fn scrapers<'a>(
        &'a self,
        snapshot: &'a Snapshot,
    ) -> impl Iterator<Item = (Option<&'a NodeVerdict>, Records)> {
        let agents = snapshot
            .nodes
            .iter()
            .filter_map(|node| Some((Some(node), self.fleet.get(node.member.id)?.reported)));
        [(None, self.own.clone())].into_iter().chain(agents)
    }

    /// Visits each record with its node. Only one node's are decoded at a time.
    pub(crate) fn each<T: Record>(
        &self,
        snapshot: &Snapshot,
        mut visit: impl FnMut(Option<&NodeVerdict>, &T),
    ) {
        for (node, records) in self.scrapers(snapshot) {
            let mut view = records.view::<T>();
            view.refresh();
            for (_, record) in view.iter() {
                visit(node, record);
            }
        }
    }
}
