//! Where the host's files are, for an agent that runs in a container. The options match node_exporter's.

use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// Symbolic links followed per path, as in the kernel.
const LINKS_MAX: u32 = 40;

/// Where the host's filesystems are mounted, for an agent in a container.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct HostPaths {
    /// The host's `/proc`. The flag `--path.procfs` overrides it.
    pub procfs: PathBuf,
    /// The host's `/sys`. The flag `--path.sysfs` overrides it.
    pub sysfs: PathBuf,
    /// The host's root filesystem, with all mounts below it. The flag `--path.rootfs` overrides it.
    pub rootfs: PathBuf,
}

/// Where collectors read, and where they keep what must outlive the agent.
pub(crate) struct Directories<'a> {
    pub root: &'a HostPaths,
    pub state: Option<&'a Path>,
}

/// A path does not lead to the host filesystem that its key names.
#[derive(Debug, thiserror::Error)]
#[error("`path.{key}` is `{}`, expected the absolute path at which the host's `{host}` is mounted", path.display())]
pub struct HostPathError {
    key: &'static str,
    path: PathBuf,
    host: PathBuf,
    source: std::io::Error,
}

impl Default for HostPaths {
    fn default() -> HostPaths {
        HostPaths::below(Path::new("/"))
    }
}

impl HostPaths {
    /// The paths of a host whose whole tree is at `root`.
    pub fn below(root: &Path) -> HostPaths {
        HostPaths { procfs: root.join("proc"), sysfs: root.join("sys"), rootfs: root.to_owned() }
    }

    /// Validates the paths that are not at their defaults. Collectors skip missing files, so a wrong path would
    /// otherwise only make metrics disappear.
    ///
    /// # Errors
    /// A path is relative, or lacks an entry that the host's filesystem always has.
    pub fn check(&self) -> Result<(), HostPathError> {
        let HostPaths { procfs, sysfs, rootfs } = HostPaths::default();
        let all = [
            ("procfs", &self.procfs, procfs, "stat"),
            ("sysfs", &self.sysfs, sysfs, "class"),
            ("rootfs", &self.rootfs, rootfs, "etc"),
        ];
        for (key, path, host, entry) in all.into_iter().filter(|(_, path, host, _)| *path != host) {
            has_entry(path, entry).map_err(|source| HostPathError {
                key,
                path: path.clone(),
                host,
                source,
            })?;
        }
        Ok(())
    }

    /// The host's name from its `/etc/hostname`. `None` without a separate `rootfs`, or if the file has no name: the
    /// kernel's name then applies. procfs is no help, because it shows the name in the reader's UTS namespace.
    pub fn hostname(&self) -> Option<String> {
        let text = self.has_rootfs().then(|| std::fs::read_to_string(self.join("etc/hostname")))?.ok()?;
        text.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('#')).map(str::to_owned)
    }

    /// Whether the host's root differs from the agent's.
    pub(crate) fn has_rootfs(&self) -> bool {
        self.rootfs != Path::new("/")
    }

    /// Whether the host shares its kernel with others, as under LXC or systemd-nspawn.
    pub(crate) fn is_system_container(&self) -> bool {
        self.join("run/systemd/container").is_file()
    }

    /// The location of a host file, given relative to the host's root, such as `proc/stat`.
    pub(crate) fn join(&self, file: impl AsRef<Path>) -> PathBuf {
        let file = file.as_ref();
        if let Ok(rest) = file.strip_prefix("proc") {
            // `/proc/net` shows the reader's network namespace, and PID 1 is in the host's.
            let is_of_init = rest.starts_with("net")
                && *self != HostPaths::default()
                && self.procfs.join("1/net").is_dir();
            if is_of_init { self.procfs.join("1").join(rest) } else { self.procfs.join(rest) }
        } else if let Ok(rest) = file.strip_prefix("sys") {
            self.sysfs.join(rest)
        } else if self.has_rootfs() {
            let mut links = LINKS_MAX;
            self.rootfs.join(self.resolve(PathBuf::new(), file, &mut links))
        } else {
            self.rootfs.join(file)
        }
    }

    /// Follows symbolic links from `at` as the host would: the kernel would resolve an absolute one in the container.
    /// `at` and the result are relative to `rootfs`.
    fn resolve(&self, mut at: PathBuf, path: &Path, links: &mut u32) -> PathBuf {
        for part in path {
            if part == "/" {
                at.clear();
            } else if part == ".." {
                at.pop();
            } else if let Ok(target) = std::fs::read_link(self.rootfs.join(&at).join(part))
                && *links > 0
            {
                *links -= 1;
                at = self.resolve(at, &target, links);
            } else {
                at.push(part);
            }
        }
        at
    }
}

fn has_entry(directory: &Path, entry: &str) -> std::io::Result<()> {
    if !directory.is_absolute() {
        return Err(std::io::Error::other("it is not absolute"));
    }
    std::fs::metadata(directory)?;
    match std::fs::symlink_metadata(directory.join(entry)) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            Err(std::io::Error::other(format!("it contains no `{entry}`")))
        }
        found => found.map(drop),
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::super::golden::Tree;
    use super::*;
    use quorate_common::error::chain;
    use std::os::unix::fs::symlink;

    #[test]
    fn maps_each_file_to_its_filesystem() {
        let paths = HostPaths { procfs: "/p".into(), sysfs: "/s".into(), rootfs: "/nowhere".into() };
        let files = ["proc/stat", "sys/class/net", "etc/passwd", "system/x"].map(|file| paths.join(file));
        assert_eq!(
            files,
            ["/p/stat", "/s/class/net", "/nowhere/etc/passwd", "/nowhere/system/x"].map(PathBuf::from)
        );
        assert_eq!(HostPaths::default().join("proc/net/dev"), Path::new("/proc/net/dev"));
        let tree = Tree::empty();
        tree.write("proc/1/net/dev", "");
        assert_eq!(tree.root().join("proc/net/dev"), tree.root().procfs.join("1/net/dev"));
    }

    #[test]
    fn follows_absolute_links_within_the_host() {
        let tree = Tree::empty();
        let paths = tree.root();
        assert_eq!(paths.hostname(), None);
        tree.write("store/etc/hostname", "# comment\n\ndb-3.example.org\n");
        tree.write("etc/passwd", "");
        for (target, link) in [
            ("/store/etc", "etc/static"),
            ("../etc/static/hostname", "etc/hostname"),
            ("/etc/loop", "etc/loop"),
        ] {
            symlink(target, paths.rootfs.join(link)).unwrap();
        }
        assert_eq!(paths.hostname().as_deref(), Some("db-3.example.org"));
        assert_eq!(paths.join("etc/loop"), paths.rootfs.join("etc/loop"));
    }

    #[test]
    fn errors_name_the_key_and_the_cause() {
        let tree = Tree::empty();
        let check = |paths: HostPaths, key: &str, cause: &str| {
            let error = chain(&paths.check().unwrap_err());
            assert!(error.starts_with(&format!("`path.{key}` is `")) && error.contains(cause), "{error}");
        };
        check(HostPaths { sysfs: "sys".into(), ..HostPaths::default() }, "sysfs", "it is not absolute");
        check(tree.root().clone(), "procfs", "it contains no `stat`");
        tree.write("proc/stat", "");
        check(tree.root().clone(), "sysfs", "No such file");
        tree.write("sys/class/x", "");
        check(tree.root().clone(), "rootfs", "it contains no `etc`");
        tree.write("etc/x", "");
        tree.root().check().unwrap();
    }
}
