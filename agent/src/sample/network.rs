//! Network interfaces: `/proc/net/dev`.

use super::error::SampleError;
use super::filter::{Filter, Subject};
use super::interface::Kind;
use super::keyed::Keyed;
use super::reader::File;
use super::text::{Line, Lines, cell, label_value};
use super::{Config, Sampler, Sink, Slot};
use crate::sample::HostPaths;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::Now;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use tokio::sync::watch;

/// The columns of the file, in their order.
const COLUMNS: [&MetricDef; 16] = [
    &catalog::NETWORK_RECEIVE_BYTES,
    &catalog::NETWORK_RECEIVE_PACKETS,
    &catalog::NETWORK_RECEIVE_ERRS,
    &catalog::NETWORK_RECEIVE_DROP,
    &catalog::NETWORK_RECEIVE_FIFO,
    &catalog::NETWORK_RECEIVE_FRAME,
    &catalog::NETWORK_RECEIVE_COMPRESSED,
    &catalog::NETWORK_RECEIVE_MULTICAST,
    &catalog::NETWORK_TRANSMIT_BYTES,
    &catalog::NETWORK_TRANSMIT_PACKETS,
    &catalog::NETWORK_TRANSMIT_ERRS,
    &catalog::NETWORK_TRANSMIT_DROP,
    &catalog::NETWORK_TRANSMIT_FIFO,
    &catalog::NETWORK_TRANSMIT_COLLS,
    &catalog::NETWORK_TRANSMIT_CARRIER,
    &catalog::NETWORK_TRANSMIT_COMPRESSED,
];
/// Physical interfaces are classified again after this many rounds, since one can be given a master later.
const CLASSIFY_ROUNDS: u32 = 60;

/// Reads `/proc/net/dev`: the interfaces in the agent's network namespace.
pub(super) struct Network {
    file: File,
    class_directory: PathBuf,
    interval_ms: u32,
    filter: Filter,
    devices: Keyed<Device>,
    rounds: u32,
}

struct Device {
    labels: Labels,
    kind: Kind,
    slots: [Option<Slot>; COLUMNS.len()],
    stacked: Option<Slot>,
}

impl Network {
    /// Reads below `root`, every `interval_ms`.
    pub(crate) fn new(root: &HostPaths, interval_ms: u32) -> Network {
        Network {
            file: File::new(root, "proc/net/dev"),
            class_directory: root.join("sys/class/net"),
            interval_ms,
            filter: Filter::new(Subject::Interfaces),
            devices: Keyed::default(),
            rounds: 0,
        }
    }

    /// Selects interfaces as configured.
    pub(crate) fn filtered(mut self, config: &watch::Receiver<Config>) -> Network {
        self.filter.follow(config);
        self
    }

    fn parse(&mut self, out: &mut Sink) -> Result<(), SampleError> {
        let (path, bytes) = self.file.read()?;
        let mut lines = Lines::new(path, bytes);
        for _ in 0..2 {
            let heading = lines.next().ok_or_else(|| lines.error("no heading"))?;
            check_heading(heading)?;
        }

        self.rounds = (self.rounds + 1) % CLASSIFY_ROUNDS;
        lines.each(out, |mut line, out| {
            let name =
                line.until_last(b':').filter(|name| !name.is_empty()).ok_or_else(|| line.error("no name"))?;
            if !self.filter.selects(name) {
                return Ok(());
            }
            if !line.has_words(COLUMNS.len()) {
                return Err(line.error(format!("expected {} counters", COLUMNS.len())));
            }

            let kind = || Kind::of(name, &self.class_directory.join(OsStr::from_bytes(name)));
            let device = self.devices.entry(name, || {
                let labels = Labels::new([("device", label_value(name))])?;
                Ok(Device { labels, kind: kind(), slots: [None; COLUMNS.len()], stacked: None })
            })?;
            if self.rounds == 0 && device.kind == Kind::Physical {
                device.kind = kind();
            }

            out.prioritize(device.kind.priority());
            for (slot, def) in device.slots.iter_mut().zip(COLUMNS) {
                let value = out.or_skip(line.number(def.name));
                out.put(slot, value.map(cell), def, || device.labels.clone());
            }
            Ok(())
        })
    }

    /// Marks the interfaces that totals leave out, except loopback, which they know by name.
    fn mark_stacked(&mut self, out: &mut Sink) {
        let counted = self.devices.values_mut().map(|device| device.kind).min();
        for device in self.devices.values_mut() {
            let is_stacked = Some(device.kind) != counted && device.kind != Kind::Loopback;
            out.prioritize(device.kind.priority());
            out.put(&mut device.stacked, is_stacked.then_some(1), &catalog::NETWORK_STACKED, || {
                device.labels.clone()
            });
        }
    }
}

/// A kernel with other columns must not be read as if it had these.
fn check_heading(mut line: Line<'_>) -> Result<(), SampleError> {
    let text = line.until(b'|').ok_or_else(|| line.error("no heading"))?;
    match text {
        b"Inter-" | b"face" => Ok(()),
        _ => Err(line.error("no heading")),
    }
}

impl Sampler for Network {
    fn name(&self) -> &'static str {
        "network"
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
        self.devices.finish(|device| {
            for slot in device.slots.into_iter().chain([device.stacked]).flatten() {
                out.retire(slot);
            }
        });
        self.mark_stacked(out);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::golden::{Board, Tree, sample};
    use super::*;

    const HEADING: &str = "Inter-| Receive | Transmit\n face |bytes packets |bytes packets\n";

    #[test]
    fn interfaces_come_and_go() {
        let (tree, mut sink) = (Tree::empty(), Board::default());
        let mut network = Network::new(tree.root(), 1000);
        let mut check = |text: &str| {
            tree.write("proc/net/dev", &format!("{HEADING}{text}"));
            sample(&mut network, &mut sink).unwrap()
        };
        let zeros = "0 0 0 0 0 0 0 0 0 0 0 0 0 0 0";
        let text = check(&format!("  lo:7 {zeros}\n  br-0.5@x: 8 {zeros}\n"));
        assert_eq!(text.lines().count(), 32);
        assert!(text.contains("node_network_receive_bytes_total{device=\"br-0.5@x\"} 8\n"), "{text}");
        assert!(!check(&format!("  br-0.5@x: 8 {zeros}\n")).contains("\"lo\""));
        assert_eq!(check(""), "");
    }

    #[test]
    fn odd_lines_cost_only_themselves() {
        let (tree, zeros) = (Tree::empty(), " 0".repeat(14));
        tree.write("proc/net/dev", &format!("{HEADING}short: 1\neth0:1: 5 6{zeros}\neth1: -1 7{zeros}\n"));
        let text = sample(&mut Network::new(tree.root(), 1000), &mut Board::default()).unwrap();
        assert_eq!(text.lines().count(), 16 + 15);
        for line in ["bytes_total{device=\"eth0:1\"} 5\n", "packets_total{device=\"eth1\"} 7\n"] {
            assert!(text.contains(line), "{text}");
        }
    }

    #[test]
    fn marks_interfaces_whose_traffic_is_counted_elsewhere() {
        let (tree, mut board) = (Tree::empty(), Board::default());
        let files = "eno1/device eno2/device eno2/master/bonding vf0/device vf0/master/device lan1/device lan1/iflink";
        files.split(' ').for_each(|file| tree.write(&format!("sys/class/net/{file}"), "2\n"));
        let mut network = Network::new(tree.root(), 1000);
        let mut stacked = |names: &str| {
            let lines: String =
                names.split(' ').map(|name| format!("{name}:{}\n", " 0".repeat(16))).collect();
            tree.write("proc/net/dev", &format!("{HEADING}{lines}"));
            let text = sample(&mut network, &mut board).unwrap();
            let marked = text.lines().filter(|line| line.starts_with("quorate_network_stacked"));
            marked.map(|line| line.split('"').nth(1).unwrap()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(stacked("lo eno1 eno2 uplink uplink.7 veth1 vf0 lan1"), "lan1 uplink uplink.7 veth1 vf0");
        assert_eq!(stacked("lo eth0 docker0 veth1"), "docker0 veth1", "inside a container");
        assert_eq!(stacked("lo tap0"), "", "inside a rootless container");
    }

    #[test]
    fn reports_malformed_input() {
        let tree = Tree::empty();
        for (text, expect) in [
            (String::new(), "line 1: no heading"),
            ("a | b\n".into(), "line 1: no heading"),
            (format!("{HEADING}lo 1 2\n"), "line 3: no name"),
            (format!("{HEADING}lo: 1 2\n"), "line 3: expected 16 counters"),
        ] {
            tree.write("proc/net/dev", &text);
            let error = sample(&mut Network::new(tree.root(), 1000), &mut Board::default()).unwrap_err();
            assert_eq!(
                error.replace(&tree.display(), ""),
                format!("failed to parse `/proc/net/dev` {expect}")
            );
        }
    }
}
