//! Reads the files of the agent's host. Other users may control them, so the reads are limited. They block.

use std::io::Read;
use std::path::{Path, PathBuf};

const ENTRIES_MAX: usize = 4_096;
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Empty unless it is a readable regular file.
pub fn read_text(path: &Path) -> String {
    let mut bytes = Vec::new();
    if path.is_file() {
        std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)).ok();
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// The first entries of a directory, sorted.
pub fn entries(directory: &Path) -> Vec<PathBuf> {
    let all = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = all.take(ENTRIES_MAX).map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

/// The files of a pattern whose last part may have `*`.
pub fn expand(pattern: &Path) -> Vec<PathBuf> {
    let mut paths = pattern.parent().map(entries).unwrap_or_default();
    paths.retain(|path| matches_glob(&pattern.to_string_lossy(), &path.to_string_lossy()));
    paths
}

/// Whether a path matches a pattern with `*` and `**/`.
pub fn matches_glob(pattern: &str, path: &str) -> bool {
    let Some((head, tail)) = pattern.split_once('*') else { return pattern == path };
    let Some(rest) = path.strip_prefix(head) else { return false };
    let (tail, end) = match tail.strip_prefix("*/") {
        Some(tail) => (tail, rest.len()),
        None => (tail, rest.find('/').unwrap_or(rest.len())),
    };
    (0..=end).filter_map(|at| rest.get(at..)).any(|rest| matches_glob(tail, rest))
}

/// The name of a user or group.
pub fn name_of(file: &str, id: u32) -> Option<String> {
    let text = std::fs::read_to_string(file).ok()?;
    let id = id.to_string();
    text.lines().find(|line| line.split(':').nth(2) == Some(&id))?.split(':').next().map(String::from)
}

/// Whether a name from a file or a certificate is fit for a check.
pub fn is_host_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.len() <= 253
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
}

/// The word after a flag in a process's `cmdline`. A server that sets its title joins the words with spaces.
pub fn argument(cmdline: &Path, flag: &str) -> Option<String> {
    read_text(cmdline).split(['\0', ' ']).skip_while(|word| *word != flag).nth(1).map(String::from)
}
