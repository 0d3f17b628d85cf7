//! Finds the volumes, and the mounts that the agent cannot measure because it may not search a parent directory.

use super::recipe::agent_user;
use super::{Coverage, host_path, read_text};
use crate::sample::{HostPaths, is_remote, mount_filter};
use quorate_common::terminal::text::quoted;
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const DROP_INS: &str = "/etc/systemd/system/quorate-agent.service.d";
/// The mounts below these belong to sessions and containers.
const IGNORED: &str = "/run /var/snap /var/lib/containerd /var/lib/incus /var/lib/kubelet /var/lib/lxd";

/// The mount points and types in `/proc/PID/mounts`.
pub(crate) fn mount_table(text: &str) -> impl Iterator<Item = (String, &str)> {
    let escapes = [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")];
    text.lines().filter_map(move |line| {
        let mut words = line.split(' ').skip(1);
        let at = words.next()?;
        let kind = words.next()?;
        Some((escapes.iter().fold(at.to_owned(), |text, (code, plain)| text.replace(code, plain)), kind))
    })
}

/// The host's mount table; empty if it is unreadable. Blocks.
pub(crate) fn host_mounts(paths: &HostPaths) -> String {
    let mut tables = ["proc/1/mounts", "proc/self/mounts"].into_iter().map(|it| read_text(&paths.join(it)));
    tables.find(|it| !it.is_empty()).unwrap_or_default()
}

/// The mount points of the block devices and network filesystems that are meant to stay. Blocks.
pub(super) fn volumes(paths: &HostPaths) -> Vec<String> {
    let declared = declared_mounts(paths);
    let mut all = lasting_volumes(paths);
    all.retain(|at| declared.get(Path::new(at)).copied().unwrap_or(!Path::new(at).starts_with("/mnt")));
    all
}

/// Those that belong to no session, container or automounter, whether or not they are declared. Blocks.
pub(crate) fn lasting_volumes(paths: &HostPaths) -> Vec<String> {
    const PASSING: &str = "/media /snap /dev /proc /sys /etc /tmp /var/lib/docker /var/lib/snapd";
    let table = &host_mounts(paths);

    // An automounter unmounts what is idle.
    let automatic: Vec<String> = mount_table(table).filter(|it| it.1 == "autofs").map(|it| it.0).collect();
    let volume = |line: &str| {
        let (at, kind) = mount_table(line).next()?;
        let is_storage = line.starts_with("/dev/") && !["squashfs", "iso9660", "udf", "fuse"].contains(&kind)
            || kind == "zfs"
            || is_remote(kind.trim_start_matches("fuse").trim_start_matches('.'));
        let is_passing =
            IGNORED.split(' ').chain(PASSING.split(' ')).any(|it| at.starts_with(&format!("{it}/")))
                || ["/containers/", "/.zfs/"].into_iter().any(|it| at.contains(it))
                || automatic.iter().any(|it| Path::new(&at).starts_with(it));
        (is_storage && !is_passing && at != "/" && !at.contains(char::is_control)).then_some(at)
    };

    let mut all: Vec<String> = table.lines().filter_map(volume).collect();
    all.sort();
    all.dedup();
    all
}

/// The mount points in fstab and mount units, and whether each is permanent.
fn declared_mounts(paths: &HostPaths) -> BTreeMap<PathBuf, bool> {
    let mut all = BTreeMap::new();
    for line in read_text(&paths.join("etc/fstab")).lines().filter(|it| !it.trim_start().starts_with('#')) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let is_manual = words.get(3).is_some_and(|options| options.split(',').any(|it| it == "noauto"));
        all.extend(mount_table(&words.join(" ")).map(|(at, _)| (PathBuf::from(at), !is_manual)));
    }

    let units = std::fs::read_dir(paths.join("etc/systemd/system")).into_iter().flatten().flatten();
    for unit in units.map(|it| it.path()).filter(|it| it.extension().is_some_and(|end| end == "mount")) {
        let text = read_text(&unit);
        all.extend(
            text.lines()
                .filter_map(|it| it.trim().strip_prefix("Where="))
                .map(|at| (PathBuf::from(at), true)),
        );
    }
    all
}

/// Unlike `access`, this counts the thread's capabilities.
pub(crate) fn can_search(directory: &Path) -> bool {
    directory.join(".").metadata().is_ok()
}

/// A command has the service's user, but not the capabilities from its drop-ins.
pub(crate) fn reads_everything() -> bool {
    ["read-logs.conf", "ptrace.conf"].iter().any(|name| Path::new(DROP_INS).join(name).is_file())
}

/// The command that opens each unreachable mount, unless its path cannot be printed in one.
/// Only root sees a closed directory inside another. Blocks.
pub(crate) fn mount_grants(
    coverage: &Coverage<'_>,
    can_search: impl Fn(&Path) -> bool,
) -> BTreeMap<String, Option<String>> {
    let paths = &coverage.config.path;

    // On an open directory, the entry would take away the permission to list it.
    let is_closed = |directory: &Path| {
        let seen = host_path(paths, &directory.to_string_lossy());
        seen.metadata().is_ok_and(|it| it.mode() & 0o001 == 0) && !can_search(&seen)
    };
    let user = agent_user(coverage);

    // The entry overrides the permissions of the agent's groups, which a log pattern needs to list the directory.
    let entry = |directory: &Path| {
        is_closed(directory)
            .then(|| format!("u:{user}:{}", if coverage.collects(directory) { "rx" } else { "x" }))
    };
    grants(&host_mounts(paths), mount_filter(&coverage.config.sample), entry)
}

/// The command that opens each closed mount point; `None` if its path is unsafe to print. `entry` is the ACL entry that
/// a directory lacks.
fn grants(
    table: &str,
    is_selected: impl Fn(&str, &str) -> bool,
    entry: impl Fn(&Path) -> Option<String>,
) -> BTreeMap<String, Option<String>> {
    // A directory on a network mount may hang.
    let remote = mount_table(table).filter(|(_, kind)| is_remote(kind)).map(|(at, _)| at);
    let skipped: Vec<String> = remote.chain(IGNORED.split(' ').map(String::from)).collect();

    let mut closed = Vec::new();
    let mut measured = Vec::new();
    for line in table.lines() {
        let Some((at, kind)) = mount_table(line).next() else { continue };
        let parents = || Path::new(&at).ancestors().skip(1);
        let is_skipped = parents().any(|parent| skipped.iter().any(|it| parent == Path::new(it)));
        if is_skipped || kind.starts_with("fuse") || at.contains("/containers/") || !is_selected(&at, kind) {
            continue;
        }

        let mut arguments = Vec::new();
        for parent in parents() {
            if let Some(missing) = entry(parent) {
                arguments.push(format!("-m {} {}", quoted(Path::new(&missing)), quoted(parent)));
            }
        }

        let device = line.split(' ').next().filter(|it| it.starts_with("/dev/"));
        if !arguments.is_empty() {
            closed.push((device, at, format!("setfacl -P {}", arguments.join(" "))));
        } else if let Some(device) = device {
            measured.push(device);
        }
    }

    let mut commands = BTreeMap::new();
    for (device, at, command) in closed {
        // One open mount is enough to measure a device.
        if device.is_some_and(|it| measured.contains(&it)) {
            continue;
        }
        let is_printable = !at.contains(|c: char| c == '`' || c.is_control());
        commands.insert(at, is_printable.then_some(command));
    }
    commands
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grants_search_on_closed_parents_only() {
        let table = "/dev/a / ext4\nb /srv/my\\040private/open/wal xfs\nc /private ext4\nd /run/private/x tmpfs\n\
                     e /nas nfs4\nf /nas/private/x ext4\ng /home/private/x fuse.sshfs\n\
                     /dev/a /private/bind ext4\nh /private/proc proc\ni /`private/x ext4\n";
        let config = crate::sample::Config::default();
        let entry = |it: &Path| it.to_string_lossy().ends_with("private").then(|| "u:agent:x".to_owned());
        let found = grants(table, mount_filter(&config), entry);
        assert_eq!(found.len(), 2, "{found:?}");
        assert_eq!(
            found["/srv/my private/open/wal"].as_deref(),
            Some("setfacl -P -m u:agent:x '/srv/my private'")
        );
        assert_eq!(found["/`private/x"], None);
    }
}
