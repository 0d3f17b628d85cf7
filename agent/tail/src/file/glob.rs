//! Expands path globs. Unlike the `glob` crate's walker, it reports every directory that hides possible matches.

use crate::problems::Problem;
use glob::{MatchOptions, Pattern};
use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// As in a shell, `*` matches neither a slash nor a leading dot.
const OPTIONS: MatchOptions =
    MatchOptions { case_sensitive: true, require_literal_separator: true, require_literal_leading_dot: true };

enum Part {
    Literal(OsString),
    Wildcard(Pattern),
    AnyDirectories,
}

/// An absolute path with wildcards.
pub(crate) struct Glob {
    whole: Pattern,
    parts: Vec<Part>,
}

impl Glob {
    pub(crate) fn new(text: &str) -> Result<Glob, String> {
        let invalid = |cause: &str| format!("{text:?} {cause}");
        if !text.starts_with('/') {
            return Err(invalid("is not an absolute path"));
        }
        if text.contains('{') && text.contains(',') {
            return Err(invalid("has braces, which are not supported: list each alternative in `paths`"));
        }

        let mut names: Vec<&str> = text.split('/').filter(|name| !matches!(*name, "" | ".")).collect();
        if names.last() == Some(&"**") {
            names.push("*");
        }

        let pattern =
            |text: &str| Pattern::new(text).map_err(|error| invalid(&format!("is invalid: {}", error.msg)));
        let part = |name: &&str| match *name {
            "**" => Ok(Part::AnyDirectories),
            name if name.contains(['*', '?', '[']) => pattern(name).map(Part::Wildcard),
            name => Ok(Part::Literal(name.into())),
        };
        let parts = names.iter().map(part).collect::<Result<_, _>>()?;
        Ok(Glob { whole: pattern(&format!("/{}", names.join("/")))?, parts })
    }

    pub(crate) fn as_str(&self) -> &str {
        self.whole.as_str()
    }

    pub(crate) fn matches(&self, path: &str) -> bool {
        self.whole.matches_with(path, OPTIONS)
    }

    /// The regular files that match. Pipes and devices are skipped, because opening one can block.
    pub(crate) fn expand(&self, problems: &mut Vec<Problem>) -> Vec<PathBuf> {
        let mut files = Vec::new();
        let mut stack = vec![(PathBuf::from("/"), self.parts.as_slice())];
        while let Some((path, parts)) = stack.pop() {
            let entries = || path.read_dir()?.collect::<io::Result<Vec<_>>>();
            let visited = match parts {
                [] => path.metadata().and_then(|metadata| {
                    if metadata.is_file() {
                        files.push(path.clone());
                    }
                    let is_literal = self.parts.iter().all(|part| matches!(part, Part::Literal(_)));
                    if metadata.is_dir() && is_literal { Err(ErrorKind::IsADirectory.into()) } else { Ok(()) }
                }),
                [Part::Literal(name), rest @ ..] => {
                    stack.push((path.join(name), rest));
                    Ok(())
                }
                [Part::Wildcard(pattern), rest @ ..] => entries().map(|mut entries| {
                    entries
                        .retain(|entry| pattern.matches_with(&entry.file_name().to_string_lossy(), OPTIONS));
                    stack.extend(entries.iter().map(|entry| (entry.path(), rest)));
                }),
                // Links to directories are not followed, so there are no cycles.
                [Part::AnyDirectories, rest @ ..] => entries().map(|mut entries| {
                    entries.retain(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
                    entries.retain(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
                    stack.extend(entries.iter().map(|entry| (entry.path(), parts)));
                    stack.push((path.clone(), rest));
                }),
            };

            if let Some(error) = visited.err().filter(|error| !is_missing(error)) {
                problems.push(Problem::unreadable(&path, &error));
            }
        }
        files
    }
}

pub(super) fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

/// Whether a path matches one of `exclude`. A pattern without a slash matches the file name.
pub(crate) fn is_excluded(exclude: &[Pattern], path: &Path) -> bool {
    exclude.iter().any(|pattern| match pattern.as_str().contains('/') {
        true => pattern.matches_path_with(path, OPTIONS),
        false => pattern.matches(&path.file_name().unwrap_or_default().to_string_lossy()),
    })
}
