//! The metrics of a scraped host, under node_exporter's names.

use Shape::{Constant, Counter, Falling, Gauge};

/// How a series changes with each scrape.
#[derive(Clone, Copy)]
pub enum Shape {
    Constant(f64),
    /// Grows by about this much, with this many decimal places.
    Counter(f64, i32),
    /// Wanders around a level, in multiples of a unit.
    Gauge(f64, f64),
    /// Falls from a level by about this much.
    Falling(f64, f64),
}

/// Metrics with the same labels and the same shape.
pub struct Family {
    pub prefix: &'static str,
    /// The rest of each name, separated by spaces.
    pub names: &'static str,
    /// The labels of each of a metric's series.
    pub series: Series,
    pub shape: Shape,
    /// The shape of the first series of each metric on a faulty host.
    pub faulty: Option<Shape>,
}

const GIB: f64 = 1_073_741_824.0;
const PAGE: f64 = 4_096.0;

type Series = &'static [&'static [(&'static str, &'static str)]];

const ONE: Series = &[&[]];
const CPUS: Series = &[&[("cpu", "0")], &[("cpu", "1")], &[("cpu", "2")], &[("cpu", "3")]];
const DISKS: Series = &[&[("device", "vda")], &[("device", "vdb")]];
const LINKS: Series = &[&[("device", "eth0")], &[("device", "eth1")], &[("device", "lo")]];
const MOUNTS: Series = &[
    &[("device", "/dev/vdb1"), ("fstype", "xfs"), ("mountpoint", "/srv")],
    &[("device", "/dev/vda2"), ("fstype", "ext4"), ("mountpoint", "/")],
    &[("device", "/dev/vda1"), ("fstype", "ext4"), ("mountpoint", "/boot")],
    &[("device", "tmpfs"), ("fstype", "tmpfs"), ("mountpoint", "/run")],
];

const fn family(prefix: &'static str, names: &'static str, series: Series, shape: Shape) -> Family {
    Family { prefix, names, series, shape, faulty: None }
}

impl Family {
    const fn or_faulty(self, shape: Shape) -> Family {
        Family { faulty: Some(shape), ..self }
    }

    pub fn metrics(&self) -> impl Iterator<Item = String> {
        self.names.split_whitespace().map(|name| format!("{}{name}", self.prefix))
    }
}

/// Each mode of `node_cpu_seconds_total`, with its seconds per scrape on a healthy and on a faulty host.
pub const CPU_MODES: [(&str, f64, f64); 8] = [
    ("idle", 11.0, 0.6),
    ("user", 2.8, 9.0),
    ("system", 0.8, 1.8),
    ("iowait", 0.2, 3.4),
    ("softirq", 0.2, 0.2),
    ("irq", 0.0, 0.0),
    ("nice", 0.0, 0.0),
    ("steal", 0.0, 0.0),
];
pub const CPU_COUNT: usize = CPUS.len();

pub const UNITS: [&str; 12] = [
    "app", "backup", "chrony", "cron", "dbus", "exporter", "firewall", "journald", "logind", "network",
    "ssh", "udev",
];
pub const UNIT_STATES: [&str; 5] = ["active", "failed", "activating", "deactivating", "inactive"];

#[rustfmt::skip]
pub const FAMILIES: &[Family] = &[
    family("", "up node_uname_info node_timex_sync_status", ONE, Constant(1.0)),
    family("node_", "boot_time_seconds", ONE, Constant(1.7e9)),
    family("node_", "load1 load5 load15", ONE, Gauge(1.2, 0.01)).or_faulty(Gauge(30.0, 0.01)),
    family("node_", "procs_running procs_blocked processes_pids processes_threads filefd_allocated", ONE, Gauge(90.0, 1.0)),
    family("node_", "filefd_maximum nf_conntrack_entries_limit entropy_available_bits", ONE, Constant(262_144.0)),
    family("node_", "nf_conntrack_entries", ONE, Gauge(9_000.0, 1.0)),
    family("node_", "context_switches_total intr_total forks_total", ONE, Counter(40_000.0, 0)),
    family("node_timex_", "offset_seconds", ONE, Gauge(0.000_2, 0.000_001)).or_faulty(Falling(-0.1, 0.000_2)),
    family("node_timex_", "estimated_error_seconds maxerror_seconds", ONE, Gauge(0.002, 0.000_001)),
    family("node_pressure_", "cpu_waiting_seconds_total io_waiting_seconds_total io_stalled_seconds_total",
        ONE, Counter(0.3, 6)),
    family("node_schedstat_", "running_seconds_total waiting_seconds_total", CPUS, Counter(2.0, 6)),
    family("node_softnet_", "processed_total", CPUS, Counter(3_000.0, 0)),
    family("node_softnet_", "dropped_total times_squeezed_total", CPUS, Counter(0.0, 0)),
    family("node_memory_", "MemTotal_bytes CommitLimit_bytes SwapTotal_bytes SwapFree_bytes VmallocTotal_bytes \
        DirectMap1G_bytes DirectMap2M_bytes DirectMap4k_bytes", ONE, Constant(16.0 * GIB)),
    family("node_memory_", "MemAvailable_bytes", ONE, Gauge(8.0 * GIB, PAGE)).or_faulty(Gauge(0.5 * GIB, PAGE)),
    family("node_memory_", "MemFree_bytes Cached_bytes Buffers_bytes Active_bytes Inactive_bytes Active_anon_bytes \
        Active_file_bytes Inactive_anon_bytes Inactive_file_bytes AnonPages_bytes Committed_AS_bytes",
        ONE, Gauge(GIB, PAGE)),
    family("node_memory_", "Dirty_bytes Mapped_bytes Shmem_bytes Slab_bytes SReclaimable_bytes SUnreclaim_bytes \
        KernelStack_bytes PageTables_bytes VmallocUsed_bytes", ONE, Gauge(GIB / 64.0, PAGE)),
    family("node_memory_", "AnonHugePages_bytes Bounce_bytes HardwareCorrupted_bytes HugePages_Free HugePages_Rsvd \
        HugePages_Surp HugePages_Total Mlocked_bytes NFS_Unstable_bytes ShmemHugePages_bytes SwapCached_bytes \
        Unevictable_bytes Writeback_bytes WritebackTmp_bytes", ONE, Constant(0.0)),
    family("node_vmstat_", "pgfault pgpgin pgpgout", ONE, Counter(20_000.0, 0)),
    family("node_vmstat_", "pgmajfault pswpin pswpout oom_kill", ONE, Counter(0.0, 0)),
    family("node_filesystem_", "size_bytes", MOUNTS, Constant(100.0 * GIB)),
    family("node_filesystem_", "avail_bytes free_bytes", MOUNTS, Gauge(50.0 * GIB, PAGE))
        .or_faulty(Falling(8.0 * GIB, 4e6)),
    family("node_filesystem_", "files", MOUNTS, Constant(6e6)),
    family("node_filesystem_", "files_free", MOUNTS, Gauge(5e6, 1_000.0)).or_faulty(Falling(4e5, 200.0)),
    family("node_filesystem_", "readonly device_error", MOUNTS, Constant(0.0)),
    family("node_disk_", "reads_completed_total writes_completed_total reads_merged_total writes_merged_total",
        DISKS, Counter(400.0, 0)),
    family("node_disk_", "read_bytes_total written_bytes_total", DISKS, Counter(9e6, 0)),
    family("node_disk_", "read_time_seconds_total write_time_seconds_total io_time_seconds_total \
        io_time_weighted_seconds_total", DISKS, Counter(0.6, 3)).or_faulty(Counter(90.0, 3)),
    family("node_disk_", "discards_completed_total discards_merged_total discard_time_seconds_total io_now",
        DISKS, Counter(0.0, 0)),
    family("node_network_", "receive_bytes_total transmit_bytes_total", LINKS, Counter(2e7, 0)),
    family("node_network_", "receive_packets_total transmit_packets_total", LINKS, Counter(30_000.0, 0)),
    family("node_network_", "receive_errs_total", LINKS, Counter(0.0, 0)).or_faulty(Counter(1_500.0, 0)),
    family("node_network_", "receive_drop_total receive_fifo_total receive_frame_total receive_compressed_total \
        receive_multicast_total transmit_errs_total transmit_drop_total transmit_fifo_total transmit_colls_total \
        transmit_carrier_total transmit_compressed_total", LINKS, Counter(0.0, 0)),
    family("node_network_", "up carrier", LINKS, Constant(1.0)),
    family("node_network_", "speed_bytes mtu_bytes transmit_queue_length", LINKS, Constant(1.25e8)),
    family("node_netstat_", "Tcp_InSegs Tcp_OutSegs Tcp_ActiveOpens Tcp_PassiveOpens Tcp_RetransSegs Tcp_OutRsts \
        Udp_InDatagrams Udp_OutDatagrams IpExt_InOctets IpExt_OutOctets Icmp_InMsgs Icmp_OutMsgs",
        ONE, Counter(900.0, 0)),
    family("node_netstat_", "Tcp_InErrs TcpExt_ListenDrops TcpExt_ListenOverflows TcpExt_SyncookiesFailed \
        TcpExt_SyncookiesRecv TcpExt_SyncookiesSent Udp_InErrors Udp_NoPorts Udp_RcvbufErrors Udp_SndbufErrors \
        UdpLite_InErrors Icmp_InErrors Icmp6_InErrors Icmp6_InMsgs Icmp6_OutMsgs Udp6_InDatagrams Udp6_InErrors \
        Udp6_NoPorts Udp6_OutDatagrams Ip6_InOctets Ip6_OutOctets", ONE, Counter(0.0, 0)),
    family("node_sockstat_", "TCP_alloc TCP_inuse TCP_mem TCP_tw UDP_inuse UDP_mem sockets_used", ONE, Gauge(200.0, 1.0)),
    family("node_sockstat_", "FRAG_inuse FRAG_memory RAW_inuse TCP_orphan UDPLITE_inuse", ONE, Constant(0.0)),
    family("scrape_", "duration_seconds", ONE, Gauge(0.04, 0.000_001)),
    family("process_", "cpu_seconds_total", ONE, Counter(0.5, 2)),
    family("process_", "resident_memory_bytes virtual_memory_bytes", ONE, Gauge(GIB / 32.0, PAGE)),
    family("process_", "max_fds open_fds", ONE, Constant(1_024.0)),
];
