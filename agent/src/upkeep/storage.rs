//! Finds the filesystems and disks that a boot would miss or wait for.

use super::boot_obstacle;
use super::reboot::is_container;
use crate::discover::{entries, host_mounts, host_path, lasting_volumes, mount_table, read_text};
use crate::sample::HostPaths;
use quorate_probe::upkeep::Obstacle;
use std::path::Path;

/// The options of crypttab with which a disk needs no passphrase at boot.
const UNATTENDED: &[&str] = &["noauto", "keyscript", "tpm2-device", "_netdev", "try-empty-password"];

/// A line of fstab or of the mount table.
struct Entry {
    device: String,
    point: String,
    kind: String,
    options: String,
}

/// `boot_mounts` are the mount points that have a unit instead of an entry.
pub(super) fn obstacles(paths: &HostPaths, boot_mounts: &[String]) -> Vec<Obstacle> {
    let mounted = parse(&host_mounts(paths));
    let mut declared = parse(&read_text(&paths.join("etc/fstab")));
    declared.retain(|entry| !has_option(&entry.options, "noauto"));

    let volumes = lasting_volumes(paths);
    let mut found = Vec::new();
    for mount in mounted.iter().filter(|it| volumes.contains(&it.point) && !is_mounted_for_host(it, paths)) {
        let point = &mount.point;
        if !boot_mounts.contains(point) && !declared.iter().any(|entry| entry.is_at(point)) {
            let problem = format!("{point} is mounted, but nothing mounts it at boot");
            found.push(boot_obstacle(format!("mount:{point}"), problem, "add it to /etc/fstab"));
        }
    }

    if !is_container(paths) {
        found.extend(declared.iter().filter_map(|entry| missing_device(entry, &mounted, paths)));
        found.extend(full_boot(paths));
    }
    found
}

/// The encrypted disks that ask for a passphrase. On RPM hosts, only root can read the table.
pub(super) fn locked_disks(paths: &HostPaths) -> Vec<Obstacle> {
    let locked = |line: &str| {
        let mut words = line.split_whitespace();
        let name = words.next().filter(|word| !word.starts_with('#'))?;
        let has_key = words.nth(1).is_some_and(|key| !["none", "-"].contains(&key));
        let options = words.next().unwrap_or_default();

        let has_default_key = paths.join(format!("etc/cryptsetup-keys.d/{name}.key")).is_file();
        if has_key || has_default_key || UNATTENDED.iter().any(|option| has_option(options, option)) {
            return None;
        }

        let problem = format!("the encrypted disk {name} asks for a passphrase at boot");
        Some(boot_obstacle(format!("disk:{name}"), problem, "give it a key in /etc/crypttab"))
    };
    read_text(&paths.join("etc/crypttab")).lines().filter_map(locked).collect()
}

/// ZFS mounts its own datasets. A container cannot have mounted a disk that it does not have.
fn is_mounted_for_host(mount: &Entry, paths: &HostPaths) -> bool {
    let is_disk = mount.device.starts_with("/dev/") && !mount.device.starts_with("/dev/loop");
    mount.kind == "zfs" || is_disk && is_container(paths) && is_missing(&mount.device, paths)
}

fn missing_device(entry: &Entry, mounted: &[Entry], paths: &HostPaths) -> Option<Obstacle> {
    let Entry { device, point, options, .. } = entry;
    let is_spare = has_option(options, "nofail") && !mounted.iter().any(|mount| mount.is_at(point));
    if is_spare || !is_missing(device, paths) {
        return None;
    }

    let problem = format!("/etc/fstab names the missing device {device} for {point}");
    Some(boot_obstacle(format!("device:{device}"), problem, "correct or remove the entry"))
}

fn is_missing(device: &str, paths: &HostPaths) -> bool {
    let path = match device.split_once('=') {
        // Without udev, a tag has no link.
        Some((tag @ ("UUID" | "LABEL" | "PARTUUID" | "PARTLABEL"), value))
            if paths.join("dev/disk").is_dir() =>
        {
            let name = value.trim_matches('"').replace("\\040", "\\x20").replace('/', "\\x2f");
            format!("/dev/disk/by-{}/{name}", tag.to_ascii_lowercase())
        }
        _ if device.starts_with("/dev/") && device != "/dev/root" => device.to_owned(),
        _ => return false,
    };
    matches!(host_path(paths, &path).try_exists(), Ok(false))
}

/// An upgrade writes a new initramfs beside the old one.
fn full_boot(paths: &HostPaths) -> Option<Obstacle> {
    let boot = paths.join("boot");
    let size = |file: &Path| {
        let name = file.file_name()?.to_str()?;
        if name.starts_with("initr") && !name.contains("rescue") {
            Some(file.metadata().ok()?.len())
        } else {
            None
        }
    };
    let needed = entries(&boot).iter().filter_map(|file| size(file)).max()?;

    let space = rustix::fs::statvfs(&boot).ok()?;
    let free = space.f_bfree.saturating_mul(space.f_frsize);
    if free >= needed {
        return None;
    }

    let problem = format!("/boot has {} MiB free, and an initramfs takes {} MiB", free >> 20, needed >> 20);
    Some(boot_obstacle("space:/boot".to_owned(), problem, "remove old kernels"))
}

fn parse(table: &str) -> Vec<Entry> {
    let entry = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let device = words.first().filter(|word| !word.starts_with('#'))?.to_string();
        let options = words.get(3).copied().unwrap_or_default().to_owned();

        let line = words.join(" ");
        let (point, kind) = mount_table(&line).next()?;
        Some(Entry { device, point, kind: kind.to_owned(), options })
    };
    table.lines().filter_map(entry).collect()
}

fn has_option(options: &str, name: &str) -> bool {
    options.split(',').any(|option| option.split('=').next() == Some(name))
}

impl Entry {
    /// Ignores a trailing slash.
    fn is_at(&self, point: &str) -> bool {
        Path::new(&self.point) == Path::new(point)
    }
}
