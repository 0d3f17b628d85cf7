//! The directories of the journal: whether they can be read, and which namespaces they hold.

use crate::file::Glob;
use crate::problems::Problem;
use std::ffi::OsString;
use std::fs::{self, File};
use std::path::Path;

/// Why the journal's files cannot be read. `journalctl` would silently show only those that it can open.
pub(crate) fn access_problems(directory: &Path) -> Vec<Problem> {
    let mut problems = Vec::new();
    let glob = |root: &Path| {
        Glob::new(&format!("{}/**/system.journal", glob::Pattern::escape(&root.to_string_lossy()))).ok()
    };
    let globs = roots(directory).into_iter().filter_map(glob);
    for path in globs.flat_map(|glob| glob.expand(&mut problems)).collect::<Vec<_>>() {
        problems.extend(File::open(&path).err().map(|error| Problem::unreadable(&path, &error)));
    }
    problems.truncate(1);
    problems
}

/// The namespaces other than the default one, by the names of their directories: a machine ID, a dot and a name.
pub(super) fn namespaces(directory: &Path) -> Vec<String> {
    let own = if is_system(directory) { machine_id() } else { None };
    let is_namespace = |name: &String| {
        name.split_once('.').is_some_and(|(id, _)| id.len() == 32 && own.as_ref().is_none_or(|own| own == id))
    };
    let entries = roots(directory).into_iter().flat_map(fs::read_dir).flatten().flatten();
    let directories = entries.filter(|entry| entry.path().is_dir());
    let mut names: Vec<String> =
        directories.flat_map(|entry| entry.file_name().into_string()).filter(is_namespace).collect();
    names.sort();
    names.dedup();
    names
}

/// The arguments that make `journalctl` read one namespace.
pub(super) fn selection(directory: &Path, namespace: &str) -> Vec<OsString> {
    if !is_system(directory) {
        return vec!["--directory".into(), directory.join(namespace).into()];
    }
    // `--merge` includes the journals of other hosts, which have to be left out.
    let machine = machine_id().map(|id| format!("_MACHINE_ID={id}"));
    let namespace = namespace.split_once('.').map(|(_, name)| format!("--namespace={name}"));
    namespace.into_iter().chain(machine).map(OsString::from).collect()
}

fn is_system(directory: &Path) -> bool {
    directory.as_os_str().is_empty()
}

fn roots(directory: &Path) -> Vec<&Path> {
    if is_system(directory) {
        ["/var/log/journal", "/run/log/journal"].map(Path::new).into()
    } else {
        vec![directory]
    }
}

fn machine_id() -> Option<String> {
    Some(fs::read_to_string("/etc/machine-id").ok()?.trim().to_owned()).filter(|id| id.len() == 32)
}
