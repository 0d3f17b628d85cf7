//! Finds target groups in the files of `file_sd_configs`.

use super::TargetGroup;
use crate::config::fields::{Fields, list};
use crate::config::node::{self, Invalid, Node};
use quorate_common::file_pattern::Matches;
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, SystemTime};

/// One entry of `file_sd_configs`.
#[derive(Clone, Debug)]
pub(crate) struct FileDiscovery {
    dir: PathBuf,
    patterns: Vec<String>,
    pub refresh_interval: Duration,
}

/// The target files of one job, each with its last valid content.
#[derive(Debug, Default)]
pub(crate) struct TargetFiles(BTreeMap<PathBuf, TargetFile>);

#[derive(Debug, Default)]
struct TargetFile {
    /// Modification time and size when it was last read without an error.
    version: Option<(SystemTime, u64)>,
    groups: Vec<TargetGroup>,
    error: Option<String>,
}

/// Parses the text of a target file, and returns its addresses.
///
/// # Errors
/// The text is invalid.
pub fn parse_target_file(text: &str) -> Result<Vec<String>, String> {
    let groups = groups(text).map_err(|error| error.message)?;
    Ok(groups.into_iter().flat_map(|group| group.addresses).collect())
}

/// The files that match a pattern, in name order. A relative pattern starts at `dir`.
pub(crate) fn matching_files(dir: &Path, pattern: &str) -> Result<Matches, String> {
    Matches::of(dir, pattern).map_err(|reason| format!("invalid file pattern {pattern:?}: {reason}"))
}

/// The error for a pattern without files. Only wildcards in an existing directory may match nothing.
fn missing(dir: &Path, pattern: &str) -> Option<String> {
    let is_literal = |part: &Component<'_>| !part.as_os_str().to_string_lossy().contains(['*', '?', '[']);
    let fixed = dir.join(Path::new(pattern).components().take_while(is_literal).collect::<PathBuf>());
    let error = fixed.metadata().err()?;
    Some(format!("{}: failed to read targets: {error}; create it, or correct `files`", fixed.display()))
}

/// What `check-config` reports of a job's target files. Blocks.
pub(crate) fn file_warnings(sources: &[FileDiscovery]) -> Vec<String> {
    let mut files = TargetFiles::default();
    files.refresh(sources);

    let mut warnings: Vec<String> = files.errors().map(String::from).collect();
    for FileDiscovery { dir, patterns, .. } in sources {
        let is_unmatched = |pattern: &&String| {
            let Matches { files, unreadable, .. } = Matches::of(dir, pattern).unwrap_or_default();
            files.is_empty() && unreadable.is_empty() && missing(dir, pattern).is_none()
        };
        let unmatched = patterns.iter().filter(is_unmatched);
        warnings.extend(unmatched.map(|pattern| no_match(&dir.join(pattern))));
    }

    warnings.dedup();
    warnings
}

fn no_match(pattern: &Path) -> String {
    format!("{}: no target file matches; for no targets, write `[]` to one", pattern.display())
}

impl FileDiscovery {
    pub(crate) fn read(node: &Node, dir: &Path) -> Result<FileDiscovery, Invalid> {
        let mut fields = Fields::of(node, "an entry of `file_sd_configs`")?;
        let patterns: Vec<String> = fields.texts("files")?.into_iter().map(String::from).collect();
        let refresh_interval = fields.duration("refresh_interval")?.unwrap_or(Duration::MAX);
        fields.finish()?;
        let is_valid = |pattern: &String| {
            [".json", ".yml", ".yaml"].iter().any(|end| pattern.to_lowercase().ends_with(end))
                && glob::Pattern::new(pattern).is_ok()
        };
        if patterns.is_empty() || !patterns.iter().all(is_valid) {
            return Err(node.invalid("`files` must list paths or patterns that end in .json, .yml or .yaml"));
        }
        Ok(FileDiscovery { dir: dir.to_owned(), patterns, refresh_interval })
    }
}

impl TargetFiles {
    /// Reads the files that changed, and returns whether the targets or errors did. Blocks.
    pub(crate) fn refresh(&mut self, sources: &[FileDiscovery]) -> bool {
        let mut old = std::mem::take(&mut self.0);
        let mut is_changed = false;
        for (dir, pattern) in
            sources.iter().flat_map(|source| source.patterns.iter().map(|p| (&source.dir, p)))
        {
            let Matches { files: paths, unreadable, .. } = Matches::of(dir, pattern).unwrap_or_default();
            let error = if paths.is_empty() && unreadable.is_empty() { missing(dir, pattern) } else { None };
            for (path, error) in unreadable {
                is_changed |= self.keep(&path, format!("{}: {error}", path.display()), &mut old);
            }

            if error.is_some() && !self.0.contains_key(&dir.join(pattern)) {
                is_changed |= self.fail(dir.join(pattern), error, &mut old);
            }

            for path in paths {
                let file =
                    self.0.entry(path.clone()).or_insert_with(|| old.remove(&path).unwrap_or_default());
                is_changed |= file.refresh(&path);
            }
        }

        if self.0.is_empty()
            && let Some(pattern) = sources.iter().find_map(|it| Some(it.dir.join(it.patterns.first()?)))
        {
            let error = no_match(&pattern);
            is_changed |= self.fail(pattern, Some(error), &mut old);
        }

        is_changed || !old.is_empty()
    }

    /// Sets the error of an unreadable path, and keeps the targets at and below it. Returns whether the error is new.
    fn keep(&mut self, path: &Path, error: String, old: &mut BTreeMap<PathBuf, TargetFile>) -> bool {
        old.retain(|name, file| {
            let is_kept = name.as_path() == path || (name.starts_with(path) && !file.groups.is_empty());
            if is_kept {
                self.0.insert(name.clone(), std::mem::take(file));
            }
            !is_kept
        });
        let file = self.0.entry(path.to_owned()).or_default();
        file.version = None;
        file.error.replace(error.clone()) != Some(error)
    }

    /// Sets the error of a path or pattern, and drops its targets. Returns whether the error is new.
    fn fail(
        &mut self,
        path: PathBuf,
        error: Option<String>,
        old: &mut BTreeMap<PathBuf, TargetFile>,
    ) -> bool {
        let before = old.remove(&path).unwrap_or_default();
        let is_new = before.error != error;
        self.0.insert(path, TargetFile { version: None, groups: Vec::new(), error });
        is_new
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = &TargetGroup> {
        self.0.values().flat_map(|file| &file.groups)
    }

    pub(crate) fn errors(&self) -> impl Iterator<Item = &str> {
        self.0.values().filter_map(|file| file.error.as_deref())
    }
}

impl TargetFile {
    fn refresh(&mut self, path: &Path) -> bool {
        let version = std::fs::metadata(path).and_then(|file| Ok((file.modified()?, file.len()))).ok();
        if version.is_some() && version == self.version {
            return false;
        }

        let name = path.display().to_string();
        let read = node::read_text(path).and_then(|text| match text.trim() {
            // A writer that does not rename has just truncated it, or has found the disk full.
            "" if text.is_empty() || name.to_lowercase().ends_with(".json") => {
                Err(node::in_file("the file is empty: write `[]` for no targets".to_owned()))
            }
            _ => groups(&text),
        });

        match read {
            Ok(mut groups) => {
                for group in &mut groups {
                    group.labels.insert("__meta_filepath".to_owned(), name.clone());
                }
                *self = TargetFile { version, groups, error: None };
                true
            }
            Err(error) => {
                let error = format!("{}: {}", node::place(&error, &name), error.message);
                self.version = None;
                self.error.replace(error.clone()) != Some(error)
            }
        }
    }
}

fn groups(text: &str) -> Result<Vec<TargetGroup>, Invalid> {
    let root = node::from_yaml(text)?;
    let groups = list(&root, "").map_err(|_| root.invalid("expected a list of target groups"))?;
    groups.iter().map(TargetGroup::read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follows_files_and_keeps_the_targets_of_a_broken_one() {
        let dir = tempfile::Builder::new().prefix("sd[1]").tempdir().unwrap();
        let source = node::from_yaml("files: ['*.json', '*.yml', 'a.json']").unwrap();
        let (sources, mut files) =
            ([FileDiscovery::read(&source, dir.path()).unwrap()], TargetFiles::default());
        let mut check = |name: &str, text: Option<&str>, expect: (&str, usize)| {
            match text {
                Some(text) => std::fs::write(dir.path().join(name), text).unwrap(),
                None => std::fs::remove_file(dir.path().join(name)).unwrap(),
            }
            assert!(files.refresh(&sources), "{text:?}");
            assert!(!files.refresh(&sources), "{text:?}");
            let addresses: Vec<_> = files.groups().flat_map(|group| group.addresses.clone()).collect();
            assert_eq!((addresses.join(" ").as_str(), files.errors().count()), expect, "{text:?}");
        };
        check(
            "a.json",
            Some("\u{feff}[\r\n\t{\"targets\": [\"a:1\"], \"labels\": {\"k\":\"v\"}}\r\n]"),
            ("a:1", 0),
        );
        check("b.yml", Some("- targets:\n  - b:1\n"), ("a:1 b:1", 0));
        check("a.json", Some("[{\"targets\": [\"a:"), ("a:1 b:1", 1));
        check("a.json", Some(""), ("a:1 b:1", 1));
        check("a.json", Some("[{\"targets\": [\"a:2\"]}]"), ("a:2 b:1", 0));
        check("b.yml", Some(""), ("a:2 b:1", 1));
        check("b.yml", Some("\n"), ("a:2", 0));
        check("b.yml", Some("# none\n"), ("a:2", 0));
        check("a.json", None, ("", 1));
        check("a.json", Some("[]"), ("", 0));
    }

    #[test]
    fn a_job_without_files_or_with_an_empty_one_fails_from_the_start() {
        let dir = tempfile::tempdir().unwrap();
        let source = node::from_yaml("files: ['*.yml']").unwrap();
        let sources = [FileDiscovery::read(&source, dir.path()).unwrap()];
        for expect in ["no target file matches", "the file is empty"] {
            let mut files = TargetFiles::default();
            assert!(files.refresh(&sources));
            assert!(!files.refresh(&sources));
            assert!(files.errors().any(|error| error.contains(expect)), "{files:?}");
            assert_eq!(file_warnings(&sources).len(), 1);
            std::fs::write(dir.path().join("a.yml"), "").unwrap();
        }
    }

    #[test]
    fn an_io_error_keeps_only_the_targets_that_it_hides() {
        for pattern in ["nas/a.json", "./nas/*.json", "n*/a.json", "n*/*.json", "nas/**/a.json"] {
            let dir = tempfile::tempdir().unwrap();
            let path = |name: &str| dir.path().join(name);
            std::fs::create_dir(path("nas")).unwrap();
            std::fs::write(path("nas/a.json"), r#"[{"targets": ["a:1"]}]"#).unwrap();
            std::fs::write(path("z.yml"), "- targets: ['z:1']").unwrap();
            let source = node::from_yaml(&format!("files: ['{pattern}', '*.yml']")).unwrap();
            let sources = [FileDiscovery::read(&source, dir.path()).unwrap()];
            let mut files = TargetFiles::default();
            let mut check = |expect: &str| {
                assert!(files.refresh(&sources), "{pattern}");
                assert!(!files.refresh(&sources), "{pattern}");
                let addresses: Vec<_> = files.groups().flat_map(|group| group.addresses.clone()).collect();
                assert_eq!(addresses.join(" "), expect, "{pattern}");
                files.errors().collect::<String>()
            };
            assert_eq!(check("a:1 z:1"), "");
            // A link to itself fails like a broken mount, even for root.
            std::fs::rename(path("nas"), path("away")).unwrap();
            std::os::unix::fs::symlink("nas", path("nas")).unwrap();
            let error = check("a:1 z:1");
            assert!(error.ends_with(&path("nas").metadata().unwrap_err().to_string()), "{error}");
            std::fs::remove_file(path("z.yml")).unwrap();
            check("a:1");
            std::fs::remove_file(path("nas")).unwrap();
            std::fs::rename(path("away"), path("nas")).unwrap();
            assert_eq!(check("a:1"), "");
            std::fs::remove_dir_all(path("nas")).unwrap();
            check("");
        }
    }

    #[test]
    fn names_missing_files_and_directories() {
        let dir = tempfile::tempdir().unwrap();
        let source = node::from_yaml("files: ['a.json', 'gone/*.yml', '*.yml']").unwrap();
        let warnings = file_warnings(&[FileDiscovery::read(&source, dir.path()).unwrap()]);
        let expect =
            ["a.json: failed to read targets", "gone: failed to read", "*.yml: no target file matches"];
        assert_eq!(warnings.len(), 3, "{warnings:?}");
        for (warning, expect) in warnings.iter().zip(expect) {
            assert!(warning.starts_with(&format!("{}/{expect}", dir.path().display())), "{warning}");
        }
    }
}
