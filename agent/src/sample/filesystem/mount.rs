//! Parses the mount table in `/proc/1/mounts`.

use super::super::Sink;
use super::super::error::SampleError;
use super::super::quota::Priority;
use super::super::text::Lines;
use super::hidden::parents;
use std::collections::HashMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// Filesystems served by another machine or process, which can block. FUSE filesystems count too.
const REMOTE: [&str; 20] = [
    "9p",
    "afs",
    "beegfs",
    "ceph",
    "cifs",
    "coda",
    "davfs",
    "glusterfs",
    "gpfs",
    "lustre",
    "ncpfs",
    "nfs",
    "nfs4",
    "ocfs2",
    "orangefs",
    "prl_fs",
    "smb3",
    "smbfs",
    "vboxsf",
    "virtiofs",
];
/// Directories with the volumes of pods and containers, and with other mounts that come by the hundred.
const GUEST_DIRECTORIES: [&str; 6] =
    ["/kubelet/", "/run/containerd/", "/run/docker/", "/run/k3s/", "/run/user/", "/snap/"];

/// Whether a filesystem is served by another machine or process.
pub fn is_remote(kind: &str) -> bool {
    REMOTE.contains(&kind) || kind.starts_with("fuse")
}

/// A file system and where it is mounted.
#[derive(Debug, PartialEq)]
pub(super) struct Mount {
    pub device: Vec<u8>,
    pub point: Vec<u8>,
    pub kind: Vec<u8>,
    /// As it was mounted on the host: to a sandboxed agent everything may look read-only.
    pub is_read_only: bool,
    /// ext4 stopped writing after an error. Recent kernels then leave `rw` in the options and add `emergency_ro`.
    pub is_emergency_read_only: bool,
}

impl Mount {
    /// A key that identifies the mount.
    pub(crate) fn key(&self) -> Vec<u8> {
        [&self.device[..], &self.point, &self.kind].join(&b'\n')
    }

    /// Whether `statvfs` on it can block indefinitely.
    pub(crate) fn is_remote(&self) -> bool {
        is_remote(std::str::from_utf8(&self.kind).unwrap_or_default())
    }

    /// The host in `host:/export` or `//host/share`; otherwise the whole device.
    pub(crate) fn server(&self) -> &[u8] {
        let device = self.device.strip_prefix(b"//").unwrap_or(&self.device);
        device.split(|b| *b == b'/').next().filter(|host| !host.is_empty()).unwrap_or(device)
    }

    pub(crate) fn priority(&self) -> Priority {
        let point = String::from_utf8_lossy(&self.point);
        let is_guest = GUEST_DIRECTORIES.iter().any(|directory| point.contains(directory));
        let is_block = self.device.starts_with(b"/dev/") && !self.device.starts_with(b"/dev/loop");
        let is_pool = self.kind == b"zfs" && !self.device.contains(&b'/');
        match (is_block || is_pool, is_guest) {
            _ if point == "/" => Priority::Essential,
            (true, false) => Priority::Primary,
            (true, true) | (false, false) => Priority::Stacked,
            (false, true) => Priority::Guest,
        }
    }
}

/// The selected mounts of a mount table.
pub(super) struct Table {
    pub mounts: Vec<Mount>,
    /// Whether one is listed before a mount on a parent directory, which may hide it.
    pub may_hide: bool,
}

/// Parses a table. A later mount on the same mount point hides the earlier one. With `root`, only the mounts at or
/// below it are listed, with their mount points as seen from there.
pub(super) fn parse(
    mut lines: Lines<'_>,
    root: Option<&Path>,
    is_selected: impl Fn(&Mount) -> bool,
    out: &mut Sink,
) -> Result<Table, SampleError> {
    let mut selected = Vec::new();
    let mut last_lines = HashMap::new();
    let mut number = 0;
    lines.each(out, |line, _| {
        let mut fields = line.fields();
        let (Some(device), Some(point), Some(kind)) = (fields.next(), fields.next(), fields.next()) else {
            return Err(line.error("expected device, mount point and type"));
        };

        let options = fields.next().unwrap_or_default();
        let has = |wanted: &[u8]| options.split(|byte| *byte == b',').any(|option| option == wanted);
        let is_emergency_read_only = has(b"emergency_ro");
        let is_read_only = has(b"ro") || is_emergency_read_only;
        let device = unescape(device);
        let mut point = unescape(point);
        if let Some(root) = root {
            let Ok(rest) = Path::new(OsStr::from_bytes(&point)).strip_prefix(root) else { return Ok(()) };
            point = [b"/", rest.as_os_str().as_bytes()].concat();
        }

        number += 1_usize;
        last_lines.insert(point.clone(), number);

        let mount = Mount { device, point, kind: unescape(kind), is_read_only, is_emergency_read_only };
        if is_selected(&mount) {
            selected.push((number, mount));
        }
        Ok(())
    })?;

    let is_later = |point: &[u8], number: &usize| last_lines.get(point).is_some_and(|last| last > number);
    selected.retain(|(number, mount)| !is_later(&mount.point, number));
    let may_hide =
        selected.iter().any(|(number, mount)| parents(&mount.point).any(|it| is_later(it, number)));
    Ok(Table { mounts: selected.into_iter().map(|(_, mount)| mount).collect(), may_hide })
}

/// The kernel writes white space and backslashes as three octal digits.
pub(super) fn unescape(text: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(text.len());
    let mut rest = text;
    while let [first, tail @ ..] = rest {
        let octal = |b: &u8| (b'0'..=b'7').contains(b);
        rest = match (first, tail) {
            (b'\\', [a @ b'0'..=b'3', b, c, tail @ ..]) if octal(b) && octal(c) => {
                plain.push((a - b'0') << 6 | (b - b'0') << 3 | (c - b'0'));
                tail
            }
            _ => {
                plain.push(*first);
                tail
            }
        };
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_escapes_and_keeps_the_top_mount() {
        let text = "/dev/vda / ext4 rw 0 0\nodd\n /x\ry tmpfs rw 0 0\nnas:/x /mnt nfs4 rw 0 0\n\
            sshfs /home/a fuse.sshfs rw 0 0\n/dev/vdb /a\\040b\\134 xfs rw 0 0\n\
            /dev/vdc /devices xfs rw 0 0\n/dev/vdd /a\\040b\\134 btrfs rw 0 0\n/dev/é! /\\303\\251 vfat rw 0 0\n";
        let mounts =
            parse(Lines::new(Path::new("mounts"), text.as_bytes()), None, |_| true, &mut Sink::default())
                .unwrap()
                .mounts;
        let describe = mounts.iter().map(|mount| {
            let key = String::from_utf8(mount.key()).unwrap().replace('\n', " ");
            key + if mount.is_remote() { ", remote" } else { "" }
        });
        let expect = [
            "/dev/vda / ext4",
            " /x\ry tmpfs",
            "nas:/x /mnt nfs4, remote",
            "sshfs /home/a fuse.sshfs, remote",
            "/dev/vdc /devices xfs",
            "/dev/vdd /a b\\ btrfs",
            "/dev/é! /é vfat",
        ];
        assert_eq!(describe.collect::<Vec<_>>(), expect);
    }

    #[test]
    fn local_filesystems_outrank_datasets_and_pod_volumes() {
        let text = "tank/root / zfs\n/dev/sdb /var/lib/kubelet xfs\ntank /tank zfs\ntank/a /tank/a zfs\n\
            /dev/sdc /var/lib/kubelet/pods/1/v ext4\ntmpfs /var/lib/kubelet/pods/1/token tmpfs\n";
        let table =
            parse(Lines::new(Path::new("mounts"), text.as_bytes()), None, |_| true, &mut Sink::default());
        let priorities: Vec<Priority> = table.unwrap().mounts.iter().map(Mount::priority).collect();
        use Priority::{Essential, Guest, Primary, Stacked};
        assert_eq!(priorities, [Essential, Primary, Primary, Stacked, Stacked, Guest]);
    }
}
