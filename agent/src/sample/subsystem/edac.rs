//! Memory errors, from `/sys/devices/system/edac/mc`.

use super::files::{number, numbered};
use super::output::Output;
use crate::sample::{HostPaths, SampleError};
use quorate_common::catalog::{self, MetricDef};

/// The prefix of the files for a kind of error, and its metrics per controller and per row.
const KINDS: [(&str, &MetricDef, &MetricDef); 2] = [
    ("ce", &catalog::EDAC_CORRECTABLE_ERRORS, &catalog::EDAC_CSROW_CORRECTABLE_ERRORS),
    ("ue", &catalog::EDAC_UNCORRECTABLE_ERRORS, &catalog::EDAC_CSROW_UNCORRECTABLE_ERRORS),
];

pub(super) fn collect(root: &HostPaths, out: &mut Output<'_>) -> Result<(), SampleError> {
    for (controller, directory) in numbered(&root.join("sys/devices/system/edac/mc"), "mc") {
        let controller = ("controller", controller.as_str());
        let rows = numbered(&directory, "csrow");
        for (kind, total, per_row) in KINDS {
            let count = format!("{kind}_count");
            let unattributed = format!("{kind}_noinfo_count");
            out.set_cell(total, &[controller], number(&directory, &count));
            out.set_cell(per_row, &[controller, ("csrow", "unknown")], number(&directory, &unattributed));
            for (row, path) in &rows {
                out.set_cell(per_row, &[controller, ("csrow", row)], number(path, &count));
            }
        }
    }
    Ok(())
}
