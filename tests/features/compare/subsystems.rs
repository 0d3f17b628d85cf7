//! Checks the collectors of optional subsystems against node_exporter, on the synthetic host in `subsystems.txt`.

use crate::compare::exporter::{Samples, parse, start};
use quorate_tests::process::Process;
use quorate_tests::programs;
use std::ffi::OsStr;
use std::io::Write;
use std::path::Path;

/// The collectors, and how their metric names start after `node_`. The others do not read only the tree: timex is
/// compared in `exporter.rs`, and node_exporter 1.5 has no watchdog collector and finds SELinux through the real host.
const COLLECTORS: [(&str, &[&str]); 19] = [
    ("arp", &["arp_"]),
    ("bonding", &["bonding_"]),
    ("btrfs", &["btrfs_"]),
    ("edac", &["edac_"]),
    ("fibrechannel", &["fibrechannel_"]),
    ("infiniband", &["infiniband_"]),
    ("ipvs", &["ipvs_"]),
    ("mdadm", &["md_"]),
    ("nfs", &["nfs_"]),
    ("nfsd", &["nfsd_"]),
    ("nvme", &["nvme_"]),
    ("powersupplyclass", &["power_supply_"]),
    ("rapl", &["rapl_"]),
    ("schedstat", &["schedstat_"]),
    ("tapestats", &["tape_"]),
    ("thermal_zone", &["thermal_zone_", "cooling_device_"]),
    ("udp_queues", &["udp_queues"]),
    ("xfs", &["xfs_"]),
    ("zfs", &["zfs_"]),
];
/// Parts of the series that differ from node_exporter 1.5 on purpose. The agent's unit tests check their values.
const DIFFERENT: [(&str, &str); 5] = [
    ("node_btrfs_commits_total", "is newer"),
    ("node_btrfs_device_errors_total", "node_exporter needs a mounted file system"),
    ("node_btrfs_global_rsv_size_bytes", "node_exporter reports 0, whatever the file says"),
    ("node_nfsd_requests_total{method=\"SetClientID", "is newer"),
    ("node_zfs_zpool_state{state=\"suspended\"", "is newer"),
];

#[tokio::test]
#[ignore = "needs node_exporter"]
async fn subsystems_match_node_exporter() {
    let dir = tempfile::tempdir().unwrap();
    unpack(include_str!("subsystems.txt"), dir.path());
    let paths = ["proc", "sys"].map(|name| format!("--path.{name}fs={}/{name}", dir.path().display()));
    let mut flags = vec!["--collector.disable-defaults".to_owned()];
    flags.extend(COLLECTORS.map(|(name, _)| format!("--collector.{name}")));
    flags.extend(paths.clone());
    let (_exporter, _, theirs) = start(dir.path(), flags.iter().map(String::as_str)).await;

    let config = dir.path().join("agent.toml");
    std::fs::write(&config, "[sample]\ndeadline_ms = 10000\n").unwrap();
    let args: [&OsStr; 5] =
        ["--once".as_ref(), "--config".as_ref(), config.as_ref(), paths[0].as_ref(), paths[1].as_ref()];
    let ended = Process::run(dir.path(), "once", &programs!().agent, &args).await;
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    let ours = parse(&ended.stdout);

    for (collector, prefixes) in COLLECTORS {
        let success = format!("node_scrape_collector_success{{collector=\"{collector}\"}}");
        assert_eq!((ours[&success], theirs[&success]), (1.0, 1.0), "{collector}");
        let (ours, theirs) = (select(&ours, prefixes), select(&theirs, prefixes));
        assert!(!theirs.is_empty(), "the tree has nothing for {collector}");
        assert_eq!(ours.keys().collect::<Vec<_>>(), theirs.keys().collect::<Vec<_>>());
        for (series, value) in ours {
            // Scheduler times are rounded to microseconds.
            assert!((value - theirs[&series]).abs() < 1e-6, "{series} is {value}, not {}", theirs[&series]);
        }
    }
}

fn select(samples: &Samples, prefixes: &[&str]) -> Samples {
    let mut samples = samples.clone();
    samples.retain(|series, _| prefixes.iter().any(|prefix| series.starts_with(&format!("node_{prefix}"))));
    samples.retain(|series, _| !DIFFERENT.iter().any(|(start, _)| series.starts_with(start)));
    samples
}

/// Creates the files that `archive` describes. Its first line explains the format.
fn unpack(archive: &str, root: &Path) {
    let append = |path: &Path, line: &str| {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        writeln!(std::fs::File::options().create(true).append(true).open(path).unwrap(), "{line}").unwrap();
    };
    let mut file = root.to_owned();
    for line in archive.lines().skip(1) {
        if let Some(path) = line.strip_prefix("= ") {
            file = root.join(path);
        } else if let Some((directory, files)) =
            line.strip_prefix("@ ").and_then(|rest| rest.split_once(" | "))
        {
            for (name, text) in files.split(" | ").map(|file| file.split_once('=').unwrap()) {
                append(&root.join(directory).join(name), text);
            }
        } else {
            append(&file, line);
        }
    }
}
