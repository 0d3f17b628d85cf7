//! Allocation, device errors and commits of Btrfs file systems, from `/sys/fs/btrfs`.

use super::files::{column, entries, number, numbered, rows, skip_on_error};
use super::output::Output;
use crate::sample::{HostPaths, SampleError};
use quorate_common::catalog::{self, MetricDef};
use std::path::Path;

const COMMITS: [(&str, &MetricDef); 4] = [
    ("commits", &catalog::BTRFS_COMMITS),
    ("total_commit_ms", &catalog::BTRFS_COMMIT_SECONDS),
    ("last_commit_ms", &catalog::BTRFS_LAST_COMMIT_SECONDS),
    ("max_commit_ms", &catalog::BTRFS_MAX_COMMIT_SECONDS),
];

pub(super) fn collect(root: &HostPaths, out: &mut Output<'_>) -> Result<(), SampleError> {
    // Only file systems have a hyphen in their name; `features` does not.
    for (uuid, directory) in
        entries(&root.join("sys/fs/btrfs"), "").iter().filter(|(name, _)| name.contains('-'))
    {
        let uuid = ("uuid", uuid.as_str());
        out.info(&catalog::BTRFS_INFO, &[uuid], directory, &[("label", "label")]);

        out.files(
            directory,
            &[("allocation/global_rsv_size", &catalog::BTRFS_GLOBAL_RSV_SIZE_BYTES)],
            &[uuid],
        );

        skip_on_error(rows(&directory.join("commit_stats"), |name, values| {
            if let Some((_, def)) = COMMITS.iter().find(|(field, _)| *field == name) {
                out.set_cell(def, &[uuid], column(values, 0));
            }
        }));

        let devices = devices(uuid, directory, out);
        for kind in ["data", "metadata", "system"] {
            block_groups(
                [uuid, ("block_group_type", kind)],
                &directory.join("allocation").join(kind),
                devices,
                out,
            );
        }
    }
    Ok(())
}

/// Returns the number of devices.
fn devices(uuid: (&str, &str), directory: &Path, out: &mut Output<'_>) -> usize {
    let devices = entries(&directory.join("devices"), "");
    for (device, path) in &devices {
        out.set_cell(&catalog::BTRFS_DEVICE_SIZE_BYTES, &[uuid, ("device", device)], number(path, "size"));
    }

    let ids = numbered(&directory.join("devinfo"), "");
    for (id, path) in &ids {
        // sysfs does not map IDs to names, so the name is only known if there is one device.
        let device = match (devices.as_slice(), ids.len()) {
            ([(name, _)], 1) => name.clone(),
            _ => format!("devid:{id}"),
        };
        skip_on_error(rows(&path.join("error_stats"), |name, values| {
            if let Some(kind) = name.strip_suffix("_errs") {
                out.set_cell(
                    &catalog::BTRFS_DEVICE_ERRORS,
                    &[uuid, ("device", &device), ("type", kind)],
                    column(values, 0),
                );
            }
        }));
    }
    devices.len()
}

fn block_groups([uuid, kind]: [(&str, &str); 2], directory: &Path, devices: usize, out: &mut Output<'_>) {
    out.set_cell(&catalog::BTRFS_RESERVED_BYTES, &[uuid, kind], number(directory, "bytes_reserved"));
    for (mode, path) in entries(directory, "") {
        let Some(size) = number(&path, "total_bytes") else { continue };
        let labels = [uuid, kind, ("mode", &mode)];
        out.set_cell(&catalog::BTRFS_SIZE_BYTES, &labels, size);
        out.set_cell(&catalog::BTRFS_USED_BYTES, &labels, number(&path, "used_bytes"));
        out.set(&catalog::BTRFS_ALLOCATION_RATIO, &labels, ratio(&mode, devices));
    }
}

fn ratio(profile: &str, devices: usize) -> Option<f64> {
    let with_parity = |parity| (devices > parity).then(|| devices as f64 / (devices - parity) as f64);
    match profile {
        "single" | "raid0" => Some(1.0),
        "dup" | "raid1" | "raid10" => Some(2.0),
        "raid1c3" => Some(3.0),
        "raid1c4" => Some(4.0),
        "raid5" => with_parity(1),
        "raid6" => with_parity(2),
        _ => None,
    }
}
