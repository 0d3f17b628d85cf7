//! Findings for the kernel's tables that are nearly full.

use super::error::SampleError;
use super::transient::{TransientSeries, high_usage};
use super::{HostPaths, Sampler, Sink};
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::{BootTime, Now};
use std::collections::HashMap;
use std::io::{BufRead, BufReader};
use std::time::Duration;

/// Sockets read from each table.
const SOCKETS_MAX: usize = 200_000;
/// The pause after reading the sockets, for each socket. Reading one takes microseconds.
const PAUSE_MS: u64 = 2;
const PAUSE_MAX: Duration = Duration::from_secs(300);
/// At the limit. A single peak must not last until an alert fires.
const FULL_PAUSE_MAX: Duration = Duration::from_secs(10);
const TIME_WAIT: &str = "06";

/// Compares the kernel's counts with their limits. A file that is missing leaves only its own limit out.
pub(super) struct Limits {
    root: HostPaths,
    interval_ms: u32,
    series: TransientSeries,
    /// When the ports were counted, how long that count stands, and the count.
    ports: Option<(BootTime, Duration, u64)>,
}

impl Limits {
    /// Reads below `root`, every `interval_ms`.
    pub(crate) fn new(root: &HostPaths, interval_ms: u32) -> Limits {
        Limits { root: root.clone(), interval_ms, series: TransientSeries::default(), ports: None }
    }

    fn text(&self, file: &str) -> String {
        std::fs::read_to_string(self.root.procfs.join(file)).unwrap_or_default()
    }

    fn number(&self, file: &str, column: usize) -> Option<u64> {
        self.text(file).split(['/', ' ', '\t', '\n']).nth(column)?.parse().ok()
    }

    fn neighbors(&self, table: &str, family: &str) -> Option<f64> {
        let text = self.text(&format!("net/stat/{table}"));
        let entries = u64::from_str_radix(text.lines().nth(1)?.split(' ').next()?, 16).ok();
        high_usage(entries, self.number(&format!("sys/net/{family}/neigh/default/gc_thresh3"), 0))
    }

    /// The commit limit applies only under strict overcommit.
    fn committed_memory(&self) -> Option<f64> {
        self.number("sys/vm/overcommit_memory", 0).filter(|mode| *mode == 2)?;
        let text = self.text("meminfo");
        high_usage(after(&text, "Committed_AS:"), after(&text, "CommitLimit:"))
    }

    fn ephemeral_ports(&mut self, sockstat: &str, now: BootTime) -> Option<f64> {
        let [first, last] = [0, 1].map(|column| self.number("sys/net/ipv4/ip_local_port_range", column));
        let range = first?..=last?;
        let size = last?.checked_sub(first?)?.checked_add(1);

        // Listing sockets is slow, and needless while all of them together would fit.
        let sockets = after(sockstat, "alloc")?.checked_add(after(sockstat, "tw")?)?;
        high_usage(Some(sockets), size)?;

        if self.ports.is_none_or(|(at, pause, _)| now.since(at) >= pause) {
            let count = self.ports_to_busiest_destination(&range);
            let pause_max =
                if high_usage(Some(count), size) >= Some(98.0) { FULL_PAUSE_MAX } else { PAUSE_MAX };
            self.ports =
                Some((now, Duration::from_millis(sockets.saturating_mul(PAUSE_MS)).min(pause_max), count));
        }

        high_usage(self.ports.map(|(.., count)| count), size)
    }

    /// A port can be used once for each pair of source address and destination.
    fn ports_to_busiest_destination(&self, range: &std::ops::RangeInclusive<u64>) -> u64 {
        let reuse = self.number("sys/net/ipv4/tcp_tw_reuse", 0);
        let route = |line: String| {
            let mut words = line.split_ascii_whitespace().skip(1);
            let (source, port) = words.next()?.split_once(':')?;
            let destination = words.next()?;
            let is_local = destination.starts_with(source) || source.ends_with("0100007F");
            let allows_reuse = reuse == Some(1) || (reuse == Some(2) && is_local);
            let is_reusable = words.next()? == TIME_WAIT && allows_reuse;
            let is_ephemeral = range.contains(&u64::from_str_radix(port, 16).ok()?);
            (is_ephemeral && !is_reusable).then(|| format!("{source}{destination}"))
        };

        let mut counts: HashMap<String, u64> = HashMap::new();
        for table in ["net/tcp", "net/tcp6"] {
            let Ok(file) = std::fs::File::open(self.root.procfs.join(table)) else { continue };
            for key in BufReader::new(file).lines().map_while(Result::ok).take(SOCKETS_MAX).filter_map(route)
            {
                *counts.entry(key).or_default() += 1;
            }
        }

        counts.into_values().max().unwrap_or(0)
    }
}

impl Sampler for Limits {
    fn name(&self) -> &'static str {
        "limits"
    }

    fn interval_ms(&self) -> u32 {
        self.interval_ms
    }

    fn class(&self) -> SeriesClass {
        SeriesClass::Other
    }

    fn may_block(&self) -> bool {
        true
    }

    fn sample(&mut self, now: Now, out: &mut Sink) -> Result<(), SampleError> {
        let sockstat = self.text("net/sockstat");
        let threads = self.number("loadavg", 4);
        let ports = self.ephemeral_ports(&sockstat, now.boot);
        let tracked = self.number("sys/net/netfilter/nf_conntrack_count", 0);
        let of = |used, file: &str, column| high_usage(used, self.number(file, column));
        let all = [
            ("pids", "kernel.pid_max", of(threads, "sys/kernel/pid_max", 0)),
            ("pids", "kernel.threads-max", of(threads, "sys/kernel/threads-max", 0)),
            ("file_handles", "fs.file-max", of(self.number("sys/fs/file-nr", 0), "sys/fs/file-nr", 2)),
            (
                "conntrack",
                "net.netfilter.nf_conntrack_max",
                of(tracked, "sys/net/netfilter/nf_conntrack_max", 0),
            ),
            ("tcp_memory", "net.ipv4.tcp_mem", of(after(&sockstat, "mem"), "sys/net/ipv4/tcp_mem", 2)),
            ("neighbors", "net.ipv4.neigh.default.gc_thresh3", self.neighbors("arp_cache", "ipv4")),
            ("neighbors", "net.ipv6.neigh.default.gc_thresh3", self.neighbors("ndisc_cache", "ipv6")),
            ("committed_memory", "vm.overcommit_ratio", self.committed_memory()),
            ("ephemeral_ports", "net.ipv4.ip_local_port_range", ports),
        ];

        for (finding, setting, percent) in all {
            if let Some(percent) = percent {
                self.series.finding(finding, setting, percent, out);
            }
        }

        // In a system container, the kernel's count includes the kills in all others.
        if self.root.is_system_container() && after(&self.text("vmstat"), "oom_kill") > Some(0) {
            self.series.finding("shared_oom_counter", "vmstat", 1.0, out);
        }

        self.series.finish(out);
        Ok(())
    }
}

/// The number after the first `key`.
fn after(text: &str, key: &str) -> Option<u64> {
    text.split_ascii_whitespace().skip_while(|word| *word != key).nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::golden::{Board, Tree, sample};

    #[test]
    fn reports_only_the_tables_that_are_nearly_full() {
        let tree = Tree::empty();
        let sockets = |count: u32, address: &str, peer: &str| -> String {
            (0..count).map(|at| format!(" {at}: {address}:800{at} {peer}:0050 06 0\n")).collect()
        };
        let tcp = sockets(10, "0100007F", "0100007F") + &sockets(8, "0100000A", "0200000A");
        for (file, text) in [
            ("loadavg", "0.1 0.1 0.1 2/900 77\n"),
            ("sys/kernel/pid_max", "1000\n"),
            ("sys/kernel/threads-max", "9000\n"),
            ("net/stat/arp_cache", "entries allocs\n00000400 00000001\n"),
            ("sys/net/ipv4/neigh/default/gc_thresh3", "1024\n"),
            ("net/sockstat", "TCP: inuse 1 orphan 0 tw 18 alloc 1 mem 3\n"),
            ("sys/net/ipv4/tcp_mem", "1\t2\t30\n"),
            ("sys/net/ipv4/ip_local_port_range", "32768\t32777\n"),
            ("sys/net/ipv4/tcp_tw_reuse", "2\n"),
            ("net/tcp", tcp.as_str()),
        ] {
            tree.write(&format!("proc/{file}"), text);
        }
        let text = sample(&mut Limits::new(tree.root(), 15_000), &mut Board::default()).unwrap();
        let found: Vec<&str> = text.lines().filter_map(|line| line.rsplit('.').next()).collect();
        assert_eq!(found, ["ip_local_port_range\"} 80", "gc_thresh3\"} 100", "pid_max\"} 90"]);
    }
}
