//! Filesystem usage: calls `statvfs` on each mount in `/proc/1/mounts`.
//!
//! `statvfs` can hang on a failing disk, so this collector may block. Network mounts hang far more often, so workers
//! query them and a hung one loses only its own metrics. It is then reported as a device error, as in node_exporter.

mod hidden;
mod mount;
mod worker;

pub use self::mount::is_remote;
use self::mount::{Mount, Table, parse};
use self::worker::{Answer, Call, Cells, Failure, Statvfs, Workers};
use super::error::SampleError;
use super::filter::{Filter, Subject};
use super::keyed::Keyed;
use super::reader::{File, attribute};
use super::text::{Lines, cell, label_value};
use super::{Config, Sampler, Sink, Slot};
use crate::sample::HostPaths;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::Now;
use rustix::io::Errno;
use std::collections::{HashMap, HashSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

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
    points: Filter,
    types: Filter,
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
    /// These three exist only while they are 1.
    forced_read_only: Option<Slot>,
    inaccessible: Option<Slot>,
    duplicate: Option<Slot>,
    /// Whether the agent has seen it mounted read-write.
    was_writable: bool,
}

/// Calls the real `statvfs`.
struct Kernel;

impl Filesystem {
    /// Reads below `root`, every `interval_ms`. All network mounts share the timeout `patience`.
    pub(crate) fn new(root: &HostPaths, interval_ms: u32, patience: Duration) -> Filesystem {
        Filesystem::with(Arc::new(Kernel), root, interval_ms, patience)
    }

    /// Selects mounts as configured.
    pub(crate) fn filtered(mut self, config: &watch::Receiver<Config>) -> Filesystem {
        self.points.follow(config);
        self.types.follow(config);
        self
    }

    fn with(kernel: Arc<dyn Statvfs>, root: &HostPaths, interval_ms: u32, patience: Duration) -> Filesystem {
        let files = ["proc/1/mounts", "proc/self/mounts"].map(|path| File::new(root, path));
        let workers = Workers::new(Arc::clone(&kernel));
        let root = root.clone();
        let mounts = Keyed::default();
        let points = Filter::new(Subject::MountPoints);
        let types = Filter::new(Subject::FsTypes);
        Filesystem { root, files, points, types, interval_ms, patience, kernel, workers, mounts }
    }

    /// The host's mounts, and the mount points among them that are not mounted below `rootfs`. `statvfs` on such a
    /// mount point would report the filesystem that contains it.
    fn list(&mut self, out: &mut Sink) -> Result<(Table, HashSet<Vec<u8>>), SampleError> {
        let [host, own] = &mut self.files;
        let is_selected =
            |mount: &Mount| self.types.selects(&mount.kind) && self.points.selects(&mount.point);
        if self.root.has_rootfs()
            && let Ok((path, table)) = own.read()
            && let Ok(visible) =
                parse(Lines::new(path, table), Some(self.root.rootfs.as_path()), is_selected, out)
            && !visible.mounts.is_empty()
        {
            // PID 1 may be hidden, or be the container's own.
            let Some((path, bytes)) = host.read().ok().filter(|(_, bytes)| *bytes != table) else {
                return Ok((visible, HashSet::new()));
            };
            let all = parse(Lines::new(path, bytes), None, is_selected, out)?;
            let mut missing: HashSet<Vec<u8>> = all.mounts.iter().map(|mount| mount.point.clone()).collect();
            for mount in &visible.mounts {
                missing.remove(&mount.point);
            }
            return Ok((all, missing));
        }

        let (path, bytes) = host.read().or_else(|_| own.read())?;
        Ok((parse(Lines::new(path, bytes), None, is_selected, out)?, HashSet::new()))
    }

    /// The mounts that no mount on a parent directory hides.
    fn reachable(&self, Table { mut mounts, may_hide }: Table) -> Vec<Mount> {
        let read = |path: &&str| Some(hidden::points(File::new(&self.root, path).read().ok()?.1));
        if may_hide && let Some(hidden) = ["proc/1/mountinfo", "proc/self/mountinfo"].iter().find_map(read) {
            mounts.retain(|mount| !hidden.contains(&mount.point));
        }
        mounts
    }

    /// Queries each mount that is not `missing`: local ones inline while the network workers run.
    fn ask(&self, mounts: &[Mount], missing: &HashSet<Vec<u8>>) -> Vec<Answer> {
        let place = |mount: &Mount| {
            let below = mount.point.strip_prefix(b"/").unwrap_or(&mount.point);
            self.root.rootfs.join(OsStr::from_bytes(below))
        };
        let remote = mounts.iter().filter(|mount| mount.is_remote() && !missing.contains(&mount.point));
        self.workers.start(remote.map(|it| Call {
            key: it.key(),
            server: it.server().to_vec(),
            place: place(it),
        }));

        let local = |mount: &Mount| match missing.contains(&mount.point) {
            true => Some(Err(Failure::Inaccessible)),
            false => (!mount.is_remote()).then(|| self.kernel.ask(&place(mount))),
        };
        let local: Vec<Option<Answer>> = mounts.iter().map(local).collect();

        let remote = self.workers.finish(self.patience);
        let either =
            |(mount, local): (&Mount, Option<Answer>)| local.or_else(|| remote.get(&mount.key()).copied());
        mounts.iter().zip(local).map(either).map(|answer| answer.unwrap_or(Err(Failure::Failed))).collect()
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
        self.points.refresh();
        self.types.refresh();

        let (table, missing) = self.list(out)?;
        let mounts = self.reachable(table);
        let answers = self.ask(&mounts, &missing);
        let duplicates = duplicates(&mounts, &answers);
        let writable =
            mounts.iter().filter(|mount| !mount.is_read_only).map(|mount| &*mount.device).collect();
        for ((mount, answer), is_duplicate) in mounts.iter().zip(answers).zip(duplicates) {
            let answer = answer.map(|mut cells| {
                cells[READ_ONLY] = i64::from(mount.is_read_only);
                cells
            });
            out.prioritize(mount.priority());
            let series = self.mounts.entry(&mount.key(), || Series::begin(mount, out))?;
            series.was_writable |= !mount.is_read_only;
            let is_forced = is_forced_read_only(&self.root, mount, &writable, series.was_writable);
            series.write(answer, is_forced, is_duplicate, out);
        }

        self.mounts.finish(|mut series| {
            series.end_numbers(out);
            let flags = [Some(series.error), series.forced_read_only, series.inaccessible, series.duplicate];
            for slot in flags.into_iter().flatten() {
                out.retire(slot);
            }
        });
        Ok(())
    }
}

/// For each mount, whether another one stands for the same filesystem: a writable one with the shortest mount point.
///
/// Names such as `tmpfs` are shared by unrelated filesystems, and a directory with a project quota has its own size.
fn duplicates(mounts: &[Mount], answers: &[Answer]) -> Vec<bool> {
    let identity = |at: usize| {
        let mount = &mounts[at];
        let [size, ..] = answers[at].ok()?;
        let is_named = mount.device.contains(&b'/') && mount.device != b"/dev/fuse" || mount.kind == b"zfs";
        is_named.then_some((&mount.device, size))
    };

    let mut order: Vec<usize> = (0..mounts.len()).collect();
    order.sort_by_key(|at| (mounts[*at].is_read_only, mounts[*at].point.len()));

    let mut first = HashMap::new();
    let mut duplicates = vec![false; mounts.len()];
    for at in order {
        duplicates[at] = identity(at).is_some_and(|identity| *first.entry(identity).or_insert(at) != at);
    }
    duplicates
}

/// Whether the kernel may have made a mount read-only after errors. It does that only on block devices, and to every
/// mount of the device. An administrator who remounts a whole device looks the same.
fn is_forced_read_only(
    root: &HostPaths,
    mount: &Mount,
    writable: &HashSet<&[u8]>,
    was_writable: bool,
) -> bool {
    let device = match mount.device.strip_prefix(b"/dev/") {
        Some(device) if mount.is_read_only => device,
        _ => return mount.is_emergency_read_only,
    };
    if mount.is_emergency_read_only {
        return true;
    }

    let is_writable_elsewhere = writable.contains(&*mount.device);
    !is_writable_elsewhere && (was_writable || has_ext4_errors(root, device))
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
        let labels = Labels::new([
            ("device", label_value(&mount.device)),
            ("mountpoint", label_value(&mount.point)),
            ("fstype", label_value(&mount.kind)),
        ])?;
        let error = out.slot(&catalog::FILESYSTEM_DEVICE_ERROR, labels.clone());
        Ok(Series {
            labels,
            error,
            numbers: None,
            forced_read_only: None,
            inaccessible: None,
            duplicate: None,
            was_writable: false,
        })
    }

    fn write(&mut self, answer: Answer, is_forced_read_only: bool, is_duplicate: bool, out: &mut Sink) {
        out.set(self.error, i64::from(answer.is_err()));
        let is_inaccessible = answer == Err(Failure::Inaccessible);
        if is_inaccessible && self.inaccessible.is_none() {
            let mountpoint = self.labels.get("mountpoint");
            tracing::warn!(mountpoint, "mount is not measured: allow the agent to reach its mount point");
        }

        for (slot, def, is_set) in [
            (&mut self.forced_read_only, &catalog::FILESYSTEM_FORCED_READONLY, is_forced_read_only),
            (&mut self.inaccessible, &catalog::FILESYSTEM_INACCESSIBLE, is_inaccessible),
            (&mut self.duplicate, &catalog::FILESYSTEM_DUPLICATE, is_duplicate),
        ] {
            out.put(slot, is_set.then_some(1), def, || self.labels.clone());
        }

        let Ok(cells) = answer else { return self.end_numbers(out) };
        let begin = || DEFS.map(|def| out.slot(def, self.labels.clone()));
        let slots = *self.numbers.get_or_insert_with(begin);
        for (slot, cell) in slots.iter().zip(cells) {
            out.set(*slot, cell);
        }
    }

    fn end_numbers(&mut self, out: &mut Sink) {
        for slot in self.numbers.take().into_iter().flatten() {
            out.retire(slot);
        }
    }
}

impl Statvfs for Kernel {
    /// Ignores the read-only flag, which reflects the agent's sandbox instead of the host.
    fn ask(&self, place: &Path) -> Answer {
        let state = rustix::fs::statvfs(place).map_err(|errno| match errno {
            Errno::ACCESS | Errno::PERM | Errno::NOENT => Failure::Inaccessible,
            _ => Failure::Failed,
        })?;
        Ok(cells(
            state.f_frsize,
            [state.f_blocks, state.f_bfree, state.f_bavail],
            [state.f_files, state.f_ffree],
        ))
    }
}

/// Limits what is free to the total. Some network and FUSE filesystems report more, or a negative count once the space
/// reserved for root is in use.
fn cells(block_bytes: u64, [blocks, free, available]: [u64; 3], [files, files_free]: [u64; 2]) -> Cells {
    let part = |count: u64, all: u64| if count > all && count.cast_signed() < 0 { 0 } else { count.min(all) };
    let bytes = |count: u64| cell(part(count, blocks).saturating_mul(block_bytes));
    [bytes(blocks), bytes(free), bytes(available), cell(files), cell(part(files_free, files)), 0]
}

#[cfg(test)]
mod tests;
