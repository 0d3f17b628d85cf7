//! Filesystem usage: calls `statvfs` on each mount in `/proc/1/mounts`.
//!
//! `statvfs` can hang on a failing disk, so this collector may block. Network mounts hang far more often, so each has
//! its own worker and a hung one loses only its own metrics. It is then reported as a device error, as in
//! node_exporter.

mod mount;
mod worker;

pub use self::mount::is_remote;
use self::mount::{Mount, parse, parse_below};
use self::worker::{Answer, Failure, Statvfs, Workers};
use super::error::SampleError;
use super::keyed::Keyed;
use super::reader::{File, attribute};
use super::text::{Lines, cell};
use super::{Sampler, Sink, Slot};
use crate::sample::HostPaths;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::Now;
use rustix::io::Errno;
use std::collections::HashSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const DEFS: [&MetricDef; worker::CELLS] = [
    &catalog::FILESYSTEM_SIZE,
    &catalog::FILESYSTEM_FREE,
    &catalog::FILESYSTEM_AVAIL,
    &catalog::FILESYSTEM_FILES,
    &catalog::FILESYSTEM_FILES_FREE,
    &catalog::FILESYSTEM_READONLY,
];
/// The last cell, which comes from the mount table.
const READ_ONLY: usize = worker::CELLS - 1;

/// Collects every mount that holds data.
pub(super) struct Filesystem {
    root: HostPaths,
    /// Mounts of the host; a sandboxed agent may see only its own.
    files: [File; 2],
    interval_ms: u32,
    patience: Duration,
    kernel: Arc<dyn Statvfs>,
    workers: Workers,
    mounts: Keyed<Series>,
}

/// The series of one mount. A failing mount has no usage values.
struct Series {
    labels: Labels,
    error: Slot,
    numbers: Option<[Slot; DEFS.len()]>,
    /// These two exist only while they are 1.
    forced_read_only: Option<Slot>,
    inaccessible: Option<Slot>,
    /// Whether the agent has seen it mounted read-write.
    was_writable: bool,
}

/// Calls the real `statvfs`.
struct Kernel;

impl Filesystem {
    /// Reads below `root`, every `interval_ms`. All network mounts share the timeout `patience`.
    pub fn new(root: &HostPaths, interval_ms: u32, patience: Duration) -> Filesystem {
        Filesystem::with(Arc::new(Kernel), root, (interval_ms, patience))
    }

    fn with(
        kernel: Arc<dyn Statvfs>,
        root: &HostPaths,
        (interval_ms, patience): (u32, Duration),
    ) -> Filesystem {
        let files = ["proc/1/mounts", "proc/self/mounts"].map(|path| File::new(root, path));
        let workers = Workers::new(Arc::clone(&kernel));
        let (root, mounts) = (root.clone(), Keyed::default());
        Filesystem { root, files, interval_ms, patience, kernel, workers, mounts }
    }

    /// The host's mounts, and the mount points among them that are not mounted below `rootfs`. `statvfs` on such a
    /// mount point would report the filesystem that contains it.
    fn list(&mut self) -> Result<(Vec<Mount>, HashSet<Vec<u8>>), SampleError> {
        let [host, own] = &mut self.files;
        if self.root.has_rootfs()
            && let Ok((path, table)) = own.read()
            && let Ok(visible) = parse_below(Lines::new(path, table), Some(self.root.rootfs.as_path()))
            && !visible.is_empty()
        {
            // PID 1 may be hidden, or be the container's own.
            let Some((path, bytes)) = host.read().ok().filter(|(_, bytes)| *bytes != table) else {
                return Ok((visible, HashSet::new()));
            };
            let mounts = parse(Lines::new(path, bytes))?;
            let mut missing: HashSet<Vec<u8>> = mounts.iter().map(|mount| mount.point.clone()).collect();
            for mount in &visible {
                missing.remove(&mount.point);
            }
            return Ok((mounts, missing));
        }
        let (path, bytes) = host.read().or_else(|_| own.read())?;
        Ok((parse(Lines::new(path, bytes))?, HashSet::new()))
    }

    /// Queries each mount: local ones inline while the network workers run.
    fn ask(&mut self, mounts: &[Mount]) -> Vec<Answer> {
        let place = |mount: &Mount| {
            let below = mount.point.strip_prefix(b"/").unwrap_or(&mount.point);
            self.root.rootfs.join(OsStr::from_bytes(below))
        };
        let remote = |mount: &&Mount| mount.is_remote();
        mounts.iter().filter(remote).for_each(|mount| self.workers.call(mount.key(), &place(mount)));
        let local = |mount: &Mount| {
            if mount.is_remote() { Err(Failure::Failed) } else { self.kernel.ask(&place(mount)) }
        };
        let mut answers: Vec<Answer> = mounts.iter().map(local).collect();
        let mut patience = self.patience;
        for (mount, answer) in mounts.iter().zip(&mut answers).filter(|(mount, _)| mount.is_remote()) {
            *answer = self.workers.wait(&mount.key(), &mut patience).unwrap_or(Err(Failure::Failed));
        }
        self.workers.finish();
        answers
    }
}

impl Sampler for Filesystem {
    fn name(&self) -> &'static str {
        "filesystem"
    }

    fn interval_ms(&self) -> u32 {
        self.interval_ms
    }

    fn class(&self) -> SeriesClass {
        SeriesClass::System
    }

    fn may_block(&self) -> bool {
        true
    }

    fn sample(&mut self, _now: Now, out: &mut Sink) -> Result<(), SampleError> {
        let (mounts, missing) = self.list()?;
        let answers = self.ask(&mounts);
        for (mount, answer) in mounts.iter().zip(answers) {
            let answer = if missing.contains(&mount.point) { Err(Failure::Inaccessible) } else { answer };
            let answer = answer.map(|mut cells| {
                cells[READ_ONLY] = i64::from(mount.is_read_only);
                cells
            });
            let series = self.mounts.entry(&mount.key(), || Series::begin(mount, out))?;
            series.was_writable |= !mount.is_read_only;
            let is_forced = is_forced_read_only(&self.root, (mount, &mounts), series.was_writable);
            series.say(answer, is_forced, out);
        }
        self.mounts.finish(|mut series| {
            series.end_numbers(out);
            let flags = [Some(series.error), series.forced_read_only, series.inaccessible];
            flags.into_iter().flatten().for_each(|slot| out.retire(slot));
        });
        Ok(())
    }
}

/// Whether the kernel may have made a mount read-only after errors. It does that only on block devices, and to every
/// mount of the device. An administrator who remounts a whole device looks the same.
fn is_forced_read_only(root: &HostPaths, (mount, all): (&Mount, &[Mount]), was_writable: bool) -> bool {
    let Some(device) = mount.device.strip_prefix(b"/dev/").filter(|_| mount.is_read_only) else {
        return mount.is_emergency_read_only;
    };
    let is_writable_elsewhere =
        || all.iter().any(|other| other.device == mount.device && !other.is_read_only);
    mount.is_emergency_read_only
        || !is_writable_elsewhere() && (was_writable || has_ext4_errors(root, device))
}

/// Whether ext4 has recorded errors on a device. This finds a remount from before the agent started.
fn has_ext4_errors(root: &HostPaths, device: &[u8]) -> bool {
    let path = root.join("dev").join(OsStr::from_bytes(device));
    // sysfs knows `/dev/mapper/root` as `dm-0`.
    let path = std::fs::read_link(&path).unwrap_or(path);
    let count = path
        .file_name()
        .and_then(|name| attribute(&root.join("sys/fs/ext4").join(name).join("errors_count")));
    count.is_some_and(|count| count != "0")
}

impl Series {
    fn begin(mount: &Mount, out: &mut Sink) -> Result<Series, SampleError> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let labels = Labels::new([
            ("device", text(&mount.device)),
            ("mountpoint", text(&mount.point)),
            ("fstype", text(&mount.kind)),
        ])?;
        let error = out.slot(&catalog::FILESYSTEM_DEVICE_ERROR, labels.clone());
        Ok(Series {
            labels,
            error,
            numbers: None,
            forced_read_only: None,
            inaccessible: None,
            was_writable: false,
        })
    }

    fn say(&mut self, answer: Answer, is_forced_read_only: bool, out: &mut Sink) {
        out.set(self.error, i64::from(answer.is_err()));
        let is_inaccessible = answer == Err(Failure::Inaccessible);
        if is_inaccessible && self.inaccessible.is_none() {
            let mountpoint = self.labels.get("mountpoint");
            tracing::warn!(mountpoint, "mount is not measured: allow the agent to reach its mount point");
        }
        for (slot, def, is_set) in [
            (&mut self.forced_read_only, &catalog::FILESYSTEM_FORCED_READONLY, is_forced_read_only),
            (&mut self.inaccessible, &catalog::FILESYSTEM_INACCESSIBLE, is_inaccessible),
        ] {
            if is_set {
                let slot = *slot.get_or_insert_with(|| out.slot(def, self.labels.clone()));
                out.set(slot, 1);
            } else if let Some(slot) = slot.take() {
                out.retire(slot);
            }
        }
        let Ok(cells) = answer else { return self.end_numbers(out) };
        let begin = || DEFS.map(|def| out.slot(def, self.labels.clone()));
        let slots = *self.numbers.get_or_insert_with(begin);
        slots.iter().zip(cells).for_each(|(slot, cell)| out.set(*slot, cell));
    }

    fn end_numbers(&mut self, out: &mut Sink) {
        self.numbers.take().into_iter().flatten().for_each(|slot| out.retire(slot));
    }
}

impl Statvfs for Kernel {
    /// Ignores the read-only flag, which reflects the agent's sandbox instead of the host.
    fn ask(&self, place: &Path) -> Answer {
        let state = rustix::fs::statvfs(place).map_err(|errno| match errno {
            Errno::ACCESS | Errno::PERM | Errno::NOENT => Failure::Inaccessible,
            _ => Failure::Failed,
        })?;
        let bytes = |blocks: u64| cell(blocks.saturating_mul(state.f_frsize));
        Ok([
            bytes(state.f_blocks),
            bytes(state.f_bfree),
            bytes(state.f_bavail),
            cell(state.f_files),
            cell(state.f_ffree),
            0,
        ])
    }
}

#[cfg(test)]
mod tests;
