//! An agent in its own mount, PID, network and UTS namespaces reports the host through the `--path.*` options.

use quorate_tests::programs;
use std::process::Command;

/// Runs as PID 1 of the host, whose root is `$1/host` and whose `/data` is a 7 MiB filesystem. The agent is `$2`.
const HOST: &str = r#"
set -e
PATH=$PATH:/usr/sbin:/sbin
root=$1/host
mkdir "$root" "$1/mnt"
mount -t tmpfs -o size=3m hostroot "$root"
mkdir "$root/etc" "$root/data" "$root/proc" "$root/sys" "$root/old"
mount -t tmpfs -o size=7m hostdata "$root/data"
mount -t proc proc "$root/proc"
mount -t sysfs sysfs "$root/sys"
echo db-3.example.org > "$root/etc/hostname"
echo ID=hostos > "$root/data/os-release"
ln -s /data/os-release "$root/etc/os-release"
mkfifo "$root/started" "$root/ready" "$root/done"
unshare --mount --pid --net --uts --fork --mount-proc sh -ec '
    mount --rbind "$1/host" "$1/mnt"
    echo > "$1/mnt/started"
    read -r _ < "$1/mnt/ready"
    QUORATE_PATH__SYSFS="$1/mnt/sys" "$2" --once --path.procfs "$1/mnt/proc" --path.rootfs="$1/mnt/" || true
    echo > "$1/mnt/done"' sh "$1" "$2" &
read -r _ < "$root/started"
cd "$root"
pivot_root . old
echo > /ready
read -r _ < /done
"#;

#[test]
#[ignore = "needs root"]
fn container_reports_the_host() {
    let unshare = || {
        let mut command = Command::new("timeout");
        command.args(["--signal=KILL", "60", "unshare"]);
        command.args(["--mount", "--pid", "--net", "--fork", "--kill-child", "--mount-proc"]);
        command
    };
    let dir = tempfile::tempdir().unwrap();
    let output =
        unshare().args(["sh", "-c", HOST, "sh"]).arg(dir.path()).arg(programs!().agent).output().unwrap();
    let (text, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    for expect in [
        r#"node_filesystem_size_bytes{device="hostroot",fstype="tmpfs",mountpoint="/"} 3145728"#,
        r#"node_filesystem_size_bytes{device="hostdata",fstype="tmpfs",mountpoint="/data"} 7340032"#,
        r#"node_os_info{id="hostos"} 1"#,
        r#"nodename="db-3.example.org""#,
        r#"groupname="unshare""#,
    ] {
        assert!(text.contains(expect), "{expect}\n{errors}\n{text}");
    }
    assert!(!text.contains("/mnt/data"), "{text}");
}

#[test]
fn wrong_path_is_a_configuration_error() {
    let dir = tempfile::tempdir().unwrap();
    let output =
        Command::new(programs!().agent).args(["--once", "--path.procfs"]).arg(dir.path()).output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(78), "{errors}");
    assert!(errors.contains("`path.procfs` is") && errors.contains("it contains no `stat`"), "{errors}");
}
