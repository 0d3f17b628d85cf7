//! Collectors of optional subsystems, such as RAID, ZFS and NFS, with node_exporter's collector names.
//!
//! Each is a function that sets the series that it finds; series that a run omits end. A subsystem that the host lacks
//! costs a failed `open` or two per run. A value that cannot be read or parsed is omitted without affecting the others.

mod arp;
mod bonding;
mod btrfs;
mod edac;
mod fibrechannel;
mod files;
mod infiniband;
mod ipvs;
mod mdadm;
mod nfs;
mod nfsd;
mod nvme;
mod output;
mod powersupplyclass;
mod rapl;
mod schedstat;
mod selinux;
mod tapestats;
#[cfg(test)]
mod tests;
mod thermal_zone;
mod timex;
mod udp_queues;
mod watchdog;
mod xfs;
mod zfs;

use super::error::SampleError;
use super::{HostPaths, Sampler, Sink};
use output::{Output, Slots};
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::Now;

type Collect = fn(&HostPaths, &mut Output<'_>) -> Result<(), SampleError>;

/// Where a collector runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Run {
    Inline,
    /// Its reads wait for a device, firmware or a kernel lock.
    OnThread,
}

/// Name, interval in seconds, thread and function. Counters are read at least every 15 s, so that `rate()` over a
/// minute has four samples.
const COLLECTORS: [(&str, u32, Run, Collect); 22] = [
    ("mdadm", 10, Run::OnThread, mdadm::collect),
    ("zfs", 10, Run::OnThread, zfs::collect),
    ("btrfs", 15, Run::Inline, btrfs::collect),
    ("xfs", 15, Run::Inline, xfs::collect),
    ("nfs", 15, Run::Inline, nfs::collect),
    ("nfsd", 15, Run::Inline, nfsd::collect),
    ("nvme", 60, Run::Inline, nvme::collect),
    ("tapestats", 15, Run::Inline, tapestats::collect),
    ("fibrechannel", 15, Run::OnThread, fibrechannel::collect),
    ("infiniband", 15, Run::OnThread, infiniband::collect),
    ("bonding", 10, Run::OnThread, bonding::collect),
    ("arp", 30, Run::Inline, arp::collect),
    ("udp_queues", 15, Run::OnThread, udp_queues::collect),
    ("ipvs", 15, Run::Inline, ipvs::collect),
    ("schedstat", 15, Run::Inline, schedstat::collect),
    ("timex", 15, Run::Inline, timex::collect),
    ("edac", 15, Run::Inline, edac::collect),
    ("thermal_zone", 30, Run::OnThread, thermal_zone::collect),
    ("powersupplyclass", 30, Run::OnThread, powersupplyclass::collect),
    ("rapl", 15, Run::Inline, rapl::collect),
    ("watchdog", 60, Run::OnThread, watchdog::collect),
    ("selinux", 60, Run::Inline, selinux::collect),
];

/// All of them, running no more often than every `tick_ms`.
pub(super) fn all(root: &HostPaths, tick_ms: u32) -> impl Iterator<Item = Box<dyn Sampler>> {
    COLLECTORS.into_iter().map(move |(name, seconds, run, collect)| -> Box<dyn Sampler> {
        let interval_ms = tick_ms.max(seconds * 1000);
        Box::new(Subsystem { name, interval_ms, run, collect, root: root.clone(), slots: Slots::default() })
    })
}

struct Subsystem {
    name: &'static str,
    interval_ms: u32,
    run: Run,
    collect: Collect,
    root: HostPaths,
    slots: Slots,
}

impl Sampler for Subsystem {
    fn name(&self) -> &'static str {
        self.name
    }

    fn interval_ms(&self) -> u32 {
        self.interval_ms
    }

    fn class(&self) -> SeriesClass {
        SeriesClass::System
    }

    fn may_block(&self) -> bool {
        self.run == Run::OnThread
    }

    fn sample(&mut self, _now: Now, sink: &mut Sink) -> Result<(), SampleError> {
        let mut out = Output::new(&mut self.slots, sink);
        (self.collect)(&self.root, &mut out)?;
        out.finish();
        Ok(())
    }
}
