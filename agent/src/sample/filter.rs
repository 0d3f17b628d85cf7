//! Include and exclude filters for disks, network interfaces and mounts, with the meaning of node_exporter's flags.

use super::Config;
use super::config::PatternError;
use quorate_regexp::Usage;
use regex::Regex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

const DISKS_EXCLUDE: &str = r"^(ram|loop|fd|(h|s|v|xv)d[a-z]|nvme\d+n\d+p)\d+$";
const MOUNT_POINTS_EXCLUDE: &str =
    "^/(dev|proc|run/credentials/.+|sys|var/lib/docker/.+|var/lib/containers/storage/.+)($|/)";
const FS_TYPES_EXCLUDE: &str = "^(autofs|binfmt_misc|bpf|cgroup|cgroup2|configfs|debugfs|devpts|devtmpfs|efivarfs|erofs|\
    fusectl|hugetlbfs|iso9660|mqueue|nsfs|overlay|proc|procfs|pstore|ramfs|rpc_pipefs|securityfs|selinuxfs|squashfs|\
    sysfs|tracefs)$";

/// Which disks have series.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct DiskstatsConfig {
    /// Regular expression for the only disks to collect, like `--collector.diskstats.device-include`. If set, the
    /// default of `device_exclude` does not apply.
    pub device_include: String,
    /// Regular expression for disks to leave out, like `--collector.diskstats.device-exclude`.
    pub device_exclude: String,
}

/// Which network interfaces have series, in the `network` and `netclass` collectors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct NetworkConfig {
    /// Regular expression for the only interfaces to collect, like `--collector.netdev.device-include`.
    pub device_include: String,
    /// Regular expression for interfaces to leave out, like `--collector.netdev.device-exclude` and
    /// `--collector.netclass.ignored-devices`.
    pub device_exclude: String,
}

/// Which mounts have series.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct FilesystemConfig {
    /// Regular expression for the only mount points to collect, like `--collector.filesystem.mount-points-include`. If
    /// set, the default of `mount_points_exclude` does not apply.
    pub mount_points_include: String,
    /// Regular expression for mount points to leave out, like `--collector.filesystem.mount-points-exclude`.
    pub mount_points_exclude: String,
    /// Regular expression for the only filesystem types to collect, like `--collector.filesystem.fs-types-include`. If
    /// set, the default of `fs_types_exclude` does not apply.
    pub fs_types_include: String,
    /// Regular expression for filesystem types to leave out, like `--collector.filesystem.fs-types-exclude`.
    pub fs_types_exclude: String,
}

impl Default for DiskstatsConfig {
    fn default() -> DiskstatsConfig {
        DiskstatsConfig { device_include: String::new(), device_exclude: DISKS_EXCLUDE.to_owned() }
    }
}

impl Default for FilesystemConfig {
    fn default() -> FilesystemConfig {
        FilesystemConfig {
            mount_points_include: String::new(),
            mount_points_exclude: MOUNT_POINTS_EXCLUDE.to_owned(),
            fs_types_include: String::new(),
            fs_types_exclude: FS_TYPES_EXCLUDE.to_owned(),
        }
    }
}

/// What a filter selects.
#[derive(Clone, Copy, Debug)]
pub(super) enum Subject {
    Disks,
    Interfaces,
    MountPoints,
    FsTypes,
}

/// Selects names by a pair of patterns.
pub(super) struct Filter {
    subject: Subject,
    config: Option<watch::Receiver<Config>>,
    patterns: Patterns,
}

#[derive(Default)]
struct Patterns {
    include: Option<Regex>,
    exclude: Option<Regex>,
    /// Whether `exclude` replaces the default pattern, or `include` does.
    is_custom: bool,
}

impl Filter {
    /// A filter with the default patterns.
    pub(crate) fn new(subject: Subject) -> Filter {
        Filter { subject, config: None, patterns: Patterns::default() }
    }

    /// Takes the patterns from `config`, now and after each reload.
    pub(crate) fn follow(&mut self, config: &watch::Receiver<Config>) {
        self.config = Some(config.clone());
        self.load();
    }

    /// Applies a reload, if there was one.
    pub(crate) fn refresh(&mut self) {
        if self.config.as_ref().is_some_and(|config| config.has_changed().unwrap_or(false)) {
            self.load();
        }
    }

    pub(crate) fn selects(&self, name: &[u8]) -> bool {
        let name = String::from_utf8_lossy(name);
        let Patterns { include, exclude, is_custom } = &self.patterns;
        if !is_custom {
            return !self.subject.is_excluded_by_default(&name);
        }
        include.as_ref().is_none_or(|include| include.is_match(&name))
            && exclude.as_ref().is_none_or(|exclude| !exclude.is_match(&name))
    }

    fn load(&mut self) {
        // Invalid patterns were reported when the configuration was loaded.
        if let Some(config) = &mut self.config
            && let Ok(patterns) = self.subject.compile(&config.borrow_and_update())
        {
            self.patterns = patterns;
        }
    }
}

/// Whether a mount point with a filesystem type has series.
pub(crate) fn mount_filter(config: &Config) -> impl Fn(&str, &str) -> bool {
    let [points, types] = [Subject::MountPoints, Subject::FsTypes].map(|subject| Filter {
        patterns: subject.compile(config).unwrap_or_default(),
        ..Filter::new(subject)
    });
    move |point, kind| points.selects(point.as_bytes()) && types.selects(kind.as_bytes())
}

/// Validates the patterns of all filters.
pub(super) fn check(config: &Config) -> Result<(), PatternError> {
    let all = [Subject::Disks, Subject::Interfaces, Subject::MountPoints, Subject::FsTypes];
    all.into_iter().try_for_each(|subject| subject.compile(config).map(drop))
}

impl Subject {
    fn compile(self, config: &Config) -> Result<Patterns, PatternError> {
        let disks = &config.diskstats;
        let network = &config.network;
        let mounts = &config.filesystem;
        let (key, include, exclude, default) = match self {
            Subject::Disks => {
                ("diskstats.device", &disks.device_include, &disks.device_exclude, DISKS_EXCLUDE)
            }
            Subject::Interfaces => ("network.device", &network.device_include, &network.device_exclude, ""),
            Subject::MountPoints => (
                "filesystem.mount_points",
                &mounts.mount_points_include,
                &mounts.mount_points_exclude,
                MOUNT_POINTS_EXCLUDE,
            ),
            Subject::FsTypes => {
                ("filesystem.fs_types", &mounts.fs_types_include, &mounts.fs_types_exclude, FS_TYPES_EXCLUDE)
            }
        };

        let compile = |end: &str, pattern: &str| {
            let regex = (!pattern.is_empty()).then(|| quorate_regexp::compile(pattern, Usage::Search));
            regex.transpose().map_err(|why| PatternError { field: format!("{key}_{end}"), why })
        };
        Ok(Patterns {
            include: compile("include", include)?,
            exclude: if exclude == default { None } else { compile("exclude", exclude)? },
            is_custom: !include.is_empty() || exclude != default,
        })
    }

    /// Matches as the default pattern does. An agent with default settings then never pages in the regex compiler.
    fn is_excluded_by_default(self, name: &str) -> bool {
        match self {
            Subject::Disks => is_partition_or_virtual(name),
            Subject::Interfaces => false,
            Subject::MountPoints => {
                let is_at = |top: &&str| {
                    name.strip_prefix(top).is_some_and(|it| it.is_empty() || it.starts_with('/'))
                };
                let is_below = |top: &&str| name.strip_prefix(top).is_some_and(|rest| !rest.is_empty());
                ["/dev", "/proc", "/sys"].iter().any(is_at)
                    || ["/run/credentials/", "/var/lib/docker/", "/var/lib/containers/storage/"]
                        .iter()
                        .any(is_below)
            }
            Subject::FsTypes => {
                FS_TYPES_EXCLUDE.trim_matches(['^', '(', ')', '$']).split('|').any(|it| it == name)
            }
        }
    }
}

/// RAM disks, loop devices, floppies, and partitions of disks with a letter or of NVMe disks.
fn is_partition_or_virtual(name: &str) -> bool {
    let stem = name.trim_end_matches(|c: char| c.is_ascii_digit());
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    let is_lettered = |kind: &&str| matches!(stem.strip_prefix(kind).map(str::as_bytes), Some([b'a'..=b'z']));
    let nvme = || stem.strip_prefix("nvme")?.strip_suffix('p')?.split_once('n');
    stem.len() < name.len()
        && (["ram", "loop", "fd"].contains(&stem)
            || ["hd", "sd", "vd", "xvd"].iter().any(is_lettered)
            || nvme().is_some_and(|(controller, namespace)| is_number(controller) && is_number(namespace)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_match_as_their_patterns_do() {
        let disks = "sda sda1 sdaa1 xvda10 vda nvme0n1 nvme0n1p2 nvme0c0n1 nvme0c0n1p1 mmcblk0p1 loop7 loop ram0 zram0 \
            fd0 dm-0 md127 cciss/c0d0 7";
        let points = "/ /dev /dev/shm /devices /proc/x /sys /system /run /run/credentials /run/credentials/a \
            /var/lib/docker /var/lib/docker/x/y /var/lib/docker2/x /var/lib/containers/storage \
            /var/lib/containers/storage/overlay /host/dev";
        let types = "autofs ext4 cgroup2 erofs fusectl fuse fuse.sshfs squashfs sysfs tracefs tmpfs zfs";
        for (subject, pattern, names) in [
            (Subject::Disks, DISKS_EXCLUDE, disks),
            (Subject::MountPoints, MOUNT_POINTS_EXCLUDE, points),
            (Subject::FsTypes, FS_TYPES_EXCLUDE, types),
        ] {
            let (filter, regex) = (Filter::new(subject), Regex::new(pattern).unwrap());
            for name in names.split_whitespace() {
                assert_eq!(filter.selects(name.as_bytes()), !regex.is_match(name), "{name}");
            }
        }
    }

    #[test]
    fn patterns_are_unanchored_and_follow_a_reload() {
        let (sender, config) = watch::channel(Config::default());
        let mut filter = Filter::new(Subject::Disks);
        filter.follow(&config);
        for (include, exclude, expect) in [
            ("", DISKS_EXCLUDE, "sda dm-0"),
            ("", "", "sda sda1 dm-0 loop0"),
            ("", r"m-\d", "sda sda1 loop0"),
            ("^sd", DISKS_EXCLUDE, "sda sda1"),
            ("sd|dm", "1$", "sda dm-0"),
        ] {
            let diskstats =
                DiskstatsConfig { device_include: include.into(), device_exclude: exclude.into() };
            sender.send_replace(Config { diskstats, ..Config::default() });
            filter.refresh();
            let names = ["sda", "sda1", "dm-0", "loop0"].into_iter();
            let selected: Vec<&str> = names.filter(|name| filter.selects(name.as_bytes())).collect();
            assert_eq!(selected.join(" "), expect, "{include} {exclude}");
        }
    }

    #[test]
    fn an_invalid_pattern_names_its_key() {
        let config: Config = serde_json::from_str(r#"{"filesystem":{"fs_types_include":"(ext4"}}"#).unwrap();
        let error = config.check_patterns().unwrap_err().to_string();
        assert!(
            error.starts_with("`sample.filesystem.fs_types_include` is not a regular expression: "),
            "{error}"
        );
        assert!(!Config::default().needs_restart(&config));
    }
}
