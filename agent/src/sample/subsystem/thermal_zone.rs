//! Thermal zones and cooling devices, from `/sys/class/thermal`.

use super::files::{number, numbered, text};
use super::output::Output;
use crate::sample::{HostPaths, SampleError};
use quorate_common::catalog::{self, MetricDef};

const COOLING: [(&str, &MetricDef); 2] =
    [("cur_state", &catalog::COOLING_DEVICE_CUR_STATE), ("max_state", &catalog::COOLING_DEVICE_MAX_STATE)];

pub(super) fn collect(root: &HostPaths, out: &mut Output<'_>) -> Result<(), SampleError> {
    let class = root.join("sys/class/thermal");
    for (zone, directory) in numbered(&class, "thermal_zone") {
        let kind = text(&directory, "type");
        out.set_cell(
            &catalog::THERMAL_ZONE_TEMP,
            &[("zone", &zone), ("type", &kind)],
            number(&directory, "temp"),
        );
    }

    for (name, directory) in numbered(&class, "cooling_device") {
        out.files(&directory, &COOLING, &[("name", &name), ("type", &text(&directory, "type"))]);
    }
    Ok(())
}
