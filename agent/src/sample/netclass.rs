//! Interface attributes and link state, from `/sys/class/net`. Traffic counters are in `network.rs`.
//!
//! Reading some of these files takes a global network lock in the kernel, so this collector runs infrequently and may
//! block.

use super::error::SampleError;
use super::filter::{Filter, Subject};
use super::interface::Kind;
use super::labelled::Labelled;
use super::reader::{attribute, names};
use super::text::label_value;
use super::{Config, Sampler, Sink};
use crate::sample::HostPaths;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::Now;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use tokio::sync::watch;

/// More interfaces than any host has.
const INTERFACES_MAX: usize = 65_536;
/// Each interface takes a dozen reads. Beyond this many of guests, the collector would miss its deadline.
const GUESTS_MAX: usize = 500;
/// Files that are a number.
const NUMBERS: [(&str, &MetricDef); 8] = [
    ("carrier", &catalog::NETWORK_CARRIER),
    ("carrier_changes", &catalog::NETWORK_CARRIER_CHANGES),
    ("ifindex", &catalog::NETWORK_IFACE_ID),
    ("mtu", &catalog::NETWORK_MTU),
    ("speed", &catalog::NETWORK_SPEED),
    ("statistics/rx_nohandler", &catalog::NETWORK_RECEIVE_NOHANDLER),
    ("tx_queue_len", &catalog::NETWORK_QUEUE_LENGTH),
    ("type", &catalog::NETWORK_PROTOCOL_TYPE),
];
/// Files that are a text.
const TEXTS: [&str; 5] = ["address", "broadcast", "duplex", "ifalias", "operstate"];

/// Reads `/sys/class/net`.
pub(super) struct Netclass {
    directory: PathBuf,
    interval_ms: u32,
    filter: Filter,
    info: Labelled,
}

impl Netclass {
    /// Reads below `root`, every `interval_ms`.
    pub(crate) fn new(root: &HostPaths, interval_ms: u32) -> Netclass {
        let filter = Filter::new(Subject::Interfaces);
        Netclass { directory: root.join("sys/class/net"), interval_ms, filter, info: Labelled::default() }
    }

    /// Selects interfaces as configured.
    pub(crate) fn filtered(mut self, config: &watch::Receiver<Config>) -> Netclass {
        self.filter.follow(config);
        self
    }

    fn interface(&mut self, device: &str, directory: &Path, out: &mut Sink) -> Result<(), SampleError> {
        let labels = Labels::new([("device", device)])?;
        for (file, def) in NUMBERS {
            // Attributes that do not apply fail to read, and an unknown speed is -1.
            let number = attribute(&directory.join(file)).and_then(|text| text.parse::<i64>().ok());
            if let Some(number) = number.filter(|number| *number >= 0) {
                self.info.set(def, &labels, number, out)?;
            }
        }

        let text = |name| Some((name, attribute(&directory.join(name))?));
        let texts: Vec<(&str, String)> = TEXTS.into_iter().filter_map(text).collect();
        let is_up = texts.contains(&("operstate", "up".to_owned()));
        self.info.set(&catalog::NETWORK_UP, &labels, i64::from(is_up), out)?;
        let labels = Labels::new(texts.into_iter().chain([("device", device.to_owned())]))?;
        self.info.set(&catalog::NETWORK_INFO, &labels, 1, out)
    }
}

impl Sampler for Netclass {
    fn name(&self) -> &'static str {
        "netclass"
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
        self.filter.refresh();
        let mut guests = 0..GUESTS_MAX;
        for device in names(&self.directory, INTERFACES_MAX)? {
            if !self.filter.selects(device.as_bytes()) {
                continue;
            }

            let directory = self.directory.join(&device);
            let kind = Kind::of(device.as_bytes(), &directory);
            if kind == Kind::Guest && guests.next().is_none() {
                continue;
            }

            out.prioritize(kind.priority());

            // There are plain files too, such as `bonding_masters`.
            if attribute(&directory.join("ifindex")).is_some() {
                self.interface(&label_value(device.as_bytes()), &directory, out)?;
            }
        }

        self.info.finish(out);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::golden::{Board, Tree, sample};
    use super::*;

    #[test]
    fn interfaces_come_and_go() {
        let (tree, mut board) = (Tree::empty(), Board::default());
        let mut netclass = Netclass::new(tree.root(), 30_000);
        assert_eq!(sample(&mut netclass, &mut board).unwrap(), "");
        tree.write("sys/class/net/bonding_masters", "bond0\n");
        for (file, text) in [
            ("ifindex", "2"),
            ("speed", "1000"),
            ("operstate", "up"),
            ("mtu", "x"),
            ("ifalias", "to \"rack\" é"),
        ] {
            tree.write(&format!("sys/class/net/ê!0/{file}"), &format!("{text}\n"));
        }
        let expect = "node_network_iface_id{device=\"ê!0\"} 2\n\
            node_network_info{device=\"ê!0\",ifalias=\"to \\\"rack\\\" é\",operstate=\"up\"} 1\n\
            node_network_speed_bytes{device=\"ê!0\"} 125000000\nnode_network_up{device=\"ê!0\"} 1\n";
        assert_eq!(sample(&mut netclass, &mut board).unwrap(), expect);
        tree.write("sys/class/net/ê!0/speed", "-1\n");
        tree.write("sys/class/net/ê!0/operstate", "down\n");
        let text = sample(&mut netclass, &mut board).unwrap();
        assert!(!text.contains("speed") && text.contains("node_network_up{device=\"ê!0\"} 0\n"), "{text}");
        assert_eq!(text.lines().count(), 3);
        std::fs::remove_dir_all(tree.root().join("sys/class/net/ê!0")).unwrap();
        assert_eq!(sample(&mut netclass, &mut board).unwrap(), "");
    }
}
