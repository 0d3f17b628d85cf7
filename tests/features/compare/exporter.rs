//! Checks that metric names, labels and values match Debian's node_exporter on this host.
//!
//! node_exporter is scraped before and after the agent samples: a counter must lie between the two values, and a
//! gauge that did not change must be equal. The flags and lists below explain the intended differences.

use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::scraping::free_address;
use quorate_tests::wait::eventually;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

const PROGRAM: &str = "prometheus-node-exporter";
/// The collectors that the agent also has, and flags that remove intended differences.
const FLAGS: [&str; 31] = [
    "--collector.disable-defaults",
    "--collector.conntrack",
    "--collector.cpu",
    "--collector.cpufreq",
    "--collector.diskstats",
    "--collector.dmi",
    "--collector.entropy",
    "--collector.filefd",
    "--collector.filesystem",
    "--collector.hwmon",
    "--collector.loadavg",
    "--collector.meminfo",
    "--collector.netclass",
    "--collector.netdev",
    "--collector.netstat",
    "--collector.os",
    "--collector.pressure",
    "--collector.sockstat",
    "--collector.softnet",
    "--collector.stat",
    "--collector.time",
    "--collector.timex",
    "--collector.uname",
    "--collector.vmstat",
    "--web.disable-exporter-metrics",
    "--log.level=error",
    "--web.max-requests=0",
    // Debian excludes `lo`; upstream node_exporter and the agent do not.
    "--collector.netdev.device-exclude=^$",
    // A speed of -1 is invalid; node_exporter plans to omit it from version 2.
    "--collector.netclass.ignore-invalid-speed",
    // Debian excludes /mnt, /media and /run, which often hold the mounts that fill up.
    "--collector.filesystem.mount-points-exclude=^/(dev|proc|run/credentials|sys|var/lib/docker|var/lib/containers/storage)($|/)",
    "--collector.filesystem.fs-types-exclude=^(autofs|binfmt_misc|bpf|cgroup2?|configfs|debugfs|devpts|devtmpfs|\
     efivarfs|erofs|fusectl|hugetlbfs|iso9660|mqueue|nsfs|overlay|proc|procfs|pstore|ramfs|rpc_pipefs|securityfs|\
     selinuxfs|squashfs|sysfs|tracefs)$",
];
/// Prefixes of node_exporter metrics that the agent omits, with the reason.
const LEFT_OUT: [(&str, &str); 15] = [
    ("node_exporter_build_info", "is about node_exporter"),
    ("promhttp_", "is about node_exporter"),
    ("node_scrape_", "is about the collectors, which have names and times of their own"),
    ("node_nf_conntrack_stat_", "a file of each processor for numbers that no dashboard shows"),
    ("node_network_address_assign_type", "each file costs a lock of the network; nobody asks for it"),
    ("node_network_carrier_up_changes", "as above; the sum of both is there"),
    ("node_network_carrier_down_changes", "as above; the sum of both is there"),
    ("node_network_device_id", "as above"),
    ("node_network_dormant", "as above"),
    ("node_network_flags", "as above"),
    ("node_network_iface_link", "as above"),
    ("node_network_name_assign_type", "as above"),
    ("node_network_net_dev_group", "as above"),
    ("node_time_clocksource_", "does not change while a host runs"),
    ("node_time_zone_offset", "does not matter to anything that is stored in UTC"),
];
/// Fast-changing gauges, compared only by magnitude.
const MOVING: [&str; 17] = [
    "node_memory_",
    "node_load",
    "node_procs_",
    "node_sockstat_",
    "node_filefd_allocated",
    "node_filesystem_",
    "node_disk_io_now",
    "node_entropy_available_bits",
    "node_netstat_Tcp_CurrEstab",
    "node_nf_conntrack_entries",
    "node_time_seconds",
    "node_timex_estimated_error_seconds",
    "node_timex_loop_time_constant",
    "node_timex_maxerror_seconds",
    "node_timex_offset_seconds",
    "node_timex_pps_jitter_seconds",
    "node_cpu_scaling_frequency_hertz",
];
/// Tolerance for the precision of cells and for boot time, which can shift by a second.
const ROUNDING: f64 = 0.02;

/// Values by series, series as `name{labels}`.
pub type Samples = BTreeMap<String, f64>;

#[tokio::test]
#[ignore = "needs an idle machine and node_exporter"]
async fn exclusive_services_metrics_match_node_exporter() {
    let dir = tempfile::tempdir().unwrap();
    let (exporter, address, before) = start(dir.path(), FLAGS.into_iter()).await;
    let ended = Process::run(dir.path(), "once", &programs!().agent, &["--once".as_ref()]).await;
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    let (ours, after) = (parse(&ended.stdout), get(address).unwrap());
    drop(exporter);
    let problems = differences(&ours, [&before, &after]);
    assert!(before.len() > 300 && problems.is_empty(), "{}", problems.join("\n"));
}

fn differences(ours: &Samples, theirs: [&Samples; 2]) -> Vec<String> {
    let name = |series: &str| series.split('{').next().unwrap().to_owned();
    let is_left_out = |series: &str| LEFT_OUT.iter().any(|(start, _)| series.starts_with(start));
    let names: BTreeSet<String> = theirs[0].keys().map(|series| name(series)).collect();
    let mut problems = Vec::new();
    for (series, first) in theirs[0].iter().filter(|(series, _)| !is_left_out(series)) {
        // Skip series that disappear between scrapes.
        let Some(second) = theirs[1].get(series) else { continue };
        match ours.get(series) {
            None => problems.push(format!("missing: {series} {first}")),
            Some(value) if !is_like(series, *value, [*first, *second]) => {
                problems.push(format!("{series} is {value}, there {first} and then {second}"));
            }
            Some(_) => {}
        }
    }
    let known = |series: &str| theirs.iter().any(|samples| samples.contains_key(series));
    let shared = ours.iter().filter(|(series, _)| names.contains(&name(series)) && !is_left_out(series));
    let more = shared.filter(|(series, _)| !known(series));
    problems.extend(more.map(|(series, value)| format!("not there: {series} {value}")));
    problems
}

fn is_like(series: &str, value: f64, [first, second]: [f64; 2]) -> bool {
    let (low, high) = (first.min(second), first.max(second));
    if MOVING.iter().any(|start| series.starts_with(start)) {
        // Other tests and builds change memory use by hundreds of megabytes.
        let slack = if series.contains("_bytes") { 1e9 } else { 100.0 };
        return value >= low / 2.0 - slack && value <= high * 2.0 + slack;
    }
    value >= low - ROUNDING && value <= high + ROUNDING
}

/// Starts node_exporter on loopback, and returns its first samples.
pub async fn start(dir: &Path, flags: impl Iterator<Item = &str>) -> (Process, SocketAddr, Samples) {
    let address = free_address();
    let listen = format!("--web.listen-address={address}");
    let mut args: Vec<&OsStr> = flags.map(OsStr::new).collect();
    args.push(listen.as_ref());
    (Process::start(dir, "exporter", Path::new(PROGRAM), &args), address, ready(address).await)
}

async fn ready(address: SocketAddr) -> Samples {
    eventually("node_exporter", async || get(address).map_err(|error| error.to_string())).await
}

fn get(address: SocketAddr) -> std::io::Result<Samples> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(Duration::from_secs(20)))?;
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    let (head, body) = text.split_once("\r\n\r\n").expect("a head and a body");
    assert!(head.starts_with("HTTP/1.0 200"), "{head}");
    Ok(parse(body))
}

pub fn parse(text: &str) -> Samples {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let sample = |line: &str| {
        let (series, value) = line.rsplit_once(' ').unwrap();
        (without_empty(series), value.parse().unwrap())
    };
    lines.map(sample).collect()
}

/// A label with an empty value is the same as none.
fn without_empty(series: &str) -> String {
    let mut series = series.to_owned();
    while let Some(at) = series.find("=\"\"") {
        let start = series[..at].rfind(['{', ',']).unwrap();
        let is_first = series.as_bytes()[start] == b'{';
        let comma = usize::from(is_first && series[at + 3..].starts_with(','));
        series.replace_range(start + usize::from(is_first)..at + 3 + comma, "");
    }
    series.replace("{}", "")
}

#[test]
fn comparison_detects_differences() {
    let samples = |text: &str| parse(text);
    let first = samples("a_total 5\nb{x=\"1\"} 2\nnode_load1 1\nnode_scrape_x 1\n");
    let second = samples("a_total 7\nb{x=\"1\"} 2\nnode_load1 3\nnode_scrape_x 1\n");
    let check = |ours: &str, count: usize| {
        let found = differences(&samples(ours), [&first, &second]);
        assert_eq!(found.len(), count, "{found:?}");
    };
    check("a_total 6\nb{x=\"1\"} 2\nnode_load1 2\nown 1\n", 0);
    check("a_total 8\nb{x=\"1\"} 2\nnode_load1 2\n", 1);
    check("a_total 6\nb{x=\"2\"} 2\nnode_load1 2\n", 2);
    check("a_total 6\nb{x=\"1\"} 3\nnode_load1 2\n", 1);
    assert_eq!(without_empty("a{b=\"\",c=\"d\",e=\"\"}"), "a{c=\"d\"}");
    assert_eq!(without_empty("a{b=\"\"}"), "a");
}
