//! Reads the response bodies of failed HTTP checks.

use crate::reading::Reports;
use quorate_common::records::{FleetRecords, FleetView, RecordView, Records};
use quorate_probe::ResponseBody;

pub(super) struct BodyRecords {
    own: RecordView<ResponseBody>,
    fleet: FleetView<ResponseBody>,
}

impl BodyRecords {
    pub(super) fn new(own: &Records, fleet: &FleetRecords) -> BodyRecords {
        BodyRecords { own: own.view(), fleet: fleet.view() }
    }

    /// Call it after reading the reports. A runner writes a body before its report, so none is then missing.
    pub(super) fn read(&mut self, reports: &mut Reports) {
        let is_own_changed = self.own.refresh();
        let is_fleet_changed = self.fleet.refresh();
        if is_own_changed || is_fleet_changed {
            let own = self.own.iter().map(|(id, body)| (None, id, body));
            reports.set_bodies(own.chain(self.fleet.iter().map(|(node, id, body)| (Some(node), id, body))));
        }
    }
}
