//! Detects whether the agent runs in a container, and which metrics then do not describe the host.
//!
//! ```text
//!   runtime marker files, or a runtime's cgroup for PID 1 ──→ container
//!   /proc files served by lxcfs                           ──→ container-specific values
//! ```
//!
//! Relies on explicit markers only. Missing files are ignored.

use quorate_common::terminal::finding::Finding;
use std::path::Path;

const CHECK: &str = "vantage";

/// Indicators of the environment that the agent runs in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ContainerInfo {
    /// Runtimes whose marker files exist.
    pub markers: Vec<&'static str>,
    /// Contents of `/run/systemd/container`, such as `lxc`.
    pub declared: Option<String>,
    /// `/proc/1/cgroup`.
    pub cgroup: String,
    /// `/proc/self/mounts`.
    pub mounts: String,
    /// This process's PIDs in nested namespaces, outermost first (`NSpid`).
    pub pids: String,
}

/// Files that only a container has.
const MARKERS: &[(&str, &str)] =
    &[("/.dockerenv", "docker"), ("/run/.containerenv", "podman"), ("/dev/lxd/sock", "lxd")];
/// Cgroup path fragments that identify a runtime.
const CGROUPS: &[(&str, &str)] = &[
    ("/docker", "docker"),
    ("/kubepods", "kubernetes"),
    ("/lxc", "lxc"),
    ("/libpod", "podman"),
    ("/machine.slice/machine-", "nspawn"),
];

impl ContainerInfo {
    /// Reads the indicators. `root` is `/` except in tests.
    pub(crate) fn read(root: &Path) -> ContainerInfo {
        let text = |path: &str| std::fs::read_to_string(root.join(path)).unwrap_or_default();
        let is_there = |path: &str| matches!(root.join(&path[1..]).try_exists(), Ok(true));
        let declared = text("run/systemd/container").trim().to_owned();
        let status = text("proc/self/status");
        ContainerInfo {
            markers: MARKERS.iter().filter(|(path, _)| is_there(path)).map(|(_, name)| *name).collect(),
            declared: Some(declared).filter(|word| !word.is_empty()),
            cgroup: text("proc/1/cgroup"),
            mounts: text("proc/self/mounts"),
            pids: status.lines().find_map(|line| line.strip_prefix("NSpid:")).unwrap_or("").trim().to_owned(),
        }
    }

    /// The container runtime, if one is detected.
    fn runtime(&self) -> Option<String> {
        let grouped = CGROUPS.iter().find(|(piece, _)| self.cgroup.contains(piece)).map(|(_, name)| *name);
        let marked = self.markers.first().copied().or(grouped).map(str::to_owned);
        let lxcfs = (!self.lxcfs().is_empty()).then(|| "lxc".to_owned());
        self.declared.clone().or(marked).or(lxcfs)
    }

    /// The `/proc` files that lxcfs serves.
    fn lxcfs(&self) -> Vec<&str> {
        let answered = |line| match str::split(line, ' ').collect::<Vec<_>>()[..] {
            [_, at, "fuse.lxcfs", ..] if at.starts_with("/proc/") => Some(at),
            _ => None,
        };
        self.mounts.lines().filter_map(answered).collect()
    }
}

/// Reports the environment and which metrics do not describe the host.
pub(crate) fn findings(vantage: &ContainerInfo) -> Vec<Finding> {
    let lxcfs = vantage.lxcfs();
    let Some(runtime) = vantage.runtime() else {
        let nested = vantage.pids.split_whitespace().count() > 1;
        return vec![if nested {
            Finding::warning(CHECK, "separate PID namespace: other host processes are not visible")
                .advise("run the agent in the host's PID namespace, or expect partial process metrics")
        } else {
            Finding::ok(CHECK, "host")
        }];
    };

    let text = format!("container ({runtime}): processes and mounts are the container's, not the host's");
    let mut findings = vec![
        Finding::warning(CHECK, text)
            .advise("for host metrics, set --path.procfs, --path.sysfs and --path.rootfs"),
    ];
    findings.push(match lxcfs.as_slice() {
        [] => Finding::warning(CHECK, "/proc shows the host's load, memory and CPUs")
            .advise("compare them with the limits of the container, not with its processes"),
        files => Finding::ok(CHECK, format!("lxcfs provides container values for: {}", files.join(", "))),
    });
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::terminal::finding::Level;

    fn check(vantage: &ContainerInfo, expect: &[(Level, &str)]) {
        let found = findings(vantage);
        assert_eq!(found.len(), expect.len(), "{found:?}");
        for (finding, (level, text)) in found.iter().zip(expect) {
            assert_eq!(finding.level, *level, "{finding:?}");
            assert!(finding.text.starts_with(text), "{finding:?}");
        }
    }

    #[test]
    fn detects_runtime_from_markers() {
        let container = |name: &str| format!("container ({name})");
        let host = "/proc shows the host's load, memory and CPUs";
        check(&ContainerInfo::default(), &[(Level::Ok, "host")]);
        let cases = [
            (ContainerInfo { markers: vec!["docker"], ..ContainerInfo::default() }, "docker"),
            (
                ContainerInfo { declared: Some("systemd-nspawn".into()), ..ContainerInfo::default() },
                "systemd-nspawn",
            ),
            (
                ContainerInfo { cgroup: "0::/kubepods/pod1/x\n".into(), ..ContainerInfo::default() },
                "kubernetes",
            ),
            (
                ContainerInfo { cgroup: "1:name=systemd:/docker/abc\n".into(), ..ContainerInfo::default() },
                "docker",
            ),
        ];
        for (vantage, name) in cases {
            check(&vantage, &[(Level::Warning, &container(name)), (Level::Warning, host)]);
        }
        check(
            &ContainerInfo {
                cgroup: "0::/init.scope\n".into(),
                pids: "71".into(),
                ..ContainerInfo::default()
            },
            &[(Level::Ok, "host")],
        );
        check(
            &ContainerInfo { pids: "4711 1".into(), ..ContainerInfo::default() },
            &[(Level::Warning, "separate PID namespace")],
        );
    }

    #[test]
    fn lists_files_served_by_lxcfs() {
        let mounts = "proc /proc proc rw 0 0\nlxcfs /proc/meminfo fuse.lxcfs rw 0 0\nlxcfs /proc/stat fuse.lxcfs rw 0 0\nlxcfs /var/lib/lxcfs fuse.lxcfs rw 0 0\n";
        let vantage = ContainerInfo { mounts: mounts.into(), ..ContainerInfo::default() };
        let expect = "lxcfs provides container values for: /proc/meminfo, /proc/stat";
        check(&vantage, &[(Level::Warning, "container (lxc)"), (Level::Ok, expect)]);
        let host = ContainerInfo {
            mounts: "lxcfs /var/lib/lxcfs fuse.lxcfs rw 0 0\n".into(),
            ..ContainerInfo::default()
        };
        check(&host, &[(Level::Ok, "host")]);
    }

    #[test]
    fn reads_the_files_of_a_root() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(ContainerInfo::read(root.path()), ContainerInfo::default());
        for (path, text) in [
            (".dockerenv", ""),
            ("run/systemd/container", "lxc\n"),
            ("proc/1/cgroup", "0::/\n"),
            ("proc/self/status", "Name:\tx\nNSpid:\t9\t1\n"),
        ] {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        let read = ContainerInfo::read(root.path());
        assert_eq!((read.markers, read.declared.as_deref()), (vec!["docker"], Some("lxc")));
        assert_eq!((read.cgroup.as_str(), read.pids.as_str()), ("0::/\n", "9\t1"));
    }
}
