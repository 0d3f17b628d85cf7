//! Lists cgroups, and recognises containers and the default selection from their paths.

use crate::sample::error::SampleError;
use std::collections::{BTreeSet, VecDeque};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Cgroups listed per hierarchy. The deepest are left out first.
const LISTED_MAX: usize = 20_000;

/// The paths of all cgroups below `roots`, parents first. The inside of a container is not listed: the container's
/// values include it.
pub(super) fn list(roots: &[PathBuf]) -> Result<Vec<String>, SampleError> {
    let mut all = BTreeSet::new();
    for root in roots {
        let mut queue = VecDeque::from([(0, "/".to_owned())]);
        let mut count = 1;
        while let Some((depth, id)) = queue.pop_front() {
            let children = match children(&root.join(&id[1..])) {
                Ok(children) => children,
                Err(error) if depth == 0 && error.kind() == ErrorKind::NotFound => break,
                Err(error) if depth == 0 => return Err(SampleError::read(root, error)),
                // Removed since it was listed, or private to its owner.
                Err(_) => Vec::new(),
            };

            for name in children.into_iter().take(LISTED_MAX - count) {
                let child = format!("{}/{name}", id.trim_end_matches('/'));
                count += 1;
                match container_id(&child) {
                    Some(_) => drop(all.insert((depth + 1, child))),
                    None => queue.push_back((depth + 1, child)),
                }
            }
            all.insert((depth, id));
        }
    }

    Ok(all.into_iter().map(|(_, id)| id).collect())
}

/// The ID in the path of a Docker, Podman, containerd or CRI-O container, with the systemd or the cgroupfs driver.
pub(super) fn container_id(path: &str) -> Option<&str> {
    let leaf = path.rsplit('/').next()?;
    let id = leaf.trim_end_matches(".scope").rsplit(['-', ':']).next()?;
    // conmon supervises a container from a cgroup with the same ID.
    (id.len() == 64 && id.bytes().all(|b| b.is_ascii_hexdigit()) && !leaf.contains("-conmon-")).then_some(id)
}

/// Whether a cgroup is selected without an `include` pattern.
pub(super) fn is_default(path: &str) -> bool {
    let (parent, leaf) = path.rsplit_once('/').unwrap_or_default();
    if container_id(path).is_some() {
        return true;
    }

    // A user's manager has dozens of small services, and `systemd-run` invents a name for each command.
    if parent.contains("/user@") || leaf.starts_with("run-") || leaf.contains("-conmon-") {
        return false;
    }

    match leaf.rsplit_once('.').map(|(_, kind)| kind) {
        Some("service" | "slice") => true,
        Some("scope") => parent == "/machine.slice" || leaf == "init.scope" && parent.is_empty(),
        Some("mount" | "socket" | "swap") => false,
        // Pods and LXC containers, with the cgroupfs driver.
        _ => parent.is_empty() || parent == "/lxc" || parent.starts_with("/kubepods"),
    }
}

fn children(directory: &Path) -> std::io::Result<Vec<String>> {
    // Two links mean no subdirectories, which saves listing about 70 files of most cgroups.
    if std::fs::metadata(directory)?.nlink() == 2 {
        return Ok(Vec::new());
    }
    let entries = std::fs::read_dir(directory)?.filter_map(Result::ok);
    let directories = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    Ok(directories.filter_map(|entry| entry.file_name().into_string().ok()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognises_containers_and_the_default_selection() {
        let id = "0123456789abcdef".repeat(4);
        let check = |paths: &[&str], is_container: bool, is_selected: bool| {
            for path in paths.iter().map(|path| path.replace("ID", &id)) {
                assert_eq!(container_id(&path), is_container.then_some(id.as_str()), "{path}");
                assert_eq!(is_default(&path), is_selected, "{path}");
            }
        };
        let containers = [
            "/system.slice/docker-ID.scope",
            "/docker/ID",
            "/machine.slice/libpod-ID.scope",
            "/user.slice/user-1000.slice/user@1000.service/user.slice/libpod-ID.scope",
            "/kubepods.slice/kubepods-pod1_2.slice/cri-containerd-ID.scope",
            "/kubepods.slice/kubepods-pod1_2.slice/crio-ID.scope",
            "/system.slice/containerd.service/kubepods-pod1_2.slice:cri-containerd:ID",
            "/kubepods/burstable/pod1-2/ID",
            "/default/ID",
        ];
        check(&containers, true, true);
        let selected = [
            "/",
            "/init.scope",
            "/system.slice",
            "/system.slice/system-postgresql.slice/postgresql@15-main.service",
            "/user.slice/user-1000.slice/user@1000.service",
            "/machine.slice/machine-qemu\\x2d1\\x2ddb.scope",
            "/kubepods/burstable/pod1-2",
            "/lxc.payload.web",
            "/lxc/101",
        ];
        check(&selected, false, true);
        let others = [
            "/dev-mqueue.mount",
            "/system.slice/docker.socket",
            "/system.slice/run-u17.service",
            "/system.slice/systemd-udevd.service/udev",
            "/machine.slice/libpod-conmon-ID.scope",
            "/user.slice/user-1000.slice/session-4.scope",
            "/user.slice/user-1000.slice/user@1000.service/app.slice",
        ];
        check(&others, false, false);
    }
}
