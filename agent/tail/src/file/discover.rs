//! Lists a source's files: those that its globs match, and their rotated copies in the same directory.

use super::content::{Compression, Stat};
use super::glob::is_excluded;
use super::settings::FileSettings;
use crate::problems::Problem;
use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};

/// A file found by a scan.
pub(super) struct Found {
    pub path: PathBuf,
    /// The path of the log that it belongs to: its own, unless it is rotated.
    pub log: String,
    /// Neither rotated nor compressed.
    pub is_current: bool,
    pub is_compressed: bool,
    /// Whether a glob matches this very path.
    pub is_matched: bool,
    pub stat: Stat,
}

/// Each file once: current files, then plain rotated ones, then compressed ones, each oldest first. `known_logs` are
/// searched for rotated copies even if they are missing now.
pub(super) fn discover<'a>(
    settings: &FileSettings,
    known_logs: impl Iterator<Item = &'a str>,
    problems: &mut Vec<Problem>,
) -> Vec<Found> {
    let mut matched: BTreeSet<PathBuf> =
        settings.globs.iter().flat_map(|glob| glob.expand(problems)).collect();
    matched.retain(|path| !is_excluded(&settings.exclude, path));
    let mut logs: HashSet<String> = matched.iter().map(|path| path.to_string_lossy().into_owned()).collect();
    logs.extend(known_logs.map(str::to_owned));
    let directories: BTreeSet<&Path> = logs.iter().filter_map(|log| Path::new(log).parent()).collect();
    let entries = directories.iter().filter_map(|directory| directory.read_dir().ok()).flatten().flatten();
    let others: Vec<PathBuf> =
        entries.map(|entry| entry.path()).filter(|path| !matched.contains(path)).collect();

    let paths =
        matched.into_iter().map(|path| (path, true)).chain(others.into_iter().map(|path| (path, false)));
    let mut files: Vec<Found> = paths
        .filter_map(|(path, is_matched)| {
            let (text, compression) = (path.to_string_lossy(), Compression::of(&path));
            let original = original_names(&text).into_iter().find(|name| logs.contains(name));
            let is_compressed = compression != Compression::None;
            let is_current = original.is_none() && !is_compressed;
            let log = original.or_else(|| is_matched.then(|| text.into_owned()))?;
            let metadata = path.metadata().ok().filter(|metadata| metadata.is_file())?;
            let found = Found { path, log, is_current, is_compressed, is_matched, stat: Stat::of(&metadata) };
            (compression != Compression::Unsupported).then_some(found)
        })
        .collect();
    files.sort_by_key(|file| (!file.is_current, file.is_compressed, file.stat.modified_ns));
    let mut seen = HashSet::new();
    files.retain(|file| seen.insert(file.stat.id));
    files
}

/// The paths that a rotated file may have had, shortest first.
fn original_names(path: &str) -> Vec<String> {
    let (directory, name) = path.split_at(path.rfind('/').map_or(0, |at| at + 1));
    let is_compressed = Compression::of(Path::new(name)) != Compression::None;
    let plain = name.rsplit_once('.').filter(|_| is_compressed).map_or(name, |(plain, _)| plain);
    let mut names: Vec<String> = without_counter(plain).map(|stem| format!("{directory}{stem}")).collect();
    match plain.rsplit_once('.') {
        Some((stem, "old" | "bak")) => names.push(format!("{directory}{stem}")),
        Some((stem, extension)) if extension.contains(char::is_alphabetic) => {
            names.extend(without_counter(stem).map(|stem| format!("{directory}{stem}.{extension}")));
        }
        _ => {}
    }
    names.extend(is_compressed.then(|| format!("{directory}{plain}")));
    names
}

/// The name without a final `.1` or date. `worker-1` has neither.
fn without_counter(name: &str) -> impl Iterator<Item = &str> {
    let start = name.trim_end_matches(|c: char| c.is_ascii_digit() || ".-_:T".contains(c)).len();
    (start.max(1)..name.len()).filter_map(|at| {
        let (stem, suffix) = name.split_at_checked(at)?;
        let digits = suffix.bytes().filter(u8::is_ascii_digit).count();
        let is_number = suffix.starts_with('.') && digits > 0 && digits == suffix.len() - 1;
        let is_date = digits >= 6 && [".20", "-20", "_20"].iter().any(|century| suffix.starts_with(century));
        let is_unix_time = digits == 10 && suffix.len() == 11 && suffix.starts_with(['-', '_']);
        (is_number || is_date || is_unix_time).then_some(stem)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognises_rotated_names() {
        let is_rotated =
            |name: &str| original_names(&format!("/é/{name}")).contains(&"/é/app.log".to_owned());
        for name in [
            "app.log.1",
            "app.log.12.gz",
            "app.log.zst",
            "app.log.old",
            "app.log-20260102",
            "app.log.2026-01-02_03",
            "app.1.log",
            "app-2026-01-02T03-04-05.678.log.gz",
        ] {
            assert!(is_rotated(name), "{name}");
        }
        for name in ["app.log", "app-1.log", "app2.log", "app.error.log", "app.log.lock", "app.logs.1", ".1"]
        {
            assert!(!is_rotated(name), "{name}");
        }
    }
}
