//! Checks that an agent with `[path]` options sees the whole host.

use crate::sample::HostPaths;
use quorate_common::error::chain;
use quorate_common::terminal::finding::Finding;

const CHECK: &str = "host paths";

/// The findings; `None` if all paths are at their defaults.
pub(crate) fn findings(paths: &HostPaths) -> Option<Vec<Finding>> {
    if *paths == HostPaths::default() {
        return None;
    }

    if let Err(error) = paths.check() {
        return Some(vec![
            Finding::failed(CHECK, chain(&error)).advise("mount it there, or correct the path"),
        ]);
    }

    let [procfs, sysfs, rootfs] = [&paths.procfs, &paths.sysfs, &paths.rootfs].map(|path| path.display());
    let mut findings = vec![Finding::ok(CHECK, format!("procfs {procfs}, sysfs {sysfs}, rootfs {rootfs}"))];
    let mounts = |pid: &str| std::fs::read(paths.procfs.join(pid).join("mounts")).ok();
    let shares_mounts = mounts("1").is_none_or(|init| Some(init) == mounts("self"));
    if paths.has_rootfs() && shares_mounts {
        let text = format!(
            "`{procfs}` does not show the host's PID 1: processes and network may be the container's"
        );
        findings.push(
            Finding::warning(CHECK, text).advise("set --path.procfs, or share the host's PID namespace"),
        );
    } else if !paths.has_rootfs() && !shares_mounts {
        let text = "the host's filesystems are measured at the agent's own mount points";
        findings.push(Finding::warning(CHECK, text).advise("mount the host's root and set --path.rootfs"));
    }
    Some(findings)
}
