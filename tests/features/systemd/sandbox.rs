//! The agent reports the same metrics inside its sandbox as outside. The test recreates systemd's mounts.
//!
//! Only settings that affect visibility are recreated: read-only file systems and read-only kernel files.
//! System call filters and capabilities deny access but do not change values.

use std::collections::BTreeMap;
use std::process::Command;

/// `ProtectSystem=strict`, `ProtectHome=read-only`, `ProtectKernelTunables`, `ProtectControlGroups`.
const SANDBOX: &str = "set -e
mount --make-rprivate /
mount --bind / /
mount -o remount,bind,ro /
for place in /proc/sys /sys/fs/cgroup /home; do
  if [ -d $place ]; then mount --rbind $place $place; mount -o remount,bind,ro $place; fi
done
exec \"$@\"";

/// Metrics with stable values. The rest are compared by name and labels only.
const STEADY: &[&str] = &[
    "node_memory_MemTotal_bytes",
    "node_memory_SwapTotal_bytes",
    "node_boot_time_seconds",
    "node_uname_info",
    "node_filesystem_size_bytes",
    "node_filesystem_readonly",
    "node_filesystem_files",
    "node_network_up",
];

/// Values by name and labels, without process groups and cgroups, because those of other tests come and go.
fn figures(command: &mut Command) -> BTreeMap<String, String> {
    let done = command.output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let text = String::from_utf8(done.stdout).unwrap();
    let lines = text.lines().filter(|line| !line.starts_with('#') && !line.starts_with("namedprocess_"));
    let lines = lines.filter(|line| !line.starts_with("container_") || line.contains("id=\"/\""));
    let pairs = lines.map(|line| line.rsplit_once(' ').unwrap());
    pairs.map(|(series, value)| (series.to_owned(), value.to_owned())).collect()
}

#[test]
#[ignore = "needs root"]
fn sandbox_does_not_change_metrics() {
    let agent = env!("CARGO_BIN_EXE_agent");
    let once = ["run", "--once"];
    let outside = figures(Command::new(agent).args(once));
    let mut sandboxed = Command::new("unshare");
    sandboxed.args(["--mount", "sh", "-c", SANDBOX, "sh", agent]).args(once);
    let inside = figures(&mut sandboxed);
    let names = |all: &BTreeMap<String, String>| all.keys().cloned().collect::<Vec<_>>();
    assert_eq!(names(&inside), names(&outside));
    let mut compared = 0;
    for (series, value) in &outside {
        if STEADY.iter().any(|name| series.split('{').next() == Some(name)) {
            assert_eq!(inside.get(series), Some(value), "{series}");
            compared += 1;
        }
    }
    assert!(compared >= 5, "only {compared} of {} figures are steady", outside.len());
    assert!(outside.keys().any(|series| series.starts_with("node_filesystem_readonly")), "{outside:?}");
}
