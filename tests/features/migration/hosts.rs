//! A host with stacked devices and more containers than its quota allows.

use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::Cluster;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::wait::eventually;
use quorate_tests::{http, programs};
use std::path::Path;

const VETHS: usize = 25;

/// Writes in place, because the agent keeps its files open.
fn write(root: &Path, file: &str, text: &str) {
    let path = root.join(file);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    let file = std::fs::File::options().create(true).write(true).truncate(false).open(path).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, text.as_bytes(), 0).unwrap();
}

/// `eno1` receives nothing, and the interfaces above it `bytes`.
fn write_interfaces(root: &Path, bytes: u64) {
    let line = |name: &str, bytes: u64| format!("{name}: {bytes:9}{}\n", " 0".repeat(15));
    let veths: String = (0..VETHS).map(|n| line(&format!("veth{n}"), bytes)).collect();
    write(
        root,
        "proc/net/dev",
        &format!("Inter-|\n face |\n{veths}{}{}", line("uplink", bytes), line("eno1", 0)),
    );
}

#[tokio::test]
async fn essential_series_stay_and_totals_count_each_device_once() {
    let host = tempfile::tempdir().unwrap();
    let root = host.path();
    for (file, text) in [
        ("proc/stat", "cpu0 1 1 1 1\n"),
        ("proc/meminfo", "MemTotal: 400 kB\nMemAvailable: 100 kB\n"),
        ("proc/diskstats", "8 0 sda 1 1 1 1 1 1 1 1 1 1 1\n"),
        ("proc/1/mounts", "/dev/sda1 / btrfs rw 0 0\n/dev/sda1 /etc btrfs rw 0 0\n"),
        ("sys/class/net/eno1/device", ""),
        ("etc/hostname", "n1\n"),
        ("proc/sys/kernel/random/boot_id", "0a1b2c3d-0000-4000-8000-00000000000f\n"),
    ] {
        write(root, file, text);
    }
    write_interfaces(root, 0);
    let cluster =
        Cluster::start_with(programs!(), &[("QUORATE_LIMITS__AGENT__SERIES_PER_NODE_MAX", "400")]).await;
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let [procfs, sysfs, rootfs] = ["proc", "sys", ""].map(|path| root.join(path).display().to_string());
    let variables = [
        ("QUORATE_PATH__PROCFS", &*procfs),
        ("QUORATE_PATH__SYSFS", &sysfs),
        ("QUORATE_PATH__ROOTFS", &rootfs),
        ("QUORATE_SAMPLE__INTERVALS_MS__FILESYSTEM", "1000"),
    ];
    let _agent = cluster.start_agent_with("n1", &variables);
    let api = PrometheusApi::of(&cluster).await;

    api.until("quorate_agent_series_omitted > bool 0", &[1.0]).await;
    api.until(r#"count(node_network_receive_bytes_total{device=~"eno1|uplink"})"#, &[2.0]).await;
    api.until(r#"node_disk_reads_completed_total{device="sda"}"#, &[1.0]).await;
    api.until(r#"quorate_filesystem_duplicate{mountpoint="/etc"}"#, &[1.0]).await;
    api.until("count(node_filesystem_size_bytes)", &[2.0]).await;

    write_interfaces(root, 1_000_000);
    api.until(r#"node_network_receive_bytes_total{device="uplink"}"#, &[1e6]).await;
    let size = api.query(r#"node_filesystem_size_bytes{mountpoint="/"}"#).await[0].1;
    let get = async |path: &str| http::get(&api.address, path, &api.token).await.json()["data"].take();
    eventually("the totals count each device once", async || {
        let totals = get("/api/v1/metrics/latest/n1").await;
        let is_right = totals["network_bytes_per_second"] == 0.0
            && totals["memory_percent"] == 75.0
            && totals["disk_total_bytes"].as_f64().is_some_and(|total| total <= size);
        is_right.then_some(()).ok_or_else(|| totals.to_string())
    })
    .await;
}
