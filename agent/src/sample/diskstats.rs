//! Disks: `/proc/diskstats`. By default, partitions, loop devices and floppies are left out, as node_exporter does.

use super::error::SampleError;
use super::filter::{Filter, Subject};
use super::keyed::Keyed;
use super::quota::Priority;
use super::reader::File;
use super::text::{Lines, cell, label_value};
use super::{Config, Sampler, Sink, Slot};
use crate::sample::HostPaths;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::Now;
use tokio::sync::watch;

/// The columns after the name, in order. Discards were added in Linux 4.18, flushes in 5.5.
const COLUMNS: [&MetricDef; 17] = [
    &catalog::DISK_READS_COMPLETED,
    &catalog::DISK_READS_MERGED,
    &catalog::DISK_READ_BYTES,
    &catalog::DISK_READ_TIME,
    &catalog::DISK_WRITES_COMPLETED,
    &catalog::DISK_WRITES_MERGED,
    &catalog::DISK_WRITTEN_BYTES,
    &catalog::DISK_WRITE_TIME,
    &catalog::DISK_IO_NOW,
    &catalog::DISK_IO_TIME,
    &catalog::DISK_IO_TIME_WEIGHTED,
    &catalog::DISK_DISCARDS_COMPLETED,
    &catalog::DISK_DISCARDS_MERGED,
    &catalog::DISK_DISCARDED_SECTORS,
    &catalog::DISK_DISCARD_TIME,
    &catalog::DISK_FLUSH_REQUESTS,
    &catalog::DISK_FLUSH_TIME,
];
/// The number of columns that every kernel has.
const COLUMNS_MIN: usize = 11;
/// Labels of a disk and the properties of udev that they come from, the best first.
const PROPERTIES: [(&str, &[&str]); 5] = [
    ("path", &["ID_PATH"]),
    ("model", &["ID_MODEL"]),
    ("serial", &["SCSI_IDENT_SERIAL", "ID_SERIAL_SHORT"]),
    ("wwn", &["ID_WWN"]),
    ("revision", &["ID_REVISION"]),
];
/// Name prefixes of devices that are built on other disks, on memory or on the network.
const STACKED: [&str; 9] = ["bcache", "dm-", "drbd", "loop", "md", "nbd", "rbd", "zd", "zram"];
/// udev describes a hot-plugged disk only after the kernel lists it, so its labels are read again in this round.
const SETTLED_ROUND: u8 = 10;

/// Reads `/proc/diskstats`.
pub(super) struct Diskstats {
    root: HostPaths,
    file: File,
    interval_ms: u32,
    filter: Filter,
    disks: Keyed<Disk>,
}

/// A disk: slots of the columns that its kernel has.
struct Disk {
    device: String,
    labels: Labels,
    priority: Priority,
    slots: [Option<Slot>; COLUMNS.len()],
    info: Option<(Slot, Labels)>,
    rounds: u8,
}

impl Diskstats {
    /// Reads below `root`, every `interval_ms`.
    pub(crate) fn new(root: &HostPaths, interval_ms: u32) -> Diskstats {
        let file = File::new(root, "proc/diskstats");
        let filter = Filter::new(Subject::Disks);
        Diskstats { root: root.clone(), file, interval_ms, filter, disks: Keyed::default() }
    }

    /// Selects disks as configured.
    pub(crate) fn filtered(mut self, config: &watch::Receiver<Config>) -> Diskstats {
        self.filter.follow(config);
        self
    }

    fn parse(&mut self, out: &mut Sink) -> Result<(), SampleError> {
        let Some((path, bytes)) = self.file.read_if_any()? else { return Ok(()) };
        Lines::new(path, bytes).each(out, |mut line, out| {
            let number = (line.number("major")?, line.number("minor")?);
            let name = line.word().ok_or_else(|| line.error("no name"))?;
            if !self.filter.selects(name) {
                return Ok(());
            }
            if !line.has_words(COLUMNS_MIN) {
                return Err(line.error(format!("expected at least {COLUMNS_MIN} counters")));
            }

            let disk = self.disks.entry(name, || Disk::new(name))?;
            out.prioritize(disk.priority);

            for (slot, def) in disk.slots.iter_mut().zip(COLUMNS) {
                let value = out.or_skip(line.number_if_any(def.name)).flatten();
                out.put(slot, value.map(cell), def, || disk.labels.clone());
            }

            disk.set_info(&self.root, number, out)
        })
    }
}

impl Disk {
    fn new(name: &[u8]) -> Result<Disk, SampleError> {
        let device = label_value(name);
        let is_stacked = STACKED.iter().any(|prefix| device.starts_with(prefix));
        let priority = if is_stacked { Priority::Stacked } else { Priority::Disk };
        let labels = Labels::new([("device", &*device)])?;
        Ok(Disk { device, labels, priority, slots: [None; COLUMNS.len()], info: None, rounds: 0 })
    }

    fn set_info(&mut self, root: &HostPaths, number: (u64, u64), out: &mut Sink) -> Result<(), SampleError> {
        self.rounds = self.rounds.saturating_add(1);
        if ![1, SETTLED_ROUND].contains(&self.rounds) {
            return Ok(());
        }
        let labels = info_labels(root, &self.device, number)?;
        if let Some((slot, _)) = self.info.take_if(|(_, old)| *old != labels) {
            out.retire(slot);
        }
        let (slot, _) =
            self.info.get_or_insert_with(|| (out.slot(&catalog::DISK_INFO, labels.clone()), labels));
        out.set(*slot, 1);
        Ok(())
    }
}

/// A disk's labels from udev. Without udev, only the name and device numbers are known.
fn info_labels(root: &HostPaths, device: &str, (major, minor): (u64, u64)) -> Result<Labels, SampleError> {
    let mut file = File::new(root, &format!("run/udev/data/b{major}:{minor}"));
    let text = file.read().map(|(_, bytes)| String::from_utf8_lossy(bytes).into_owned()).unwrap_or_default();
    let property = |name: &&str| {
        let mut values =
            text.lines().filter_map(|line| line.strip_prefix("E:")?.strip_prefix(name)?.strip_prefix('='));
        values.next().map(str::to_owned)
    };

    let mut labels =
        vec![("device", device.to_owned()), ("major", major.to_string()), ("minor", minor.to_string())];
    for (label, names) in PROPERTIES {
        labels.extend(names.iter().find_map(property).map(|value| (label, value)));
    }
    Ok(Labels::new(labels)?)
}

impl Sampler for Diskstats {
    fn name(&self) -> &'static str {
        "diskstats"
    }

    fn interval_ms(&self) -> u32 {
        self.interval_ms
    }

    fn class(&self) -> SeriesClass {
        SeriesClass::System
    }

    fn sample(&mut self, _now: Now, out: &mut Sink) -> Result<(), SampleError> {
        self.filter.refresh();
        self.parse(out)?;
        self.disks.finish(|disk| {
            let info = disk.info.map(|(slot, _)| slot);
            for slot in disk.slots.into_iter().chain([info]).flatten() {
                out.retire(slot);
            }
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::golden::{Board, Tree, sample};
    use super::*;

    #[test]
    fn kernels_have_eleven_columns_or_more() {
        let (tree, mut board) = (Tree::empty(), Board::default());
        let mut disks = Diskstats::new(tree.root(), 1000);
        let mut check = |text: &str, series: usize, expect: &str| {
            tree.write("proc/diskstats", text);
            let text =
                sample(&mut disks, &mut board).unwrap_or_else(|error| error.replace(&tree.display(), ""));
            assert!(text.contains(expect), "{text}");
            assert_eq!(text.lines().count(), series, "{text}");
        };
        let old = "8 0 sda 1 2 3 4 5 6 7 8 9 10 11\n";
        check(old, 12, "node_disk_read_bytes_total{device=\"sda\"} 1536\n");
        check(old, 12, "node_disk_io_time_weighted_seconds_total{device=\"sda\"} 0.011\n");
        check("8 1 sda1 x\n", 0, "");
        check(
            "259 0 nvme0n1 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18\n",
            18,
            "node_disk_info{device=\"nvme0n1\",major=\"259\",minor=\"0\"} 1",
        );
        check("8 0 sdb 1 2 3 4 5 6 7 8 9 10\n", 1, "line 1: expected at least 11 counters");
        let odd = "8 0 sdb 1 2\n8 16 sdc 1 2 3 4 5 6 7 8 -1 10 11\n";
        check(odd, 11, "node_disk_io_time_seconds_total{device=\"sdc\"} 0.01\n");
        check("8 x sdb\n", 1, "line 1: `minor` is `x`");
    }

    #[test]
    fn udev_names_a_hot_plugged_disk() {
        let (tree, mut board) = (Tree::empty(), Board::default());
        tree.write("proc/diskstats", "8 0 sda 1 2 3 4 5 6 7 8 9 10 11\n");
        let mut disks = Diskstats::new(tree.root(), 1000);
        for _ in 1..SETTLED_ROUND {
            assert!(!sample(&mut disks, &mut board).unwrap().contains("serial"));
        }
        tree.write(
            "run/udev/data/b8:0",
            "S:disk/by-id/x\nE:ID_SERIAL=M_S\nE:ID_SERIAL_SHORT=S\nE:ID_MODEL=M 1\nE:ID_WWN=0x5\n",
        );
        let text = sample(&mut disks, &mut board).unwrap();
        assert_eq!(text.matches("node_disk_info").count(), 1);
        let expect = "{device=\"sda\",major=\"8\",minor=\"0\",model=\"M 1\",serial=\"S\",wwn=\"0x5\"} 1\n";
        assert!(text.contains(expect), "{text}");
    }
}
