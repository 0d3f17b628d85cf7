//! Finds the updates that are installed but not in effect.

use super::packages::PackageSystem;
use crate::discover::{boot_time_s, entries, service_processes};
use crate::sample::HostPaths;
use quorate_probe::upkeep::Due;
use rustix::io::Errno;
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

/// Elsewhere, programs delete the code that they have unpacked or generated.
const INSTALLED: &[&str] = &["usr/", "lib/", "lib64/", "bin/", "sbin/", "opt/"];
/// It ends by itself after an upgrade.
const ROLLOUT_UNIT: &str = "quorate-rollout.service";
const SERVICES_MAX: usize = 100;

/// Has only `reboot` and `kernel`.
pub(super) fn signs(paths: &HostPaths) -> Due {
    let mut due = Due::default();
    let is_asked = ["run/reboot-required", "run/reboot-needed"].iter().any(|it| paths.join(it).is_file());
    if is_asked || PackageSystem::of(paths).is_some() {
        due.reboot = Some(is_asked);
    }
    due.kernel = has_newer_kernel(paths);
    due
}

/// `None` unless the memory map of every service can be read.
pub(super) fn outdated_services(paths: &HostPaths) -> Option<Vec<String>> {
    if !paths.join("run/systemd/system").is_dir() {
        return None;
    }
    // Spares an unprivileged agent the listing, which may also hide other users' processes from it.
    std::fs::File::open(paths.join("proc/1/maps")).ok()?;

    let mut outdated = BTreeSet::new();
    for (pid, unit) in service_processes(paths) {
        if unit == ROLLOUT_UNIT || outdated.contains(&unit) {
            continue;
        }

        let maps = match std::fs::read(paths.join(format!("proc/{pid}/maps"))) {
            Ok(maps) => maps,
            Err(error) if matches!(Errno::from_io_error(&error), Some(Errno::NOENT | Errno::SRCH)) => {
                continue;
            }
            Err(_) => return None,
        };
        if String::from_utf8_lossy(&maps).lines().any(is_replaced_code) {
            outdated.insert(unit);
        }
    }
    Some(outdated.into_iter().take(SERVICES_MAX).collect())
}

fn is_replaced_code(mapping: &str) -> bool {
    let Some(mapping) = mapping.strip_suffix(" (deleted)") else { return false };
    let Some((columns, path)) = mapping.split_once('/') else { return false };
    let is_code = columns.split(' ').nth(1).is_some_and(|permissions| permissions.contains('x'));
    let is_temporary = path.contains("/tmp/") || path.contains("/temp/");
    is_code && !is_temporary && INSTALLED.iter().any(|directory| path.starts_with(directory))
}

pub(super) fn is_container(paths: &HostPaths) -> bool {
    paths.is_system_container()
        || [".dockerenv", "run/.containerenv"].iter().any(|it| paths.join(it).is_file())
}

fn has_newer_kernel(paths: &HostPaths) -> Option<bool> {
    if is_container(paths) {
        return Some(false);
    }

    let running = std::fs::read_to_string(paths.join("proc/sys/kernel/osrelease")).ok()?;
    let running = running.trim();
    let is_newer =
        |release: &str| flavour(release) == flavour(running) && version(release) > version(running);

    // Debian replaces a kernel under the same name while its ABI stays.
    let mut kernels = installed_kernels(paths);
    kernels.retain(|(release, _)| release == running || is_newer(release));

    let installed_s = kernels.iter().filter_map(|(_, image)| Some(image.metadata().ok()?.ctime())).max()?;
    if installed_s > boot_time_s(paths)?.cast_signed() {
        return Some(true);
    }

    // A newer one that this boot has passed over may be pinned out, or may have failed to start.
    if kernels.iter().all(|(release, _)| release == running) { Some(false) } else { None }
}

/// The words after the version, as in Debian's `-cloud-amd64` or RHEL's `+debug`.
fn flavour(release: &str) -> Vec<&str> {
    let is_version = |part: &&str| part.starts_with(|c: char| c.is_ascii_digit());
    let words: Vec<&str> = release.split('-').skip_while(is_version).collect();
    if words.is_empty() { release.split('+').skip(1).collect() } else { words }
}

/// Releases and their images.
fn installed_kernels(paths: &HostPaths) -> Vec<(String, PathBuf)> {
    let kernel = |image: PathBuf| {
        let release = image.file_name()?.to_str()?.strip_prefix("vmlinuz-")?.to_owned();
        Some((release, image))
    };
    entries(&paths.join("boot")).into_iter().filter_map(kernel).collect()
}

/// The numbers before the distribution's tag, flavour and architecture.
fn version(release: &str) -> Vec<u64> {
    release.split(['.', '-', '+']).map_while(|part| part.parse().ok()).collect()
}
