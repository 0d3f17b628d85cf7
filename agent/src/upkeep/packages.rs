//! Asks the package manager what it already knows. No list is refreshed.

use super::command::{output, system_command};
use super::obstacle;
use crate::changes::{read_fields, rpm};
use crate::config::AgentConfig;
use crate::discover::{entries, read_text};
use crate::sample::HostPaths;
use quorate_probe::upkeep::Obstacle;
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

const DPKG: &str = "var/lib/dpkg/status";
/// dpkg's changes that are not yet in its status file.
const DPKG_JOURNAL: &str = "var/lib/dpkg/updates";
const RPM: &[&str] = &["var/lib/rpm/rpmdb.sqlite", "var/lib/rpm/Packages.db", "var/lib/rpm/Packages"];
const LOCKS: &[&str] = &["var/lib/dpkg/lock-frontend", "var/lib/dpkg/lock", "var/lib/rpm/.rpm.lock"];
const UNFINISHED: &[&str] = &["half-installed", "unpacked", "half-configured", "reinstreq"];
/// RPM keeps several versions of these.
const INSTALL_ONLY: &[&str] = &["kernel", "kmod-", "gpg-pubkey"];
const QUERY_TIMEOUT_S: u32 = 120;
/// The exit code of `dnf check-update` if there are updates.
const DNF_HAS_UPDATES: i32 = 100;

/// The size and time of change of some files.
pub(super) type Stamp = Vec<(u64, i64, i64)>;

#[derive(Clone, Copy)]
pub(super) enum PackageSystem {
    Debian,
    Rpm,
}

#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub(super) struct Updates {
    pub all: Option<u32>,
    pub security: Option<u32>,
}

impl PackageSystem {
    pub(super) fn of(paths: &HostPaths) -> Option<PackageSystem> {
        let has = |file: &&str| paths.join(file).metadata().is_ok_and(|it| it.len() > 0);
        if has(&DPKG) {
            return Some(PackageSystem::Debian);
        }
        RPM.iter().any(has).then_some(PackageSystem::Rpm)
    }

    pub(super) fn database(self, paths: &HostPaths) -> Vec<PathBuf> {
        let files = match self {
            PackageSystem::Debian => &[DPKG, DPKG_JOURNAL][..],
            PackageSystem::Rpm => RPM,
        };
        files.iter().map(|file| paths.join(file)).collect()
    }

    /// The files that a refresh of the lists writes.
    pub(super) fn lists(self, paths: &HostPaths) -> Vec<PathBuf> {
        if let PackageSystem::Rpm = self {
            let repositories = ["var/cache/dnf", "var/cache/libdnf5"].map(|it| entries(&paths.join(it)));
            return repositories.iter().flatten().flat_map(|it| entries(&it.join("repodata"))).collect();
        }

        let mut files = entries(&paths.join("var/lib/apt/lists"));
        files.retain(|file| ["Release", "_Packages"].iter().any(|it| file.to_string_lossy().contains(it)));
        files
    }

    /// In a container, the package manager would answer for the container.
    pub(super) fn updates(self, config: &AgentConfig) -> Option<Updates> {
        if config.path.has_rootfs() {
            return None;
        }

        let run = |program, arguments: &[&str], codes: &[i32]| {
            let mut command = system_command(program, QUERY_TIMEOUT_S).ok()?;
            // The agent's sandbox has no writable `/tmp`. Root must not trust the agent's directory.
            if !rustix::process::geteuid().is_root() {
                command.env("TMPDIR", std::path::absolute(&config.state_dir).ok()?);
            }
            output(command.args(arguments), codes)
        };
        if let PackageSystem::Debian = self {
            let simulate = |words: &[&str]| {
                let query = [&["--simulate", "-o", "Dir::Log::Planner="], words].concat();
                Some(apt_updates(&run("apt-get", &query, &[0])?))
            };

            // The action `upgrade` installs only the first. A security fix that it keeps back is due all the same.
            let all = simulate(&["--with-new-pkgs", "upgrade"])?.all;
            return Some(Updates { all, security: simulate(&["dist-upgrade"])?.security });
        }

        let count = |filter: &[&str]| {
            let query = ["--cacheonly", "--quiet", "--setopt=*.skip_if_unavailable=0", "check-update"];
            let listing = run("dnf", &[&query, filter].concat(), &[0, DNF_HAS_UPDATES])?;
            Some(dnf_updates(&listing))
        };
        let all = count(&[])?;

        // Some distributions publish no advisories.
        let has_advisories =
            self.lists(&config.path).iter().any(|it| it.to_string_lossy().contains("updateinfo"));
        let security = match all {
            0 => Some(0),
            _ if has_advisories => count(&["--security"]),
            _ => None,
        };
        Some(Updates { all: Some(all), security })
    }
}

/// Counts them again only if the database has changed.
#[derive(Default)]
pub(super) struct BrokenPackages {
    stamp: Stamp,
    count: Option<u32>,
}

impl BrokenPackages {
    pub(super) fn count(&mut self, paths: &HostPaths) -> Option<u32> {
        let system = PackageSystem::of(paths)?;
        // A running installation looks like an interrupted one.
        if is_package_manager_busy(paths) {
            return None;
        }

        let stamp = stamp(&system.database(paths));
        if stamp != self.stamp || self.count.is_none() {
            self.stamp = stamp;
            self.count = match system {
                PackageSystem::Debian => dpkg_unfinished(paths),
                PackageSystem::Rpm => {
                    rpm(&["-qa", "--qf", "%{NAME}.%{ARCH}\\n"], paths).as_deref().map(rpm_duplicates)
                }
            };
        }
        self.count
    }

    pub(super) fn obstacle(&mut self, paths: &HostPaths) -> Option<Obstacle> {
        let count = self.count(paths).filter(|count| *count > 0)?;
        let fix = match PackageSystem::of(paths)? {
            PackageSystem::Debian => "run `dpkg --configure -a` and `apt-get -f install`",
            PackageSystem::Rpm => "run `dnf remove --duplicates`",
        };
        let problem = format!("the installation of {count} of its packages has not finished");
        Some(obstacle("packages:broken".to_owned(), problem, fix))
    }
}

/// Reads the kernel's list of locks, because only root can open the files.
pub(crate) fn is_package_manager_busy(paths: &HostPaths) -> bool {
    let held = read_text(&paths.join("proc/locks"));
    LOCKS.iter().filter_map(|lock| paths.join(lock).metadata().ok()).any(|file| {
        let major = rustix::fs::major(file.dev() as _);
        let minor = rustix::fs::minor(file.dev() as _);
        // On Btrfs and overlayfs, the list has another device than the file.
        let device = if major == 0 { String::new() } else { format!(" {major:02x}:{minor:02x}") };
        let id = format!("{device}:{} ", file.ino());

        // Only this kind of lock needs the permission to write.
        held.lines().any(|line| line.contains(&id) && line.contains("WRITE") && !line.contains("FLOCK"))
    })
}

pub(super) fn stamp(files: &[PathBuf]) -> Stamp {
    let present = files.iter().filter_map(|file| file.metadata().ok());
    present.map(|it| (it.len(), it.ctime(), it.ctime_nsec())).collect()
}

/// An upgrade is `Inst NAME [OLD] (NEW ORIGINS [ARCH])`. A new dependency has no old version.
pub(super) fn apt_updates(plan: &str) -> Updates {
    let installs = plan.lines().filter_map(|line| line.strip_prefix("Inst "));
    let origins: Vec<&str> =
        installs.filter_map(|line| line.split_once("] (")?.1.split(')').next()).collect();
    let security = origins.iter().filter(|it| it.to_ascii_lowercase().contains("-security")).count();
    Updates { all: Some(origins.len() as u32), security: Some(security as u32) }
}

/// A row starts with `NAME.ARCH`. The rest of a long row is indented on the next line.
pub(super) fn dnf_updates(listing: &str) -> u32 {
    let rows = listing.lines().take_while(|line| !line.starts_with("Obsoleting"));
    let names: BTreeSet<&str> = rows.filter_map(|row| row.split(' ').next()).collect();
    names.iter().filter(|name| name.contains('.')).count() as u32
}

/// An interrupted transaction leaves the old version beside the new one.
pub(super) fn rpm_duplicates(names: &str) -> u32 {
    let mut seen = BTreeSet::new();
    let single = names.lines().filter(|name| !INSTALL_ONLY.iter().any(|it| name.starts_with(it)));
    single.filter(|name| !seen.insert(*name)).count() as u32
}

fn dpkg_unfinished(paths: &HostPaths) -> Option<u32> {
    let mut count = 0;
    read_fields(&paths.join(DPKG), |key, value| {
        if key == "Status" && value.split(' ').any(|word| UNFINISHED.contains(&word)) {
            count += 1;
        }
    })?;

    let is_interrupted = entries(&paths.join(DPKG_JOURNAL)).iter().any(|file| file.extension().is_none());
    Some(u32::from(is_interrupted).max(count))
}
