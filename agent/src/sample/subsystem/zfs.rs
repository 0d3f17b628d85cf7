//! The ARC, pool states and dataset I/O of OpenZFS, from `/proc/spl/kstat/zfs`.

use super::files::{column, entries, integer, lines, rows, skip_on_error, text};
use super::output::Output;
use crate::sample::{HostPaths, SampleError};
use quorate_common::catalog::{self, MetricDef};
use std::path::Path;

/// Datasets that get series. Docker's ZFS driver creates one per layer, and they must not fill the node's quota.
const DATASETS_MAX: usize = 500;
const STATES: [&str; 7] = ["online", "degraded", "faulted", "offline", "removed", "unavail", "suspended"];
/// Files of `name type value` lines, and their part of the metric name. The catalog selects the lines.
const KSTATS: [(&str, &str); 3] = [("arcstats", "arc"), ("zfetchstats", "zfetch"), ("zil", "zil")];
const DATASET: [(&str, &MetricDef); 6] = [
    ("reads", &catalog::ZFS_ZPOOL_DATASET_READS),
    ("nread", &catalog::ZFS_ZPOOL_DATASET_NREAD),
    ("writes", &catalog::ZFS_ZPOOL_DATASET_WRITES),
    ("nwritten", &catalog::ZFS_ZPOOL_DATASET_NWRITTEN),
    ("nunlinks", &catalog::ZFS_ZPOOL_DATASET_NUNLINKS),
    ("nunlinked", &catalog::ZFS_ZPOOL_DATASET_NUNLINKED),
];

pub(super) fn collect(root: &HostPaths, out: &mut Output<'_>) -> Result<(), SampleError> {
    let directory = root.join("proc/spl/kstat/zfs");
    let entries_found = entries(&directory, "");
    if entries_found.is_empty() {
        return Ok(());
    }

    for (file, subject) in KSTATS {
        skip_on_error(rows(&directory.join(file), |name, values| {
            if let Some(def) = catalog::find(&format!("node_zfs_{subject}_{name}")) {
                out.set_cell(def, &[], column(values, 1));
            }
        }));
    }

    let mut datasets = Vec::new();
    for (pool, directory) in &entries_found {
        let state = text(directory, "state");
        if !state.is_empty() {
            out.states(&catalog::ZFS_ZPOOL_STATE, ("zpool", pool), &STATES, &state);
        }
        datasets
            .extend(entries(directory, "objset-").into_iter().map(|(id, path)| (integer(&id), pool, path)));
    }

    // Low IDs tend to be the oldest datasets, so the selection is stable and covers every pool.
    datasets.sort_unstable();
    if datasets.len() > DATASETS_MAX {
        out.refuse((datasets.len() - DATASETS_MAX) * DATASET.len());
        out.warn_once(format_args!(
            "only {DATASETS_MAX} of {} ZFS datasets have I/O metrics",
            datasets.len()
        ));
    }

    for (_, pool, path) in datasets.iter().take(DATASETS_MAX) {
        dataset(pool, path, out);
    }
    Ok(())
}

fn dataset(pool: &str, path: &Path, out: &mut Output<'_>) {
    let mut dataset = String::new();
    skip_on_error(lines(path, |line| {
        // The value is the rest of the line, because a dataset's name may contain spaces.
        let Some((name, rest)) = line.split_once(' ') else { return };
        let value = rest.trim_start().split_once(' ').map_or("", |(_, value)| value.trim_start());
        if name == "dataset_name" {
            value.clone_into(&mut dataset);
        } else if let Some((_, def)) = DATASET.iter().find(|(field, _)| *field == name)
            && !dataset.is_empty()
        {
            out.set_cell(def, &[("zpool", pool), ("dataset", &dataset)], integer(value));
        }
    }));
}
