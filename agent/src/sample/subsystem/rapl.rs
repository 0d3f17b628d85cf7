//! Energy used by processors and memory, from `/sys/class/powercap`. Current kernels let only root read it.

use super::files::{entries, number, text};
use super::output::Output;
use crate::sample::{HostPaths, SampleError};
use quorate_common::catalog::{self, MetricDef};

const ZONES: [(&str, &MetricDef); 5] = [
    ("package", &catalog::RAPL_PACKAGE_JOULES),
    ("core", &catalog::RAPL_CORE_JOULES),
    ("uncore", &catalog::RAPL_UNCORE_JOULES),
    ("dram", &catalog::RAPL_DRAM_JOULES),
    ("psys", &catalog::RAPL_PSYS_JOULES),
];

pub(super) fn collect(root: &HostPaths, out: &mut Output<'_>) -> Result<(), SampleError> {
    let mut seen = [0; ZONES.len()];
    for (_, directory) in entries(&root.join("sys/class/powercap"), "") {
        let name = text(&directory, "name");
        // `package-1` has an index; the other zones are numbered in order.
        let (kind, index) = name.split_once('-').unwrap_or((&name, ""));
        let Some(((_, def), seen)) = ZONES.iter().zip(&mut seen).find(|((zone, _), _)| *zone == kind) else {
            continue;
        };
        let index = index.split('-').next().and_then(|index| index.parse::<u32>().ok()).unwrap_or(*seen);
        *seen += 1;
        let index = index.to_string();
        let path = directory.to_string_lossy();
        out.set_cell(def, &[("index", &index), ("path", &path)], number(&directory, "energy_uj"));
    }
    Ok(())
}
