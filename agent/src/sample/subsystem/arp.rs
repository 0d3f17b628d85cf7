//! The size of each interface's ARP table, from `/proc/net/arp`.

use super::files::lines;
use super::output::Output;
use crate::sample::{HostPaths, SampleError};
use quorate_common::catalog;
use std::collections::BTreeMap;

pub(super) fn collect(root: &HostPaths, out: &mut Output<'_>) -> Result<(), SampleError> {
    let mut counts: BTreeMap<String, i64> = BTreeMap::new();
    lines(&root.join("proc/net/arp"), |line| {
        // The device is the last column. The hardware address may be blank, and the header has no address.
        if let Some((_, device)) = line.rsplit_once(' ')
            && line.starts_with(|first: char| first.is_ascii_digit())
        {
            *counts.entry(device.to_owned()).or_default() += 1;
        }
    })?;

    for (device, count) in counts {
        out.set_cell(&catalog::ARP_ENTRIES, &[("device", &device)], count);
    }
    Ok(())
}
