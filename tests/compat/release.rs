//! The fixtures of the pinned releases.

use std::path::{Path, PathBuf};
use std::process::Command;

/// The fixture directory of one release.
pub struct Release(PathBuf);

impl Release {
    /// Every pinned release.
    pub fn all() -> Vec<Release> {
        let root = root();
        let releases: Vec<_> = entries(&root).into_iter().filter(|path| path.is_dir()).map(Release).collect();
        assert!(!releases.is_empty(), "no releases in {}", root.display());
        releases
    }

    /// The releases from the first that has a fixture. Earlier ones lack the feature that it covers.
    pub fn with(name: &str) -> Vec<Release> {
        let releases: Vec<_> = Release::all().into_iter().skip_while(|release| !release.has(name)).collect();
        assert!(!releases.is_empty(), "no release has {name}");
        releases
    }

    /// The release in the directory `name`.
    pub fn named(name: &str) -> Release {
        Release(root().join(name))
    }

    pub fn has(&self, name: &str) -> bool {
        self.path(name).try_exists().unwrap()
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// A text fixture. An empty one would let its test pass without checking anything.
    pub fn text(&self, name: &str) -> String {
        let text = std::fs::read_to_string(self.path(name)).unwrap();
        assert!(!text.trim().is_empty(), "{} is empty", self.path(name).display());
        text
    }

    /// Unpacks the state directories `aggregator` and `agent` into `dir`.
    pub fn unpack(&self, dir: &Path) {
        let mut tar = Command::new("tar");
        tar.args(["--no-same-owner", "--touch", "-xzf"]).arg(self.path("state.tar.gz")).current_dir(dir);
        assert!(tar.status().unwrap().success());
    }

    /// Fails with one line for each item of this release that was removed or changed.
    #[track_caller]
    pub fn assert_kept(&self, lost: &[String]) {
        assert!(lost.is_empty(), "removed or changed since {}:\n{}", self.0.display(), lost.join("\n"));
    }
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("compat/releases")
}

fn entries(dir: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

#[test]
fn fixtures_contain_no_private_keys() {
    for release in Release::all() {
        let unpacked = tempfile::tempdir().unwrap();
        release.unpack(unpacked.path());
        let mut paths = vec![release.0, unpacked.path().to_owned()];
        while let Some(path) = paths.pop() {
            if path.is_dir() {
                paths.extend(entries(&path));
            } else {
                let content = std::fs::read(&path).unwrap();
                assert!(!String::from_utf8_lossy(&content).contains("PRIVATE KEY"), "{}", path.display());
            }
        }
    }
}
