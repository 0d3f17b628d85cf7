//! The section `[dashboards]`, and the dashboards that are read-only: those in files and those built in.

use crate::dashboard::{Dashboard, Source};
use crate::model::{TEXT_BYTES_MAX, uid_from};
use quorate_common::file_pattern::Matches;
use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

pub(crate) type ByUid = BTreeMap<String, Arc<Dashboard>>;
type ByPath = BTreeMap<PathBuf, Arc<Dashboard>>;

pub(crate) static BUILT_IN: LazyLock<ByUid> = LazyLock::new(|| {
    let parsed = TEXTS.iter().filter_map(|text| Dashboard::parse(text, "", Source::BuiltIn).ok());
    parsed.map(|(dashboard, _)| (dashboard.uid.clone(), Arc::new(dashboard))).collect()
});

const TEXTS: &[&[u8]] = include!(concat!(env!("OUT_DIR"), "/built_in.rs"));

/// The section `[dashboards]`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Config {
    /// Dashboard files in Grafana's JSON model. Paths may contain `*`, `?`, `[a-z]` and `**`. They are read again on
    /// reload. An invalid one causes a warning, and keeps its last valid version or is skipped.
    pub files: Vec<String>,
}

/// The dashboards in files.
#[derive(Default)]
pub(crate) struct Files {
    pub dashboards: ByUid,
    pub by_path: ByPath,
    /// Why each other file was skipped.
    pub warnings: Vec<String>,
}

impl Default for Config {
    fn default() -> Config {
        Config { files: vec!["/etc/quorate/dashboards.d/*.json".to_owned()] }
    }
}

impl Config {
    /// Why files would be skipped, for `check-config`.
    pub fn warnings(&self) -> Vec<String> {
        self.read(&ByPath::new()).warnings
    }

    /// A file that has become invalid keeps its dashboard in `previous`.
    pub(crate) fn read(&self, previous: &ByPath) -> Files {
        let mut files = Files::default();
        let mut paths = BTreeMap::<String, PathBuf>::new();
        for path in self.paths(previous, &mut files.warnings) {
            let mut warn =
                |text: String| files.warnings.push(format!("dashboard file `{}` {text}", path.display()));
            let dashboard = match (read(&path), previous.get(&path)) {
                (Ok(dashboard), _) => Arc::new(dashboard),
                (Err(problem), Some(kept)) if path.try_exists().unwrap_or(true) => {
                    warn(format!("keeps its last valid version until a restart: {problem}"));
                    kept.clone()
                }
                (Err(problem), _) => {
                    warn(format!("is skipped: {problem}"));
                    continue;
                }
            };

            let first = paths.entry(dashboard.uid.clone()).or_insert_with(|| path.clone());
            if *first == path {
                files.dashboards.insert(dashboard.uid.clone(), dashboard.clone());
                files.by_path.insert(path, dashboard);
            } else {
                warn(format!("is skipped: `{}` has the same `uid`: change one", first.display()));
            }
        }
        files
    }

    /// Includes the `previous` files that an I/O error may hide.
    fn paths(&self, previous: &ByPath, warnings: &mut Vec<String>) -> Vec<PathBuf> {
        let mut paths = Vec::new();
        for pattern in &self.files {
            let mut warn = |cause: &dyn std::fmt::Display| {
                warnings.push(format!("`dashboards.files`: `{pattern}`: {cause}"))
            };

            if !pattern.contains(['*', '?', '[']) {
                paths.push(pattern.into());
                continue;
            }

            if pattern.ends_with("/**") {
                warn(&"it matches only directories: add `/*.json`");
            }

            // Editors keep copies in hidden files.
            let found = Matches::without_hidden(Path::new(""), pattern);
            let found = found.inspect_err(|reason| warn(reason)).unwrap_or_default();
            paths.extend(found.files);

            for (path, error) in found.unreadable {
                warn(&format!("`{}`: {error}", path.display()));
                paths.extend(previous.keys().filter(|file| file.starts_with(&path)).cloned());
            }
        }
        paths
    }
}

fn read(path: &Path) -> Result<Dashboard, String> {
    // Opening a pipe would block the start or the reload.
    let metadata = path.metadata().map_err(|error| error.to_string())?;
    if !metadata.is_file() {
        return Err("it is not a regular file; for a directory, add `/*.json`".to_owned());
    } else if metadata.len() > TEXT_BYTES_MAX as u64 {
        return Err(format!("it has {} bytes, and the limit is {TEXT_BYTES_MAX}", metadata.len()));
    }

    let mut text = Vec::new();
    std::fs::File::open(path)
        .and_then(|mut file| file.read_to_end(&mut text))
        .map_err(|error| error.to_string())?;

    let uid = uid_from(&path.file_stem().unwrap_or_default().to_string_lossy());
    Dashboard::parse(&text, &uid, Source::File)
        .map(|(dashboard, _)| dashboard)
        .map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_built_in_dashboard_is_valid_and_supported() {
        assert!(TEXTS.len() >= 12 && BUILT_IN.len() == TEXTS.len(), "{:?}", BUILT_IN.keys());
        for dashboard in BUILT_IN.values() {
            assert_eq!(dashboard.unsupported, [""; 0], "{}", dashboard.uid);
        }
    }

    #[test]
    fn invalid_file_costs_only_itself() {
        let dir = tempfile::tempdir().unwrap();
        let valid = r#"{"title": "A", "panels": []}"#;
        let taken = r#"{"title": "B", "panels": [], "uid": "a-1"}"#;
        for (name, text) in [("a 1.json", valid), ("b.json", "{"), ("c.json", taken), (".d.json", "{")] {
            std::fs::write(dir.path().join(name), text).unwrap();
        }
        let patterns = ["*.json", "a*", "absent.json", "absent/*.json"];
        let config = Config { files: patterns.map(|it| format!("{}/{it}", dir.path().display())).into() };
        let files = config.read(&ByPath::new());
        let titles: Vec<_> =
            files.dashboards.iter().map(|(uid, it)| (uid.as_str(), it.title.as_str())).collect();
        assert_eq!((titles, files.warnings.len()), (vec![("a-1", "A")], 3), "{:?}", files.warnings);
        let causes = [
            "b.json` is skipped: the dashboard is not valid JSON",
            "a 1.json` has the same `uid`",
            "No such file",
        ];
        files
            .warnings
            .iter()
            .zip(causes)
            .for_each(|(warning, cause)| assert!(warning.contains(cause), "{warning}"));

        std::fs::write(dir.path().join("a 1.json"), "{").unwrap();
        let broken = config.read(&files.by_path);
        assert_eq!(broken.dashboards["a-1"].title, "A");
        assert!(broken.warnings[0].contains("keeps its last valid version"), "{:?}", broken.warnings);
    }

    #[test]
    fn unreadable_directory_warns_and_keeps_its_dashboards() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("boards");
        std::fs::create_dir(&dir).unwrap();
        std::fs::write(dir.join("a.json"), r#"{"title": "A", "panels": []}"#).unwrap();
        let config = Config { files: vec![format!("{}/*.json", dir.display())] };
        let before = config.read(&ByPath::new());
        std::fs::remove_dir_all(&dir).unwrap();
        std::os::unix::fs::symlink(&dir, &dir).unwrap();
        let after = config.read(&before.by_path);
        assert_eq!(after.dashboards["a"].title, "A");
        assert!(after.warnings[0].contains("boards`: failed to read"), "{:?}", after.warnings);
    }
}
