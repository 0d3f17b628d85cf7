//! Lists, reads and parses configuration files.

use super::decode::Decode;
use super::problem::Problem;
use super::{BRACES_MAX, FILE_BYTES_MAX, document, merge, rename};
use crate::text;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use toml::Table;

/// Stack size for the parser. Only the pages that it uses are committed.
const STACK_BYTES: usize = 64 << 20;

pub(super) struct ParsedFile {
    path: PathBuf,
    text: String,
    /// Its valid keys, by their field names.
    pub table: Table,
}

impl ParsedFile {
    pub(super) fn read<T: Decode>(path: PathBuf, problems: &mut Vec<Problem>) -> Option<ParsedFile> {
        let text = read(&path, problems)?;
        let parsed =
            parse::<T>(&path, &text).map_err(|error| problems.push(Problem::unreadable(&path, &error)));
        let (found, table) = parsed.ok()?;
        problems.extend(found);
        Some(ParsedFile { path, text, table: rename::to_field_names(table, "") })
    }

    pub(super) fn conflicts_with(&self, earlier: &ParsedFile) -> Vec<Problem> {
        let problem = |key: &String| Problem {
            place: self.place(key),
            message: merge::describe_conflict(key, &earlier.place(key)),
        };
        merge::conflicts("", &earlier.table, &self.table).iter().map(problem).collect()
    }

    fn place(&self, key: &str) -> String {
        document::place(&self.path, &self.text, key).unwrap_or_else(|| self.path.display().to_string())
    }
}

/// The file itself, or the configuration files of a directory.
pub(super) fn expand(path: &Path, problems: &mut Vec<Problem>) -> Vec<PathBuf> {
    if !path.is_dir() {
        return vec![path.to_owned()];
    }

    let listed = std::fs::read_dir(path).and_then(|entries| {
        entries.map(|entry| entry.map(|entry| entry.path())).collect::<Result<Vec<_>, _>>()
    });
    let mut files = listed.unwrap_or_else(|error| {
        problems.push(Problem::unreadable(path, &error));
        Vec::new()
    });
    files.retain(|file| file.extension().is_some_and(|extension| extension == "toml"));
    files.sort();
    files
}

pub(super) fn read(file: &Path, problems: &mut Vec<Problem>) -> Option<String> {
    let mut bytes = Vec::new();
    let limited = File::open(file).and_then(|opened| {
        // Check the open file, so that it cannot be swapped before it is read.
        let mode = opened.metadata()?.permissions().mode() & 0o7777;
        Ok((mode, opened.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?))
    });
    match limited {
        // Write access to the file gives control over the program.
        Ok((mode, _)) if mode & 0o022 != 0 => problems.push(Problem::exposed(file, mode)),
        Ok((_, length)) if length as u64 > FILE_BYTES_MAX => problems.push(Problem::large(file)),
        Ok(_) if text::is_utf16(&bytes) => problems.push(Problem::unreadable(file, &text::utf16_error())),
        Ok(_) => match std::io::read_to_string(text::strip_bom(&bytes)) {
            Ok(text) => return Some(text),
            Err(error) => problems.push(Problem::unreadable(file, &error)),
        },
        Err(error) => problems.push(Problem::unreadable(file, &error)),
    }
    None
}

/// Returns a file's problems and its valid remainder.
///
/// On malformed input the parser loses track of its depth and uses 5 KiB of stack per brace, so it runs with a stack
/// large enough for the brace limit.
fn parse<T: Decode>(file: &Path, text: &str) -> std::io::Result<(Vec<Problem>, Table)> {
    if text.matches('{').count() > BRACES_MAX {
        return Ok((vec![Problem::nested(file)], Table::new()));
    }
    let run = || document::check::<T>(file, text);
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    let parsed = std::thread::scope(|scope| thread.spawn_scoped(scope, run).map(|thread| thread.join()))?;
    parsed.map_err(|_| std::io::Error::other("the parser thread panicked"))
}
