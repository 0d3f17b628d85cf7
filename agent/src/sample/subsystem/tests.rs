//! Unusual input, and cases that the installed node_exporter cannot confirm. `tests/features/compare` checks ordinary input.

use super::output::{Output, Slots};
use crate::sample::Sampler;
use crate::sample::golden::{Board, Tree, sample, show};
use std::os::unix::ffi::OsStrExt;

fn collector(name: &str, tree: &Tree) -> Box<dyn Sampler> {
    super::all(tree.root(), 1000).find(|one| one.name() == name).unwrap()
}

fn run(name: &str, files: &[(&str, &str)]) -> String {
    let tree = Tree::empty();
    files.iter().for_each(|(path, text)| tree.write(path, text));
    sample(&mut *collector(name, &tree), &mut Board::default()).unwrap()
}

#[track_caller]
fn assert_has(output: &str, lines: &[&str]) {
    for line in lines {
        assert!(output.lines().any(|found| found == *line), "no `{line}` in\n{output}");
    }
}

#[test]
fn absent_subsystems_succeed_without_series() {
    let tree = Tree::empty();
    for mut one in super::all(tree.root(), 1000).filter(|one| one.name() != "timex") {
        let expect = if one.name() == "selinux" { "node_selinux_enabled 0\n" } else { "" };
        assert_eq!(sample(&mut *one, &mut Board::default()).unwrap(), expect);
        assert!(one.interval_ms() >= 10_000);
    }
}

#[test]
fn an_unreadable_source_fails_its_collector() {
    let tree = Tree::empty();
    tree.write("proc/mdstat/file", "");
    let error = sample(&mut *collector("mdadm", &tree), &mut Board::default()).unwrap_err();
    assert!(error.contains("proc/mdstat") && error.contains("directory"), "{error}");
}

#[test]
fn a_malformed_array_does_not_hide_a_degraded_one() {
    let text = "md0 : inactive\nmd1 : active raid1 sda[0]\n  many blocks [x/y]\n\nnonsense\n\
        md2 : active raid1 sdc[1](W)(F) sdb[0]\n  64 blocks [2/1] [U_]\n\tresync=DELAYED\n  bitmap: 1/9 pages [4KB]";
    let output = run("mdadm", &[("proc/mdstat", text)]);
    let expect = [
        r#"node_md_state{device="md0",state="inactive"} 1"#,
        r#"node_md_state{device="md1",state="active"} 1"#,
        r#"node_md_disks{device="md2",state="failed"} 1"#,
        r#"node_md_disks{device="md2",state="active"} 1"#,
        r#"node_md_disks_required{device="md2"} 2"#,
        r#"node_md_blocks_synced{device="md2"} 0"#,
    ];
    assert_has(&output, &expect);
    assert!(!output.contains(r#"required{device="md1"}"#), "{output}");
}

#[test]
fn series_end_with_their_device() {
    let (tree, mut board) = (Tree::empty(), Board::default());
    let mut thermal = collector("thermal_zone", &tree);
    tree.write("sys/class/thermal/thermal_zone0/temp", "-1500\n");
    tree.write("sys/class/thermal/thermal_zone1/temp", "40000\n");
    let first = "node_thermal_zone_temp{zone=\"0\"} -1.5\n";
    let both = format!("{first}node_thermal_zone_temp{{zone=\"1\"}} 40\n");
    assert_eq!(sample(&mut *thermal, &mut board).unwrap(), both);
    std::fs::remove_dir_all(tree.root().join("sys/class/thermal/thermal_zone1")).unwrap();
    assert_eq!(sample(&mut *thermal, &mut board).unwrap(), first);
}

#[test]
fn names_that_are_not_utf8_stay_distinct() {
    let tree = Tree::empty();
    tree.write("sys/class/net/bonding_masters", "");
    let interfaces = tree.root().join("sys/class/net");
    std::fs::write(interfaces.join("bonding_masters"), b"b\xfe b\xff\n").unwrap();
    std::fs::create_dir_all(interfaces.join(std::ffi::OsStr::from_bytes(b"b\xff/lower_eth0"))).unwrap();
    let output = sample(&mut *collector("bonding", &tree), &mut Board::default()).unwrap();
    assert_has(
        &output,
        &["node_bonding_slaves{master=\"b\u{fffd}fe\"} 0", "node_bonding_slaves{master=\"b\u{fffd}ff\"} 1"],
    );
}

#[test]
fn zfs_keeps_negative_values_spaces_and_suspended_pools() {
    let files = [
        ("proc/spl/kstat/zfs/arcstats", "hits 4 x\nmemory_available_bytes 3 -4096\nnovel 4 1\nsize\nc 4 7\n"),
        ("proc/spl/kstat/zfs/p/state", "SUSPENDED\n"),
        ("proc/spl/kstat/zfs/p/objset-0x1", "dataset_name   7    p/vm a\nreads   4    1\n"),
        ("proc/spl/kstat/zfs/p/objset-0x2", "dataset_name   7    p/vm b\nreads   4    2\n"),
    ];
    let output = run("zfs", &files);
    assert!(
        output.starts_with("node_zfs_arc_c 7\nnode_zfs_arc_memory_available_bytes -4096\nnode_zfs_zpool")
    );
    let expect = [
        r#"node_zfs_zpool_dataset_reads{dataset="p/vm a",zpool="p"} 1"#,
        r#"node_zfs_zpool_dataset_reads{dataset="p/vm b",zpool="p"} 2"#,
        r#"node_zfs_zpool_state{state="suspended",zpool="p"} 1"#,
    ];
    assert_has(&output, &expect);
}

#[test]
fn datasets_over_the_limit_are_counted_and_spare_other_pools() {
    let (tree, mut board) = (Tree::empty(), Board::default());
    for (pool, id) in (1..=502).map(|id| ("docker", id)).chain([("tank", 0x36)]) {
        let text = format!("dataset_name 7 {pool}/{id}\nreads 4 1\n");
        tree.write(&format!("proc/spl/kstat/zfs/{pool}/objset-{id:#x}"), &text);
    }
    let output = sample(&mut *collector("zfs", &tree), &mut board).unwrap();
    assert_eq!((output.lines().count(), board.sink.refused()), (500, 3 * 6));
    assert!(output.contains("tank/54") && !output.contains("docker/500"));
}

#[test]
fn btrfs_reports_errors_and_commits() {
    let files = [
        ("sys/fs/btrfs/a-1/devices/sda/size", "8"),
        ("sys/fs/btrfs/a-1/allocation/global_rsv_size", "4096"),
        ("sys/fs/btrfs/a-1/devinfo/1/error_stats", "write_errs 0\ncorruption_errs 6\n"),
        (
            "sys/fs/btrfs/a-1/commit_stats",
            "commits 9\nlast_commit_ms 12\nmax_commit_ms 340\ntotal_commit_ms 1500\n",
        ),
        ("sys/fs/btrfs/b-2/devices/sdb/size", "8"),
        ("sys/fs/btrfs/b-2/devinfo/1/error_stats", "read_errs 1\n"),
        ("sys/fs/btrfs/b-2/devinfo/2/error_stats", "read_errs 2\n"),
        ("sys/fs/btrfs/b-2/allocation/data/raid5/total_bytes", "5"),
    ];
    let output = run("btrfs", &files);
    let expect = [
        r#"node_btrfs_device_errors_total{device="sda",type="corruption",uuid="a-1"} 6"#,
        r#"node_btrfs_device_errors_total{device="devid:1",type="read",uuid="b-2"} 1"#,
        r#"node_btrfs_device_errors_total{device="devid:2",type="read",uuid="b-2"} 2"#,
        r#"node_btrfs_global_rsv_size_bytes{uuid="a-1"} 4096"#,
        r#"node_btrfs_commits_total{uuid="a-1"} 9"#,
        r#"node_btrfs_commit_seconds_total{uuid="a-1"} 1.5"#,
        r#"node_btrfs_last_commit_seconds{uuid="a-1"} 0.012"#,
        r#"node_btrfs_max_commit_seconds{uuid="a-1"} 0.34"#,
    ];
    assert_has(&output, &expect);
    assert!(!output.contains("ratio"), "RAID 5 on one device has no ratio: {output}");
}

/// The numbers are those of RFC 7530. node_exporter 1.5 reads the last three from the wrong columns.
#[test]
fn nfsd_operations_follow_their_protocol_numbers() {
    let numbers: String = (0..76).map(|number| format!(" {number}")).collect();
    let text = format!("wdeleg_getattr 0\nio x 5\nproc4ops 76{numbers}\n");
    let output = run("nfsd", &[("proc/net/rpc/nfsd", &text)]);
    for (method, number) in [("Access", 3), ("Read", 25), ("Verify", 37), ("Write", 38), ("RelLockOwner", 39)]
    {
        assert_has(
            &output,
            &[&format!(r#"node_nfsd_requests_total{{method="{method}",proto="4"}} {number}"#)],
        );
    }
    assert!(output.starts_with("node_nfsd_disk_bytes_written_total 5\n"), "{output}");
}

#[test]
fn watchdog_and_selinux() {
    let files = [("sys/class/watchdog/w0/timeleft", "27\n"), ("sys/class/watchdog/w0/state", "active\n")];
    let expect = "node_watchdog_info{name=\"w0\",state=\"active\"} 1\nnode_watchdog_timeleft_seconds{name=\"w0\"} 27\n";
    assert_eq!(run("watchdog", &files), expect);
    let files = [
        ("sys/fs/selinux/enforce", "0"),
        ("etc/selinux/config", "# SELINUX=permissive\nSELINUX=enforcing\n"),
    ];
    let expect = "node_selinux_config_mode 1\nnode_selinux_current_mode 0\nnode_selinux_enabled 1\n";
    assert_eq!(run("selinux", &files), expect);
}

#[test]
fn timex_converts_units_and_tolerates_a_sandbox() {
    let report = |read| {
        let (mut slots, mut board) = (Slots::default(), Board::default());
        super::timex::report(read, &mut Output::new(&mut slots, &mut board.sink));
        show(&mut board)
    };
    let clock =
        quorate_timex::Timex { offset: -75_000, freq: 125 << 16, maxerror: 2500, ..Default::default() };
    let expect = [
        "node_timex_offset_seconds -0.075",
        "node_timex_frequency_adjustment_ratio 1.000125",
        "node_timex_maxerror_seconds 0.0025",
        "node_timex_sync_status 0",
    ];
    assert_has(&report(Ok(clock)), &expect);
    let nano = quorate_timex::Timex { status: 0x2001, is_synchronized: true, ..clock };
    assert_has(&report(Ok(nano)), &["node_timex_offset_seconds -0.000075", "node_timex_sync_status 1"]);
    assert_eq!(report(Err(rustix::io::Errno::PERM.into())), "");
}
