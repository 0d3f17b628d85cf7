//! Finds rule files by Go's file name patterns, and reads their text.

use crate::config::Config;
use crate::document::FILE_BYTES_MAX;
use quorate_common::config::{Problem, is_empty_file};
use regex::Regex;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The extensions that a final `*` matches. It leaves out editors' backups and `README`.
const EXTENSIONS: [&str; 5] = ["toml", "yml", "yaml", "json", "rules"];
const WILDCARDS: [char; 3] = ['*', '?', '['];

/// Whether a file that other users can change is refused.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Mode {
    /// Write access to active rules controls who gets paged.
    Checked,
    /// For files that are only tested.
    Any,
}

/// The rule files without a byte, and the missing directories of configured patterns. Blocks.
pub fn empty_files(config: &Config) -> BTreeSet<PathBuf> {
    let mut empty = BTreeSet::new();
    for pattern in config.files.iter().chain(&config.log_files) {
        let files = find(pattern).unwrap_or_default();
        if files.is_empty() && !Config::default().files.contains(pattern) {
            let is_literal = |dir: &&Path| !dir.to_string_lossy().contains(WILDCARDS);
            let dir = Path::new(pattern).ancestors().find(is_literal);
            empty.extend(dir.filter(|dir| !Path::new(".").join(dir).is_dir()).map(Path::to_path_buf));
        }
        empty.extend(files.into_iter().filter(|file| is_empty_file(file)));
    }
    empty
}

/// The files that match a pattern, in order. A path without wildcards is returned even if it does not exist.
pub(crate) fn find(pattern: &str) -> Result<Vec<PathBuf>, Problem> {
    let path = Path::new(pattern);
    if !pattern.contains(WILDCARDS) || path.is_file() {
        return Ok(vec![path.to_owned()]);
    }

    let mut found = vec![PathBuf::new()];
    for part in path.iter().map(|part| part.to_string_lossy()) {
        let mut next = Vec::new();
        for dir in &found {
            // A directory of the user's may have brackets in its name.
            if !part.contains(WILDCARDS) || dir.join(&*part).is_dir() {
                next.push(dir.join(&*part));
                continue;
            }
            let invalid =
                || Problem { place: pattern.to_owned(), message: format!("`{part}` is not a valid pattern") };
            let regex = translate(&part).ok_or_else(invalid)?;
            let is_match =
                |name: &str| regex.is_match(name) && (part.starts_with('.') || !name.starts_with('.'));
            next.extend(list(dir, &is_match).map_err(|error| unreadable(path, &error))?);
        }
        found = next;
    }

    let has_extension = |file: &Path| {
        file.extension().is_some_and(|own| EXTENSIONS.iter().any(|known| own.eq_ignore_ascii_case(known)))
    };

    // A file that cannot be examined stays, so that reading it reports why.
    let is_missing = |file: &Path| file.symlink_metadata().is_err_and(|error| is_absent(&error));
    found.retain(|file| {
        !file.is_dir() && !is_missing(file) && (!pattern.ends_with('*') || has_extension(file))
    });
    Ok(found)
}

fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

fn list(dir: &Path, is_match: &dyn Fn(&str) -> bool) -> io::Result<Vec<PathBuf>> {
    let entries = match std::fs::read_dir(Path::new(".").join(dir)) {
        Err(error) if is_absent(&error) => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut names =
        entries.map(|entry| entry.map(|entry| entry.file_name())).collect::<io::Result<Vec<_>>>()?;
    names.retain(|name| is_match(&name.to_string_lossy()));
    names.sort();
    Ok(names.into_iter().map(|name| dir.join(name)).collect())
}

/// Translates one part of a pattern: `*`, `?`, `[a-z]`, `[^a-z]`, and `\` before a literal character.
fn translate(pattern: &str) -> Option<Regex> {
    let mut regex = String::from("(?s)^");
    let mut chars = pattern.chars().peekable();
    let mut is_in_class = false;
    while let Some(c) = chars.next() {
        match (c, is_in_class) {
            ('*', false) => regex.push_str(".*"),
            ('?', false) => regex.push('.'),
            ('[', false) | (']', true) => {
                is_in_class = !is_in_class;
                regex.push(c);
                regex.extend(chars.next_if(|next| is_in_class && *next == '^'));
            }
            ('-', true) => regex.push('-'),
            _ => {
                regex.push_str(&format!("\\x{{{:x}}}", u32::from(if c == '\\' { chars.next()? } else { c })))
            }
        }
    }

    Regex::new(&(regex + "$")).ok()
}

/// Reads a file in UTF-8 or, with a byte order mark, in UTF-16.
pub(crate) fn text(file: &Path, check: Mode) -> Result<String, Problem> {
    let mut bytes = Vec::new();
    let read = File::open(file).and_then(|opened| {
        let mode = opened.metadata()?.permissions().mode() & 0o7777;
        opened.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes).map(|_| mode)
    });
    let message = match read.map_err(|error| unreadable(file, &error))? {
        mode if check == Mode::Checked && mode & 0o022 != 0 => {
            format!("has mode {mode:04o}, expected 0644 or less: other users can write to it")
        }
        _ if bytes.len() as u64 > FILE_BYTES_MAX => format!("larger than {FILE_BYTES_MAX} bytes"),
        _ => match decode(&bytes) {
            Ok(text) => return Ok(text),
            Err(message) => message,
        },
    };
    Err(Problem { place: file.display().to_string(), message })
}

fn decode(bytes: &[u8]) -> Result<String, String> {
    let (rest, unit): (_, fn([u8; 2]) -> u16) = match bytes {
        [0xff, 0xfe, rest @ ..] => (rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => (rest, u16::from_be_bytes),
        _ => {
            return str::from_utf8(bytes).map(str::to_owned).map_err(|error| {
                let line = 1 + bytes.iter().take(error.valid_up_to()).filter(|byte| **byte == b'\n').count();
                format!("line {line} is not valid UTF-8; save the file as UTF-8")
            });
        }
    };
    let (pairs, odd) = rest.as_chunks::<2>();
    let text = String::from_utf16(&pairs.iter().copied().map(unit).collect::<Vec<_>>());
    match text {
        Ok(text) if odd.is_empty() => Ok(text),
        _ => Err("not valid UTF-16; save the file as UTF-8".to_owned()),
    }
}

fn unreadable(path: &Path, error: &io::Error) -> Problem {
    Problem { place: path.display().to_string(), message: format!("failed to read: {error}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_empty_files_and_missing_directories() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        std::fs::write(path("a.yml"), "").unwrap();
        std::fs::write(path("b.yml"), "# None.").unwrap();
        let files = ["*.yml", "*.toml", "gone/*.yml"].map(|it| path(it).display().to_string()).to_vec();
        let expect = BTreeSet::from(["a.yml", "gone"].map(path));
        assert_eq!(empty_files(&Config { files, ..Config::default() }), expect);
    }

    #[test]
    fn matches_patterns_in_names_and_directories() {
        let dir = tempfile::tempdir().unwrap();
        let names = "a.yml b1.YML b2.yml .c.yml a.yml~ d.alerts x/1.yml y/1.yml y/2.yml z[1]/1.yml e.yml/f";
        for path in names.split(' ').map(|name| dir.path().join(name)) {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "").unwrap();
        }
        let find = |pattern: &str| {
            let found =
                find(&format!("{}/{pattern}", dir.path().display())).map_err(|problem| problem.message)?;
            let names = found.iter().map(|file| file.strip_prefix(dir.path()).unwrap().to_str().unwrap());
            Ok::<_, String>(names.collect::<Vec<_>>().join(" "))
        };
        for (pattern, expect) in [
            ("*", "a.yml b1.YML b2.yml"),
            ("*.yml", "a.yml b2.yml"),
            ("*.alerts", "d.alerts"),
            (".*.yml", ".c.yml"),
            ("b?.*", "b1.YML b2.yml"),
            ("[a-b][^1]*", "a.yml b2.yml"),
            ("*/1.yml", "x/1.yml y/1.yml z[1]/1.yml"),
            ("[xy]/*.yml", "x/1.yml y/1.yml y/2.yml"),
            ("x/../?/2*", "x/../y/2.yml"),
            ("z[1]/*", "z[1]/1.yml"),
            (r"z\[?]/*", "z[1]/1.yml"),
            ("none/*", ""),
        ] {
            assert_eq!(find(pattern).unwrap(), expect, "{pattern}");
        }
        assert_eq!(find("[a.yml").unwrap_err(), "`[a.yml` is not a valid pattern");
    }
}
