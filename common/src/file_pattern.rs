//! Finds configuration files by pattern. The `glob` crate's walker would take an I/O error for a missing file.

use glob::Pattern;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// What a pattern matches.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Matches {
    /// In name order.
    pub files: Vec<PathBuf>,
    /// The paths that may hide further files, each with its error.
    pub unreadable: BTreeMap<PathBuf, String>,
}

impl Matches {
    /// Expands a pattern with `*`, `?`, `[a-z]` and `**`. A relative one starts at `dir`. Blocks.
    ///
    /// # Errors
    /// The pattern is invalid, for this reason.
    pub fn of(dir: &Path, pattern: &str) -> Result<Matches, &'static str> {
        walk(dir, pattern, true)
    }

    /// Like [`Matches::of`], but a wildcard does not match a leading dot.
    pub fn without_hidden(dir: &Path, pattern: &str) -> Result<Matches, &'static str> {
        walk(dir, pattern, false)
    }
}

fn walk(dir: &Path, pattern: &str, with_hidden: bool) -> Result<Matches, &'static str> {
    Pattern::new(pattern).map_err(|error| error.msg)?;
    let names: Vec<&str> = pattern.split('/').filter(|name| !name.is_empty()).collect();
    let start = if pattern.starts_with('/') { Path::new("/") } else { dir };
    let mut found = Matches::default();
    let mut stack = vec![(start.to_owned(), names.as_slice())];
    while let Some((path, parts)) = stack.pop() {
        let path = path.strip_prefix(".").unwrap_or(&path);
        let entries = |with_hidden: bool| -> io::Result<Vec<_>> {
            let all = Path::new(".").join(path).read_dir()?.map(|entry| entry.map(|it| it.file_name()));
            let mut all = all.collect::<io::Result<Vec<_>>>()?;
            all.retain(|name| with_hidden || !name.as_encoded_bytes().starts_with(b"."));
            Ok(all)
        };

        let visited = match parts {
            [] => path.symlink_metadata().map(|_| found.files.push(path.to_owned())),
            // This names only directories.
            ["**"] => Ok(()),
            ["**", rest @ ..] => entries(with_hidden).map(|entries| {
                stack.extend(entries.iter().map(|name| (path.join(name), parts)));
                stack.push((path.to_owned(), rest));
            }),
            [part, rest @ ..] if part.contains(['*', '?', '[']) => {
                entries(with_hidden || part.starts_with('.')).map(|mut entries| {
                    let wildcard = Pattern::new(part).unwrap_or_default();
                    entries.retain(|name| wildcard.matches_path(Path::new(name)));
                    stack.extend(entries.iter().map(|name| (path.join(name), rest)));
                })
            }
            [name, rest @ ..] => {
                stack.push((path.join(name), rest));
                Ok(())
            }
        };

        if let Err(error) = visited
            && !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
        {
            found.unreadable.insert(path.to_owned(), format!("failed to read: {error}"));
        }
    }

    found.files.sort();
    found.files.dedup();
    Ok(found)
}
